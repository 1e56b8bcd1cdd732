//! Named handlers of a node.

use unisono::role::{HandlerConfig, NodeRef};
use unisono::{NodeId, error::HandlerError};

use super::*;

fn with_handlers(builder: Builder) -> Builder {
    builder
        .handler("double", |number: u64, _| async move { number * 2 })
        .handler("sleep", |seconds: u64, _| async move {
            tokio::time::sleep(SECOND * u32::try_from(seconds).unwrap()).await;
        })
        .handler("caller", |(): (), context: unisono::role::HandlerContext| async move { context.from() })
        .handler("panic", |why: String, _| async move {
            assert!(why.is_empty(), "{why}");
        })
}

#[test]
fn handlers_answer_calls_of_every_node() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_handlers).await.unwrap();
        cluster.settle().await.unwrap();
        for asked in [&larry, &gary] {
            let node = larry.on_node(asked.node());
            assert_eq!(node.call("double", &21_u64).await, Ok(42_u64));
            assert_eq!(node.call("caller", &()).await, Ok(larry.replica()));
            let panicked = node.call::<_, ()>("panic", "no power").await;
            assert_eq!(panicked, Err(MessageError::Refused { why: "panicked: no power".to_owned() }));
            let late = node.call_within::<_, ()>("sleep", &10_u64, SECOND).await;
            assert_eq!(late, Err(MessageError::Timeout { after: SECOND }));
            let missing = MessageError::NoSuchHandler { node: asked.node().clone(), handler: "treble".to_owned() };
            assert_eq!(node.call::<_, u64>("treble", &1_u64).await, Err(missing));
            let other = node.call::<_, u64>("double", "twenty-one").await.unwrap_err();
            assert!(matches!(other, MessageError::NotUnderstood { .. }), "{other}");
            let other = node.call::<_, String>("double", &21_u64).await.unwrap_err();
            assert!(matches!(other, MessageError::Refused { .. }), "{other}");
        }
        let unknown = NodeId::new("unknown").unwrap();
        let missing = MessageError::NoSuchNode { node: unknown.clone() };
        assert_eq!(larry.on_node(&unknown).call::<_, u64>("double", &1_u64).await, Err(missing));
        cluster.crash("gary");
        larry
            .wait_until(|status| status.members.iter().filter(|member| member.in_view).count() == 1, LONG)
            .await
            .unwrap();
        let missing = MessageError::NoSuchNode { node: gary.node().clone() };
        assert_eq!(larry.on_node(gary.node()).call::<_, u64>("double", &1_u64).await, Err(missing));
        assert_eq!(
            gary.on_node(larry.node()).call::<_, u64>("double", &1_u64).await,
            Err(MessageError::Gone(unisono::member::Ended::Stopped))
        );
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_handler_limits_its_running_and_waiting_calls() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_handlers).await.unwrap();
        cluster.settle().await.unwrap();
        let call = |_| {
            let node = larry.on_node(gary.node());
            tokio::spawn(async move { node.call_within::<_, ()>("sleep", &10_u64, LONG).await })
        };
        let mut calls: Vec<_> = (0..256).map(call).collect();
        cluster.advance(SECOND).await;
        calls.extend((0..1_024 + 100).map(call));
        let began = cluster.elapsed();
        let mut outcomes = Vec::new();
        for call in calls {
            outcomes.push(call.await.unwrap());
        }
        let full = outcomes.iter().filter(|outcome| matches!(outcome, Err(MessageError::Full { .. }))).count();
        assert_eq!((full, outcomes.iter().filter(|outcome| outcome.is_ok()).count()), (100, 1_280));
        assert!(cluster.elapsed() - began > 48 * SECOND, "256 at once");
    });
}

/// The outcomes of a burst of calls.
async fn burst(node: &NodeRef, calls: usize, timeout: Duration) -> Vec<Result<(), MessageError>> {
    let call = |_| {
        let node = node.clone();
        async move { node.call_within("work", &(), timeout).await }
    };
    (0..calls).map(call).collect::<tokio::task::JoinSet<_>>().join_all().await
}

/// Handlers whose limit is `concurrency` run that many calls at once, and queue 1,024 more.
fn assert_limit(concurrency: usize) {
    TestCluster::run(1, |cluster| async move {
        let config = HandlerConfig::new("work").concurrency(concurrency);
        let set_up = move |builder: Builder| builder.handler(config.clone(), |(), _| tokio::time::sleep(10 * SECOND));
        let [larry, gary] = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let node = larry.on_node(gary.node());
        let (first, later) = tokio::join!(burst(&node, concurrency.max(1), 11 * SECOND), async {
            cluster.advance(SECOND).await;
            burst(&node, 1_024 + 100, 15 * SECOND).await
        });
        assert!(first.iter().all(Result::is_ok));
        let full = later.iter().filter(|outcome| matches!(outcome, Err(MessageError::Full { .. }))).count();
        assert!(full == 100 && later.iter().all(Result::is_err), "{full}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_handler_has_its_own_limit() {
    [0, 3, 300].into_iter().for_each(assert_limit);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_handler_serves_ten_thousand_calls_at_once() {
    assert_limit(10_000);
}

#[cfg(feature = "slow-tests")]
#[test]
fn calls_that_wait_for_the_processor_do_not_start_after_their_timeout() {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let started = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&started);
        let work = move |(), _| {
            counted.fetch_add(1, Ordering::Relaxed);
            // Like computing, this lets time pass within one poll.
            tokio::time::advance(SECOND / 1_000)
        };
        larry.add_handler(HandlerConfig::new("work").concurrency(10_000), work).unwrap();
        burst(&larry.on_node(larry.node()), 8_000, SECOND).await;
        cluster.advance(10 * SECOND).await;
        let started = started.load(Ordering::Relaxed);
        assert!((900..=1_000 + 256).contains(&started), "{started}");
    });
}

#[test]
fn handlers_change_at_run_time_and_get_the_cluster() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_handlers).await.unwrap();
        cluster.settle().await.unwrap();
        let where_ = |(): (), context: unisono::role::HandlerContext| async move { context.cluster().node().clone() };
        gary.add_handler("where", where_).unwrap();
        let twice = gary.add_handler("double", where_).unwrap_err();
        assert_eq!(twice, HandlerError::Twice { handler: "double".to_owned() });
        assert!(matches!(gary.add_handler("", where_), Err(HandlerError::Name { .. })));
        assert_eq!(larry.on_node(gary.node()).call("where", &()).await, Ok(gary.node().clone()));

        // A call is in progress when the handler is removed, and still ends.
        let node = larry.on_node(gary.node());
        let under_way = tokio::spawn(async move { node.call_within::<_, ()>("sleep", &10_u64, LONG).await });
        cluster.advance(SECOND).await;
        assert!(gary.remove_handler("sleep") && !gary.remove_handler("sleep"));
        let missing = MessageError::NoSuchHandler { node: gary.node().clone(), handler: "sleep".to_owned() };
        assert_eq!(larry.on_node(gary.node()).call::<_, ()>("sleep", &1_u64).await, Err(missing));
        assert_eq!(under_way.await.unwrap(), Ok(()));
        gary.add_handler("sleep", |(): (), _| async {}).unwrap();

        cluster.crash("gary");
        assert_eq!(gary.add_handler("after", where_), Err(HandlerError::Gone(unisono::member::Ended::Stopped)));
    });
}

#[test]
fn a_call_to_all_nodes_returns_an_answer_of_each() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, moe] = cluster.start_all(["larry", "gary", "moe"], with_handlers).await.unwrap();
        cluster.settle().await.unwrap();
        gary.remove_handler("double");
        let answers = larry.on_all_nodes().call::<_, u64>("double", &21_u64).await;
        let missing = MessageError::NoSuchHandler { node: gary.node().clone(), handler: "double".to_owned() };
        let expected = [(gary.node(), Err(missing)), (larry.node(), Ok(42)), (moe.node(), Ok(42))];
        assert!(answers.iter().eq(expected.iter().map(|(node, answer)| (*node, answer))), "{answers:?}");
        let began = cluster.elapsed();
        let slept = larry.on_all_nodes().call_within::<_, ()>("sleep", &2_u64, LONG).await;
        assert!(slept.len() == 3 && slept.values().all(Result::is_ok), "{slept:?}");
        assert!(cluster.elapsed() - began < 3 * SECOND, "at once");
    });
}

#[test]
fn two_handlers_of_one_name_are_an_error() {
    TestCluster::run(1, |cluster| async move {
        let twice = |builder: Builder| with_handlers(with_handlers(builder));
        let error = cluster.start("larry", twice).await.unwrap_err();
        assert_eq!((error.field(), error.to_string().contains("\"double\"")), ("handler", true), "{error}");
    });
}

/// gary opened the stream and closes it when it is idle. The call of larry used the same stream.
#[cfg(feature = "slow-tests")]
#[test]
fn a_call_outlives_the_stream_that_carried_it() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_handlers).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(gary.on_node(larry.node()).call("double", &1_u64).await, Ok(2_u64));
        let outcome = larry.on_node(gary.node()).call_within::<_, ()>("sleep", &200_u64, 300 * SECOND).await;
        assert_eq!(outcome, Ok(()));
    });
}
