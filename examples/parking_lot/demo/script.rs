//! The script: three processes, some cars, two kills, a split, and a stop of all. A step that does not happen ends it.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::process::Command;
use unisono::role::PartitionPolicy;
use unisono::security::Key;

use crate::demo::data_dirs::DataDirs;
use crate::demo::harness::{Failure, ObservedNodes, ProcessHarness, all_see_car, each_gate_runs_once};
use crate::demo::line::Line;
use crate::demo::measurements::{self, Measurements};
use crate::demo::netsplit;
use crate::demo::options::Options;

/// How long each step may take.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) const ALL_NODES: [&str; 3] = ["larry", "gary", "harry"];
const WITHOUT_LARRY: [&str; 2] = ["gary", "harry"];

/// Runs the script several times, and prints the measurements.
pub(crate) async fn run_script(options: &Options, times: usize) -> Result<(), Failure> {
    let mut runs = Vec::new();
    for run in 1..=times {
        if times > 1 {
            println!("\nrun {run} of {times}");
        }
        runs.push(ScriptRun::new(options, run)?.run().await?);
    }
    measurements::print(&runs);
    Ok(())
}

/// The options that all three nodes of a run are started with.
pub(crate) fn shared_options(options: &Options, run: usize) -> Result<Vec<String>, Failure> {
    let port = options.port.map_or_else(free_port, Ok)?;
    let own = format!("parking-{}-{run}", std::process::id());
    let cluster = options.cluster.clone().unwrap_or(own);
    let partition = match options.partition {
        PartitionPolicy::Majority => "majority",
        _ => "overlap",
    };
    let shared = format!(
        "--json --net {} --port {port} --cluster {cluster} --gates {} --spaces {} --partition {partition}",
        options.net.as_deref().unwrap_or("127.0.0.0/8"),
        options.gates,
        options.spaces
    );
    Ok(shared.split(' ').chain(options.rendezvous.then_some("--rendezvous")).map(str::to_owned).collect())
}

/// The path of this program. Under an emulator, `PARKING_LOT_PROGRAM` names a script that starts it.
pub(crate) fn current_executable() -> Result<PathBuf, Failure> {
    if let Some(script) = std::env::var_os("PARKING_LOT_PROGRAM") {
        return Ok(script.into());
    }
    std::env::current_exe().map_err(|why| format!("the path of this program is unknown: {why}"))
}

/// Starts a node from the executable of another version, or without one from this program.
pub(crate) fn start_node(
    stage: &mut ProcessHarness,
    node: &str,
    other: Option<&Path>,
    shared: &[String],
    data_dir: Option<PathBuf>,
    key: Option<&Key>,
) -> Result<Instant, Failure> {
    let mut command = Command::new(other.map_or_else(current_executable, |other| Ok(other.to_owned()))?);
    command.args(["node", node]).args(shared);
    netsplit::give_key(&mut command, key);
    if let Some(directory) = data_dir {
        command.arg("--data-dir").arg(directory);
    }
    stage.start(node, command)
}

struct ScriptRun {
    stage: ProcessHarness,
    began: Instant,
    gates: u32,
    spaces: usize,
    /// The options that all three nodes are started with.
    shared: Vec<String>,
    /// The executable of another version, if some nodes run it.
    other: Option<PathBuf>,
    /// `None` if the script leaves the split out.
    key: Option<Key>,
    /// Whether larry was started before.
    larry_ran: bool,
    /// Dropped last, after the processes.
    data_dirs: Option<DataDirs>,
}

impl ScriptRun {
    fn new(options: &Options, run: usize) -> Result<Self, Failure> {
        let shared = shared_options(options, run)?;
        let (stage, began) = (ProcessHarness::new(), Instant::now());
        let (gates, spaces, other) = (options.gates, options.spaces, options.other_version.clone());
        let data_dirs = cfg!(feature = "storage").then(|| DataDirs::create("parking")).transpose()?;
        let key = netsplit::demo_key(options).filter(|_| options.partition == PartitionPolicy::Overlap);
        Ok(Self { stage, began, gates, spaces, shared, other, key, larry_ran: false, data_dirs })
    }

    async fn run(mut self) -> Result<Measurements, Failure> {
        let first = self.larry_is_alone().await?;
        let converged = self.the_others_join().await?;
        let visible = self.cars_come_and_go().await?;
        let answered = self.every_gate_answers_every_node().await?;
        let admitted_per_s = self.the_lot_fills().await?;
        let failover = self.larry_is_killed().await?;
        let caught_up = self.larry_comes_back().await?;
        let longest = self.the_attendant_is_killed_in_a_rush().await?;
        if self.key.is_some() {
            self.the_network_splits().await?;
            self.the_network_heals().await?;
        }
        self.all_nodes_stop().await?;
        let spans = [first, converged, visible, answered, failover, caught_up, longest];
        Ok(Measurements { spans, admitted_per_s })
    }

    async fn larry_is_alone(&mut self) -> Result<Duration, Failure> {
        let started = self.start("larry")?;
        let at = self.stage.wait_settled("larry is alone", STEP_TIMEOUT, &["larry"], self.gates).await?;
        self.log_step(&format!("larry is alone and runs {}", self.gates_of("larry")));
        Ok(at - started)
    }

    async fn the_others_join(&mut self) -> Result<Duration, Failure> {
        let started = self.start("gary")?;
        self.start("harry")?;
        let at = self.stage.wait_settled("gary and harry join", STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        let shares = ALL_NODES.map(|node| format!("{node}: {}", self.gates_of(node))).join("; ");
        self.log_step(&format!("gary and harry joined; each gate runs on one node: {shares}"));
        Ok(at - started)
    }

    async fn cars_come_and_go(&mut self) -> Result<Duration, Failure> {
        self.enter("larry", "ABC 123", &ALL_NODES).await?;
        let seen = self.stage.observed();
        let visible = WITHOUT_LARRY.iter().map(|&node| seen[node].cars["ABC 123"]).max().unwrap_or_default();
        self.stage.execute("harry", "exit 1 \"ABC 123\"").await?;
        let condition = |seen: &_| ALL_NODES.iter().all(|node| !all_see_car(seen, &[node], "ABC 123"));
        self.stage.wait_until("all nodes see ABC 123 exit", STEP_TIMEOUT, condition).await?;
        self.log_step("ABC 123 exited, called from harry; seen by all nodes");
        self.enter("gary", "DEF 456", &ALL_NODES).await?;
        self.enter("larry", "XYZ 789", &ALL_NODES).await?;
        Ok(visible)
    }

    /// Calls every gate from every node. Returns the median time of the calls that needed other nodes for every step.
    async fn every_gate_answers_every_node(&mut self) -> Result<Duration, Failure> {
        let mut slowest = Duration::ZERO;
        for node in ALL_NODES {
            slowest = slowest.max(self.stage.roll_call(node, self.gates).await?);
        }
        self.log_step(&format!("every gate answers calls from every node, the slowest after {}", format_ms(slowest)));
        let mut waits = Vec::new();
        for node in ALL_NODES {
            for gate in 1..=self.gates {
                let began = Instant::now();
                self.stage.execute(node, &format!("enter {gate} \"{node} {gate}\"")).await?;
                let seen = &self.stage.observed()[node];
                if !seen.runs_attendant && !seen.gates.contains(&format!("gate-{gate}")) {
                    waits.push(began.elapsed());
                }
                self.stage.execute(node, &format!("exit {gate} \"{node} {gate}\"")).await?;
            }
        }
        self.log_step("a car entered and exited through every gate, called from every node");
        waits.sort();
        Ok(waits.get(waits.len() / 2).copied().unwrap_or_default())
    }

    /// All nodes send cars at the same time: half as many again as there are spaces.
    async fn the_lot_fills(&mut self) -> Result<f64, Failure> {
        let inside = self.stage.parked_cars("larry").await?.len();
        let cars = self.spaces / 2 + 1;
        let command = format!("rush {cars}");
        let began = Instant::now();
        for node in ALL_NODES {
            self.stage.send_command(node, &command).await?;
        }
        let rushes = self.collect_rush_answers(&ALL_NODES, &command).await?;
        let took = began.elapsed();
        let admitted = self.check_exactly_full(&ALL_NODES, inside, &rushes).await?;
        self.log_step(&format!(
            "{} cars arrived at once, across all nodes and gates: {admitted} were admitted to {} spaces, in {}",
            cars * ALL_NODES.len(),
            self.spaces - inside,
            format_ms(took)
        ));
        self.stage.query("gary", "cars-at harry").await.and_then(|line| match line {
            Line::CarsAt { cars, .. } if cars == self.spaces => Ok(()),
            other => Err(format!("gary asked harry for its car count, and answered: {other}")),
        })?;
        self.exit_rush_cars().await?;
        #[expect(clippy::cast_precision_loss, reason = "a figure to print")]
        Ok(admitted as f64 / took.as_secs_f64())
    }

    /// Waits for the answers to a rush: for each node, how many cars came in, and the longest wait.
    async fn collect_rush_answers(&mut self, nodes: &[&str], command: &str) -> Result<Vec<(usize, Duration)>, Failure> {
        let mut rushes = Vec::new();
        for node in nodes {
            match self.stage.wait_for_answer(node, command).await? {
                Line::Rush { admitted, unsure, slowest_us, .. } if unsure.is_empty() => {
                    rushes.push((admitted, Duration::from_micros(slowest_us)));
                }
                other => return Err(format!("{node} answered `{command}` with: {other}")),
            }
        }
        Ok(rushes)
    }

    /// Checks that the lot is exactly full on each node, and that it was never overfull.
    async fn check_exactly_full(
        &mut self,
        nodes: &[&str],
        inside: usize,
        rushes: &[(usize, Duration)],
    ) -> Result<usize, Failure> {
        let admitted = rushes.iter().map(|(admitted, _)| admitted).sum::<usize>();
        if inside + admitted != self.spaces {
            return Err(format!("{inside} cars were inside, {admitted} were admitted, to {} spaces", self.spaces));
        }
        for node in nodes {
            let cars = self.stage.parked_cars(node).await?.len();
            if cars != self.spaces || self.stage.observed()[*node].overfull {
                return Err(format!("{node} has, or had, more or fewer cars than spaces: {cars} now"));
            }
        }
        Ok(admitted)
    }

    /// Lets out every car that came in a rush.
    async fn exit_rush_cars(&mut self) -> Result<(), Failure> {
        let is_rush = |plate: &str| ALL_NODES.iter().any(|node| plate.starts_with(node));
        for car in self.stage.parked_cars("gary").await? {
            if is_rush(&car.plate) {
                self.stage.execute("gary", &format!("exit 1 \"{}\"", car.plate)).await?;
            }
        }
        let gone = |seen: &ObservedNodes| seen.values().all(|seen| !seen.cars.keys().any(|plate| is_rush(plate)));
        self.stage.wait_until("all cars of the burst have exited", STEP_TIMEOUT, gone).await.map(drop)
    }

    async fn larry_is_killed(&mut self) -> Result<Duration, Failure> {
        let gates = self.gates;
        let orphans: BTreeSet<String> = self.stage.observed()["larry"].gates.clone();
        if orphans.is_empty() && gates >= 3 {
            return Err("larry runs no gate, so killing it would show nothing".to_owned());
        }
        let names = self.gates_of("larry");
        let killed = self.stage.kill("larry").await?;
        self.log_step(&format!("larry was killed with SIGKILL while it ran {names}"));
        let condition = |seen: &_| each_gate_runs_once(seen, &WITHOUT_LARRY, gates);
        let at = self.stage.wait_until("larry's gates run elsewhere", STEP_TIMEOUT, condition).await?;
        self.log_step(&format!("its gates failed over to the other nodes in {}", format_ms(at - killed)));
        self.stage.wait_settled("larry is dead", STEP_TIMEOUT, &WITHOUT_LARRY, gates).await?;
        for node in WITHOUT_LARRY {
            self.expect_lot(node, &["DEF 456", "XYZ 789"]).await?;
        }
        self.log_step("no car was lost, not even the one that larry admitted");
        self.enter("harry", "KLM 012", &WITHOUT_LARRY).await?;
        Ok(at - killed)
    }

    async fn larry_comes_back(&mut self) -> Result<Duration, Failure> {
        let started = self.start("larry")?;
        let at = self.stage.wait_settled("larry rejoins", STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        let cars = ["DEF 456", "KLM 012", "XYZ 789"];
        for node in ALL_NODES {
            self.expect_lot(node, &cars).await?;
        }
        self.log_step(&format!("larry rejoined with all the cars, and runs {}", self.gates_of("larry")));
        Ok(at - started)
    }

    /// The other two nodes send a car every few milliseconds. Meanwhile the node of the attendant is killed.
    async fn the_attendant_is_killed_in_a_rush(&mut self) -> Result<Duration, Failure> {
        let inside = self.stage.parked_cars("larry").await?.len();
        let victim = ALL_NODES
            .into_iter()
            .find(|node| self.stage.observed()[*node].runs_attendant)
            .ok_or("no node runs the attendant")?;
        let rest = ALL_NODES.into_iter().filter(|node| *node != victim).collect::<Vec<_>>();
        let command = format!("rush {} {}", self.spaces, 500 / self.spaces.clamp(50, 500));
        for node in &rest {
            self.stage.send_command(node, &command).await?;
        }
        let enough = inside + (self.spaces - inside) / 4;
        let some = |seen: &ObservedNodes| rest.iter().any(|node| seen[*node].cars.len() > enough);
        self.stage.wait_until("some cars of the burst are inside", STEP_TIMEOUT, some).await?;
        self.stage.kill(victim).await?;
        let before = rest.iter().map(|node| self.stage.observed()[*node].cars.len()).max().unwrap_or_default() - inside;
        let rushes = self.collect_rush_answers(&rest, &command).await?;
        let admitted = self.check_exactly_full(&rest, inside, &rushes).await?;
        let longest = rushes.iter().map(|(_, longest)| *longest).max().unwrap_or_default();
        self.log_step(&format!(
            "{victim}, which ran the attendant, was killed during a burst of cars, after {before} had entered: \
             {admitted} were admitted to {} spaces; the longest wait was {}",
            self.spaces - inside,
            format_ms(longest)
        ));
        self.start(victim)?;
        self.stage.wait_settled(&format!("{victim} rejoins"), STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        if self.stage.parked_cars(victim).await?.len() != self.spaces {
            return Err(format!("{victim} rejoined, but is missing cars"));
        }
        Ok(longest)
    }

    /// Each side gives the last space away.
    async fn the_network_splits(&mut self) -> Result<(), Failure> {
        self.exit("KLM 012").await?;
        self.stage.execute("larry", "split").await?;
        self.log_step("one space is free, and a network partition isolates larry");
        for (side, plate) in [(&["larry"][..], "WEST 1"), (&WITHOUT_LARRY, "EAST 2")] {
            self.stage.wait_settled("each side runs all gates", 2 * STEP_TIMEOUT, side, self.gates).await?;
            self.enter(side[0], plate, side).await?;
            self.stage.execute(side[0], "pay 250").await?;
        }
        Ok(())
    }

    async fn the_network_heals(&mut self) -> Result<(), Failure> {
        self.stage.execute("larry", "heal").await?;
        self.stage.wait_settled("the network heals", STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        let all_report = |seen: &ObservedNodes| seen.values().all(|seen| seen.overfull);
        self.stage.wait_until("all nodes report the lot over capacity", STEP_TIMEOUT, all_report).await?;
        let cars = self.spaces + 1;
        for node in ALL_NODES {
            let inside = self.stage.parked_cars(node).await?.len();
            let takings = self.stage.query(node, "takings").await?.to_string();
            if inside != cars || !takings.contains(" 500 ") {
                return Err(format!("after the partition, {node} has {inside} of {cars} cars, and says: {takings}"));
            }
        }
        self.log_step("the partition healed: each gate runs on one node; all nodes have both cars and both payments");
        self.log_step(&format!("all nodes report the lot over capacity, with {cars} cars; WEST 1 exits"));
        self.exit("WEST 1").await
    }

    async fn exit(&mut self, plate: &str) -> Result<(), Failure> {
        self.stage.execute("harry", &format!("exit 1 \"{plate}\"")).await?;
        self.stage.wait_settled(&format!("{plate} has exited"), STEP_TIMEOUT, &ALL_NODES, self.gates).await.map(drop)
    }

    /// One car goes out after larry has left, so larry's disk still has it. It must not come back.
    async fn all_nodes_stop(&mut self) -> Result<(), Failure> {
        self.stage.leave("larry").await?;
        self.stage.execute("harry", "exit 1 \"DEF 456\"").await?;
        self.stage.wait_settled("larry has left", STEP_TIMEOUT, &WITHOUT_LARRY, self.gates).await?;
        let cars = self.stage.parked_cars("harry").await?;
        self.leave(&WITHOUT_LARRY).await?;
        self.log_step("all three nodes shut down gracefully; DEF 456 exited after larry had stopped");
        if self.data_dirs.is_none() {
            self.log_step("the cars were only in memory; to persist them, build with `--features storage`");
            return Ok(());
        }
        for node in ALL_NODES {
            self.start(node)?;
        }
        self.stage.wait_settled("all three nodes restart", STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        let plates: Vec<&str> = cars.iter().map(|car| car.plate.as_str()).collect();
        for node in ALL_NODES {
            self.expect_lot(node, &plates).await?;
        }
        self.log_step(&format!("all three nodes restarted, and loaded the {} cars from disk", cars.len()));
        self.leave(&ALL_NODES).await
    }

    async fn leave(&mut self, nodes: &[&str]) -> Result<(), Failure> {
        for node in nodes {
            self.stage.leave(node).await?;
        }
        Ok(())
    }

    /// With `--other`, gary runs the other version, and larry too after its kill.
    fn start(&mut self, node: &str) -> Result<Instant, Failure> {
        let uses_other = match node {
            "gary" => true,
            "larry" => std::mem::replace(&mut self.larry_ran, true),
            _ => false,
        };
        let data_dir = self.data_dirs.as_ref().map(|directories| directories.of(node));
        start_node(
            &mut self.stage,
            node,
            self.other.as_deref().filter(|_| uses_other),
            &self.shared,
            data_dir,
            self.key.as_ref(),
        )
    }

    /// Lets a car in by gate 1 at one node, and waits until all of `witnesses` see it.
    async fn enter(&mut self, node: &str, plate: &str, witnesses: &[&str]) -> Result<(), Failure> {
        self.stage.execute(node, &format!("enter 1 \"{plate}\"")).await?;
        let condition = |seen: &_| all_see_car(seen, witnesses, plate);
        self.stage.wait_until(&format!("{witnesses:?} see {plate}"), STEP_TIMEOUT, condition).await?;
        self.log_step(&format!("{plate} entered through gate 1, called from {node}; seen by {}", witnesses.join(", ")));
        Ok(())
    }

    async fn expect_lot(&mut self, node: &str, plates: &[&str]) -> Result<(), Failure> {
        let cars = self.stage.parked_cars(node).await?;
        let inside: Vec<&str> = cars.iter().map(|car| car.plate.as_str()).collect();
        if inside == plates { Ok(()) } else { Err(format!("{node} should hold {plates:?} and holds {inside:?}")) }
    }

    fn gates_of(&self, node: &str) -> String {
        let gates = &self.stage.observed()[node].gates;
        let mut roles = Vec::from_iter(gates.iter().map(String::as_str));
        if self.stage.observed()[node].runs_attendant {
            roles.push("attendant");
        }
        if roles.is_empty() { "no gate".to_owned() } else { roles.join(" ") }
    }

    fn log_step(&self, what: &str) {
        println!("{:8.3} s  {what}", self.began.elapsed().as_secs_f64());
    }
}

fn format_ms(span: Duration) -> String {
    format!("{:.1} ms", span.as_secs_f64() * 1000.0)
}

/// A cluster port that is free now, together with the ports after it for three nodes. It is below the range that
/// operating systems use for outgoing connections. Two scripts that run at the same time begin their search at
/// different ports.
fn free_port() -> Result<u16, Failure> {
    const FIRST: u16 = 20_000;
    const STEP: u16 = 8;
    const STEPS: u32 = 1_250;
    let is_free = |port: u16| {
        UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
            && TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
    };
    (0..STEPS)
        .filter_map(|step| u16::try_from((std::process::id().wrapping_mul(7) + step) % STEPS).ok())
        .map(|step| FIRST + step * STEP)
        .find(|&port| (port..port + STEP).all(is_free))
        .ok_or_else(|| "no free ports between 20000 and 30000; choose one with --port".to_owned())
}
