//! The requests that wait for one round, and the replies to calls that wait with them.
//!
//! ```text
//!   caller's node                    host
//!     call ─────────────────────────▶ saves
//!     holds the row ◀──────────────── row, and the query with the guarded reply
//!     releases the reply; answer ───▶ granted
//! ```
//!
//! A *guarded reply* saves a round trip. It is as safe as an ordinary one, because of three checks: the host knows no
//! higher token after its write, and the caller's node holds the version and knows no higher token either. A datagram
//! may be lost, so the host sends an ordinary reply at the grant, unless that node has answered the first query.

use crate::engine::context::Context;
use crate::engine::protocol::witness::GuardedReply;
use crate::engine::{AppMessage, PendingReply, REPLY_SEND_TIMEOUT, Reply, RequestId, Term, Verdict};
use crate::id::ReplicaId;
use crate::wire::{self, MAX_DATAGRAM_BODY_BYTES};

/// The room for terms and replies in a datagram, beside the other fields of a query.
pub(super) const QUERY_ROOM_BYTES: usize = MAX_DATAGRAM_BODY_BYTES - 80;
/// The position of the term, and the length.
pub(super) const REPLY_OVERHEAD_BYTES: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Each stands once, however many entities of its shard have saved.
    terms: Vec<Term>,
    term_bytes: usize,
    open: Vec<OpenRequest>,
}

#[derive(Debug)]
struct OpenRequest {
    id: RequestId,
    /// The position of its term.
    term: u8,
    replies: Vec<PendingReply>,
    /// The replies that the last query has carried.
    guarded: Vec<PendingReply>,
}

impl Requests {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn terms(&self) -> &[Term] {
        &self.terms
    }

    pub(super) fn has_room_for(&self, term: &Term) -> bool {
        self.term_bytes + wire::encoded_len(term) <= QUERY_ROOM_BYTES || self.terms.contains(term)
    }

    pub(super) fn add(&mut self, id: RequestId, term: Term, replies: Vec<PendingReply>) {
        let position = self.terms.iter().position(|known| *known == term).unwrap_or(self.terms.len());
        if position == self.terms.len() {
            self.term_bytes += wire::encoded_len(&term);
            self.terms.push(term);
        }
        // A datagram has room for fewer terms than that.
        let term = u8::try_from(position).unwrap_or(u8::MAX);
        self.open.push(OpenRequest { id, term, replies, guarded: Vec::new() });
    }

    pub(super) fn cancel(&mut self, id: RequestId) {
        self.open.retain(|request| request.id != id);
    }

    /// Ends the requests whose terms are over. `is_over` gets a term and its position.
    pub(super) fn supersede(&mut self, cx: &mut Context, is_over: impl Fn(u8, &Term) -> bool) {
        for (position, term) in (0..=u8::MAX).zip(&self.terms) {
            if is_over(position, term) {
                for request in self.open.extract_if(.., |request| request.term == position) {
                    cx.reply_to_command(request.id, Reply::Verdict(Verdict::Superseded));
                }
            }
        }
    }

    /// The replies to this node, as far as they fit into a query.
    pub(super) fn guard_replies_to(&mut self, caller: ReplicaId) -> Vec<GuardedReply> {
        let mut used = self.term_bytes;
        let mut reserve_room = |reply: &mut PendingReply| {
            let needed = used + reply.bytes.len() + REPLY_OVERHEAD_BYTES;
            let is_carried = reply.to == caller && needed <= QUERY_ROOM_BYTES;
            if is_carried {
                used = needed;
            }
            is_carried
        };
        let mut carried = Vec::new();
        for request in &mut self.open {
            for reply in request.replies.extract_if(.., &mut reserve_room) {
                carried.push(GuardedReply { term: request.term, bytes: reply.bytes.clone() });
                request.guarded.push(reply);
            }
        }
        carried
    }

    /// After a second query, an answer no longer shows that the first one has arrived.
    pub(super) fn unguard_replies(&mut self) {
        for request in &mut self.open {
            request.replies.append(&mut request.guarded);
        }
    }

    pub(super) fn drop_replies_released_by(&mut self, witness: ReplicaId) {
        for request in &mut self.open {
            request.guarded.retain(|reply| reply.to != witness);
        }
    }

    /// Ends all requests. After a grant, `confirmed` gets the replies that their callers may lack.
    pub(super) fn finish(&mut self, cx: &mut Context, verdict: Verdict, confirmed: &mut Vec<AppMessage>) {
        let until = Some(cx.now.instant + REPLY_SEND_TIMEOUT);
        for request in self.open.drain(..) {
            cx.reply_to_command(request.id, Reply::Verdict(verdict));
            if matches!(verdict, Verdict::Granted(_)) {
                for PendingReply { to, bytes } in request.replies.into_iter().chain(request.guarded) {
                    confirmed.push(AppMessage { number: 0, to, until, bytes });
                }
            }
        }
    }
}
