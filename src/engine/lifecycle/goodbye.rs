//! The last stage of a leave: the node evicts itself, and waits until the members know that.

use std::time::Duration;

use super::leave::{LeaveState, LeaveStep};
use super::leave_stages::{LeaveProgress, LeaveStage};
use super::row_handover::RowHandover;
use super::unsaved_rows::{Remaining, UnsavedRowCount, with_own_writes};
use crate::crdt::CausalContext;
use crate::engine::context::{Context, OwnDepartureState};
use crate::engine::members::Members;
use crate::engine::members::roster::MAX_ROSTER_ENTRIES_PER_DATAGRAM;
use crate::engine::messaging::Messaging;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::{Event, Reply};
use crate::id::ReplicaId;
use crate::time::Instant;

/// How long members have to acknowledge the goodbye. A member that misses it finds this node Down, and
/// considers it dead.
const GOODBYE_ACK_TIMEOUT: Duration = Duration::from_millis(500);

impl LeaveState {
    /// Evicts this node from the roster, and announces that. Membership follows last: reports of a death travel
    /// separately, and must not overtake the news that the node left on purpose.
    pub(super) fn enter_goodbye_stage(
        &mut self,
        cx: &mut Context,
        members: &Members,
        replication: &Replication,
        orphaned: &[ReplicaId],
    ) -> Option<LeaveStep> {
        let LeaveStage::SavingRows { handover, .. } = &self.progress.as_ref()?.stage else { return None };
        cx.store.close();
        let unsaved = Box::new(self.begin_count(cx, members, replication, handover, orphaned));
        if let Some(leaving) = &mut self.progress {
            let until = cx.now.instant + GOODBYE_ACK_TIMEOUT;
            let until = leaving.deadline.map_or(until, |deadline| deadline.min(until));
            leaving.stage = LeaveStage::Goodbye { until, unsaved, acknowledged_at: None, rounds: 0 };
            cx.departure = OwnDepartureState::Goodbye;
        }
        Some(LeaveStep::EvictSelf)
    }

    /// `orphaned` are Down authors whose last writes only this node may hold.
    fn begin_count(
        &self,
        cx: &Context,
        members: &Members,
        replication: &Replication,
        handover: &RowHandover,
        orphaned: &[ReplicaId],
    ) -> UnsavedRowCount {
        let mut held = handover.writes_held_elsewhere(cx, members, replication);
        orphaned.iter().for_each(|author| _ = held.remove_replica(*author));
        let own_held = self.most_own_writes_held_by_a_peer(members, replication);
        if !self.are_all_live_members_leaving(members, replication)
            && !self.are_all_others_leaving_or_dead(cx, members, replication)
        {
            return UnsavedRowCount::begin(cx, members, held, own_held, Remaining::LiveMembers);
        }
        let acked = |member| replication.peers.writes_acked_by(member, Instant::ZERO).flatten().unwrap_or(0);
        let most_acked = handover.members_that_may_stay(cx, members, replication).map(acked).max();
        let remaining =
            most_acked.map_or(Remaining::Nobody, |acked| Remaining::DownMembers(with_own_writes(cx, held, acked)));
        // A member that leaves too counts its own rows, unless it has said goodbye already.
        let (known, mut counted_by_others) = (cx.store.context(), CausalContext::new());
        for peer in members.live_roster_peers().iter().filter(|peer| has_same_roster(members, replication, **peer)) {
            counted_by_others.join(&known.of_replica(*peer));
        }
        UnsavedRowCount::begin(cx, members, counted_by_others, own_held, remaining)
    }

    /// This node has evicted itself from the roster. Announces the goodbye to the other members.
    pub(in crate::engine) fn on_self_evicted(&mut self, net: &mut NetContext<'_>, replication: &mut Replication) {
        if let Some(LeaveProgress { stage: LeaveStage::Goodbye { until, .. }, .. }) = &self.progress {
            net.cx.timers.set(EngineTimer::LeaveTimeout, *until);
        }
        self.poll_members_for_acks(net, replication);
    }

    /// Whether all members have acknowledged the goodbye, and messages sent to this node before have arrived and
    /// been answered.
    pub(super) fn can_finish(
        &mut self,
        cx: &mut Context,
        members: &Members,
        replication: &Replication,
        messaging: &Messaging,
        noted: Option<Instant>,
    ) -> bool {
        if !members.live_roster_peers().iter().all(|peer| has_same_roster(members, replication, *peer)) {
            return false;
        }
        let now = cx.now.instant;
        let settle = cx.config.timing.settle;
        if messaging.is_idle() || noted.is_some_and(|noted| now.since(noted) >= settle) {
            return true;
        }
        if noted.is_none()
            && let Some(LeaveProgress { stage: LeaveStage::Goodbye { until, acknowledged_at: noted, .. }, .. }) =
                &mut self.progress
        {
            *noted = Some(now);
            *until = (*until).min(now + settle);
            cx.timers.set(EngineTimer::LeaveTimeout, *until);
        }
        false
    }

    pub(super) fn finish(&mut self, cx: &mut Context) -> Option<LeaveStep> {
        let leaving = self.progress.as_mut()?;
        let LeaveStage::Goodbye { unsaved, .. } = std::mem::replace(&mut leaving.stage, LeaveStage::Gone) else {
            return None;
        };
        cx.departure = OwnDepartureState::Gone;
        cx.timers.stop(EngineTimer::LeaveTimeout);
        let (unsaved, is_last) = unsaved.finish(cx);
        if !unsaved.is_empty() {
            cx.emit_event(Event::RowsLost { rows: unsaved.rows });
        }
        let aborted = std::mem::take(&mut leaving.aborted);
        let reply = if !aborted.is_empty() {
            Reply::LeftWithAborted { aborted, unsaved }
        } else if unsaved.is_empty() {
            Reply::Left
        } else if is_last {
            Reply::LeftLast(unsaved)
        } else {
            Reply::LeftWithUnsaved(unsaved)
        };
        Some(LeaveStep::Finish { request: leaving.request, reply })
    }

    pub(super) fn send_goodbye(net: &mut NetContext<'_>, replication: &Replication, peer: ReplicaId, round: u32) {
        net.send_to_member(peer, &DatagramMessage::Leave);
        // Exponential backoff: during concurrent leaves, no member may ever answer with this node's roster.
        if round.is_power_of_two() {
            send_own_roster_admissions(net, replication, peer);
        }
    }
}

/// Members can no longer fetch the admissions of this node, so it sends them to members that may have missed some. In a
/// large cluster, the members forward them to each other.
fn send_own_roster_admissions(net: &mut NetContext<'_>, replication: &Replication, peer: ReplicaId) {
    let knows_them = replication.peers.get(peer).is_some_and(|peer| peer.knows_all_admissions);
    if !knows_them && net.members.uses_direct_broadcast() {
        for part in net.members.roster.admitted_subset().split_into_chunks(MAX_ROSTER_ENTRIES_PER_DATAGRAM) {
            net.send_to_member(peer, &DatagramMessage::RosterDelta(part));
        }
    }
}

fn has_same_roster(members: &Members, replication: &Replication, peer: ReplicaId) -> bool {
    let last = replication.peers.get(peer).and_then(|peer| peer.last_answer.as_ref());
    last.is_some_and(|(_, last)| last.roster_fingerprint == members.roster.fingerprint())
}
