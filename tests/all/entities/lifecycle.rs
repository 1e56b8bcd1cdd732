//! The start and the end of an entity on one host.

use unisono::role::RoleProtocol;
use unisono::security::Key;

use super::*;
use crate::workloads::entities::BROKEN_KEY;

#[cfg(feature = "slow-tests")]
#[test]
fn the_first_call_starts_one_entity_that_all_nodes_reach() {
    TestCluster::run(1, |cluster| async move {
        let (counters, key) = (Counters::default(), Key::generate().unwrap());
        let setup = counters.setup(spec());
        let sealed = move |builder| setup(builder).key(key.clone());
        let nodes = cluster.start_all(["larry", "gary", "mary"], sealed).await.unwrap();
        cluster.settle().await.unwrap();
        assert!(counters.seen().starts.is_empty());
        for key in 0..30 {
            let add = |node: usize| call_together(&nodes[node], [(key, Step::AddAfter(SECOND / 100))]);
            let (first, second, third) = tokio::join!(add(0), add(1), add(2));
            let mut counts: Vec<_> = [first, second, third].concat().into_iter().map(Result::unwrap).collect();
            counts.sort_unstable();
            assert_eq!(counts, [1, 2, 3]);
            let shard = nodes[0].lookup(counter(&nodes[0], key).shard().unwrap()).remove(0);
            assert_eq!(counters.hosts(key), [shard.node.to_string()]);
            assert_eq!(counters.seen().starts[key as usize..], [(key, shard.token.as_u128())]);
        }
    });
}

#[test]
fn the_shard_of_a_key_never_changes() {
    TestCluster::run(1, |cluster| async move {
        let [host, _] = host_and_caller(&cluster, &Counters::default(), spec()).await;
        // Nodes of all versions must agree: the xxh3 of the key as postcard encodes it, modulo the number of shards.
        let expected = format!("entity:count/{}", xxhash_rust::xxh3::xxh3_64(&[0xac, 0x02]) % 12);
        assert_eq!(counter(&host, 300).shard(), Some(&*expected));
    });
}

#[test]
fn a_node_that_only_calls_needs_no_kind_and_may_call_while_it_joins() {
    TestCluster::run(1, |cluster| async move {
        host_and_caller(&cluster, &Counters::default(), spec()).await;
        let late = cluster.start("late", |builder| builder).await.unwrap();
        let early = counter(&late, 5);
        assert_eq!(early.shard(), None);
        assert_eq!((early.call(Step::Add).await, early.call(Step::Add).await), (Ok(1), Ok(2)));
        let unknown = late.entity::<Count>("cart", &5_u32).unwrap().call(Step::Add).await;
        assert_eq!(unknown, Err(MessageError::NoSuchRole { role: "entity:cart/0".to_owned() }));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_idle_entity_ends_and_a_busy_one_stays() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let [host, caller] = host_and_caller(&cluster, &counters, spec().shards(1).idle(8 * SECOND)).await;
        counter(&caller, 1).call(Step::Add).await.unwrap();
        for second in 1..=30 {
            counter(&caller, 2).call(Step::Add).await.unwrap();
            cluster.advance(SECOND).await;
            if !(8..=10).contains(&second) {
                assert_eq!(counters.hosts(1).len(), usize::from(second < 8), "after {second} s");
            }
        }
        assert_eq!(metric(&host, "unisono_entities_active").await, 1.0);
        assert_eq!(counter(&caller, 1).call(Step::Add).await, Ok(2));
        assert_eq!(metric(&host, "unisono_entity_starts_total").await, 3.0);
    });
}

#[test]
fn a_successor_waits_until_its_idle_predecessor_has_saved() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { late_save: Some(3 * SECOND), ..Counters::default() };
        let [_, caller] = host_and_caller(&cluster, &counters, spec().idle(SECOND)).await;
        counter(&caller, 1).call(Step::Add).await.unwrap();
        cluster.advance(2 * SECOND).await;
        assert_eq!(call_together(&caller, [(1, Step::Add), (1, Step::Add)]).await, [Ok(2), Ok(3)]);
        let seen = counters.seen();
        assert_eq!((seen.starts.len(), seen.overlaps), (2, 0));
    });
}

#[test]
fn a_panic_or_an_error_costs_only_its_entity_and_its_call() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let [host, caller] = host_and_caller(&cluster, &counters, spec().shards(1)).await;
        let shard = host.lookup("entity:count/0");
        counter(&host, 2).call(Step::Add).await.unwrap();
        for round in 1..=10 {
            let (node, failure) = if round % 2 == 0 { (&host, Step::Panic) } else { (&caller, Step::Fail) };
            let answers = call_together(node, [(1, failure), (1, Step::Add)]).await;
            assert!(matches!(answers[0], Err(MessageError::Refused { .. })), "{answers:?}");
            assert_eq!(answers[1], Ok(round));
        }
        assert_eq!(counters.seen().starts.iter().filter(|(key, _)| *key == 2).count(), 1);
        assert_eq!((counters.hosts(2).len(), host.lookup("entity:count/0")), (1, shard));
        assert_eq!(metric(&host, "unisono_entity_failures_total").await, 10.0);
    });
}

#[test]
fn callers_learn_why_an_entity_failed_to_start() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { load: SECOND, ..Counters::default() };
        let [host, caller] = host_and_caller(&cluster, &counters, spec().max_starting(1)).await;
        let refused = Err(MessageError::Refused { why: "the entity failed to start: no such row".to_owned() });
        let answers = call_together(&caller, [(BROKEN_KEY, Step::Add), (BROKEN_KEY, Step::Add), (1, Step::Add)]).await;
        assert_eq!(answers, [refused.clone(), refused, Ok(1)]);
        assert_eq!(counters.seen().starts.len(), 2);
        assert_eq!(metric(&host, "unisono_entities_active").await, 1.0);
    });
}

#[test]
fn keys_and_calls_of_other_types_are_not_understood() {
    struct Text;

    impl RoleProtocol for Text {
        type Call = String;
        type Reply = u64;
        type Cast = ();
    }

    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        for node in host_and_caller(&cluster, &counters, spec()).await {
            let answers = [
                node.entity::<Count>("count", "larry").unwrap().call(Step::Add).await,
                // Another way to write the number 1.
                node.entity::<Count>("count", &[0x81_u8, 0]).unwrap().call(Step::Add).await,
                node.entity::<Text>("count", &1_u32).unwrap().call("no step at all".to_owned()).await,
                node.role::<Count>("entity:count/0").call(Step::Add).await,
            ];
            assert!(answers.iter().all(|it| matches!(it, Err(MessageError::NotUnderstood { .. }))), "{answers:?}");
            let long = node.entity::<Count>("count", &"x".repeat(1_023)).unwrap_err();
            assert_eq!(long, MessageError::TooLarge { bytes: 1_025, limit: 1_024 });
            assert!(long.to_string().contains("use a shorter key"), "{long}");
        }
        let seen = counters.seen();
        assert_eq!((seen.starts.len(), seen.additions), (1, 0));
    });
}
