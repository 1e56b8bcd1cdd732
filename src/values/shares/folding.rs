//! Writes the folds of a counter: absorbs the shares of ended replicas, joins folds, and forgets old authors.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::fold::{Absorbed, Fold, MAX_FOLDED_AUTHORS, fold_author};
use super::lineage::ReplicaSharesOfKey;
use super::runs::Removed;
use super::share::replica_share_row_key;
use crate::id::ReplicaId;
use crate::store::{StoreTransaction, StoreWriteError, StoredTable};

/// Brings the folds of one key up to date: at most one is live afterwards. Writes nothing if there is nothing to do.
pub(super) fn fold_shares_of_key(
    key: &[u8],
    shares: &ReplicaSharesOfKey,
    (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
    ended: &BTreeSet<ReplicaId>,
) -> Result<(), StoreWriteError> {
    let foldable = shares.foldable_shares(key, (table, writer), ended);
    let replaced = shares.replaced_versions();
    let content = shares.folds.content(&replaced).map(|(content, _)| content);
    if foldable.is_empty() && content.is_none() {
        return shares.folds.rows().try_for_each(|row| writer.remove(table, &row.key).map(drop));
    }
    let mut is_changed = !matches!(content, Some(Cow::Borrowed(_)))
        || shares.folds.rows().any(|row| row.has_unwritten_removal && shares.folds.is_live(row, &replaced));
    let mut fold = content.map_or_else(Fold::default, Cow::into_owned);
    let (author, version) = (fold_author(writer.replica()), writer.next_stamp());
    // An author is named at least until its row is gone.
    if shares.obsolete.is_empty() {
        let horizon = fold.horizon;
        fold.forget_authors_up_to(writer.start_of_grace(version));
        is_changed |= fold.horizon != horizon;
    }
    fold.absorbed.retain(|other, absorbed| {
        absorbed.amount.is_some() || !shares.is_row_gone_on_all(key, (table, writer), *other, absorbed.version)
    });
    for (other, share, amount, removed) in
        foldable.into_iter().take(MAX_FOLDED_AUTHORS.saturating_sub(fold.absorbed.len()))
    {
        fold.absorbed.insert(other, Absorbed { version: share, since: version, amount: Some(amount), removed });
        is_changed = true;
    }
    if !is_changed {
        return Ok(());
    }
    for row in shares.folds.rows().filter(|row| shares.folds.is_live(row, &replaced)) {
        fold.absorbed.insert(
            row.author,
            Absorbed { version: row.version, since: version, amount: None, removed: Removed::default() },
        );
    }
    fold.absorbed.remove(&author);
    // The shares stay as they are if their total is beyond 64 bits, or if they do not fit into a row.
    let (Ok(row), Ok(value)) = (replica_share_row_key(key, &[], author), fold.encode(author, version)) else {
        return Ok(());
    };
    match writer.put_removal_marker(table, &row, &value) {
        Err(StoreWriteError::ValueTooLong { .. }) => Ok(()),
        result => result.map(drop),
    }
}
