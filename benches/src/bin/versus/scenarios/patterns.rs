//! Presence and entities on three nodes: their delay, the kill of a node, and their cost at rest.
//!
//! The first node sends. `rest` counts the bytes of one node, from 70 to 90 s after the last call, because connections
//! close only a minute after their last message. "None" is a cluster without entries or entities.
//!
//! After a SIGKILL, the member gets two last pings, and each waits for a recent round trip plus 2 ms. In
//! `presence-kill`, the nodes have just been busy with 100,000 entries.

use std::time::Duration;

use anyhow::Result;

use super::MILLISECOND;
use super::delivery::Delivery;
use crate::harness::{self, Fleet, Lab};
use crate::median;
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side;

const ENTRIES_OF_NODE: u64 = 33_334;

pub fn all() -> Vec<Scenario> {
    let (as_role, as_none) = (Aim::at_most(1.2).times_reference("a role"), Aim::at_most(1.1).times_reference("none"));
    let soon = |milliseconds: f64| Aim::at_most(milliseconds * MILLISECOND);
    vec![
        Scenario::new("presence-track", track).row(
            "a presence entry is seen on 3 nodes",
            Unit::Nanoseconds,
            &[Aim::at_most(1.5).times_reference("a write")],
        ),
        Scenario::new("presence-kill", kill_presence).row(
            "SIGKILL, until 33,334 presence entries are gone",
            Unit::Nanoseconds,
            &[soon(50.0)],
        ),
        Scenario::new("entity", entities)
            .rounds(1)
            .row("call of an entity on the same node", Unit::Nanoseconds, &[as_role])
            .row("call of an entity on another node", Unit::Nanoseconds, &[as_role])
            .row("SIGKILL, until a third of 1,000 entities has answered", Unit::Nanoseconds, &[soon(100.0)]),
        Scenario::new("rest", rest)
            .rounds(1)
            .row("100,000 presence entries at rest: bytes sent", Unit::BytesPerSecond, &[as_none])
            .row("1,000,000 entities at rest: bytes sent", Unit::BytesPerSecond, &[as_none])
            .row("resident memory of an idle entity", Unit::Bytes, &[Aim::at_most(2_000.0)]),
    ]
}

fn track(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, count) = (Fleet::start(lab, side, "presence", 3)?, lab.size(150));
    let entries = Delivery::run(&mut fleet, "see", count, &format!("track {count} 1000"))?;
    let rows = Delivery::run(&mut fleet, "receive", count, &format!("send {count} 1000"))?;
    Ok(vec![Figure::from(entries.median_delay()?).against(rows.median_delay()? as f64).costing(entries.cost)])
}

fn start_with_entries(lab: &Lab, side: Side) -> Result<Fleet> {
    let mut fleet = Fleet::start(lab, side, "presence", 3)?;
    fleet.ask_all(&format!("fill {}", lab.size(ENTRIES_OF_NODE)))?;
    Ok(fleet)
}

fn kill_presence(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = start_with_entries(lab, side)?;
    let mut killed = fleet.nodes.remove(0);
    fleet.ask_all("await-departure")?;
    let began = killed.kill()?;
    Ok(vec![(fleet.nodes[0].answer()?[0].max(fleet.nodes[1].answer()?[0]) - began).into()])
}

/// Starts several clusters together, because each waits some seconds before it spreads its shards.
fn start_with_entities(lab: &Lab, side: Side, clusters: usize) -> Result<Vec<Fleet>> {
    let mut fleets = (0..clusters).map(|_| Fleet::launch(lab, side, "entities", 3)).collect::<Result<Vec<_>>>()?;
    fleets.iter_mut().try_for_each(Fleet::join_one_by_one)?;
    fleets.iter_mut().try_for_each(|fleet| fleet.ask_all("converge 3").map(drop))?;
    Ok(fleets)
}

/// Medians of three clusters.
fn entities(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut samples = Vec::new();
    for mut fleet in start_with_entities(lab, side, 3)? {
        let command = format!("compare-calls {} {}", fleet.nodes[0].id(), lab.size(1_500));
        let ([local, local_role], [remote, remote_role]) =
            (fleet.nodes[0].ask_for(&command)?, fleet.nodes[1].ask_for(&command)?);
        samples.push([local, local_role, remote, remote_role, kill_entities(fleet)?]);
    }
    let usual = |at: usize| median(samples.iter().map(|times| times[at] as f64)).expect("three samples");
    Ok(vec![Figure::new(usual(0)).against(usual(1)), Figure::new(usual(2)).against(usual(3)), Figure::new(usual(4))])
}

fn kill_entities(mut fleet: Fleet) -> Result<u64> {
    let mut killed = fleet.nodes.remove(1);
    let keys = fleet.nodes[0].ask(&format!("find {}", killed.id()))?;
    let command = keys.iter().fold(format!("call-again {}", killed.id()), |command, key| format!("{command} {key}"));
    let began = killed.kill()?;
    let [answered] = fleet.nodes[0].ask_for(&command)?;
    Ok(answered - began)
}

/// Compares the bytes that each node of four clusters sends, within the same 20 s.
fn rest(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleets, count) = (start_with_entities(lab, side, 2)?, lab.size(1_000_000));
    let before = fleets[0].resident_bytes()?;
    fleets[0].nodes[0].ask(&format!("activate {count}"))?;
    let resident = (fleets[0].resident_bytes()? - before) / count;
    fleets.extend([start_with_entries(lab, side)?, Fleet::start(lab, side, "presence", 3)?]);
    let mut sent_after = |seconds| {
        harness::sleep(Duration::from_secs(seconds))?;
        fleets.iter_mut().map(Fleet::sent_bytes).collect::<Result<Vec<_>>>()
    };
    // Streams close a minute after their last message.
    let (first, seconds) = (sent_after(lab.size(70))?, lab.size(20));
    let last = sent_after(seconds)?;
    let rate = |at: usize| (last[at] - first[at]) as f64 / (3 * seconds) as f64;
    Ok(vec![Figure::new(rate(2)).against(rate(3)), Figure::new(rate(0)).against(rate(1)), resident.into()])
}
