//! Saved entities on three nodes, beside plain ones and beside Valkey with two replicas.
//!
//! The nodes have no disks. Each of Valkey's 64 clients has a connection, and sends `INCR` and `WAIT 1`. "One caller"
//! is the rate that follows from the time of one call.
//!
//! CPU time limits `saved-64` and `jobs-rate`, since all three nodes merge each version on the same two cores. No
//! function of the library has more than about 1 %.

use std::time::Duration;

use anyhow::Result;

use crate::harness::{self, Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

const CALLERS: u64 = 64;

pub fn all() -> Vec<Scenario> {
    vec![
        Scenario::new("saved-call", one_entity)
            .row(
                "call to a saved entity on another node",
                Unit::Nanoseconds,
                &[Aim::at_most(1.7).times_reference("an in-memory entity")],
            )
            .row(
                "calls of one saved entity, 64 in flight",
                Unit::PerSecond,
                &[Aim::at_least(10.0).times_reference("one caller")],
            ),
        Scenario::new("saved-64", many_entities).beside(&[Valkey]).row(
            "calls to 64 saved entities",
            Unit::PerSecond,
            &[Aim::at_least(0.75).times(Valkey)],
        ),
        Scenario::new("saved-rest", memory).rounds(1).row(
            "resident memory of an idle saved entity, on each node",
            Unit::Bytes,
            &[Aim::at_most(1.2).times_reference("a key of a `MultiValue`")],
        ),
    ]
}

fn one_entity(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, "saved", 3)?;
    let host = fleet.nodes[0].id();
    let [saved, plain] = fleet.nodes[1].ask_for(&format!("compare-calls {host} {}", lab.size(1_500)))?;
    let each = lab.size(1_000);
    let [time] = fleet.nodes[1].ask_for(&format!("call-one {host} {each}"))?;
    Ok(vec![Figure::from(saved).against(plain as f64), Figure::rate(CALLERS * each, time).against(1e9 / saved as f64)])
}

fn many_entities(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = if side == Valkey { start_valkey(lab, "saved")? } else { Fleet::start(lab, side, "saved", 3)? };
    fleet.nodes[0].ask(&format!("call-at-once {CALLERS} 20"))?;
    let each = lab.size(1_000);
    let command = format!("call-at-once {CALLERS} {each}");
    let ([time], cost) = fleet.meter(CALLERS * each, |fleet| fleet.nodes[0].ask_for(&command))?;
    Ok(vec![Figure::rate(CALLERS * each, time).costing(cost)])
}

/// A server with two replicas, and one client process.
pub fn start_valkey(lab: &Lab, app: &'static str) -> Result<Fleet> {
    let mut fleet = Fleet::launch(lab, Valkey, app, 1)?;
    fleet.found()?;
    for _ in 0..2 {
        let replica = fleet.add_server()?;
        fleet.nodes[0].ask(&format!("replicate {replica}"))?;
    }
    Ok(fleet)
}

/// The growth by a million accounts, and by a million keys of a table.
fn memory(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, "saved", 3)?;
    // In parts, since one command has a time limit.
    let each = lab.size(100_000 / CALLERS);
    let count = 10 * CALLERS * each;
    let mut growth_by = |commands: &[String]| -> Result<f64> {
        let before = fleet.resident_bytes()?;
        for command in commands {
            fleet.nodes[0].ask(command)?;
        }
        fleet.ask_all("converge 3")?;
        harness::sleep(Duration::from_secs(1))?;
        Ok(fleet.resident_bytes()?.saturating_sub(before) as f64 / (3 * count) as f64)
    };
    let parts: Vec<_> = (0..10).map(|part| format!("open-accounts {} {each}", part * CALLERS * each)).collect();
    let accounts = growth_by(&parts)?;
    Ok(vec![Figure::new(accounts).against(growth_by(&[format!("put-rows {count}")])?)])
}
