//! The oracle: what the application wrote and was told, and what must follow from that. Of a store it knows only the
//! causal context at each call.

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::ReplicaId;
use unisono::internal::crdt::CausalContext;
use unisono::member::WallTime;
use unisono::role::FencingToken;

use super::fault_log::FaultLog;
use super::tables::{Item, Kind, lifetime};
use crate::known_anomalies::{self, KnownAnomaly};

/// The clocks of the nodes agree on an expiry within this time.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);

/// A call that has changed a table.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) kind: Kind,
    /// Whether its table was not durable yet.
    pub(super) is_in_memory: bool,
    pub(super) at: Duration,
    /// By the time of the cluster, as its node had it.
    pub(super) time: WallTime,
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
    pub(super) age: DiskAge,
    /// The disk of a node that has never known another one is never stale.
    pub(super) knows_other_node: bool,
    /// Whether it was damaged, and its node has not settled since.
    pub(super) is_damaged: bool,
}

/// Whether a disk was in use while the cluster ran for more than ten days.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum DiskAge {
    #[default]
    Unknown,
    Current,
    Stale,
}

#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) writes: Vec<Write>,
    /// When a node last started from a disk that may lack [`Kind::Late`].
    pub(super) last_start_without_late: Duration,
    /// The sum of the errors of the clocks that were set.
    pub(super) clock_errors: Duration,
    /// Since the time of a cluster was wrong: until when nodes may have had different times, at a founding or as
    /// islands. It is `Duration::MAX` while they still may.
    times_differed_until: Option<Duration>,
}

impl History {
    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Write> {
        self.writes.iter().filter(move |write| write.kind == kind)
    }

    pub(super) fn has_had_wrong_time(&self) -> bool {
        self.times_differed_until.is_some()
    }

    pub(super) fn note_wrong_time(&mut self) {
        self.times_differed_until.get_or_insert_default();
    }

    pub(super) fn note_times_differ(&mut self) {
        self.times_differed_until = Some(Duration::MAX);
    }

    pub(super) fn note_one_time(&mut self, now: Duration) {
        self.times_differed_until = self.times_differed_until.map(|until| until.min(now));
    }

    /// Whether something that was written at this time has met a founder or an island with another time.
    fn has_met_other_time(&self, write: &Write) -> bool {
        self.times_differed_until.is_some_and(|until| write.at <= until)
    }

    /// Whether any call, acknowledged or not, may have removed an item.
    pub(super) fn may_be_removed(&self, kind: Kind, item: Item) -> bool {
        let covers = |write: &Write, seen: Item| match kind {
            // A removal also wins over the earlier puts that it did not see.
            Kind::Lww => write.added.is_none() && kind.key_of(seen) == kind.key_of(item) && seen >= item,
            _ => seen == item,
        };
        self.of_kind(kind).any(|write| write.removed.iter().any(|seen| covers(write, *seen)))
    }

    /// Whether any call may have removed the key of an item, with that item or one that has replaced it.
    pub(super) fn is_key_removed(&self, kind: Kind, item: Item) -> bool {
        let mut removed = self.of_kind(kind).filter(|write| write.added.is_none()).flat_map(|write| &write.removed);
        // A removal with a wrong clock also wins over later puts.
        removed.any(|seen| kind.key_of(*seen) == kind.key_of(item) && (*seen >= item || kind == Kind::Lww))
    }

    /// Why a removal may not be final. A share that was written concurrently survives with all that it contains.
    fn known_anomaly_for_return(&self, removal: &Write, item: Item) -> Option<KnownAnomaly> {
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
            Kind::Merge => {
                (!of_key.all(|write| was_seen(write) && had_share(write))).then_some(known_anomalies::CONCURRENT_SHARE)
            }
            Kind::Leases => self.has_had_wrong_time().then_some(known_anomalies::TTL_ROW_RETURNS),
            Kind::Late => of_key
                .any(|write| {
                    write.added == Some(item) && write.is_in_memory && write.at <= self.last_start_without_late
                })
                .then_some(known_anomalies::ROW_WAS_IN_MEMORY),
            _ => None,
        }
    }

    /// A process begins to show an item. That is wrong if it was removed or replaced by this process, or on its disk.
    pub(super) fn check_new_item(
        &self,
        faults: &FaultLog,
        (kind, item): (Kind, Item),
        process: ReplicaId,
        disk: &Promises,
        keeps_notes: bool,
    ) {
        for (index, write) in self.writes.iter().enumerate() {
            let is_own = write.author == process || disk.writes.contains(&index);
            let is_noted = keeps_notes && write.author == process;
            if is_own && write.kind == kind && (kind != Kind::Memory || is_noted) && write.removed.contains(&item) {
                let was_missed = write.is_in_memory && faults.has_evicted_live_member && !is_noted;
                let known_anomaly = was_missed
                    .then_some(known_anomalies::EVICTED_MEMBER_RETURNS)
                    .or(self.known_anomaly_for_return(write, item));
                faults.require(known_anomaly, || format!("{kind:?}: {item} came back after {write:?}"));
            }
        }
    }

    /// Why an item may be gone although no later call has removed or replaced it.
    fn known_anomaly_for_loss(&self, write: &Write, item: Item, now: Duration) -> Option<KnownAnomaly> {
        let kind = write.kind;
        let has_met_other_time = self.has_met_other_time(write);
        let may_outrank = |other: &Write| {
            let is_rival = other.added.is_some_and(|it| it != item && kind.key_of(it) == kind.key_of(item));
            is_rival && (has_met_other_time || (other.at < write.at && other.time >= write.time))
        };
        let may_have_expired = now + EXPIRY_MARGIN + self.clock_errors > write.at + lifetime(item);
        match kind {
            Kind::Lww => self.of_kind(kind).any(may_outrank).then_some(known_anomalies::SIDES_HAVE_OTHER_TIMES),
            Kind::Leases => (has_met_other_time && may_have_expired).then_some(known_anomalies::FOUNDER_IS_AHEAD),
            _ => None,
        }
    }

    /// Checks the items of a converged table against the writes that are on a disk.
    pub(super) fn check(
        &self,
        faults: &FaultLog,
        kind: Kind,
        items: &[Item],
        acknowledged: &BTreeSet<usize>,
        now: Duration,
    ) {
        let expiry = |write: &Write| write.added.filter(|_| kind == Kind::Leases).map(|it| write.at + lifetime(it));
        for (at, item) in items.iter().enumerate() {
            assert!(!items[..at].contains(item), "{kind:?}: {item} counts twice");
            let write = self.of_kind(kind).find(|write| write.added == Some(*item));
            let write = write.unwrap_or_else(|| panic!("{kind:?}: {item} was never written"));
            if expiry(write).is_some_and(|end| now >= end + EXPIRY_MARGIN) {
                let renewed_end =
                    self.times_differed_until.map(|until| until.saturating_add(lifetime(*item) + EXPIRY_MARGIN));
                let known_anomaly = renewed_end.filter(|end| now < *end).map(|_| known_anomalies::TTL_BEGINS_ANEW);
                faults.require(known_anomaly, || format!("{kind:?}: {item} has not expired"));
            }
        }
        for write in acknowledged.iter().map(|index| &self.writes[*index]).filter(|write| write.kind == kind) {
            for item in &write.removed {
                let known_anomaly = self.known_anomaly_for_return(write, *item);
                faults.note_check("a removed row stays away", known_anomaly.is_none());
                if items.contains(item) {
                    faults.require(known_anomaly, || format!("{kind:?}: {item} came back after {write:?}"));
                }
            }
            let Some(item) = write.added else { continue };
            faults.note_check("a durable row stays", true);
            faults.note_check("a ttl ends on time", kind == Kind::Leases && !self.has_met_other_time(write));
            let replaces =
                |other: &Item| kind == Kind::Lww && kind.key_of(*other) == kind.key_of(item) && *other > item;
            let is_there = items.iter().any(|other| *other == item || replaces(other));
            let has_expired = expiry(write).is_some_and(|end| now + EXPIRY_MARGIN > end);
            if !is_there && !has_expired && !self.may_be_removed(kind, item) {
                faults.require(self.known_anomaly_for_loss(write, item, now), || format!("{kind:?}: {item} is lost"));
            }
        }
    }
}
