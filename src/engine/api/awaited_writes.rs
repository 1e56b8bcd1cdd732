//! [`AwaitedWrites`]: the writes of this node for whose copy replies wait.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::crdt::Dot;
use crate::engine::protocol::witness::SeqRange;
use crate::id::ReplicaId;
use crate::store::Row;

/// So many ranges fit a query beside its term.
const MAX_RANGES: usize = 64;
/// The rows of further or larger transactions are not kept. They reach the members in the order of all writes.
const MAX_KEPT_TRANSACTIONS: usize = 1_024;
const MAX_ROWS_OF_KEPT_TRANSACTION: usize = 64;

/// Some writes of one replica. Its size is bounded, so it may name more writes than were added.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct AwaitedWrites {
    /// That of the first write. It differs from the present one if the node has taken a new replica id since.
    author: Option<ReplicaId>,
    ranges: Vec<SeqRange>,
    /// For a witness that lacks them, because they wait behind other rows.
    transactions: Vec<Arc<[Row]>>,
}

impl AwaitedWrites {
    /// All writes up to this one.
    pub(crate) fn up_to(last: Dot) -> Self {
        Self { author: Some(last.replica), ranges: vec![(1, last.seq)], transactions: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(crate) fn add_transaction(&mut self, rows: &[Row]) {
        let Some((first, last)) = rows.first().zip(rows.last()) else { return };
        self.author.get_or_insert(first.entry.dot.replica);
        self.add_range((first.entry.dot.seq, last.entry.dot.seq));
        if rows.len() <= MAX_ROWS_OF_KEPT_TRANSACTION && self.transactions.len() < MAX_KEPT_TRANSACTIONS {
            self.transactions.push(rows.into());
        }
    }

    /// Takes all of the later writes.
    pub(crate) fn append(&mut self, later: &mut Self) {
        self.author = self.author.or(later.author.take());
        for range in later.ranges.drain(..) {
            self.add_range(range);
        }
        let room = MAX_KEPT_TRANSACTIONS - self.transactions.len();
        self.transactions.extend(later.transactions.drain(..).take(room));
    }

    fn add_range(&mut self, (first, last): SeqRange) {
        let is_full = self.ranges.len() == MAX_RANGES;
        match self.ranges.last_mut() {
            Some(known) if is_full || first <= known.1 + 1 => *known = (known.0.min(first), known.1.max(last)),
            _ => self.ranges.push((first, last)),
        }
    }

    pub(in crate::engine) fn is_by(&self, replica: ReplicaId) -> bool {
        self.author.is_none_or(|author| author == replica)
    }

    pub(in crate::engine) fn ranges(&self) -> &[SeqRange] {
        &self.ranges
    }

    pub(in crate::engine) fn transactions(&self) -> impl Iterator<Item = &[Row]> {
        self.transactions.iter().map(|rows| &**rows)
    }
}

/// Shows no keys and values: the descriptions of inputs in recordings use this.
impl fmt::Debug for AwaitedWrites {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ranges.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_ranges_are_joined_and_the_last_one_covers_what_has_no_room() {
        let mut writes = AwaitedWrites::up_to(Dot { replica: ReplicaId(1), seq: 4 });
        writes.add_range((5, 6));
        writes.add_range((8, 8));
        assert_eq!(writes.ranges(), [(1, 6), (8, 8)]);
        for seq in (10..=1_000).step_by(2) {
            writes.add_range((seq, seq));
        }
        assert_eq!((writes.ranges.len(), writes.ranges.last()), (MAX_RANGES, Some(&(132, 1_000))));
    }
}
