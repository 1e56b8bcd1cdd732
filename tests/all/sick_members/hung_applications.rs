use unisono::role::{Message, RoleProtocol};
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

use crate::workloads::SECOND;
use crate::workloads::jobs::{Work, forget_runs, holds_within, queue, queue_spec, successes, with_queue};

struct Echo;

impl RoleProtocol for Echo {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

fn worker(builder: Builder) -> Builder {
    let echo = |context: RoleContext| async move {
        let mut mailbox = context.mailbox::<Echo>();
        while let Some(Message::Call((), responder)) = mailbox.next().await {
            responder.reply(());
        }
        Ok(())
    };
    with_queue(builder, queue_spec().shards(6)).role_kind("echo", echo).role(RoleSpec::new("echo").count(3))
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_stalled_member_gets_no_calls_no_jobs_and_no_allocations() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        cluster.start_all(["larry", "gary", "hung"], worker).await.unwrap();
        cluster.settle().await.unwrap();
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.hang("hung");
        cluster.advance(6 * SECOND).await;
        let echo = caller.role::<Echo>("echo");
        for id in 0..12 {
            echo.call(()).await.unwrap();
            queue(&caller).enqueue(&Work { id, ..Work::default() }).await.unwrap();
            assert_ne!(caller.allocate_spread().unwrap().node.as_str(), "hung");
        }
        assert!(holds_within(SECOND, || (0..12).all(|id| successes(id) == 1)).await);
        assert_eq!(caller.allocation_list().iter().last().unwrap().node.as_str(), "hung");

        cluster.advance(25 * SECOND).await;
        assert!(caller.lookup("echo").iter().all(|host| host.node.as_str() != "hung"));
        cluster.resume("hung");
        cluster.settle().await.unwrap();
        assert_eq!(caller.lookup("echo").len(), 3);
    });
}
