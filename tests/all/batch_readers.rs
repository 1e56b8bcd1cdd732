//! Roles and entities that take their messages in batches.

use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::FutureExt as _;
use tokio::sync::mpsc;
use tokio::time::sleep;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::error::TryNextError;
use unisono::testkit::TestCluster;
use unisono::{RoleContext, RoleSpec};

use crate::workloads::SECOND;
use crate::workloads::batch_readers::drained_casts;
use crate::workloads::traffic::Clerk;

#[cfg(feature = "slow-tests")]
#[test]
fn a_mailbox_that_is_drained_without_awaiting_loses_no_cast() {
    for is_entity in [false, true] {
        assert_eq!(TestCluster::run(1, async |cluster| drained_casts(&cluster, is_entity).await), 30_000);
    }
}

#[test]
fn a_mailbox_that_never_runs_empty_yields_after_its_budget_and_its_backlog() {
    const BACKLOG: u32 = 500;
    const BUDGET: u32 = 128;
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let is_first_lap = || COUNT.fetch_add(1, Ordering::Relaxed) < 2 * BACKLOG;
    let role = move |context: RoleContext| async move {
        let mailbox = || context.mailbox::<Clerk>();
        // `now_or_never` swallows the first request to yield, and each call has a new mailbox.
        while (mailbox().next().now_or_never().is_some() || mailbox().next().await.is_some()) && is_first_lap() {
            context.cluster().role::<Clerk>("echo").cast(())?;
        }
        context.stopped().await;
        Ok(())
    };
    let entity = move |context: EntityContext<u8>| async move {
        let mailbox = || context.mailbox::<Clerk>();
        while (mailbox().next().now_or_never().is_some() || mailbox().next().await.is_some()) && is_first_lap() {
            context.cluster().entity::<Clerk>("echo", &0_u8)?.cast(())?;
        }
        std::future::pending().await
    };
    for is_entity in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let builder = cluster.builder("larry").role_kind("echo", role).role(RoleSpec::new("echo"));
            let spec = EntitySpec::new("echo").shards(1).mailbox_capacity(1_024);
            let node = builder.entity_kind(spec, entity).start().await.unwrap();
            cluster.settle().await.unwrap();
            COUNT.store(0, Ordering::Relaxed);
            for _ in 0..BACKLOG {
                let entity = node.entity::<Clerk>("echo", &0_u8).unwrap();
                if is_entity { entity.cast(()) } else { node.role::<Clerk>("echo").cast(()) }.unwrap();
            }
            while COUNT.load(Ordering::Relaxed) == 0 {
                tokio::task::yield_now().await;
            }
            let at_once = COUNT.load(Ordering::Relaxed);
            // The message that wakes the task may cost no budget.
            assert!((BACKLOG..=1 + BUDGET + BACKLOG).contains(&at_once), "{at_once} without a yield");
        });
    }
}

/// Reports each batch with the error that ends it, once a second.
async fn report_batches<M>(
    batches: &mpsc::UnboundedSender<(usize, TryNextError)>,
    mut try_next: impl FnMut() -> Result<M, TryNextError>,
) {
    loop {
        let size = std::iter::from_fn(|| try_next().ok()).count();
        let Err(end) = try_next() else { panic!("a message has arrived without a yield") };
        if size > 0 || end == TryNextError::Closed {
            batches.send((size, end)).unwrap();
        }
        if end == TryNextError::Closed {
            return;
        }
        sleep(SECOND).await;
    }
}

#[test]
fn try_next_returns_all_that_is_queued_and_then_says_why_there_is_no_more() {
    TestCluster::run(1, |cluster| async move {
        let (sender, mut batches) = mpsc::unbounded_channel();
        let [of_role, of_entity] = [(); 2].map(|()| sender.clone());
        let role = move |context: RoleContext| {
            let (batches, mut mailbox) = (of_role.clone(), context.mailbox::<Clerk>());
            async move {
                report_batches(&batches, || mailbox.try_next()).await;
                Ok(())
            }
        };
        let entity = move |context: EntityContext<u8>| {
            let (batches, mut mailbox) = (of_entity.clone(), context.mailbox::<Clerk>());
            async move {
                report_batches(&batches, || mailbox.try_next()).await;
                Ok(())
            }
        };
        let builder = cluster.builder("larry").role_kind("sink", role).role(RoleSpec::new("sink"));
        let spec = EntitySpec::new("sink").shards(1).mailbox_capacity(300);
        let node = builder.entity_kind(spec, entity).start().await.unwrap();
        cluster.settle().await.unwrap();
        for _ in 0..300 {
            node.role::<Clerk>("sink").cast(()).unwrap();
            node.entity::<Clerk>("sink", &0_u8).unwrap().cast(()).unwrap();
        }
        assert_eq!([batches.recv().await, batches.recv().await], [Some((300, TryNextError::Empty)); 2]);
        node.leave().await.unwrap();
        assert_eq!([batches.try_recv(), batches.try_recv()], [Ok((0, TryNextError::Closed)); 2]);
    });
}
