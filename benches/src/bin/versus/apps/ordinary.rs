//! The application with a data directory, and a little of each kind of work.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{RoleError, RoleResult};
use unisono::table::TableConfig;
use unisono_benches::{key, value};

use super::{Commands, answer, entities, unknown};
use crate::sides::unisono::Rows;

/// Each second has a step for the rows, the call, the alarm and the job.
const STEP: Duration = Duration::from_millis(250);

#[derive(Default, Serialize, Deserialize)]
struct Meter {
    turns: u64,
}

impl SavedEntity for Meter {
    type Key = u64;
    type Call = ();
    type Reply = ();

    async fn call(&mut self, (): (), context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        self.turns += 1;
        context.set_alarm(STEP);
        Ok(())
    }

    async fn alarm(&mut self, _: &mut SavedContext<Self>) -> RoleResult {
        self.turns += 1;
        Ok(())
    }
}

pub async fn serve(mut commands: Commands, commit_interval: Duration) -> Result<()> {
    let name = std::process::id().to_string();
    let directory = std::path::absolute(&name)?;
    let cluster = commands
        .start_node(|builder, _| {
            builder
                .node(name)
                .commit_interval(commit_interval)
                .data_dir(directory)
                .saved_entity::<Meter>(EntitySpec::new("meter").shards(6))
                .job_queue(QueueSpec::new("jobs").shards(6), |_: u64, _: JobContext| async { Ok(()) })
        })
        .await?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => entities::converge(&cluster, count.try_into()?).await.map(|()| vec![])?,
            ("work", &[place, seconds]) => vec![work(&cluster, place, seconds).await?],
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Returns the number of commits since the start.
async fn work(cluster: &Cluster, place: u64, seconds: u64) -> Result<u64> {
    let rows: Rows = cluster.table(TableConfig::new("rows").durable())?;
    let meter = cluster.saved_entity::<Meter>("meter", &place)?;
    let jobs = cluster.jobs::<u64>("jobs")?;
    // Nodes that are in step would share their commits.
    tokio::time::sleep(STEP / 3 * place.try_into()?).await;
    let mut steps = tokio::time::interval(STEP);
    for second in 0..seconds {
        steps.tick().await;
        for row in 0..6 {
            rows.insert(&key(6 * place + row), &value(second))?;
        }
        steps.tick().await;
        meter.call(()).await?;
        // The alarm has this step.
        steps.tick().await;
        steps.tick().await;
        jobs.enqueue(&second).await?;
    }
    Ok(cluster.storage().context("no data directory")?.commits)
}
