//! Saved entities and jobs on three nodes with data directories and default settings, beside Valkey.
//!
//! Valkey's primary has `appendfsync always`, and its two replicas no disk. Each client sends `WAIT 1` after its write.
//! So both sides acknowledge a change that is on one disk, and in the memory of a second process. The single caller's
//! entity is on another node. The bytes are those that all processes send to the disk, with the later merges.

use std::time::Duration;

use anyhow::Result;

use super::saved::start_valkey;
use crate::harness::{self, Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

const CALLERS: u64 = 64;

pub fn all() -> Vec<Scenario> {
    let twice_valkey = [Aim::at_least(2.0).times(Valkey)];
    vec![
        Scenario::new("disk-call", one_caller)
            .beside(&[Valkey])
            .row("call to a saved entity, with disks", Unit::Nanoseconds, &[Aim::at_most(1.2).times(Valkey)])
            .row("bytes written to the disks for it", Unit::Bytes, &[Aim::at_most(1.0).times(Valkey)]),
        Scenario::new("disk-64", many_callers)
            .beside(&[Valkey])
            .row("calls to 64 saved entities, with disks", Unit::PerSecond, &twice_valkey)
            .row("the same with 8,192 entities", Unit::PerSecond, &[]),
        Scenario::new("disk-jobs", jobs).beside(&[Valkey]).row(
            "empty jobs from 64 producers, with disks",
            Unit::PerSecond,
            &[Aim::at_least(1.2).times(Valkey)],
        ),
    ]
}

fn start(lab: &Lab, side: Side, app: &'static str) -> Result<Fleet> {
    if side == Valkey { start_valkey(lab, app) } else { Fleet::start(lab, side, app, 3) }
}

fn one_caller(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = start(lab, side, "saved-on-disk")?;
    let host = fleet.nodes.last().map_or(0, |node| node.id());
    fleet.nodes[0].ask(&format!("call-in-turn {host} 100"))?;
    let (count, bytes_before) = (lab.size(5_000), fleet.disk_bytes()?);
    let [time] = fleet.nodes[0].ask_for(&format!("call-in-turn {host} {count}"))?;
    harness::sleep(Duration::from_secs(lab.size(6)))?;
    Ok(vec![time.into(), ((fleet.disk_bytes()? - bytes_before) / count).into()])
}

fn many_callers(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = start(lab, side, "saved-on-disk")?;
    let each = lab.size(1_000);
    let mut rate = |keys: u64| {
        fleet.nodes[0].ask(&format!("call-at-once {keys} {}", lab.size(128)))?;
        let command = format!("call-at-once {keys} {each}");
        let ([time], cost) = fleet.meter(CALLERS * each, |fleet| fleet.nodes[0].ask_for(&command))?;
        Ok(Figure::rate(CALLERS * each, time).costing(cost))
    };
    [CALLERS, 8_192].map(&mut rate).into_iter().collect()
}

fn jobs(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    super::jobs::time_empty_jobs(lab, start(lab, side, "jobs-on-disk")?)
}
