//! The wait for the listed disks after a stop of all. `src/patterns/entity/saved/DESIGN.md` has the rules.
//!
//! ```text
//!   Waiting ─┬─ no disk is missing, and the lists of all members are fetched ───────────────────────────┬─▶ Over
//!            ├─ the bound passes with most disks here ──────────────────────────────────────────────────┤
//!            └─ it passes without ─▶ MajorityWaits ─ most disks are here; all are, or it passes again ──┘
//! ```
//!
//! The bound is `wait_for_disks` after the last disk that arrived. A node writes its row when it is no longer
//! `Waiting`, and all other members then take the same step.
//!
//! The end of the last voter is a stop of all, although non-voting members keep the roster. Beside these, a newcomer
//! takes the step of the others only when they have answered it: a voter that has just died is still in the view.

use std::collections::BTreeSet;

use super::disk_census::{DiskCensus, Whereabouts};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::engine::{AwaitedDisks, Event, Features, HOUSEKEEPING_INTERVAL};
use crate::id::{NodeId, ReplicaId};
use crate::roles::PartitionPolicy;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;
use crate::util::sorted_map::SortedMap;

/// Which terms the witnesses may grant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) enum WaitStage {
    /// None.
    #[default]
    Waiting,
    /// Those that need no majority. The others could not begin before the bound, so they have not used it up.
    MajorityWaits,
    Over,
}

/// What this node knows of the disks of its cluster.
#[derive(Debug, Default)]
pub(in crate::engine) struct DiskWait {
    /// The id of this node's data directory, if it has one and keeps the list.
    pub(in crate::engine) own_directory: Option<u64>,
    /// The same, also if it is not to be listed.
    pub(in crate::engine) announced_directory: Option<u64>,
    /// The number of own writes up to the first row of this process in the list.
    pub(in crate::engine) writes_until_listed: u64,
    /// Whether a takeover has had to wait in the present stage.
    pub(in crate::engine) has_held_takeover: bool,
    pub(super) census: DiskCensus,
    /// Whether this node is no longer a newcomer that may follow its sponsor at once.
    has_taken_census: bool,
    /// Whether it would follow the others, and waits for their answers.
    checks_others: bool,
    /// The awaited disks in whose place another one or none has come, and when.
    replaced: SortedMap<u64, (NodeId, Instant)>,
    pub(super) stage: WaitStage,
    /// Whether this node holds the lists that the members of the present view have brought.
    pub(super) has_fetched_lists: bool,
    deadline: Option<Instant>,
    /// When to look again, while the deadline is ahead.
    pub(super) wake_at: Option<Instant>,
    /// Each extends the wait once, so that a node which keeps restarting cannot hold it up.
    /// The flag says that one of the `doubtful_members` had the disk, so it may arrive again.
    arrived: BTreeSet<(u64, bool)>,
    /// The first roster, in a cluster with non-voting members. Its voters may have died just before this node came.
    doubtful_members: BTreeSet<ReplicaId>,
    /// The wait at the last housekeeping, and whether it was reported.
    last_seen: Option<(Event, bool)>,
}

impl DiskWait {
    /// Whether all saved entities and jobs wait.
    pub(in crate::engine) fn is_waiting(&self) -> bool {
        self.stage == WaitStage::Waiting && self.is_majority_waiting()
    }

    /// Whether those wait that need a majority. A cluster that has never had a disk has nothing to wait for.
    pub(in crate::engine) fn is_majority_waiting(&self) -> bool {
        self.stage < WaitStage::Over && (self.own_directory.is_some() || !self.census.entries.is_empty())
    }

    /// Whether only a fetch is needed to end the wait.
    pub(in crate::engine) fn needs_fetch(&self) -> bool {
        self.is_majority_waiting() && !self.has_fetched_lists && (self.checks_others || !self.census.has_missing())
    }

    pub(in crate::engine) fn has_missing(&self) -> bool {
        self.census.has_missing()
    }

    /// Such a disk is a problem for as long as a Down member would be awaited.
    pub(super) fn replaced_disk_problems(&self, cx: &Context) -> impl Iterator<Item = Event> {
        let recent = self.replaced.values().filter(|(_, at)| cx.now.instant.since(*at) < cx.config.timing.evict_after);
        recent.map(|(node, _)| Event::DiskReplaced { node: node.clone() })
    }

    /// The stage that another member has reached.
    fn stage_of_others(&self, members: &Members) -> WaitStage {
        let mut stage = WaitStage::Waiting;
        // A node may also have been evicted while it waited. Its row is then that of a process before the stop.
        for row in self.census.current_rows().filter(|row| members.roster.get(row.writer).is_some()) {
            stage = stage.max(if row.is_wait_over { WaitStage::Over } else { WaitStage::MajorityWaits });
        }
        stage
    }

    /// Whether the last save is here, because all disks are.
    fn has_all_disks(&self) -> bool {
        (self.has_fetched_lists || is_broken(Rule::ListsNotFetched)) && !self.census.has_missing()
    }

    /// The rows of another island may arrive before its members are in the view, where a takeover would ask them.
    fn is_disk_on_its_way(&self, cx: &Context, members: &Members, view: &BTreeSet<ReplicaId>) -> bool {
        let mut writers = self.census.current_rows().map(|row| row.writer);
        writers.any(|writer| !view.contains(&writer) && members.proof_of_departure(cx, writer).is_none())
    }
}

impl RoleManager {
    /// Call this when the members or the list have changed, before the majority is counted.
    pub(super) fn take_disk_census(&mut self, cx: &mut Context, members: &Members, view: &BTreeSet<ReplicaId>) {
        if !cx.config.features.contains(Features::DISK_LIST) {
            return;
        }
        let has_stopped = self.has_outlived_last_voter(cx, view);
        self.disks.census = DiskCensus::take(&self.system, &members.roster, view, &self.input.non_voters, has_stopped);
        self.note_replaced_disks(cx, members);
        self.disks.has_fetched_lists &= *view == self.input.in_view;
        self.disks.wake_at = None;
        if self.disks.is_majority_waiting() {
            if self.system.members_with(Features::HAS_MET_NON_VOTER).next().is_some() && cx.inherit_non_voter_flag() {
                self.publish_features(cx);
            }
            self.advance_disk_wait(cx, members, view);
        }
        self.disks.has_taken_census |= !self.disks.checks_others;
    }

    /// Whether the cluster has had non-voting members, and no voter in the view has finished its wait.
    fn has_outlived_last_voter(&self, cx: &Context, view: &BTreeSet<ReplicaId>) -> bool {
        let system = &self.system;
        if system.members_with(Features::HAS_MET_NON_VOTER).next().is_none() || !self.nodes_that_count_all().is_empty()
        {
            return false;
        }
        let has_finished = |member: ReplicaId| {
            !system.directories().contains_key(&member)
                || (member == cx.own_id && self.disks.stage == WaitStage::Over)
                || system.listed_disks().values().any(|disk| disk.writer == member && disk.is_wait_over)
        };
        !view.iter().any(|member| self.is_voter(*member) && has_finished(*member))
    }

    fn note_replaced_disks(&mut self, cx: &mut Context, members: &Members) {
        let DiskWait { census, replaced, .. } = &mut self.disks;
        replaced.retain(|directory, _| !self.system.directories().values().any(|held| held == directory));
        for entry in census.entries.iter().filter(|it| it.whereabouts == Whereabouts::Replaced && !it.is_current) {
            let node = &entry.disk.node;
            let Some(holder) = members.roster.replica_holding_node_name(node) else { continue };
            let has_other_disk = self.system.protocol_features_of(holder).contains(Features::DISK_LIST)
                && self.system.directories().get(&holder) != Some(&entry.directory);
            if has_other_disk && replaced.insert(entry.directory, (node.clone(), cx.now.instant)).is_none() {
                cx.emit_event(Event::DiskReplaced { node: node.clone() });
            }
        }
    }

    fn advance_disk_wait(&mut self, cx: &mut Context, members: &Members, view: &BTreeSet<ReplicaId>) {
        let bound = cx.config.founding.wait_for_disks;
        let now = cx.now.instant;
        let stage_at_bound = if self.lacks_disk_quorum() { WaitStage::MajorityWaits } else { WaitStage::Over };
        let disks = &mut self.disks;
        let needs_answers = disks.own_directory.is_some() && cx.config.features.contains(Features::HAS_MET_NON_VOTER);
        if needs_answers && disks.deadline.is_none() {
            disks.doubtful_members = members.roster.members().collect();
        }
        for entry in &disks.census.entries {
            // Its row makes a majority, and may come before its node is in the view, where a takeover would ask it.
            let is_joining = entry.is_current && entry.whereabouts == Whereabouts::InRoster;
            let holder = members.roster.replica_holding_node_name(&entry.disk.node);
            let arrival = (entry.directory, holder.is_some_and(|holder| disks.doubtful_members.contains(&holder)));
            if (is_joining || entry.whereabouts == Whereabouts::Present) && disks.arrived.insert(arrival) {
                disks.deadline = Some(now + bound);
            }
        }
        let deadline = *disks.deadline.get_or_insert(now + bound);
        // Members of earlier releases store no list. If they alone have brought it, their cluster has not stopped.
        let has_no_list = disks.census.entries.is_empty() || (!self.input.has_disk_list && disks.arrived.is_empty());
        let is_view_complete = !disks.is_disk_on_its_way(cx, members, view);
        // A newcomer has the rows of its sponsor, and has not been an island.
        let follows_others = is_view_complete || !disks.has_taken_census;
        let mut stage = if follows_others { disks.stage.max(disks.stage_of_others(members)) } else { disks.stage };
        disks.checks_others = needs_answers && stage > disks.stage && !disks.has_fetched_lists;
        if disks.checks_others {
            stage = disks.stage;
        }
        if has_no_list || (is_view_complete && disks.has_all_disks()) || is_broken(Rule::TakeoverBeforeDisks) {
            stage = WaitStage::Over;
        } else if deadline <= now && !disks.checks_others && stage < stage_at_bound {
            stage = if is_broken(Rule::MajorityBoundUsedUp) { WaitStage::Over } else { stage_at_bound };
            if disks.has_held_takeover && disks.census.has_missing() {
                cx.emit_event(Event::DisksGivenUp { nodes: disks.census.missing_nodes(), waited: bound });
            }
        }
        disks.has_held_takeover &= stage == disks.stage;
        disks.stage = stage;
        // No event says that a member has stayed silent which this node has never seen.
        let next_look = if is_view_complete { deadline } else { now + HOUSEKEEPING_INTERVAL };
        disks.wake_at = (stage < WaitStage::Over && now < deadline).then_some(deadline.min(next_look));
    }

    /// This node holds all that the members of the present view have brought from their disks.
    pub(in crate::engine) fn on_disk_lists_fetched(&mut self) {
        if self.disks.needs_fetch() {
            self.disks.has_fetched_lists = true;
            self.invalidate_members();
        }
    }

    pub(super) fn on_disk_wait_timeout(&mut self, now: Instant) {
        if self.disks.wake_at.take_if(|deadline| *deadline <= now).is_some() {
            self.invalidate_members();
        }
    }

    /// Whether missing disks keep this side from having a majority.
    pub(super) fn lacks_disk_quorum(&self) -> bool {
        self.input.has_disk_list && !self.disks.census.has_quorum()
    }

    /// For the errors of calls.
    pub(in crate::engine) fn awaited_disks(&self) -> AwaitedDisks {
        let holds_majority = self.lacks_disk_quorum();
        let holds_saved = self.disks.is_waiting() || (self.disks.is_majority_waiting() && !holds_majority);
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

    /// Reports a wait for disks or voters that is the same as a second ago. Nodes that start together report none.
    pub(in crate::engine) fn report_lasting_wait(&mut self, cx: &mut Context) {
        let problem = self.disk_wait_problem(cx).or_else(|| self.lost_majority_problem()).filter(|_| !cx.is_leaving());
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

#[cfg(test)]
mod tests {
    use super::super::disk_census::CensusEntry;
    use super::*;
    use crate::engine::protocol::listed_disk::{DiskStanding, ListedDisk};
    use crate::engine::tests::{EngineParts, OWN, PEER, engine_parts};

    #[test]
    fn a_disk_whose_row_comes_before_its_node_extends_the_wait() {
        let EngineParts { mut cx, members, mut roles, .. } = engine_parts();
        let node = "last".parse().unwrap();
        let standing = DiskStanding::Voter;
        let disk = ListedDisk { node, writer: PEER, standing, is_list_complete: true, is_wait_over: false };
        let entry = CensusEntry { directory: 7, disk, whereabouts: Whereabouts::InRoster, is_current: true };
        roles.input.has_disk_list = true;
        roles.disks.census.entries.push(entry);
        roles.disks.stage = WaitStage::MajorityWaits;
        roles.disks.deadline = Some(cx.now.instant);
        roles.advance_disk_wait(&mut cx, &members, &[OWN].into());
        assert_eq!(roles.disks.stage, WaitStage::MajorityWaits);
    }
}
