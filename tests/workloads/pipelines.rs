//! Pipelines in which each step is a role that removes itself, and adds the next one.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::time::Duration;

use unisono::role::RoleResult;
use unisono::testkit::TestCluster;
use unisono::{Builder, Lww, RoleContext, RoleSpec};

const SECOND: Duration = Duration::from_secs(1);
const HOSTS: [&str; 3] = ["a", "b", "c"];
const STEPS: u32 = 12;
pub const PIPELINES: u32 = 9;

fn step_spec(pipeline: u32, step: u32) -> RoleSpec {
    RoleSpec::new(format!("pipeline-{pipeline}-{step}")).kind("step").arguments(format!("{pipeline} {step}"))
}

/// A step is short, so it finishes its work even if it is asked to stop.
async fn run_step(context: RoleContext) -> RoleResult {
    let (pipeline, step) = context.arguments().split_once(' ').ok_or("two numbers")?;
    let (pipeline, step): (u32, u32) = (pipeline.parse()?, step.parse()?);
    tokio::time::sleep(2 * SECOND).await;
    let cluster = context.cluster();
    cluster.remove_role(context.role()).await?;
    if step < STEPS {
        cluster.add_role(step_spec(pipeline, step + 1)).await?;
    } else {
        cluster.table::<u32, Lww<()>>("finished")?.insert(&pipeline, &())?;
    }
    context.stopped().await;
    Ok(())
}

/// Returns how many pipelines finish, while all nodes restart gracefully in turn.
pub async fn finished_during_restarts(cluster: &TestCluster) -> u32 {
    let [first, ..] = cluster.start_all(HOSTS, |builder: Builder| builder.role_kind("step", run_step)).await.unwrap();
    cluster.settle().await.unwrap();
    for pipeline in 0..PIPELINES {
        first.add_role(step_spec(pipeline, 1)).await.unwrap();
    }
    for name in HOSTS {
        cluster.advance(3 * SECOND).await;
        cluster.node(name).leave().await.unwrap();
        cluster.restart(name).await.unwrap().wait_ready(60 * SECOND).await.unwrap();
    }
    cluster.advance(120 * SECOND).await;
    u32::try_from(cluster.node("a").table::<u32, Lww<()>>("finished").unwrap().len()).unwrap()
}
