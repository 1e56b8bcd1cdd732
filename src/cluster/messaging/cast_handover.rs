//! Passes on the casts that an instance did not take, and offers casts to other nodes.
//!
//! ```text
//!   inbox of an instance that is asked to end ─┬─▶ PendingCasts ─ CastHandoverBatch ─▶ inbox of another instance
//!   casts that arrive after its end ───────────┘       └ role removed, no instance for 30 s, node gone ─▶ counted
//! ```

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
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
            Some(true) => drop(runtime.spawn(Arc::clone(self).hand_over_casts(role.to_owned()))),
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
            let mut offer = CastHandoverBatch { role: role.clone(), is_handed_over: true, casts };
            let offered = match (self.inbox(MessageTarget::Role(&role)), find_role_successor_node(&status, known)) {
                (None, Some((peer, runs))) => {
                    tokio::time::timeout_at(until, self.send_casts_to_successor(peer, runs, &mut offer, until))
                        .await
                        .unwrap_or(Ok(None))
                }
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
    /// unknown because no answer came. `runs` says whether the role is known to run there.
    ///
    /// A node of a version without cast offers gets ordinary casts instead, which count as taken.
    pub(super) async fn send_casts_to_successor(
        &self,
        peer: ReplicaId,
        runs: bool,
        offer: &mut CastHandoverBatch,
        until: Instant,
    ) -> Result<Option<usize>, UndeliveredReason> {
        offer.casts.iter().try_for_each(|cast| check_body_size(cast))?;
        if !self.local_node.statuses.get().reads_marked_messages(peer) {
            offer.drop_trace_contexts();
        }
        let body = offer.encode()?;
        match self.send_call_without_size_check(peer, CAST_HANDOVER_CALL_TARGET, &body, until)?.outcome().await {
            Some(CallOutcome::Reply(body)) => {
                Ok(body.into_value().ok().filter(|taken| (1..=offer.casts.len()).contains(taken)))
            }
            Some(CallOutcome::NotBegun(UndeliveredReason::NoReceiver, _)) if runs => {
                let sent = offer.casts.iter().take_while(|cast| self.send_cast(peer, &offer.role, cast, true).is_ok());
                Some(sent.count()).filter(|sent| *sent > 0).map(Some).ok_or(UndeliveredReason::Full)
            }
            Some(CallOutcome::NotBegun(why, _)) => Err(why),
            Some(CallOutcome::Refused(_) | CallOutcome::Interrupted) | None => Ok(None),
        }
    }
}

/// The other node to offer the casts of a role to, and whether the role runs there.
///
/// A node that is only assigned the role also gets an offer. The offer opens a stream, and a leaving node stays for
/// that stream a moment after its goodbye.
fn find_role_successor_node(status: &Status, role: &RoleStatus) -> Option<(ReplicaId, bool)> {
    let others = || role.hosts.iter().filter(|host| host.replica != status.replica);
    let youngest = |state| others().filter(|host| host.state == state).max_by_key(|host| host.started);
    let host = youngest(ClaimState::Running).or_else(|| youngest(ClaimState::Starting));
    host.map(|host| (host.replica, host.is_running())).or_else(|| {
        let mut members = status.members.iter().filter(|member| member.in_view && member.replica != status.replica);
        members.find(|member| role.assigned.contains(&member.node)).map(|member| (member.replica, false))
    })
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::cluster::messaging::LocalNodeView;
    use crate::cluster::messaging::packet::{self, AppMessageHeader};
    use crate::driver::engine_channels::EngineChannels;
    use crate::driver::{Clock, WatchSender};
    use crate::engine::{Arrived, Input, MessageEvent, Phase};
    use crate::id::NodeId;

    const PEER: ReplicaId = ReplicaId(2);

    async fn next_sent_message(port: &mut EngineChannels) -> Bytes {
        let Input::Messaging(messages) = poll_fn(|context| port.poll_input(context)).await else {
            panic!("no message")
        };
        messages[0].bytes.clone()
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_does_not_know_offers_gets_an_ordinary_cast_once_the_role_runs_there() {
        let (node, clock, gone) = (NodeId::new("larry").unwrap(), Clock::start(), WatchSender::new(false));
        let status = Status {
            node: node.clone(),
            replica: ReplicaId(1),
            phase: Phase::Clustered,
            members: Vec::new(),
            fingerprint: String::new(),
            agreed: true,
            roles: Vec::new(),
            name_taken_by: None,
            unconfirmed: false,
            aliases: Vec::new(),
            member_sets: Default::default(),
            readmissions: Default::default(),
            resumed_at: Default::default(),
            plain_readers: Default::default(),
            member_features: Default::default(),
            queue_hosts: Default::default(),
            awaited_disks: Default::default(),
            missing_voters: Default::default(),
            may_stop_for_minority: Default::default(),
        };
        let (mut port, _orders, parts) = EngineChannels::new("parking", Arc::new(status), clock.clone());
        let driver = parts.into_driver(Arc::default(), Arc::default(), ());
        let here =
            LocalNodeView { node, statuses: driver.status(), gone: gone.subscribe(), end: driver.shutdown_state() };
        let router = MessageRouter::new(here, driver.messaging(), clock);
        let mut offer =
            CastHandoverBatch { role: "gate".to_owned(), is_handed_over: true, casts: vec![Bytes::from_static(b"7")] };
        for (call, runs, expected) in [(1, false, Err(UndeliveredReason::NoReceiver)), (2, true, Ok(Some(1)))] {
            let peer = async {
                // The call, its number, a role without a name, and the offer.
                assert_eq!(
                    next_sent_message(&mut port).await,
                    [&[0, call, 0, 0][..], b"\x04gate\x01\x01\x017"].concat()
                );
                let bytes = packet::encode_app_message(
                    &AppMessageHeader::NotBegun { call: call.into(), why: UndeliveredReason::NoReceiver },
                    &[],
                );
                port.deliver_message(MessageEvent::Arrived {
                    from: PEER,
                    messages: vec![Arrived { left: None, bytes }],
                });
            };
            assert_eq!(
                tokio::join!(
                    router.send_casts_to_successor(PEER, runs, &mut offer, Instant::now() + CAST_HANDOVER_TIMEOUT),
                    peer
                )
                .0,
                expected
            );
        }
        assert_eq!(
            next_sent_message(&mut port).await,
            packet::encode_app_message(&AppMessageHeader::Cast { to: MessageTarget::Role("gate") }, b"7")
        );
    }
}
