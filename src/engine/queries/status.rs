//! The status of the cluster, as this node sees it.

use std::sync::Arc;

use crate::engine::admission::NameOwnership;
use crate::engine::api::status::{AwaitedDisks, Uncompared};
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::{ClusterState, PlacementController, RoleReporter};
use crate::engine::transport::Transport;
use crate::engine::{Features, Liveness, Member, Phase, Status};
use crate::membership::{self, Identity};
use crate::time::WallTime;

fn disks_awaited_before_ready(cx: &Context) -> Option<AwaitedDisks> {
    let nodes = cx.founding.awaited_disks.clone();
    (!nodes.is_empty()).then_some(AwaitedDisks { nodes, holds_saved: true, holds_majority: true })
}

/// Collects the status of the cluster, as this node sees it.
pub(in crate::engine) fn build_status(
    cx: &Context,
    members: &Members,
    transport: &Transport,
    names: &NameOwnership,
    placement: &PlacementController,
    reporter: &RoleReporter,
    cluster: ClusterState<'_>,
) -> Status {
    let ClusterState { system, view, voters } = cluster;
    let input = placement.assignment_input();
    let own = members.swim.identity();
    let labels_of = |member| Uncompared(system.member_info(member).map(|info| Arc::clone(&info.labels)));
    let myself = Member {
        node: own.node.clone(),
        replica: own.replica,
        address: own.address,
        liveness: Liveness::Alive,
        in_view: view.contains(own.replica),
        stalled: system.is_member_app_stalled(own.replica),
        leaving: system.is_member_leaving(own.replica),
        non_voting: !voters.is_voter(own.replica),
        hung: system.is_member_app_hung(own.replica),
        cordoned: cx.config.features.contains(Features::IS_CORDONED),
        labels: labels_of(own.replica),
        since: WallTime::from_millis(cx.now.wall_ms),
    };
    // Down members are shown until they are evicted. Of two nodes
    // with the same name, only the one that holds the name is shown.
    let is_shown = |(identity, liveness): &(&Identity, membership::SwimState)| match liveness {
        membership::SwimState::Down => !members.roster.is_evicted(identity.replica),
        _ => members.roster.is_admitted(identity.replica) || !members.is_name_held_by_live_member(&identity.node),
    };
    let others = members.swim.members().filter(is_shown).map(|(identity, liveness)| Member {
        node: identity.node.clone(),
        replica: identity.replica,
        address: identity.address,
        liveness: match liveness {
            membership::SwimState::Alive => Liveness::Alive,
            membership::SwimState::Suspect => Liveness::Suspect,
            membership::SwimState::Down => Liveness::Down,
        },
        in_view: view.contains(identity.replica),
        stalled: system.is_member_app_stalled(identity.replica),
        leaving: system.is_member_leaving(identity.replica),
        non_voting: !voters.is_voter(identity.replica),
        hung: system.is_member_app_hung(identity.replica),
        cordoned: system.is_member_cordoned(identity.replica),
        labels: labels_of(identity.replica),
        since: WallTime::from_millis(cx.now.wall_ms),
    });
    let mut all: Vec<Member> = others.chain([myself]).collect();
    all.sort_by(|one, other| (&one.node, one.replica).cmp(&(&other.node, other.replica)));
    let phase = if cx.is_leaving() {
        Phase::Left
    } else if !cx.is_ready() {
        Phase::Joining
    } else if input.candidates.len() > 1 {
        Phase::Clustered
    } else {
        Phase::Standalone
    };
    Status {
        node: own.node.clone(),
        replica: own.replica,
        phase,
        members: all,
        fingerprint: input.fingerprint.to_string(),
        agreed: placement.is_converged(),
        roles: reporter.statuses().to_vec(),
        name_taken_by: names.name_taken_by(cx).map(|identity| identity.address),
        unconfirmed: cx.founding.is_unconfirmed,
        aliases: transport.member_aliases(members).collect(),
        member_sets: Uncompared(voters.member_sets()),
        readmissions: Uncompared(members.roster.get(own.replica).map_or(0, |entry| entry.length / 2)),
        resumed_at: Uncompared(cx.status.resumed_at),
        queue_hosts: Uncompared(input.queue_hosts.clone()),
        are_all_upgraded: Uncompared(cluster.are_all_upgraded()),
        missing_voters: Uncompared(voters.missing().to_vec()),
        may_stop_for_minority: Uncompared(placement.may_stop_for_minority(voters)),
        awaited_disks: Uncompared(disks_awaited_before_ready(cx).unwrap_or_else(|| voters.awaited_disks())),
    }
}
