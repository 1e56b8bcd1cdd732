//! Saved entities beside crashes, pauses and splits.

use std::time::Duration;

use unisono::doctor::Check;
use unisono::error::MessageError;
use unisono::role::PartitionPolicy;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Event};

use crate::workloads::saved::rules::{self, Bank};
use crate::workloads::saved::{FIRST_MERGING_KEY, Ledger, Order, guarded_replies, kept_deposits, ledger, read, spec};
use crate::workloads::{LONG, SECOND, sample};

type Scenario = fn(u64) -> Result<(), String>;

fn run(scenarios: &[Scenario]) {
    for scenario in scenarios {
        for seed in sample(0..5) {
            scenario(seed).unwrap();
        }
    }
}

fn hosting(builder: Builder) -> Builder {
    builder.saved_entity::<Ledger>(spec())
}

async fn metric(node: &Cluster, name: &str) -> f64 {
    node.metrics().await.unwrap().get(name, &["ledger"]).unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_crash_loses_nothing_and_doubles_nothing() {
    run(&[
        rules::host_dies_before_its_row_has_left,
        rules::host_dies_before_its_answer_has_left,
        guarded_replies::reply_arrives_without_its_row,
        guarded_replies::power_fails_between_the_row_and_the_commit,
        guarded_replies::only_the_host_knows_of_its_successor,
        guarded_replies::only_the_caller_knows_of_the_successor,
        rules::successor_lacks_the_last_row,
        rules::successor_dies_after_a_read,
        rules::host_dies_after_a_read_in_its_next_term,
    ]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_pause_loses_nothing() {
    run(&[
        rules::host_is_frozen,
        rules::host_and_witness_wake_together,
        rules::caller_of_the_frozen_host_gives_up,
        rules::host_is_frozen_within_a_call,
        rules::joiner_joins_the_replaced_host,
    ]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_evicted_member_brings_back_a_replaced_version_and_that_is_no_conflict() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        bank.cluster.advance(SECOND).await;
        bank.cluster.freeze("third");
        bank.cluster.advance(10 * SECOND).await;
        bank.cluster.start("fourth", |builder| builder).await.unwrap();
        bank.node("host").leave().await.unwrap();
        bank.deposit("next", 2).await;
        bank.node("next").forget(&"third".parse().unwrap()).await.unwrap();
        bank.cluster.advance(LONG).await;
        bank.cluster.resume("third");
        bank.audit().await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_power_cut_loses_nothing_if_the_type_waits_for_the_disk() {
    run(&[rules::oldest_disk_starts_first]);
}

#[test]
fn a_frozen_node_runs_no_entity_and_a_paused_one_does() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", hosting).await.unwrap();
        read(&larry, 7).await;
        cluster.pause("larry");
        assert_eq!(ledger(&larry, 7).call(Order::Read).await, Ok(Vec::new()));
        cluster.freeze("larry");
        assert!(matches!(ledger(&larry, 7).call(Order::Read).await, Err(MessageError::Timeout { .. })));
        cluster.resume("larry");
        assert_eq!(ledger(&larry, 7).call(Order::Deposit(1)).await, Ok(vec![1]));
    });
}

#[test]
fn the_last_of_three_nodes_answers() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        bank.cluster.advance(SECOND).await;
        bank.cluster.crash("host");
        bank.cluster.crash("third");
        bank.deposit("next", 2).await;
        bank.audit().await;
    });
}

#[test]
fn a_lone_node_takes_no_call_if_the_type_requires_a_copy() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |it| it.saved_entity::<Ledger>(spec().require_copy())).await.unwrap();
        ledger(&larry, 7).call(Order::Deposit(1)).await.unwrap_err();
        cluster.start("gary", |builder| builder).await.unwrap();
        assert_eq!(ledger(&larry, 7).call(Order::Deposit(2)).await, Ok(vec![2]));
    });
}

#[test]
fn a_read_shows_no_change_that_is_not_safe() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let silent = bank.cluster.network().add(NetworkRule::cut().from(&[bank.cluster.index("host")]));
        bank.begin("host", Order::Deposit(2)).await;
        let early = ledger(&bank.node("host"), 7).call_within(Order::Read, SECOND / 5).await;
        assert!(matches!(early, Err(MessageError::Timeout { .. })), "{early:?}");
        silent.heal();
        assert_eq!(read(&bank.node("host"), 7).await, [1, 2]);
    });
}

#[test]
fn a_takeover_passes_a_broken_link() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        bank.cluster.start("fourth", |builder| builder).await.unwrap();
        bank.cluster.settle().await.unwrap();
        let [next, third] = ["next", "third"].map(|name| [bank.cluster.index(name)]);
        let _broken = bank.cluster.network().add(NetworkRule::cut().between(&next, &third));
        bank.cluster.crash("host");
        bank.deposit("next", 2).await;
        assert_eq!(bank.node("next").snapshot().view().len(), 3);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn with_a_majority_only_one_side_answers() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let bank = Bank::open(cluster, spec().partition(PartitionPolicy::Majority), false).await;
        let _apart = bank.cluster.partition(&[&["host"]]);
        ledger(&bank.node("host"), 7).call(Order::Deposit(2)).await.unwrap_err();
        bank.deposit("third", 3).await;
        bank.audit().await;
        assert_eq!(read(&bank.node("host"), 7).await, [1, 3]);
    });
}

#[test]
fn a_conflict_is_resolved_or_kept_and_reported_without_a_call() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], hosting).await.unwrap();
        cluster.settle().await.unwrap();
        let apart = cluster.partition(&[&["larry"]]);
        for key in [7, FIRST_MERGING_KEY] {
            ledger(&larry, key).call_within(Order::Deposit(1), LONG).await.unwrap();
            ledger(&gary, key).call_within(Order::Deposit(2), LONG).await.unwrap();
        }
        let mut events = [larry.events(), gary.events()];
        apart.heal();
        cluster.advance(20 * SECOND).await;
        let mut resolved_count = 0;
        let mut kept_count = 0;
        for events in &mut events {
            while let Ok(Some(Ok(event))) = tokio::time::timeout(Duration::ZERO, events.next()).await {
                if let Event::EntityConflicts { resolved, kept, .. } = event {
                    resolved_count += resolved;
                    kept_count += kept;
                }
            }
        }
        assert_eq!((resolved_count, kept_count), (1, 1));
        assert_eq!(read(&gary, FIRST_MERGING_KEY).await, [1, 2]);
        let mut both = kept_deposits(&larry, 7);
        both.extend(read(&larry, 7).await);
        assert_eq!(Vec::from_iter(both), [1, 2]);
        assert_eq!(metric(&gary, "unisono_entity_kept_versions").await, 1.0);
        let has_finding = async || gary.doctor().await.unwrap().iter().any(|it| it.check == Check::KeptVersions);
        assert!(has_finding().await);

        let id = &larry.kept_versions::<Ledger>("ledger").unwrap()[0].id;
        assert_eq!(larry.dismiss_kept_version("ledger", id), Ok(true));
        cluster.assert_converged().await;
        assert!(!has_finding().await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn equal_deposits_on_both_sides_are_a_conflict() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let apart = bank.cluster.partition(&[&["host"]]);
        bank.deposit("host", 2).await;
        bank.deposit("next", 2).await;
        apart.heal();
        bank.cluster.advance(20 * SECOND).await;
        assert_eq!(Vec::from_iter(kept_deposits(&bank.node("third"), 7)), [1, 2]);
    });
}

#[test]
fn one_version_serves_all_calls_of_a_round_trip() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let host = bank.node("host");
        for id in 2..66 {
            bank.spawn("host", Order::Deposit(id));
        }
        bank.audit().await;
        assert_eq!(read(&host, 7).await.len(), 65);
        let saves = metric(&host, "unisono_entity_saves_total").await;
        assert!(saves <= 4.0, "{saves}");
    });
}

/// The host ends during a save that no witness confirms, and a read of its own process waits behind that save.
#[test]
fn a_node_that_has_ended_shows_no_unconfirmed_version() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let host = cluster.start("host", hosting).await.unwrap();
        cluster.start("witness", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let entity = ledger(&host, 7);
        entity.call(Order::Deposit(1)).await.unwrap();
        let _cut = cluster.partition(&[&["host"]]);
        let crash = async {
            cluster.advance(SECOND / 20).await;
            cluster.crash("host");
        };
        let read = async {
            cluster.advance(SECOND / 50).await;
            entity.call(Order::Read).await
        };
        let (deposit, read, ()) = tokio::join!(entity.call(Order::Deposit(2)), read, crash);
        assert!(deposit.is_err() && read.is_err(), "{deposit:?}, {read:?}");
    });
}
