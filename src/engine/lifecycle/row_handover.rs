//! [`RowHandover`]: a leaving node makes sure that staying members hold the rows that other nodes wrote.
//!
//! Digests acknowledge only the writes of the asking node. These answers of a staying member show that it holds those
//! of another author:
//!
//! ```text
//!   any answer                                       its own writes
//!   an answer with an equal hash of the context      the writes of the roster, or those of departed authors
//!   an answer after an equal digest                  the writes that this node knew at that digest
//!   an answer after a pull, which an offer causes    the writes in the context that the pull began with
//! ```
//!
//! A member that begins to leave after such an answer hands these writes over in turn. Only questions since the start
//! of the leave count, so two nodes never rely on each other.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::crdt::{CausalContext, Dot};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{DatagramMessage, StreamPurpose};
use crate::engine::replication::Replication;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The first answers usually show all that is needed, and cost less than a session.
const FIRST_OFFER_DELAY: Duration = Duration::from_millis(20);
/// The pause between two offers, which go to the staying members in turn.
const OFFER_INTERVAL: Duration = Duration::from_millis(60);

#[derive(Debug)]
pub(super) struct RowHandover {
    /// When the leave began.
    since: Instant,
    /// The writes that this node knew when the handover began. An author is dropped once all of its writes are held.
    awaited: CausalContext,
    /// What staying members have shown in their pulls and earlier digests.
    received: CausalContext,
    has_staying_member: bool,
    /// The Down members that this node has tried to connect to, and whether their hosts refused that.
    probed: BTreeMap<ReplicaId, bool>,
    offer_at: Instant,
    offers: usize,
}

impl RowHandover {
    pub(super) fn new(cx: &Context, since: Instant) -> Self {
        let is_needed = cx.has_joined_or_founded_cluster() && !is_broken(Rule::OnlyOwnRowsHandedOver);
        let mut awaited = if is_needed { cx.store.context_of_row_authors() } else { CausalContext::new() };
        awaited.remove_replica(cx.own_id);
        let offer_at = cx.now.instant + FIRST_OFFER_DELAY;
        Self {
            since,
            awaited,
            received: CausalContext::new(),
            has_staying_member: false,
            probed: BTreeMap::new(),
            offer_at,
            offers: 0,
        }
    }

    /// Takes the latest answers, and offers the rows if that is due. Returns whether staying members hold all of them.
    pub(super) fn advance(&mut self, net: &mut NetContext<'_>, replication: &mut Replication) -> bool {
        if self.awaited.is_empty() {
            return true;
        }
        let is_staying = |peer: &ReplicaId| replication.peers.writes_acked_by(*peer, self.since).flatten().is_some();
        let staying: Vec<_> = net.members.live_roster_peers().iter().copied().filter(is_staying).collect();
        for peer in &staying {
            self.take_answer(net.cx, net.members, replication, *peer);
        }
        if !self.awaited.is_empty() && !staying.is_empty() && net.cx.now.instant >= self.offer_at {
            // No member knows this dot, so also one that has all rows pulls.
            let offer = DatagramMessage::RowOffer(vec![Dot { replica: net.cx.own_id, seq: u64::MAX }]);
            net.send_to_member(staying[self.offers % staying.len()], &offer);
            self.offers += 1;
            self.offer_at = net.cx.now.instant + OFFER_INTERVAL;
        }
        self.awaited.is_empty()
    }

    fn take_answer(&mut self, cx: &Context, members: &Members, replication: &mut Replication, peer: ReplicaId) {
        self.has_staying_member = true;
        self.awaited.remove_replica(peer);
        let agreed = replication.peers.agreed_contexts.take(peer);
        let pulled_with = replication.peers.take_context_before_last_answer(peer);
        for context in [agreed.as_deref(), pulled_with.as_ref()].into_iter().flatten() {
            self.received.join(context);
            let (awaited, received) = (&mut self.awaited, &self.received);
            let is_held = |author: &ReplicaId| awaited.of_replica(*author).is_subset_ignoring(received, &[]);
            let held: Vec<_> = awaited.replicas().filter(is_held).collect();
            held.into_iter().for_each(|author| _ = awaited.remove_replica(author));
        }
        let Some((_, answer)) = replication.peers.get(peer).and_then(|peer| peer.last_answer.as_ref()) else { return };
        let (own, theirs) = (cx.store.digest(), answer.digest);
        let is_held = |author: &ReplicaId| {
            if members.roster.is_admitted(*author) {
                own.context == theirs.context
            } else {
                own.departed == theirs.departed
            }
        };
        let held: Vec<_> = self.awaited.replicas().filter(is_held).collect();
        held.into_iter().for_each(|author| _ = self.awaited.remove_replica(author));
    }

    /// The context of this node, without the writes of other authors that may be lost when it goes now.
    pub(super) fn writes_held_elsewhere(
        &self,
        cx: &Context,
        members: &Members,
        replication: &Replication,
    ) -> CausalContext {
        let mut received = self.received.clone();
        // Without any answer, this node may be the one that is cut off. Then it goes by what it knew before.
        for member in self.members_that_may_stay(cx, members, replication).filter(|_| !self.has_staying_member) {
            if let Some(context) = replication.peers.agreed_contexts.get(member) {
                received.join(context);
            }
        }
        let holds_own_rows = |author: ReplicaId| {
            let is_live = members.live_roster_peers().contains(&author);
            members.roster.is_admitted(author)
                && self.may_stay(members, replication, author)
                && (is_live || !self.has_staying_member)
        };
        let mut held = cx.store.context();
        for author in self.awaited.replicas().filter(|author| !holds_own_rows(*author)) {
            let (last_awaited, last_known) = (self.awaited.highest_seq(author), held.highest_seq(author));
            held.remove_replica(author);
            held.join(&received.of_replica(author));
            // These came later, so no node relies on this copy.
            if last_known > last_awaited {
                held.add_range(author, last_awaited + 1, last_known);
            }
        }
        held
    }

    /// The end of a process is proved by two watchers. If all others were killed at once, this node has to look itself.
    pub(super) fn probe_down_members(&mut self, net: &mut NetContext<'_>) {
        if self.has_staying_member || net.members.down_or_unknown_roster_peers().is_empty() {
            return;
        }
        let is_new = |member: &ReplicaId| {
            net.cx.counts_member(*member)
                && !net.members.known_dead.contains(member)
                && !self.probed.contains_key(member)
        };
        let down: Vec<_> = net.members.down_or_unknown_roster_peers().iter().copied().filter(is_new).collect();
        for member in down {
            self.probed.insert(member, false);
            if let Some(address) = net.members.address_of(member) {
                net.open_stream(member, address, StreamPurpose::LivenessProbe);
            }
        }
    }

    pub(super) fn on_connection_refused(&mut self, member: ReplicaId) {
        self.probed.entry(member).and_modify(|is_refused| *is_refused = true);
    }

    /// The other members, live or Down, that are not known to have ended or to leave.
    pub(super) fn members_that_may_stay<'a>(
        &'a self,
        cx: &'a Context,
        members: &'a Members,
        replication: &'a Replication,
    ) -> impl Iterator<Item = ReplicaId> + 'a {
        members
            .counted_members(cx)
            .filter(|member| *member != cx.own_id && self.may_stay(members, replication, *member))
    }

    fn may_stay(&self, members: &Members, replication: &Replication, member: ReplicaId) -> bool {
        let has_ended = members.known_dead.contains(&member) || self.probed.get(&member) == Some(&true);
        let is_leaving = members.leavers.contains_key(&member)
            || replication.peers.writes_acked_by(member, Instant::ZERO) == Some(None);
        !has_ended && !is_leaving
    }
}
