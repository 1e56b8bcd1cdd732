//! How often, and how soon, this node passes on what it learns of other members.
//!
//! In SWIM, each member repeats each piece of news in several datagrams to random members, and that is how it reaches
//! all. In a large cluster, all members learn of a joining node directly from its contact node. Then gossip is only for
//! members that missed that:
//!
//! ```text
//!   a joining node sends a datagram here ─▶ its record goes along with probes and answers, as often as usual
//!   a member sends its record ────────▶ the record goes along with the next probe or answer, once
//!   all other news ───────────────────▶ datagrams of gossip, until it was repeated often enough
//! ```
//!
//! Without these rules, a join costs each member of a cluster of 100 nine datagrams of gossip.

use foca::{Member, State};

use super::Swim;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord, SwimState};
use crate::time::Instant;
use crate::wire;

/// Whether there is news to gossip about.
#[derive(Debug, Default)]
pub(super) struct PendingGossipTracker {
    /// Whether all members learn of joining nodes directly.
    pub(super) has_direct_joins: bool,
    /// Whether the records that are being applied cause no gossip.
    pub(super) is_suppressed: bool,
    /// Whether any other record waits to be passed on.
    has_news: bool,
}

impl PendingGossipTracker {
    /// `applied`: whether `foca` applied records that are news. `waiting`: the length of its backlog of updates.
    /// Returns whether to gossip.
    pub(super) fn update(&mut self, applied: bool, waiting: usize) -> bool {
        self.has_news = waiting > 0 && (self.has_news || (applied && !self.is_suppressed));
        self.has_news
    }
}

impl Swim {
    /// Sets whether all members learn of joining nodes directly from their contact nodes.
    pub fn set_contact_nodes_announce_joins(&mut self, is_direct: bool) {
        self.gossip_gate.has_direct_joins = is_direct;
    }

    /// Ends the rounds of gossip. What was not repeated often enough still goes along with probes and answers.
    pub fn stop_gossip_rounds(&mut self) {
        self.gossip_gate.has_news = false;
    }

    /// Whether a record that `foca` applied is the first of a node that has a contact node, or will soon have one. A
    /// member that returns, or that was found Down, has none.
    pub(super) fn is_announced_by_contact_node(&self, member: &Member<Identity>) -> bool {
        self.gossip_gate.has_direct_joins
            && member.state() == State::Alive
            && member.id().renewal == 0
            && self.members.by_address(member.id().address).is_none()
    }

    /// Applies records that all other members receive, too. A record of a member that is not alive is repeated as often
    /// as usual: the roles of that member wait for it.
    pub(super) fn apply_without_gossip(&mut self, now: Instant, sender: ReplicaId, mut records: Vec<MemberRecord>) {
        let own = self.identity().address;
        let is_known = |record: &mut MemberRecord| record.state == SwimState::Alive && record.identity.address != own;
        let known: Vec<MemberRecord> = records.extract_if(.., is_known).collect();
        if !known.is_empty() {
            let usual = self.runtime.timing.transmissions;
            self.set_max_transmissions(1);
            self.gossip_gate.is_suppressed = true;
            self.apply_records_from(now, Some(sender), known);
            self.gossip_gate.is_suppressed = false;
            self.set_max_transmissions(usual);
        }
        if !records.is_empty() {
            self.apply_records_from(now, Some(sender), records);
        }
    }

    /// Sets how many datagrams carry each piece of news that is applied from now on.
    fn set_max_transmissions(&mut self, transmissions: u8) {
        let mut config = self.runtime.timing.to_foca_config(wire::MAX_PADDED_BODY_BYTES);
        config.max_transmissions = transmissions.try_into().unwrap_or(config.max_transmissions);
        let taken = self.foca.set_config(config);
        debug_assert!(taken.is_ok(), "only other probe periods are refused: {taken:?}");
    }
}
