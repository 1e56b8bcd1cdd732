//! A record returns what it was made of, and has no more bytes than it needs.

use super::*;
use crate::crdt::Entry;

fn meta_variants() -> Vec<EntryMeta> {
    let dot = Dot { replica: ReplicaId(7), seq: 9 };
    let put = EntryMeta {
        dot,
        stamp: Stamp(100),
        rank_time: Stamp(100),
        rank_author: ReplicaId(7),
        expires: None,
        is_tombstone: false,
    };
    let ranks = [put, EntryMeta { rank_time: Stamp(90), ..put }, EntryMeta { rank_author: ReplicaId(8), ..put }];
    let expiring = |mark: EntryMeta| [mark, EntryMeta { expires: Some(Stamp(u64::MAX)), ..mark }];
    let removals = |mark: EntryMeta| [mark, EntryMeta { is_tombstone: true, ..mark }];
    ranks.into_iter().flat_map(expiring).flat_map(removals).collect()
}

#[test]
fn a_record_returns_what_it_was_made_of() {
    let sizes = [0, 1, 16, 64, 191, 192, 193, 70_000];
    for (key_bytes, value_bytes) in sizes.iter().flat_map(|key| sizes.map(|value| (*key, value))) {
        let (key, value) = (vec![b'k'; key_bytes], vec![b'v'; value_bytes]);
        for mark in meta_variants() {
            let record = Record::new(&key, mark, &value);
            assert_eq!((record.meta(), record.key()), (mark, &key[..]));
            assert_eq!(record.value(), (!mark.is_tombstone).then_some(&value[..]));
            assert_eq!(record.key_value_len(), key_bytes + if mark.is_tombstone { 0 } else { value_bytes });
            assert_eq!(record.entry().meta(), mark);
            assert_eq!((&*record.key_handle(), record.value_handle().as_deref()), (&key[..], record.value()));
        }
    }
}

#[test]
fn only_unchanged_parts_return_the_same_record() {
    for mark in meta_variants() {
        let record = Record::new(b"key", mark, b"value");
        let (key, entry) = (record.key_handle(), record.entry());
        assert!(Record::from_key_and_entry(&key, &entry).ptr_eq(&record));
        assert!(!Record::from_key_and_entry(&RowKey::from(b"key"), &entry).ptr_eq(&record));
        let other = Record::from_key_and_entry(&key, &Entry { stamp: Stamp(1), ..entry.clone() });
        assert_eq!((other.meta().stamp, other.key(), other.value()), (Stamp(1), record.key(), record.value()));
        let removed = Record::from_key_and_entry(&key, &Entry { value: None, ..entry.clone() });
        assert_eq!((removed.is_tombstone(), removed.value()), (true, None));
        let replaced = Record::from_key_and_entry(&key, &Entry { value: Some(Value::from(b"other")), ..entry });
        assert_eq!((replaced.value(), replaced.key()), (Some(&b"other"[..]), &b"key"[..]));
    }
}

#[test]
fn a_record_takes_48_bytes_more_than_its_content() {
    assert_eq!(size_of::<RecordHeader>(), 32);
    assert_eq!([size_of::<Record>(), size_of::<Option<RowKey>>(), size_of::<Option<Value>>()], [size_of::<usize>(); 3]);
}
