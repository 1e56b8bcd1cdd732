//! The queues that an application can fill are bounded. A full one blocks neither the node nor calls of another kind.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::*;
use crate::driver::NodeGone;
use crate::driver::channels::command::{CommandSender, MAX_QUEUED_ENGINE_REQUESTS, OpenRequestLimiter};
use crate::driver::tasks::role_task::{MAX_QUEUED_ROLE_TASK_REPORTS, RoleTasks};
use crate::engine::{Blocker, Command, NotReady, Reply, RequestId, RoleReport};
use crate::roles::InstanceId;
use crate::time::Stamp;

fn await_converged_command(request: RequestId) -> Command {
    Command::AwaitConverged { request }
}

/// The output of a future that is ready at its first poll.
fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(tokio::task::unconstrained(future)).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(done) => Some(done),
        Poll::Pending => None,
    }
}

#[test]
fn callers_wait_while_the_node_takes_no_commands() {
    let (commander, _orders, _waiting) = CommandSender::channel();
    let given = (0..10_000).map_while(|_| poll_once(commander.request(|request| Command::Stats { request }))).count();
    assert_eq!(given, MAX_QUEUED_ENGINE_REQUESTS);
}

#[tokio::test]
async fn unread_replies_are_replaced_by_later_ones() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let mut unread = node.driver.command_sender().request(await_converged_command).await.unwrap();
    let asked =
        |input| if let Input::Command(Command::AwaitConverged { request }) = input { Some(request) } else { None };
    let request = node.expect_input("the command", asked).await;
    let waiting = |known| Reply::Waiting(Blocker::NotReady { why: NotReady::NotAdmitted { known } });
    node.push_outputs((0..10_000).map(|number| Output::Reply { request, reply: waiting(number) }));
    node.push_outputs([Output::Reply { request, reply: Reply::Converged }]);
    wait_until("all is given", || node.shared.outputs.lock().unwrap().is_empty()).await;
    let mut replies = Vec::new();
    while let Some(reply) = timeout(TIMEOUT, unread.next()).await.unwrap() {
        replies.push(reply);
    }
    assert_eq!(replies, [waiting(9_999), Reply::Converged]);
}

#[tokio::test]
async fn open_calls_block_only_calls_of_the_same_kind() {
    let mut node = Node::start(free_cluster_port(), NodeSettings::default()).await;
    let commander = node.driver.command_sender();
    let mut open = Vec::new();
    for _ in 0..OpenRequestLimiter::MAX_OPEN_REQUESTS {
        open.push(timeout(TIMEOUT, commander.request(await_converged_command)).await.unwrap().unwrap());
    }
    assert!(poll_once(commander.request(await_converged_command)).is_none(), "all places are taken");

    let leave = |request| Command::Leave { request, timeout_ms: 1, stop_grace_ms: 1, deadline_ms: None };
    let others: [fn(RequestId) -> Command; 3] =
        [|request| Command::Stats { request }, |request| Command::AwaitTables { request }, leave];
    for other in others {
        timeout(TIMEOUT, commander.request(other)).await.expect("held up by other calls").unwrap();
    }
    node.expect_input("the last of them", |input| matches!(input, Input::Command(Command::Leave { .. })).then_some(()))
        .await;

    open.pop();
    open.push(
        timeout(TIMEOUT, commander.request(await_converged_command)).await.expect("a place is free again").unwrap(),
    );
    let late = tokio::spawn(async move { commander.request(await_converged_command).await.err() });
    tokio::task::yield_now().await;
    drop(node);
    assert_eq!(timeout(TIMEOUT, late).await.expect("it waits for a node that is gone").unwrap(), Some(NodeGone));
}

#[tokio::test]
async fn no_report_is_lost_when_the_queue_is_full() {
    let build: RoleBuilderFn = Box::new(|_, line| {
        Box::pin(async move {
            line.wait_for_stop_request().await;
            Ok(())
        })
    });
    let mut roles = RoleTasks::new(Box::new(FnRoleRunner(build)), TIMEOUT);
    let count = 3 * MAX_QUEUED_ROLE_TASK_REPORTS as u64;
    let started = |at| InstanceId { stamp: Stamp(at), replica: ReplicaId(1) };
    for at in 0..count {
        let token = FencingToken { stamp: Stamp(at), replica: ReplicaId(1) };
        let spec = Arc::new(RoleSpec::new("gate"));
        assert_eq!(roles.start(&RoleStart { spec, started: started(at), token, handed: None }), None);
    }
    // The tasks run until the queue of reports is full.
    for _ in 0..count {
        tokio::task::yield_now().await;
    }
    for at in 0..count {
        roles.stop("gate".to_owned(), started(at));
    }
    let (mut up, mut stopped) = (BTreeSet::new(), BTreeSet::new());
    while stopped.len() < usize::try_from(count).unwrap() {
        match timeout(TIMEOUT, std::future::poll_fn(|context| roles.poll_report(context)))
            .await
            .expect("a report is missing")
        {
            RoleReport::Stays { .. } => panic!("no task was asked to move"),
            RoleReport::Running { started, .. } => assert!(up.insert(started)),
            RoleReport::Stopped { started, .. } => assert!(up.contains(&started) && stopped.insert(started)),
            failed @ RoleReport::Failed { .. } => panic!("{failed:?}"),
        }
    }
}
