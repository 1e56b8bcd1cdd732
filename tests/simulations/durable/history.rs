//! The oracle: what the application wrote and was told, and what must follow from that. Of a store it knows only the
//! causal context at each call.

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::ReplicaId;
use unisono::internal::crdt::CausalContext;
use unisono::role::FencingToken;

use super::tables::{Item, Kind, lifetime};

/// The clocks of the nodes agree on an expiry within this time.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);

/// A call that has changed a table.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) kind: Kind,
    pub(super) at: Duration,
    pub(super) added: Option<Item>,
    /// The items that the caller saw, and has replaced or removed.
    pub(super) removed: BTreeSet<Item>,
    /// The causal context of the caller's node after the call.
    pub(super) context: CausalContext,
    pub(super) author: ReplicaId,
}

/// What `wait_durable` has promised about one disk. It is copied, moved and destroyed with that disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Promises {
    /// Indexes into [`History::writes`].
    pub(super) writes: BTreeSet<usize>,
    /// After how many clears the archive was last restored.
    pub(super) restored_after: Option<u32>,
    /// The highest token that a task on the node had.
    pub(super) token: Option<FencingToken>,
    /// The values that the row of the local table may have; `None` if it may have any.
    pub(super) local: Option<Vec<Option<Item>>>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) writes: Vec<Write>,
    /// The items of [`Kind::Late`] that were written before it was durable on all disks.
    pub(super) early_items: BTreeSet<Item>,
    /// The sum of the errors of clocks that were set; `None` while all were right. From then on, the limits in
    /// `docs/time.md` apply to ttls, and to the order of concurrent writes.
    pub(super) clock_errors: Option<Duration>,
}

impl History {
    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Write> {
        self.writes.iter().filter(move |write| write.kind == kind)
    }

    /// Whether one item of [`Kind::Lww`] may win over another.
    fn may_outrank(&self, one: Item, other: Item) -> bool {
        Kind::Lww.key_of(one) == Kind::Lww.key_of(other) && (one > other || self.clock_errors.is_some())
    }

    /// Whether any call, acknowledged or not, may have removed an item.
    pub(super) fn may_be_removed(&self, kind: Kind, item: Item) -> bool {
        let covers = |write: &Write, seen: Item| match kind {
            // A removal also wins over the earlier puts that it did not see.
            Kind::Lww => write.added.is_none() && (seen == item || self.may_outrank(seen, item)),
            _ => seen == item,
        };
        self.of_kind(kind).any(|write| write.removed.iter().any(|seen| covers(write, *seen)))
    }

    /// Whether a removal is final. A share that was written concurrently survives with all that it contains.
    fn is_final(&self, removal: &Write, item: Item) -> bool {
        let kind = removal.kind;
        let mut of_key =
            self.of_kind(kind).filter(|it| it.added.is_some_and(|it| kind.key_of(it) == kind.key_of(item)));
        let was_seen = |write: &Write| write.added.is_some_and(|other| removal.removed.contains(&other));
        // A merged value also contains the items of other shares. The caller may have seen an item only in that way.
        let had_share = |write: &Write| {
            let is_copied = self.of_kind(kind).any(|other| other.added > write.added && was_seen(other));
            !is_copied || removal.context.includes(&write.context.of_replica(write.author))
        };
        match kind {
            Kind::Counter => of_key.all(was_seen),
            Kind::Merge => of_key.all(|write| was_seen(write) && had_share(write)),
            // An old disk cannot tell whether such a row was removed, or lost with the memory.
            Kind::Late => !self.early_items.contains(&item),
            Kind::Leases => self.clock_errors.is_none(),
            _ => true,
        }
    }

    /// Checks the items of a converged table against the writes that are on a disk.
    pub(super) fn check(&self, kind: Kind, items: &[Item], acknowledged: &BTreeSet<usize>, now: Duration) {
        let expiry = |write: &Write| write.added.filter(|_| kind == Kind::Leases).map(|it| write.at + lifetime(it));
        for (at, item) in items.iter().enumerate() {
            assert!(!items[..at].contains(item), "{kind:?}: {item} counts twice");
            let write = self.of_kind(kind).find(|write| write.added == Some(*item));
            let write = write.unwrap_or_else(|| panic!("{kind:?}: {item} was never written"));
            let may_live = self.clock_errors.is_some() || expiry(write).is_none_or(|end| now < end + EXPIRY_MARGIN);
            assert!(may_live, "{kind:?}: {item} has not expired");
        }
        for write in acknowledged.iter().map(|index| &self.writes[*index]).filter(|write| write.kind == kind) {
            for item in write.removed.iter().filter(|item| self.is_final(write, **item)) {
                assert!(!items.contains(item), "{kind:?}: {item} came back after {write:?}");
            }
            let Some(item) = write.added else { continue };
            let replaces = |other: &Item| kind == Kind::Lww && self.may_outrank(*other, item);
            let is_there = items.iter().any(|other| *other == item || replaces(other));
            let has_expired =
                expiry(write).is_some_and(|end| now + EXPIRY_MARGIN + self.clock_errors.unwrap_or_default() > end);
            assert!(is_there || has_expired || self.may_be_removed(kind, item), "{kind:?}: {item} is lost");
        }
    }
}
