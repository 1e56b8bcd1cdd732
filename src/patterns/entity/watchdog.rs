//! [`Watchdog`]: keeps an entity that hangs at its start or its end from harming others.

use std::convert::Infallible;
use std::future::pending;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{sleep, timeout};

use super::hosted::{HostedEntityType, SLOW_START};
use super::spec::EntitySpec;
use crate::cluster::messaging::{ReceiverEnd, ReceiverSignals};
use crate::cluster::role::RoleContext;
use crate::engine::Event;

pub(super) struct Watchdog<'a> {
    pub(super) spec: &'a EntitySpec,
    pub(super) context: &'a RoleContext,
    pub(super) hosted: &'a HostedEntityType,
}

impl Watchdog<'_> {
    /// Holds the permit of a start. Returns only if the entity must be aborted.
    pub(super) async fn watch(&self, signals: ReceiverSignals, permit: Option<OwnedSemaphorePermit>) -> ReceiverEnd {
        let ReceiverSignals { started, mut ended } = signals;
        let is_stuck = tokio::select! {
            biased;
            start = self.watch_start(started, permit) => match start {
                Ok(()) => ended.await,
                Err(why) => return ReceiverEnd::Failed(why),
            },
            is_stuck = &mut ended => is_stuck,
        };
        // A saved entity has no clean-up, and aborts its call itself. It may wait for its last save, which its
        // successor must not read before.
        if self.spec.is_saved {
            return pending().await;
        }
        if is_stuck == Ok(true) {
            return ReceiverEnd::Returned;
        }
        let after = self.context.stop_grace();
        sleep(after).await;
        // The role is aborted, which reports it.
        if self.context.is_stopped() {
            return pending().await;
        }
        self.hosted.failures.fetch_add(1, Ordering::Relaxed);
        self.context.cluster().node.router.failures.note_abort("entity", &self.spec.name);
        if self.hosted.abort_reports.is_due() {
            self.emit(Event::EntityAborted { entity: self.spec.name.clone(), after });
        }
        ReceiverEnd::Returned
    }

    async fn watch_start(
        &self,
        mut started: oneshot::Receiver<Infallible>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<(), String> {
        let deadline = self.spec.start_deadline.unwrap_or(Duration::MAX);
        let is_slow = timeout(deadline.min(SLOW_START), &mut started).await.is_err();
        drop(permit);
        if is_slow && deadline > SLOW_START && self.hosted.slow_start_reports.is_due() {
            self.emit(Event::EntityStartSlow { entity: self.spec.name.clone(), lasted: SLOW_START });
        }
        if is_slow && timeout(deadline.saturating_sub(SLOW_START), &mut started).await.is_err() {
            return Err(format!("the entity did not finish starting within {deadline:?}"));
        }
        Ok(())
    }

    fn emit(&self, event: Event) {
        self.context.cluster().node.emit_event(event);
    }
}
