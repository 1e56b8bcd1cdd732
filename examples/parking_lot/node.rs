//! One node: it joins the cluster, reads commands and prints what happens.

use std::error::Error;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use unisono::security::{Key, Mode};
use unisono::{Cluster, Config, Event, NodeId, config::Settings, error::LeaveError, role::WhatIf, table::Change};

use crate::command::{Command, HELP};
use crate::gate::{self, SharedLot};
use crate::line::{GateHosts, Line, ParkedCar};
use crate::lot::{ATTENDANT, Car, Lot, Refusal, Rules, gate_role_name};
use crate::options::Options;
use crate::output_compat;
use crate::rush::{RushResult, send_rush};

/// How long a drained process waits for SIGTERM. The caller still needs its answer, and a preStop hook must end before
/// the process does, or it is killed with the container.
const SIGTERM_WAIT_AFTER_DRAIN: Duration = Duration::from_secs(3);

/// Joins the cluster. An application needs no more than this.
pub(crate) async fn start(name: &str, options: &Options) -> Result<Lot, Box<dyn Error>> {
    let rules = Rules { gates: options.gates, spaces: options.spaces, partition: options.partition };
    let here = SharedLot::default();
    let mut settings = Settings::from(Config { cluster: "parking".to_owned(), ..Config::default() });
    settings.declarative_roles = true;
    let mut builder = Cluster::builder().settings(settings.with_env(std::env::vars_os())?).node(name);
    if let Some(cluster) = &options.cluster {
        builder = builder.name(cluster);
    }
    if let Some(net) = &options.net {
        builder = builder.net(net);
    }
    if let Some(port) = options.port {
        builder = builder.port(port);
    }
    if let Some(preset) = options.preset {
        builder = builder.preset(preset);
    }
    if let Some(directory) = &options.data_dir {
        builder = builder.data_dir(directory);
    }
    builder = gate::register_car_park(builder, rules, here.clone());
    if options.rendezvous {
        builder = builder.balance(unisono::role::Balance::Rendezvous);
    } else if options.spread {
        builder = builder.balance(unisono::role::Balance::Sticky);
    }
    let cluster = builder.start().await?;
    let lot = Lot::open(cluster, rules)?;
    Ok(here.get_or_init(|| lot).clone())
}

/// Runs a node until the command `leave`, the end of its input, Ctrl-C or SIGTERM. In each case its gates finish their
/// calls and move.
pub(crate) async fn run(name: &str, options: &Options) -> Result<(), Box<dyn Error>> {
    let interrupted = unisono::shutdown_signal()?;
    let json = options.json;
    let all_lines = output_compat::wants_all_lines();
    let say = move |line: Line| {
        if !json {
            println!("{line}");
        } else if let Some(line) = if all_lines { Some(line) } else { output_compat::for_released_script(line) } {
            println!("{}", line.json());
        }
    };
    let lot = start(name, options).await?;
    let cluster = lot.cluster();
    crate::event_log::dump_on_panic_or_sigusr1(cluster)?;
    let mut events = cluster.events();
    let mut changes = lot.cars().watch();
    #[cfg(feature = "inspector")]
    let _inspector = crate::inspect::serve(&lot, options)?.inspect(|it| say(Line::Inspector { at: it.at().into() }));
    let mut typed = BufReader::new(tokio::io::stdin()).lines();
    let mut overfull = None;
    let mut agreed = Vec::new();
    let (commands, mut ordered) = mpsc::unbounded_channel();
    let worker = tokio::spawn({
        let lot = lot.clone();
        async move {
            while let Some(command) = ordered.recv().await {
                say(match command {
                    Ok(command) => execute_command(command, &lot).await,
                    Err(why) => Line::Refused { why },
                });
            }
        }
    });

    let ready = cluster.wait_ready(Duration::from_secs(30));
    tokio::pin!(ready, interrupted);
    let mut is_ready = false;
    loop {
        tokio::select! {
            result = &mut ready, if !is_ready => {
                result?;
                is_ready = true;
                say(Line::Ready { node: name.to_owned(), address: cluster.address().to_string() });
                if options.traffic {
                    tokio::spawn(crate::traffic::simulate(lot.clone()));
                }
            }
            event = events.next() => match event {
                Some(Ok(Event::Ready)) => {} // said above, with the address
                // The members agree again after each move of a gate. For people, only a new list of members is news.
                Some(Ok(Event::Converged { view })) if !json && view == agreed => {}
                Some(Ok(event)) => {
                    if let Event::Converged { view } = &event {
                        agreed.clone_from(view);
                    }
                    say(Line::Event { event });
                }
                Some(Err(lagged)) => say(Line::Missed { lines: lagged.missed }),
                None if options.inspector.is_some() => {
                    say(Line::Gone { how: "if it was drained, the caller has the result".to_owned() });
                    let _ = tokio::time::timeout(SIGTERM_WAIT_AFTER_DRAIN, interrupted).await;
                    return Ok(());
                }
                None => break,
            },
            // The watch ends if this node loses its name. The events go on, and say why.
            Some(change) = changes.next(), if !options.quiet => {
                say(change.map_or_else(|lagged| Line::Missed { lines: lagged.missed }, change_to_line));
                let now = lot.overfull();
                if let Some((cars, spaces)) = now.filter(|_| now != overfull) {
                    say(Line::Overfull { cars, spaces });
                }
                overfull = now;
            }
            line = typed.next_line() => match line?.as_deref().map(Command::parse) {
                None | Some(Ok(Some(Command::Leave))) => {
                    // Commands that were typed before are executed first.
                    drop(commands);
                    worker.await?;
                    break;
                }
                Some(Ok(None)) => {}
                Some(Ok(Some(command))) => commands.send(Ok(command))?,
                Some(Err(why)) => commands.send(Err(why))?,
            },
            () = &mut interrupted => break,
        }
    }
    let how = leave(cluster).await;
    cluster.stop_recording().await;
    say(Line::Gone { how });
    Ok(())
}

/// Leaves, and returns what happened to the cars.
async fn leave(cluster: &Cluster) -> String {
    let others =
        cluster.members().iter().filter(|member| member.in_view && member.replica != cluster.replica()).count();
    match cluster.leave().await {
        Ok(lost) if lost.is_empty() && others == 0 && cluster.storage().is_some() => {
            "no other node was left, and the cars are in the data directory".to_owned()
        }
        Ok(lost) if lost.is_empty() && others == 0 => "no other node was left".to_owned(),
        Ok(lost) if lost.is_empty() => "the other nodes have all rows of this node".to_owned(),
        // The table of cars is the only one that this program writes.
        Ok(lost) | Err(LeaveError::Unsaved { rows: lost }) => {
            format!("lost cars, which no other node has: {}", lost.rows)
        }
        Err(why) => why.to_string(),
    }
}

/// Waits until all nodes see the same.
async fn wait_converged(cluster: &Cluster) -> Line {
    match cluster.converged().await {
        Ok(()) => Line::Done { what: "all nodes see the same".to_owned() },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// Executes a command.
async fn execute_command(command: Command, lot: &Lot) -> Line {
    let cluster = lot.cluster();
    let done = |what: String, result: Result<(), Refusal>| match result {
        Ok(()) => Line::Done { what },
        Err(why) => Line::Refused { why: why.to_string() },
    };
    match command {
        Command::Enter { gate, plate } => {
            done(format!("gate {gate} opens for {plate}"), gate::enter(lot, &plate, arriving_car(lot, gate)).await)
        }
        Command::Exit { gate, plate } => {
            done(format!("gate {gate} lets {plate} out"), gate::exit(lot, gate, &plate).await)
        }
        Command::Lot => {
            let parked = |(plate, car): (String, Car)| ParkedCar { plate, gate: car.gate, by: car.entered_by };
            let mut cars: Vec<_> = lot.cars().iter().map(parked).collect();
            cars.sort();
            Line::Lot { cars, spaces: lot.rules().spaces }
        }
        Command::Gates => {
            let gates = 1..=lot.rules().gates;
            let gates = gates.map(|gate| GateHosts { gate, nodes: lot.hosts_of(&gate_role_name(gate)) }).collect();
            Line::Gates { gates, attendant: lot.hosts_of(ATTENDANT) }
        }
        Command::Roll => {
            let gate::RollCallResult { answered, missing, slowest } = gate::roll_call(cluster, lot.rules().gates).await;
            Line::Roll { answered, missing, slowest_us: as_micros(slowest) }
        }
        Command::CarsAt { node } => query_car_count(lot, node).await,
        Command::Rush { cars, every_ms } => {
            let every = Duration::from_millis(every_ms.into());
            let RushResult { admitted, refused, unsure, waits } = send_rush(lot.clone(), cars, every).await;
            let median = waits.get(waits.len() / 2).copied().unwrap_or_default();
            let slowest = waits.last().copied().unwrap_or_default();
            Line::Rush { admitted, refused, unsure, median_us: as_micros(median), slowest_us: as_micros(slowest) }
        }
        Command::Load { cars, seconds } => crate::load::send_cars(lot, cars, seconds).await,
        Command::Explain { role } => match cluster.explain(&role).await {
            Ok(explanation) => Line::Explained { explanation: Box::new(explanation) },
            Err(why) => Line::Refused { why: why.to_string() },
        },
        Command::WhatIf { without } => match NodeId::new(without) {
            Ok(node) => match cluster.what_if(WhatIf::new().without_node(node)).await {
                Ok(moves) => Line::Moves { moves },
                Err(why) => Line::Refused { why: why.to_string() },
            },
            Err(why) => Line::Refused { why: why.to_string() },
        },
        Command::Members => Line::Members { members: cluster.members() },
        Command::Keys => set_and_list_keys(cluster, None).await,
        Command::SetKeys { mode, keys: new } => set_and_list_keys(cluster, Some((mode, new))).await,
        Command::Doctor => crate::doctor::check_running_node(cluster).await,
        Command::Snapshot => Line::Snapshot { snapshot: Box::new(cluster.snapshot()) },
        Command::Story => Line::Story { story: cluster.story() },
        Command::Converged => wait_converged(cluster).await,
        Command::Help | Command::Leave => Line::Help { text: HELP.to_owned() },
    }
}

/// Says which node holds which key, after a change of those of this node.
async fn set_and_list_keys(cluster: &Cluster, change: Option<(Mode, Vec<Key>)>) -> Line {
    let ring = cluster.keyring();
    let members = async {
        if let Some((mode, keys)) = change {
            if mode == Mode::Prefer {
                ring.set_mode(mode).await?;
            }
            ring.set(keys).await?;
            ring.set_mode(mode).await?;
        }
        ring.members().await
    };
    match members.await {
        Ok(members) => Line::Keys { own: ring.ids(), members },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// Asks another node how many cars it has in its table.
async fn query_car_count(lot: &Lot, node: String) -> Line {
    let name = match NodeId::new(node.as_str()) {
        Ok(name) => name,
        Err(why) => return Line::Refused { why: why.to_string() },
    };
    match lot.cluster().on_node(&name).named().call::<_, Option<usize>>(gate::CAR_COUNT_HANDLER, &()).await {
        Ok(Some(cars)) => Line::CarsAt { node, cars },
        Ok(None) => Line::Refused { why: format!("{node} is still starting; try again") },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// A car that comes to a gate now, with a call from this node.
pub(crate) fn arriving_car(lot: &Lot, gate: u32) -> Car {
    Car::new(gate, lot.cluster().node().to_string(), now_us())
}

/// A change of the table of cars, as a line.
fn change_to_line(change: Change<String, Car>) -> Line {
    match change.new {
        Some(car) => Line::Entered {
            plate: change.key,
            gate: car.gate,
            by: car.entered_by,
            entered_us: car.entered_us,
            seen_us: now_us(),
        },
        None => Line::Exited { plate: change.key },
    }
}

/// Microseconds since the Unix epoch.
pub(crate) fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    as_micros(since)
}

/// A span in microseconds.
pub(crate) fn as_micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}
