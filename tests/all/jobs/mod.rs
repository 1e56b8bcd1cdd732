//! Job queues, on simulated networks. The suite `simulations` has them in its trials.

mod choice_of_worker;
mod control;
mod dead_letters;
#[cfg(feature = "slow-tests")]
mod deaths;
mod faults;
mod lifecycle;
mod outbox;
mod sharing;
mod workers;

use std::time::Duration;

use unisono::Cluster;
use unisono::doctor::Check;
use unisono::error::{JobError, MessageError};
use unisono::job::{CancelOutcome, JobOptions, QueueSpec};
use unisono::testkit::TestCluster;

use crate::workloads::jobs::rules::{self, open_office};
use crate::workloads::jobs::*;
use crate::workloads::wrong_clocks::{DAY, HOUR};
use crate::workloads::{LONG, SECOND, sample};

fn with_office(spec: QueueSpec, story: impl AsyncFnOnce(&TestCluster, Cluster)) {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, spec, reminder_spec()).await;
        story(&cluster, third).await;
    });
}

/// The numbers of jobs that wait, run and have failed.
fn counts(node: &Cluster) -> [usize; 3] {
    let status = queue(node).status().unwrap();
    [status.waiting, status.running, status.failed]
}

fn attempts(id: u32) -> Vec<u32> {
    runs(id).iter().map(|run| run.attempt).collect()
}

async fn has_finding(node: &Cluster, check: Check) -> bool {
    node.doctor().await.unwrap().iter().any(|finding| finding.check == check)
}
