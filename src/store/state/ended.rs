//! Ended replicas: processes that said goodbye or were proved dead, and when their shares of counters are folded.
//!
//! ```text
//!   engine ── record_ended ─▶ `_ended`: a row for each replica ── fold_shares ─▶ Compactor::fold of each table
//! ```
//!
//! The knowledge is in rows, because the members that saw a process end may all be replaced before one of them folds.
//! Any member may fold, and two folds of one share count once. To save traffic, the members still take turns within
//! each period, and fold only what ended before that period. So the first leaves no work for the others.

use std::collections::BTreeSet;

use crate::id::ReplicaId;
use crate::store::rows::row::parse_departed_author_key;
use crate::store::{Store, TableName};
use crate::time::{Now, Stamp};

/// The key of a row is the replica id. It has no value, and expires after the grace.
const ENDED_REPLICAS_TABLE: &str = "_ended";

/// How the names of the tables with counters end.
const COUNTER_TABLE_SUFFIX: &str = "|counter";

const FOLD_PERIOD_MS: u64 = 300_000;

/// The time between the turns of two members, and before the first turn of a period.
const FOLD_TURN_MS: u64 = 5_000;

/// All counters are checked at least this often, for shares that arrived late and for names whose grace is over.
const FOLD_RECHECK_MS: u64 = 3_600_000;

/// When this replica folds.
#[derive(Debug, Default)]
pub(in crate::store) struct FoldSchedule {
    /// The last period in which it took its turn.
    period: u64,
    /// The hour of the last pass, and the replicas that had ended by then.
    last_pass: (u64, BTreeSet<ReplicaId>),
    /// Whether that pass has keys left.
    is_unfinished: bool,
}

impl Store {
    /// Whether a process is known to have ended, so that it cannot return as an evicted member.
    pub(in crate::store) fn has_ended(&self, replica: ReplicaId) -> bool {
        self.table(&TableName::system(ENDED_REPLICAS_TABLE)).contains(&replica.0.to_be_bytes())
    }

    /// Notes that these replicas have ended, unless the store has no counters.
    pub fn record_ended(&self, now: Now, replicas: &mut dyn Iterator<Item = ReplicaId>) {
        let mut replicas = replicas.filter(|replica| *replica != self.replica()).peekable();
        if replicas.peek().is_none() || !self.holds_counters() {
            return;
        }
        let table = self.table(&TableName::system(ENDED_REPLICAS_TABLE));
        for key in replicas.map(|replica| replica.0.to_be_bytes()).filter(|key| !table.contains(key)) {
            // Only a closed store refuses this. The other members know the same.
            let _ = self.put_for_grace(now, &table, &key);
        }
    }

    /// Folds the shares of ended replicas, if it is the turn of this replica. Call this about once a second, and only
    /// while all members of the roster count folded shares once.
    pub fn fold_shares(&self, now: Now) {
        let is_new_pass = !self.lock().fold_schedule.is_unfinished;
        if is_new_pass && !self.begin_fold_pass_if_due(now) {
            return;
        }
        let ended = self.lock().fold_schedule.last_pass.1.clone();
        let mut is_unfinished = false;
        self.run_with_journaled_writes(now, || {
            for (table, compactor) in self.all_compactors() {
                // What fails now is done by another member, or in the next pass.
                let has_more = self.transact(now, |writer| compactor.fold(&table, writer, &ended, is_new_pass));
                is_unfinished |= has_more == Ok(true);
            }
        });
        let is_unfinished = self.journaled_read(|| is_unfinished);
        self.lock().fold_schedule.is_unfinished = is_unfinished;
    }

    fn begin_fold_pass_if_due(&self, now: Now) -> bool {
        let mut core = self.lock();
        let time = core.clock.estimated_cluster_time(now).as_millis();
        let period = time / FOLD_PERIOD_MS;
        if period == core.fold_schedule.period {
            return false;
        }
        let turn = core.roster.range(..core.replica).count() as u64 % (FOLD_PERIOD_MS / FOLD_TURN_MS - 2);
        if time % FOLD_PERIOD_MS < (turn + 1) * FOLD_TURN_MS || core.stable_time_of_present().is_none() {
            return false;
        }
        core.fold_schedule.period = period;
        if !self.holds_counters() || core.may_be_stale(time) {
            return false;
        }
        let began = Stamp::from_millis(period * FOLD_PERIOD_MS);
        let ended = self.table(&TableName::system(ENDED_REPLICAS_TABLE)).snapshot().into_filter_map(|row| {
            let is_due = !row.is_tombstone() && row.meta().rank_time < began;
            parse_departed_author_key(row.key()).filter(|replica| is_due && !core.roster.contains(replica))
        });
        let pass = (time / FOLD_RECHECK_MS, ended.collect());
        let is_due = pass != core.fold_schedule.last_pass;
        core.fold_schedule.last_pass = pass;
        is_due
    }

    fn holds_counters(&self) -> bool {
        self.all_tables().iter().any(|table| table.name().as_str().ends_with(COUNTER_TABLE_SUFFIX) && !table.is_empty())
    }
}
