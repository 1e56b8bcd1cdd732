//! The SWIM state machine: `foca`, plus what it lacks.
//!
//! Call order: any of the methods that take `now`, then [`Swim::poll_output`] until it returns nothing, then sleep
//! until [`Swim::poll_timeout`] and call [`Swim::on_deadline`]. A late call counts as a sign of bad health: everything
//! that would have accused other members in the meantime is postponed by the delay.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use foca::{Foca, Member, Message, NoCustomBroadcast, Timer};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::foca_runtime::{FocaRuntime, NoopFocaRuntime};
use super::member_list::MemberList;
use super::observing_codec::ObservingSwimCodec;
use super::{Identity, MemberRecord, SwimDatagram, SwimState, SwimTiming};
use crate::id::ReplicaId;
use crate::time::Instant;
use crate::util::trial_assert::trial_assert;
use crate::wire;

mod address_conflict;
mod capacity;
mod death_proofs;
mod dissemination;
mod down_announcements;
mod down_confirmation;
mod failure_detection;
mod foca_output;
mod output;
mod probes;
mod unverified_addresses;

pub use down_announcements::DownProcess;
pub use output::{Probes, SwimDropReason, SwimOutput, SwimStats};

/// Finds out by SWIM which members are alive. See the head of the module.
pub struct Swim {
    foca: Foca<Identity, ObservingSwimCodec, Xoshiro256PlusPlus, NoCustomBroadcast>,
    codec: ObservingSwimCodec,
    runtime: FocaRuntime,
    members: MemberList,
    /// This node's record when it was last hashed, and its fingerprint.
    own: (MemberRecord, u64),
    outputs: VecDeque<SwimOutput>,
    rng: Xoshiro256PlusPlus,
    /// When this node next announces itself to a Down member, if there is one.
    announce_down_at: Option<Instant>,
    exited_backoffs: down_announcements::ExitedProcessBackoffs,
    /// Members that this node accused and that did not answer since, and when they are notified again.
    suspects_to_notify: BTreeMap<ReplicaId, (Identity, Instant)>,
    /// Members that answered their last probe in time, since the member list last changed.
    responsive: BTreeSet<ReplicaId>,
    has_left: bool,
    address_conflict: address_conflict::AddressConflict,
    down_confirmation: down_confirmation::DownReportVerifier,
    death_proofs: BTreeMap<ReplicaId, death_proofs::DeathProofCheck>,
    gossip_gate: dissemination::PendingGossipTracker,
    stats: SwimStats,
    #[cfg(test)]
    pub(super) unfiltered: bool,
}

impl Swim {
    /// Creates a node that knows no members yet. `seed` decides the order of its probes;
    /// give each node a different one.
    pub fn new(identity: Identity, timing: &SwimTiming, seed: u64) -> Self {
        let tap = ObservingSwimCodec::new(identity.clone());
        let own = MemberRecord { identity: identity.clone(), incarnation: 0, state: SwimState::Alive };
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let config = timing.to_foca_config(wire::MAX_PADDED_BODY_BYTES);
        let foca = Foca::new(identity, config, Xoshiro256PlusPlus::seed_from_u64(rng.random()), tap.clone());
        Self {
            foca,
            runtime: FocaRuntime::new(tap.clone(), timing.clone()),
            codec: tap,
            members: MemberList::default(),
            own: (own.clone(), own.fingerprint()),
            outputs: VecDeque::new(),
            rng,
            announce_down_at: None,
            exited_backoffs: BTreeMap::new(),
            suspects_to_notify: BTreeMap::new(),
            responsive: BTreeSet::new(),
            has_left: false,
            address_conflict: address_conflict::AddressConflict::default(),
            down_confirmation: down_confirmation::DownReportVerifier::default(),
            death_proofs: BTreeMap::new(),
            gossip_gate: dissemination::PendingGossipTracker::default(),
            stats: SwimStats::default(),
            #[cfg(test)]
            unfiltered: false,
        }
    }

    /// This node's identity. `renewal` may change, and so may `boot` if a predecessor is ahead.
    pub fn identity(&self) -> &Identity {
        self.foca.identity()
    }

    /// Changes the timers. Timers that are already running keep their deadlines. `timing` must be
    /// [valid](SwimTiming::validate).
    pub fn set_timing(&mut self, timing: SwimTiming) {
        let taken = self.foca.set_config(timing.to_foca_config(wire::MAX_PADDED_BODY_BYTES));
        debug_assert!(taken.is_ok(), "only other probe periods are refused: {taken:?}");
        self.runtime.timing = timing;
    }

    /// Takes a datagram without its envelope.
    #[cfg(any(test, feature = "internals"))]
    pub fn on_datagram(&mut self, now: Instant, bytes: &[u8]) -> Result<(), SwimDropReason> {
        let datagram = SwimDatagram::decode(bytes).map_err(|error| self.count_malformed(&error))?;
        self.on_decoded_datagram(now, datagram)
    }

    /// Takes a datagram that the caller has decoded.
    pub fn on_decoded_datagram(&mut self, now: Instant, mut datagram: SwimDatagram<'_>) -> Result<(), SwimDropReason> {
        if self.has_left {
            return Ok(());
        }
        self.runtime.now = now;
        if let Message::Ack(number) = datagram.header.message {
            self.runtime.round_trips.on_ack(now, (datagram.source().replica, number));
        }
        datagram.readdress_announcement(self.identity().address);
        // `foca` searches its whole list for each update, also for those that change nothing.
        datagram.retain_updates(|update| self.is_news(&update.clone().into()));
        self.filter_unconfirmed_updates(&mut datagram);
        if !self.drop_updates_over_capacity(&mut datagram) {
            return Ok(());
        }
        let before = self.foca.identity().clone();
        let outcome = self.foca.handle_data(&datagram.bytes(), &mut self.runtime);
        let source = self.codec.observations().source.take();
        let renewed = self.foca.identity().clone();
        // The sender that caused the change holds this node as Down. An announcement is the fastest
        // way to tell it the new identity.
        if let (true, Some(source)) = (before != renewed, &source) {
            let _ = self.foca.announce(source.clone(), &mut self.runtime);
        }
        if outcome.is_ok() {
            self.runtime.last_heard = now;
            source.iter().for_each(|source| self.down_confirmation.mark_alive(now, source.replica));
        }
        self.drain_foca_output_from(source.as_ref().map(|source| source.replica));
        if let (true, Some(source)) = (renewed != *self.foca.identity(), source) {
            self.announce_to(source);
        }
        if outcome.is_ok() {
            self.end_probe_if_answered(&datagram.header);
            self.drop_death_proof_if_answered(&datagram.header);
        }
        outcome.map_err(|error| self.count_malformed(&error))
    }

    /// Members forget a forged identity at different times. If they took its Down record from each other again, it
    /// would keep the address of a live member for good.
    fn is_news(&self, record: &MemberRecord) -> bool {
        let is_forgotten_forgery = record.state == SwimState::Down
            && record.identity.has_impossible_boot_time()
            && record.identity.replica != self.identity().replica
            && self.members.by_replica_id(record.identity.replica).is_none();
        !is_forgotten_forgery && !self.members.contains(record)
    }

    fn count_malformed(&mut self, error: &dyn std::fmt::Display) -> SwimDropReason {
        self.stats.malformed += 1;
        SwimDropReason { why: error.to_string() }
    }

    /// Fires the due timers. `classify` decides how often this node announces itself to a Down member.
    pub fn on_deadline(&mut self, now: Instant, classify: impl Fn(ReplicaId) -> DownProcess) {
        self.runtime.now = now;
        let late = self.runtime.next_deadline().map_or(Duration::ZERO, |due| now.since(due));
        self.runtime.round_trips.record_timer_lateness(now, late);
        if late > self.runtime.timing.probe_timeout {
            self.stats.stalls += 1;
            self.runtime.health.on_missed_deadline();
            // What arrived in the meantime is read after this, so there is additional time for one answer.
            self.runtime.postpone_failure_timers(late + self.runtime.timing.probe_timeout);
        }
        if self.all_members_silent_deadline().is_some_and(|at| at <= now) {
            self.suspect_all_members();
        }
        while let Some(timer) = self.runtime.pop_due_timer() {
            self.on_foca_timer(timer);
        }
        if self.announce_down_at.is_some_and(|at| at <= now) {
            self.announce_down_at = None;
            self.announce_to_down_members(classify);
            self.drain_foca_output();
        }
        self.renotify_suspects();
        self.ping_suspects();
        self.poll_down_report_checks();
        self.poll_death_proof_checks(now);
        let outlasted = self.address_conflict.take_silent_rival(now);
        self.outputs.extend(outlasted.map(|rival| SwimOutput::AddressConflict { rival, keeps_address: true }));
    }

    fn on_foca_timer(&mut self, timer: Timer<Identity>) {
        if let Timer::SendIndirectProbe { probed_id, .. } = &timer {
            self.responsive.remove(&probed_id.replica);
        }
        let forgotten = if let Timer::RemoveDown(identity) = &timer { Some(identity.clone()) } else { None };
        // The possible errors are lost timers, and failed encoding, which cannot happen
        // here. `foca` continues after both.
        let _ = self.foca.handle_timer(timer, &mut self.runtime);
        self.drain_foca_output();
        if let Some(identity) = forgotten {
            self.members.forget_down(&identity);
            self.down_confirmation.forget(identity.replica);
        }
    }

    /// When to call [`on_deadline`](Self::on_deadline) next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let told = self.suspects_to_notify.values().map(|(_, at)| *at).min();
        let due = [
            self.runtime.next_deadline(),
            self.announce_down_at,
            self.down_confirmation.next_deadline(),
            self.next_death_proof_deadline(),
            self.all_members_silent_deadline(),
        ];
        due.into_iter().flatten().chain(told).min()
    }

    /// The next output; `None` when there are no more.
    pub fn poll_output(&mut self) -> Option<SwimOutput> {
        self.outputs.pop_front()
    }

    /// Announces this node to the node at an address, which answers with members that it knows.
    pub fn announce(&mut self, now: Instant, to: SocketAddr) {
        self.runtime.now = now;
        let identity =
            self.members.by_address(to).map_or_else(|| Identity::placeholder(to), |held| held.identity.clone());
        self.announce_to(identity);
    }

    /// All known records, including this node and Down members: one side of a push-pull.
    pub fn member_records(&self) -> Vec<MemberRecord> {
        self.members.iter().cloned().chain([self.own_record()]).collect()
    }

    /// Applies records that no other member sent. For those of a member, see [`on_push_pull`](Self::on_push_pull) and
    /// [`apply_pushed_records`](Self::apply_pushed_records).
    pub fn apply_records(&mut self, now: Instant, records: Vec<MemberRecord>) {
        self.apply_records_from(now, None, records);
    }

    /// Applies the records of a push-pull. `sender` is the member that sent them.
    ///
    /// Ignores a Down record about an unknown address. Members forget Down members at different times. If they took
    /// such records from each other, a Down member would never leave the lists.
    pub(super) fn apply_records_from(
        &mut self,
        now: Instant,
        sender: Option<ReplicaId>,
        mut records: Vec<MemberRecord>,
    ) {
        if self.has_left {
            return;
        }
        self.runtime.now = now;
        let own = self.identity().clone();
        self.evict_oldest_down_members();
        let mut room = wire::MAX_MEMBERS.saturating_sub(self.members.len());
        let mut elsewhere = None;
        records.retain(|record| {
            if record.identity.replica == own.replica && record.identity.address != own.address {
                elsewhere = Some(record.identity.address).filter(|_| record.state == SwimState::Alive).or(elsewhere);
                return false;
            }
            let known =
                record.identity.address == own.address || self.members.by_address(record.identity.address).is_some();
            if !known && record.state == SwimState::Down {
                return false;
            }
            let fits = known || room > 0;
            room -= usize::from(fits && !known);
            self.stats.records_dropped += u64::from(!fits);
            fits
        });
        self.outputs.extend(elsewhere.map(|address| SwimOutput::OwnIdAtOtherAddress { address }));
        for record in &records {
            self.codec.observations().record_rival_at_own_address(&record.identity);
        }
        self.runtime.last_heard = now;
        let accused = records.iter().any(|record| record.identity == own && record.state == SwimState::Suspect);
        // `foca` searches its whole list for each record.
        records.retain(|record| self.is_news(record));
        self.apply_to_foca(sender, records);
        if accused {
            // Without members to gossip to, `foca` raised the incarnation but sent no header that
            // shows it. This call makes one.
            let _ = self.foca.announce(own, &mut NoopFocaRuntime);
            self.refresh_own_fingerprint();
        }
    }

    /// A hash of all records that are not Down, to compare lists before a push-pull. Equal lists have equal
    /// fingerprints in any order. Down members are left out, because nodes forget them at different times.
    pub fn member_list_fingerprint(&self) -> u64 {
        trial_assert!(self.own.1 == self.own_record().fingerprint(), "the own fingerprint is out of date");
        self.members.fingerprint().wrapping_add(self.own.1)
    }

    /// The identity and state of a process. `None` if it is unknown, or this node's own.
    pub fn member(&self, replica: ReplicaId) -> Option<(&Identity, SwimState)> {
        self.members.by_replica_id(replica).map(|record| (&record.identity, record.state))
    }

    /// The record of a process. `None` if it is unknown, or this node's own.
    pub fn member_record(&self, replica: ReplicaId) -> Option<&MemberRecord> {
        self.members.by_replica_id(replica)
    }

    /// The identity and state of the member at an address. `None` if it is unknown, or this node.
    pub fn member_at_address(&self, address: SocketAddr) -> Option<(&Identity, SwimState)> {
        self.members.by_address(address).map(|record| (&record.identity, record.state))
    }

    /// Changes this node's address. Other members learn it from the datagrams that follow.
    pub fn change_address(&mut self, now: Instant, address: SocketAddr) {
        self.runtime.now = now;
        let renewed = foca::Identity::renew(self.identity()).filter(|_| !self.has_left);
        let Some(renewed) = renewed.filter(|renewed| renewed.address != address) else { return };
        let _ = self.foca.change_identity(Identity { address, ..renewed }, &mut self.runtime);
        self.drain_foca_output();
    }

    /// Changes this node's replica id. Other members take it for another process at the same address.
    pub fn change_replica_id(&mut self, now: Instant, replica: ReplicaId) {
        if self.has_left {
            return;
        }
        self.runtime.now = now;
        let own = self.identity();
        let later = own.with_boot_time_after(own).unwrap_or_else(|| own.clone());
        let _ = self.foca.change_identity(Identity { replica, ..later }, &mut self.runtime);
        self.drain_foca_output();
    }

    /// All known members except this node, including Down members, ordered by address.
    pub fn members(&self) -> impl Iterator<Item = (&Identity, SwimState)> {
        let current = self.members.iter().filter(|record| self.members.has_current_address(record));
        current.map(|record| (&record.identity, record.state))
    }

    /// Tells a few members that this node leaves. After that it is silent and ignores every datagram.
    pub fn leave(&mut self, now: Instant) {
        if self.has_left {
            return;
        }
        self.runtime.now = now;
        let _ = self.foca.leave_cluster(&mut self.runtime);
        // A second round, in case all three members that `foca` picked miss the first one.
        let _ = self.foca.gossip(&mut self.runtime);
        self.drain_foca_output();
        self.has_left = true;
        self.refresh_own_fingerprint();
        self.runtime.clear_timers();
        self.suspects_to_notify.clear();
        self.death_proofs.clear();
        self.announce_down_at = None;
    }

    /// The counters since the start.
    pub fn stats(&self) -> SwimStats {
        self.stats
    }

    fn own_record(&self) -> MemberRecord {
        let state = if self.has_left { SwimState::Down } else { SwimState::Alive };
        MemberRecord { identity: self.identity().clone(), incarnation: self.codec.observations().incarnation, state }
    }

    /// Hashes this node's record if it changed.
    fn refresh_own_fingerprint(&mut self) {
        let (held, _) = &self.own;
        let state = if self.has_left { SwimState::Down } else { SwimState::Alive };
        let same = (held.incarnation, held.state) == (self.codec.observations().incarnation, state);
        if !same || held.identity != *self.foca.identity() {
            let own = self.own_record();
            self.own = (own.clone(), own.fingerprint());
        }
    }

    /// Applies records. `sender` is `None` if this node made them itself.
    fn apply_to_foca(&mut self, sender: Option<ReplicaId>, records: Vec<MemberRecord>) {
        // Only encoding can fail, and an identity always fits.
        let _ = self.foca.apply_many(records.into_iter().map(Member::from), true, &mut self.runtime);
        self.drain_foca_output_from(sender);
    }

    /// Whether the member list equals that of `foca`.
    #[cfg(test)]
    pub(super) fn is_in_sync_with_foca(&self) -> bool {
        let own = self.identity().address;
        let key = |record: &MemberRecord| record.identity.address;
        let mut theirs: Vec<MemberRecord> =
            self.foca.iter_membership_state().cloned().map(MemberRecord::from).collect();
        theirs.retain(|record| record.identity.address != own);
        theirs.sort_by_key(key);
        self.members.iter().eq(&theirs)
    }
}
