//! Rows of departed authors, tested with the stores alone. The test decides which store receives what, and when.

use std::collections::BTreeSet;
use std::sync::Arc;

use unisono::internal::id::ReplicaId;
use unisono::internal::store::{Row, Store, StoreConfig, TableName};
use unisono::internal::time::{Instant, Now};

/// Three members, and an author that will depart. The member with the lowest id adopts rows and forgets authors.
struct Stores {
    members: [Arc<Store>; 3],
    author: Arc<Store>,
    second: u64,
}

impl Stores {
    fn new() -> Self {
        let store = |replica| {
            let config = StoreConfig::new(ReplicaId(replica), replica);
            let store = Arc::new(Store::new(config));
            store.set_roster(&[1, 2, 3, 4].map(ReplicaId).into(), 1);
            store.open();
            store
        };
        Self { members: [store(1), store(2), store(3)], author: store(4), second: 1 }
    }

    fn now(&self) -> Now {
        let ms = 1_000_000 + self.second * 1_000;
        Now::new(Instant::from_nanos(ms * 1_000_000), ms)
    }

    /// The author writes a row, all members receive it, and the author departs.
    fn depart(&self) -> Vec<Row> {
        self.author.put(self.now(), &lot(), b"key", b"value").unwrap();
        let rows = self.author.take_outbox(9).rows;
        for member in &self.members {
            assert_eq!(member.merge_deltas(self.now(), rows.clone()).new_rows.len(), 1);
            member.set_roster(&[1, 2, 3].map(ReplicaId).into(), 2);
        }
        rows
    }

    /// All members exchange reports, and collect the tombstones that may be collected.
    fn exchange_reports(&mut self) {
        self.second += 1;
        let now = self.now();
        let reports: Vec<_> = self.members.iter().map(|member| member.report(now)).collect();
        self.members.iter().for_each(|member| member.observe_reports(&reports));
        self.members.iter().for_each(|member| _ = member.collect(now));
    }

    /// All members receive what the members wrote.
    fn replicate_all(&self) {
        let rows: Vec<Row> = self.members.iter().flat_map(|member| member.take_outbox(99).rows).collect();
        self.members.iter().for_each(|member| drop(member.merge_deltas(self.now(), rows.clone())));
    }

    fn maintain(&self) {
        self.members.iter().for_each(|member| member.tend_departed(self.now(), 0));
    }

    fn assert_row_is_gone(&self) {
        for member in &self.members {
            assert!(member.get(&lot(), b"key").is_none(), "what was removed came back at {}", member.replica());
        }
    }
}

fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

/// The members forget everything about an author. Then a delayed copy of its row arrives.
#[test]
fn a_late_copy_of_a_forgotten_author_does_not_bring_a_row_back() {
    let mut stores = Stores::new();
    let copy = stores.depart();
    stores.members[1].remove(stores.now(), &lot(), b"key").unwrap();
    stores.replicate_all();
    let knows = |stores: &Stores| stores.members.iter().any(|member| member.stats().departed > 0);
    while knows(&stores) {
        stores.exchange_reports();
        stores.exchange_reports();
        stores.maintain();
        stores.replicate_all();
        stores.members.iter().for_each(|member| _ = member.forget_departed());
        assert!(stores.second <= 100, "the author is not forgotten");
    }
    stores.members[2].merge_deltas(stores.now(), copy);
    stores.assert_row_is_gone();
}

/// A row is removed. The member that may adopt the row does not know of the removal yet, and the
/// adopted row arrives late.
#[test]
fn an_adoption_does_not_bring_a_removed_row_back() {
    let mut stores = Stores::new();
    stores.depart();
    stores.members[1].remove(stores.now(), &lot(), b"key").unwrap();
    let removal = stores.members[1].take_outbox(9).rows;
    stores.members[2].merge_deltas(stores.now(), removal.clone());
    // The promise of the lowest member covers the removal, which that member lacks.
    stores.exchange_reports();
    stores.maintain();
    let (slow, others): (Vec<Row>, Vec<Row>) =
        stores.members[0].take_outbox(9).rows.into_iter().partition(|row| row.table == lot());
    stores.members[1..].iter().for_each(|member| drop(member.merge_deltas(stores.now(), others.clone())));
    stores.members[0].merge_deltas(stores.now(), removal);
    let removed = |member: &Arc<Store>| member.stats().tombstones == 0;
    while !stores.members.iter().all(removed) {
        stores.exchange_reports();
        assert!(stores.second <= 100, "the removal is never collected");
    }
    stores.members[2].merge_deltas(stores.now(), slow);
    stores.assert_row_is_gone();
}

/// A row without changes does not keep its departed author in the context: a member adopts it. The adopted row
/// wins over the former one, however that arrives, and can be removed like any other. Rows in the list of
/// forgotten authors expire.
#[test]
fn untouched_rows_are_adopted_and_their_author_is_forgotten() {
    let mut stores = Stores::new();
    let former = stores.depart();
    for _ in 0..100 {
        stores.exchange_reports();
        stores.maintain();
        stores.replicate_all();
        stores.members.iter().for_each(|member| _ = member.forget_departed());
    }
    for member in &stores.members {
        let stats = member.stats();
        assert_eq!((stats.departed, stats.live, stats.tombstones), (0, 1, 0), "{}", member.replica());
        assert_eq!(member.get(&lot(), b"key").as_deref(), Some(&b"value"[..]));
        let authors: BTreeSet<_> = member.context().replicas().collect();
        assert!(!authors.contains(&ReplicaId(4)), "{authors:?}");
    }
    assert_eq!(stores.members.each_ref().map(|member| member.stats().adopted), [1, 0, 0]);
    // An island brings the former row. The adopted row stays.
    let before = stores.members[2].digest();
    stores.members[2].merge_buckets(stores.now(), former);
    assert_eq!(stores.members[2].digest().root, before.root);
    stores.members[2].remove(stores.now(), &lot(), b"key").unwrap();
    stores.replicate_all();
    stores.assert_row_is_gone();
}

/// The members keep an author in the context as long as any row of it is left.
#[test]
fn an_author_with_rows_left_is_not_forgotten() {
    let mut stores = Stores::new();
    stores.depart();
    for _ in 0..20 {
        stores.exchange_reports();
        stores.members.iter().for_each(|member| member.tend_departed(stores.now(), 1));
        stores.replicate_all();
        stores.members.iter().for_each(|member| _ = member.forget_departed());
    }
    assert_eq!(stores.members.each_ref().map(|member| member.stats().departed), [1, 1, 1]);
    assert_eq!(stores.members.each_ref().map(|member| member.stats().live), [1, 1, 1]);
}
