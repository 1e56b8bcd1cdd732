//! Support for a joining node: it can start over, and it never writes below what other members have already collected.

use crate::crdt::{CausalContext, Record};
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::Row;
use crate::store::state::core::DeferredDots;
use crate::store::state::core::HashedTableKey;
use crate::time::Stamp;

impl Store {
    /// The highest floor that is accepted: a day before [`Row::MAX_STAMP`].
    pub(in crate::store) const MAX_GC_FLOOR: Stamp = Stamp::from_millis(Row::MAX_STAMP.as_millis() - 86_400_000);

    /// Forgets everything that was pulled; for a joining node that lost its contact node half-way. The next contact
    /// node may not know this replica yet, and may have collected removals of rows that the joining node already holds:
    /// these rows would come back. Does nothing once the store is open for writes.
    #[doc(alias = "reset")]
    pub fn start_over(&self) {
        if self.is_open() {
            return;
        }
        let mut core = self.lock();
        for table in self.all_tables() {
            let shards = table.snapshot_shards();
            let mut keys: Vec<_> = shards.iter().flat_map(|shard| shard.iter()).map(Record::key_handle).collect();
            drop(shards);
            keys.sort_unstable();
            for key in keys {
                core.set_record(HashedTableKey::new(&table, &key), None, Origin::Local);
            }
        }
        core.retained_tombstones.clear();
        core.shape_wait.forget_authors();
        core.deferred_dots = DeferredDots::default();
        core.replace_context(CausalContext::new());
    }

    /// The newest stamp up to which tombstones were collected, here or on the replica that this one pulled from.
    #[doc(alias = "gc_floor")]
    pub fn floor(&self) -> Stamp {
        self.lock().gc_floor
    }

    /// Raises the clock above a floor, so that a joining node with a slow clock writes no rows that win here and lose
    /// elsewhere. Where a tombstone was collected, nothing shows any more that a write stamped below it is too late. A
    /// replica that has not collected it yet still knows. No bound on drift applies: a floor is the least of what all
    /// members have promised, so a single clock cannot push it ahead. A floor above `MAX_GC_FLOOR` is ignored: it is
    /// corrupt, or leaves no room below the highest stamp that other replicas accept.
    pub fn raise_gc_floor(&self, floor: Stamp) {
        if floor > Self::MAX_GC_FLOOR {
            return;
        }
        let mut core = self.lock();
        core.gc_floor = core.gc_floor.max(floor);
        core.clock.advance_to(floor);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::id::ReplicaId;
    use crate::store::{Row, Store, StoreConfig, TableName};
    use crate::time::{Instant, Now, Stamp};

    fn at_ms(wall_ms: u64) -> Now {
        Now { instant: Instant::from_nanos(wall_ms.saturating_mul(1_000_000)), wall_ms }
    }

    fn new_store(id: u64) -> Arc<Store> {
        let store = Store::new(StoreConfig::new(ReplicaId(id), 0));
        store.set_roster(&[ReplicaId(1), ReplicaId(2)].into(), 7);
        Arc::new(store)
    }

    #[test]
    fn a_joiner_that_starts_over_is_like_new() {
        let (contact_node, joiner) = (new_store(1), new_store(2));
        let cars = TableName::new("cars").unwrap();
        contact_node.open();
        for number in 0_u64..100 {
            contact_node.put(at_ms(1_000), &cars, &number.to_be_bytes(), b"in").unwrap();
        }
        let empty = joiner.digest();
        let mut serving = contact_node.snapshot_for_repair(&joiner.context());
        joiner.merge(at_ms(1_000), serving.next_rows(1_000).unwrap());
        assert_ne!(joiner.digest(), empty);
        joiner.start_over();
        assert_eq!(joiner.digest(), empty);
        assert_eq!(joiner.table(&cars).len(), 0);
        assert!(joiner.context().is_empty());
        joiner.open();
        joiner.put(at_ms(1_000), &cars, b"own", b"in").unwrap();
        joiner.start_over();
        assert_eq!(joiner.table(&cars).len(), 1, "what was written after that stays");
    }

    #[test]
    fn a_slow_clock_does_not_write_below_the_floor() {
        let joiner = new_store(2);
        joiner.open();
        joiner.raise_gc_floor(Stamp::from_millis(5_000_000));
        assert!(joiner.tick(at_ms(1_000)) > Stamp::from_millis(5_000_000));
        assert_eq!(joiner.floor(), Stamp::from_millis(5_000_000));
    }

    #[test]
    fn no_floor_makes_a_joiner_write_what_others_refuse() {
        for floor in [Store::MAX_GC_FLOOR, Row::MAX_STAMP, Stamp(u64::MAX)] {
            let (member, joiner) = (new_store(1), new_store(2));
            joiner.raise_gc_floor(floor);
            joiner.open();
            joiner.put(at_ms(1_000), &TableName::new("cars").unwrap(), b"own", b"in").unwrap();
            let merged = member.merge(at_ms(1_000), joiner.take_outbox(1).rows);
            assert_eq!((merged.refused, merged.new_rows.len()), (0, 1), "above {floor:?}");
        }
    }
}
