//! Passes on the casts that an instance did not take, and offers casts to other nodes.
//!
//! ```text
//!   inbox of an instance that is asked to end ─┬─▶ PendingCasts ─ CastHandoverBatch ─▶ inbox of another instance
//!   casts that arrive after its end ───────────┘       └ role removed, no instance for 30 s, node gone ─▶ counted
//! ```

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::runtime::Handle as Runtime;
use tokio::time::Instant;

use super::backoff::DeliveryBackoff;
use super::cast_offer::{CAST_HANDOVER_CALL_TARGET, CastHandoverBatch, MAX_OFFERED};
use super::inbox::{CallOutcome, Inbox};
use super::packet::{MessageTarget, UndeliveredReason};
use super::router::{MessageRouter, check_body_size};
use crate::engine::{CastDropReason, RoleStatus, Status};
use crate::id::ReplicaId;
use crate::roles::ClaimState;
use crate::util::sync::IgnorePoison as _;

/// How long casts wait while no instance takes any of them.
const CAST_HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);

impl MessageRouter {
    /// Closes the inbox of an instance. Its casts are passed on if it was asked to end, and are dropped if it failed.
    pub(super) fn close_inbox(self: &Arc<Self>, role: &str, inbox: &Inbox, was_asked: bool) {
        for cast in inbox.close(&UndeliveredReason::Ended) {
            self.queue_cast_for_successor(role, cast.filter(|_| was_asked));
        }
    }

    /// Keeps a cast until another instance of its role takes it. Without an encoded value that can be forwarded, the
    /// cast is dropped.
    pub(super) fn queue_cast_for_successor(self: &Arc<Self>, role: &str, portable: Option<Bytes>) {
        let is_known = self.local_node.status().is_some_and(|status| status.role(role).is_some());
        let cast = portable.filter(|cast| is_known && check_body_size(cast).is_ok());
        let Some((cast, runtime)) = cast.zip(Runtime::try_current().ok()) else {
            return self.count_dropped_casts(role, CastDropReason::Ended, 1);
        };
        let pushed = self.pending_casts.lock().ignore_poison().push(role, cast);
        match pushed {
            Some(true) => drop(runtime.spawn(Arc::clone(self).hand_over_casts(role.to_owned()).boxed())),
            Some(false) => {}
            None => self.count_dropped_casts(role, CastDropReason::Full, 1),
        }
    }

    /// Offers the pending casts of a role to its successor until none remain.
    async fn hand_over_casts(self: Arc<Self>, role: String) {
        let (mut retries, mut until, mut most) =
            (DeliveryBackoff::default(), Instant::now() + CAST_HANDOVER_TIMEOUT, MAX_OFFERED);
        let mut why = CastDropReason::Ended;
        while let Some(status) = self.local_node.status().filter(|_| Instant::now() < until) {
            let Some(known) = status.role(&role) else { break };
            let casts = self.pending_casts.lock().ignore_poison().peek_batch(&role, most);
            let offer = CastHandoverBatch { role: role.clone(), is_handed_over: true, casts };
            let offered = match (self.inbox(MessageTarget::Role(&role)), find_role_successor_node(&status, known)) {
                (None, Some(peer)) => tokio::time::timeout_at(until, self.send_casts_to_successor(peer, &offer, until))
                    .await
                    .unwrap_or(Ok(None)),
                (inbox, _) => offer.push_into_inbox(inbox.as_deref(), status.replica).map(Some),
            };
            match offered {
                Ok(taken) => {
                    let (count, remain) = self
                        .pending_casts
                        .lock()
                        .ignore_poison()
                        .remove_oldest(&role, taken.unwrap_or(offer.casts.len()));
                    if taken.is_none() {
                        self.count_dropped_casts(&role, CastDropReason::Interrupted, count);
                    }
                    if !remain {
                        return;
                    }
                    (retries, until, most) =
                        (DeliveryBackoff::default(), Instant::now() + CAST_HANDOVER_TIMEOUT, MAX_OFFERED);
                }
                Err(refusal) => {
                    // An offer of one cast is enough to poll for the successor.
                    (why, most) = (refusal.to_cast_drop_reason(), 1);
                    if retries.wait_before_retry(&self.local_node, &status, &role).await.is_none() {
                        break;
                    }
                }
            }
        }
        let (count, _) = self.pending_casts.lock().ignore_poison().remove_oldest(&role, usize::MAX);
        self.count_dropped_casts(&role, why, count);
    }

    /// Offers casts to another node. Returns how many its mailbox took, which is at least one; `None` if that is
    /// unknown because no answer came.
    pub(super) async fn send_casts_to_successor(
        &self,
        peer: ReplicaId,
        offer: &CastHandoverBatch,
        until: Instant,
    ) -> Result<Option<usize>, UndeliveredReason> {
        offer.casts.iter().try_for_each(|cast| check_body_size(cast))?;
        let body = offer.encode()?;
        match self.send_call_without_size_check(peer, CAST_HANDOVER_CALL_TARGET, &body, until)?.outcome().await {
            Some(CallOutcome::Reply(body)) => {
                Ok(body.into_value().ok().filter(|taken| (1..=offer.casts.len()).contains(taken)))
            }
            Some(CallOutcome::NotBegun(why, _)) => Err(why),
            Some(CallOutcome::Refused(_) | CallOutcome::Failed(_) | CallOutcome::Interrupted) | None => Ok(None),
        }
    }
}

/// The other node to offer the casts of a role to.
///
/// A node that is only assigned the role also gets an offer. The offer opens a stream, and a leaving node stays for
/// that stream a moment after its goodbye.
fn find_role_successor_node(status: &Status, role: &RoleStatus) -> Option<ReplicaId> {
    let others = || role.hosts.iter().filter(|host| host.replica != status.replica);
    let youngest = |state| others().filter(|host| host.state == state).max_by_key(|host| host.started);
    let host = youngest(ClaimState::Running).or_else(|| youngest(ClaimState::Starting));
    host.map(|host| host.replica).or_else(|| {
        let mut members = status.members.iter().filter(|member| member.in_view && member.replica != status.replica);
        members.find(|member| role.assigned.contains(&member.node)).map(|member| member.replica)
    })
}
