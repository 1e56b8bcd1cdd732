//! The publish that waits for room, and what a busy topic does to other traffic.

use super::*;
use crate::workloads::sample;

#[cfg(feature = "slow-tests")]
#[test]
fn a_burst_through_the_waiting_publish_loses_nothing_to_slow_subscribers() {
    TestCluster::run(1, |cluster| async move {
        let nodes = start_three(&cluster, |builder| builder).await;
        let topic = |node: &Cluster| node.topic::<(usize, u32)>("burst").unwrap().positional();
        let mut readers = Vec::new();
        for (node, pause) in nodes.iter().zip([1, 2, 3]) {
            let mut subscription = subscribed(&topic(node)).await;
            readers.push(tokio::spawn(async move {
                let mut next = [0, 0];
                while next != [5_000, 5_000] {
                    let (publisher, number) = subscription.next().await.unwrap().unwrap();
                    assert_eq!(number, next[publisher]);
                    next[publisher] += 1;
                    if number % 10 == 0 {
                        tokio::time::sleep(pause * MILLISECOND).await;
                    }
                }
            }));
        }
        let burst = async |publisher: usize| {
            let topic = topic(&nodes[publisher]);
            for number in 0..5_000 {
                assert_eq!(topic.publish_within(&(publisher, number), LONG).await.unwrap().taken, 3);
            }
        };
        let before = nodes[0].stats().await.unwrap().stream_bytes;
        tokio::join!(burst(0), burst(1));
        for reader in readers {
            reader.await.unwrap();
        }
        let bytes = nodes[0].stats().await.unwrap().stream_bytes - before;
        assert!(bytes < 2 * 5_000 * 8, "messages of 3 bytes share packets: {bytes}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_subscriber_that_never_reads_holds_up_only_the_waiting_publish_of_its_topic() {
    for (name, crashes) in [("larry", false), ("gary", false), ("gary", true)] {
        TestCluster::run(1, |cluster| async move {
            let [larry, _, mary] = start_three(&cluster, |builder| builder).await;
            let stuck = subscribed(&numbers(&cluster.node(name))).await;
            let mut other = subscribed(&cluster.node(name).topic::<u32>("other").unwrap()).await;
            let mut reader = subscribed(&numbers(&mary)).await;
            let topic = numbers(&larry);
            for number in 0..1_024 {
                topic.publish_within(&number, Duration::ZERO).await.unwrap();
            }
            assert_eq!(drain(&mut reader).await, all_ok(0..1_024));
            let error = topic.publish_within(&0, SECOND).await.unwrap_err();
            assert!(matches!(&error, TopicError::Full { nodes, after: SECOND, .. } if nodes == &[name]), "{error}");
            assert_eq!(topic.publish(&1_024).unwrap().refused, 0);
            larry.topic("other").unwrap().publish_within(&1_u32, Duration::ZERO).await.unwrap();
            assert_eq!(drain(&mut other).await, [Ok(1)]);
            let waiting = tokio::spawn(async move { topic.publish_within(&1_025, LONG).await });
            cluster.advance(SECOND).await;
            assert!(!waiting.is_finished());
            if crashes {
                cluster.crash(name);
            } else {
                drop(stuck);
            }
            waiting.await.unwrap().unwrap();
            let rest: Vec<_> = drain(&mut reader).await.into_iter().flatten().collect();
            assert_eq!(rest, [1_024, 1_025]);
        });
    }
}

/// The subscriber reads while it takes the publisher for Down, and the publisher notices nothing of that.
#[cfg(feature = "slow-tests")]
#[test]
fn room_returns_after_a_publisher_was_falsely_down() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let (topic, mut subscription) = (numbers(&larry), subscribed(&numbers(&gary)).await);
        for number in 0..1_024 {
            topic.publish_within(&number, LONG).await.unwrap();
        }
        cluster.advance(SECOND).await;
        cluster.pause("larry");
        cluster.advance(20 * SECOND).await;
        assert_eq!(drain(&mut subscription).await, [all_ok(0..1_024), vec![Err(Missed::Unknown)]].concat());
        cluster.resume("larry");
        assert_eq!(topic.publish_within(&1_024, LONG).await.unwrap().taken, 1);
        assert_eq!(drain(&mut subscription).await.last(), Some(&Ok(1_024)));
    });
}

#[test]
fn a_flood_delays_neither_calls_nor_a_quiet_topic_by_more_than_a_window() {
    TestCluster::run(1, |cluster| async move {
        let double = |builder: Builder| builder.handler("double", |number: u32, _| async move { number * 2 });
        let [larry, gary, _] = start_three(&cluster, double).await;
        let mut quiet = subscribed(&numbers(&gary)).await;
        let mut never_read = Vec::new();
        for name in ["a", "b", "c"] {
            never_read.push(subscribed(&gary.topic::<String>(name).unwrap()).await);
        }
        // A window takes 26 ms, and the backlog more than a second.
        let _slow = cluster.network().add(NetworkRule::slow(10_000_000, 1 << 20));
        let line = "x".repeat(8_000);
        for number in 0..5 {
            for name in ["a", "b", "c"] {
                let flood = larry.topic(name).unwrap();
                while flood.publish(&line).unwrap().refused == 0 {}
            }
            cluster.advance(50 * MILLISECOND).await;
            let began = cluster.elapsed();
            assert_eq!(numbers(&larry).publish(&number).unwrap().taken, 1);
            let node = larry.on_node(gary.node());
            let answers = tokio::join!(node.call::<_, u32>("double", &number), quiet.next());
            assert_eq!(answers, (Ok(2 * number), Some(Ok(number))));
            let took = cluster.elapsed() - began;
            assert!(took < 60 * MILLISECOND, "{took:?}");
        }
    });
}

#[test]
fn reports_of_losses_do_not_displace_the_messages_of_a_waiting_publish() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = start_three(&cluster, |builder| builder).await;
        let mut subscription = subscribed(&numbers(&larry)).await.with_capacity(1);
        for number in 0..100 {
            numbers(&larry).publish_within(&number, LONG).await.unwrap();
        }
        for name in ["gary", "mary"] {
            cluster.crash(name);
            cluster.advance(10 * SECOND).await;
        }
        assert_eq!(drain(&mut subscription).await, [all_ok(0..100), vec![Err(Missed::Unknown); 2]].concat());
    });
}
