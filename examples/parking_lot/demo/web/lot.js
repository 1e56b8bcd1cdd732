// Draws the answer of /api/lot four times a second. Elements are kept, so that focus and animations survive.

const MOST_SPACES = 400;
const calm = matchMedia("(prefers-reduced-motion: reduce)");
const $ = (selector, within = document) => within.querySelector(selector);
const make = (template) => $(template).content.firstElementChild.cloneNode(true);
/** The drawn cars, by plate. */
const parked = new Map();
/** The plates that any node listed in the previous answer. Only other cars have just been admitted. */
let knownPlates = new Set();
let lastNote = 0;
/** The node whose copy of the table is drawn. It changes only when that node ends or stops responding. */
let witness;
let refusal = "";

function write(element, text) {
  if (element.textContent !== String(text)) element.textContent = text;
}

async function order(node, verb) {
  try {
    const request = { method: "POST", headers: { "Content-Type": "application/json" } };
    const answer = await fetch(`api/nodes/${node}/${verb}`, request);
    refusal = answer.ok ? "" : `The request for ${node} failed: ${await answer.text()}`;
  } catch {
    refusal = `The request for ${node} got no response. Try again.`;
  }
}

function build(lot) {
  const admits = lot.needs_majority ? "only the majority side admits" : "both sides admit";
  if (lot.can_split) write($("#policy"), `Isolate one, and ${admits} cars.`);
  for (const { name } of lot.nodes) {
    const card = $("#nodes").appendChild(make("#node"));
    card.dataset.node = name;
    write($("h2", card), name);
    $("a", card).ariaLabel = `Inspector of ${name}`;
    $("button", card).onclick = () => order(name, card.dataset.state === "down" ? "start" : "kill");
    $(".split", card).onclick = () => order(name, card.dataset.state === "isolated" ? "heal" : "split");
    $(".split", card).hidden = !lot.can_split;
    $(".rush", card).onclick = () => order(name, "rush");
    $(".rush", card).ariaLabel = `Fill lot from ${name}`;
  }
  for (let number = 1; number <= lot.gates + 1; number++) {
    const gate = $("#gates").appendChild(make("#gate"));
    const isAttendant = gate.classList.toggle("attendant", number > lot.gates);
    gate.dataset.role = isAttendant ? "attendant" : `gate-${number}`;
    write($("span", gate), gate.dataset.role);
    // In a split, a gate runs on each side.
    $("#wires").append(...lot.nodes.map(() => document.createElementNS($("#wires").namespaceURI, "path")));
  }
  const length = Math.min(lot.spaces, MOST_SPACES);
  $("#spaces").append(...Array.from({ length }, () => document.createElement("div")));
}

function drawNode(node, index) {
  const card = $("#nodes").children[index];
  const verb = node.state === "down" ? "Start" : "Kill";
  const cars = `${node.cars.length} car${node.cars.length === 1 ? "" : "s"}`;
  card.dataset.state = node.is_silent ? "not responding" : node.link === "connected" ? node.state : node.link;
  write($(".state", card), card.dataset.state);
  write($(".split", card), node.link === "isolated" ? "Heal" : "Isolate");
  $(".split", card).ariaLabel = `${$(".split", card).textContent} ${node.name}`;
  $(".split", card).disabled = $(".rush", card).disabled = node.state !== "running" || node.is_silent;
  write($(".holds", card), node.pid ? `${node.is_silent ? "had" : "has"} ${cars}` : "no process");
  write($("button", card), verb);
  $("button", card).ariaLabel = `${verb} ${node.name}`;
  if (node.inspector) $("a", card).href = `${node.inspector}/${location.hash}`;
  else $("a", card).removeAttribute("href");
}

/** The middle of an element, in percent of the width of the wires. */
function middle(element) {
  const [own, all] = [element, $("#wires")].map((it) => it.getBoundingClientRect());
  return (100 * (own.x + own.width / 2 - all.x)) / all.width;
}

function drawGates(nodes) {
  [...$("#gates").children].forEach((gate, index, all) => {
    const lastHosts = nodes.filter((node) => node.roles.includes(gate.dataset.role));
    const hosts = lastHosts.filter((node) => !node.is_silent);
    gate.dataset.node = hosts[0]?.name ?? "";
    write($("b", gate), hosts.map((node) => node.name).join(", ") || (lastHosts.length ? "?" : "closed"));
    for (const place of nodes.keys()) {
      const wire = $("#wires").children[index * nodes.length + place];
      wire.dataset.node = hosts[place]?.name ?? "";
      if (hosts[place]) {
        const from = middle($("#nodes").children[nodes.indexOf(hosts[place])]) + 14 * (index / (all.length - 1) - 0.5);
        wire.setAttribute("d", `M${from} 0C${from} 60 ${middle(gate)} 40 ${middle(gate)} 100`);
      } else if (place > 0) {
        wire.removeAttribute("d");
      }
    }
  });
}

/** From the gate along the first lane, down the aisle in the middle, and along the lane of its space. */
function driveIn(car, gate) {
  const boxes = [$("svg", gate), car, $("#spaces"), $("#spaces div")].map((it) => it.getBoundingClientRect());
  const [from, to, ground, first] = boxes;
  const [x, y, lane] = [from.x + from.width / 3 - to.x, from.y - to.y, -0.75 * to.height];
  const top = lane + first.y - car.parentNode.getBoundingClientRect().y;
  const aisle = ground.x + (ground.width - to.width) / 2 - to.x;
  const at = (x, y, angle, opacity = 1) => ({ transform: `translate(${x}px, ${y}px) rotate(${angle}deg)`, opacity });
  const along = (y, start, end) => {
    const turn = start > end ? 90 : -90;
    return [at(start, y, 0), ...[0, 1, 2, 3].map((n) => at(start + ((end - start) * n) / 3, y, turn)), at(end, y, 0)];
  };
  const isFirstRow = lane - top < 1;
  const down = at(aisle, (top + lane) / 2, 0);
  const way = isFirstRow ? along(top, x, 0) : [...along(top, x, aisle), down, ...along(lane, aisle, 0)];
  car.animate([at(x, y, 0, 0), at(x, y, 0), ...way, at(0, 0, 0)], 160 * (way.length + 2));
  $(".arm", gate).animate({ rotate: ["0deg", "-30deg", "-30deg", "0deg"] }, 800);
}

/** The table has no places, so a car takes the first free space after the one that its plate points to. */
function freeSpace(plate) {
  const spaces = [...$("#spaces").children];
  const first = [...plate].reduce((sum, letter) => (sum * 31 + letter.codePointAt(0)) % 65521, 0) % spaces.length;
  return [...spaces.slice(first), ...spaces].find((space) => !space.firstChild);
}

function drawCars(cars, moves) {
  const inside = new Set(cars.map((car) => car.plate));
  for (const [plate, { car, row }] of parked) {
    if (inside.has(plate)) continue;
    parked.delete(plate);
    row.remove();
    if (moves) car.animate({ opacity: 0, translate: "0 -80%" }, 500).onfinish = () => car.remove();
    else car.remove();
  }
  for (const { plate, gate, by } of cars) {
    if (!parked.has(plate)) {
      const [car, row] = [make("#car"), $("#cars").insertRow()];
      car.dataset.node = by;
      write($("title", car), `${plate}: gate ${gate}, called from ${by}`);
      for (const text of [plate, gate, by]) write(row.insertCell(), text);
      parked.set(plate, { car, row });
    }
    const { car } = parked.get(plate);
    const hasSpace = !car.isConnected && $("#spaces > :empty");
    if (hasSpace) freeSpace(plate).append(car);
    if (hasSpace && moves && !knownPlates.has(plate)) driveIn(car, $("#gates").children[gate - 1]);
  }
}

function drawNotes(notes) {
  for (const note of notes.filter((it) => it.number > lastNote)) {
    const line = make("#note");
    line.dataset.node = note.node;
    write($("time", line), new Date(note.at_ms).toLocaleTimeString("en-GB"));
    write($("b", line), note.node);
    write($(".text", line), note.text);
    $("#notes").prepend(line);
    lastNote = note.number;
  }
  while ($("#notes").children.length > notes.length) $("#notes").lastChild.remove();
}

function describeSituation(lot, cars) {
  const facts = [];
  if (lot.nodes.some((node) => node.link === "isolated")) {
    const rule = lot.needs_majority ? "only a side with a majority admits cars" : "each side has its own cars";
    facts.push(`Network partition: ${rule} until it heals.`);
  }
  for (const { name, link, is_silent } of lot.nodes) {
    if (is_silent) facts.push(`${name} is not responding, so its cars and gates are unknown.`);
    else if (link === "reconnecting") facts.push(`${name} has not reconnected yet.`);
  }
  if (witness && facts.length) {
    facts.push(`Showing the lot as ${witness.name} ${witness.is_silent ? "last saw" : "sees"} it.`);
  }
  if (cars.length > lot.spaces) {
    facts.push(`Over capacity: ${cars.length} cars for ${lot.spaces} spaces. Several attendants admitted cars.`);
  }
  return facts.join(" ");
}

function draw(lot) {
  const isFirst = !$("#nodes").firstChild;
  if (isFirst) build(lot);
  const running = lot.nodes.filter((node) => node.state === "running");
  const responding = running.filter((node) => !node.is_silent);
  const candidates = responding.length ? responding : running;
  witness = candidates.find((node) => node.name === witness?.name) ?? candidates[0];
  const isKnown = responding.length > 0;
  const cars = witness?.cars ?? [];
  lot.nodes.forEach(drawNode);
  drawGates(lot.nodes);
  drawCars(cars, !isFirst && !calm.matches && !document.hidden);
  knownPlates = new Set(lot.nodes.flatMap((node) => node.cars.map((car) => car.plate)));
  drawNotes(lot.notes);
  $("#spaces").ariaLabel = isKnown ? `${cars.length} of ${lot.spaces} spaces are taken` : "Spaces";
  write($("#situation"), describeSituation(lot, cars));
  write($("#taken"), isKnown ? cars.length : "–");
  write($("#free"), isKnown ? Math.max(0, lot.spaces - cars.length) : "–");
  write($("#lost"), lot.lost_cars);
  write($("#takeover"), lot.takeover_ms === null ? "–" : `${lot.takeover_ms} ms`);
  const isAllDown = lot.nodes.every((node) => node.state === "down");
  write($("#problem"), isAllDown ? "All nodes are down, so the in-memory cars are lost. Start a node." : refusal);
}

function fetchLot() {
  return fetch("api/lot", { signal: AbortSignal.timeout(5000) }).then((it) => it.json()).catch(() => null);
}

async function refresh() {
  // A request also times out if it is this page that stood still.
  const lot = (await fetchLot()) ?? (await fetchLot());
  setTimeout(refresh, lot ? 250 : 2000);
  $("main").inert = !lot;
  if (lot) draw(lot);
  else write($("#problem"), "The demo is not responding. Restart it with --web, and open the link that it prints.");
}

refresh();
