//! How long a cluster needs for an event, over many seeds, in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use unisono::internal::engine::{Engine, EngineStats, Event, Liveness, Timing};
use unisono::internal::store::TableName;
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};
use unisono::{ReplicaId, RoleSpec, config::Preset};

use crate::percentiles::Percentiles;
use crate::rigs::cycle;

/// What is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MeasuredEvent {
    /// A host vanishes without closing its connections.
    Crash,
    /// A process is killed; its host keeps running.
    Kill,
    /// Nothing fails, and nodes are wrongly declared Down.
    FalseDown,
    /// A cut through the middle heals.
    Heal,
    /// A cut heals that separated one node from all others.
    Return,
    /// A node joins.
    Join,
    /// Nodes join one after the other, each as soon as the one before it is ready.
    Series,
    /// All nodes start at once.
    Many,
    /// One process restarts under a new name every second.
    Restarts,
    /// A start, a write, a kill and a heal, in one cluster.
    Cycle,
}

impl MeasuredEvent {
    pub(crate) const ALL: [(&'static str, Self); 10] = [
        ("crash", Self::Crash),
        ("kill", Self::Kill),
        ("false-down", Self::FalseDown),
        ("heal", Self::Heal),
        ("return", Self::Return),
        ("join", Self::Join),
        ("series", Self::Series),
        ("many", Self::Many),
        ("restarts", Self::Restarts),
        ("cycle", Self::Cycle),
    ];
}

/// The event to measure, and the conditions in the cluster.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Measurement {
    pub(crate) what: MeasuredEvent,
    /// Percentage of datagrams that are lost.
    pub(crate) loss: u8,
    /// How long a cut lasts or false Down verdicts are counted, in seconds; or the number of restarts.
    pub(crate) seconds: u64,
    pub(crate) preset: Preset,
    /// Number of roles.
    pub(crate) roles: usize,
    /// How long each datagram takes in a queue that all hosts share.
    pub(crate) cost: Duration,
}

/// Resolution of the measured times.
const TICK: Duration = Duration::from_millis(5);
/// How long after a heal false Down verdicts are still counted.
const POST_HEAL_WINDOW: Duration = Duration::from_secs(10);
/// An event that has not happened after this time is an error.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The result of a heal.
struct HealResult {
    /// When all nodes had the same view again.
    views: Duration,
    /// When all nodes agreed and held the same rows.
    all: Duration,
    /// How often a member declared another member of its own side Down.
    false_downs: usize,
}

impl Measurement {
    pub(crate) fn run(self, nodes: usize, first: u64, seeds: u64) -> Result<(), String> {
        println!("{:?}, {nodes} nodes, {} % loss, seeds {first}..{}", self.what, self.loss, first + seeds);
        let (mut one, mut all) = (Percentiles::default(), Percentiles::default());
        let (mut accused, mut accusing) = (0, 0);
        for seed in first..first + seeds {
            match self.what {
                MeasuredEvent::Crash | MeasuredEvent::Kill => {
                    let (first, last) = self.measure_failure_detection(nodes, seed)?;
                    one.0.push(first);
                    all.0.push(last);
                }
                MeasuredEvent::FalseDown => accused += self.count_false_downs(nodes, seed)?,
                MeasuredEvent::Heal | MeasuredEvent::Return => {
                    let healed = self.measure_heal(nodes, seed)?;
                    one.0.push(healed.views);
                    all.0.push(healed.all);
                    accused += healed.false_downs;
                    accusing += u64::from(healed.false_downs > 0);
                }
                MeasuredEvent::Join => all.0.push(self.measure_join(nodes, seed)?),
                MeasuredEvent::Series => {
                    let (known, converged) = self.measure_sequential_joins(nodes, seed)?;
                    one.0.push(known);
                    all.0.push(converged);
                }
                MeasuredEvent::Many => {
                    let mut simulation = self.build_cluster(nodes, seed);
                    all.0.push(run_until(&mut simulation, Simulation::all_converged)?);
                    println!("{}", format_traffic(&simulation));
                }
                MeasuredEvent::Restarts => self.measure_restart_leftovers(nodes, seed)?,
                MeasuredEvent::Cycle => cycle::run(self.build_cluster(nodes, seed), Duration::from_secs(self.seconds))?,
            }
        }
        match self.what {
            MeasuredEvent::Crash | MeasuredEvent::Kill => println!("first to know  {one}\nlast to know   {all}"),
            MeasuredEvent::FalseDown => println!("{accused} false Downs in {seeds} times {} s", self.seconds),
            MeasuredEvent::Heal | MeasuredEvent::Return => println!(
                "equal views    {one}\nconverged      {all}\n{accused} false Downs between members of one side, in \
                 {accusing} of {seeds} seeds"
            ),
            MeasuredEvent::Join => println!("known to all   {all}"),
            MeasuredEvent::Series => println!("known to all   {one}\nconverged      {all}"),
            MeasuredEvent::Many => println!("converged      {all}"),
            MeasuredEvent::Restarts | MeasuredEvent::Cycle => {}
        }
        Ok(())
    }

    fn build_cluster(self, nodes: usize, seed: u64) -> Simulation {
        let mut simulation = Simulation::new(seed);
        simulation.set_datagram_cost(self.cost);
        for number in 0..nodes {
            simulation.add(self.node_options(number));
        }
        simulation
    }

    pub(crate) fn node_options(self, number: usize) -> NodeOptions {
        let timing = match self.preset {
            Preset::Local => Timing::local(),
            Preset::Wan => Timing::wan(),
            _ => Timing::lan(),
        };
        let options = NodeOptions::named(&format!("n{number:04}")).timing(timing);
        options.roles((0..self.roles).map(|number| RoleSpec::new(format!("role-{number:05}")).kind("gate")))
    }

    /// A cluster at rest, with the configured loss. The seed determines the moment.
    pub(crate) fn converged_cluster(self, nodes: usize, seed: u64) -> Result<Simulation, String> {
        let mut simulation = self.build_cluster(nodes, seed);
        run_until(&mut simulation, Simulation::all_converged)?;
        if self.loss > 0 {
            simulation.network().add(NetworkRule::loss(f64::from(self.loss) / 100.0)).keep();
        }
        simulation.run_for(Duration::from_secs(10) + Duration::from_millis(seed.wrapping_mul(7_919) % 2_000));
        Ok(simulation)
    }

    /// Returns when the first of the other nodes sees the failure, and when the last one does.
    fn measure_failure_detection(self, nodes: usize, seed: u64) -> Result<(Duration, Duration), String> {
        let mut simulation = self.converged_cluster(nodes, seed)?;
        let all = simulation.nodes();
        let lost = all[usize::try_from(seed).unwrap_or_default() % all.len()];
        let replica = simulation.store(lost).replica();
        if self.what == MeasuredEvent::Kill {
            simulation.kill(lost);
        } else {
            simulation.unplug(lost);
        }
        let is_down = |simulation: &Simulation, node: &NodeIndex| {
            let members = simulation.status(*node).map(|status| status.members.as_slice()).unwrap_or_default();
            members.iter().all(|member| member.replica != replica || member.liveness == Liveness::Down)
        };
        let first =
            run_until(&mut simulation, |simulation| simulation.alive().iter().any(|node| is_down(simulation, node)))?;
        let rest =
            run_until(&mut simulation, |simulation| simulation.alive().iter().all(|node| is_down(simulation, node)))?;
        Ok((first, first + rest))
    }

    fn count_false_downs(self, nodes: usize, seed: u64) -> Result<usize, String> {
        let mut simulation = self.converged_cluster(nodes, seed)?;
        simulation.run_for(Duration::from_secs(self.seconds));
        let verdicts = |node: NodeIndex| {
            simulation.events(node).iter().filter(|event| matches!(event, Event::Down { .. })).count()
        };
        Ok(simulation.nodes().into_iter().map(verdicts).sum())
    }

    fn measure_heal(self, nodes: usize, seed: u64) -> Result<HealResult, String> {
        let mut simulation = self.converged_cluster(nodes, seed)?;
        let mut one = simulation.nodes();
        let by = usize::try_from(seed).unwrap_or_default() % one.len();
        one.rotate_left(by);
        let kept = if self.what == MeasuredEvent::Return { nodes - 1 } else { 1 + by % (nodes - 1) };
        let other = one.split_off(kept);
        let from: BTreeMap<NodeIndex, usize> =
            simulation.nodes().into_iter().map(|node| (node, simulation.events(node).len())).collect();
        let cut = simulation.network().cut(&one, &other);
        simulation.run_for(Duration::from_secs(self.seconds));
        cut.heal();
        let views = run_until(&mut simulation, |simulation| {
            simulation.alive().iter().all(|node| simulation.view(*node).len() == nodes)
        })?;
        let rest = run_until(&mut simulation, Simulation::all_converged)?;
        simulation.run_for(POST_HEAL_WINDOW);
        let false_downs = [one, other].iter().map(|side| count_downs_within_side(&simulation, side, &from)).sum();
        Ok(HealResult { views, all: views + rest, false_downs })
    }

    /// Each process writes a row of its own, which stays, writes a row that all processes share, and
    /// removes another row.
    fn measure_restart_leftovers(self, nodes: usize, seed: u64) -> Result<(), String> {
        let mut simulation = self.converged_cluster(nodes, seed)?;
        let all = simulation.nodes();
        let lot = TableName::new("lot").map_err(|error| error.to_string())?;
        let mut most = [0; 4];
        for number in 0..self.seconds {
            let node = all[usize::try_from(number).unwrap_or_default() % all.len()];
            simulation.restart_as(node, &format!("run-{number}"));
            run_until(&mut simulation, |simulation| simulation.store(node).is_open())?;
            let write = |simulation: &mut Simulation, key: &str| {
                simulation.put(node, &lot, key.as_bytes(), b"car").map_err(|error| format!("{error:?}"))
            };
            write(&mut simulation, &format!("own {number}"))?;
            write(&mut simulation, "shared")?;
            write(&mut simulation, &format!("gone {number}"))?;
            let gone = format!("gone {}", number.saturating_sub(1));
            simulation.remove(node, &lot, gone.as_bytes()).map_err(|error| format!("{error:?}"))?;
            simulation.run_for(Duration::from_secs(1));
            for node in &all {
                let stats = simulation.store(*node).stats();
                let known = simulation.engine(*node).map_or(0, Engine::remembered) as u64;
                let members = simulation.status(*node).map_or(0, |status| status.members.len()) as u64;
                for (most, now) in most.iter_mut().zip([stats.departed, stats.tombstones, known, members]) {
                    *most = now.max(*most);
                }
            }
        }
        run_until(&mut simulation, Simulation::all_converged)?;
        let rows = simulation.store(all[0]).table(&lot).len();
        let [departed, tombstones, known, members] = most;
        println!(
            "after {} restarts {rows} rows; at the most {departed} departed authors, {tombstones} tombstones, {known} \
             processes in the roster, {members} members listed",
            self.seconds
        );
        Ok(())
    }

    fn measure_join(self, nodes: usize, seed: u64) -> Result<Duration, String> {
        let mut simulation = self.converged_cluster(nodes - 1, seed)?;
        simulation.add(self.node_options(nodes - 1));
        run_until(&mut simulation, |simulation| {
            simulation.alive().iter().all(|node| simulation.view(*node).len() == nodes)
        })
    }
}

impl Measurement {
    /// Returns when each node has all in its view, and when all have converged.
    fn measure_sequential_joins(self, nodes: usize, seed: u64) -> Result<(Duration, Duration), String> {
        let mut simulation = self.build_cluster(0, seed);
        if self.loss > 0 {
            simulation.network().add(NetworkRule::loss(f64::from(self.loss) / 100.0)).keep();
        }
        for number in 0..nodes {
            let node = simulation.add(self.node_options(number));
            run_until(&mut simulation, |simulation| simulation.store(node).is_open())?;
        }
        run_until(&mut simulation, |simulation| {
            simulation.alive().iter().all(|node| simulation.view(*node).len() == nodes)
        })?;
        let known = simulation.elapsed();
        println!("{}", format_traffic(&simulation));
        run_until(&mut simulation, Simulation::all_converged)?;
        Ok((known, simulation.elapsed()))
    }
}

/// Counts how often a node of this side declared another node of this side Down, after the given number of
/// events of each node.
fn count_downs_within_side(simulation: &Simulation, side: &[NodeIndex], from: &BTreeMap<NodeIndex, usize>) -> usize {
    let replicas: BTreeSet<ReplicaId> = side.iter().map(|node| simulation.store(*node).replica()).collect();
    let is_false = |event: &&Event| matches!(event, Event::Down { replica, .. } if replicas.contains(replica));
    side.iter().map(|node| simulation.events(*node)[from[node]..].iter().filter(is_false).count()).sum()
}

fn run_until(simulation: &mut Simulation, condition: impl Fn(&Simulation) -> bool) -> Result<Duration, String> {
    let start = simulation.elapsed();
    while !condition(simulation) {
        if simulation.elapsed() - start > TIMEOUT {
            return Err(format!(
                "seed {}: not within {TIMEOUT:?} of virtual time; {}",
                simulation.seed(),
                format_traffic(simulation)
            ));
        }
        simulation.run_for(TICK);
    }
    Ok(simulation.elapsed() - start)
}

/// Messages and bytes per node, as text.
fn format_traffic(simulation: &Simulation) -> String {
    let nodes = simulation.alive();
    let sum = |what: fn(&EngineStats) -> u64| {
        nodes.iter().filter_map(|node| simulation.engine(*node)).map(|engine| what(&engine.stats())).sum::<u64>()
            / nodes.len() as u64
    };
    format!(
        "per node: {} datagrams of {} bytes in total (membership {}, rows {}), {} bytes over TCP, {} sessions, \
         {} rows refused, {} messages of non-members dropped",
        sum(|stats| stats.datagrams_sent),
        sum(|stats| stats.datagram_bytes),
        sum(|stats| stats.swim_bytes),
        sum(|stats| stats.row_bytes),
        sum(|stats| stats.stream_bytes),
        sum(|stats| stats.pulls),
        sum(|stats| stats.rows_refused),
        sum(|stats| stats.outside_roster + stats.over_rate),
    )
}
