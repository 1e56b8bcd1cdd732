//! Tests of tables on a store alone, without a driver.

use super::lww::compute_row_update;
use super::*;
use crate::driver::channels::end_state::NodeShutdownState;
use crate::driver::{Clock, Ended};
use crate::id::{NodeId, ReplicaId};
use crate::store::{self, MAX_KEY, MAX_VALUE, Origin, RowUpdate, Store, StoreConfig, TableName};
use crate::values::{Bag, Compact, Counter, Lww, RowError, encode_key, encode_value};

fn table_context() -> Arc<TableContext> {
    let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
    store.open();
    Arc::new(TableContext::new(
        Arc::new(store),
        Clock::start(),
        &node_id(),
        NodeShutdownState::new(),
        None,
        Default::default(),
    ))
}

fn node_id() -> NodeId {
    NodeId::new("larry").unwrap()
}

fn vehicles_table(local: &Arc<TableContext>) -> Table<String, Lww<u32>> {
    Table::new(Arc::clone(local), "vehicles".into()).unwrap()
}

#[test]
fn reserved_and_invalid_names_are_refused() {
    for name in ["@claims", "_roles", "cars|set"] {
        let refused = Table::<String, Lww<u32>>::new(table_context(), name.into()).unwrap_err();
        assert_eq!(refused, TableError::Reserved { name: name.into() });
    }
    for name in ["", &"t".repeat(129)] {
        assert!(matches!(Table::<String, Lww<u32>>::new(table_context(), name.into()), Err(TableError::Name { .. })));
    }
}

#[test]
fn rows_are_put_read_updated_and_removed() {
    let local = table_context();
    let table = vehicles_table(&local);
    let (a, b) = ("a".to_owned(), "b".to_owned());
    assert!(table.is_empty() && table.get(&a).is_none());
    table.insert(&b, &2).unwrap();
    table.insert(&a, &1).unwrap();
    assert_eq!(table.update(&a, |row| row.map(|row| row + 10)), Ok(Some(11)));
    assert!(table.contains_key(&a));
    let both = [(a.clone(), 11), (b.clone(), 2)];
    assert_eq!(vehicles_table(&local).select(|_, _| true), both, "in the order of their keys");
    assert_eq!(vehicles_table(&local).iter().collect::<std::collections::BTreeMap<_, _>>(), both.into());
    let rows = table.iter();
    assert_eq!(table.remove(&a), Ok(Some(11)));
    assert_eq!(table.remove(&a), Ok(None));
    assert_eq!(table.update(&b, |_| None), Ok(None));
    assert_eq!(table.len(), 0);
    assert_eq!(rows.count(), 2, "a picture stays as it was taken");
}

#[test]
fn a_key_that_is_too_long_is_refused_and_changes_nothing() {
    let local = table_context();
    let table = vehicles_table(&local);
    let long = "k".repeat(MAX_KEY);
    let too_long = RowError::KeyTooLong { bytes: MAX_KEY + 2, most: MAX_KEY };
    assert_eq!(table.insert(&long, &1), Err(WriteError::Row(too_long.clone())));
    assert_eq!(table.try_get(&long), Err(too_long));
    assert_eq!(table.get(&long), None);
    assert_eq!(table.skipped(), 0, "a key that cannot be there is no foreign row");
    assert!(table.is_empty());
}

#[test]
fn the_maximum_length_of_a_key_depends_on_the_type_of_value() {
    let local = table_context();
    let counts = Table::<String, Counter>::new(Arc::clone(&local), "counts".into()).unwrap();
    let bags = Table::<String, Bag<u32>>::new(Arc::clone(&local), "bags".into()).unwrap();
    // The length of such a long text takes two bytes.
    let key = |bytes| "k".repeat(bytes - 2);
    let too_long = |bytes, most| WriteError::Row(RowError::KeyTooLong { bytes, most });
    for (most, write) in [
        (1_014, &(|key: String| counts.add(&key, 1).map(drop)) as &dyn Fn(String) -> Result<(), WriteError>),
        (998, &|key| bags.insert(&key, &1)),
    ] {
        assert_eq!(write(key(most)), Ok(()));
        assert_eq!(write(key(most + 1)), Err(too_long(most + 1, most)));
        assert_eq!(write(key(5_000)), Err(too_long(5_000, most)), "the same limit in each message");
    }
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn cleared_and_dropped_tables_make_room_for_others() {
    let local = table_context();
    let open = |number: u32| Table::<u32, Counter>::new(Arc::clone(&local), format!("room-{number}").as_str().into());
    let mut watched = open(0).unwrap().watch();
    let kept = open(1).unwrap();
    kept.add(&1, 1).unwrap();
    drop(kept);
    for number in 2..3_000 {
        let table = open(number).unwrap();
        table.add(&1, 1).unwrap();
        table.clear().unwrap();
    }
    assert_eq!(open(1).unwrap().get(&1), Some(1), "it has a row");
    open(0).unwrap().add(&1, 1).unwrap();
    assert!(watched.next().await.is_some_and(|change| change.is_ok()), "a watch needs no handle");
    let all: Vec<_> = (3_000..5_000).map_while(|number| open(number).ok()).collect();
    assert!(all.len() < 1_024, "{}", all.len());
}

#[test]
fn rows_of_another_type_are_skipped_kept_and_counted() {
    let local = table_context();
    let (a, b) = ("a".to_owned(), "b".to_owned());
    let text = encode_value("no number").unwrap();
    let name = TableName::new("vehicles").unwrap();
    local.store.put(Clock::start().now(), &name, &encode_key(&a).unwrap(), &text).unwrap();
    let table = vehicles_table(&local);
    table.insert(&b, &2).unwrap();
    assert_eq!(table.get(&a), None);
    assert_eq!(table.iter().collect::<Vec<_>>(), [(b, 2)]);
    assert_eq!(table.skipped(), 2);
    assert!(matches!(table.try_get(&a), Err(RowError::Decode { what: "value", .. })));
    assert!(matches!(table.update(&a, |_| Some(1)), Err(WriteError::Row(RowError::Decode { .. }))));
    assert_eq!((table.len(), table.contains_key(&a)), (2, true));
    assert_eq!(local.store.get(&name, &encode_key(&a).unwrap()).as_deref(), Some(&*text));
}

#[test]
fn writes_fail_before_the_node_is_ready_and_after_it_ended() {
    let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(1), 0)));
    let local = Arc::new(TableContext::new(
        Arc::clone(&store),
        Clock::start(),
        &node_id(),
        NodeShutdownState::new(),
        None,
        Default::default(),
    ));
    let table = vehicles_table(&local);
    let key = "a".to_owned();
    assert_eq!(table.insert(&key, &1), Err(WriteError::NotReady));
    store.open();
    table.insert(&key, &1).unwrap();
    local.mark_node_ended(Ended::Stopped);
    assert_eq!(table.insert(&key, &2), Err(WriteError::Gone(Ended::Stopped)));
    assert_eq!(table.remove(&key), Err(WriteError::Gone(Ended::Stopped)));
    assert_eq!(table.update(&key, |_| Some(2)), Err(WriteError::Gone(Ended::Stopped)));
    assert_eq!(table.get(&key), Some(1), "the last state can still be read");
}

#[tokio::test]
async fn a_watch_receives_later_writes_only() {
    let local = table_context();
    let table = vehicles_table(&local);
    let key = "a".to_owned();
    table.insert(&key, &1).unwrap();
    let (rows, mut watch) = table.watch_with_rows();
    assert_eq!(rows.collect::<Vec<_>>(), [(key.clone(), 1)]);
    table.insert(&key, &2).unwrap();
    table.remove(&key).unwrap();
    local.mark_node_ended(Ended::Stopped);
    let change = |old, new| Some(Ok(Change { key: key.clone(), old, new, origin: Origin::Local }));
    assert_eq!(watch.next().await, change(Some(1), Some(2)));
    assert_eq!(watch.next().await, change(Some(2), None));
    assert_eq!(watch.next().await, None);
}

fn encode_u32(value: u32) -> Vec<u8> {
    encode_value(&value).unwrap()
}

#[test]
fn an_update_puts_removes_or_keeps() {
    let up = |value: Option<u32>| Some(value.unwrap_or(0) + 1);
    assert!(
        matches!(compute_row_update::<_, Compact>(&row_reader(), None, up), Ok((RowUpdate::Put(new), Some(1))) if new == encode_u32(1))
    );
    assert!(
        matches!(compute_row_update::<_, Compact>(&row_reader(), Some(&encode_u32(1)), up), Ok((RowUpdate::Put(new), Some(2))) if new == encode_u32(2))
    );
    assert!(matches!(
        compute_row_update::<_, Compact>(&row_reader(), Some(&encode_u32(1)), |_| None::<u32>),
        Ok((RowUpdate::Remove, None))
    ));
    assert!(matches!(
        compute_row_update::<_, Compact>(&row_reader(), None, |_| None::<u32>),
        Ok((RowUpdate::Keep, None))
    ));
    let same = compute_row_update::<_, Compact>(&row_reader(), Some(&encode_u32(1)), |value: Option<u32>| value);
    assert!(matches!(same, Ok((RowUpdate::Keep, Some(1)))), "the same value again is no write");
}

#[test]
fn an_update_of_a_row_of_another_type_leaves_it_alone() {
    let foreign = encode_value("no number").unwrap();
    let outcome = compute_row_update::<_, Compact>(&row_reader(), Some(&foreign), |_| -> Option<u32> {
        panic!("there is nothing to be changed")
    });
    assert!(matches!(outcome, Err(RowError::Decode { what: "value", .. })));
}

#[test]
fn an_update_to_a_value_that_does_not_fit_is_refused() {
    let outcome = compute_row_update::<_, Compact>(&row_reader(), None, |_| Some("v".repeat(MAX_VALUE)));
    assert!(matches!(outcome, Err(RowError::ValueTooLong { .. })));
}

#[test]
fn refusals_of_the_store_keep_their_meaning() {
    assert_eq!(WriteError::from(store::StoreWriteError::NotReady), WriteError::NotReady);
    assert!(WriteError::NotReady.to_string().contains("Cluster::wait_ready"));
}

#[tokio::test]
async fn a_write_reaches_only_the_watchers_of_its_key() {
    let local = table_context();
    let table = vehicles_table(&local);
    let keys: Vec<String> = (0..100).map(|number| format!("car {number}")).collect();
    let mut watches: Vec<_> = keys.iter().map(|key| table.watch_key(key).1).collect();
    assert_eq!(table.shared.key_watchers().len(), 100);
    table.insert(&keys[7], &417).unwrap();
    assert_eq!(watches[7].next().await.unwrap().unwrap().new, Some(417));
    watches.truncate(50);
    assert_eq!(table.shared.key_watchers().len(), 50);
    local.mark_node_ended(Ended::Stopped);
    for mut watch in watches {
        assert_eq!(watch.next().await, None);
    }
    assert_eq!(table.shared.key_watchers().len(), 0);
}

#[test]
fn an_unused_table_may_get_another_type_and_keeps_its_settings() {
    let local = table_context();
    vehicles_table(&local).insert("a", &1).unwrap();
    let counts = || Table::<String, Counter>::new(Arc::clone(&local), "vehicles".into());
    assert!(matches!(counts(), Err(TableError::Differs { .. })), "it has a row");
    vehicles_table(&local).clear().unwrap();
    counts().unwrap().add("a", 1).unwrap();
    drop(Table::<u32, Lww<u32>>::new(Arc::clone(&local), TableConfig::new("scratch").local()).unwrap());
    drop(Table::<u32, Lww<u32>>::new(Arc::clone(&local), "another".into()).unwrap());
    let scratch = Table::<u32, Lww<u32>>::new(Arc::clone(&local), "scratch".into()).unwrap();
    assert_eq!(scratch.scope(), Scope::Local);
}

#[test]
fn the_longest_name_fits_with_every_form() {
    fn check_name_limit<T: TableValue>() {
        let open = |bytes| Table::<String, T>::new(table_context(), "t".repeat(bytes).as_str().into());
        assert!(open(120).is_ok());
        let error = open(121).unwrap_err().to_string();
        assert!(error.ends_with("has 121 bytes; use 1 to 120 bytes"), "{error}");
    }
    check_name_limit::<Counter>();
    check_name_limit::<Lww<u32>>();
    check_name_limit::<Lww<u32, crate::values::Named>>();
    check_name_limit::<Bag<u32>>();
    check_name_limit::<crate::values::Set<u32>>();
    check_name_limit::<crate::values::MultiValue<u32>>();
    check_name_limit::<crate::values::Merge<crdts::GSet<u32>>>();
}

#[tokio::test]
async fn a_wait_for_a_key_is_a_watcher_of_that_key_only() {
    let local = table_context();
    let table = vehicles_table(&local);
    let mut wait = Box::pin(table.wait_exists("a", std::time::Duration::from_secs(60)));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(wait.as_mut().poll(&mut context).is_pending());
    assert_eq!((table.shared.key_watchers().len(), table.shared.stored.watcher_count()), (1, 1));
    table.insert("a", &1).unwrap();
    assert_eq!(wait.await, Ok(1));
    assert_eq!(table.shared.key_watchers().len(), 0);
}

#[test]
fn a_dropped_stream_of_conflicts_is_freed_at_once() {
    let table = vehicles_table(&table_context());
    let [first, second] = [table.conflicts(), table.conflicts()];
    drop(first);
    assert!(table.shared.stored.has_conflict_sinks());
    drop(second);
    assert!(!table.shared.stored.has_conflict_sinks());
}

/// Writes any number, and reads only even ones.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(try_from = "u8")]
struct Even(u8);

impl TryFrom<u8> for Even {
    type Error = &'static str;

    fn try_from(number: u8) -> Result<Self, Self::Error> {
        if number.is_multiple_of(2) { Ok(Self(number)) } else { Err("odd") }
    }
}

fn is_one_way<T>(result: &Result<T, WriteError>) -> bool {
    matches!(result, Err(WriteError::Row(RowError::OneWay { .. })))
}

#[test]
fn every_put_of_a_type_of_the_application_is_read_back() {
    let table = Table::<Even, Lww<Vec<Even>>>::new(table_context(), "even".into()).unwrap();
    for _ in 0..200 {
        table.insert(&Even(0), &vec![Even(2)]).unwrap();
        assert!(is_one_way(&table.insert(&Even(0), &vec![Even(1)])));
        assert!(is_one_way(&table.insert(&Even(1), &vec![])));
        assert!(is_one_way(&table.insert_many([(Even(0), vec![Even(1)])])));
    }
}

#[test]
fn a_standard_type_with_too_many_empty_parts_is_refused() {
    fn is_refused<V: Serialize + DeserializeOwned + Clone + 'static>(empty: V) -> bool {
        let table = Table::<u8, Lww<Vec<V>>>::new(table_context(), "empty".into()).unwrap();
        is_one_way(&table.insert(&0, &vec![empty; 70_000]))
    }
    assert!(is_refused(()) && is_refused([0_u8; 0]));
}

#[test]
fn standard_types_come_back_without_a_check() {
    type Standard = ((u128, i128, usize, f32, f64), Vec<Option<Option<char>>>, Box<str>, [bool; 2], String);
    fn check<E: crate::values::Encoding>() {
        let table = Table::<String, Lww<Standard, E>>::new(table_context(), "standard".into()).unwrap();
        assert!(!table.checks_keys && !table.checks_values);
        for length in [0, 1_000] {
            let numbers = (u128::MAX, i128::MIN, usize::MAX, f32::INFINITY, -0.0);
            let value = (numbers, vec![None, Some(Some(char::MAX))], "ü".into(), [true, false], "x".repeat(length));
            table.insert("key", &value).unwrap();
            assert_eq!(table.get("key"), Some(value));
        }
    }
    check::<Compact>();
    check::<crate::values::Named>();
}

fn row_reader() -> RowReader {
    RowReader::new("table", Default::default())
}
