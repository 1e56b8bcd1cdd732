//! A rolling upgrade from another version to this one, and a rolling downgrade back. Both must keep all cars.

use std::collections::BTreeSet;
use std::path::Path;

use crate::demo::harness::{Failure, ProcessHarness, all_see_car};
use crate::demo::line::Line;
use crate::demo::options::Options;
use crate::demo::script::{ALL_NODES, STEP_TIMEOUT, shared_options, start_node};

/// Starts three nodes of the version `--other`, and replaces each of them twice. Without that option, all nodes run
/// this program.
pub(crate) async fn run_rolling_upgrade(options: &Options) -> Result<(), Failure> {
    let (shared, other) = (shared_options(options, 1)?, options.other_version.as_deref());
    let mut rollout = Rollout { stage: ProcessHarness::new(), shared, gates: options.gates, cars: BTreeSet::new() };
    for node in ALL_NODES {
        start_node(&mut rollout.stage, node, other, &rollout.shared, None, None)?;
    }
    rollout.stage.wait_settled("three nodes start", STEP_TIMEOUT, &ALL_NODES, options.gates).await?;
    for node in ALL_NODES {
        rollout.enter(node).await?;
    }
    for (what, program) in [("upgraded", None), ("downgraded", other)] {
        for node in ALL_NODES {
            rollout.replace(node, program).await?;
            let keys = rollout.key_count(node).await?;
            println!("{node} was {what}, all nodes have all {} cars; its keys: {keys}", rollout.cars.len());
        }
    }
    for node in ALL_NODES {
        rollout.stage.leave(node).await?;
    }
    Ok(())
}

struct Rollout {
    stage: ProcessHarness,
    shared: Vec<String>,
    gates: u32,
    /// The plates of all cars that came in.
    cars: BTreeSet<String>,
}

impl Rollout {
    /// Lets a node leave, and starts it again. It must have all cars as soon as it is ready, because that is all that
    /// a deployment waits for.
    async fn replace(&mut self, node: &str, other: Option<&Path>) -> Result<(), Failure> {
        self.stage.leave(node).await?;
        start_node(&mut self.stage, node, other, &self.shared, None, None)?;
        self.stage.wait_until(&format!("{node} is ready"), STEP_TIMEOUT, |seen| seen[node].ready).await?;
        self.expect_all_cars(node).await?;
        self.stage.wait_settled(&format!("{node} rejoins"), STEP_TIMEOUT, &ALL_NODES, self.gates).await?;
        self.enter(node).await?;
        for node in ALL_NODES {
            self.expect_all_cars(node).await?;
        }
        Ok(())
    }

    /// Lets one more car in at a node, and waits until all nodes see it.
    async fn enter(&mut self, node: &str) -> Result<(), Failure> {
        let plate = format!("CAR {}", self.cars.len() + 1);
        self.stage.execute(node, &format!("enter 1 \"{plate}\"")).await?;
        self.stage
            .wait_until(&format!("all see {plate}"), STEP_TIMEOUT, |seen| all_see_car(seen, &ALL_NODES, &plate))
            .await?;
        self.cars.insert(plate);
        Ok(())
    }

    async fn expect_all_cars(&mut self, node: &str) -> Result<(), Failure> {
        let inside: BTreeSet<String> = self.stage.parked_cars(node).await?.into_iter().map(|car| car.plate).collect();
        if inside == self.cars {
            Ok(())
        } else {
            Err(format!("{node} should hold {:?} and holds {inside:?}", self.cars))
        }
    }

    /// The number of keys of a node.
    async fn key_count(&mut self, node: &str) -> Result<usize, Failure> {
        match self.stage.query(node, "keys").await? {
            Line::Keys { own, .. } => Ok(own.len()),
            other => Err(format!("{node} was asked for its keys and said: {other}")),
        }
    }
}
