//! Each kind of loss, and its report. No message follows the lost ones.

use super::*;
use crate::workloads::sample;

#[cfg(feature = "slow-tests")]
#[test]
fn a_slow_subscriber_loses_its_oldest_messages_and_others_none() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut small = subscribed(&numbers(&gary)).await.with_capacity(10);
        let mut usual = subscribed(&numbers(&gary)).await;
        let mut large = subscribed(&numbers(&gary)).await.with_capacity(5_000);
        let mut local = subscribed(&numbers(&larry)).await;
        (0..5_000).for_each(|number| _ = numbers(&larry).publish(&number).unwrap());
        cluster.advance(SECOND).await;
        assert_eq!(metric(&larry, "unisono_topic_unread_messages").await, 1_024.0);
        let newest =
            |kept: u32| [vec![Err(Missed::Count(u64::from(5_000 - kept)))], all_ok(5_000 - kept..5_000)].concat();
        assert_eq!(drain(&mut small).await, newest(10));
        assert_eq!(drain(&mut usual).await, newest(1_024));
        assert_eq!(drain(&mut local).await, newest(1_024));
        assert_eq!(drain(&mut large).await, all_ok(0..5_000));
        assert_eq!(metric(&gary, "unisono_topic_unread_messages").await, 0.0);
    });
}

#[test]
fn refused_copies_at_the_end_of_a_burst_are_counted() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut lines = subscribed(&gary.topic::<String>("lines").unwrap()).await;
        let (topic, line) = (larry.topic("lines").unwrap(), "x".repeat(60_000));
        let refused: usize = (0..100).map(|_| topic.publish(&line).unwrap().refused).sum();
        assert_eq!(refused, 100 - (4 << 20) / 60_000);
        let got: Vec<_> = drain(&mut lines).await.into_iter().map(|line| line.map(|line| line.len())).collect();
        assert_eq!(got, [vec![Ok(60_000); 100 - refused], vec![Err(Missed::Count(refused as u64))]].concat());
        assert_eq!(metric(&larry, "unisono_topic_backlog_bytes").await, 0.0);
    });
}

#[test]
fn a_publisher_that_crashes_before_its_first_message_arrives_is_reported() {
    for end in [TestCluster::crash, TestCluster::unplug] {
        TestCluster::run(1, |cluster| async move {
            let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
            let mut subscription = subscribed(&numbers(&gary)).await;
            numbers(&larry).publish(&1).unwrap();
            end(&cluster, "larry");
            cluster.settle().await.unwrap();
            assert_eq!(drain(&mut subscription).await, [Err(Missed::Unknown)]);
        });
    }
}

#[test]
fn a_publisher_that_leaves_without_reaching_the_subscriber_is_reported() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut subscription = subscribed(&numbers(&gary)).await;
        let _blocked = cluster.network().add(NetworkRule::no_streams().to(&[cluster.index("gary")]));
        numbers(&larry).publish(&1).unwrap();
        larry.leave().await.unwrap();
        assert_eq!(drain(&mut subscription).await, [Err(Missed::Unknown)]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn messages_of_a_netsplit_are_reported_after_it_and_not_replayed() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut subscription = subscribed(&numbers(&gary)).await;
        for (is_under_way, after_heal) in [(true, Missed::Unknown), (false, Missed::Count(3))] {
            let partition = cluster.partition(&[&["larry"]]);
            if is_under_way {
                assert_eq!(numbers(&larry).publish(&0).unwrap().taken, 1);
            }
            cluster.settle().await.unwrap();
            assert_eq!(drain(&mut subscription).await, [Err(Missed::Unknown)]);
            for number in (1..=3).filter(|_| !is_under_way) {
                assert_eq!(numbers(&larry).publish_within(&number, SECOND).await.unwrap().refused, 1);
            }
            partition.heal();
            cluster.settle().await.unwrap();
            assert_eq!(drain(&mut subscription).await, [Err(after_heal)]);
            numbers(&larry).publish(&4).unwrap();
            assert_eq!(drain(&mut subscription).await, [Ok(4)]);
        }
    });
}

#[test]
fn a_publisher_that_was_cut_off_during_ready_reports_what_it_skipped() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let partition = cluster.partition(&[&["larry"]]);
        cluster.settle().await.unwrap();
        let mut subscription = subscribed(&numbers(&gary)).await;
        let mut unused = subscribed(&gary.topic::<u32>("unused").unwrap()).await;
        assert_eq!(numbers(&larry).publish(&1).unwrap().taken, 0);
        partition.heal();
        cluster.settle().await.unwrap();
        assert_eq!(drain(&mut subscription).await, [Err(Missed::Unknown)]);
        assert_eq!(drain(&mut unused).await, []);
    });
}

#[test]
fn a_joiner_reports_only_what_it_published_before_its_join() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [_, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut early = subscribed(&numbers(&gary)).await;
        let mut late = subscribed(&gary.topic::<u32>("late").unwrap()).await;
        let harry = cluster.start("harry", |builder| builder).await.unwrap();
        numbers(&harry).publish(&1).unwrap();
        harry.wait_ready(LONG).await.unwrap();
        harry.topic("late").unwrap().publish(&2_u32).unwrap();
        assert_eq!(drain(&mut early).await, [Err(Missed::Unknown)]);
        assert_eq!(drain(&mut late).await, [Ok(2)]);
    });
}

/// Seed 77000241 of the trials with web nodes. The roster of `c` gives the name `a` to its former process. So when the
/// rosters merge, `b` drops the new `a` and its interest for a moment. The broken rule provokes that gap.
#[cfg(all(feature = "slow-tests", feature = "sabotage"))]
#[test]
fn messages_that_skip_a_new_subscriber_during_a_merge_are_reported() {
    use unisono::internal::sabotage::{Rule, break_rules};

    let _broken = break_rules(&[Rule::ForeignEvictionsAdopted]);
    let mut gaps = 0;
    for seed in 0..12 {
        gaps += TestCluster::run(seed, |cluster| async move {
            let [_, _, survivor] = cluster.start_all(["a", "b", "c"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            cluster.crash("a");
            cluster.advance(5 * SECOND).await;
            survivor.forget(&"a".parse().unwrap()).await.unwrap();
            cluster.crash("b");
            let partition = cluster.partition(&[&["a", "b"], &["c"]]);
            let publisher = cluster.restart("b").await.unwrap();
            let subscriber = cluster.restart("a").await.unwrap();
            publisher.wait_ready(LONG).await.unwrap();
            subscriber.wait_ready(LONG).await.unwrap();
            cluster.advance(SECOND).await;
            let topic = numbers(&publisher);
            let mut subscription = subscribed(&numbers(&subscriber)).await;
            if seed % 2 == 0 {
                topic.publish(&0).unwrap();
            }
            partition.heal();
            let is_dropped = |_: &_| !publisher.active_nodes().contains(subscriber.node());
            // There is no gap if the subscriber is the first to meet `c`.
            if publisher.wait_until(is_dropped, 3 * SECOND).await.is_err() {
                return 0;
            }
            assert_eq!(topic.publish(&1).unwrap().taken, 0);
            assert_eq!(drain(&mut subscription).await.last(), Some(&Err(Missed::Unknown)));
            1
        });
    }
    assert!(gaps >= 4, "{gaps}");
}
