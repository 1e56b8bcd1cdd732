//! The folds of one counter, decoded once, and what they count beside its ordinary shares.
//!
//! A fold and a removal may be concurrent, so a reader leaves out of each fold what the ordinary shares replace.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::fold::{Absorbed, Fold};
use super::runs::SeenShare;
use crate::crdt::Value;
use crate::id::ReplicaId;
use crate::store::RowKey;
use crate::time::Stamp;

/// For each author, the version up to which ordinary shares replace its rows.
pub(super) type ReplacedVersions = BTreeMap<ReplicaId, Stamp>;

/// The row of a fold.
#[derive(Clone, Debug)]
pub(super) struct FoldRow {
    pub(super) key: RowKey,
    pub(super) value: Value,
    pub(super) author: ReplicaId,
    pub(super) version: Stamp,
    pub(super) fold: Fold,
    /// [`Fold::total`], so that an addition does not cost more for each absorbed author.
    total: i128,
    /// Whether `fold` differs from `value`, because a removal was subtracted.
    pub(super) has_unwritten_removal: bool,
}

impl FoldRow {
    /// How this fold names a row of `author`, if it replaces that row.
    pub(super) fn replaces(&self, author: ReplicaId, version: Stamp) -> Option<Absorbed> {
        self.fold.absorbed.get(&author).copied().filter(|absorbed| version <= absorbed.version)
    }

    /// Whether `author` wrote an earlier fold whose content is in this one.
    fn continues(&self, author: ReplicaId) -> bool {
        author == self.author || self.fold.absorbed.get(&author).is_some_and(|absorbed| absorbed.amount.is_none())
    }

    /// Whether this fold holds anything from the rows of `author` up to that version.
    fn holds(&self, author: ReplicaId, up_to: Stamp) -> bool {
        let Fold { horizon, absorbed, .. } = &self.fold;
        if !self.continues(author) {
            return absorbed.get(&author).is_some_and(|absorbed| absorbed.version <= up_to);
        }
        (Stamp(1)..=up_to).contains(horizon) || absorbed.values().any(|it| it.amount.is_some() && it.since <= up_to)
    }

    /// Its content without what is replaced.
    fn without(&self, replaced: &ReplacedVersions) -> Cow<'_, Fold> {
        let mut fold = Cow::Borrowed(&self.fold);
        let is_void = |(author, up_to): &(&ReplicaId, &Stamp)| self.holds(**author, **up_to);
        for (author, up_to) in replaced.iter().filter(is_void) {
            if self.continues(*author) {
                fold.to_mut().clear_up_to(*up_to);
            } else {
                fold.to_mut().absorbed.remove(author);
            }
        }
        fold
    }
}

/// The rows of a key that are folds.
#[derive(Clone, Default, Debug)]
pub(super) struct FoldsOfKey(Vec<Arc<FoldRow>>);

impl FoldsOfKey {
    /// Takes the change of a row. Returns whether the row is a fold now.
    pub(super) fn set_row(&mut self, key: &RowKey, value: Option<&Value>) -> bool {
        self.0.retain(|row| row.key != *key);
        let Some((value, (author, version, fold))) = value.and_then(|value| Some((value, Fold::decode(key, value)?)))
        else {
            return false;
        };
        let row = FoldRow {
            key: key.clone(),
            value: value.clone(),
            author,
            version,
            total: fold.total(),
            fold,
            has_unwritten_removal: false,
        };
        self.0.insert(self.0.partition_point(|other| other.key < *key), Arc::new(row));
        true
    }

    /// Subtracts what a removal saw of an earlier share than the absorbed one.
    pub(super) fn subtract(&mut self, author: ReplicaId, seen: SeenShare) {
        for row in &mut self.0 {
            let Some(absorbed) = row.fold.absorbed.get(&author).copied() else { continue };
            let subtracted = absorbed.amount.and_then(|it| seen.subtract_from(absorbed.version, it, absorbed.removed));
            if let Some((left, removed)) = subtracted {
                let row = Arc::make_mut(row);
                row.fold.absorbed.insert(author, Absorbed { amount: Some(left), removed, ..absorbed });
                row.total = row.fold.total();
                row.has_unwritten_removal = true;
            }
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &FoldRow> {
        self.0.iter().map(|row| &**row)
    }

    pub(super) fn contains(&self, key: &RowKey) -> bool {
        self.rows().any(|row| row.key == *key)
    }

    /// Whether a fold replaces this row of `author`.
    pub(super) fn replace(&self, author: ReplicaId, version: Stamp) -> bool {
        self.rows().any(|row| row.replaces(author, version).is_some())
    }

    /// Whether a fold holds anything from the rows of `author` up to that version.
    pub(super) fn hold(&self, author: ReplicaId, up_to: Stamp) -> bool {
        self.rows().any(|row| row.holds(author, up_to))
    }

    /// Whether neither an ordinary share nor another fold replaces this fold.
    pub(super) fn is_live(&self, row: &FoldRow, replaced: &ReplacedVersions) -> bool {
        replaced.get(&row.author).is_none_or(|up_to| row.version > *up_to) && !self.replace(row.author, row.version)
    }

    /// What the live folds hold together, with its total; `None` if that is nothing. It is borrowed if there is one
    /// live fold, and all of it counts.
    pub(super) fn content(&self, replaced: &ReplacedVersions) -> Option<(Cow<'_, Fold>, i128)> {
        let mut live = self.rows().filter(|row| self.is_live(row, replaced));
        let first = live.next()?;
        let mut content = first.without(replaced);
        for row in live {
            content.to_mut().join(&row.without(replaced));
        }
        let total = if let Cow::Owned(joined) = &content { joined.total() } else { first.total };
        (!content.is_empty()).then_some((content, total))
    }
}
