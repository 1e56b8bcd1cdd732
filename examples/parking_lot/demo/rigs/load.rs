//! The load test: three processes send cars in and out again at a fixed rate.
//!
//! The loop is open: each car has its planned time, whether or not earlier cars have an answer. Its wait counts from
//! that time until the gate opens. So a stall shows in the wait of every car that it delays.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::process::Command;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use crate::demo::clock::{arriving_car, as_micros};
use crate::demo::harness::{Failure, ObservedNodes, ProcessHarness};
use crate::demo::line::Line;
use crate::demo::options::Options;
use crate::demo::rigs::histogram::WaitHistogram;
use crate::demo::script::{ALL_NODES, current_executable, shared_options};
use crate::gate;
use crate::lot::{Lot, Refusal};

/// Maximum number of cars of one node that are under way. Further cars count as errors.
const MAX_CARS_IN_FLIGHT: usize = 10_000;

/// How long the nodes may take to start, and to finish the last car.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Each car counts once: as a wait if it came in and went out, and otherwise as an error.
#[derive(Default)]
struct Outcomes {
    waits: WaitHistogram,
    errors: BTreeMap<String, u64>,
}

impl Outcomes {
    fn record(&mut self, outcome: Result<Result<Duration, Refusal>, JoinError>) {
        let why = match outcome {
            Ok(Ok(wait)) => return self.waits.add(as_micros(wait), 1),
            Ok(Err(Refusal::Full { .. })) => "the lot was full",
            Ok(Err(Refusal::Closed { .. })) => "a gate or the attendant did not take the call",
            Ok(Err(Refusal::Unconfirmed { .. })) => "not all nodes confirmed the car",
            Ok(Err(Refusal::Unsure { .. })) | Err(_) => "no answer",
            Ok(Err(_)) => "refused for another reason",
        };
        self.record_error(why, 1);
    }

    fn record_error(&mut self, why: &str, cars: u64) {
        *self.errors.entry(why.to_owned()).or_default() += cars;
    }

    fn print(&self, took_us: u64) {
        let (cars, seconds) = (self.waits.total_cars(), took_us as f64 / 1e6);
        println!("passed    {cars} cars in {seconds:.2} s");
        println!("achieved  {:.1} cars/s", cars as f64 / seconds);
        println!("errors    {}", self.errors.values().sum::<u64>());
        self.errors.iter().for_each(|(why, cars)| println!("          {cars}: {why}"));
        println!("\nLatency of the cars that passed, from their scheduled arrival until the gate opens:");
        for (name, share) in [("p50", 500), ("p90", 900), ("p99", 990), ("p99.9", 999), ("max", 1_000)] {
            if let Some(wait) = self.waits.quantile_per_mille(share) {
                println!("{name:9} {:.2} ms", wait as f64 / 1e3);
            }
        }
        println!("\n{}\nEach latency includes about 1 ms of timer delay.", self.waits.draw());
        if cfg!(debug_assertions) {
            println!("This build is not optimized; build with `--release`.");
        }
    }
}

/// Executes the command `load`: the share of one node in the load test.
pub(crate) async fn send_cars(lot: &Lot, cars: u32, seconds: u32) -> Line {
    let (mut outcomes, mut under_way) = (Outcomes::default(), JoinSet::new());
    let began = Instant::now();
    for number in 1..=cars {
        let planned = began + Duration::from_secs(seconds.into()) * number / cars;
        if planned > Instant::now() {
            tokio::time::sleep_until(planned).await;
        }
        while let Some(outcome) = under_way.try_join_next() {
            outcomes.record(outcome);
        }
        if under_way.len() < MAX_CARS_IN_FLIGHT {
            under_way.spawn(enter_and_exit(lot.clone(), number, planned));
        } else {
            outcomes.record_error("not sent, because too many cars were waiting", 1);
        }
    }
    while let Some(outcome) = under_way.join_next().await {
        outcomes.record(outcome);
    }
    let (waits_us, errors) = (Vec::from_iter(outcomes.waits.0), Vec::from_iter(outcomes.errors));
    Line::Load { waits_us, errors, took_us: as_micros(began.elapsed()) }
}

async fn enter_and_exit(lot: Lot, number: u32, planned: Instant) -> Result<Duration, Refusal> {
    let (gate, plate) = (1 + number % lot.rules().gates, format!("{} L{number}", lot.cluster().node()));
    gate::enter(&lot, &plate, arriving_car(&lot, gate)).await?;
    let wait = planned.elapsed();
    gate::exit(&lot, gate, &plate).await?;
    Ok(wait)
}

/// Runs the test and prints its figures. It fails if any car does.
pub(crate) async fn run_load_test(options: &Options) -> Result<(), Failure> {
    let Options { rate, seconds, gates, .. } = *options;
    let cars = rate.checked_mul(seconds).ok_or("too many cars; lower --rate or --seconds")?;
    let (mut stage, shared) = (ProcessHarness::new(), shared_options(options, 1)?);
    for (index, node) in ALL_NODES.into_iter().enumerate() {
        let mut command = Command::new(current_executable()?);
        command.args(["node", node, "--quiet"]).args(&shared);
        stage.start(node, command)?;
        stage.wait_settled("the nodes start", TIMEOUT, &ALL_NODES[..=index], gates).await?;
    }
    println!("offered   {rate} cars/s for {seconds} s, from three processes; each car enters and exits");
    for (index, node) in (0..).zip(ALL_NODES) {
        stage.send_command(node, &format!("load {} {seconds}", cars / 3 + u32::from(index < cars % 3))).await?;
    }
    let answered = |seen: &ObservedNodes| seen.values().all(|seen| seen.answer.is_some());
    stage.wait_until("all cars have an answer", Duration::from_secs(seconds.into()) + TIMEOUT, answered).await?;
    let (mut all, mut longest_us) = (Outcomes::default(), 0);
    for node in ALL_NODES {
        let Line::Load { waits_us, errors, took_us } = stage.wait_for_answer(node, "load").await? else {
            return Err(format!("{node} did not answer `load` with figures"));
        };
        waits_us.into_iter().for_each(|(wait, cars)| all.waits.add(wait, cars));
        errors.iter().for_each(|(why, cars)| all.record_error(why, *cars));
        longest_us = took_us.max(longest_us);
        stage.kill(node).await?;
    }
    all.print(longest_us);
    if all.errors.is_empty() { Ok(()) } else { Err("not all cars passed; try a lower --rate".to_owned()) }
}
