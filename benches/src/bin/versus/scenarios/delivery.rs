//! Writes or messages from the first node, until the last of the other nodes has each.

use anyhow::{Context, Result};

use crate::harness::{Cost, Fleet};
use crate::median;

pub struct Delivery {
    /// The answer of the sender.
    pub sent: Vec<u64>,
    /// For each write, when the last node had it.
    pub arrived: Vec<u64>,
    /// Of one write.
    pub cost: Cost,
}

impl Delivery {
    /// Gives the receivers the command `receive` with `count`, and then the first node the command `send`.
    pub fn run(fleet: &mut Fleet, receive: &str, count: u64, send: &str) -> Result<Self> {
        fleet.nodes[1..].iter_mut().try_for_each(|node| node.ask(&format!("{receive} {count}")).map(drop))?;
        let ((sent, arrived), cost) = fleet.meter(count, |fleet| {
            let (sent, mut latest) = (fleet.nodes[0].ask(send)?, vec![0; count.try_into()?]);
            for node in &mut fleet.nodes[1..] {
                latest.iter_mut().zip(node.answer()?).for_each(|(latest, at)| *latest = at.max(*latest));
            }
            Ok((sent, latest))
        })?;
        Ok(Self { sent, arrived, cost })
    }

    /// For a sender that answers with the time of each write.
    pub fn median_delay(&self) -> Result<u64> {
        median(self.arrived.iter().zip(&self.sent).map(|(arrived, sent)| arrived.saturating_sub(*sent))).context("none")
    }
}
