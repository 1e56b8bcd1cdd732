//! Tokens that only members know, so that an announcement of joining nodes cannot be forged, and needs no pings.
//!
//! ```text
//!   member                                                     contact node
//!          ◀─────────────────── joining nodes, with its token ────  unknown token: the member pings each
//!     query, with a nonce ───────────────────────────────────▶
//!          ◀─────────────────── the token, and the nonce ─────  sent only to the listed address of a member
//!          ◀─────────────────── joining nodes, with that token ───  listed at once: the contact node has validated them
//! ```
//!
//! This trusts a member no more than its member list on a stream is trusted. A token is no row, since those can be
//! forged. A joining node asks its contact node at once, and later uses that token itself, so a cluster has few.

use std::time::Duration;

use rand::RngExt;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::transport::Transport;
use crate::id::ReplicaId;
use crate::time::Instant;

/// Maximum number of known tokens. Each island brings at least one. A joining node with an unknown token is pinged.
const MAX_TOKENS: usize = 16;

/// How long a query waits for its answer. No other is sent meanwhile.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(in crate::engine) struct AdmissionTokens {
    /// This node uses the first.
    known: Vec<u64>,
    query: Option<TokenQuery>,
}

#[derive(Clone, Copy, Debug)]
struct TokenQuery {
    member: ReplicaId,
    nonce: u64,
    sent_at: Instant,
}

impl AdmissionTokens {
    pub(in crate::engine) fn is_known(&self, token: u64) -> bool {
        self.known.contains(&token)
    }

    /// The token for the announcements of this node; `None` while its first one is on the way.
    pub(in crate::engine) fn for_announcement(&mut self, cx: &mut Context) -> Option<u64> {
        if self.known.is_empty() && self.is_querying(cx.now.instant) {
            return None;
        }
        Some(self.own(cx))
    }

    fn own(&mut self, cx: &mut Context) -> u64 {
        if self.known.is_empty() {
            self.known.push(cx.random.random());
        }
        self.known[0]
    }

    fn is_querying(&self, now: Instant) -> bool {
        self.query.is_some_and(|query| now.since(query.sent_at) < QUERY_TIMEOUT)
    }

    pub(in crate::engine) fn on_answer(&mut self, cx: &mut Context, sender: ReplicaId, nonce: u64, token: u64) {
        if self.query.take_if(|query| query.member == sender && query.nonce == nonce).is_none() {
            cx.stats.late += 1;
        } else if !self.is_known(token) {
            if self.known.len() == MAX_TOKENS {
                // Index 0 is this node's token.
                self.known.remove(1);
            }
            self.known.push(token);
        }
    }
}

impl Transport {
    /// Asks a member for its token, unless another query is open.
    pub(in crate::engine) fn request_admission_token(
        &mut self,
        cx: &mut Context,
        members: &Members,
        member: ReplicaId,
    ) {
        if !self.admission_tokens.is_querying(cx.now.instant) {
            let nonce = cx.random.random();
            self.admission_tokens.query = Some(TokenQuery { member, nonce, sent_at: cx.now.instant });
            self.send_to_member(cx, members, member, &DatagramMessage::TokenQuery { nonce });
        }
    }

    /// The answer goes to the member's own address, wherever the query came from.
    pub(in crate::engine) fn on_token_query(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: ReplicaId,
        nonce: u64,
    ) {
        // Any process may listen at the address of a member that is Down.
        if members.is_live_replica(sender) {
            let token = self.admission_tokens.own(cx);
            self.send_to_member(cx, members, sender, &DatagramMessage::TokenAnswer { nonce, token });
        }
    }
}
