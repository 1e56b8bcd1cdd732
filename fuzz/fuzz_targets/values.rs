//! Any bytes as what applications send and store: messages, keys, values in both encodings, shares, signals, and the
//! records of servers. Nothing panics, and no decoder overflows the stack or runs without an end.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned, de::IgnoredAny};
use unisono::ReplicaId;
use unisono::internal::cluster::{recode_offer, recode_packet};
use unisono::internal::patterns::{read_creations, recode_topic_packet};
use unisono::internal::signals;
use unisono::internal::store::{ChangeSink, Origin, RowChange, Store, StoreConfig, TableName};
use unisono::internal::time::Now;
use unisono::internal::values::{
    self, Bag, Compact, Counter, Encoding, MultiValue, Named, ReplicaShareIndex, Set, TableValue,
};

/// A value with each form that serde knows. It can be nested without an end, and has parts that take no bytes.
#[derive(Serialize, Deserialize)]
enum Tree {
    Leaf,
    Next(Box<Tree>),
    Pair(Option<Box<Tree>>, i64),
    List(Vec<Tree>),
    Map(BTreeMap<String, Tree>),
    Fields { car: Car, letter: char },
    Empty(Vec<()>),
}

/// A row of which a later version of the program may know more fields.
#[derive(Serialize, Deserialize, Default)]
struct Car {
    #[serde(default, alias = "place")]
    space: u32,
    #[serde(default)]
    towed: Vec<Car>,
}

pub(crate) fn decode_all(bytes: &[u8]) {
    if let Some(again) = recode_offer(bytes) {
        assert_eq!(recode_offer(&again), Some(again));
    }
    if let Some(again) = recode_packet(&Bytes::copy_from_slice(bytes)) {
        assert_eq!(again, bytes, "a header has one encoding");
    }
    if let Some(again) = recode_topic_packet(bytes) {
        assert_eq!(recode_topic_packet(&again), Some(again));
    }
    if let Some(parts) = signals::decode_load_row(bytes) {
        assert!(!signals::total_load_score(&parts).is_nan(), "{parts:?}");
        assert_eq!(
            signals::decode_load_row(&signals::encode_load_row(signals::load_bucket_of_row(bytes), &parts)),
            Some(parts)
        );
    }
    let _ = values::decode_key::<(String, Vec<u16>)>(bytes);
    let _ = Named::value::<IgnoredAny>(bytes);
    decode_and_update::<Tree>(bytes);
    decode_and_update::<Car>(bytes);
    decode_as_shares::<Counter>(bytes);
    decode_as_shares::<MultiValue<Tree>>(bytes);
    decode_as_shares::<Set<String>>(bytes);
    decode_as_shares::<Bag<u8>>(bytes);
    decode_as_creation_record(bytes);
}

fn decode_and_update<V: Serialize + DeserializeOwned>(bytes: &[u8]) {
    if let Ok(value) = Compact::value::<V>(bytes) {
        let _ = Compact::update(bytes, &value);
    }
    if let Ok(value) = Named::value::<V>(bytes) {
        let _ = Named::update(bytes, &value);
    }
}

/// Reads the bytes as rows of shares, separated by 0xff. The first byte of a row names its author, or is the length of
/// a row key that follows.
fn decode_as_shares<T: TableValue>(bytes: &[u8]) {
    let groups = ReplicaShareIndex::new(T::SHARES.expect("a value of shares"));
    let mut keys = vec![&b"key"[..]];
    for (first, rest) in bytes.split(|byte| *byte == 0xff).filter_map(<[u8]>::split_first).take(8) {
        let author = ReplicaId((first % 4).into());
        let (row_key, value) = rest.split_at(usize::from(first % 32).min(rest.len()));
        let (row_key, value) = if *first < 128 {
            let part = &row_key[..row_key.len() / 4];
            (values::replica_share_row_key(b"key", part, author).expect("a short key"), [&[0; 8], rest].concat())
        } else {
            keys.extend(row_key.get(1).and_then(|length| row_key.get(2..2 + usize::from(*length))));
            (row_key.to_vec(), value.to_vec())
        };
        let (key, new) = (row_key[..].into(), Some(value[..].into()));
        groups.on_change(&RowChange { key, old: None, new, origin: Origin::Remote(author) });
    }
    for key in keys {
        let _ = values::merge_replica_shares::<T>(&groups.live_crdt_shares_of_key(key));
    }
}

/// Reads the bytes as the record of a created table, and as a place in the queue for it.
fn decode_as_creation_record(bytes: &[u8]) {
    let (store, now) = (Arc::new(Store::new(StoreConfig::new(ReplicaId(1), 7))), Now::default());
    let name = |name| TableName::new(name).expect("a valid name");
    store.open();
    if store.put(now, &name("_tables"), b"cars", bytes).is_ok() {
        store.put_own(now, &name("@creating"), b"cars", bytes).expect("the same value fits");
        read_creations(now, store, "cars");
    }
}
