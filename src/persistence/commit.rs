//! [`Commit`]: the changes that reach a disk together, and their form in the log.

use serde::{Deserialize, Serialize};

use crate::crdt::codec::BorrowedBytes;
use crate::crdt::{EncodedEntry, Record, RowKey};
use crate::store::{Checkpoint, DiskChange, DiskChanges, DownDisks, TableName, TypesByTable};

/// From this size on, a commit goes straight to the data file, and ends a compaction.
const MAX_SMALL_COMMIT_ROWS: usize = 4_096;
const MAX_SMALL_COMMIT_BYTES: usize = 4 << 20;

/// The changes of the replicated and of the local tables.
#[derive(Clone, Debug, Default)]
pub(super) struct Commit(pub(super) [Option<DiskChanges>; 2]);

/// The changes of one scope in the log, whose format has these fields in this order. `E` is an entry.
#[derive(Serialize, Deserialize)]
struct LoggedChanges<'a, E> {
    /// The table, the key, and the entry unless the row is gone.
    #[serde(borrow)]
    rows: Vec<(&'a str, &'a [u8], Option<E>)>,
    checkpoint: Checkpoint,
    types: Option<TypesByTable>,
    disk_list: Option<Vec<(&'a [u8], E)>>,
    down_disks: Option<DownDisks>,
}

type BorrowedEntry<'a> = EncodedEntry<BorrowedBytes<'a>>;

impl Commit {
    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }

    pub(super) fn is_large(&self) -> bool {
        self.0.iter().flatten().any(|changes| {
            let records = changes.rows.iter().filter_map(|(_, _, record)| record.as_ref());
            changes.replaces_all
                || changes.rows.len() > MAX_SMALL_COMMIT_ROWS
                || records.map(Record::key_value_len).sum::<usize>() > MAX_SMALL_COMMIT_BYTES
        })
    }

    /// Makes one commit of this and a later one.
    pub(super) fn append(&mut self, later: Self) {
        for (changes, later) in self.0.iter_mut().zip(later.0) {
            let Some(mut later) = later else { continue };
            if let Some(mut earlier) = changes.take() {
                if !later.replaces_all {
                    earlier.rows.append(&mut later.rows);
                    (later.rows, later.replaces_all) = (earlier.rows, earlier.replaces_all);
                }
                later.types = later.types.or(earlier.types);
                later.disk_list = later.disk_list.or(earlier.disk_list);
                later.down_disks = later.down_disks.or(earlier.down_disks);
            }
            *changes = Some(later);
        }
    }

    /// Appends the encoding of a commit that does not replace all rows.
    pub(super) fn encode(&self, bytes: &mut Vec<u8>) -> postcard::Result<()> {
        let scopes = self.0.each_ref().map(|changes| {
            let DiskChanges { rows, checkpoint, types, disk_list, down_disks, .. } = changes.as_ref()?;
            let rows = rows.iter().map(|(table, key, it)| (table.as_str(), &key[..], it.as_ref().map(Record::entry)));
            Some(LoggedChanges {
                rows: rows.collect(),
                checkpoint: checkpoint.clone(),
                types: types.clone(),
                disk_list: disk_list.as_ref().map(|rows| rows.iter().map(|row| (row.key(), row.entry())).collect()),
                down_disks: down_disks.clone(),
            })
        });
        *bytes = postcard::to_extend(&scopes, std::mem::take(bytes))?;
        Ok(())
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let scopes: [Option<LoggedChanges<'_, BorrowedEntry<'_>>>; 2] = postcard::from_bytes(bytes).ok()?;
        let [replicated, local] = scopes.map(|changes| transpose(changes.map(decode_changes)));
        Some(Self([replicated?, local?]))
    }
}

fn decode_changes(logged: LoggedChanges<'_, BorrowedEntry<'_>>) -> Option<DiskChanges> {
    let LoggedChanges { rows, checkpoint, types, disk_list, down_disks } = logged;
    let row = |(table, key, entry): (&str, &[u8], Option<_>)| -> Option<DiskChange> {
        Some((TableName::new(table).ok()?, RowKey::from(key), transpose(entry.map(|entry| to_record(key, entry)))?))
    };
    let rows = rows.into_iter().map(row).collect::<Option<_>>()?;
    let disk_list = disk_list.map(|rows| rows.into_iter().map(|(key, entry)| to_record(key, entry)).collect());
    Some(DiskChanges { replaces_all: false, rows, checkpoint, types, disk_list: transpose(disk_list)?, down_disks })
}

pub(super) fn to_record(key: &[u8], entry: BorrowedEntry<'_>) -> Option<Record> {
    let (meta, value) = entry.into_meta_and_value().ok()?;
    Some(Record::new(key, meta, value.as_deref().unwrap_or_default()))
}

/// `None` if an optional part is there, and has failed to decode.
#[expect(clippy::option_option, reason = "one level is the failure")]
fn transpose<T>(part: Option<Option<T>>) -> Option<Option<T>> {
    part.map_or(Some(None), |decoded| decoded.map(Some))
}
