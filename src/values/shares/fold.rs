//! Folds: one row of a counter in place of the shares of replicas that have ended.
//!
//! ```text
//!   share of pod-1   version 4, amount 7 ─┐      fold   base 90: what was folded up to the horizon
//!   share of pod-2   version 6, amount 3 ─┴─▶           pod-1 version 4, amount 7; pod-2 version 6, amount 3
//! ```
//!
//! A fold names each absorbed author for the [grace](crate::store::GRACE), and then adds its amount to the base. Folds
//! join: the newest share of each author, and the base with the later horizon. So two sides that fold one share count
//! it once, if they meet within the grace. A newer share of an absorbed author counts in place of the absorbed one.
//!
//! A node that does not know folds reads the row as an ordinary share: its payload is the total, and its lineage
//! replaces the absorbed shares. The amounts and the horizon travel in the lineage, as entries of [`NO_REPLICA`].

use std::collections::BTreeMap;

use super::runs::Removed;
use super::share::{ReplicaShareAuthor, decode_replica_share, replica_share_row_value};
use crate::id::ReplicaId;
use crate::time::Stamp;
use crate::values::codec::row_codec::{RowError, decode_value, encode_value};

/// How many authors one fold names at most: its row must fit into a value. Further shares wait.
pub(super) const MAX_FOLDED_AUTHORS: usize = 1_500;

/// What a fold has in place of the hash of a node's name.
const FOLD_NODE_HASH: u64 = u64::MAX;

/// In a fold's lineage, the first entry of this author has the horizon. Later ones describe the next entry: its
/// removed part, if they have a version, and else its amount.
pub(super) const NO_REPLICA: ReplicaId = ReplicaId(0);

/// A lineage as it is encoded: version, whether it is a removal marker, and (author, up to, since) of replaced shares.
type EncodedLineage = (Stamp, bool, Vec<(ReplicaId, u64, u64)>);

/// The author of the folds that a replica writes, and the reverse.
pub(super) fn fold_author(replica: ReplicaId) -> ReplicaId {
    ReplicaId(!replica.0)
}

/// A row that a fold replaces.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Absorbed {
    pub(super) version: Stamp,
    /// The version of the fold that absorbed it first.
    pub(super) since: Stamp,
    /// `None` for another fold, whose content is listed instead.
    pub(super) amount: Option<i64>,
    pub(super) removed: Removed,
}

/// The content of a fold.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Fold {
    /// The `since` of the last author that was added to the base; zero if there is no base.
    pub(super) horizon: Stamp,
    pub(super) base: i128,
    pub(super) absorbed: BTreeMap<ReplicaId, Absorbed>,
}

impl Fold {
    /// Reads the version and the content of a fold; `None` if the row is no fold.
    pub(super) fn decode(row_key: &[u8], row_value: &[u8]) -> Option<(ReplicaId, Stamp, Self)> {
        let share =
            decode_replica_share(row_key, row_value).ok().filter(|share| share.author.node == FOLD_NODE_HASH)?;
        let ((version, _, entries), total) = postcard::take_from_bytes::<EncodedLineage>(share.payload).ok()?;
        let (&(NO_REPLICA, 0, horizon), entries) = entries.split_first()? else { return None };
        let (mut absorbed, mut amount) = (BTreeMap::new(), None);
        let mut removed = Removed::default();
        for &(author, version, since) in entries {
            if author == NO_REPLICA && version != 0 {
                removed = Removed { up_to: Stamp(version), amount: since.cast_signed() };
            } else if author == NO_REPLICA {
                amount = Some(since.cast_signed());
            } else {
                let removed = std::mem::take(&mut removed);
                absorbed.insert(
                    author,
                    Absorbed { version: Stamp(version), since: Stamp(since), amount: amount.take(), removed },
                );
            }
        }
        let mut fold = Self { horizon: Stamp(horizon), base: 0, absorbed };
        fold.base = i128::from(decode_value::<i64>(total).ok()?) - fold.total();
        Some((share.author.replica, version, fold))
    }

    /// The value of the row of a fold by `author`.
    pub(super) fn encode(&self, author: ReplicaId, version: Stamp) -> Result<Vec<u8>, RowError> {
        let unfit = |why: &dyn ToString| RowError::Encode { what: "value", why: why.to_string() };
        let mut entries = vec![(NO_REPLICA, 0, self.horizon.0)];
        for (author, absorbed) in &self.absorbed {
            if absorbed.removed != Removed::default() {
                entries.push((NO_REPLICA, absorbed.removed.up_to.0, absorbed.removed.amount.cast_unsigned()));
            }
            entries.extend(absorbed.amount.map(|amount| (NO_REPLICA, 0, amount.cast_unsigned())));
            entries.push((*author, absorbed.version.0, absorbed.since.0));
        }
        let lineage: EncodedLineage = (version, false, entries);
        let mut payload = postcard::to_stdvec(&lineage).map_err(|error| unfit(&error))?;
        payload.extend(encode_value(&i64::try_from(self.total()).map_err(|error| unfit(&error))?)?);
        Ok(replica_share_row_value(ReplicaShareAuthor { replica: author, node: FOLD_NODE_HASH }, &payload))
    }

    pub(super) fn total(&self) -> i128 {
        self.base + self.absorbed.values().filter_map(|absorbed| absorbed.amount).map(i128::from).sum::<i128>()
    }

    /// Whether it holds no share.
    pub(super) fn is_empty(&self) -> bool {
        self.horizon == Stamp::default() && self.absorbed.values().all(|absorbed| absorbed.amount.is_none())
    }

    /// Adds what another fold holds, and this one does not.
    pub(super) fn join(&mut self, other: &Self) {
        (self.horizon, self.base) = (self.horizon, self.base).max((other.horizon, other.base));
        for (author, theirs) in &other.absorbed {
            self.absorbed.entry(*author).and_modify(|ours| *ours = *theirs.max(ours)).or_insert(*theirs);
        }
        self.absorbed.retain(|_, absorbed| absorbed.since > self.horizon);
    }

    /// Drops everything that was folded up to this time.
    pub(super) fn clear_up_to(&mut self, time: Stamp) {
        if self.horizon <= time {
            (self.horizon, self.base) = Default::default();
        }
        self.absorbed.retain(|_, absorbed| absorbed.amount.is_none() || absorbed.since > time);
    }

    /// Adds the shares that were absorbed up to this time to the base, and forgets their authors.
    pub(super) fn forget_authors_up_to(&mut self, time: Stamp) {
        self.absorbed.retain(|_, absorbed| {
            let Some(amount) = absorbed.amount.filter(|_| absorbed.since <= time) else { return true };
            self.base += i128::from(amount);
            self.horizon = self.horizon.max(absorbed.since);
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{MAX_VALUE, RowKey};
    use crate::values::{Counter, merge_replica_shares, replica_share_row_key};

    fn fold_of(shares: &[(u64, u64, i64)]) -> Fold {
        let absorbed = |&(author, since, amount): &(u64, u64, i64)| {
            (
                ReplicaId(author),
                Absorbed {
                    version: Stamp(since - 1),
                    since: Stamp(since),
                    amount: Some(amount),
                    removed: Removed::default(),
                },
            )
        };
        Fold { absorbed: shares.iter().map(absorbed).collect(), ..Fold::default() }
    }

    #[test]
    fn the_largest_fold_fits_into_a_row_and_reads_as_an_ordinary_share() {
        let stamp = Stamp::from_millis(4_000_000_000_000).0;
        let shares: Vec<_> = (0..MAX_FOLDED_AUTHORS as u64).map(|number| (!number, stamp, -2)).collect();
        let fold = Fold { horizon: Stamp(5), base: 3_007, ..fold_of(&shares) };
        let key = replica_share_row_key(b"k", &[], ReplicaId(9)).unwrap();
        let value = fold.encode(ReplicaId(9), Stamp(stamp)).unwrap();
        assert!(value.len() + 100 * 30 <= MAX_VALUE, "{} bytes leave no room for other folds", value.len());
        assert_eq!(Fold::decode(&key, &value), Some((ReplicaId(9), Stamp(stamp), fold)));
        let rows = [(RowKey::from(&key[..]), value[..].into())].into_iter().collect();
        assert_eq!(merge_replica_shares::<Counter>(&rows), Ok(Some(7)));
    }

    #[test]
    fn a_share_counts_once_if_one_side_has_added_it_to_the_base() {
        let (mut ours, mut theirs) = (fold_of(&[(1, 10, 1), (2, 20, 10)]), fold_of(&[(1, 10, 1), (3, 30, 100)]));
        ours.forget_authors_up_to(Stamp(15));
        assert_eq!((ours.base, ours.absorbed.len()), (1, 1));
        let before = ours.clone();
        ours.join(&theirs);
        theirs.join(&before);
        assert_eq!((ours.total(), &ours), (111, &theirs));
    }

    #[test]
    fn a_total_beyond_64_bits_is_not_written() {
        assert!(fold_of(&[(1, 10, i64::MAX), (2, 10, 1)]).encode(ReplicaId(9), Stamp(11)).is_err());
    }
}
