//! Saved entities and jobs on three nodes with data directories and default settings, beside Valkey.
//!
//! Valkey's primary has `appendfsync always`, and its two replicas no disk. Each client sends `WAIT 1` after its write.
//! So both sides acknowledge a change that is on one disk, and in the memory of a second process. The single caller's
//! entity is on another node. The bytes are those that all processes send to the disk, with the later merges.
//!
//! The scenarios `cloud-*` add 2 ms to each sync of all processes. `disk-others` has no peer; compare it with
//! `--baseline`.

use std::time::Duration;

use anyhow::Result;

use super::saved::start_valkey;
use crate::harness::{self, Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

const CALLERS: u64 = 64;

pub fn all() -> Vec<Scenario> {
    let (at_most, at_least) = (|it| [Aim::at_most(it).times(Valkey)], |it| [Aim::at_least(it).times(Valkey)]);
    let on_disk = |word, measure: Measure| Scenario::new(word, measure).beside(&[Valkey]);
    let in_cloud = |word, measure: Measure| {
        Scenario::new(word, move |lab, side| measure(&Lab { has_slow_syncs: true, ..lab.clone() }, side))
            .beside(&[Valkey])
    };
    vec![
        on_disk("disk-call", one_caller)
            .row("call to a saved entity, with disks", Unit::Nanoseconds, &at_most(1.2))
            .row("bytes written to the disks for such a call", Unit::Bytes, &at_most(1.0)),
        on_disk("disk-64", many_callers)
            .row("calls to 64 saved entities, with disks", Unit::PerSecond, &at_least(2.0))
            .row("calls to 8,192 saved entities, with disks", Unit::PerSecond, &[]),
        on_disk("disk-jobs", jobs).row("empty jobs from 64 producers, with disks", Unit::PerSecond, &at_least(1.2)),
        in_cloud("cloud-call", |lab, side| Ok(one_caller(lab, side)?[..1].to_vec())).row(
            "call to a saved entity, with slow syncs",
            Unit::Nanoseconds,
            &at_most(1.2),
        ),
        in_cloud("cloud-64", many_callers)
            .row("calls to 64 saved entities, with slow syncs", Unit::PerSecond, &at_least(1.0))
            .row("calls to 8,192 saved entities, with slow syncs", Unit::PerSecond, &[]),
        in_cloud("cloud-jobs", jobs).row("empty jobs from 64 producers, with slow syncs", Unit::PerSecond, &[]),
        Scenario::new("disk-others", other_inputs)
            .row("calls to 64 saved entities of 8 kB, with disks", Unit::PerSecond, &[])
            .row("calls to 64 saved entities on five nodes, with disks", Unit::PerSecond, &[])
            .row("calls to 64 saved entities on five nodes, with disks and `Majority`", Unit::PerSecond, &[]),
    ]
}

type Measure = fn(&Lab, Side) -> Result<Vec<Figure>>;

fn start(lab: &Lab, side: Side, app: &'static str) -> Result<Fleet> {
    if side == Valkey { start_valkey(lab, app) } else { Fleet::start(lab, side, app, 3) }
}

/// The number of operations that takes about as long with slow syncs as `count` does without.
fn operations(lab: &Lab, count: u64) -> u64 {
    lab.size(if lab.has_slow_syncs { count / 4 } else { count })
}

fn one_caller(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = start(lab, side, "saved-on-disk")?;
    let host = fleet.nodes.last().map_or(0, |node| node.id());
    fleet.nodes[0].ask(&format!("call-in-turn {host} 100"))?;
    let (count, bytes_before) = (operations(lab, 4_000), fleet.disk_bytes()?);
    let [time] = fleet.nodes[0].ask_for(&format!("call-in-turn {host} {count}"))?;
    harness::sleep(Duration::from_secs(lab.size(6)))?;
    Ok(vec![time.into(), ((fleet.disk_bytes()? - bytes_before) / count).into()])
}

fn rate_of_calls(fleet: &mut Fleet, keys: u64, each: u64) -> Result<Figure> {
    fleet.nodes[0].ask(&format!("call-at-once {keys} {}", keys.div_ceil(CALLERS).max(20)))?;
    let command = format!("call-at-once {keys} {each}");
    let ([time], cost) = fleet.meter(CALLERS * each, |fleet| fleet.nodes[0].ask_for(&command))?;
    Ok(Figure::rate(CALLERS * each, time).costing(cost))
}

fn many_callers(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = start(lab, side, "saved-on-disk")?;
    [CALLERS, 8_192].into_iter().map(|keys| rate_of_calls(&mut fleet, keys, operations(lab, 1_000))).collect()
}

fn other_inputs(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let rate = |(app, nodes)| rate_of_calls(&mut Fleet::start(lab, side, app, nodes)?, CALLERS, lab.size(300));
    [("large-on-disk", 3), ("saved-on-disk", 5), ("majority-on-disk", 5)].into_iter().map(rate).collect()
}

fn jobs(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    super::jobs::time_empty_jobs(lab, start(lab, side, "jobs-on-disk")?)
}
