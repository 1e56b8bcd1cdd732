//! Collects tombstones, only up to stable time and only while no session is open.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::crdt::RowKey;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{self, TableName};
use crate::store::state::core::{HashedTableKey, StoreState, TimeIndexEntry};
use crate::store::state::retained_tombstones::RetainedTombstonesPart;
use crate::store::state::stability::StabilityReport;
use crate::store::state::write_lock::ROWS_PER_HOLD;
use crate::time::{Now, Stamp};

impl Store {
    /// Makes a report for stable time: promise, coverage, roster and departed replicas, all taken at one instant.
    pub fn report(&self, now: Now) -> StabilityReport {
        let mut core = self.lock();
        // The clock moves to estimated time even without writes. Otherwise one idle member would hold up all others.
        let promised = core.stability.last_promised_stamp().filter(|_| core.are_promises_frozen);
        let clock = promised.unwrap_or_else(|| core.next_stamp(now));
        let departed = core.unreported_authors_context_hash();
        let StoreState { stability, roster, context, seq, .. } = &mut *core;
        stability.make_report(roster, context, *seq, clock, departed)
    }

    /// Takes the report of a member into account. Drops it if its replica is not a member.
    #[cfg(any(test, feature = "internals"))]
    pub fn observe_report(&self, report: StabilityReport) {
        self.observe_reports(&[report]);
    }

    /// Takes the reports of members into account. Drops those of other replicas. They count up to shortly after the
    /// latest stamp of this replica, so make a [`report`](Self::report) first.
    pub fn observe_reports(&self, reports: &[StabilityReport]) {
        let mut core = self.lock();
        let limit = core.clock.last_plus_max_drift();
        for report in reports.iter().map(|report| report.clamp_to(limit)) {
            if report.roster == core.stability.confirmed_time_fingerprint() {
                core.inherit_confirmations(&report);
            } else {
                let StoreState { stability, context, .. } = &mut *core;
                stability.on_report(context, report);
            }
        }
    }

    /// Up to `count` of the newest reports of other members, to pass on. Starts after
    /// `last` in the ring of replica ids.
    #[doc(alias = "reports_after")]
    pub fn reports_behind(&self, last: ReplicaId, count: usize) -> Vec<StabilityReport> {
        self.lock().stability.reports_after_replica(last, count).collect()
    }

    /// The newest report of each member, this replica's own included, ordered by member.
    #[cfg(any(test, feature = "internals"))]
    pub fn reports(&self) -> Vec<StabilityReport> {
        self.lock().stability.reports().collect()
    }

    /// The time up to which every write has arrived at every member, as far as this replica can tell. `None`
    /// unless all members have reported under the present roster, and know the same of departed authors.
    pub fn stable_time(&self) -> Option<Stamp> {
        self.lock().stable_time()
    }

    /// Whether this replica still needs reports: stable time is unknown, tombstones or obsolete rows wait for it, or
    /// departed authors are to be forgotten.
    pub fn awaits_stable_time(&self) -> bool {
        let core = self.lock();
        !core.tombstones.is_empty()
            || !core.authors_being_forgotten.is_empty()
            || core.has_too_many_authors
            || core.stable_time().is_none()
            || self.needs_compaction()
    }

    /// Collects tombstones; returns how many. Does nothing while a [`TombstoneGcGuard`](crate::store::TombstoneGcGuard) lives.
    #[doc(alias("gc", "collect_tombstones"))]
    pub fn collect(&self, now: Now) -> usize {
        let mut collected = 0;
        loop {
            let batch = self.collect_batch(now);
            collected += batch;
            if batch < ROWS_PER_HOLD {
                return collected;
            }
            self.let_waiters_in();
        }
    }

    /// Collects the oldest tombstones, so that `gc_floor` is true after each batch.
    pub(in crate::store) fn collect_batch(&self, now: Now) -> usize {
        let mut core = self.lock();
        if self.gc_guards.load(Ordering::Acquire) > 0 {
            return 0;
        }
        core.retained_tombstones.expire(now.instant);
        core.held_dots = None;
        if core.tombstones.is_empty() {
            return 0;
        }
        let tombstones = self.collectable_tombstones(&core, now);
        for (_, table, key) in &tombstones {
            let table = self.table(table);
            core.set_record(HashedTableKey::new(&table, key), None, Origin::Local);
        }
        if let Some((last, ..)) = tombstones.iter().max() {
            core.gc_floor = core.gc_floor.max(*last);
        }
        core.stats.collected += tombstones.len() as u64;
        tombstones.len()
    }

    /// Keeps notes (`retained_tombstones`) for this long of the rows that exist now and are
    /// removed.
    pub fn note_removals_for(&self, now: Now, span: Duration) {
        let mut core = self.lock();
        let stamp = core.clock.estimated_cluster_time(now).max(core.clock.last_plus_max_drift());
        core.retained_tombstones.extend_horizon(stamp, now.instant + span);
    }

    /// The notes, for a joining node.
    pub(crate) fn retained_tombstones(&self, now: Now) -> Vec<RetainedTombstonesPart> {
        self.lock().retained_tombstones.parts(now.instant)
    }

    /// Does nothing once the store is open: its own notes would be lost.
    pub(crate) fn adopt_retained_tombstones(&self, now: Now, part: &RetainedTombstonesPart) {
        if !self.is_open() {
            self.lock().retained_tombstones.adopt(part, now.instant, crate::store::GRACE);
        }
    }

    /// For how much longer removals are noted.
    pub(crate) fn retained_tombstones_span(&self, now: Now) -> Option<Duration> {
        self.lock().retained_tombstones.deadline().map(|until| until.since(now.instant))
    }

    /// As [`stable_time`](Self::stable_time), without the members that are absent.
    pub(crate) fn stable_time_of_present(&self) -> Option<Stamp> {
        self.lock().stable_time_of_present()
    }

    fn collectable_tombstones(&self, core: &StoreState, now: Now) -> Vec<TimeIndexEntry> {
        if is_broken(Rule::AgeGc) {
            return core.tombstones_up_to_stamp(Stamp::from_millis(now.wall_ms.saturating_sub(300)));
        }
        #[cfg(feature = "sabotage")]
        if is_broken(Rule::DotGc) {
            return self.tombstones_seen_by_all(core);
        }
        core.confirmed_time().map_or_else(Vec::new, |stable| core.tombstones_up_to_stamp(stable))
    }

    /// The tombstones whose dots every member is known to have seen.
    #[cfg(feature = "sabotage")]
    fn tombstones_seen_by_all(&self, core: &StoreState) -> Vec<TimeIndexEntry> {
        let knows = |member: &ReplicaId, dot| {
            *member == core.replica || core.injected_contexts.get(member).is_some_and(|context| context.contains(dot))
        };
        let seen_by_all = |(_, table, key): &&TimeIndexEntry| {
            let meta = HashedTableKey::new(&self.table(table), key).meta();
            meta.is_some_and(|meta| core.roster.iter().all(|member| knows(member, meta.dot)))
        };
        core.tombstones.iter().filter(seen_by_all).take(ROWS_PER_HOLD).cloned().collect()
    }

    /// Gives a store that breaks [`Rule::DotGc`] the context of a member.
    #[cfg(feature = "sabotage")]
    pub fn inject_member_context(&self, member: ReplicaId, context: crate::crdt::CausalContext) {
        self.lock().injected_contexts.insert(member, context);
    }

    /// Sets the roster. Reports made under another roster no longer count. Deletes the owner rows of members that are
    /// no longer in the roster; their writes stay known. This replica keeps its own rows whatever the roster.
    pub fn set_roster(&self, members: &BTreeSet<ReplicaId>, fingerprint: u64) {
        let mut core = self.lock();
        let come: Vec<_> = members.difference(&core.roster).copied().collect();
        let gone: Vec<_> = core.roster.difference(members).copied().collect();
        self.apply_roster_change(&mut core, &come, &gone, fingerprint);
    }

    /// As [`set_roster`](Self::set_roster), for a difference: adds the members in `come`, removes those in `gone`, and
    /// keeps all others as they are. Returns the owner rows that it has deleted.
    pub fn change_roster(&self, come: &[ReplicaId], gone: &[ReplicaId], fingerprint: u64) -> Vec<(TableName, RowKey)> {
        self.apply_roster_change(&mut self.lock(), come, gone, fingerprint)
    }

    fn apply_roster_change(
        &self,
        core: &mut StoreState,
        come: &[ReplicaId],
        gone: &[ReplicaId],
        fingerprint: u64,
    ) -> Vec<(TableName, RowKey)> {
        if !core.change_roster(come, gone, fingerprint) {
            return Vec::new();
        }
        self.delete_rows_of_owners(core, &|core, owner| owner != core.replica && !core.roster.contains(&owner))
    }

    /// Whether the roster consists of exactly these members.
    pub(crate) fn has_roster(&self, members: &BTreeSet<ReplicaId>) -> bool {
        self.lock().roster == *members
    }

    pub(in crate::store) fn delete_rows_of_owners(
        &self,
        core: &mut StoreState,
        is_gone: &dyn Fn(&StoreState, ReplicaId) -> bool,
    ) -> Vec<(TableName, RowKey)> {
        let mut deleted = Vec::new();
        for table in self.all_tables().into_iter().filter(|table| table.name().is_owner()) {
            let shards = table.snapshot_shards();
            let mut gone: Vec<_> = shards
                .iter()
                .flat_map(|shard| shard.iter())
                .filter_map(|record| {
                    let (owner, _) = row::split_owner_key(record.key())?;
                    is_gone(core, owner).then(|| (owner, record.key_handle()))
                })
                .collect();
            drop(shards);
            gone.sort_unstable();
            for (owner, key) in gone {
                core.set_record(HashedTableKey::new(&table, &key), None, Origin::Remote(owner));
                deleted.push((table.name().clone(), key));
            }
        }
        deleted
    }
}

impl StoreState {
    pub(in crate::store) fn stable_time(&self) -> Option<Stamp> {
        self.stability.absent().is_empty().then(|| self.stable_time_of_present()).flatten()
    }

    fn tombstones_up_to_stamp(&self, stable: Stamp) -> Vec<TimeIndexEntry> {
        self.tombstones.iter().take_while(|(stamp, ..)| *stamp <= stable).take(ROWS_PER_HOLD).cloned().collect()
    }
}
