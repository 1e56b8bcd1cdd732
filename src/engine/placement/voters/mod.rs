//! [`Voters`]: who counts for a majority, and whether the view has one.
//!
//! ```text
//!   the roster ─▶ minus non_voters ─┐
//!   absent: evicted by a minority ──┼─▶ Electorate ─▶ the planner, the witnesses, PlacementController::update_majority_loss
//!   disks: listed, and not here ────┘
//! ```
//!
//! 1. **Each roster member votes, also while it is Down**, unless it is in `non_voters`: by its own setting, or
//!    because its vote was withdrawn in [`moved_directories`].
//! 2. **Eviction gives a minority no majority**: [`evicted_voters`] keeps its evicted voters counted.
//! 3. **After a full-cluster restart, a majority needs most listed disks**: see [`disks`] and [`disk_list`].
//! 4. **`electorate` follows only from replicated rows, the roster and the `View`**, so members that agree on these
//!    count alike. It is as old as the `View`; `has_majority` counts again, from the present roster.

mod disk_inventory;
mod disk_list;
mod disk_wait;
mod disks;
mod evicted_voters;
mod moved_directories;
mod problems;
pub(super) mod restart_quorum;

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::{Features, MemberSets};
use crate::id::{MemberSetId, NodeId, ReplicaId};
use crate::roles::{Electorate, is_voter};
use crate::time::Instant;

#[derive(Debug, Default)]
pub(in crate::engine) struct Voters {
    /// The members of the roster that do not vote.
    non_voters: BTreeSet<ReplicaId>,
    electorate: Electorate,
    member_sets: MemberSets,
    /// The voters whose absence costs this side the majority.
    missing: Vec<NodeId>,
    /// The members of `View::live_outside` that belong to another island, and since when that is known.
    islanders: BTreeMap<ReplicaId, Instant>,
    has_majority_only_with_joiners: bool,
    absent: evicted_voters::EvictedNodesInQuorum,
    disks: disks::Disks,
}

impl Voters {
    pub(in crate::engine) fn is_voter(&self, member: ReplicaId) -> bool {
        !self.non_voters.contains(&member)
    }

    pub(in crate::engine) fn electorate(&self) -> Electorate {
        self.electorate
    }

    pub(in crate::engine) fn member_sets(&self) -> MemberSets {
        self.member_sets
    }

    /// The voters whose absence costs this side the majority.
    pub(in crate::engine) fn missing(&self) -> &[NodeId] {
        &self.missing
    }

    /// Whether the view lacks a majority, but has one with the live members that still pull the rows.
    pub(super) fn has_majority_only_with_joiners(&self) -> bool {
        self.has_majority_only_with_joiners
    }

    /// How many nodes count beside the roster.
    pub(super) fn counted_evicted_voters(&self) -> usize {
        self.absent.counted.len()
    }

    pub(in crate::engine) fn disks(&self) -> &disks::Disks {
        &self.disks
    }

    pub(in crate::engine) fn disks_mut(&mut self) -> &mut disks::Disks {
        &mut self.disks
    }

    /// Decides which members vote. `view` is about to be published. Returns whether other members
    /// [count](Context::counts_member) than before.
    pub(super) fn update_non_voters(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &SystemTables,
        view: &View,
    ) -> bool {
        let withdrawn = moved_directories::withdrawn_voters(system, view);
        let known = members.roster.members().chain(system.members_with(Features::IS_NON_VOTER));
        self.non_voters = known.filter(|member| !is_voter(*member, system.is_non_voting(*member))).collect();
        self.non_voters.extend(&withdrawn);
        cx.set_withdrawn_members(withdrawn)
    }

    /// Counts the voters. Call this after [`Self::update_non_voters`], with the same `view`.
    pub(super) fn update_electorate(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        former: &View,
        view: &View,
    ) {
        self.take_disk_inventory(cx, members, system, view, former.member_set() != view.member_set());
        self.update_evicted_voters(members, system);
        let in_view = view.members().filter(|member| self.is_voter(*member)).count();
        self.electorate = self.count_electorate(members, self.absent.counted.len(), in_view);
        self.islanders.retain(|member, _| view.live_outside().contains(member));
        let admitted = view.live_outside().iter().filter(|member| members.roster.is_admitted(**member));
        let joiners = admitted.filter(|member| self.is_voter(**member) && !self.stays_apart(cx, **member)).count();
        self.has_majority_only_with_joiners =
            !self.electorate.is_majority(in_view) && self.electorate.is_majority(in_view + joiners);
        let mut roster = self.roster_voters(members).fold(MemberSetId::empty_roster(), MemberSetId::with);
        for node in &self.absent.counted {
            roster = roster.with_named(node.as_str().as_bytes());
        }
        self.member_sets = MemberSets { view: view.members().fold(MemberSetId::default(), MemberSetId::with), roster };
        self.missing = self.voters_missing_for_majority(members);
    }

    /// Also those that are Down.
    fn roster_voters(&self, members: &Members) -> impl Iterator<Item = ReplicaId> {
        members.roster.members().filter(|member| self.is_voter(*member))
    }

    /// `absent`: the number of nodes that count beside the roster.
    fn count_electorate(&self, members: &Members, absent: usize, in_view: usize) -> Electorate {
        let voters = self.roster_voters(members).count() + absent;
        let has_disks = self.disks.inventory.has_quorum();
        if has_disks { Electorate::Voters(voters) } else { Electorate::WithoutDiskQuorum { voters, in_view } }
    }

    /// A digest shows that its sender has a cluster, but none of this node's writes.
    pub(in crate::engine) fn on_foreign_digest(
        &mut self,
        cx: &Context,
        system: &mut SystemTables,
        view: &View,
        sender: ReplicaId,
    ) {
        if view.live_outside().contains(&sender) {
            self.islanders.entry(sender).or_insert(cx.now.instant);
        }
        if self.has_majority_only_with_joiners && self.stays_apart(cx, sender) {
            system.invalidate_members();
        }
    }

    /// Whether a member of another island has had the time to arrive. Its side may run the same roles.
    fn stays_apart(&self, cx: &Context, member: ReplicaId) -> bool {
        let since = self.islanders.get(&member);
        since.is_some_and(|since| cx.now.instant.since(*since) >= cx.config.timing.membership.suspicion)
    }

    /// The voters that are Down or absent, if the others are no majority. Missing disks have their own reports.
    fn voters_missing_for_majority(&self, members: &Members) -> Vec<NodeId> {
        let mut missing = BTreeSet::from_iter(&self.absent.counted);
        for member in members.down_or_unknown_roster_peers().iter().filter(|member| self.is_voter(**member)) {
            missing.extend(members.roster.get(*member).map(|admission| &admission.node));
        }
        if !self.electorate.is_blocked_by(missing.len()) || !self.disks.inventory.has_quorum() {
            return Vec::new();
        }
        missing.into_iter().cloned().collect()
    }
}
