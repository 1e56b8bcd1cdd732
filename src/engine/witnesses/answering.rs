//! The side of the witness: it holds each query until it can answer.

use std::collections::VecDeque;
use std::time::Duration;

use super::handover::{ConfirmedWrites, is_handover};
use super::knowledge::{absent_writes, first_pause, is_superseded};
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::ClusterState;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::protocol::witness::{GuardedReply, SeqRange, WitnessAnswer, WitnessQuery};
use crate::engine::replication::Replication;
use crate::engine::{MessageEvent, Output};
use crate::id::ReplicaId;
use crate::replication::RepairKind;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// Beyond this number, the oldest query is dropped. Its asker repeats it.
const MAX_HELD_QUERIES: usize = 256;
/// The same after this time.
const MAX_HOLD_TIME: Duration = Duration::from_secs(5);

/// The queries that this node has not answered yet, oldest first.
#[derive(Debug, Default)]
pub(super) struct HeldQueries(VecDeque<HeldQuery>);

#[derive(Debug)]
struct HeldQuery {
    query: WitnessQuery,
    /// Set if the asker wants a [confirmation](super::confirmations) of these writes.
    ranges: Option<Vec<SeqRange>>,
    replies: Vec<GuardedReply>,
    /// The asker, or the member that passed the query on.
    sender: ReplicaId,
    since: Instant,
}

/// What this node may answer.
#[derive(Clone, Copy)]
pub(super) struct Readiness {
    pub(super) has_caught_up: bool,
    pub(super) awaits_disks: bool,
    /// Whether the disk of this node is about to list a joining node.
    pub(super) lacks_listing: bool,
}

impl HeldQueries {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_query_for_copy(&self) -> bool {
        self.0.iter().any(|held| held.query.absent.is_none() && held.ranges.is_none())
    }

    /// Those of takeovers and fetches.
    pub(super) fn has_query_for_report(&self) -> bool {
        self.0.iter().any(|held| held.query.absent.is_some())
    }

    pub(super) fn has_query_for_takeover(&self) -> bool {
        self.0.iter().any(HeldQuery::is_takeover)
    }

    /// A query that comes again shows that its rows are overdue, so they are pulled.
    pub(super) fn add(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
        sender: ReplicaId,
        query: WitnessQuery,
        ranges: Option<Vec<SeqRange>>,
        replies: Vec<GuardedReply>,
    ) {
        let now = net.cx.now.instant;
        let Some(held) = self.0.iter_mut().find(|held| held.query.id == query.id) else {
            if self.0.len() == MAX_HELD_QUERIES {
                self.0.pop_front();
            }
            return self.0.push_back(HeldQuery { query, ranges, replies, sender, since: now });
        };
        *held = HeldQuery { query, ranges, replies, sender, since: held.since };
        if now.since(held.since) >= first_pause(net.cx) && !held.are_writes_here(net.cx) {
            replication.pull_from(net, sender, RepairKind::Rows);
        }
    }

    pub(super) fn answer(
        &mut self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
        readiness: Readiness,
        confirmed: &mut ConfirmedWrites,
    ) {
        self.0.retain(|held| {
            if is_broken(Rule::GuardedReplyBeforeCopy) {
                held.release_replies(net, &held.superseded_terms(cluster));
            }
            let is_refused = held.query.absent.is_none() && confirmed.refuses(net.cx, cluster, held.query.id.asker);
            if (is_refused && held.ranges.is_none()) || !held.can_be_answered(net, cluster, readiness) {
                return net.cx.now.instant.since(held.since) < MAX_HOLD_TIME;
            }
            let is_refused = is_refused || held.may_have_successor(cluster);
            held.answer(net, cluster, replication, if is_refused { vec![0] } else { held.superseded_terms(cluster) });
            if held.query.absent.is_none() && !is_refused {
                confirmed.note(net, held.query.id.asker, held.confirmed_writes(net.cx));
            }
            false
        });
    }
}

impl HeldQuery {
    fn is_takeover(&self) -> bool {
        self.query.absent.is_some() && !self.query.terms.is_empty()
    }

    fn are_writes_here(&self, cx: &Context) -> bool {
        match &self.ranges {
            Some(ranges) => cx.store.knows_ranges(self.query.id.asker, ranges),
            None => cx.store.contiguous_seq(self.query.id.asker) >= self.query.writes,
        }
    }

    /// How many of the asker's first writes a leave must hand over. Those after a gap go with all other rows.
    fn confirmed_writes(&self, cx: &Context) -> u64 {
        match self.ranges.iter().flatten().last() {
            Some((_, last)) => cx.store.contiguous_seq(self.query.id.asker).min(*last),
            None => self.query.writes,
        }
    }

    /// The successor of a server fetches before it has a token, from members whose views lack the asker.
    fn may_have_successor(&self, cluster: ClusterState<'_>) -> bool {
        self.ranges.is_some() && !self.query.terms.is_empty() && !cluster.view.contains(self.query.id.asker)
    }

    fn can_be_answered(&self, net: &NetContext<'_>, cluster: ClusterState<'_>, readiness: Readiness) -> bool {
        let query = &self.query;
        if !net.cx.is_ready() || net.cx.has_announced_own_departure() {
            return false;
        }
        let holds_writes = self.are_writes_here(net.cx);
        if self.ranges.is_some() {
            return holds_writes;
        }
        if is_handover(query.id) {
            return holds_writes && !net.cx.is_leaving();
        }
        if query.absent.is_none() {
            return holds_writes && (readiness.has_caught_up || is_broken(Rule::NewWitnessConfirms));
        }
        let waits_for_disk = readiness.lacks_listing || (self.is_takeover() && readiness.awaits_disks);
        (holds_writes || self.holds_promised_rows(cluster) || is_broken(Rule::ReportBeforePromise)) && !waits_for_disk
    }

    /// Of the asker's writes, a report needs only the rows of its tokens, and that of its disk. The others may take
    /// long over a thin link.
    fn holds_promised_rows(&self, cluster: ClusterState<'_>) -> bool {
        let tokens = cluster.system.stored_fencing_tokens();
        let mut disks = cluster.system.listed_disks().values();
        self.query.terms.iter().all(|term| tokens.contains(&term.role, term.token))
            && (!cluster.voters.disks().is_own_disk_listable() || disks.any(|disk| disk.writer == self.query.id.asker))
    }

    fn superseded_terms(&self, cluster: ClusterState<'_>) -> Vec<u8> {
        let mut superseded = Vec::new();
        for (position, term) in (0..=u8::MAX).zip(&self.query.terms) {
            if is_superseded(cluster, term) {
                superseded.push(position);
            }
        }
        superseded
    }

    fn release_replies(&self, net: &mut NetContext<'_>, superseded: &[u8]) {
        for reply in &self.replies {
            if !superseded.contains(&reply.term) || is_broken(Rule::CallerIgnoresToken) {
                let event = MessageEvent::GuardedReply { from: self.query.id.asker, bytes: reply.bytes.clone() };
                net.cx.outputs.push_back(Output::Messaging(event));
            }
        }
    }

    fn answer(
        &self,
        net: &mut NetContext<'_>,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
        superseded: Vec<u8>,
    ) {
        let query = &self.query;
        self.release_replies(net, &superseded);
        let absent = query.absent.map(|_| absent_writes(net.cx, cluster));
        if let (Some(ours), Some(theirs)) = (absent, query.absent)
            && ours.view == theirs.view
            && ours.hash != theirs.hash
        {
            replication.pull_from(net, self.sender, RepairKind::Rows);
        }
        let answer =
            WitnessAnswer { id: query.id, superseded, writes: net.cx.store.contiguous_seq(net.cx.own_id), absent };
        net.send_to_member(self.sender, &DatagramMessage::WitnessAnswer(Box::new(answer)));
    }
}
