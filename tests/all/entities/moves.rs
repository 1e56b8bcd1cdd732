//! Entities whose shards move, run twice or lose their node. The suite `simulations` has more seeds.

use unisono::role::PartitionPolicy;
use unisono::testkit::NetworkRule;
use unisono::{Event, Lww};

use super::*;
use crate::workloads::entities::{move_shards_for_balance, replace_all_nodes, split_and_heal};
use crate::workloads::sample;

#[cfg(feature = "slow-tests")]
#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_all_nodes_are_replaced() {
    TestCluster::run_seeds(sample(0..4), |cluster| async { replace_all_nodes(cluster, 12, 0.2).await.unwrap() });
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_shards_move_for_balance() {
    TestCluster::run_seeds(sample(0..2), |cluster| async { move_shards_for_balance(cluster, 0.2).await.unwrap() });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_key_runs_once_on_each_side_and_is_not_stale_after_the_heal() {
    TestCluster::run_seeds(sample(0..2), split_and_heal);
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_entities_of_a_crashed_node_answer_again_with_higher_tokens() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let counters = Counters::default();
        let [larry, ..] = cluster.start_all(["larry", "gary", "mary"], counters.setup(spec())).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.advance(20 * SECOND).await;
        call_together(&larry, (0..30).map(|key| (key, Step::Add))).await;
        cluster.settle().await.unwrap();
        let lost: Vec<u32> = (0..30).filter(|key| counters.hosts(*key) == ["gary"]).collect();
        cluster.crash("gary");
        larry.wait_until(|status| status.members.iter().any(|it| !it.in_view), SECOND).await.unwrap();
        assert_eq!(call_together(&larry, (0..30).map(|key| (key, Step::Add))).await, vec![Ok(2); 30]);
        let starts = counters.seen().starts.clone();
        assert!(!lost.is_empty() && starts.len() == 30 + lost.len(), "only the lost entities start again");
        let tokens = |key| starts.iter().filter(move |(of, _)| *of == key).map(|(_, token)| token);
        assert!(lost.iter().all(|key| tokens(*key).is_sorted_by(|first, second| first < second)));
    });
}

/// A node that hosts the only shard and an entity with the count 1, a node that could host it, and one that only calls.
async fn host_spare_and_caller(cluster: &TestCluster, counters: &Counters) -> [Cluster; 3] {
    let spec = spec().shards(1).stop_grace(60 * SECOND);
    let [host, caller] = host_and_caller(cluster, counters, spec.clone()).await;
    let spare = cluster.start("spare", counters.setup(spec)).await.unwrap();
    counter(&caller, 1).call(Step::Add).await.unwrap();
    cluster.settle().await.unwrap();
    [host, spare, caller]
}

/// The other instance is gone before the heal, so the two never see each other. If the older one is gone, the token of
/// the survivor is not raised either.
#[cfg(feature = "slow-tests")]
#[test]
fn an_entity_is_not_stale_after_a_heal_if_the_other_instance_has_died() {
    for (survivor, victim) in [(0, 1), (1, 0)] {
        TestCluster::run(1, |cluster| async move {
            let nodes = host_spare_and_caller(&cluster, &Counters::default()).await;
            let [survivor, victim, caller] = [&nodes[survivor], &nodes[victim], &nodes[2]];
            let split = cluster.partition(&[&[survivor.node().as_str()], &[victim.node().as_str(), "caller"]]);
            cluster.advance(10 * SECOND).await;
            assert_eq!(counter(survivor, 1).call(Step::Get).await, Ok(1));
            assert_eq!(counter(caller, 1).call(Step::Add).await, Ok(2));
            cluster.advance(SECOND).await;
            cluster.crash(victim.node().as_str());
            cluster.advance(SECOND).await;
            split.heal();
            cluster.settle().await.unwrap();
            assert_eq!(survivor.table::<u32, Lww<u64>>("counts").unwrap().get(&1), Some(2));
            assert_eq!(counter(caller, 1).call(Step::Add).await, Ok(3));
        });
    }
}

/// The other instance finishes a call long after the heal, and the release of its claim overtakes that write.
#[cfg(feature = "slow-tests")]
#[test]
fn calls_wait_after_a_heal_until_the_other_instance_has_ended_and_its_writes_have_arrived() {
    TestCluster::run(1, |cluster| async move {
        let [host, spare, _] = host_spare_and_caller(&cluster, &Counters::default()).await;
        let split = cluster.partition(&[&["host"], &["spare", "caller"]]);
        cluster.advance(10 * SECOND).await;
        call_together(&spare, [(1, Step::Get), (2, Step::Get)]).await;
        let (long, moment) = (20 * SECOND, Duration::from_millis(5));
        let add = async |node, key, step| counter(node, key).call_within(step, 2 * long).await;
        let lose_write = async {
            cluster.advance(long - moment).await;
            let _lost = cluster.network().add(NetworkRule::no_datagrams().to(&[cluster.index("host")]));
            cluster.advance(2 * moment).await;
        };
        let after_heal = async {
            split.heal();
            host.wait_until(|status| status.roles[0].hosts.len() == 2, long / 2).await.unwrap();
            add(&host, 1, Step::Add).await
        };
        let (slow, slower) = (add(&spare, 1, Step::AddAfter(long)), add(&spare, 2, Step::AddAfter(long + 2 * moment)));
        assert_eq!(tokio::join!(slow, slower, lose_write, after_heal), (Ok(2), Ok(1), (), Ok(3)));
    });
}

#[test]
fn an_entity_is_not_stale_after_its_node_was_paused() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let counters = Counters::default();
        let [host, _, caller] = host_spare_and_caller(&cluster, &counters).await;
        cluster.pause("host");
        cluster.advance(7 * SECOND).await;
        assert_eq!(counter(&caller, 1).call(Step::Add).await, Ok(2));
        cluster.resume("host");
        cluster.settle().await.unwrap();
        assert_eq!(counter(&host, 1).call(Step::Add).await, Ok(3));
        assert_eq!(counters.hosts(1).len(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_member_that_joins_or_returns_ends_no_entity_that_ran_alone() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let [_, _, caller] = host_spare_and_caller(&cluster, &counters).await;
        cluster.pause("caller");
        cluster.advance(7 * SECOND).await;
        cluster.resume("caller");
        cluster.settle().await.unwrap();
        assert_eq!(counter(&caller, 1).call(Step::Add).await, Ok(2));
        assert_eq!(counters.seen().starts.len(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn labels_and_the_partition_policy_apply_to_all_shards() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let setup = counters.setup(spec().only_on("disk", "ssd").partition(PartitionPolicy::Majority));
        let [gary, _] = cluster.start_all(["gary", "mary"], setup.clone()).await.unwrap();
        let larry = cluster.start("larry", move |builder| setup(builder).label("disk", "ssd")).await.unwrap();
        cluster.settle().await.unwrap();
        call_together(&gary, (0..10).map(|key| (key, Step::Add))).await;
        assert!((0..10).all(|key| counters.hosts(key) == ["larry"]));
        let _split = cluster.partition(&[&["larry"], &["gary", "mary"]]);
        cluster.advance(20 * SECOND).await;
        assert!(matches!(counter(&larry, 1).call(Step::Add).await, Err(MessageError::NoInstance { .. })));
    });
}

#[test]
fn an_entity_that_does_not_end_is_aborted_after_the_stop_grace() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { late_save: Some(3_600 * SECOND), ..Counters::default() };
        let setup = counters.setup(spec().shards(1).stop_grace(SECOND));
        let larry = cluster.start("larry", setup.clone()).await.unwrap();
        counter(&larry, 1).call(Step::Add).await.unwrap();
        let gary = cluster.start("gary", setup).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(larry.leave().await.unwrap_err().aborted().len(), 1);
        counter(&gary, 1).call(Step::Add).await.unwrap();
        assert_eq!(counters.hosts(1), ["gary"]);
        assert_eq!(counters.seen().overlaps, 0);
    });
}

/// Adds to each key from both nodes, and checks that they reach the same entity.
async fn assert_one_entity_for_each_key(counters: &Counters, one: &Cluster, other: &Cluster) {
    for key in 0..30 {
        let first = counter(one, key).call(Step::Add).await.unwrap();
        assert_eq!(counter(other, key).call(Step::Add).await, Ok(first + 1));
        assert_eq!(counters.hosts(key).len(), 1);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_with_another_number_of_shards_does_not_declare_and_says_so() {
    for declared in [5, 20] {
        TestCluster::run(1, |cluster| async move {
            let counters = Counters::default();
            let [host, caller] = host_and_caller(&cluster, &counters, spec()).await;
            let specs = |node: &Cluster| node.roles().iter().map(|role| role.spec.clone()).collect::<Vec<_>>();
            let before = specs(&host);
            let other = cluster.start("other", counters.setup(spec().shards(declared))).await.unwrap();
            let mut events = other.events();
            let differs = Event::EntityShardsDiffer { entity: "count".to_owned(), standing: 12, declared };
            let reported = async { while events.next().await.unwrap().unwrap() != differs {} };
            tokio::time::timeout(10 * SECOND, reported).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(specs(&host), before);
            host.leave().await.unwrap();
            assert_one_entity_for_each_key(&counters, &other, &caller).await;
            assert_eq!(other.story().to_string().matches("keeps its 12 shards").count(), 1);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn clusters_with_different_numbers_of_shards_agree_on_one_when_they_merge() {
    for shards in [[5, 12], [12, 5]] {
        TestCluster::run(1, |cluster| async move {
            let counters = Counters::default();
            let split = cluster.network().add(NetworkRule::cut());
            let (mut nodes, mut handles) = (Vec::new(), Vec::new());
            for (name, shards) in ["larry", "gary"].into_iter().zip(shards) {
                let node = cluster.start(name, counters.setup(spec().shards(shards))).await.unwrap();
                node.wait_ready(30 * SECOND).await.unwrap();
                assert_eq!(call_together(&node, (0..30).map(|key| (key, Step::Get))).await, vec![Ok(0); 30]);
                handles.extend((0..30).map(|key| counter(&node, key)));
                nodes.push(node);
            }
            split.heal();
            cluster.settle().await.unwrap();
            assert_one_entity_for_each_key(&counters, &nodes[0], &nodes[1]).await;
            for handle in handles {
                assert_eq!(handle.call(Step::Get).await, Ok(2), "a handle from before the merge finds its entity");
            }
            let reports = nodes.iter().map(|node| node.story().to_string().matches("keeps its").count());
            assert_eq!(reports.sum::<usize>(), 1);
        });
    }
}
