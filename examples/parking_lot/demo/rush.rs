//! Many cars at the same time, at all gates in turn.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::demo::clock::arriving_car;
use crate::gate;
use crate::lot::{Lot, Refusal};

/// The maximum number of cars that wait for an answer at the same time.
const MAX_CARS_IN_FLIGHT: usize = 64;

/// The result of a rush.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RushResult {
    /// Cars that came in.
    pub(crate) admitted: usize,
    /// Cars that stay outside.
    pub(crate) refused: usize,
    /// Cars with an unknown outcome: the reason for each.
    pub(crate) unsure: Vec<String>,
    /// The times from the call to the answer, sorted.
    pub(crate) waits: Vec<Duration>,
}

impl RushResult {
    fn record(&mut self, outcome: Result<(), Refusal>, wait: Duration) {
        match outcome {
            Ok(()) => self.admitted += 1,
            Err(why @ Refusal::Unsure { .. }) => self.unsure.push(why.to_string()),
            Err(_) => self.refused += 1,
        }
        self.waits.push(wait);
    }
}

/// Sends cars to the gates of the lot, one every `every`, or as fast as the gates answer.
pub(crate) async fn send_rush(lot: Lot, cars: u32, every: Duration) -> RushResult {
    let (mut rush, mut under_way) = (RushResult::default(), JoinSet::new());
    let began = tokio::time::Instant::now();
    for number in 0..cars {
        tokio::time::sleep_until(began + every * number).await;
        if under_way.len() >= MAX_CARS_IN_FLIGHT
            && let Some(Ok((outcome, wait))) = under_way.join_next().await
        {
            rush.record(outcome, wait);
        }
        let lot = lot.clone();
        under_way.spawn(async move {
            let began = Instant::now();
            let car = arriving_car(&lot, 1 + number % lot.rules().gates);
            let plate = format!("{} {number}", lot.cluster().node());
            (gate::enter(&lot, &plate, car).await, began.elapsed())
        });
    }
    while let Some(ended) = under_way.join_next().await {
        if let Ok((outcome, wait)) = ended {
            rush.record(outcome, wait);
        }
    }
    rush.waits.sort();
    rush
}
