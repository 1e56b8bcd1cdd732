//! The state machine of the wait for disks after a stop of all. `src/patterns/entity/saved/DESIGN.md` has the rules.

use std::collections::BTreeSet;
use std::time::Duration;

use super::disk_inventory::{DiskInventory, DiskPresence};
use crate::engine::HOUSEKEEPING_INTERVAL;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// ```text
///   Waiting ─┬─ no disk is missing, and the lists of all members are fetched ───────────────────────────┬─▶ Over
///            ├─ the bound passes with most disks here ──────────────────────────────────────────────────┤
///            └─ it passes without ─▶ MajorityWaits ─ most disks are here; all are, or it passes again ──┘
/// ```
///
/// The bound is `wait_for_disks` after the last disk that arrived. A node writes its row when it is no longer
/// `Waiting`, and all other members then take the same step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum DiskWait<P = DiskWaitProgress> {
    /// Witnesses grant no term.
    Waiting(P),
    /// They grant those that need no majority. The others could not begin before the bound, and get it anew.
    MajorityWaits(P),
    Over,
}

/// A state without its data, as a row of the list shows it.
pub(super) type WaitStage = DiskWait<()>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct DiskWaitProgress {
    pub(super) lists: ListFetch,
    /// Whether a takeover has had to wait in this state.
    pub(super) has_held_takeover: bool,
    /// Until then, this node has only the rows of its contact node, and has not been an island.
    pub(super) has_taken_inventory: bool,
    pub(super) wake_at: Option<Instant>,
    deadline: Option<Instant>,
    /// Each disk extends the wait once, so that a node which keeps restarting cannot hold it up.
    /// The flag says that one of the `doubtful_members` had the disk, so it may arrive again.
    arrived: BTreeSet<(u64, bool)>,
    /// The first [`Observation::roster_beside_non_voters`].
    doubtful_members: BTreeSet<ReplicaId>,
}

/// The fetch of the lists that the members of the present view have brought.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum ListFetch {
    #[default]
    AwaitsDisks,
    /// This node would follow the others, and needs their answers.
    ChecksOthers,
    Done,
}

/// The input of one step.
#[derive(Debug)]
pub(super) struct Observation<'a> {
    pub(super) inventory: &'a DiskInventory,
    /// The furthest stage of another member.
    pub(super) others: WaitStage,
    /// The rows of another island may arrive before its members are in the view, where a takeover would ask them.
    pub(super) is_view_complete: bool,
    /// Non-voters keep the roster through a stop of all, so its voters may have died just before this node came.
    pub(super) roster_beside_non_voters: Option<BTreeSet<ReplicaId>>,
}

impl Default for DiskWait {
    fn default() -> Self {
        Self::Waiting(DiskWaitProgress::default())
    }
}

impl<P> DiskWait<P> {
    pub(super) fn with<Q>(&self, data: Q) -> DiskWait<Q> {
        match self {
            Self::Waiting(_) => DiskWait::Waiting(data),
            Self::MajorityWaits(_) => DiskWait::MajorityWaits(data),
            Self::Over => DiskWait::Over,
        }
    }
}

impl DiskWait {
    pub(super) fn progress(&self) -> Option<&DiskWaitProgress> {
        if let Self::Waiting(progress) | Self::MajorityWaits(progress) = self { Some(progress) } else { None }
    }

    pub(super) fn progress_mut(&mut self) -> Option<&mut DiskWaitProgress> {
        if let Self::Waiting(progress) | Self::MajorityWaits(progress) = self { Some(progress) } else { None }
    }

    /// Returns whether a takeover that has waited now goes on without some disks.
    pub(super) fn advance(&mut self, now: Instant, bound: Duration, seen: &Observation<'_>) -> bool {
        let before = self.with(());
        let Some(mut progress) = self.progress_mut().map(std::mem::take) else { return false };
        let inventory = seen.inventory;
        let deadline = progress.extend_for_arrivals(now + bound, seen);
        let mut stage = before;
        if progress.lists == ListFetch::ChecksOthers {
            progress.lists = ListFetch::AwaitsDisks;
        }
        if seen.others > before && (seen.is_view_complete || !progress.has_taken_inventory) {
            if seen.roster_beside_non_voters.is_none() || progress.lists == ListFetch::Done {
                stage = seen.others;
            } else {
                progress.lists = ListFetch::ChecksOthers;
            }
        }
        let has_lists = progress.lists == ListFetch::Done || is_broken(Rule::ListsNotFetched);
        let has_last_save = has_lists && seen.is_view_complete && !inventory.has_missing();
        let stage_at_bound = if inventory.has_quorum() { DiskWait::Over } else { DiskWait::MajorityWaits(()) };
        let mut gives_up = false;
        if inventory.entries.is_empty() || has_last_save || is_broken(Rule::TakeoverBeforeDisks) {
            stage = DiskWait::Over;
        } else if deadline <= now && progress.lists != ListFetch::ChecksOthers && stage < stage_at_bound {
            stage = if is_broken(Rule::MajorityBoundUsedUp) { DiskWait::Over } else { stage_at_bound };
            gives_up = progress.has_held_takeover && inventory.has_missing();
        }
        debug_assert!(stage >= before, "a granted term cannot be taken back");
        progress.has_held_takeover &= stage == before;
        // No event says that a member has stayed silent which this node has never seen.
        let next_look = if seen.is_view_complete { deadline } else { now + HOUSEKEEPING_INTERVAL };
        progress.wake_at = (now < deadline).then_some(deadline.min(next_look));
        *self = stage.with(progress);
        gives_up
    }
}

impl DiskWaitProgress {
    /// Returns the deadline.
    fn extend_for_arrivals(&mut self, until: Instant, seen: &Observation<'_>) -> Instant {
        debug_assert!(self.deadline <= Some(until), "an arrival must not shorten the wait");
        if self.deadline.is_none() {
            self.doubtful_members = seen.roster_beside_non_voters.clone().unwrap_or_default();
        }
        for entry in &seen.inventory.entries {
            // Its row makes a majority, and may come before its node is in the view, where a takeover would ask it.
            let is_joining = entry.is_current && entry.presence == DiskPresence::InRoster;
            let arrival = (entry.directory, entry.name_holder.is_some_and(|it| self.doubtful_members.contains(&it)));
            if (is_joining || entry.presence == DiskPresence::Present) && self.arrived.insert(arrival) {
                self.deadline = Some(until);
            }
        }
        *self.deadline.get_or_insert(until)
    }
}

#[cfg(test)]
#[path = "disk_wait_tests.rs"]
mod tests;
