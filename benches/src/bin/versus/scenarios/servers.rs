//! A singleton server on one of three nodes, beside Valkey with two replicas and `WAIT 1`. Its callers are on another
//! node, and each call raises a count in its table. With disks, the table is durable, and Valkey's primary has
//! `appendfsync always`.

use anyhow::Result;

use super::saved::start_valkey;
use crate::harness::{Fleet, Lab};
use crate::median;
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

const CALLERS: u64 = 64;

pub fn all() -> Vec<Scenario> {
    vec![
        Scenario::new("server-call", one_caller).row(
            "call to a server on another node",
            Unit::Nanoseconds,
            &[Aim::at_most(1.5).times_reference("a reply before the copy")],
        ),
        Scenario::new("server-64", |lab, side| many_callers(lab, side, "servers")).beside(&[Valkey]).row(
            "calls to a server, 64 in flight",
            Unit::PerSecond,
            &[Aim::at_least(1.5).times(Valkey)],
        ),
        Scenario::new("server-disk", |lab, side| many_callers(lab, side, "servers-on-disk")).beside(&[Valkey]).row(
            "calls to a durable server, 64 in flight",
            Unit::PerSecond,
            &[Aim::at_least(2.0).times(Valkey)],
        ),
    ]
}

/// The two servers take turns of 500 calls.
fn one_caller(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, "servers", 3)?;
    let turns = (0..lab.size(20)).map(|_| fleet.nodes[1].ask_for("compare-calls 500"));
    let turns: Vec<[u64; 2]> = turns.collect::<Result<_>>()?;
    let [held, early] = [0, 1].map(|server| median(turns.iter().map(|times| times[server])).unwrap_or(0));
    Ok(vec![Figure::from(held).against(early as f64)])
}

fn many_callers(lab: &Lab, side: Side, app: &'static str) -> Result<Vec<Figure>> {
    let mut fleet = if side == Valkey { start_valkey(lab, app)? } else { Fleet::start(lab, side, app, 3)? };
    let caller = fleet.nodes.len() - 1;
    fleet.nodes[caller].ask(&format!("call-at-once {CALLERS} 20"))?;
    let each = lab.size(2_000);
    let command = format!("call-at-once {CALLERS} {each}");
    let ([time], cost) = fleet.meter(CALLERS * each, |fleet| fleet.nodes[caller].ask_for(&command))?;
    Ok(vec![Figure::rate(CALLERS * each, time).costing(cost)])
}
