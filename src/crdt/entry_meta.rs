//! The metadata of an entry, and the [`Rank`] by which one entry of a key wins.

use super::Dot;
use super::creation_time::{CreationTime, INITIAL_RANK_TIME, SHARED_RANK_TIME};
use crate::id::ReplicaId;
use crate::time::{Stamp, Timeline};

/// Orders the entries of one key; the highest wins.
///
/// A put ranks at its own stamp. A removal ranks just above the put it observed, whenever the removal was issued. So a
/// put survives a removal exactly if its stamp is above that of the removed put, and one winner per key is enough.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Rank {
    /// The stamp of the put; for a removal, the stamp of the put it removed.
    pub time: Stamp,
    /// The author of that put.
    pub author: ReplicaId,
    /// Whether it is a removal; it then ranks above the put it removed.
    pub is_tombstone: bool,
}

/// An entry without its value: all fields that the order of entries depends on.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct EntryMeta {
    /// [`Entry::dot`](super::Entry::dot).
    pub dot: Dot,
    /// [`Entry::stamp`](super::Entry::stamp).
    pub stamp: Stamp,
    /// [`Rank::time`].
    pub rank_time: Stamp,
    /// [`Rank::author`].
    pub rank_author: ReplicaId,
    /// [`Entry::expires`](super::Entry::expires).
    pub expires: Option<Stamp>,
    /// Whether it is a removal.
    pub is_tombstone: bool,
}

fn last_stamp_of_millisecond(stamp: Stamp) -> Stamp {
    Stamp(stamp.0 | (Stamp::from_millis(1).0 - 1))
}

impl EntryMeta {
    /// The rank of this entry.
    pub fn rank(&self) -> Rank {
        Rank { time: self.rank_time, author: self.rank_author, is_tombstone: self.is_tombstone }
    }

    /// When it expires: [`expires`](Self::expires), extended by the gaps since its stamp.
    #[inline]
    pub fn expiry(&self, timeline: &Timeline) -> Option<Stamp> {
        Some(timeline.expiry(self.stamp, self.expires?))
    }

    /// Whether this entry wins over `other`: by rank, then by stamp, then by dot. Two removals of one put have the same
    /// rank, and so do an entry and its copy with a new dot. At the same rank, an explicit removal wins over an expired
    /// row whatever their stamps: a replica that knows the removal's dot must be able to pass the removal on.
    #[inline]
    pub fn beats(&self, other: &Self) -> bool {
        let order = |meta: &Self| (meta.rank(), meta.is_explicit_removal(), meta.stamp, meta.dot);
        order(self) > order(other)
    }

    /// Whether it is a tombstone that a replica wrote, and not a row that has expired.
    fn is_explicit_removal(&self) -> bool {
        self.is_tombstone && self.expires.is_none()
    }

    /// This entry as an import ranks it: above its own rank and above `floor`, at the last stamp of a millisecond. The
    /// time of its write takes the place of the author. So imported entries keep their order, and their time.
    pub(crate) fn imported_above(self, floor: Stamp) -> Self {
        let rank_time = last_stamp_of_millisecond(self.rank_time.max(self.written_at()).max(floor).next());
        Self { rank_time, rank_author: ReplicaId(self.written_at().0), ..self }
    }

    /// Whether it has a rank from [`imported_above`](Self::imported_above).
    pub(crate) fn is_imported(&self) -> bool {
        self.rank_time == last_stamp_of_millisecond(self.rank_time)
            && self.rank_author.0 < self.rank_time.0
            && self.rank_author != self.dot.replica
    }

    /// The time of the rank that the put had before any import; for an initial row, its stamp.
    pub(crate) fn written_at(&self) -> Stamp {
        if self.is_ranked_by_creation() {
            return self.stamp;
        }
        if self.is_imported() { Stamp(self.rank_author.0) } else { self.rank_time }
    }

    /// The author of the put, or of the dot if the rank has a time in that place.
    pub(crate) fn written_by(&self) -> ReplicaId {
        if self.is_imported() || self.is_ranked_by_creation() { self.dot.replica } else { self.rank_author }
    }

    fn is_ranked_by_creation(&self) -> bool {
        [INITIAL_RANK_TIME, SHARED_RANK_TIME].contains(&self.rank_time)
    }

    /// `Some` for an initial row, and for its removal.
    #[inline]
    pub(crate) fn creation_time(&self) -> Option<CreationTime> {
        (self.rank_time == INITIAL_RANK_TIME).then(|| CreationTime::from_rank_author(self.rank_author))
    }

    /// Whether the rank is that of a put at its own stamp, by its own author. Such a rank is not stored.
    pub(super) fn has_default_rank(&self) -> bool {
        (self.rank_time, self.rank_author) == (self.stamp, self.dot.replica)
    }
}
