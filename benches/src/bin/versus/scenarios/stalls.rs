//! The longest write to a small table, while the store works through a large one.
//!
//! There are two nodes; the first one writes and is timed. The durable row has one node. The TTL is 12 s. A counter's
//! memory is the growth of the writer's `RssAnon`. Valkey has no replica, and a second connection sends the timed
//! `SET`.

use anyhow::Result;

use super::MILLISECOND;
use crate::harness::{Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side;

const ROWS: u64 = 1_000_000;
/// Longer than a fill takes, in milliseconds.
const TTL: u64 = 12_000;

pub fn all() -> Vec<Scenario> {
    let stall = |cause: &str| format!("longest write to another table while {cause}");
    let (as_valkey, time) = (Aim::at_most(1.0).times(Side::Valkey), Unit::Nanoseconds);
    vec![
        Scenario::new("stalls", stalls)
            .beside(&[Side::Valkey])
            .row(stall("a million rows are inserted"), time, &[])
            .row(stall("they expire"), time, &[as_valkey])
            .row("the last of them outlives its TTL by", time, &[])
            .row(stall("a node joins"), time, &[])
            .row(stall("`ordered` and `index` are created"), time, &[])
            .row(stall("the rows are exported"), time, &[])
            .row(stall("their tombstones are collected"), time, &[])
            .row(stall("a million counters expire"), time, &[])
            .row("memory of a counter with a TTL, on each node", Unit::Bytes, &[Aim::at_most(350.0)])
            .row(stall("a million durable rows are inserted and expire"), time, &[])
            .row(stall("the writer of a million counters is evicted"), time, &[]),
        Scenario::new("stalls-paced", paced_counters).row(
            stall("a million counters expire that were written with pauses"),
            time,
            &[Aim::at_most(28.0 * MILLISECOND)],
        ),
    ]
}

fn stalls(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (rows, ttl) = (lab.size(ROWS), lab.size(TTL));
    let mut figures = expiry(lab, side, rows, ttl)?.to_vec();
    if side != Side::Valkey {
        figures.extend(lasting_rows(lab, side, rows)?);
        figures.extend(counters(lab, side, rows, ttl)?);
        figures.extend([durable_rows(lab, side, rows, ttl)?, eviction(lab, side, rows)?]);
    }
    Ok(figures.into_iter().map(Figure::from).collect())
}

/// Returns the longest write of the first node during `work`.
fn longest_write(fleet: &mut Fleet, work: impl FnOnce(&mut Fleet) -> Result<Vec<u64>>) -> Result<u64> {
    fleet.nodes[0].ask("longest-write")?;
    work(fleet)?;
    Ok(fleet.nodes[0].ask_for::<1>("longest-write")?[0])
}

fn longest_write_during(fleet: &mut Fleet, command: &str) -> Result<u64> {
    longest_write(fleet, |fleet| fleet.nodes[0].ask(command))
}

fn expiry(lab: &Lab, side: Side, rows: u64, ttl: u64) -> Result<[u64; 3]> {
    let mut fleet = Fleet::start(lab, side, "stalls", if side == Side::Valkey { 1 } else { 2 })?;
    let fill = longest_write_during(&mut fleet, &format!("fill {rows} {ttl}"))?;
    let [lateness] = fleet.nodes[0].ask_for("await-expiry")?;
    let [expiry] = fleet.nodes[0].ask_for("longest-write")?;
    Ok([fill, expiry, lateness])
}

fn lasting_rows(lab: &Lab, side: Side, rows: u64) -> Result<[u64; 4]> {
    let mut fleet = Fleet::launch(lab, side, "stalls", 2)?;
    let port = fleet.found()?;
    fleet.nodes[0].ask(&format!("fill {rows}"))?;
    let join = longest_write(&mut fleet, |fleet| fleet.nodes[1].ask(&format!("start {port}")))?;
    let views = longest_write_during(&mut fleet, "create-views")?;
    let export = longest_write_during(&mut fleet, "export")?;
    fleet.nodes[0].ask("remove-all")?;
    Ok([join, views, export, longest_write_during(&mut fleet, "await-collection")?])
}

fn counters(lab: &Lab, side: Side, rows: u64, ttl: u64) -> Result<[u64; 2]> {
    let mut fleet = Fleet::start(lab, side, "stalls", 2)?;
    let bytes_before = fleet.nodes[0].private_bytes()?;
    fleet.nodes[0].ask(&format!("count {rows} {ttl}"))?;
    let bytes = fleet.nodes[0].private_bytes()? - bytes_before;
    Ok([longest_write_during(&mut fleet, "await-expiry")?, bytes / rows])
}

/// Includes the collection of their tombstones.
fn paced_counters(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, "stalls", 2)?;
    fleet.nodes[0].ask(&format!("count-with-pauses {} {}", lab.size(ROWS), lab.size(20_000)))?;
    let longest = longest_write(&mut fleet, |fleet| {
        fleet.nodes[0].ask("await-expiry")?;
        fleet.nodes[0].ask("await-collection")
    })?;
    Ok(vec![longest.into()])
}

fn durable_rows(lab: &Lab, side: Side, rows: u64, ttl: u64) -> Result<u64> {
    let mut fleet = Fleet::launch(lab, side, "stalls", 1)?;
    fleet.nodes[0].ask("open")?;
    longest_write(&mut fleet, |fleet| {
        fleet.nodes[0].ask(&format!("fill {rows} {ttl}"))?;
        fleet.nodes[0].ask("await-expiry")
    })
}

fn eviction(lab: &Lab, side: Side, rows: u64) -> Result<u64> {
    let mut fleet = Fleet::start(lab, side, "stalls", 2)?;
    fleet.nodes[1].ask(&format!("count {rows} {}", 1_000 * TTL))?;
    fleet.nodes[1].ask("converge 2")?;
    fleet.nodes[1].kill()?;
    longest_write_during(&mut fleet, "evict-peer")
}
