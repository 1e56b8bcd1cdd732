#![cfg(feature = "slow-tests")]

#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/leader_election.rs"]
mod recipe;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use recipe::{Database, with_leader};
use tokio::sync::Notify;
use unisono::member::WallTime;
use unisono::role::{FencingToken, RoleError};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, ReplicaId};

use super::{Hosts, run_on_all_hosts};
use crate::workloads::{MINUTE, SECOND};

#[derive(Default)]
struct Stored {
    token: Option<FencingToken>,
    reports: BTreeSet<WallTime>,
    repeated: usize,
    fenced: usize,
    /// How long the next request takes to arrive, and its reply to return.
    next_delays: (Duration, Duration),
}

#[derive(Clone, Default)]
struct FakeDatabase {
    stored: Arc<Mutex<Stored>>,
    request_sent: Arc<Notify>,
}

impl Database for FakeDatabase {
    async fn write_report(&self, token: FencingToken, slot: WallTime) -> Result<bool, RoleError> {
        let (request_delay, reply_delay) = std::mem::take(&mut self.stored.lock().unwrap().next_delays);
        let stored = Arc::clone(&self.stored);
        self.request_sent.notify_waiters();
        // A request that is on its way outlives its sender.
        let transaction = tokio::spawn(async move {
            tokio::time::sleep(request_delay).await;
            let mut stored = stored.lock().unwrap();
            if Some(token) < stored.token {
                stored.fenced += 1;
                return false;
            }
            stored.token = Some(token);
            stored.repeated += usize::from(!stored.reports.insert(slot));
            true
        });
        let is_written = transaction.await?;
        tokio::time::sleep(reply_delay).await;
        Ok(is_written)
    }
}

impl FakeDatabase {
    /// Starts three nodes, and returns the leader when it has just sent a request with these delays.
    async fn start_slow_request(&self, cluster: &TestCluster, hosts: Hosts, delays: (Duration, Duration)) -> String {
        let database = self.clone();
        hosts.start_with(cluster, move |builder| with_leader(builder, database.clone())).await;
        cluster.advance(MINUTE + 10 * SECOND).await;
        self.stored.lock().unwrap().next_delays = delays;
        tokio::time::timeout(MINUTE, self.request_sent.notified()).await.unwrap();
        cluster.running("leader")[0].to_string()
    }

    /// Requires one report for each full minute until now. Returns the numbers of repeated and of fenced writes.
    fn audit(&self, now: WallTime) -> (usize, usize) {
        let stored = self.stored.lock().unwrap();
        let slots: Vec<_> = stored.reports.iter().map(|slot| slot.as_millis()).collect();
        let minutes: Vec<_> = (slots[0] / 60_000..=now.as_millis() / 60_000).map(|minute| minute * 60_000).collect();
        assert_eq!(slots, minutes);
        assert!(slots.len() >= 3, "{slots:?}");
        (stored.repeated, stored.fenced)
    }
}

fn followers(leader: &str) -> Vec<&'static str> {
    ["a", "b", "c"].into_iter().filter(|name| *name != leader).collect()
}

#[test]
fn the_next_leader_repeats_the_slot_of_a_crashed_one() {
    run_on_all_hosts(async |cluster, hosts| {
        let database = FakeDatabase::default();
        let leader = database.start_slow_request(&cluster, hosts, (Duration::ZERO, SECOND)).await;
        cluster.crash(&leader);
        cluster.advance(MINUTE + 10 * SECOND).await;
        assert_eq!(database.audit(cluster.node(followers(&leader)[0]).now()), (1, 0));
    });
}

#[test]
fn only_the_majority_has_a_leader_and_the_late_write_of_the_deposed_one_is_fenced() {
    run_on_all_hosts(async |cluster, hosts| {
        let database = FakeDatabase::default();
        let leader = database.start_slow_request(&cluster, hosts, (20 * SECOND, Duration::ZERO)).await;
        let partition = cluster.partition(&[&[&leader], &followers(&leader)]);
        cluster.advance(MINUTE + 10 * SECOND).await;
        assert!(matches!(&cluster.running("leader")[..], [next] if next.to_string() != leader));
        partition.heal();
        cluster.advance(MINUTE).await;
        assert_eq!(cluster.running("leader").len(), 1);
        assert_eq!(database.audit(cluster.node(&leader).now()), (0, 1));
    });
}

/// The leader runs on, so it learns from the database that it is deposed.
#[test]
fn a_fenced_leader_does_not_retry_with_its_old_token() {
    run_on_all_hosts(async |cluster, hosts| {
        let database = FakeDatabase::default();
        let leader = database.start_slow_request(&cluster, hosts, (20 * SECOND, Duration::ZERO)).await;
        cluster.pause(&leader);
        cluster.advance(40 * SECOND).await;
        cluster.resume(&leader);
        cluster.advance(MINUTE + 30 * SECOND).await;
        assert_eq!(cluster.running("leader").len(), 1);
        assert_eq!(database.audit(cluster.node(&leader).now()).1, 1);
    });
}

#[test]
fn a_leader_survives_a_call_that_hangs_and_its_followers_know_it() {
    run_on_all_hosts(async |cluster, hosts| {
        let database = FakeDatabase::default();
        database.start_slow_request(&cluster, hosts, (1_000 * MINUTE, Duration::ZERO)).await;
        cluster.advance(2 * MINUTE + 10 * SECOND).await;
        assert_eq!(database.audit(cluster.node("a").now()), (0, 0));
        for name in ["a", "b", "c"] {
            assert_eq!(Vec::from_iter(recipe::leader(&cluster.node(name))), cluster.running("leader"));
        }
    });
}

async fn start_cluster(cluster: &TestCluster, name: &'static str, database: &FakeDatabase) -> [Cluster; 2] {
    let database = database.clone();
    let set_up = move |builder: Builder| with_leader(builder.name(name), database.clone());
    cluster.start_all([&*format!("{name}-1"), &format!("{name}-2")], set_up).await.unwrap()
}

#[test]
fn two_clusters_on_one_database_take_turns_and_the_survivor_keeps_reporting() {
    TestCluster::run(1, |cluster| async move {
        let database = FakeDatabase::default();
        let blue = start_cluster(&cluster, "blue", &database).await;
        cluster.advance(2 * MINUTE).await;
        let green = start_cluster(&cluster, "green", &database).await;
        let is_blue = || {
            let token = database.stored.lock().unwrap().token.unwrap();
            blue.iter().any(|node| node.replica() == token.replica)
        };
        let mut writers = Vec::new();
        while writers.len() < 4 {
            cluster.advance(MINUTE).await;
            assert!(cluster.elapsed() < 30 * MINUTE, "{writers:?}");
            writers.push(is_blue());
            writers.dedup();
        }
        while is_blue() {
            cluster.advance(MINUTE).await;
        }
        drop(green);
        ["green-1", "green-2"].into_iter().for_each(|name| cluster.crash(name));
        cluster.advance(7 * MINUTE).await;
        let reports = || database.stored.lock().unwrap().reports.len();
        let before = reports();
        cluster.advance(10 * MINUTE).await;
        assert_eq!((is_blue(), reports() - before), (true, 10));
    });
}

#[test]
fn killed_voters_that_never_return_count_until_they_are_forgotten() {
    TestCluster::run(1, |cluster| async move {
        let set_up = |builder| with_leader(builder, FakeDatabase::default());
        let [a, ..] = cluster.start_all(["a", "b", "c"], set_up).await.unwrap();
        for (old, new) in [("b", "d"), ("c", "e"), ("d", "f")] {
            cluster.settle().await.unwrap();
            cluster.crash(old);
            cluster.start(new, set_up).await.unwrap();
        }
        cluster.advance(MINUTE).await;
        assert_eq!(recipe::leader(&a), None);
        a.forget(&"b".parse().unwrap()).await.unwrap();
        cluster.advance(10 * SECOND).await;
        assert!(recipe::leader(&a).is_some());
    });
}

#[test]
fn a_slot_within_a_full_restart_runs_only_with_data_directories() {
    for has_disks in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let database = FakeDatabase::default();
            let shared = database.clone();
            let set_up =
                move |it: Builder| with_leader(if has_disks { it.data_dir("/data") } else { it }, shared.clone());
            cluster.start_all(["a", "b", "c"], set_up).await.unwrap();
            database.request_sent.notified().await;
            cluster.advance(30 * SECOND).await;
            ["a", "b", "c"].into_iter().for_each(|name| cluster.crash(name));
            cluster.advance(35 * SECOND).await;
            for name in ["a", "b", "c"] {
                cluster.restart(name).await.unwrap();
            }
            cluster.advance(20 * SECOND).await;
            assert_eq!(cluster.running("leader").len(), 1);
            assert_eq!(database.stored.lock().unwrap().reports.len(), 1 + usize::from(has_disks));
        });
    }
}

#[test]
fn tokens_sort_like_their_text() {
    let token =
        |stamp, replica| FencingToken { stamp: unisono::internal::time::Stamp(stamp), replica: ReplicaId(replica) };
    let tokens = [token(9, u64::MAX), token(10, 0), token(10, 15), token(16, 0), token(u64::MAX, 0)];
    assert!(tokens.is_sorted() && tokens.map(|token| token.to_string()).is_sorted());
    assert!(tokens.iter().all(|token| token.to_string().len() == 32));
}
