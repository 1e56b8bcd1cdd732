//! With a data directory and nothing else, an acknowledged change of a saved entity or a job is on a disk.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::error::MessageError;
use unisono::job::{JobOptions, JobState, QueueSpec};
use unisono::role::RoleError;
use unisono::testkit::{DiskFault, TestCluster};
use unisono::{Builder, Cluster};

use crate::workloads::jobs::{Work, all_runs, forget_runs, queue, queue_spec, successes, with_queue};
use crate::workloads::{LONG, SECOND};

const HOSTS: [&str; 3] = ["larry", "gary", "harry"];

#[derive(Default, Serialize, Deserialize)]
struct Account(u32);

impl SavedEntity for Account {
    type Key = u8;
    type Call = u32;
    type Reply = u32;

    async fn call(&mut self, amount: u32, _: &mut SavedContext<Self>) -> Result<u32, RoleError> {
        self.0 += amount;
        Ok(self.0)
    }
}

fn accounts() -> EntitySpec {
    EntitySpec::new("account").shards(4)
}

fn with_disk(builder: Builder) -> Builder {
    builder.data_dir("/data").saved_entity::<Account>(accounts())
}

/// Returns the new balance.
async fn deposit(node: &Cluster, key: u8, amount: u32) -> Result<u32, MessageError> {
    node.saved_entity::<Account>("account", &key)?.call(amount).await
}

async fn cut_power_and_restart(cluster: &TestCluster, hosts: &[&str]) {
    hosts.iter().for_each(|host| cluster.unplug(host));
    for host in hosts {
        cluster.disk(host).repair();
        cluster.restart(host).await.unwrap();
    }
    cluster.settle().await.unwrap();
}

#[cfg(feature = "slow-tests")]
#[test]
fn saves_that_wait_for_a_stuck_disk_share_a_commit_and_hold_up_no_other_row() {
    TestCluster::run(1, |cluster| async move {
        let host = cluster.start("larry", with_disk).await.unwrap();
        let peer = cluster.start("gary", |builder| builder.data_dir("/data")).await.unwrap();
        cluster.settle().await.unwrap();
        let [ours, theirs] = [&host, &peer].map(|node| node.table::<u8, unisono::Lww<u8>>("plain").unwrap());
        cluster.disk("larry").set_fault(DiskFault::Stuck);
        let mut calls = tokio::task::JoinSet::new();
        for key in 0..40 {
            let caller = [&host, &peer][usize::from(key % 2)].clone();
            calls.spawn(async move { deposit(&caller, key, 7).await });
            cluster.advance(Duration::from_millis(10)).await;
            ours.insert(&key, &key).unwrap();
            cluster.advance(Duration::from_millis(10)).await;
            assert_eq!(theirs.get(&key), Some(key));
        }
        assert!(calls.try_join_next().is_none());
        let commits_before = host.storage().unwrap().commits;
        cluster.disk("larry").repair();
        assert_eq!(calls.join_all().await, vec![Ok(7); 40]);
        assert_eq!(host.storage().unwrap().commits - commits_before, 1);
        cut_power_and_restart(&cluster, &["larry", "gary"]).await;
        for key in 0..40 {
            assert_eq!(deposit(&cluster.node("gary"), key, 0).await, Ok(7));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_power_cut_right_after_a_reply_loses_neither_a_deposit_nor_a_job() {
    for hosts in [&HOSTS[..1], &HOSTS] {
        TestCluster::run(1, |cluster| async move {
            let mails = || QueueSpec::new("mails").shards(1);
            for host in hosts {
                let set_up = move |builder| with_disk(builder).job_queue_without_handler(mails());
                cluster.start(host, set_up).await.unwrap();
            }
            cluster.settle().await.unwrap();
            assert_eq!(deposit(&cluster.node("larry"), 0, 7).await, Ok(7));
            cut_power_and_restart(&cluster, hosts).await;
            assert_eq!(deposit(&cluster.node("larry"), 0, 0).await, Ok(7));

            let jobs = || cluster.node("larry").jobs::<u8>("mails").unwrap();
            let job = jobs().enqueue(&1).await.unwrap();
            cut_power_and_restart(&cluster, hosts).await;
            assert!(matches!(jobs().state(&job.id).await.unwrap(), JobState::Waiting { .. }));
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn while_all_disks_are_full_calls_fail_with_their_error_and_no_shard_moves_to_a_diskless_member() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = cluster.start_all(HOSTS, with_disk).await.unwrap();
        cluster.settle().await.unwrap();
        let diskless = |builder: Builder| builder.saved_entity::<Account>(accounts()).cordoned(true);
        cluster.start("diskless", diskless).await.unwrap();
        cluster.settle().await.unwrap();
        for key in 0..8 {
            assert_eq!(deposit(&larry, key, 1).await, Ok(1));
        }
        HOSTS.iter().for_each(|host| cluster.disk(host).set_fault(DiskFault::Full));
        for key in 0..8 {
            deposit(&larry, key, 100).await.unwrap_err();
        }
        cluster.advance(10 * SECOND).await;
        let disk_error = larry.storage().unwrap().error.unwrap();
        for key in 0..8 {
            let error = deposit(&larry, key, 1_000).await.unwrap_err();
            assert!(matches!(&error, MessageError::Refused { why } if why.contains(&disk_error)), "{error}");
        }
        HOSTS.iter().for_each(|host| cluster.disk(host).repair());
        cluster.advance(LONG).await;
        for key in 0..8 {
            // A call that timed out may have been executed, but not one that was refused.
            assert!(matches!(deposit(&larry, key, 1).await, Ok(2 | 102)), "{key}");
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn while_all_disks_are_full_no_job_is_accepted_or_started_and_none_is_lost() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let set_up = |builder: Builder| with_queue(builder.data_dir("/data"), queue_spec().shards(1));
        let [larry, ..] = cluster.start_all(HOSTS, set_up).await.unwrap();
        cluster.settle().await.unwrap();
        queue(&larry).enqueue_with(&Work::new(1), JobOptions::new().delay(15 * SECOND)).await.unwrap();
        for host in HOSTS {
            cluster.disk(host).set_fault(DiskFault::Full);
        }
        queue(&larry).enqueue(&Work::new(2)).await.unwrap_err();
        cluster.advance(LONG).await;
        let error = queue(&larry).enqueue(&Work::new(3)).await.unwrap_err();
        assert!(error.to_string().contains(&larry.storage().unwrap().error.unwrap()), "{error}");
        assert!(all_runs().is_empty());
        for host in HOSTS {
            cluster.disk(host).repair();
        }
        cluster.advance(LONG).await;
        assert_eq!([successes(1), successes(3)], [1, 0]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_shards_leave_a_host_whose_disk_is_stuck_and_stay_away_while_it_is_slow() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = cluster.start_all(HOSTS, with_disk).await.unwrap();
        cluster.settle().await.unwrap();
        let disk = cluster.disk("gary");
        disk.set_fault(DiskFault::Stuck);
        gary.wait_durable(10 * SECOND).await.unwrap_err();
        for balance in 1..8 {
            // Each commit takes 3 s.
            disk.repair();
            gary.wait_durable(SECOND).await.unwrap();
            disk.set_fault(DiskFault::Stuck);
            for key in 0..8 {
                assert_eq!(deposit(&larry, key, 1).await, Ok(balance));
            }
            gary.wait_durable(3 * SECOND).await.unwrap_err();
        }
        // A disk that had counted as working meanwhile would be reported again.
        gary.wait_durable(10 * SECOND).await.unwrap_err();
        assert_eq!(gary.story().to_string().matches("is failing or hanging").count(), 1, "{}", gary.story());
        disk.repair();
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_type_or_a_commit_interval_opts_out() {
    let set_ups: [fn(Builder) -> Builder; 2] = [
        |builder| builder.data_dir("/data").saved_entity::<Account>(accounts().reply_before_disk()),
        |builder| with_disk(builder).commit_interval(Duration::from_millis(100)),
    ];
    for set_up in set_ups {
        TestCluster::run(1, |cluster| async move {
            let [larry, _] = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(deposit(&larry, 0, 1).await, Ok(1));
            HOSTS[..2].iter().for_each(|host| cluster.disk(host).set_fault(DiskFault::Full));
            for balance in 2..12 {
                assert_eq!(deposit(&larry, 0, 1).await, Ok(balance));
                cluster.advance(SECOND).await;
            }
        });
    }
}
