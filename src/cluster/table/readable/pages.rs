//! Finds one key, or a page of keys. The cost does not depend on the size of the table, and no snapshot is taken.

use std::fmt;
use std::str::FromStr;

use base64ct::{Base64UrlUnpadded, Encoding};

use super::row::{ReadableRow, compare_keys, escape_bytes};
use super::view::{JsonTable, UndecodedEntry, guarded};
use crate::cluster::table::open_tables::OpenTable;
use crate::store::ScanPosition;
use crate::values::{ElementsVersion, EncodedValue, plain_text};

/// How many members of a set or a bag are shown in a list or a change, and how many for a single key.
pub(super) const MAX_MEMBERS_IN_LIST: usize = 100;
pub(super) const MAX_MEMBERS_OF_ONE_KEY: usize = 10_000;

/// A page ends early when it has looked at this many keys, or holds this many bytes of encoded keys and values.
const MAX_KEYS_SEARCHED_PER_PAGE: usize = 50_000;
const MAX_PAGE_BYTES: usize = 1 << 20;

/// How many keys of an index are read under one lock.
const KEYS_PER_INDEX_STEP: usize = 256;

/// Where a page begins: at a slot of the store, or at an encoded key of an index.
#[derive(Clone)]
pub(crate) enum PageCursor {
    Slot(ScanPosition),
    Key(Vec<u8>),
}

impl fmt::Display for PageCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Slot(ScanPosition { shard, slot_count, slot }) => write!(f, "{shard}.{slot_count}.{slot}"),
            Self::Key(key) => write!(f, "k{}", Base64UrlUnpadded::encode_string(key)),
        }
    }
}

impl FromStr for PageCursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let slot = || match text.split('.').map(str::parse).collect::<Result<Vec<_>, _>>().ok()?[..] {
            [shard, slot_count, slot] => Some(Self::Slot(ScanPosition { shard, slot_count, slot })),
            _ => None,
        };
        let key = || Base64UrlUnpadded::decode_vec(text.strip_prefix('k')?).ok().map(Self::Key);
        slot()
            .or_else(key)
            .ok_or_else(|| format!("{text:?} is not a valid cursor; pass the `next` value of the previous page"))
    }
}

/// Some rows of a table.
pub(crate) struct RowsPage {
    /// Ordered by key, except that the key that equals the search comes first.
    pub(crate) rows: Vec<ReadableRow>,
    /// Whether the first key equals the search.
    pub(crate) has_exact_key: bool,
    /// `None` at the end of the table.
    pub(crate) next: Option<PageCursor>,
    /// How many keys were looked at.
    pub(crate) searched: usize,
}

/// Encoded keys with their cursors, and the cursor behind them.
type KeyScanStep = (Vec<(PageCursor, Vec<u8>)>, Option<PageCursor>);

impl JsonTable {
    /// The open table, if its values are made of shares and can be decoded.
    pub(super) fn indexed(&self) -> Option<&OpenTable> {
        self.open.as_deref().filter(|_| self.values.is_some_and(|values| values.layout.is_some()))
    }

    /// The same table, but with the bytes of single shares if this node has no index that groups them.
    pub(crate) fn for_paging(mut self) -> Self {
        self.values = self.values.filter(|values| values.layout.is_none() || self.open.is_some());
        if self.values.is_none() && self.form() != "lww" {
            self.keys = None;
        }
        self
    }

    /// What to do if keys or values are shown as bytes.
    pub(crate) fn hint(&self) -> Option<String> {
        let what = match (self.keys, self.values) {
            (Some(_), Some(_)) => return None,
            (None, Some(_)) => "keys",
            (_, None) => "keys and values",
        };
        Some(format!("{what} are shown as their encoded bytes; {}", self.remedy()))
    }

    /// The error for a request that needs the types.
    pub(super) fn types_are_unknown(&self) -> String {
        format!("this node does not know the key and value types of the table {:?}; {}", self.name(), self.remedy())
    }

    fn remedy(&self) -> &'static str {
        match self.open {
            Some(_) => "call `readable()` on the table in this node's application",
            None => "query a node whose application opens the table and calls `readable()` on it",
        }
    }

    /// How many rows all pages have together.
    pub(crate) fn key_count(&self) -> usize {
        match self.indexed() {
            Some(OpenTable { groups: Some(groups), .. }) => groups.len(),
            Some(OpenTable { elements: Some(elements), .. }) => elements.key_count(),
            _ => self.stored.len(),
        }
    }

    /// Encodes a key that is given as JSON, or as a string without quotes.
    pub(crate) fn encode_key(&self, text: &str) -> Result<Vec<u8>, String> {
        let keys = self.keys.ok_or_else(|| self.types_are_unknown())?;
        guarded(|| (keys.encode)(text)).map_err(|why| format!("the key does not match the table's key type: {why}"))
    }

    /// The row of an encoded key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<ReadableRow> {
        let entry = self.entry(key, MAX_MEMBERS_OF_ONE_KEY)?;
        let mut row = self.decode(&entry);
        if self.is_changed_by_json(&entry.value) {
            row.problem.get_or_insert_with(|| {
                "JSON cannot represent all of this value, so `set` cannot restore it".to_owned()
            });
        }
        Some(row)
    }

    pub(super) fn entry(&self, key: &[u8], max_members: usize) -> Option<UndecodedEntry> {
        match self.indexed() {
            Some(OpenTable { groups: Some(groups), .. }) => {
                let shares = groups.live_crdt_shares_of_key(key);
                (!shares.is_empty()).then(|| UndecodedEntry::new(key, EncodedValue::Shares(shares)))
            }
            Some(OpenTable { elements: Some(elements), .. }) => {
                Some(entry_of_elements(key, &elements.get(key)?, max_members))
            }
            _ => UndecodedEntry::of_record(&self.stored.record(key)?),
        }
    }

    /// Up to `limit` rows, at least 1, whose key contains `search` in any case. A page can be short, or even empty,
    /// before the end of the table.
    pub(crate) fn page(&self, from: Option<PageCursor>, search: &str, limit: usize) -> RowsPage {
        let exact = self.encode_key(search).ok().filter(|_| !search.is_empty());
        let first = exact.as_ref().filter(|_| from.is_none()).and_then(|key| self.entry(key, MAX_MEMBERS_IN_LIST));
        let mut rows: Vec<_> = first.iter().map(|entry| self.decode(entry)).collect();
        let (search, mut next, mut searched, mut bytes) = (search.to_lowercase(), from, 0, 0);
        'page: loop {
            let (keys, behind) = self.scan_keys(next);
            for (cursor, key) in keys {
                let is_wanted = exact.as_ref() != Some(&key) && self.key_contains(&key, &search);
                if let Some(entry) = is_wanted.then(|| self.entry(&key, MAX_MEMBERS_IN_LIST)).flatten() {
                    if rows.len() >= limit.max(1) || bytes >= MAX_PAGE_BYTES {
                        next = Some(cursor);
                        break 'page;
                    }
                    bytes += key.len() + entry.value_bytes().len();
                    rows.push(self.decode(&entry));
                }
                searched += 1;
            }
            next = behind;
            if next.is_none() || searched >= MAX_KEYS_SEARCHED_PER_PAGE {
                break;
            }
        }
        rows[usize::from(first.is_some())..].sort_by(|one, other| compare_keys(&one.key, &other.key));
        RowsPage { rows, has_exact_key: first.is_some(), next, searched }
    }

    fn key_contains(&self, key: &[u8], lowercase: &str) -> bool {
        let text = || self.decode_key(key).and_then(Result::ok).map_or_else(|| escape_bytes(key), plain_text);
        lowercase.is_empty() || text().to_lowercase().contains(lowercase)
    }

    /// A cursor of the other kind counts as the beginning: a table changes its kind when it becomes readable.
    fn scan_keys(&self, from: Option<PageCursor>) -> KeyScanStep {
        let (slot, key) = match from {
            Some(PageCursor::Slot(slot)) => (slot, Vec::new()),
            Some(PageCursor::Key(key)) => (ScanPosition::default(), key),
            None => Default::default(),
        };
        let mut keys = match self.indexed() {
            Some(OpenTable { groups: Some(groups), .. }) => groups.keys_from(&key, KEYS_PER_INDEX_STEP + 1),
            Some(OpenTable { elements: Some(elements), .. }) => elements.keys_from(&key, KEYS_PER_INDEX_STEP + 1),
            _ => {
                let (records, next) = self.stored.scan(slot);
                let keys = records.into_iter().map(|(at, record)| (PageCursor::Slot(at), record.key().to_vec()));
                return (keys.collect(), next.map(PageCursor::Slot));
            }
        };
        let next = (keys.len() > KEYS_PER_INDEX_STEP).then(|| keys.pop()).flatten();
        (keys.into_iter().map(|key| (PageCursor::Key(key.clone()), key)).collect(), next.map(PageCursor::Key))
    }
}

/// A set or a bag with at most this many members, usually those that were added last.
pub(super) fn entry_of_elements(key: &[u8], elements: &ElementsVersion, max_members: usize) -> UndecodedEntry {
    let (rows, left_out) = elements.newest_rows(max_members);
    UndecodedEntry { left_out, ..UndecodedEntry::new(key, EncodedValue::Shares(rows)) }
}
