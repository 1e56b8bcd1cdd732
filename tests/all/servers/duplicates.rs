//! A singleton whose host returns from a partition or a freeze.

use unisono::role::{Message, RoleResult};
use unisono::{Builder, RoleContext, RoleSpec};

use super::numberer::*;
use super::*;
use crate::workloads::sample;

async fn isolate(cluster: &TestCluster, name: &str, meanwhile: impl Future) {
    let others: Vec<_> = ["larry", "gary", "harry"].into_iter().filter(|other| *other != name).collect();
    let _cut = cluster.partition(&[&[name], &others]);
    cluster.advance(8 * SECOND).await;
    meanwhile.await;
}

#[test]
fn a_returning_server_is_rebuilt_in_place_without_terminate() {
    TestCluster::run(1, |cluster| async move {
        let server = Numberer::new();
        let [larry, gary, _] = server.start_three(&cluster).await;
        let (handle, instance) = (larry.server::<Numberer>(ROLE).unwrap(), larry.lookup(ROLE)[0].started);
        assert_eq!(handle.call(Request::Next).await, Ok(1));
        isolate(&cluster, "larry", async { assert_eq!(ask(&gary, Request::Next).await, Ok(2)) }).await;
        server.log.take();
        cluster.settle().await.unwrap();
        assert_eq!(handle.call(Request::Next).await, Ok(3));
        assert_eq!((handle.starts(), larry.lookup(ROLE)[0].started), (2, instance));
        assert_eq!((server.log.count("init"), server.log.count("terminate on larry")), (1, 0));
    });
}

#[test]
fn the_return_of_an_idle_node_restarts_nothing_and_fails_no_call() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let server = Numberer::new();
        let [_, gary, harry] = server.start_three(&cluster).await;
        // Rows of that node from before its duplicate are no reason either.
        harry.table::<String, Lww<u64>>("numbers").unwrap().insert("note", &1).unwrap();
        cluster.settle().await.unwrap();
        let calls = tokio::spawn(ask_steadily(gary, 120));
        isolate(&cluster, "harry", async {}).await;
        let mut numbers: Vec<_> = calls.await.unwrap().into_iter().map(Result::unwrap).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(1..=120));
        assert_eq!(server.log.take(), ["init on larry", "init on harry"], "the duplicate skips `terminate`");
    });
}

#[test]
fn further_instances_of_a_raised_count_are_no_duplicates() {
    TestCluster::run(1, |cluster| async move {
        let server = Numberer::new();
        let nodes = server.start_three(&cluster).await;
        for count in [3, 1] {
            nodes[0].add_role(RoleSpec::new(ROLE).count(count)).await.unwrap();
            cluster.settle().await.unwrap();
            for node in &nodes {
                node.role::<Numberer>(ROLE).call_within(Request::Next, SECOND).await.unwrap();
            }
        }
        assert_eq!(server.log.count("init"), 3);
    });
}

#[test]
fn a_pinned_server_keeps_its_memory() {
    for is_frozen in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let server = Numberer { is_pinned: true, ..Numberer::new() };
            let [larry, gary, _] = server.start_three(&cluster).await;
            if is_frozen {
                cluster.freeze("larry");
            }
            isolate(&cluster, "larry", async { assert_eq!(ask(&gary, Request::Next).await, Ok(1)) }).await;
            cluster.resume("larry");
            cluster.settle().await.unwrap();
            assert_eq!(cluster.running(ROLE), [larry.node().clone()]);
            assert_eq!((ask(&gary, Request::Next).await, server.log.count("init on larry")), (Ok(1), 1));
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_server_gives_up_waiting_for_a_duplicate_that_does_not_stop() {
    TestCluster::run(1, |cluster| async move {
        let server = Numberer { end: 50 * SECOND, ..Numberer::new() };
        let [larry, gary, _] = start_in_order(&cluster, server.as_role(RoleSpec::new(ROLE).stop_grace(LONG))).await;
        isolate(&cluster, "larry", async { assert_eq!(ask(&gary, Request::Next).await, Ok(1)) }).await;
        cluster.advance(25 * SECOND).await;
        assert_eq!(server.log.count("init on larry"), 1);
        assert_eq!(larry.role::<Numberer>(ROLE).call_within(Request::Next, 10 * SECOND).await, Ok(2));
        assert!(larry.story().to_string().contains("may be missing"));
    });
}

#[test]
fn a_frozen_server_resigns_and_cannot_write_in_terminate() {
    TestCluster::run(1, |cluster| async move {
        let server = Numberer::new();
        let [larry, gary, _] = server.start_three(&cluster).await;
        assert_eq!(ask(&larry, Request::Next).await, Ok(1));
        cluster.freeze("larry");
        cluster.advance(8 * SECOND).await;
        let queued = tokio::spawn(async move { ask(&larry, Request::Next).await });
        assert_eq!(ask(&gary, Request::Next).await, Ok(2));
        let successor = gary.lookup(ROLE);
        server.log.take();
        cluster.resume("larry");
        assert_eq!(queued.await.unwrap(), Ok(3));
        cluster.settle().await.unwrap();
        assert_eq!(gary.lookup(ROLE), successor);
        assert_eq!(server.log.take(), ["terminate on larry, written: false"]);
    });
}

/// Counts from memory, and hands the count over.
async fn count_in_role(context: RoleContext, start: Duration, end: Duration) -> RoleResult {
    let table = context.cluster().table::<String, Lww<u64>>("numbers")?;
    let mut last = context.handed_over_as()?.or(table.get("last")).unwrap_or(0);
    let starting = context.starting();
    tokio::time::sleep(start).await;
    drop(starting);
    let mut mailbox = context.mailbox::<Numberer>();
    while let Some(Message::Call(_, caller)) = mailbox.next().await {
        last += 1;
        table.insert("last", &last)?;
        caller.reply(last);
    }
    context.hand_over_named(&last)?;
    tokio::time::sleep(end).await;
    Ok(())
}

/// The calls of 450 that fail around a freeze of 4 s.
async fn failures_around_a_freeze(
    cluster: &TestCluster,
    setup: impl Fn(Builder) -> Builder + Clone + 'static,
) -> usize {
    let [_, gary, _] = start_in_order(cluster, setup).await;
    ask(&gary, Request::Next).await.unwrap();
    let calls = tokio::spawn(ask_steadily(gary, 450));
    cluster.advance(2 * SECOND + SECOND / 20).await;
    cluster.freeze("larry");
    cluster.advance(4 * SECOND).await;
    cluster.resume("larry");
    let answers = calls.await.unwrap();
    let numbers: std::collections::BTreeSet<_> = answers.iter().flatten().collect();
    assert_eq!(numbers.len(), answers.iter().flatten().count(), "a number was given out twice");
    let count =
        |is_wanted: fn(&MessageError) -> bool| answers.iter().filter(|it| it.as_ref().is_err_and(is_wanted)).count();
    println!("{} of 450 calls fail", count(|_| true));
    count(|error| matches!(error, MessageError::Timeout { .. } | MessageError::NoInstance { .. }))
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_slow_start_or_stop_times_out_no_call_after_a_freeze() {
    for (init, end) in [(15 * SECOND, Duration::ZERO), (Duration::ZERO, 15 * SECOND)] {
        let spec = || RoleSpec::new(ROLE).stop_grace(20 * SECOND);
        TestCluster::run_seeds(sample(0..3), |cluster| async move {
            let role =
                move |builder: Builder| builder.role_kind(ROLE, move |it| count_in_role(it, init, end)).role(spec());
            assert_eq!(failures_around_a_freeze(&cluster, role).await, 0, "a role, {init:?} to start");
        });
        TestCluster::run_seeds(sample(0..3), |cluster| async move {
            let server = Numberer { init, end, ..Numberer::new() }.as_role(spec());
            assert_eq!(failures_around_a_freeze(&cluster, server).await, 0, "a server, {init:?} to start");
        });
    }
}

#[test]
fn a_role_that_resigns_hands_nothing_over() {
    TestCluster::run(1, |cluster| async move {
        let count = |context| count_in_role(context, Duration::ZERO, Duration::ZERO);
        let setup = move |builder: Builder| builder.role_kind(ROLE, count).role(RoleSpec::new(ROLE));
        let [larry, gary, _] = start_in_order(&cluster, setup).await;
        cluster.freeze("larry");
        cluster.advance(8 * SECOND).await;
        assert_eq!(ask(&gary, Request::Next).await, Ok(1));
        cluster.resume("larry");
        cluster.settle().await.unwrap();
        assert_eq!(ask(&larry, Request::Next).await, Ok(2));
    });
}
