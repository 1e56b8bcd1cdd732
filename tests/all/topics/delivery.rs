//! Who gets a message, and what that costs.

use unisono::error::{WaitError, WriteError};
use unisono::security::Key;

use super::*;
use crate::workloads::sample;

#[test]
fn all_subscribers_get_the_messages_right_after_ready_in_order() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let key = (cluster.seed() % 2 == 0)
            .then(|| Key::from_bytes(&std::array::from_fn::<u8, 32, _>(|at| 7 * u8::try_from(at).unwrap())).unwrap());
        let nodes = start_three(&cluster, move |builder| key.iter().cloned().fold(builder, Builder::key)).await;
        let topic = numbers(&nodes[0]);
        assert_eq!(topic.publish(&99).unwrap().taken, 0);
        let mut subscriptions = Vec::new();
        for node in [&nodes[0], &nodes[1], &nodes[2], &nodes[2]] {
            subscriptions.push(subscribed(&numbers(node)).await);
        }
        for number in 0..100 {
            let sent = topic.publish(&number).unwrap();
            assert_eq!((sent.taken, sent.refused), (3, 0));
        }
        for subscription in &mut subscriptions {
            assert_eq!(drain(subscription).await, all_ok(0..100));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_interested_node_gets_one_copy_and_others_none() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = start_three(&cluster, |builder| builder).await;
        let topic = |node: &Cluster| node.topic::<String>("lines").unwrap();
        let _other_topic = subscribed(&numbers(&mary)).await;
        let mut subscriptions = Vec::new();
        for _ in 0..5 {
            subscriptions.push(subscribed(&topic(&gary)).await);
        }
        let publish_100_kb = async || {
            let before = larry.stats().await.unwrap().stream_bytes;
            (0..100).for_each(|_| _ = topic(&larry).publish(&"x".repeat(1_000)).unwrap());
            cluster.advance(SECOND).await;
            larry.stats().await.unwrap().stream_bytes - before
        };
        let bytes = publish_100_kb().await;
        assert!((100_000..103_000).contains(&bytes), "{bytes}");
        assert_eq!(metric(&gary, "unisono_topic_received_total").await, 100.0);
        assert_eq!(metric(&mary, "unisono_topic_received_total").await, 0.0);
        assert_eq!(metric(&gary, "unisono_topic_subscribers").await, 5.0);
        for mut subscription in subscriptions {
            assert_eq!(drain(&mut subscription).await.iter().flatten().count(), 100);
        }
        cluster.advance(6 * SECOND).await;
        let bytes = publish_100_kb().await;
        assert!(bytes < 1_000, "{bytes} bytes after the last subscriber");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_subscription_is_not_lost_while_the_interest_of_its_node_ends() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        for pause in [0, 100, 4_900, 5_000, 5_050, 5_100, 5_200, 9_000] {
            let mut subscription = subscribed(&numbers(&gary)).await;
            numbers(&larry).publish(&pause).unwrap();
            assert_eq!(drain(&mut subscription).await, [Ok(pause)]);
            drop(subscription);
            cluster.advance(pause * MILLISECOND).await;
        }
    });
}

#[test]
fn thousands_of_ready_calls_share_their_waits() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let topic = |node: &Cluster, number: u32| node.topic::<u32>(format!("room:{number}")).unwrap();
        let subscribe = |topic: Topic<u32>| tokio::spawn(async move { subscribed(&topic).await });
        let (began, mut subscriptions) = (cluster.elapsed(), Vec::new());
        for task in (0..2_000).map(|number| subscribe(topic(&gary, number))).collect::<Vec<_>>() {
            subscriptions.push(task.await.unwrap());
        }
        assert!(cluster.elapsed() - began < SECOND);
        (0..2_000).for_each(|number| _ = topic(&larry, number).publish(&number).unwrap());
        for (number, subscription) in (0..).zip(&mut subscriptions) {
            assert_eq!(subscription.next().await, Some(Ok(number)));
        }
    });
}

#[test]
fn a_message_wakes_a_thousand_subscribers_of_one_node() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut readers = Vec::new();
        for _ in 0..1_000 {
            let mut subscription = subscribed(&numbers(&gary)).await;
            readers.push(tokio::spawn(async move { subscription.next().await }));
        }
        cluster.advance(SECOND).await;
        numbers(&larry).publish(&7).unwrap();
        for reader in readers {
            assert_eq!(reader.await.unwrap(), Some(Ok(7)));
        }
    });
}

#[test]
fn messages_published_just_before_leave_arrive_without_a_report() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, mary] = start_three(&cluster, |builder| builder).await;
        let mut lines = subscribed(&gary.topic::<String>("lines").unwrap()).await;
        let _slow = cluster.network().add(NetworkRule::slow(2_000_000, 1 << 20));
        let topic = larry.topic("lines").unwrap();
        (0..1_000).for_each(|number| _ = topic.publish(&format!("{number:1000}")).unwrap());
        larry.leave().await.unwrap();
        assert!(matches!(topic.publish(&String::new()), Err(TopicError::Gone(_))));
        // This node has never used a topic.
        mary.leave().await.unwrap();
        let got: Vec<_> =
            drain(&mut lines).await.into_iter().map(|it| it.map(|it| it.trim().parse().unwrap())).collect();
        assert_eq!(got, all_ok(0..1_000));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn messages_go_over_a_relay_when_the_link_breaks() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, mary] = start_three(&cluster, |builder| builder).await;
        let mut subscription = subscribed(&numbers(&gary)).await;
        let mut broken = None;
        for number in 0..600 {
            if number % 100 == 50 {
                let cut = || cluster.network().cut(&[cluster.index("larry")], &[cluster.index("gary")]);
                broken = broken.is_none().then(cut);
            }
            numbers(&larry).publish(&number).unwrap();
            cluster.advance(40 * MILLISECOND).await;
        }
        assert_eq!(drain(&mut subscription).await, all_ok(0..600));
        assert!(mary.stats().await.unwrap().relayed > 0);
    });
}

#[test]
fn broken_streams_lose_nothing() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, _] = start_three(&cluster, |builder| builder).await;
        let mut subscription = subscribed(&numbers(&gary)).await;
        let resets = cluster.network().add(NetworkRule::resets(0.1));
        for number in 0..300 {
            numbers(&larry).publish(&number).unwrap();
            cluster.advance(10 * MILLISECOND).await;
        }
        drop(resets);
        assert_eq!(drain(&mut subscription).await, all_ok(0..300));
        assert!(metric(&larry, "unisono_topic_retransmissions_total").await > 0.0);
    });
}

#[test]
fn bad_input_gets_typed_errors() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        assert_eq!(numbers(&larry).subscribe().unwrap_err(), TopicError::Interest(WriteError::NotReady));
        cluster.settle().await.unwrap();
        assert!(matches!(larry.topic::<u32>(""), Err(TopicError::Name { bytes: 0, .. })));
        assert!(matches!(larry.topic::<u32>("x".repeat(256)), Err(TopicError::Name { limit: 255, .. })));
        let mut subscription = subscribed(&numbers(&larry)).await;
        let texts = larry.topic::<String>("numbers").unwrap();
        assert!(matches!(texts.publish(&"x".repeat(1 << 16)), Err(TopicError::TooLarge { limit: 65_536, .. })));
        texts.publish(&"no number".to_owned()).unwrap();
        numbers(&larry).publish(&1).unwrap();
        cluster.crash("larry");
        assert_eq!(drain(&mut subscription).await, [Err(Missed::Undecodable), Ok(1)]);
        assert_eq!(subscription.next().await, None);
        assert!(matches!(subscription.ready(LONG).await, Err(WaitError::Stopped { .. })));
        assert!(matches!(numbers(&larry).subscribe(), Err(TopicError::Gone(_))));
    });
}

#[test]
fn ready_names_a_member_that_does_not_confirm() {
    TestCluster::run(1, |cluster| async move {
        let [_, gary, _] = start_three(&cluster, |builder| builder).await;
        cluster.pause("mary");
        let subscription = numbers(&gary).subscribe().unwrap();
        let error = subscription.ready(200 * MILLISECOND).await.unwrap_err();
        assert!(matches!(error, WaitError::Timeout { .. }) && error.to_string().contains("mary"), "{error}");
        assert_eq!(subscription.ready(LONG).await, Ok(()), "a member that goes Down is not waited for");
    });
}
