//! Timers in whole clusters.

#[cfg(feature = "storage")]
mod disks;
mod failover;
mod limits;
mod schedules;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use unisono::member::WallTime;
use unisono::testkit::TestCluster;
use unisono::timer::Every;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use crate::workloads::SECOND;

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

/// The work of one tick.
#[derive(Clone, Debug)]
struct Run {
    node: String,
    slot: WallTime,
    missed: u64,
}

/// A role with one timer, and the work that all its instances have begun.
#[derive(Clone)]
struct Reporter {
    spec: RoleSpec,
    period: Duration,
    work: Duration,
    runs: Arc<Mutex<Vec<Run>>>,
}

impl Reporter {
    fn every(period: Duration) -> Self {
        Self { spec: RoleSpec::new("reporter"), period, work: Duration::ZERO, runs: Arc::default() }
    }

    fn setup(&self) -> impl Fn(Builder) -> Builder + Clone + use<> {
        let this = self.clone();
        move |builder| {
            let (spec, this) = (this.spec.clone(), this.clone());
            builder.role(spec).role_kind("reporter", move |context| this.clone().run(context))
        }
    }

    async fn run(self, context: RoleContext) -> unisono::role::RoleResult {
        let mut ticks = context.ticks("report", Every::new(self.period))?;
        while let Some(tick) = ticks.next().await {
            let node = context.cluster().node().to_string();
            self.runs.lock().unwrap().push(Run { node, slot: tick.slot(), missed: tick.missed() });
            tokio::time::sleep(self.work).await;
            tick.done()?;
        }
        Ok(())
    }

    fn runs(&self) -> Vec<Run> {
        self.runs.lock().unwrap().clone()
    }

    /// Returns within 10 ms after the next work has begun.
    async fn next_run(&self, cluster: &TestCluster) -> Run {
        let (before, deadline) = (self.runs().len(), cluster.elapsed() + self.period + 20 * SECOND);
        while self.runs().len() == before {
            assert!(cluster.elapsed() < deadline, "no tick after {:?}", self.runs());
            cluster.advance(SECOND / 100).await;
        }
        self.runs()[before].clone()
    }

    /// Each slot from the first to the last has either run once, or is counted as missed.
    #[track_caller]
    fn assert_accounted(&self, runs: &[Run]) {
        assert!(runs.len() > 1, "{runs:?}");
        for pair in runs.windows(2) {
            let periods = u32::try_from(pair[1].missed + 1).unwrap();
            assert_eq!(pair[1].slot.since(pair[0].slot), self.period * periods, "{runs:?}");
        }
    }
}

fn host(cluster: &TestCluster) -> String {
    cluster.running("reporter")[0].to_string()
}

/// Starts one node, and returns the context of its role, so that the test itself can use timers.
async fn lone_context(cluster: &TestCluster, setup: fn(Builder) -> Builder) -> (Cluster, RoleContext) {
    let (sender, mut contexts) = tokio::sync::mpsc::unbounded_channel();
    let task = move |context: RoleContext| {
        let _ = sender.send(context.clone());
        async move {
            context.stopped().await;
            Ok(())
        }
    };
    let setup = move |builder| setup(builder).role_kind("reporter", task.clone()).role(RoleSpec::new("reporter"));
    let node = cluster.start("n1", setup).await.unwrap();
    cluster.assert_converged().await;
    (node, contexts.recv().await.unwrap())
}
