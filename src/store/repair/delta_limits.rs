//! Limits on what deltas may add to a store.
//!
//! Any sender can put any rows into a datagram, and a few bytes are enough to name a new table. So deltas beyond
//! the limits below are left to repair. A row that a member holds still arrives, by a session, only a moment later. A
//! row that no member holds was invented, and is gone.
//!
//! The rows of sessions have no such limits. A session with a row that was refused commits nothing, so replicas that
//! refuse different rows would never become equal.

use std::sync::Arc;

use crate::store::rows::row::{Row, TableName};
use crate::store::rows::table::StoredTable;
use crate::store::state::core::StoreState;
use crate::store::{Store, StoreStats};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// With this many tables that are not in use here, deltas that would create another table are dropped. Each table
/// takes 1 kB. A table that the application opens exists already, so its rows are never dropped for this.
const MAX_UNUSED_TABLES: usize = 128;

/// With this many rows in a system table, deltas that would add a key to it are dropped. It allows for 10,000 roles
/// with six claims each.
const MAX_SYSTEM_TABLE_ROWS: usize = 65_536;

/// With this many intervals in the causal context, deltas that would add one are dropped. A context with twice as
/// many is the largest that can be sent.
const MAX_DELTA_CONTEXT_INTERVALS: usize = 32_768;

/// The limit that a delta would exceed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum ExceededDeltaLimit {
    /// It needs a new table.
    Table,
    /// It adds a key to a table of the system.
    SystemRow,
    /// No write next to it is known, so the context needs one more interval.
    Interval,
    /// Its rank is so high that too few ranks remain for the writes that have to win over it.
    Rank,
}

impl Store {
    /// Whether a table exists, or deltas may create it.
    fn has_capacity_for_table(&self, table: &TableName) -> bool {
        self.journaled_read(|| {
            let tables = self.tables.read().ignore_poison();
            // The records of a table outlast its rows by a minute or two, so they have a limit of their own.
            let is_shape_table = table.is_shape_table();
            let limit = if is_shape_table { 16 * MAX_UNUSED_TABLES } else { MAX_UNUSED_TABLES };
            let is_counted = |other: &&Arc<_>| {
                Arc::strong_count(other) == 1 && StoredTable::name(other).is_shape_table() == is_shape_table
            };
            tables.len() < limit
                || tables.contains_key(table)
                || tables.values().filter(is_counted).nth(limit - 1).is_none()
        })
    }

    /// The limit that a delta would exceed, if there is one. If it continues a run of merged rows, its
    /// table exists, which saves a lookup.
    pub(in crate::store) fn exceeded_delta_limit(
        &self,
        now: Now,
        core: &StoreState,
        row: &Row,
        continues_run: bool,
    ) -> Option<ExceededDeltaLimit> {
        // The limit rises with the clock. So a write over the highest accepted row is itself accepted a moment later.
        let beyond = row.entry.rank_time.0.saturating_sub(Row::MAX_STAMP.0);
        if beyond > 0 && beyond > core.clock.estimated_cluster_time(now).0 {
            return Some(ExceededDeltaLimit::Rank);
        }
        if !continues_run && !self.has_capacity_for_table(&row.table) {
            return Some(ExceededDeltaLimit::Table);
        }
        if core.stats.live >= MAX_SYSTEM_TABLE_ROWS as u64 && row.table.is_system() {
            let tables = self.tables.read().ignore_poison();
            if tables
                .get(&row.table)
                .is_some_and(|table| table.len() >= MAX_SYSTEM_TABLE_ROWS && !table.contains(&row.key))
            {
                return Some(ExceededDeltaLimit::SystemRow);
            }
        }
        let is_full = core.context.interval_count() >= MAX_DELTA_CONTEXT_INTERVALS;
        let needs_interval =
            || row.replaced_dots().chain([row.entry.dot]).any(|dot| core.context.needs_new_interval(dot));
        (is_full && needs_interval()).then_some(ExceededDeltaLimit::Interval)
    }
}

impl StoreStats {
    pub(in crate::store) fn count_exceeded_limit(&mut self, surplus: ExceededDeltaLimit) {
        match surplus {
            ExceededDeltaLimit::Table => self.tables_refused += 1,
            ExceededDeltaLimit::SystemRow => self.system_rows_refused += 1,
            ExceededDeltaLimit::Interval => self.gaps_refused += 1,
            ExceededDeltaLimit::Rank => self.ranks_refused += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::{Dot, Entry};
    use crate::id::ReplicaId;
    use crate::store::StoreConfig;
    use crate::time::Stamp;

    const GARY: ReplicaId = ReplicaId(2);

    /// Write number `seq` of gary.
    fn row(table: &str, key: u64, seq: u64) -> Row {
        let (dot, stamp) = (Dot { replica: GARY, seq }, Stamp(seq));
        let entry =
            Entry { dot, stamp, rank_time: stamp, rank_author: GARY, expires: None, value: Some(b"v"[..].into()) };
        Row {
            table: TableName::new(table).unwrap(),
            key: key.to_be_bytes()[..].into(),
            entry,
            replaced_seqs: Vec::new(),
        }
    }

    fn store() -> Store {
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        store.set_roster(&[ReplicaId(1), GARY].into(), 1);
        store
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn deltas_create_a_limited_number_of_tables_and_sessions_any() {
        let store = store();
        let rows: Vec<Row> = (1..=40_000).map(|seq| row(&format!("t{seq}"), 0, seq)).collect();
        for some in rows.chunks(256) {
            store.merge_deltas(Now::default(), some.to_vec());
        }
        let stats = store.stats();
        assert_eq!((stats.tables, stats.tables_refused, stats.refused), (128, 40_000 - 128, 0));
        assert!(!store.knows(rows[5_000].entry.dot), "a session may still bring it");
        assert_eq!(store.merge_deltas(Now::default(), vec![row("t1", 1, 4_097)]).new_rows.len(), 1, "the table exists");
        assert_eq!(store.merge(Now::default(), rows[4_097..5_097].to_vec()).new_rows.len(), 1_000);
        assert_eq!(store.stats().tables, 1_128);
    }

    #[test]
    fn tables_in_use_do_not_count_against_the_limit() {
        let store = store();
        let name = |number| TableName::new(format!("open{number}")).unwrap();
        let _in_use: Vec<_> = (0..1_024).map(|number| store.table(&name(number))).collect();
        assert_eq!(store.merge_deltas(Now::default(), vec![row("new", 0, 1)]).new_rows.len(), 1);
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn deltas_fill_the_tables_of_the_system_to_a_limit() {
        let store = store();
        let rows: Vec<Row> = (1..=66_000).map(|seq| row("_roles", seq, seq)).collect();
        store.merge_deltas(Now::default(), rows);
        assert_eq!((store.stats().live, store.stats().system_rows_refused), (65_536, 66_000 - 65_536));
        let others = vec![row("_roles", 7, 65_537), row("cars", 7, 65_538)];
        assert_eq!(store.merge_deltas(Now::default(), others).new_rows.len(), 2, "a known key, and a table of others");
    }

    #[test]
    fn deltas_with_a_rank_too_high_to_overwrite_are_dropped() {
        let store = store();
        let is_taken = |wall_ms, seq, beyond: u64| {
            let mut row = row("cars", 0, seq);
            row.entry.rank_time = Stamp(Row::MAX_STAMP.0 + beyond);
            !store.merge_deltas(Now { wall_ms, ..Now::default() }, vec![row]).new_rows.is_empty()
        };
        let limit = Stamp::from_millis(1_000).0;
        let taken = [is_taken(1_000, 1, limit + 1), is_taken(1_000, 1, limit), is_taken(1_001, 2, limit + 1)];
        assert_eq!((taken, store.stats().ranks_refused), ([false, true, true], 1));
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn deltas_make_a_limited_number_of_gaps() {
        let store = store();
        let rows: Vec<Row> = (1..=40_000).map(|number| row("cars", number, 2 * number)).collect();
        store.merge_deltas(Now::default(), rows);
        assert_eq!((store.context().interval_count(), store.stats().gaps_refused), (32_768, 40_000 - 32_767));
        let closes = vec![row("cars", 0, 1), row("cars", 0, 3)];
        assert_eq!(store.merge_deltas(Now::default(), closes).new_rows.len(), 2, "what closes holes is taken");
    }
}
