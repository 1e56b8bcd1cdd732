//! Stable time: the time up to which every write has arrived at every member of the roster.
//!
//! ```text
//!   a: promise (seq 7, clock 40) ──report──▶ b: knows the writes of a up to 7, so it covers a up to 40
//!   b: covered = least, over the roster, of the newest promise within b's context ──report──▶ all members
//!   stable time = least `covered` over the roster
//! ```
//!
//! A promise (seq, clock) says: all my writes after `seq` are stamped above `clock`. It stays true, whatever the
//! roster. A report counts only if two conditions hold:
//!
//! - It was made under exactly the present roster. Otherwise a member that only one side knows might still write, or
//!   still lack, something older.
//! - The context for departed replicas is the same on all members, because no member reports
//!   for those replicas any more.
//!
//! While members are [absent](super::confirmations), the others report among themselves: absent members count as
//! departed, and the fingerprint names them. The result is then no stable time, but a confirmation of those present.
//!
//! No number in a report outranks the later reports of its member for long, so a forged or corrupt report is replaced.
//! Reports are ordered by their clocks, and a clock counts only up to shortly after that of this replica. A promise or
//! a coverage that is lowered stays true, and stable time is never above the clock of this replica anyway.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::crdt::CausalContext;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::rows::hash;
use crate::time::Stamp;
use crate::util::trial_assert::trial_assert;

/// What a member reports about itself so that tombstones can be collected. All values are taken at one instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StabilityReport {
    /// The member that reports.
    pub replica: ReplicaId,
    /// The number of the report. Of two with the same clock, the higher one replaces the lower one.
    pub version: u64,
    /// Its promise: all its writes after this sequence number are stamped above `clock`.
    pub seq: u64,
    /// The clock of its promise.
    #[serde(deserialize_with = "crate::time::checked_stamp")]
    pub clock: Stamp,
    /// The least, over its roster, of the newest promise within its context.
    #[serde(deserialize_with = "crate::time::checked_stamp")]
    pub covered: Stamp,
    /// The fingerprint of its roster.
    pub roster: u64,
    /// A hash of its context for replicas outside its roster.
    pub departed: u64,
}

impl StabilityReport {
    /// This report with `clock` and `covered` lowered to `limit` at most.
    pub(in crate::store) fn clamp_to(self, limit: Stamp) -> Self {
        Self { clock: self.clock.min(limit), covered: self.covered.min(limit), ..self }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct NoEarlierWritesPromise {
    seq: u64,
    clock: Stamp,
}

/// The newest promise that is covered, and the newer ones that are not covered yet, in order.
#[derive(Clone, Debug, Default)]
struct MemberStampPromises {
    covered: Option<NoEarlierWritesPromise>,
    pending: Vec<NoEarlierWritesPromise>,
}

impl MemberStampPromises {
    /// How many pending promises are kept: enough that one lies just above any base. The oldest and the newest matter
    /// most, so promises are dropped from the middle.
    const MAX_PENDING: usize = 8;

    /// `base` returns up to where the author's writes are known here. It is not called for a member that wrote nothing
    /// since its last promise.
    fn add(&mut self, promise: NoEarlierWritesPromise, base: impl FnOnce() -> u64) {
        let last = self.pending.last().or(self.covered.as_ref());
        if last.is_some_and(|last| promise.clock <= last.clock) {
            return;
        }
        // An earlier promise with more writes is forged, and may never be covered.
        self.pending.retain(|earlier| earlier.seq <= promise.seq);
        if self.pending.is_empty() && self.covered.is_some_and(|covered| covered.seq == promise.seq) {
            self.covered = Some(promise);
            return;
        }
        self.advance_to_received_writes(base());
        self.pending.push(promise);
        if self.pending.len() > Self::MAX_PENDING {
            self.pending.remove(Self::MAX_PENDING / 2);
        }
    }

    /// The clock of the newest promise whose writes are all known, given that all writes up to `base` are known.
    fn advance_to_received_writes(&mut self, base: u64) -> Stamp {
        let covered = self.pending.partition_point(|promise| promise.seq <= base);
        if let Some(newest) = self.pending.drain(..covered).next_back() {
            self.covered = Some(newest);
        }
        self.covered.map_or(Stamp::default(), |promise| promise.clock)
    }
}

/// What is known of one member.
#[derive(Clone, Debug, Default)]
struct MemberStableTimeState {
    /// Its newest report, and the value of `changes` when it arrived.
    report: Option<(StabilityReport, u64)>,
    promises: MemberStampPromises,
}

/// What this replica knows about stable time.
#[derive(Debug)]
pub(in crate::store) struct StableTimeTracker {
    me: ReplicaId,
    roster_fingerprint: u64,
    /// The members of the roster that reports leave out.
    absent: BTreeSet<ReplicaId>,
    /// What reports name as their roster: `roster_fingerprint`, hashed with the absent members if there are any.
    fingerprint: u64,
    /// How often the roster or the absent members changed.
    roster_changes: u64,
    version: u64,
    /// All members of the roster, and this replica.
    members: BTreeMap<ReplicaId, MemberStableTimeState>,
    /// The other member that is covered least, and up to when. Coverage only grows, so this member stays the least
    /// until its own coverage changes.
    least_covered_member: Option<(Stamp, ReplicaId)>,
    /// Cached stable time, with the hash of the departed replicas that it is valid for. Each report and each
    /// change of the roster clears it.
    cached_stable_time: Cell<Option<(u64, Option<Stamp>)>>,
}

impl StableTimeTracker {
    pub(in crate::store) fn new(me: ReplicaId) -> Self {
        Self {
            me,
            roster_fingerprint: 0,
            absent: BTreeSet::new(),
            fingerprint: 0,
            roster_changes: 0,
            version: 0,
            members: BTreeMap::new(),
            least_covered_member: None,
            cached_stable_time: Cell::default(),
        }
    }

    /// Continues as another replica, which has promised nothing yet.
    pub(in crate::store) fn change_replica_id(&mut self, me: ReplicaId) {
        let former = std::mem::replace(&mut self.me, me);
        self.members.remove(&former);
        self.members.entry(me).or_default();
        self.version = 0;
        self.least_covered_member = None;
        self.cached_stable_time.set(None);
    }

    /// Adds and removes members. Reports made under another roster no longer count. They are skipped later instead of
    /// deleted here, as there may be a thousand of them and a thousand changes in a second.
    pub(in crate::store) fn change_roster(&mut self, come: &[ReplicaId], gone: &[ReplicaId], fingerprint: u64) {
        self.roster_fingerprint = fingerprint;
        for replica in gone {
            self.members.remove(replica);
            self.absent.remove(replica);
        }
        for replica in come {
            self.members.entry(*replica).or_default();
        }
        self.invalidate_reports();
    }

    pub(in crate::store) fn absent(&self) -> &BTreeSet<ReplicaId> {
        &self.absent
    }

    /// Sets the members that reports leave out. Reports that leave out other members no longer count.
    pub(in crate::store) fn set_absent(&mut self, absent: BTreeSet<ReplicaId>) {
        if self.absent != absent {
            self.absent = absent;
            self.invalidate_reports();
        }
    }

    /// What a report names as its roster if it carries the confirmed time of its member instead of a coverage.
    pub(in crate::store) fn confirmed_time_fingerprint(&self) -> u64 {
        !self.fingerprint
    }

    fn invalidate_reports(&mut self) {
        let with_absent = |fingerprint, member: &ReplicaId| hash::hash_numbers(&[fingerprint, member.0]);
        self.fingerprint = self.absent.iter().fold(self.roster_fingerprint, with_absent);
        self.roster_changes += 1;
        self.least_covered_member = None;
        self.cached_stable_time.set(None);
    }

    /// The newest report of a member, unless it was made under another roster and arrived before the last change of the
    /// local roster.
    fn current_report(&self, known: &MemberStableTimeState) -> Option<StabilityReport> {
        let (report, changes) = known.report?;
        let kept = changes == self.roster_changes || is_broken(Rule::StaleReports);
        (kept || report.roster == self.fingerprint).then_some(report)
    }

    /// Makes a report. `clock` must have been drawn just now, so that every later write is stamped above it.
    pub(in crate::store) fn make_report(
        &mut self,
        roster: &BTreeSet<ReplicaId>,
        context: &CausalContext,
        seq: u64,
        clock: Stamp,
        departed: u64,
    ) -> StabilityReport {
        let covered = self.min_fully_received_stamp(roster, context).map_or(clock, |least| least.min(clock));
        // The broken rule: a sequence number from before the latest writes, which are stamped below the clock.
        let before = self.members.get(&self.me).and_then(|known| self.current_report(known));
        let early = before.filter(|_| is_broken(Rule::UnlockedPromise));
        let seq = early.map_or(seq, |report| report.seq);
        self.version += 1;
        let version = self.version;
        let report =
            StabilityReport { replica: self.me, version, seq, clock, covered, roster: self.fingerprint, departed };
        self.members.entry(self.me).or_default().report = Some((report, self.roster_changes));
        self.cached_stable_time.set(None);
        report
    }

    /// The least, over the other members that are present, of the newest promise that lies in the context.
    fn min_fully_received_stamp(&mut self, roster: &BTreeSet<ReplicaId>, context: &CausalContext) -> Option<Stamp> {
        let others = || roster.iter().filter(|member| **member != self.me && !self.absent.contains(member));
        let known = &mut self.members;
        let mut covered_of = |member: ReplicaId| {
            known.get_mut(&member).map_or(Stamp::default(), |known| {
                known.promises.advance_to_received_writes(context.contiguous_seq(member))
            })
        };
        if self.least_covered_member.is_none_or(|(stamp, member)| covered_of(member) > stamp) {
            self.least_covered_member = others().map(|member| (covered_of(*member), *member)).min();
        }
        let least = self.least_covered_member.map(|(stamp, _)| stamp);
        trial_assert!(least == others().map(|id| covered_of(*id)).min(), "the least covered member is out of date");
        least
    }

    /// Takes the report of another member into account. Drops it if a newer one arrived before.
    pub(in crate::store) fn on_report(&mut self, context: &CausalContext, report: StabilityReport) {
        let Some(known) = self.members.get(&report.replica).filter(|_| report.replica != self.me) else { return };
        if self
            .current_report(known)
            .is_some_and(|newest| (newest.clock, newest.version) >= (report.clock, report.version))
        {
            return;
        }
        let Some(known) = self.members.get_mut(&report.replica) else { return };
        known.report = Some((report, self.roster_changes));
        self.cached_stable_time.set(None);
        known.promises.add(NoEarlierWritesPromise { seq: report.seq, clock: report.clock }, || {
            context.contiguous_seq(report.replica)
        });
    }

    /// Stable time among the members that are present, if each has reported under exactly this roster, with exactly
    /// these absent and departed replicas.
    pub(in crate::store) fn stable_time_of_present(
        &self,
        roster: &BTreeSet<ReplicaId>,
        departed: u64,
    ) -> Option<Stamp> {
        if let Some((_, stable)) = self.cached_stable_time.get().filter(|(of, _)| *of == departed) {
            return stable;
        }
        let stable = self.compute_stable_time(roster, departed);
        self.cached_stable_time.set(Some((departed, stable)));
        stable
    }

    fn compute_stable_time(&self, roster: &BTreeSet<ReplicaId>, departed: u64) -> Option<Stamp> {
        let mut stable = None;
        for member in roster.difference(&self.absent) {
            let report = self.current_report(self.members.get(member)?)?;
            let fresh = report.roster == self.fingerprint || is_broken(Rule::StaleReports);
            if !fresh || report.departed != departed {
                return None;
            }
            stable = Some(stable.map_or(report.covered, |least: Stamp| least.min(report.covered)));
        }
        stable
    }

    /// The clock that this replica promised last, under whatever roster.
    pub(in crate::store) fn last_promised_stamp(&self) -> Option<Stamp> {
        self.members.get(&self.me)?.report.map(|(report, _)| report.clock)
    }

    #[cfg(any(test, feature = "internals"))]
    pub(in crate::store) fn reports(&self) -> impl Iterator<Item = StabilityReport> {
        self.members.values().filter_map(|known| self.current_report(known))
    }

    /// Up to `count` reports of other members, starting after `last` in the ring of replica ids.
    pub(in crate::store) fn reports_after_replica(
        &self,
        last: ReplicaId,
        count: usize,
    ) -> impl Iterator<Item = StabilityReport> {
        let after = (Bound::Excluded(last), Bound::Unbounded);
        let around = self.members.range(after).chain(self.members.range(..=last));
        around.filter(|(member, _)| **member != self.me).filter_map(|(_, known)| self.current_report(known)).take(count)
    }
}
