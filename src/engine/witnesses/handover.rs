//! A witness that leaves hands over the writes that it has confirmed: their author may have died unnoticed.
//!
//! It asks staying members in the name of each author, as if it passed a query on. Witnesses of all releases answer
//! that when they hold the writes, and pull from the sender if the query comes again.

use std::collections::BTreeMap;

use rand::seq::SliceRandom;

use super::knowledge::first_pause;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::ClusterState;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::protocol::witness::{QueryId, WitnessQuery};
use crate::id::ReplicaId;
use crate::time::Instant;

/// So many members are asked at a time for the writes of one author.
const RECIPIENTS_PER_QUERY: usize = 3;

/// Marks the number of such a query. The other bits are the number of the writes.
const HANDOVER_BIT: u64 = 1 << 63;

/// The writes that this node has confirmed, and that no other witness is known to hold.
#[derive(Debug, Default)]
pub(super) struct ConfirmedWrites {
    by_author: BTreeMap<ReplicaId, u64>,
    /// When to ask again, once the handover has begun.
    ask_at: Option<Instant>,
}

pub(super) fn is_handover(id: QueryId) -> bool {
    id.number & HANDOVER_BIT != 0
}

impl ConfirmedWrites {
    pub(super) fn note(&mut self, net: &NetContext<'_>, author: ReplicaId, writes: u64) {
        if !self.by_author.contains_key(&author) {
            self.by_author.retain(|author, _| net.members.roster.get(*author).is_some());
        }
        let confirmed = self.by_author.entry(author).or_default();
        *confirmed = writes.max(*confirmed);
    }

    /// Whether this node leaves further copies of this author to the members that stay. Else it would never be done.
    pub(super) fn refuses(&self, cx: &Context, cluster: ClusterState<'_>, author: ReplicaId) -> bool {
        self.ask_at.is_some() && recipients(cx, cluster, author).next().is_some()
    }

    pub(super) fn authors(&self) -> impl Iterator<Item = ReplicaId> {
        self.by_author.keys().copied()
    }

    pub(super) fn on_answer(&mut self, id: QueryId) {
        if self.by_author.get(&id.asker).is_some_and(|writes| *writes <= id.number & !HANDOVER_BIT) {
            self.by_author.remove(&id.asker);
        }
    }

    /// Asks, if that is due. Returns whether nothing is left that a staying member could take.
    pub(super) fn hand_over(&mut self, net: &mut NetContext<'_>, cluster: ClusterState<'_>) -> bool {
        let now = net.cx.now.instant;
        // The writes of an author that the context has forgotten were on all members.
        self.by_author.retain(|author, writes| net.cx.store.contiguous_seq(*author) >= *writes);
        if self.ask_at.is_none_or(|at| at <= now) {
            self.ask_at = Some(now + first_pause(net.cx));
            for (&author, &writes) in &self.by_author {
                let mut recipients: Vec<_> = recipients(net.cx, cluster, author).collect();
                recipients.shuffle(&mut net.cx.random);
                for witness in recipients.into_iter().take(RECIPIENTS_PER_QUERY) {
                    let id = QueryId { asker: author, witness, number: HANDOVER_BIT | writes };
                    let query = WitnessQuery { id, writes, terms: Vec::new(), absent: None };
                    net.send_to_member(witness, &DatagramMessage::WitnessQuery(Box::new(query)));
                }
            }
        }
        self.by_author.keys().all(|author| recipients(net.cx, cluster, *author).next().is_none())
    }
}

fn recipients(cx: &Context, cluster: ClusterState<'_>, author: ReplicaId) -> impl Iterator<Item = ReplicaId> {
    let others = cluster.view.members().filter(move |member| *member != cx.own_id && *member != author);
    others.filter(move |member| !cluster.system.is_member_leaving(*member))
}
