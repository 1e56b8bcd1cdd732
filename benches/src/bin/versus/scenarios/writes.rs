//! Rows of a table: their delay, their rate, the initial sync, and the put alone.
//!
//! - `visible`: until the last node's watcher has the write. The writer pauses for 0.2 ms per node, and at least 1 ms.
//!   Wake-ups are the bottleneck: a write costs each node four, and fewer than two without the node's own thread.
//! - `beside`: has a figure only if the machine reaches three quarters of the rate of the other writes.
//! - `sustained`: 400,000 writes over 100,000 keys (20,000 writes on etcd), until the peer holds the last write to each
//!   key. unisono and chitchat need not send a write that is overwritten.
//! - `pull`, `million`: from the start of the node, in a process that is already running.
//! - `put`: on a node without peers.

use anyhow::{Result, ensure};
use unisono_benches::KEYS;

use super::delivery::Delivery;
use super::grouped;
use crate::harness::{Fleet, Lab};
use crate::now;
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Chitchat, Etcd, Floor, Keyed, NoThread, Valkey};

pub fn all() -> Vec<Scenario> {
    let visible = |nodes: u64, aims: &[Aim]| {
        let scenario = Scenario::new(format!("visible-{nodes}"), move |lab, side| visibility(lab, side, nodes));
        scenario.row(format!("time until a write reaches {nodes} nodes"), Unit::Nanoseconds, aims)
    };
    let beside = |rate: u64| {
        let name = format!("write visible on 3 nodes, beside {} other writes a second", grouped(rate));
        Scenario::new(format!("beside-{rate}"), move |lab, side| under_load(lab, side, rate)).row(
            name,
            Unit::Nanoseconds,
            &[],
        )
    };
    let pulled = |word, rows: u64, aims: &[Aim]| {
        let scenario = Scenario::new(word, move |lab, side| pull(lab, side, rows));
        scenario.row(format!("initial sync of {} rows", grouped(rows)), Unit::Nanoseconds, aims)
    };
    let (near_floor, others) = ([Aim::at_most(1.8).times(Floor)], [Floor, Chitchat, Valkey, Etcd]);
    let as_valkey = [Aim::at_most(1.0).times(Valkey)];
    vec![
        visible(3, &near_floor).beside(&others).beside(&[Keyed]).rounds(5),
        visible(10, &as_valkey).beside(&others).beside(&[NoThread]),
        visible(25, &as_valkey).beside(&others).beside(&[NoThread]),
        visible(100, &[]).beside(&[Floor]).rounds(1),
        beside(30_000),
        beside(300_000),
        Scenario::new("sustained", sustained).beside(&others).beside(&[Keyed]).row(
            "sustained writes to one peer",
            Unit::PerSecond,
            &[Aim::at_least(0.45).times(Floor)],
        ),
        pulled("pull", KEYS, &[Aim::at_most(1.3).times(Floor)]).beside(&others).beside(&[Keyed]),
        pulled("million", 1_000_000, &[]).beside(&[Floor]).rounds(1),
        Scenario::new("put", put).beside(&[Floor, Chitchat]).rounds(5).row(
            "put of an existing key",
            Unit::Nanoseconds,
            &[Aim::at_most(2.0).times(Floor), Aim::at_most(1.0).times(Chitchat)],
        ),
    ]
}

fn visibility(lab: &Lab, side: Side, nodes: u64) -> Result<Vec<Figure>> {
    let (nodes, writes) =
        (if nodes > 25 { lab.size(nodes) } else { nodes }, lab.size(if nodes > 10 { 60 } else { 100 }));
    let mut fleet = Fleet::start(lab, side, "table", nodes)?;
    // Longer than a write takes, except on chitchat.
    let pause_micros = (200 * nodes).max(1_000);
    let delivery = Delivery::run(&mut fleet, "receive", writes, &format!("send {writes} {pause_micros}"))?;
    Ok(vec![Figure::from(delivery.median_delay()?).costing(delivery.cost)])
}

fn under_load(lab: &Lab, side: Side, rate: u64) -> Result<Vec<Figure>> {
    let (mut fleet, writes) = (Fleet::start(lab, side, "load", 3)?, lab.size(150));
    let delivery = Delivery::run(&mut fleet, "receive", writes, &format!("send {writes} 4000 {}", lab.size(rate)))?;
    Ok(vec![delivery.median_delay()?.into()])
}

/// Starts a first node with `rows` rows, and the processes of a second. Returns the ports that make it a copy.
pub fn start_original(lab: &Lab, side: Side, rows: u64) -> Result<(Fleet, String)> {
    let mut fleet = Fleet::launch(lab, side, "bulk", 2)?;
    let port = fleet.found()?;
    fleet.nodes[0].ask(&format!("flood 0 {rows} {rows}"))?;
    let ports = match side {
        Valkey => format!("{} {port}", fleet.add_server()?),
        Etcd => format!("{port} {port}"),
        _ => port.to_string(),
    };
    Ok((fleet, ports))
}

/// Until the peer holds the last write to each key.
fn sustained(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (keys, writes) = (lab.size(KEYS), lab.size(if side == Etcd { 20_000 } else { 400_000 }));
    let (mut fleet, ports) = start_original(lab, side, 1)?;
    fleet.nodes[1].ask(&format!("pull 1 {ports}"))?;
    fleet.ask_all("converge 2")?;
    // One write goes ahead, so that the streams are open.
    fleet.nodes[0].ask(&format!("flood 1 2 {keys}"))?;
    fleet.nodes[1].ask(&format!("await-writes 1 2 {keys}"))?;
    let end = 2 + writes;
    let ((began, arrived), cost) = fleet.meter(writes, |fleet| {
        let [began, _] = fleet.nodes[0].ask_for(&format!("flood 2 {end} {keys}"))?;
        fleet.nodes[1].ask(&format!("await-writes {} {end} {keys}", end - 1))?;
        Ok((began, now()))
    })?;
    let [late] = fleet.nodes[1].ask_for(&format!("await-writes {} {end} {keys}", end - keys.min(writes)))?;
    Ok(vec![Figure::rate(writes, arrived.max(late) - began).costing(cost)])
}

/// From the start of the node, in a process that runs already.
fn pull(lab: &Lab, side: Side, rows: u64) -> Result<Vec<Figure>> {
    let rows = lab.size(rows);
    let (mut fleet, ports) = start_original(lab, side, rows)?;
    fleet.nodes[0].ask("converge 1")?;
    let ([time], cost) = fleet.meter(rows, |fleet| fleet.nodes[1].ask_for(&format!("pull {rows} {ports}")))?;
    let [late] = fleet.nodes[1].ask_for(&format!("await-writes 0 {rows} {rows}"))?;
    ensure!(late == 0, "a row has arrived after the pull");
    Ok(vec![Figure::from(time).costing(cost)])
}

/// On a node without peers.
fn put(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, keys) = (Fleet::start(lab, side, "table", 1)?, lab.size(KEYS));
    fleet.nodes[0].ask(&format!("flood 0 {keys} {keys}"))?;
    let again = format!("{keys} {} {keys}", 2 * keys);
    let ([began, ended], cost) = fleet.meter(keys, |fleet| fleet.nodes[0].ask_for(&format!("flood {again}")))?;
    fleet.nodes[0].ask(&format!("await-writes {again}"))?;
    Ok(vec![Figure::new((ended - began) as f64 / keys as f64).costing(cost)])
}
