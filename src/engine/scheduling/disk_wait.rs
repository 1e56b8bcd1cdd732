//! The wait for the listed disks after a stop of all. `docs/saved-entities.md` has the rules.
//!
//! ```text
//!   ready ─▶ waits ─┬─ no disk is missing, and the lists of all members are fetched ─┬─▶ open ─▶ writes its row
//!                   ├─ `wait_for_disks` has passed since the last disk arrived ──────┤
//!                   └─ the list has a row of a process that the roster knows ────────┘
//! ```
//!
//! The witnesses grant nothing while this node waits. Its row in the list ends the wait of all other members.

use std::collections::BTreeSet;

use super::disk_census::{DiskCensus, Whereabouts};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::engine::{AwaitedDisks, Event, Features};
use crate::id::ReplicaId;
use crate::roles::PartitionPolicy;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// What this node knows of the disks of its cluster.
#[derive(Debug, Default)]
pub(in crate::engine) struct DiskWait {
    /// The id of this node's data directory, if it has one and keeps the list.
    pub(in crate::engine) own_directory: Option<u64>,
    /// The number of own writes up to the first row of this process in the list.
    pub(in crate::engine) writes_until_listed: u64,
    /// Whether a takeover has had to wait.
    pub(in crate::engine) has_held_takeover: bool,
    pub(super) census: DiskCensus,
    pub(super) is_open: bool,
    /// Whether this node holds the lists that the members of the present view have brought.
    pub(super) has_fetched_lists: bool,
    pub(super) deadline: Option<Instant>,
    /// Each extends the wait once, so that a node which keeps restarting cannot hold it up.
    arrived: BTreeSet<u64>,
    /// The wait at the last housekeeping, and whether it was reported.
    last_seen: Option<(Event, bool)>,
}

impl DiskWait {
    /// Whether saved entities and jobs wait. A cluster that has never had a disk has nothing to wait for.
    pub(in crate::engine) fn is_waiting(&self) -> bool {
        !self.is_open && (self.own_directory.is_some() || !self.census.entries.is_empty())
    }

    /// Whether only a fetch is needed to end the wait.
    pub(in crate::engine) fn needs_fetch(&self) -> bool {
        self.is_waiting() && !self.has_fetched_lists && !self.census.has_missing()
    }

    pub(in crate::engine) fn has_missing(&self) -> bool {
        self.census.has_missing()
    }

    /// Whether the last save is here, because all disks are, or because another member has ended its wait.
    fn has_all_disks(&self, members: &Members, view: &BTreeSet<ReplicaId>) -> bool {
        let writers = self.census.writers_of_current_entries();
        if writers.is_empty() {
            let has_all_lists = self.has_fetched_lists || is_broken(Rule::ListsNotFetched);
            return self.census.entries.is_empty() || (has_all_lists && !self.census.has_missing());
        }
        // The rows of another island may arrive before its members are in the view, where a takeover would ask them.
        let is_on_its_way = |writer: &ReplicaId| {
            members.roster.is_admitted(*writer) && !view.contains(writer) && !members.down_since.contains_key(writer)
        };
        !writers.iter().all(is_on_its_way)
    }
}

impl RoleManager {
    /// Call this when the members or the list have changed, before the majority is counted.
    pub(super) fn take_disk_census(&mut self, cx: &mut Context, members: &Members, view: &BTreeSet<ReplicaId>) {
        if !cx.config.features.contains(Features::DISK_LIST) {
            return;
        }
        let disks = &mut self.disks;
        disks.census = DiskCensus::take(&self.system, &members.roster, view);
        disks.has_fetched_lists &= *view == self.input.in_view;
        if !disks.is_waiting() {
            disks.deadline = None;
            return;
        }
        let bound = cx.config.founding.wait_for_disks;
        let now = cx.now.instant;
        for entry in &disks.census.entries {
            if entry.whereabouts == Whereabouts::Present && disks.arrived.insert(entry.directory) {
                disks.deadline = Some(now + bound);
            }
        }
        let is_overdue = *disks.deadline.get_or_insert(now + bound) <= now;
        let is_over = disks.has_all_disks(members, view) || is_broken(Rule::TakeoverBeforeDisks);
        if !is_over && is_overdue && disks.has_held_takeover && disks.census.has_missing() {
            cx.emit_event(Event::DisksGivenUp { nodes: disks.census.missing_nodes(), waited: bound });
        }
        if is_over || is_overdue {
            disks.is_open = true;
            disks.deadline = None;
        }
    }

    /// This node holds all that the members of the present view have brought from their disks.
    pub(in crate::engine) fn on_disk_lists_fetched(&mut self) {
        if self.disks.needs_fetch() {
            self.disks.has_fetched_lists = true;
            self.invalidate_members();
        }
    }

    pub(super) fn on_disk_wait_timeout(&mut self, now: Instant) {
        if self.disks.deadline.is_some_and(|deadline| deadline <= now) {
            self.invalidate_members();
        }
    }

    /// Whether missing disks keep this side from having a majority.
    pub(super) fn lacks_disk_quorum(&self) -> bool {
        self.input.has_disk_list && !self.disks.census.has_quorum()
    }

    /// For the errors of calls.
    pub(in crate::engine) fn awaited_disks(&self) -> AwaitedDisks {
        let holds_saved = self.disks.is_waiting();
        let holds_majority = self.lacks_disk_quorum();
        let nodes = if holds_saved || holds_majority { self.disks.census.missing_nodes() } else { Vec::new() };
        AwaitedDisks { nodes, holds_saved, holds_majority }
    }

    /// The wait as an event, if it holds anything up.
    pub(super) fn disk_wait_problem(&self, cx: &Context) -> Option<Event> {
        let AwaitedDisks { nodes, holds_saved, holds_majority } = self.awaited_disks();
        if nodes.is_empty() {
            None
        } else if holds_majority && self.input.roles.iter().any(|spec| spec.partition == PartitionPolicy::Majority) {
            Some(Event::DisksAwaited { nodes, within: None })
        } else if holds_saved && self.disks.has_held_takeover {
            Some(Event::DisksAwaited { nodes, within: Some(cx.config.founding.wait_for_disks) })
        } else {
            None
        }
    }

    /// Reports a wait that is the same as a second ago. Nodes that start together report none.
    pub(in crate::engine) fn report_disk_wait(&mut self, cx: &mut Context) {
        let problem = self.disk_wait_problem(cx).filter(|_| !cx.is_leaving());
        match &mut self.disks.last_seen {
            Some((seen, is_reported)) if problem.as_ref() == Some(seen) => {
                if !std::mem::replace(is_reported, true) {
                    cx.emit_event(seen.clone());
                }
            }
            last_seen => *last_seen = problem.map(|event| (event, false)),
        }
    }
}
