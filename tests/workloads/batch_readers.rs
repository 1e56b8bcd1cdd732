//! A role or an entity that drains its mailbox every 100 ms.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::sleep;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::testkit::TestCluster;
use unisono::{RoleContext, RoleSpec};

use super::traffic::Clerk;

const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// Casts 3,000 messages a second for ten seconds. Returns how many have arrived.
pub async fn drained_casts(cluster: &TestCluster, is_entity: bool) -> u32 {
    let count = Arc::new(AtomicU32::new(0));
    let [of_role, of_entity] = [(); 2].map(|()| Arc::clone(&count));
    let role = move |context: RoleContext| {
        let (count, mut mailbox) = (Arc::clone(&of_role), context.mailbox::<Clerk>());
        async move {
            while drain(&count, || mailbox.next().now_or_never()) {
                sleep(DRAIN_INTERVAL).await;
            }
            Ok(())
        }
    };
    let entity = move |context: EntityContext<u8>| {
        let (count, mut mailbox) = (Arc::clone(&of_entity), context.mailbox::<Clerk>());
        async move {
            while drain(&count, || mailbox.next().now_or_never()) {
                sleep(DRAIN_INTERVAL).await;
            }
            Ok(())
        }
    };
    let builder = cluster.builder("a").role_kind("sink", role).role(RoleSpec::new("sink"));
    let spec = EntitySpec::new("sink").shards(1).mailbox_capacity(1_024);
    let node = builder.entity_kind(spec, entity).start().await.unwrap();
    cluster.settle().await.unwrap();
    let (role, entity) = (node.role::<Clerk>("sink"), node.entity::<Clerk>("sink", &0_u8).unwrap());
    for _ in 0..1_000 {
        for _ in 0..30 {
            // A refused cast counts as lost.
            let _ = if is_entity { entity.cast(()) } else { role.cast(()) };
        }
        sleep(DRAIN_INTERVAL / 10).await;
    }
    sleep(10 * DRAIN_INTERVAL).await;
    count.load(Ordering::Relaxed)
}

/// Returns whether the mailbox is still open.
fn drain<M>(count: &AtomicU32, mut next: impl FnMut() -> Option<Option<M>>) -> bool {
    while let Some(message) = next() {
        if message.is_none() {
            return false;
        }
        count.fetch_add(1, Ordering::Relaxed);
    }
    true
}
