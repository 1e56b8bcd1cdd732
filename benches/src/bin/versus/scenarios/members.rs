//! What membership costs: at rest, when nodes join one by one, and when all start at once.
//!
//! - `idle`: one node of three. Its bytes include the IP and UDP headers. Its memory is `RssAnon` of the process, with
//!   the application's threads.
//! - `join`: a node joins when the one before it is ready. The CPU time of all nodes counts until each sees all.
//! - `start`: the nodes have no roles. They have 60 s until each sees all, and `wait_converged` has returned on the
//!   first. Above 128 members, loads wait for some seconds after the last join, so that work is mostly not counted.
//!
//! # Bottlenecks
//!
//! - `join`: a join wakes each member about four times, mostly with cold caches: for the admission, for the joining
//!   node's rows, and for timers. It also opens about seven TCP connections, most of them to watch for a crash.
//!   chitchat only gossips, once a second.
//! - `start`: the cores are idle for a fifth of the time or more, because joining nodes back off from busy contact
//!   nodes, and reports wait for the end of the joins. Most connections are refused requests, and repairs between nodes
//!   that joined at the same time.

use std::time::{Duration, Instant};

use anyhow::Result;

use crate::harness::{self, Fleet, Lab, TimedOut};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Baseline, Chitchat, Floor, Keyed, Spinning};

const JOINING_NODES: u64 = 100;
const MAX_START_TIME: Duration = Duration::from_secs(60);

pub fn all() -> Vec<Scenario> {
    let joins = |word, place, measure: fn(&Lab, Side) -> Result<Vec<Figure>>| {
        let name = format!("{JOINING_NODES} nodes join one by one, {place}: processor time");
        let aims = [Aim::at_most(1.3).times(Chitchat)];
        Scenario::new(word, measure).beside(&[Floor, Chitchat]).row(name, Unit::Nanoseconds, &aims)
    };
    let at_once = |nodes: u64, aims: &[Aim]| {
        let scenario = Scenario::new(format!("start-{nodes}"), move |lab, side| start_at_once(lab, side, nodes));
        scenario.rounds(1).row(format!("{nodes} nodes start at once, until converged"), Unit::Nanoseconds, aims)
    };
    vec![
        Scenario::new("idle", idle)
            .beside(&[Spinning, Keyed, Chitchat])
            .rounds(1)
            .counting_in_each_round()
            .row("idle node: wake-ups", Unit::PerSecond, &[Aim::at_most(25.0)])
            .row("idle node: CPU time", Unit::ProcessorShare, &[])
            .row("idle node: process memory, excluding program code", Unit::Bytes, &[])
            .row("idle node: bytes sent", Unit::BytesPerSecond, &[Aim::at_most(1_200.0)]),
        joins("join-processes", "as processes", join_as_processes),
        joins("join-within", "within one process", join_within_one_process),
        at_once(200, &[]),
        at_once(400, &[Aim::at_most(0.5).times(Baseline)]),
    ]
}

/// The operation is one second of one of three nodes.
fn idle(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    const NODES: u64 = 3;
    let (mut fleet, seconds) =
        (Fleet::start(lab, side, "table", NODES)?, lab.size(if side == Chitchat { 3 } else { 10 }));
    // The news of the joins is still being repeated.
    harness::sleep(Duration::from_secs(seconds) / 3)?;
    let before = fleet.sent_bytes()?;
    let ((), cost) = fleet.meter(NODES * seconds, |_| harness::sleep(Duration::from_secs(seconds)))?;
    let mut figures = vec![Figure::new(cost.wake_ups).costing(cost), Figure::new(cost.processor_nanoseconds)];
    figures.push(fleet.nodes[1].private_bytes()?.into());
    // A node counts its bytes before it seals them.
    if side != Keyed {
        figures.push(Figure::from((fleet.sent_bytes()? - before) / (NODES * seconds)));
    }
    Ok(figures)
}

/// Until each node sees all. The operation is one join.
fn join_as_processes(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let nodes = lab.size(JOINING_NODES);
    let (_, cost) = Fleet::launch(lab, side, "members", nodes)?.meter(nodes, |fleet| {
        fleet.join_one_by_one()?;
        fleet.ask_all(&format!("await-members {nodes}"))
    })?;
    Ok(vec![Figure::new(cost.processor_nanoseconds * nodes as f64).costing(cost)])
}

fn join_within_one_process(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (nodes, mut fleet) = (lab.size(JOINING_NODES), Fleet::launch(lab, side, "members", 1)?);
    let (_, cost) = fleet.meter(nodes, |fleet| fleet.ask_all(&format!("start-many {nodes}")))?;
    Ok(vec![Figure::new(cost.processor_nanoseconds * nodes as f64).costing(cost)])
}

/// All nodes know the first one, which is ready. Each waits until it sees all, and the first until all have converged.
fn start_at_once(lab: &Lab, side: Side, nodes: u64) -> Result<Vec<Figure>> {
    let nodes = lab.size(nodes);
    let mut fleet = Fleet::launch(lab, side, "members", nodes)?;
    let (start, began) = (format!("start {}", fleet.found()?), Instant::now());
    fleet.nodes[1..].iter_mut().try_for_each(|node| node.tell(&start))?;
    fleet.nodes[0].tell(&format!("converge {nodes}"))?;
    fleet.nodes[1..].iter_mut().try_for_each(|node| node.tell(&format!("await-members {nodes}")))?;
    let deadline = began + MAX_START_TIME;
    let started = fleet.nodes[1..].iter_mut().try_for_each(|node| node.answer_before(deadline).map(drop));
    match started.and_then(|()| fleet.nodes.iter_mut().try_for_each(|node| node.answer_before(deadline).map(drop))) {
        Err(error) if !error.is::<TimedOut>() => Err(error),
        Ok(()) if Instant::now() <= deadline => Ok(vec![Figure::new(began.elapsed().as_nanos() as f64)]),
        _ => Ok(vec![Figure::new(f64::INFINITY)]),
    }
}
