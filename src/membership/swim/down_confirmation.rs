//! Decides whether a Down record from another member (a *down report*) is applied at once, or confirmed by a ping
//! first.
//!
//! In SWIM a Down record overrides every other state of its subject (Das, Gupta, Motivala, "SWIM", 2002, section 4.2).
//! A node that was cut off holds all other members as Down. When it returns, it sends that in its gossip, in pushed
//! records, and when member lists are exchanged. If these records were applied as they are, healthy members would hold
//! each other as Down. The same happens with the report of a member that is cut off from the subject but not from this
//! node.
//!
//! ```text
//!   found Down here, or not heard of ──▶ away ── list exchange without contradicting Down records ──▶ not away
//!
//!   Down(subject), the subject is held as Alive:
//!     from a member that is away ─┬─ the subject was heard since that member went away ──▶ refuted
//!                                 └─ otherwise ──▶ pinged ─┬─ it sends anything within the probe timeout ──▶ refuted
//!                                                          └─ it is silent ──▶ suspected, as after a failed probe
//!     from another member ─┬─ the subject was suspected, pinged for that, and silent ──▶ Down at once
//!                          ├─ proved by watchers ──▶ Down after a short check, see `death_proofs`
//!                          └─ otherwise ──▶ pinged ─┬─ it sends anything within the probe timeout ──▶ refuted
//!                                                   └─ it is silent ──▶ Down
//! ```
//!
//! A record of a later process at the address of a live member says that the live member is gone. It is
//! checked too: the process at that address is pinged, and answers for itself. Only the record that the contact node of
//! the later process pushes is applied at once.
//!
//! Crashes are still detected as fast as without these rules. If a host fails silently, all members learn of the
//! suspicion before it is found Down, and each of them pings the suspect shortly before its time to refute is over.
//! The rules only stop reports of members that hear neither the subject nor its refutation, when these reports reach
//! members that do.
//!
//! A member whose list contained such a report stays marked as away, because it may repeat the report in a datagram
//! that is already queued. The mark is removed when that member has learned the subject's renewed identity. The next
//! list exchange, or equal fingerprints of the lists, shows that.

use std::collections::BTreeMap;

use foca::Header;

use super::{Swim, SwimOutput};
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberChange, MemberRecord, SwimDatagram, SwimState, SwimTiming, raw_datagrams};
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// When each member was heard, since when members were away, and which down reports are being checked.
#[derive(Debug, Default)]
pub(super) struct DownReportVerifier {
    last_heard: BTreeMap<ReplicaId, Instant>,
    away_since: BTreeMap<ReplicaId, Instant>,
    /// Members that are suspected and were not heard since.
    suspected: BTreeMap<ReplicaId, Suspicion>,
    /// Members that were reported as Down and are being pinged.
    checks: BTreeMap<ReplicaId, DownReportCheck>,
}

/// A suspected member, no matter which member suspects it.
#[derive(Debug)]
struct Suspicion {
    since: Instant,
    /// When the suspect is pinged next.
    next_ping_at: Option<Instant>,
    /// When the suspect was pinged first.
    first_pinged_at: Option<Instant>,
}

impl Suspicion {
    fn new(since: Instant, timing: &SwimTiming) -> Self {
        Self {
            since,
            next_ping_at: Some(since + timing.suspicion.saturating_sub(timing.probe_timeout * 2)),
            first_pinged_at: None,
        }
    }
}

/// The check of a down report: its subject has to answer a ping.
#[derive(Debug)]
struct DownReportCheck {
    /// When the subject is pinged again, or the check ends.
    due: Instant,
    /// Whether the second ping was sent. The first one or its ack may be lost.
    pinged_twice: bool,
    /// What happens without an answer: the member is Down if true, and suspected if false.
    is_down_if_silent: bool,
}

/// How much the Down records of a member count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DownReporterTrust {
    /// The member was away since then.
    Away(Instant),
    /// The member was not away. It passes on gossip, or the results of its own probes.
    Trusted,
}

impl DownReportVerifier {
    /// A member has shown that it is alive.
    pub(super) fn mark_alive(&mut self, now: Instant, replica: ReplicaId) {
        self.last_heard.insert(replica, now);
        self.suspected.remove(&replica);
        self.checks.remove(&replica);
    }

    /// Updates the state after changes in the member list.
    pub(super) fn on_member_changes(&mut self, now: Instant, timing: &SwimTiming, changes: &[MemberChange]) {
        for change in changes {
            match change {
                MemberChange::Down { identity, .. } => {
                    self.away_since.entry(identity.replica).or_insert(now);
                    self.suspected.remove(&identity.replica);
                }
                MemberChange::Suspected(identity) => {
                    self.suspected.insert(identity.replica, Suspicion::new(now, timing));
                }
                MemberChange::Refuted(identity) => drop(self.suspected.remove(&identity.replica)),
                // The member learned of the report, and came back before this node pinged it. Or the report was about
                // an address at which it is not.
                MemberChange::Renewed(identity) | MemberChange::Moved(identity) => {
                    self.suspected.remove(&identity.replica);
                    self.checks.remove(&identity.replica);
                }
                MemberChange::Replaced { old, .. } => self.forget(old.replica),
                _ => {}
            }
        }
    }

    /// Postpones the pings of suspects, if `timing` gives them more time to refute.
    pub(super) fn extend_suspicions(&mut self, timing: &SwimTiming) {
        for suspicion in self.suspected.values_mut().filter(|suspicion| suspicion.first_pinged_at.is_none()) {
            suspicion.next_ping_at = suspicion.next_ping_at.max(Suspicion::new(suspicion.since, timing).next_ping_at);
        }
    }

    /// A process is gone permanently.
    pub(super) fn forget(&mut self, replica: ReplicaId) {
        self.last_heard.remove(&replica);
        self.away_since.remove(&replica);
        self.suspected.remove(&replica);
        self.checks.remove(&replica);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let asked = self.suspected.values().filter_map(|suspicion| suspicion.next_ping_at);
        self.checks.values().map(|check| check.due).chain(asked).min()
    }
}

impl Swim {
    /// Records that a member sent something, of any kind.
    pub fn record_heard_from(&mut self, now: Instant, replica: ReplicaId) {
        self.down_confirmation.mark_alive(now, replica);
    }

    /// When this node last received anything from a member.
    pub fn last_heard_from(&self, replica: ReplicaId) -> Option<Instant> {
        self.down_confirmation.last_heard.get(&replica).copied()
    }

    /// Marks a member of the cluster as away, because this node has not heard of it for some time, or never.
    pub fn mark_member_long_unheard(&mut self, now: Instant, replica: ReplicaId) {
        self.down_confirmation.away_since.entry(replica).or_insert(now);
    }

    /// Forgets the processes that are neither in the member list nor `known` otherwise.
    pub fn forget_unknown_replicas(&mut self, known: impl Fn(ReplicaId) -> bool) {
        let members = &self.members;
        let stays = |replica: &ReplicaId| members.by_replica_id(*replica).is_some() || known(*replica);
        // This bounds the memory. In a cluster at rest it finds nothing, and would read every member each time.
        if self.down_confirmation.last_heard.len() > members.len() {
            self.down_confirmation.last_heard.retain(|replica, _| stays(replica));
        }
        self.down_confirmation.away_since.retain(|replica, _| stays(replica));
    }

    /// The number of remembered contacts and absences.
    #[cfg(test)]
    pub(in crate::membership) fn last_heard_entry_count(&self) -> usize {
        self.down_confirmation.last_heard.len() + self.down_confirmation.away_since.len()
    }

    /// Applies records that a member pushed. They are proved, so they need no check, unless the member was
    /// away. `reaches_all`: the member sent it to all others, too. Returns the applied records.
    pub fn apply_pushed_records(
        &mut self,
        now: Instant,
        from: ReplicaId,
        mut records: Vec<MemberRecord>,
        reaches_all: bool,
    ) -> Vec<MemberRecord> {
        self.runtime.now = now;
        if matches!(self.reporter_trust(from), DownReporterTrust::Away(_)) {
            self.filter_unconfirmed_records(from, &mut records);
        }
        if reaches_all {
            self.apply_without_gossip(now, from, records.clone());
        } else {
            self.apply_records_from(now, Some(from), records.clone());
        }
        records
    }

    /// Applies the result of a list exchange: the records of the other member, or `None`
    /// if the fingerprints were equal.
    pub fn on_push_pull(&mut self, now: Instant, with: ReplicaId, records: Option<Vec<MemberRecord>>) {
        let records = self.filter_push_pull_records(now, with, records);
        if !records.is_empty() {
            self.apply_records_from(now, Some(with), records);
        }
    }

    /// Applies the list of the contact node at a node that joins. The other members know these records, so they cause
    /// no gossip.
    pub fn on_join_push_pull(&mut self, now: Instant, contact_node: ReplicaId, records: Option<Vec<MemberRecord>>) {
        let records = self.filter_push_pull_records(now, contact_node, records);
        if !records.is_empty() {
            self.apply_without_gossip(now, contact_node, records);
        }
    }

    fn filter_push_pull_records(
        &mut self,
        now: Instant,
        with: ReplicaId,
        records: Option<Vec<MemberRecord>>,
    ) -> Vec<MemberRecord> {
        self.runtime.now = now;
        let mut records = records.unwrap_or_default();
        if !self.filter_unconfirmed_records(with, &mut records) {
            self.down_confirmation.away_since.remove(&with);
        }
        records
    }

    /// Removes the records that must be checked, and starts their checks. Returns whether there
    /// were any Down records among them.
    fn filter_unconfirmed_records(&mut self, from: ReplicaId, records: &mut Vec<MemberRecord>) -> bool {
        let word = self.reporter_trust(from);
        let is_accusation = |record: &mut MemberRecord| {
            record.state == SwimState::Down && self.should_verify_down_report(&record.identity, from, word)
        };
        let accusing: Vec<MemberRecord> = records.extract_if(.., is_accusation).collect();
        accusing.iter().for_each(|record| self.on_down_report(&record.identity, word));
        let replaces = |record: &mut MemberRecord| {
            record.state != SwimState::Down && self.would_replace_live_member(&record.identity, from)
        };
        let replacing: Vec<MemberRecord> = records.extract_if(.., replaces).collect();
        replacing.iter().for_each(|record| self.ping_reported_new_identity(&record.identity));
        !accusing.is_empty()
    }

    /// Removes the updates of a datagram that must be checked, and starts their checks.
    pub(super) fn filter_unconfirmed_updates(&mut self, datagram: &mut SwimDatagram<'_>) {
        let Header { src: source, dst, message, .. } = &datagram.header;
        let own = self.identity();
        if matches!(message, foca::Message::Ping(_)) && dst.replica == own.replica && dst != own {
            // `foca` answers only datagrams to its current identity. Without this answer, the node would look dead
            // until all members know that identity.
            self.send(source, raw_datagrams::encode_identity_reply(&self.own_record(), source));
        }
        if source.renewal > 0 && self.members.by_replica_id(source.replica).is_none() {
            // Other members found it Down once, and this node does not know whether that is over.
            self.mark_member_long_unheard(self.runtime.now, source.replica);
        }
        let (sender, word) = (source.replica, self.reporter_trust(source.replica));
        let (mut accused, mut replacing, mut elsewhere) = (Vec::new(), Vec::new(), None);
        let own = self.identity();
        datagram.retain_updates(|update| {
            let (identity, state) = (update.id(), update.state());
            if identity.replica == own.replica && identity.address != own.address {
                // This node has left that address. `foca` would take it for another member, and probe it.
                elsewhere = Some(identity.address).filter(|_| state == foca::State::Alive).or(elsewhere);
                return false;
            }
            let taken_out = match state {
                foca::State::Down => self.should_verify_down_report(identity, sender, word).then_some(&mut accused),
                _ => self.would_replace_live_member(identity, sender).then_some(&mut replacing),
            };
            taken_out.map(|out| out.push(identity.clone())).is_none()
        });
        self.outputs.extend(elsewhere.map(|address| SwimOutput::OwnIdAtOtherAddress { address }));
        accused.iter().for_each(|identity| self.on_down_report(identity, word));
        replacing.iter().for_each(|identity| self.ping_reported_new_identity(identity));
    }

    /// Whether another member reports a later process at the address of a live member. The reported process may be a
    /// former one, if the clock of the host was set back in between.
    fn would_replace_live_member(&self, identity: &Identity, from: ReplicaId) -> bool {
        let held = self.members.by_address(identity.address).filter(|held| held.state != SwimState::Down);
        let is_later =
            |held: &MemberRecord| held.identity.replica != identity.replica && identity.supersedes(&held.identity);
        identity.replica != from && held.is_some_and(is_later) && !is_broken(Rule::HearsayTaken)
    }

    /// Pings `identity` at its address. If that process is there, its ack adds it to the list. If another process is
    /// there, it learns from the ping that `identity` supersedes it, and raises its own `boot`.
    fn ping_reported_new_identity(&mut self, identity: &Identity) {
        self.send(identity, raw_datagrams::encode_ping(&self.own_record(), identity));
    }

    fn reporter_trust(&self, replica: ReplicaId) -> DownReporterTrust {
        self.down_confirmation
            .away_since
            .get(&replica)
            .map_or(DownReporterTrust::Trusted, |since| DownReporterTrust::Away(*since))
    }

    /// Whether a Down record about this identity must be checked if it comes from `from`.
    fn should_verify_down_report(&self, identity: &Identity, from: ReplicaId, word: DownReporterTrust) -> bool {
        // A member that leaves sends a Down record about itself.
        if identity.replica == from || is_broken(Rule::HearsayTaken) || !self.is_considered_live(identity) {
            return false;
        }
        let held = self.members.by_address(identity.address).map(|held| held.identity.replica);
        word != DownReporterTrust::Trusted || !held.is_some_and(|replica| self.has_unanswered_ping(replica))
    }

    /// Whether this node pinged a suspected member, and got no answer within the probe timeout.
    pub(super) fn has_unanswered_ping(&self, replica: ReplicaId) -> bool {
        let asked = self.down_confirmation.suspected.get(&replica).and_then(|suspicion| suspicion.first_pinged_at);
        asked.is_some_and(|asked| self.runtime.now.since(asked) >= self.runtime.timing.probe_timeout)
    }

    /// Whether a Down record about this identity would change a member that this node does not hold as Down.
    pub(super) fn is_considered_live(&self, identity: &Identity) -> bool {
        let held = self.members.by_address(identity.address);
        held.is_some_and(|held| held.state != SwimState::Down && !held.identity.supersedes(identity))
    }

    /// Handles a down report: `accused` is reported as Down.
    fn on_down_report(&mut self, accused: &Identity, word: DownReporterTrust) {
        let Some(held) = self.members.by_address(accused.address).cloned() else { return };
        let (replica, now) = (held.identity.replica, self.runtime.now);
        let heard_since = |since: Instant| self.last_heard_from(replica).is_some_and(|heard| heard > since);
        match word {
            DownReporterTrust::Away(since) if heard_since(since) => self.stats.accusations_refuted += 1,
            // A suspect is already notified repeatedly.
            DownReporterTrust::Away(_) if held.state == SwimState::Suspect => {}
            _ if self.has_left => {}
            _ => {
                let is_verdict = word == DownReporterTrust::Trusted;
                if let Some(check) = self.down_confirmation.checks.get_mut(&replica) {
                    check.is_down_if_silent |= is_verdict;
                    return;
                }
                self.stats.accusations_checked += 1;
                let due = now + self.runtime.timing.probe_timeout / 2;
                self.down_confirmation
                    .checks
                    .insert(replica, DownReportCheck { due, pinged_twice: false, is_down_if_silent: is_verdict });
                self.send(&held.identity, raw_datagrams::encode_ping(&self.own_record(), &held.identity));
            }
        }
    }

    /// Pings each suspect twice before its time to refute is over. If it stays silent, a down report about it is
    /// applied at once.
    pub(super) fn ping_suspects(&mut self) {
        let (now, timeout) = (self.runtime.now, self.runtime.timing.probe_timeout);
        let mut due = Vec::new();
        for (replica, suspicion) in &mut self.down_confirmation.suspected {
            if suspicion.next_ping_at.is_some_and(|due| due <= now) {
                suspicion.next_ping_at = suspicion.first_pinged_at.is_none().then_some(now + timeout / 2);
                suspicion.first_pinged_at.get_or_insert(now);
                due.push(*replica);
            }
        }
        for replica in due {
            if let Some(held) =
                self.members.by_replica_id(replica).filter(|held| held.state == SwimState::Suspect).cloned()
            {
                self.send(&held.identity, raw_datagrams::encode_ping(&self.own_record(), &held.identity));
            }
        }
    }

    /// Pings the subjects of down reports a second time. Those that answered neither ping become Down or suspected.
    pub(super) fn poll_down_report_checks(&mut self) {
        let now = self.runtime.now;
        let due: Vec<ReplicaId> = self
            .down_confirmation
            .checks
            .iter()
            .filter(|(_, check)| check.due <= now)
            .map(|(replica, _)| *replica)
            .collect();
        for replica in due {
            let Some(mut check) = self.down_confirmation.checks.remove(&replica) else { continue };
            let Some(held) = self.members.by_replica_id(replica).filter(|held| held.state != SwimState::Down).cloned()
            else {
                continue;
            };
            if !check.pinged_twice {
                check.due = now + self.runtime.timing.probe_timeout / 2;
                check.pinged_twice = true;
                self.down_confirmation.checks.insert(replica, check);
                self.send(&held.identity, raw_datagrams::encode_ping(&self.own_record(), &held.identity));
            } else if check.is_down_if_silent {
                self.apply_to_foca(None, vec![MemberRecord { state: SwimState::Down, ..held }]);
            } else {
                self.suspect(now, replica);
            }
        }
    }
}
