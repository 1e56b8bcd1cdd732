//! A rolling upgrade from another version to this one, and a rolling downgrade back. Both must keep all cars.

use std::collections::BTreeSet;
use std::path::Path;

use crate::line::Line;
use crate::options::Options;
use crate::script::{ALL, TIMEOUT, shared_options, start_node};
use crate::stage::{Failure, Stage, all_see};

/// Starts three nodes of the version `--other`, and replaces each of them twice. Without that option, all nodes run
/// this program.
pub(crate) async fn play(options: &Options) -> Result<(), Failure> {
    let (shared, other) = (shared_options(options, 1)?, options.other.as_deref());
    let mut rollout = Rollout { stage: Stage::new(), shared, gates: options.gates, cars: BTreeSet::new() };
    for node in ALL {
        start_node(&mut rollout.stage, node, other, &rollout.shared)?;
    }
    rollout.stage.settle("three nodes start", TIMEOUT, &ALL, options.gates).await?;
    for node in ALL {
        rollout.enter(node).await?;
    }
    for (what, program) in [("upgraded", None), ("downgraded", other)] {
        for node in ALL {
            rollout.replace(node, program).await?;
            let keys = rollout.keys(node).await?;
            println!("{node} was {what}, all nodes have all {} cars; its keys: {keys}", rollout.cars.len());
        }
    }
    for node in ALL {
        rollout.stage.leave(node).await?;
    }
    Ok(())
}

struct Rollout {
    stage: Stage,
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
        start_node(&mut self.stage, node, other, &self.shared)?;
        self.stage.until(&format!("{node} is ready"), TIMEOUT, |seen| seen[node].ready).await?;
        self.expect_all_cars(node).await?;
        self.stage.settle(&format!("{node} is back"), TIMEOUT, &ALL, self.gates).await?;
        self.enter(node).await?;
        for node in ALL {
            self.expect_all_cars(node).await?;
        }
        Ok(())
    }

    /// Lets one more car in at a node, and waits until all nodes see it.
    async fn enter(&mut self, node: &str) -> Result<(), Failure> {
        let plate = format!("CAR {}", self.cars.len() + 1);
        self.stage.order(node, &format!("enter 1 \"{plate}\"")).await?;
        self.stage.until(&format!("all see {plate}"), TIMEOUT, |seen| all_see(seen, &ALL, &plate)).await?;
        self.cars.insert(plate);
        Ok(())
    }

    async fn expect_all_cars(&mut self, node: &str) -> Result<(), Failure> {
        let inside: BTreeSet<String> = self.stage.lot(node).await?.into_iter().map(|car| car.plate).collect();
        if inside == self.cars {
            Ok(())
        } else {
            Err(format!("{node} should hold {:?} and holds {inside:?}", self.cars))
        }
    }

    /// The number of keys of a node.
    async fn keys(&mut self, node: &str) -> Result<usize, Failure> {
        match self.stage.ask(node, "keys").await? {
            Line::Keys { own, .. } => Ok(own.len()),
            other => Err(format!("{node} was asked for its keys and said: {other}")),
        }
    }
}
