//! Messages of a topic from one node to two others, beside Valkey, NATS and a process group of ractor.

use anyhow::{Context, Result};

use super::delivery::Delivery;
use crate::harness::{Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Nats, Ractor, Valkey};

pub fn all() -> Vec<Scenario> {
    vec![
        Scenario::new("topic-delay", delay).beside(&[Valkey, Nats, Ractor]).rounds(5).row(
            "a message reaches both subscribers",
            Unit::Nanoseconds,
            &[Aim::at_most(1.0).times(Valkey)],
        ),
        Scenario::new("topic-rate", rate).beside(&[Valkey, Nats, Ractor]).row(
            "topic messages delivered",
            Unit::PerSecond,
            &[Aim::at_least(1.0).times(Valkey)],
        ),
        Scenario::new("topic-burst", |lab, side| Ok(vec![flood(lab, side, 5_000)?.0.into()])).row(
            "a burst of 5,000 messages arrives without a loss",
            Unit::Nanoseconds,
            &[],
        ),
    ]
}

fn delay(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, count) = (Fleet::start(lab, side, "topics", 3)?, lab.size(100));
    let delivery = Delivery::run(&mut fleet, "receive", count, &format!("send {count} 1000"))?;
    Ok(vec![Figure::from(delivery.median_delay()?).costing(delivery.cost)])
}

/// Also returns the time until both subscribers have all messages.
fn flood(lab: &Lab, side: Side, count: u64) -> Result<(u64, Delivery)> {
    let delivery =
        Delivery::run(&mut Fleet::start(lab, side, "topics", 3)?, "receive", count, &format!("flood {count}"))?;
    Ok((delivery.arrived.iter().max().context("no message")? - delivery.sent[0], delivery))
}

fn rate(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let count = lab.size(200_000);
    let (time, delivery) = flood(lab, side, count)?;
    Ok(vec![Figure::rate(2 * count, time).costing(delivery.cost)])
}
