//! Local writes that wait to be sent.
//!
//! The queue holds whole rows in the order they were written. A new owner row replaces the waiting row of the same key
//! and lists the dots it replaced, because signals may change faster than they are sent. The queue is bounded in bytes.
//! On overflow, all waiting rows are dropped and left to repair: a node that falls this far behind cannot push them in
//! time anyway. The rows of a small transaction are a group: they are taken or dropped together.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::row_groups::RowGroups;
use crate::crdt::RowKey;
use crate::store::rows::row::{Row, TableName};
use crate::time::Instant;

/// While rows wait, further writes wake the engine this often. The engine lets rows wait for less than a millisecond,
/// and its timers cannot measure that: those of tokio fire up to two milliseconds late.
const OUTBOX_REWAKE_INTERVAL: Duration = Duration::from_micros(125);

/// Local writes that were taken from the queue.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OutboxBatch {
    /// The rows, oldest first.
    pub rows: Vec<Row>,
    /// The small transactions among the rows.
    pub groups: RowGroups,
    /// Whether rows were dropped since the last call; a repair session has to bring them.
    pub overflowed: bool,
}

/// The queue behind [`OutboxBatch`].
#[derive(Debug)]
pub(in crate::store) struct OutboxQueue {
    limit_bytes: usize,
    bytes: usize,
    rows: VecDeque<Row>,
    groups: RowGroups,
    /// The number of the first row in the queue. Row numbers only grow.
    first: u64,
    /// The numbers of the waiting owner rows.
    owners: BTreeMap<(TableName, RowKey), u64>,
    overflowed: bool,
    /// When a write last woke the engine.
    last_wake: Instant,
    /// Whether the waiting rows have not woken the engine. The next row must then do that, as if they were not there.
    is_wake_owed: bool,
    pub(in crate::store) dropped: u64,
}

impl OutboxQueue {
    pub(in crate::store) fn new(limit_bytes: usize) -> Self {
        Self {
            limit_bytes,
            bytes: 0,
            rows: VecDeque::new(),
            groups: RowGroups::default(),
            first: 0,
            owners: BTreeMap::new(),
            overflowed: false,
            last_wake: Instant::ZERO,
            is_wake_owed: false,
            dropped: 0,
        }
    }

    /// Adds a row; returns whether the queue was empty.
    #[inline]
    pub(in crate::store) fn push(&mut self, mut row: Row) -> bool {
        let was_empty = std::mem::take(&mut self.is_wake_owed) || self.rows.is_empty();
        let is_owner = row.table.is_owner();
        if is_owner && self.coalesce(&mut row) {
            return was_empty;
        }
        let size = row.max_encoded_bytes();
        self.make_room(size);
        if is_owner {
            let number = self.first + self.rows.len() as u64;
            self.owners.insert((row.table.clone(), row.key.clone()), number);
        }
        self.bytes += size;
        self.rows.push_back(row);
        was_empty
    }

    /// The last write has not woken the engine, although it should have.
    pub(in crate::store) fn owe_wake(&mut self) {
        self.is_wake_owed = true;
    }

    /// Drops all waiting rows if this many more bytes exceed the limit.
    #[inline]
    fn make_room(&mut self, bytes: usize) {
        if self.bytes + bytes > self.limit_bytes {
            self.dropped += self.rows.len() as u64;
            self.overflowed |= !self.rows.is_empty();
            self.clear();
        }
    }

    /// Adds the rows of one write; returns whether to wake the engine.
    #[inline]
    pub(in crate::store) fn push_and_should_wake_engine(
        &mut self,
        now: Instant,
        first: Row,
        mut others: impl Iterator<Item = Row>,
    ) -> bool {
        let was_empty = match others.next() {
            None => self.push(first),
            Some(second) => self.push_transaction([first, second].into_iter().chain(others)),
        };
        let wakes = was_empty || now.since(self.last_wake) >= OUTBOX_REWAKE_INTERVAL;
        if wakes {
            self.last_wake = now;
        }
        wakes
    }

    /// Adds several rows, as a group if they are few; returns whether the queue was empty.
    fn push_transaction(&mut self, mut rows: impl Iterator<Item = Row>) -> bool {
        let was_empty = std::mem::take(&mut self.is_wake_owed) || self.rows.is_empty();
        let head: Vec<Row> = rows.by_ref().take(RowGroups::MAX_ROWS + 1).collect();
        let bytes = head.iter().map(Row::max_encoded_bytes).sum();
        if head.len() <= RowGroups::MAX_ROWS && bytes <= self.limit_bytes {
            self.make_room(bytes);
            self.groups.insert(&head);
        }
        for row in head.into_iter().chain(rows) {
            self.push(row);
        }
        was_empty
    }

    /// Replaces the waiting row of the same key by an owner row. Returns false if there is none, or if it is full.
    fn coalesce(&mut self, row: &mut Row) -> bool {
        let Some(number) = self.owners.get(&(row.table.clone(), row.key.clone())) else { return false };
        let place = usize::try_from(number - self.first).expect("a place in the queue");
        let waiting = &mut self.rows[place];
        if waiting.replaced_seqs.len() == Row::MAX_REPLACED_SEQS {
            return false;
        }
        self.bytes -= waiting.max_encoded_bytes();
        row.replaced_seqs = std::mem::take(&mut waiting.replaced_seqs);
        row.replaced_seqs.push(waiting.entry.dot.seq);
        self.bytes += row.max_encoded_bytes();
        std::mem::swap(waiting, row);
        true
    }

    /// Takes the oldest rows, and more than `max_rows` only to complete a group.
    pub(in crate::store) fn take(&mut self, max_rows: usize) -> OutboxBatch {
        let (rows, groups) = match self.rows.len() {
            // The common case: the engine calls this after every input.
            0 => Default::default(),
            waiting if waiting <= max_rows => (self.take_all(), std::mem::take(&mut self.groups)),
            waiting => {
                let mut count = 0;
                while count < max_rows {
                    count += self.groups.len_from(&self.rows[count]);
                }
                let rows = self.drain_oldest(count.min(waiting));
                let groups = self.groups.extract(&rows);
                (rows, groups)
            }
        };
        OutboxBatch { rows, groups, overflowed: std::mem::take(&mut self.overflowed) }
    }

    /// Takes all rows without visiting them, because writers wait meanwhile.
    fn take_all(&mut self) -> Vec<Row> {
        /// Capacity for the rows that are likely to arrive before the next call.
        const MAX_PREALLOCATED_ROWS: usize = 512;
        let count = self.rows.len();
        let rows = std::mem::replace(&mut self.rows, VecDeque::with_capacity(count.min(MAX_PREALLOCATED_ROWS)));
        self.owners.clear();
        self.bytes = 0;
        self.first += count as u64;
        rows.into()
    }

    /// Drops all rows.
    pub(in crate::store) fn clear(&mut self) {
        self.groups = RowGroups::default();
        self.drain_oldest(self.rows.len());
    }

    fn drain_oldest(&mut self, count: usize) -> Vec<Row> {
        let rows: Vec<_> = self.rows.drain(..count).collect();
        for (number, row) in (self.first..).zip(&rows) {
            self.bytes -= row.max_encoded_bytes();
            if row.table.is_owner() {
                let place = (row.table.clone(), row.key.clone());
                if self.owners.get(&place) == Some(&number) {
                    self.owners.remove(&place);
                }
            }
        }
        self.first += count as u64;
        rows
    }
}
