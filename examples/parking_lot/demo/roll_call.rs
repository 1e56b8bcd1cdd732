//! The command `roll`: which gates answer.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use unisono::Cluster;

use crate::gate::{Answer, Call, Gate};
use crate::lot::gate_role_name;

/// How long a gate may take to answer a roll call.
const ROLL_CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a roll call.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RollCallResult {
    pub(crate) answered: Vec<u32>,
    pub(crate) missing: Vec<(u32, String)>,
    pub(crate) slowest: Duration,
}

/// Calls all gates at once.
pub(crate) async fn roll_call(cluster: &Cluster, gates: u32) -> RollCallResult {
    let mut calls = JoinSet::new();
    for gate in 1..=gates {
        let role = cluster.role::<Gate>(&gate_role_name(gate));
        calls.spawn(async move {
            let began = Instant::now();
            (gate, role.call_within(Call::Roll, ROLL_CALL_TIMEOUT).await, began.elapsed())
        });
    }
    let mut roll = RollCallResult::default();
    while let Some(called) = calls.join_next().await {
        let Ok((gate, outcome, took)) = called else { continue };
        roll.slowest = roll.slowest.max(took);
        match outcome {
            Ok(Answer::Here) => roll.answered.push(gate),
            Ok(other) => roll.missing.push((gate, format!("unexpected answer: {other:?}"))),
            Err(why) => roll.missing.push((gate, why.to_string())),
        }
    }
    roll.answered.sort_unstable();
    roll.missing.sort_unstable();
    roll
}
