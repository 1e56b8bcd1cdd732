//! What an eager push may add to a store.
//!
//! Any sender can put any rows into a datagram, and a few bytes are enough to name a new table. So eager rows beyond
//! the bounds below are left to repair. A row that a member holds still arrives, by a session, only a moment later. A
//! row that no member holds was invented, and is gone.
//!
//! The rows of sessions have no such bounds. A session with a row that was refused commits nothing, so replicas that
//! refuse different rows would never become equal.

use std::sync::PoisonError;

use super::core::Core;
use super::row::Row;
use super::{Store, StoreStats};

/// How many tables eager rows may create: half as many again as one node may use. Each takes 1 kB.
const TABLES: usize = 1_536;

/// How many rows each table of the system may have so that eager rows add more: 10,000 roles with six claims each.
const SYSTEM_ROWS: usize = 65_536;

/// How many intervals the causal context may have so that eager rows add more. A context with twice as many is the
/// largest that can be sent.
const INTERVALS: usize = 32_768;

/// The bound that an eager row would exceed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Surplus {
    /// It needs a new table.
    Table,
    /// It adds a key to a table of the system.
    SystemRow,
    /// No write next to it is known, so the context needs one more interval.
    Interval,
}

impl Store {
    /// Whether eager rows may not create tables any more.
    pub(super) fn has_all_tables(&self) -> bool {
        self.observe(|| self.tables.read().unwrap_or_else(PoisonError::into_inner).len() >= TABLES)
    }

    /// The bound that an eager row would exceed, if there is one. The common case is cheap: as long as no bound is
    /// reached, no table is looked up.
    pub(super) fn surplus(&self, core: &Core, row: &Row, has_all_tables: bool) -> Option<Surplus> {
        let is_system = || row.table.is_reserved() && core.stats.live >= SYSTEM_ROWS as u64;
        if has_all_tables || is_system() {
            let tables = self.tables.read().unwrap_or_else(PoisonError::into_inner);
            match tables.get(&row.table) {
                table if has_all_tables && self.observe(|| table.is_none()) => return Some(Surplus::Table),
                Some(table) if is_system() && table.len() >= SYSTEM_ROWS && !table.contains(&row.key) => {
                    return Some(Surplus::SystemRow);
                }
                _ => {}
            }
        }
        let is_full = core.context.intervals() >= INTERVALS;
        let needs_interval = || row.swallowed_dots().chain([row.entry.dot]).any(|dot| core.context.needs_interval(dot));
        (is_full && needs_interval()).then_some(Surplus::Interval)
    }
}

impl StoreStats {
    pub(super) fn note_surplus(&mut self, surplus: Surplus) {
        match surplus {
            Surplus::Table => self.tables_refused += 1,
            Surplus::SystemRow => self.system_rows_refused += 1,
            Surplus::Interval => self.gaps_refused += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::{Dot, Entry};
    use crate::id::ReplicaId;
    use crate::store::{StoreConfig, TableName};
    use crate::time::{Now, Stamp};

    const GARY: ReplicaId = ReplicaId(2);

    /// Write number `seq` of gary.
    fn row(table: &str, key: u64, seq: u64) -> Row {
        let (dot, stamp) = (Dot { replica: GARY, seq }, Stamp(seq));
        let entry =
            Entry { dot, stamp, rank_time: stamp, rank_author: GARY, expires: None, value: Some(b"v"[..].into()) };
        Row { table: TableName::new(table).unwrap(), key: key.to_be_bytes()[..].into(), entry, swallowed: Vec::new() }
    }

    fn store() -> Store {
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        store.set_roster(&[ReplicaId(1), GARY].into(), 1);
        store
    }

    #[test]
    fn eager_rows_create_a_limited_number_of_tables_and_sessions_any() {
        let store = store();
        let rows: Vec<Row> = (1..=40_000).map(|seq| row(&format!("t{seq}"), 0, seq)).collect();
        for some in rows.chunks(256) {
            store.merge_eager(Now::default(), some.to_vec());
        }
        let stats = store.stats();
        assert_eq!((stats.tables, stats.tables_refused, stats.refused), (1_536, 40_000 - 1_536, 0));
        assert!(!store.knows(rows[5_000].entry.dot), "a session may still bring it");
        assert_eq!(store.merge_eager(Now::default(), vec![row("t1", 1, 4_097)]).news.len(), 1, "the table exists");
        assert_eq!(store.merge(Now::default(), rows[4_097..5_097].to_vec()).news.len(), 1_000);
        assert_eq!(store.stats().tables, 2_536);
    }

    #[test]
    fn eager_rows_fill_the_tables_of_the_system_to_a_limit() {
        let store = store();
        let rows: Vec<Row> = (1..=66_000).map(|seq| row("_roles", seq, seq)).collect();
        store.merge_eager(Now::default(), rows);
        assert_eq!((store.stats().live, store.stats().system_rows_refused), (65_536, 66_000 - 65_536));
        let others = vec![row("_roles", 7, 65_537), row("cars", 7, 65_538)];
        assert_eq!(store.merge_eager(Now::default(), others).news.len(), 2, "a known key, and a table of others");
    }

    #[test]
    fn eager_rows_make_a_limited_number_of_holes() {
        let store = store();
        let rows: Vec<Row> = (1..=40_000).map(|number| row("cars", number, 2 * number)).collect();
        store.merge_eager(Now::default(), rows);
        assert_eq!((store.context().intervals(), store.stats().gaps_refused), (32_768, 40_000 - 32_767));
        let closes = vec![row("cars", 0, 1), row("cars", 0, 3)];
        assert_eq!(store.merge_eager(Now::default(), closes).news.len(), 2, "what closes holes is taken");
    }
}
