//! Single histories, with the default horizons.

use std::collections::VecDeque;
use std::ops::Range;

use unisono::config::{Preset, TimingConfig};
use unisono::crdts::GSet;
use unisono::job::JobOptions;
use unisono::table::{Merge, MultiValue};
use unisono::testkit::{NetworkRule, Skew};
use unisono::{Counter, Set};

use super::*;
use crate::workloads::durable::{settings, with_disk};
use crate::workloads::jobs::{Work, forget_runs, holds_within, queue, queue_spec, successes, with_queue};
use crate::workloads::saved::{Ledger, Order, ledger, spec};
use crate::workloads::steady_writes::SteadyWrites;
use crate::workloads::wrong_clocks::DAY;
use crate::workloads::{LONG, SECOND};

fn wan(builder: Builder) -> Builder {
    with_roles(builder).preset(Preset::Wan)
}

async fn park(cluster: &TestCluster, node: &Cluster, plates: Range<u32>) {
    cluster.settle().await.unwrap();
    for plate in plates {
        cars(node).insert(&plate, &plate).unwrap();
    }
    cluster.settle().await.unwrap();
}

fn remove(node: &Cluster, plates: Range<u32>) {
    for plate in plates {
        cars(node).remove(&plate).unwrap();
    }
}

#[track_caller]
fn assert_all_hold(nodes: &[Cluster], expected: Range<u32>) {
    let counts: Vec<_> = nodes.iter().map(|node| cars(node).len()).collect();
    assert!(nodes.iter().all(|node| plates(node).into_iter().eq(expected.clone())), "the nodes hold {counts:?} rows");
}

async fn start_pod(cluster: &TestCluster, number: u32) -> Cluster {
    let pod = cluster.start(&format!("pod-{number}"), wan).await.unwrap();
    pod.wait_ready(LONG).await.unwrap();
    pod
}

#[test]
fn a_node_that_was_forgotten_is_equal_again_under_steady_writes() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder| wan(builder).saved_entity::<Ledger>(spec());
        let nodes = cluster.start_all(["a", "b", "c", "d", "e"], setup).await.unwrap();
        park(&cluster, &nodes[0], 0..100).await;
        let split = cluster.partition(&[&["e"]]);
        remove(&nodes[0], 50..100);
        cluster.advance(121 * MINUTE).await;
        let _writes = SteadyWrites::with_interval(&cluster, 40 * MS, 50 * MS, &nodes);
        cluster.advance(MINUTE).await;
        split.heal();
        cluster.advance(30 * SECOND).await;
        assert_all_hold(&nodes, 0..50);
        for node in &nodes {
            assert!(node.status().agreed && node.active_nodes().len() == 5, "{:?}", node.status().members);
            ledger(node, 0).call(Order::Read).await.unwrap();
        }
        assert_eq!(cluster.running("gate").len(), 1);
    });
}

/// No event of the protocol explains this difference: one node is told that it knows writes which it never got.
#[test]
fn rows_that_are_hidden_among_many_are_found_under_steady_writes() {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(["a", "b", "c"], wan).await.unwrap();
        park(&cluster, &nodes[0], 0..20_000).await;
        let _writes = SteadyWrites::with_interval(&cluster, 40 * MS, 2 * MS, &nodes);
        let split = cluster.partition(&[&["c"]]);
        cars(&nodes[0]).insert(&20_000, &0).unwrap();
        remove(&nodes[0], 0..1);
        cluster.advance(100 * MS).await;
        store_of(&cluster, "c").join_context(&store_of(&cluster, "a").context().of_replica(nodes[0].replica()));
        split.heal();
        cluster.advance(30 * SECOND).await;
        assert!(nodes.iter().all(|node| plates(node) == plates(&nodes[0]) && cars(node).contains_key(&20_000)));
    });
}

#[test]
fn pods_that_live_less_than_an_hour_evict_the_dead_ones() {
    TestCluster::run(1, |cluster| async move {
        let mut pods = VecDeque::new();
        for number in 0..3 {
            pods.push_back(start_pod(&cluster, number).await);
        }
        for number in 3..24 {
            cluster.advance(1_000 * SECOND).await;
            let oldest = pods.pop_front().unwrap();
            if number % 4 == 3 {
                assert_eq!(roster(&cluster, &oldest).len(), 3, "the last crash was 67 minutes ago");
                assert_eq!(store_of(&cluster, oldest.node().as_str()).stats().tombstones, 0);
                cluster.unplug(oldest.node().as_str());
            } else {
                assert_eq!(roster(&cluster, &oldest).len(), 4, "the last crash was at most 50 minutes ago");
                oldest.leave().await.unwrap();
            }
            pods.push_back(start_pod(&cluster, number).await);
            park(&cluster, &pods[0], 0..10).await;
            remove(&pods[0], 0..10);
            assert_eq!(cluster.running("desk").len(), 1);
        }
        let youngest = cluster.index("pod-23");
        let remembered = cluster.with_simulation(|simulation| simulation.roster_len(youngest));
        assert!(remembered <= 12, "the roster has {remembered} of 24 replicas");
    });
}

#[test]
fn pods_that_live_less_than_an_hour_stop_counting_what_a_minority_evicted() {
    TestCluster::run(1, |cluster| async move {
        let [first, lost] = cluster.start_all(["first", "lost"], wan).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.unplug("lost");
        cluster.advance(62 * MINUTE).await;
        let mut pods = VecDeque::from([first, start_pod(&cluster, 0).await, start_pod(&cluster, 1).await]);
        for number in 2..8 {
            cluster.advance(12 * MINUTE).await;
            pods.push_back(start_pod(&cluster, number).await);
            pods.pop_front().unwrap().leave().await.unwrap();
        }
        assert!(pods[0].forget(lost.node()).await.is_err(), "it still counts");
    });
}

/// It has evicted them without a majority, and knows nothing of their goodbyes.
#[test]
fn a_pod_that_returns_after_a_rollout_does_not_let_the_former_pods_count() {
    TestCluster::run_seeds(0..3, |cluster| async move {
        let [_away, b, c] = cluster.start_all(["away", "b", "c"], wan).await.unwrap();
        cluster.settle().await.unwrap();
        let host = [cluster.index("away")];
        let cuts = [NetworkRule::cut().from(&host), NetworkRule::cut().to(&host)].map(|cut| cluster.network().add(cut));
        cluster.advance(62 * MINUTE).await;
        for (number, former) in (0..).zip([b, c]) {
            start_pod(&cluster, number).await;
            cluster.advance(MINUTE).await;
            former.leave().await.unwrap();
        }
        drop(cuts);
        cluster.advance(2 * MINUTE).await;
        cluster.unplug("pod-0");
        cluster.advance(2 * MINUTE).await;
        assert_eq!(cluster.running("desk").len(), 1);
    });
}

#[test]
fn a_short_meeting_with_one_node_of_the_majority_makes_no_second_majority() {
    TestCluster::run_seeds(0..8, |cluster| async move {
        let setup =
            |builder| with_roles(builder).timing(TimingConfig { evict_after: Some(MINUTE), ..TimingConfig::default() });
        let names = ["a", "b", "c", "d", "e"];
        let [bridge, _, _, minority, _] = cluster.start_all(names, setup).await.unwrap();
        cluster.settle().await.unwrap();
        let [a, b, c, d, e] = names.map(|name| cluster.index(name));
        let split = cluster.network().cut(&[a, b, c], &[d, e]);
        cluster.advance(90 * SECOND).await;
        let _still_apart = cluster.network().cut(&[b, c], &[d, e]);
        let moved_over = cluster.network().cut(&[a], &[b, c]);
        split.heal();
        minority.wait_until(|_| minority.active_nodes().contains(bridge.node()), LONG).await.unwrap();
        cluster.advance(5 * SECOND).await;
        let _split = cluster.network().cut(&[a], &[d, e]);
        moved_over.heal();
        cluster.advance(40 * SECOND).await;
        assert_eq!(cluster.running("desk").len(), 1);
    });
}

/// `d` is cut off before it has inherited the long timers, so the answer to its query comes after the heal.
#[test]
fn a_node_that_was_cut_off_since_its_start_still_counts_a_voter_that_has_just_failed() {
    TestCluster::run_seeds(0..8, |cluster| async move {
        let setup =
            |builder| with_roles(builder).timing(TimingConfig { evict_after: Some(MINUTE), ..TimingConfig::default() });
        let names = ["a", "b", "c", "d"];
        let [.., minority] = cluster.start_all(names, setup).await.unwrap();
        cluster.settle().await.unwrap();
        let [a, b, c, d] = names.map(|name| cluster.index(name));
        let split = cluster.network().cut(&[a, b, c], &[d]);
        cluster.advance(90 * SECOND).await;
        let _failure = cluster.network().cut(&[b], &[a, c, d]);
        split.heal();
        minority.wait_until(|_| minority.active_nodes().len() == 3, LONG).await.unwrap();
        cluster.advance(5 * SECOND).await;
        let _halves = cluster.network().cut(&[a], &[c, d]);
        cluster.advance(30 * SECOND).await;
        assert_eq!(cluster.running("desk").len(), 0);
    });
}

#[test]
fn a_frozen_process_whose_name_was_taken_brings_no_removed_row_back() {
    TestCluster::run_seeds(0..6, |cluster| async move {
        let [a, b, _] = cluster.start_all(["a", "b", "c"], with_roles).await.unwrap();
        park(&cluster, &a, 0..101).await;
        cluster.freeze("c");
        let successor = cluster.start_on("other host", "c", with_roles).await.unwrap();
        successor.wait_ready(LONG).await.unwrap();
        remove(&a, 1..101);
        cluster.advance(15 * SECOND).await;
        if cluster.seed() % 2 == 0 {
            successor.leave().await.unwrap();
        }
        cluster.resume("c");
        cluster.advance(30 * SECOND).await;
        assert_all_hold(&[a, b], 0..1);
    });
}

#[test]
fn a_node_that_is_evicted_for_the_quota_brings_no_removed_row_back() {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(["a", "b"], with_roles).await.unwrap();
        park(&cluster, &nodes[0], 0..101).await;
        let split = cluster.partition(&[&["b"]]);
        remove(&nodes[0], 1..101);
        let tickets = nodes[0].table::<(u32, u32), Lww<()>>("tickets").unwrap();
        for second in 0..300 {
            for number in 0..1_000 {
                tickets.insert_for(&(second, number), &(), SECOND).unwrap();
            }
            cluster.advance(SECOND).await;
        }
        assert_eq!(nodes[0].members().len(), 1);
        split.heal();
        cluster.settle().await.unwrap();
        assert_all_hold(&nodes, 0..1);
    });
}

/// The only process that sees the removals joins after the eviction.
#[test]
fn an_evicted_node_brings_back_no_removed_counter_or_element() {
    TestCluster::run(1, |cluster| async move {
        let visits = |node: &Cluster| node.table::<u32, Counter>("visits").unwrap();
        let guests = |node: &Cluster| node.table::<u32, Set<u32>>("guests").unwrap();
        let [first, evicted] = cluster.start_all(["first", "evicted"], wan).await.unwrap();
        cluster.settle().await.unwrap();
        for key in [1, 2] {
            visits(&first).add(&key, 5).unwrap();
            guests(&first).insert(&0, &key).unwrap();
        }
        cluster.settle().await.unwrap();
        cluster.freeze("evicted");
        cluster.advance(MINUTE).await;
        first.forget(evicted.node()).await.unwrap();
        let heir = start_pod(&cluster, 0).await;
        cluster.advance(5 * SECOND).await;
        first.leave().await.unwrap();
        visits(&heir).remove(&1).unwrap();
        guests(&heir).remove(&0, &1).unwrap();
        cluster.advance(MINUTE).await;
        cluster.resume("evicted");
        cluster.settle().await.unwrap();
        assert_eq!(visits(&evicted).iter().collect::<Vec<_>>(), [(2, 5)]);
        assert_eq!(guests(&evicted).iter().flat_map(|(_, guests)| guests).collect::<Vec<_>>(), [2]);
    });
}

#[test]
fn the_return_of_an_evicted_node_is_no_conflict() {
    TestCluster::run(1, |cluster| async move {
        let [a, b] = cluster.start_all(["a", "b"], with_roles).await.unwrap();
        park(&cluster, &a, 0..2_000).await;
        let split = cluster.partition(&[&["b"]]);
        park(&cluster, &a, 1_500..2_500).await;
        park(&cluster, &b, 3_000..3_500).await;
        a.forget(b.node()).await.unwrap();
        remove(&a, 0..100);
        cluster.advance(MINUTE).await;
        split.heal();
        cluster.settle().await.unwrap();
        assert_eq!(["a", "b"].map(|name| store_of(&cluster, name).stats().conflicts), [0, 0]);
    });
}

/// Its disk knows the dots of these rows, and after the grace nothing says any more that it has lost them.
#[test]
fn a_reboot_behind_a_cut_that_outlasts_the_grace_deletes_no_row_in_memory() {
    TestCluster::run(1, |cluster| async move {
        let host = cluster.start("host", |builder| builder.saved_entity::<Ledger>(spec())).await.unwrap();
        let disk = cluster.start("disk", with_disk).await.unwrap();
        park(&cluster, &host, 0..100).await;
        ledger(&host, 0).call(Order::Deposit(7)).await.unwrap();
        let state = ledger(&host, 0).call(Order::Read).await.unwrap();
        cluster.advance(MINUTE).await;
        settings(&disk).insert(&0, &0).unwrap();
        settings(&disk).remove(&0).unwrap();
        cluster.advance(MINUTE).await;
        let split = cluster.partition(&[&["disk"]]);
        cluster.unplug("disk");
        let nodes = [host, cluster.restart("disk").await.unwrap()];
        cluster.advance(MINUTE).await;
        skip_time(&cluster, &nodes, 10 * DAY - 2 * MINUTE).await;
        cluster.advance(5 * MINUTE).await;
        split.heal();
        cluster.settle().await.unwrap();
        assert_all_hold(&nodes, 0..100);
        assert_eq!(ledger(&nodes[0], 0).call(Order::Read).await.unwrap(), state);
    });
}

#[test]
fn waits_end_under_steady_writes_when_all_hold_the_earlier_ones() {
    TestCluster::run_seeds(0..10, |cluster| async move {
        let nodes = cluster.start_all(["a", "b", "c"], wan).await.unwrap();
        cluster.settle().await.unwrap();
        let _writes = SteadyWrites::with_interval(&cluster, 80 * MS, 20 * MS, &nodes);
        cluster.advance(5 * SECOND).await;
        nodes[0].wait_tables(3 * SECOND).await.unwrap();
        nodes[1].wait_converged(3 * SECOND).await.unwrap();

        // A large row needs a stream. Neither its author nor the node that lacks it is the caller.
        let photos = |node: &Cluster| node.table::<u32, Lww<Vec<u8>>>("photos").unwrap();
        let [a, b, c] = ["a", "b", "c"].map(|name| cluster.index(name));
        let no_streams = cluster.network().add(NetworkRule::no_streams().between(&[c], &[a, b]));
        photos(&nodes[1]).insert(&0, &vec![7; 10_000]).unwrap();
        assert!(nodes[0].wait_tables(5 * SECOND).await.is_err());
        no_streams.heal();
        nodes[0].wait_tables(LONG).await.unwrap();
        assert!(photos(&nodes[2]).contains_key(&0));

        cluster.unplug("c");
        cluster.advance(30 * SECOND).await;
        nodes[0].wait_tables(3 * SECOND).await.unwrap();
    });
}

#[test]
fn a_value_that_each_process_writes_at_its_start_stays_flat() {
    TestCluster::run(1, |cluster| async move {
        let mut former = start_pod(&cluster, 0).await;
        let mut sizes = Vec::new();
        for number in 1..=40 {
            let pod = start_pod(&cluster, number).await;
            let versions = pod.table::<u32, Merge<GSet<u32>>>("versions").unwrap();
            let last_start = pod.table::<u32, MultiValue<u32>>("last-start").unwrap();
            versions.update(&0, |seen| seen.insert(7)).unwrap();
            last_start.insert(&0, &number).unwrap();
            former.leave().await.unwrap();
            cluster.advance(10 * SECOND).await;
            let store = store_of(&cluster, pod.node().as_str());
            let tables = store.table_digests().into_iter().filter(|(name, _)| !name.is_reserved());
            sizes.push(tables.map(|(name, _)| store.table(&name).bytes()).sum::<u64>());
            former = pod;
        }
        assert!(sizes[39] < sizes[4] + 27, "{sizes:?}");
    });
}

#[test]
fn the_rows_of_an_element_are_compacted_while_some_member_is_always_down() {
    TestCluster::run(1, |cluster| async move {
        let setup =
            |builder: Builder| builder.timing(TimingConfig { evict_after: Some(MINUTE), ..TimingConfig::default() });
        let keeper = cluster.start("keeper", setup).await.unwrap();
        let _guests = keeper.table::<u32, Set<u32>>("guests").unwrap();
        for number in 0..40 {
            let pod = cluster.start(&format!("pod-{number}"), setup).await.unwrap();
            pod.wait_ready(LONG).await.unwrap();
            pod.table::<u32, Set<u32>>("guests").unwrap().insert(&0, &7).unwrap();
            cluster.advance(40 * SECOND).await;
            cluster.unplug(pod.node().as_str());
        }
        let store = store_of(&cluster, "keeper");
        let (guests, _) = store.table_digests().into_iter().find(|(name, _)| !name.is_reserved()).unwrap();
        assert!(store.table(&guests).len() < 20, "{} rows", store.table(&guests).len());
    });
}

/// At this distance, some repair session is open all the time.
#[test]
fn a_busy_and_distant_cluster_forgets_an_evicted_replica() {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(["a", "b", "c", "d", "e", "f", "g", "h", "gone"], wan).await.unwrap();
        cluster.settle().await.unwrap();
        nodes[8].leave().await.unwrap();
        cluster.advance(59 * MINUTE).await;
        let _writes = SteadyWrites::with_interval(&cluster, 300 * MS, 100 * MS, &nodes[..8]);
        cluster.advance(3 * MINUTE).await;
        let first = cluster.index("a");
        assert_eq!(cluster.with_simulation(|simulation| simulation.roster_len(first)), 8);
    });
}

/// The others have followed their clocks meanwhile, so the host is 4 s behind until it steps.
#[test]
fn a_delay_that_a_woken_host_sets_before_its_step_is_not_early() {
    TestCluster::run_seeds(0..3, |cluster| async move {
        forget_runs();
        let host = cluster.start("host", |builder| with_queue(builder, queue_spec())).await.unwrap();
        cluster.start_all(["a", "b"], |builder| builder).await.unwrap();
        cluster.advance(10 * SECOND).await;
        cluster.freeze("host");
        for name in ["a", "b"] {
            cluster.set_skew(name, Skew::ahead(4 * SECOND));
        }
        cluster.advance(10 * MINUTE).await;
        cluster.resume("host");
        cluster.settle().await.unwrap();
        queue(&host).enqueue_with(&Work::new(1), JobOptions::new().delay(8 * SECOND)).await.unwrap();
        cluster.advance(7_900 * MS).await;
        assert_eq!(successes(1), 0, "it is early");
        assert!(holds_within(SECOND, || successes(1) == 1).await, "it is late");
    });
}
