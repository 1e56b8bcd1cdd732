//! The bounds of an entity type, and what idle entities cost.

use unisono::Event;
use unisono::error::{ConfigError, RoleSpecError, StartError};

use super::*;

#[test]
fn starts_are_throttled_across_all_shards() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { load: SECOND / 10, ..Counters::default() };
        let [host, caller] = host_and_caller(&cluster, &counters, spec().max_starting(5)).await;
        let starting = async {
            cluster.advance(SECOND / 4).await;
            metric(&host, "unisono_entities_starting").await
        };
        let (answers, starting) = tokio::join!(call_together(&caller, (0..100).map(|key| (key, Step::Add))), starting);
        assert_eq!((answers, starting, counters.seen().most_loading), (vec![Ok(1); 100], 5.0, 5));
    });
}

#[test]
fn an_entity_whose_caller_has_given_up_does_not_start() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { load: 2 * SECOND, ..Counters::default() };
        let [host, caller] = host_and_caller(&cluster, &counters, spec().shards(1).max_starting(1)).await;
        let (patient, hasty) = (counter(&caller, 1), counter(&caller, 2));
        let answers = tokio::join!(biased; patient.call(Step::Add), hasty.call_within(Step::Add, SECOND));
        assert_eq!(answers, (Ok(1), Err(MessageError::Timeout { after: SECOND })));
        cluster.advance(5 * SECOND).await;
        assert_eq!(counters.seen().starts.len(), 1);
        assert_eq!(metric(&host, "unisono_entities_active").await, 1.0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_full_node_refuses_new_keys_until_an_entity_ends() {
    TestCluster::run(1, |cluster| async move {
        let spec = spec().max_active(3).idle(20 * SECOND);
        let [host, caller] = host_and_caller(&cluster, &Counters::default(), spec).await;
        assert_eq!(call_together(&caller, (0..3).map(|key| (key, Step::Add))).await, vec![Ok(1); 3]);
        for node in [&host, &caller] {
            assert!(matches!(counter(node, 3).call(Step::Add).await, Err(MessageError::Full { .. })));
        }
        assert_eq!(counter(&caller, 0).call(Step::Add).await, Ok(2));
        assert_eq!(counter(&caller, 3).call_within(Step::Add, 20 * SECOND).await, Ok(1));
    });
}

#[test]
fn a_full_mailbox_refuses_and_delays_no_other_entity() {
    TestCluster::run(1, |cluster| async move {
        let [_, caller] = host_and_caller(&cluster, &Counters::default(), spec().shards(1).mailbox_capacity(2)).await;
        let slow = counter(&caller, 1);
        let others = async {
            cluster.advance(SECOND).await;
            call_together(&caller, [(1, Step::Add), (1, Step::Add)]).await
        };
        let last = async {
            cluster.advance(2 * SECOND).await;
            (slow.call_within(Step::Add, SECOND).await, counter(&caller, 2).call_within(Step::Add, SECOND / 10).await)
        };
        let (first, waited, (refused, other)) = tokio::join!(slow.call(Step::AddAfter(4 * SECOND)), others, last);
        assert_eq!((first, waited, other), (Ok(1), vec![Ok(2), Ok(3)], Ok(1)));
        assert!(matches!(refused, Err(MessageError::Full { .. })), "{refused:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn idle_entities_cause_no_traffic() {
    TestCluster::run(1, |cluster| async move {
        let [host, caller] = host_and_caller(&cluster, &Counters::default(), spec().idle(Duration::MAX)).await;
        let sent = async || host.stats().await.map(|stats| stats.datagram_bytes + stats.stream_bytes).unwrap();
        let mut bytes = Vec::new();
        for entities in [0, 2_000] {
            call_together(&caller, (0..entities).map(|key| (key, Step::Get))).await;
            cluster.advance(60 * SECOND).await;
            let before = sent().await;
            cluster.advance(60 * SECOND).await;
            bytes.push(sent().await - before);
            assert_eq!(metric(&host, "unisono_entities_active").await, f64::from(entities));
        }
        assert!(bytes[1] <= bytes[0] + bytes[0] / 20, "{bytes:?}");
    });
}

#[test]
fn settings_out_of_range_fail_the_start() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let refusal = async |specs: Vec<EntitySpec>| {
            let builder = specs.into_iter().fold(cluster.builder("larry"), |it, spec| counters.setup(spec)(it));
            let Err(StartError::Config(error)) = builder.start().await else { panic!("the node has started") };
            error
        };
        for (spec, setting) in [
            (EntitySpec::new(""), "name"),
            (EntitySpec::new("x".repeat(101)), "name"),
            (spec().shards(0), "shards is 0"),
            (spec().shards(4_097), "shards is 4097"),
            (spec().idle(Duration::ZERO), "idle"),
            (spec().max_active(usize::MAX), "max_active"),
            (spec().max_starting(0), "max_starting"),
            (spec().mailbox_capacity(0), "mailbox_capacity"),
        ] {
            let error = refusal(vec![spec]).await;
            assert!(matches!(&error, ConfigError::Entity { why, .. } if why.contains(setting)), "{error}");
        }
        assert!(matches!(refusal(vec![spec(), spec()]).await, ConfigError::KindTwice { .. }));
        let many = ["a", "b", "c"].map(|name| EntitySpec::new(name).shards(4_096));
        assert_eq!(refusal(many.into()).await, ConfigError::Role(RoleSpecError::TooMany));
    });
}

#[test]
fn calls_whose_callers_have_given_up_leave_room_in_a_mailbox() {
    TestCluster::run(1, |cluster| async move {
        let [_, caller] = host_and_caller(&cluster, &Counters::default(), spec().mailbox_capacity(1)).await;
        let hung = counter(&caller, 1);
        for step in [Step::AddAfter(60 * SECOND), Step::Add, Step::Add] {
            assert_eq!(hung.call_within(step, SECOND).await, Err(MessageError::Timeout { after: SECOND }));
            cluster.advance(SECOND).await;
        }
    });
}

#[test]
fn a_shard_that_stops_does_not_wait_behind_the_starts_of_other_shards() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { load: 4 * SECOND, ..Counters::default() };
        let [host, caller] = host_and_caller(&cluster, &counters, spec().max_starting(1)).await;
        let shard_of = |key| counter(&caller, key).shard().unwrap().to_owned();
        let other = (1..).find(|key| shard_of(*key) != shard_of(0)).unwrap();
        let stop = async {
            cluster.advance(SECOND).await;
            assert_eq!(metric(&host, "unisono_entities_active").await, 2.0);
            let mut events = host.events();
            host.remove_role(&shard_of(other)).await.unwrap();
            let stopped = async { while !matches!(events.next().await, Some(Ok(Event::RoleStopped { .. }))) {} };
            tokio::time::timeout(2 * SECOND, stopped).await
        };
        let (_, stopped) = tokio::join!(call_together(&caller, [(0, Step::Add), (other, Step::Add)]), stop);
        assert!(stopped.is_ok());
    });
}
