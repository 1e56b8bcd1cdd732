//! A new replica id for a store that keeps all its rows.
//!
//! ```text
//!   id 7, seq 1..=90 ── another process uses id 7 as well ──▶ id 8
//!     rows of owner tables      ─▶ the same rows, owned by 8
//!     dots 7:1 to 7:60          ─▶ unchanged: all members have had these rows for long
//!     dots 7:61 to 7:90         ─▶ 8:1, 8:2, …: a member may know these dots from the other process
//! ```
//!
//! Two processes with one replica id give the same dot to different writes. A member that knows the dot drops the
//! second write. So each recent row gets a new dot, and keeps its rank. The new id has promised nothing yet, so the
//! rows cannot rank below one of its promises: see [`departed`](crate::store::collection::departed) for what would go wrong.
//!
//! For the same reason, this store forgets the former dots of these rows. Other members may hold writes of the other
//! process under them, also removals, and this store has to fetch those.

use std::sync::atomic::Ordering;

use crate::crdt::Record;
use crate::id::ReplicaId;
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{Row, encode_owner_row_key, split_owner_key};
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::time::Now;

impl Store {
    /// Continues under the id `replica`. `held` is the number of writes under the former id that all members have had
    /// for so long that no other process can have used their dots.
    pub fn take_new_id(&self, now: Now, replica: ReplicaId, held: u64) {
        if let Some(unsent) = self.local_store.get() {
            // No other replica knows the dots of these rows.
            unsent.take_new_id(now, replica, u64::MAX);
        }
        let wakes = {
            let mut core = self.lock();
            self.replica.store(replica.0, Ordering::Release);
            let former = core.switch_replica_id(replica, held);
            let mut wakes = false;
            for table in self.all_tables() {
                for record in rows_to_rewrite(&table, former, held) {
                    wakes |= core.rewrite_for_new_id(now, &table, &record);
                }
            }
            self.update_earliest_expiry(&core);
            wakes
        };
        if wakes {
            self.wake_engine();
        }
    }

    /// Gives the owner rows of this replica new dots, and keeps the id. A closed store stays as it is.
    pub(crate) fn rewrite_own_rows(&self, now: Now) {
        let _ = self.run_local_write(now, |core| {
            let mut rows = Vec::new();
            for table in self.all_tables().into_iter().filter(|table| table.is_owner_table()) {
                for record in rows_to_rewrite(&table, core.replica, 0) {
                    let Some(value) = record.value() else { continue };
                    let (_, row) = core.put(now, HashedTableKey::new(&table, record.key()), value);
                    rows.extend(row);
                }
            }
            ((), rows)
        });
    }

    /// Deletes the owner rows of this replica, without a tombstone. For a replica that gives way to another process:
    /// members refuse its owner rows, and would not take its other rows as a whole.
    pub fn forget_own_rows(&self) {
        let mut core = self.lock();
        let own = core.replica;
        self.delete_rows_of_owners(&mut core, &|_, owner| owner == own);
    }
}

/// The rows that need a new key or a new dot, ordered by key. An owner's unnamed row comes last: it is the declaration
/// of a member, which must follow the rows that describe that member.
fn rows_to_rewrite(table: &StoredTable, former: ReplicaId, held: u64) -> Vec<Record> {
    let is_due = |record: &&Record| {
        let meta = record.meta();
        if table.is_owner_table() {
            return split_owner_key(record.key()).is_some_and(|(owner, _)| owner == former);
        }
        meta.dot.replica == former && meta.dot.seq > held && meta.stamp < Row::MAX_STAMP
    };
    let shards = table.snapshot_shards();
    let mut rows: Vec<Record> = shards.iter().flat_map(|shard| shard.iter()).filter(is_due).cloned().collect();
    rows.sort_unstable_by(|one, other| one.key().cmp(other.key()));
    if table.is_owner_table() && rows.first().and_then(|first| split_owner_key(first.key())) == Some((former, b"")) {
        rows.rotate_left(1);
    }
    rows
}

impl StoreState {
    /// Replaces the replica id. Returns the former one, of which the first `held` writes stay known.
    fn switch_replica_id(&mut self, replica: ReplicaId, held: u64) -> ReplicaId {
        let former = std::mem::replace(&mut self.replica, replica);
        self.context.remove_replica(former);
        self.context.add_range(former, 1, held.min(self.seq));
        self.seq = 0;
        self.roster.remove(&former);
        self.roster.insert(replica);
        self.stability.change_replica_id(replica);
        self.confirmations.clear();
        self.are_promises_frozen = false;
        // The rows in the outbox have dots of the former id. Each of these rows is queued again.
        self.outbox.clear();
        self.rehash_context();
        former
    }

    /// Gives a row a new dot, or a key of the new owner. Returns whether the outbox was empty before.
    fn rewrite_for_new_id(&mut self, now: Now, table: &StoredTable, record: &Record) -> bool {
        if !table.is_owner_table() {
            return self.rewrite_with_own_dot(now, HashedTableKey::new(table, record.key()), record);
        }
        self.set_record(HashedTableKey::new(table, record.key()), None, Origin::Local);
        let (Some((_, name)), Some(value)) = (split_owner_key(record.key()), record.value()) else { return false };
        let key = encode_owner_row_key(self.replica, name);
        let (_, row) = self.put(now, HashedTableKey::new(table, &key), value);
        row.is_some_and(|row| self.outbox.push(row))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::store::{StoreConfig, TableName};
    use crate::time::Instant;

    const NEW_ID: ReplicaId = ReplicaId(9);

    fn at_ms(wall_ms: u64) -> Now {
        Now { instant: Instant::ZERO, wall_ms }
    }

    fn store(id: u64) -> Arc<Store> {
        let store = Store::new(StoreConfig::new(ReplicaId(id), 0));
        store.set_roster(&[ReplicaId(1), ReplicaId(2), NEW_ID].into(), 7);
        store.open();
        Arc::new(store)
    }

    /// Copies everything that one store knows to another one.
    fn sync_from_to(from: &Arc<Store>, to: &Store) {
        let mut serving = from.snapshot_for_repair(&to.context());
        while let Some(rows) = serving.next_rows(usize::MAX) {
            assert_eq!(to.merge(at_ms(1), rows).refused, 0);
        }
        to.join_context(serving.context());
    }

    fn keys(store: &Store, table: &TableName) -> Vec<Vec<u8>> {
        store.table(table).snapshot().iter().map(|(key, _)| key.to_vec()).collect()
    }

    #[test]
    fn writes_whose_dots_were_used_twice_arrive_after_the_change() {
        let cars = TableName::new("cars").unwrap();
        let (one, copy, member) = (store(1), store(1), store(2));
        member.put(at_ms(1), &cars, b"old", b"").unwrap();
        sync_from_to(&member, &one);
        sync_from_to(&member, &copy);
        one.put(at_ms(2), &cars, b"a", b"").unwrap();
        one.put(at_ms(2), &cars, b"b", b"").unwrap();
        copy.put(at_ms(2), &cars, b"c", b"").unwrap();
        copy.remove(at_ms(2), &cars, b"old").unwrap();
        sync_from_to(&one, &member);
        sync_from_to(&copy, &member);
        assert_eq!(keys(&member, &cars), [b"a".to_vec(), b"b".to_vec(), b"old".to_vec()], "the dots were known");
        copy.take_new_id(at_ms(3), NEW_ID, 0);
        assert_eq!((copy.replica(), copy.contiguous_seq(NEW_ID)), (NEW_ID, 2));
        sync_from_to(&copy, &member);
        sync_from_to(&member, &copy);
        for store in [&member, &copy] {
            let all = [b"a", b"b", b"c"].map(|key| key.to_vec());
            assert_eq!(keys(store, &cars), all, "the writes of both, and the removal of one");
        }
        assert_eq!(copy.take_outbox(9).rows.len(), 2, "both are sent at once, under the new id only");
    }

    #[test]
    fn rows_that_all_members_have_keep_their_dots() {
        let cars = TableName::new("cars").unwrap();
        let one = store(1);
        let dots = [b"a", b"b", b"c"].map(|key| one.put(at_ms(1), &cars, key, b"").unwrap());
        one.take_new_id(at_ms(2), NEW_ID, 2);
        assert_eq!((one.contiguous_seq(ReplicaId(1)), one.contiguous_seq(NEW_ID)), (2, 1));
        let rows = one.snapshot_for_repair(&Default::default()).next_rows(usize::MAX).unwrap();
        let mut held: Vec<_> = rows.iter().map(|row| row.entry.dot).collect();
        held.sort_unstable();
        assert_eq!(held, [dots[0], dots[1], crate::crdt::Dot { replica: NEW_ID, seq: 1 }]);
    }

    /// The machine was saved and restored. The process that ran meanwhile has ended.
    #[test]
    fn a_removal_with_a_dot_that_was_used_twice_is_fetched() {
        let cars = TableName::new("cars").unwrap();
        let (former, restored, member) = (store(1), store(1), store(2));
        member.put(at_ms(1), &cars, b"old", b"").unwrap();
        sync_from_to(&member, &former);
        sync_from_to(&member, &restored);
        former.remove(at_ms(2), &cars, b"old").unwrap();
        sync_from_to(&former, &member);
        restored.put(at_ms(3), &cars, b"new", b"").unwrap();
        restored.take_new_id(at_ms(4), NEW_ID, 0);
        sync_from_to(&member, &restored);
        assert_eq!(keys(&restored, &cars), [b"new".to_vec()]);
    }

    /// Members that dropped the row, because they knew its dot, still hold the row that it replaced.
    #[test]
    fn a_row_that_expired_gets_a_new_dot_too() {
        let cars = TableName::new("cars").unwrap();
        let (one, copy, member) = (store(1), store(1), store(2));
        member.put(at_ms(1), &cars, b"ticket", b"old").unwrap();
        sync_from_to(&member, &one);
        copy.put(at_ms(2), &cars, b"other", b"").unwrap();
        sync_from_to(&copy, &member);
        one.put_in_table(at_ms(2), &one.table(&cars), b"ticket", b"short", Some(Duration::from_millis(5))).unwrap();
        assert_eq!(one.expire(at_ms(100)), 1);
        one.take_new_id(at_ms(101), NEW_ID, 0);
        sync_from_to(&one, &member);
        assert_eq!(keys(&member, &cars), [b"other".to_vec()]);
    }

    #[test]
    fn owner_rows_go_on_under_the_new_id() {
        let states = TableName::new("@states").unwrap();
        let one = store(1);
        one.put_own(at_ms(1), &states, b"gate", b"open").unwrap();
        one.take_new_id(at_ms(2), NEW_ID, u64::MAX);
        let rows = one.owner_rows(&states);
        assert_eq!(rows.iter().map(|(owner, name, _)| (*owner, &**name)).collect::<Vec<_>>(), [(NEW_ID, &b"gate"[..])]);
        one.put_own(at_ms(3), &states, b"gate", b"shut").unwrap();
        assert_eq!(one.owner_rows(&states).len(), 1);
        one.forget_own_rows();
        assert!(one.owner_rows(&states).is_empty());
    }
}
