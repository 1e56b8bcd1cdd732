//! What this node knows of the disks of its cluster. It feeds the [wait](super::disk_wait), and reports it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::disk_inventory::{DiskInventory, DiskPresence};
use super::disk_wait::{DiskWait, ListFetch, Observation, WaitStage};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::engine::{AwaitedDisks, Event, Features};
use crate::id::{NodeId, ReplicaId};
use crate::time::Instant;

#[derive(Debug, Default)]
pub(in crate::engine) struct Disks {
    /// The id of this node's data directory, if it has one and keeps the list.
    pub(super) own_directory: Option<u64>,
    /// That directory, even if it is not to be listed.
    pub(super) announced_directory: Option<u64>,
    /// The number of own writes up to the first row of this process in the list.
    pub(super) writes_until_listed: u64,
    pub(super) inventory: DiskInventory,
    pub(super) wait: DiskWait,
    /// Whether this node has known a member with a data directory, or a member that has.
    has_met_disk: bool,
    /// Whether `wait_for_disks` has passed before this node was ready.
    has_waited_before_ready: bool,
    /// On a non-voter: the stage of the voters that have returned from a stop of all. Its own wait does not begin anew.
    stage_of_voters: Option<WaitStage>,
    /// The awaited disks in whose place another one or none has come, and when.
    replaced: BTreeMap<u64, (NodeId, Instant)>,
}

impl Disks {
    /// Call this before the node becomes a member. `directory` is the id of its data directory.
    pub(in crate::engine) fn set_directory(&mut self, cx: &Context, directory: Option<u64>) {
        self.own_directory = directory.filter(|_| !cx.config.founding.non_voting);
        self.announced_directory = directory;
    }

    /// `wait_for_disks` has passed without a quorum, so saved entities and jobs do not wait as long again.
    pub(in crate::engine) fn on_restart_timed_out(&mut self) {
        self.has_waited_before_ready = true;
    }

    pub(in crate::engine) fn is_own_disk_listable(&self) -> bool {
        self.own_directory.is_some()
    }

    pub(in crate::engine) fn announced_directory(&self) -> Option<u64> {
        self.announced_directory
    }

    pub(in crate::engine) fn writes_until_listed(&self) -> u64 {
        self.writes_until_listed
    }

    /// A new replica id begins its writes at 1.
    pub(in crate::engine) fn on_replica_id_changed(&mut self) {
        self.writes_until_listed = 0;
    }

    /// When `Voters::on_disk_wait_timeout` is due.
    pub(in crate::engine) fn poll_timeout(&self) -> Option<Instant> {
        self.wait.progress().and_then(|wait| wait.wake_at)
    }

    /// Whether all saved entities and jobs wait.
    pub(in crate::engine) fn is_waiting(&self) -> bool {
        matches!(self.wait, DiskWait::Waiting(_)) && self.is_majority_waiting()
    }

    /// Whether those wait that need a majority. A cluster that has never had a disk has nothing to wait for.
    pub(in crate::engine) fn is_majority_waiting(&self) -> bool {
        self.wait != DiskWait::Over && (self.own_directory.is_some() || !self.inventory.entries.is_empty())
    }

    /// Whether only a fetch is needed to end the wait.
    pub(in crate::engine) fn needs_fetch(&self) -> bool {
        match self.wait.progress().map(|progress| progress.lists) {
            Some(ListFetch::AwaitsDisks) => self.is_majority_waiting() && !self.has_missing(),
            lists => lists == Some(ListFetch::ChecksOthers),
        }
    }

    pub(in crate::engine) fn on_takeover_held(&mut self) {
        debug_assert!(self.is_majority_waiting());
        if let Some(progress) = self.wait.progress_mut() {
            progress.has_held_takeover = true;
        }
    }

    pub(in crate::engine) fn has_missing(&self) -> bool {
        self.inventory.has_missing()
    }

    /// Such a disk is a problem for as long as a Down member would be awaited.
    pub(super) fn replaced_disk_problems(&self, cx: &Context) -> impl Iterator<Item = Event> {
        let recent = self.replaced.values().filter(|(_, at)| cx.now.instant.since(*at) < cx.config.timing.evict_after);
        recent.map(|(node, _)| Event::DiskReplaced { node: node.clone() })
    }

    /// The stage that another member has reached.
    fn stage_of_others(&self, members: &Members) -> WaitStage {
        let mut stage = WaitStage::Waiting(());
        // A node may also have been evicted while it waited. Its row is then that of a process before the stop.
        for row in self.inventory.current_rows().filter(|row| members.roster.get(row.writer).is_some()) {
            stage = stage.max(if row.is_wait_over { WaitStage::Over } else { WaitStage::MajorityWaits(()) });
        }
        stage
    }
}

impl Voters {
    /// Call this when the members or the list have changed, before the majority is counted.
    pub(super) fn take_disk_inventory(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        has_view_changed: bool,
    ) {
        let view = view.member_set();
        let has_stopped = self.has_outlived_last_voter(cx, system, view);
        self.disks.inventory = DiskInventory::take(system, &members.roster, view, &self.non_voters, has_stopped);
        self.note_replaced_disks(cx, system);
        self.announce_former_disk(cx, system);
        let do_voters_wait = has_stopped && !self.is_voter(cx.own_id) && view.iter().any(|it| self.is_voter(*it));
        self.disks.stage_of_voters = do_voters_wait.then(|| self.disks.stage_of_others(members));
        let Some(progress) = self.disks.wait.progress_mut() else { return };
        progress.wake_at = None;
        if has_view_changed {
            progress.lists = ListFetch::AwaitsDisks;
        }
        if self.disks.is_majority_waiting() {
            self.advance_disk_wait(cx, members, system, view);
        }
        if let Some(progress) = self.disks.wait.progress_mut() {
            progress.has_taken_inventory |= progress.lists != ListFetch::ChecksOthers;
        }
    }

    /// Whether the cluster has had non-voting members, and no voter in the view has finished its wait.
    fn has_outlived_last_voter(&self, cx: &Context, system: &SystemTables, view: &BTreeSet<ReplicaId>) -> bool {
        if !system.has_met_non_voter() {
            return false;
        }
        let has_finished = |member: ReplicaId| {
            !system.directories().contains_key(&member)
                || (member == cx.own_id && self.disks.wait == DiskWait::Over)
                || system.listed_disks().values().any(|disk| disk.writer == member && disk.is_wait_over)
        };
        !view.iter().any(|member| self.is_voter(*member) && has_finished(*member))
    }

    fn note_replaced_disks(&mut self, cx: &mut Context, system: &SystemTables) {
        let Disks { inventory, replaced, .. } = &mut self.disks;
        replaced.retain(|directory, _| !system.directories().values().any(|held| held == directory));
        for entry in inventory.entries.iter().filter(|it| it.presence == DiskPresence::Replaced && !it.is_current) {
            let node = &entry.disk.node;
            let Some(holder) = entry.name_holder else { continue };
            let has_other_disk =
                system.has_features_row(holder) && system.directories().get(&holder) != Some(&entry.directory);
            if has_other_disk && replaced.insert(entry.directory, (node.clone(), cx.now.instant)).is_none() {
                cx.emit_event(Event::DiskReplaced { node: node.clone() });
            }
        }
    }

    /// Lets later members know that the cluster has had a disk, so that they write durable tables until it returns.
    fn announce_former_disk(&mut self, cx: &mut Context, system: &mut SystemTables) {
        self.disks.has_met_disk |= system.has_met_disk();
        if self.disks.has_met_disk && !system.has_disk() && !cx.config.features.contains(Features::HAS_MET_DISK) {
            cx.store.note_known_disk();
            cx.config.features = cx.config.features.union(Features::HAS_MET_DISK);
            system.publish_features(cx);
        }
    }

    fn advance_disk_wait(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &BTreeSet<ReplicaId>,
    ) {
        if system.has_met_non_voter() && cx.inherit_non_voter_flag() {
            system.publish_features(cx);
        }
        let disks = &mut self.disks;
        let has_waited = std::mem::take(&mut disks.has_waited_before_ready);
        let bound = if has_waited { Duration::ZERO } else { cx.config.founding.takeover_timeout() };
        let needs_answers = disks.own_directory.is_some() && cx.config.features.contains(Features::HAS_MET_NON_VOTER);
        let is_here_or_gone = |writer| view.contains(&writer) || members.proof_of_departure(cx, writer).is_some();
        let seen = Observation {
            inventory: &disks.inventory,
            others: disks.stage_of_others(members),
            is_view_complete: disks.inventory.current_rows().all(|row| is_here_or_gone(row.writer)),
            roster_beside_non_voters: needs_answers.then(|| members.roster.members().collect()),
        };
        if disks.wait.advance(cx.now.instant, bound, &seen) {
            cx.emit_event(Event::DisksGivenUp { nodes: disks.inventory.missing_nodes(), waited: bound });
        }
    }

    /// This node holds all that the members of the present view have brought from their disks.
    pub(in crate::engine) fn on_disk_lists_fetched(&mut self, system: &mut SystemTables) {
        if self.disks.needs_fetch()
            && let Some(progress) = self.disks.wait.progress_mut()
        {
            progress.lists = ListFetch::Done;
            system.invalidate_members();
        }
    }

    pub(in crate::engine) fn on_disk_wait_timeout(&mut self, system: &mut SystemTables, now: Instant) {
        if self.disks.wait.progress_mut().and_then(|wait| wait.wake_at.take_if(|at| *at <= now)).is_some() {
            system.invalidate_members();
        }
    }

    /// For the errors of calls.
    pub(in crate::engine) fn awaited_disks(&self) -> AwaitedDisks {
        let holds_majority = !self.disks.inventory.has_quorum();
        let holds_saved = match self.disks.stage_of_voters.unwrap_or(self.disks.wait.with(())) {
            DiskWait::Waiting(()) => self.disks.has_missing(),
            DiskWait::MajorityWaits(()) => self.disks.has_missing() && !holds_majority,
            DiskWait::Over => false,
        };
        let nodes = if holds_saved || holds_majority { self.disks.inventory.missing_nodes() } else { Vec::new() };
        AwaitedDisks { nodes, holds_saved, holds_majority }
    }
}
