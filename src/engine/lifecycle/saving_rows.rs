//! The stage of a leave in which the node waits until staying members hold each of its rows.

use super::leave::LeaveState;
use super::leave_stages::{LeaveProgress, LeaveStage};
use super::row_handover::RowHandover;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::PlacementParts;
use crate::engine::replication::Replication;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};

impl LeaveState {
    /// Waits until another member holds what was written here. The time that tasks took to end
    /// does not shorten this wait.
    pub(super) fn enter_replicate_writes_stage(&mut self, net: &mut NetContext<'_>, replication: &mut Replication) {
        let Some(leaving) = &mut self.progress else { return };
        let handover = RowHandover::new(net.cx, leaving.since);
        leaving.stage = LeaveStage::SavingRows { until: net.cx.store.contiguous_seq(net.cx.own_id), handover };
        let timeout = leaving.timeouts.hand_over;
        let until = (leaving.since + timeout).max(net.cx.now.instant + timeout / 2);
        self.set_stage_timeout(net.cx, until);
        self.poll_members_for_acks(net, replication);
    }

    /// Whether staying members hold the rows, or there is no member to wait for.
    pub(super) fn are_rows_saved(
        &mut self,
        net: &mut NetContext<'_>,
        parts: &mut PlacementParts<'_>,
        replication: &mut Replication,
    ) -> bool {
        if self.search_for_row_recipient(net, parts, replication) {
            return false;
        }
        let held = self.most_own_writes_held_by_a_peer(net.members, replication);
        let Some(LeaveProgress { stage: LeaveStage::SavingRows { until, handover }, .. }) = &mut self.progress else {
            return false;
        };
        if held >= *until {
            // The application or a compaction may have written more rows meanwhile.
            net.cx.store.close();
            *until = net.cx.store.last_application_write().max(*until);
        }
        handover.probe_down_members(net);
        let are_all_held = handover.advance(net, replication) && held >= *until;
        are_all_held
            || self.are_all_others_leaving_or_dead(net.cx, net.members, replication)
            || (self.are_all_live_members_leaving(net.members, replication) && !net.cx.store.holds_anything())
    }

    /// The host of a member has refused a connection.
    pub(in crate::engine) fn on_connection_refused(&mut self, member: ReplicaId) {
        if let Some(LeaveProgress { stage: LeaveStage::SavingRows { handover, .. }, .. }) = &mut self.progress {
            handover.on_connection_refused(member);
        }
    }

    /// Looks for another cluster if this node is the last holder of rows. Returns whether the search goes on.
    ///
    /// A node that is found joins or merges, pulls all rows, and then holds the writes of this node as any member.
    fn search_for_row_recipient(
        &mut self,
        net: &mut NetContext<'_>,
        parts: &mut PlacementParts<'_>,
        replication: &Replication,
    ) -> bool {
        let is_last = self.are_all_live_members_leaving(net.members, replication) && net.cx.store.holds_rows();
        if !is_last || !net.cx.has_joined_or_founded_cluster() || is_broken(Rule::LastHolderGoes) {
            return false;
        }
        if !std::mem::replace(&mut self.has_searched, true) {
            // The new declaration keeps roles away from this node. It also replaces a write, so another node knows
            // all own writes only after the last row of a session, and not when it has some of the rows.
            parts.local.publish_member_info(net.cx, net.members, parts.system);
            net.transport.ping_known_addresses(net.cx, net.members);
        }
        net.transport.retry_contact_pings(net.cx, net.members)
    }

    /// The largest number of this node's writes that any live member holds. Members that leave do
    /// not count. Neither do answers from before this leave began: if two nodes leave at once, each
    /// would hold the other's writes and take them along.
    pub(super) fn most_own_writes_held_by_a_peer(&self, members: &Members, replication: &Replication) -> u64 {
        let Some(leaving) = &self.progress else { return 0 };
        let held = members
            .live_roster_peers()
            .iter()
            .filter_map(|peer| replication.peers.writes_acked_by(*peer, leaving.since));
        held.flatten().max().unwrap_or(0)
    }

    /// Whether all other members leave too or have ended, so that none comes back. Then there is nothing to wait for. A
    /// node of another island that was just met counts as staying: it takes over the rows when the islands merge.
    pub(super) fn are_all_others_leaving_or_dead(
        &self,
        cx: &Context,
        members: &Members,
        replication: &Replication,
    ) -> bool {
        let Some(leaving) = &self.progress else { return false };
        // A process that ends during the leave may be restarting, and its successor can take the rows.
        let had_ended = |member: &ReplicaId| {
            let was_down = members.down_since.get(member).is_some_and(|at| *at <= leaving.since);
            was_down && members.known_dead.contains(member)
        };
        let mut others = members.counted_members(cx).filter(|member| *member != cx.own_id && !had_ended(member));
        // A process that was refused, because a live member has its name, takes over nothing.
        let is_refused = |run| {
            members.swim.member(run).is_some_and(|(identity, _)| members.is_name_held_by_live_member(&identity.node))
        };
        let mut met = members.live_peers_incl_unadmitted().iter().filter(|run| !members.leavers.contains_key(run));
        // An entry in the roster is not enough. When the rosters merge, the node may be listed as evicted, or as
        // superseded by a former process with its name, until it has learned that and admitted itself again.
        met.all(|run| members.roster.is_admitted(*run) || is_refused(*run))
            && others.all(|member| replication.peers.writes_acked_by(member, leaving.since) == Some(None))
    }

    /// Whether every live member leaves too. A Down member or its successor may still come back and save the rows.
    pub(super) fn are_all_live_members_leaving(&self, members: &Members, replication: &Replication) -> bool {
        let leaves = |since| {
            members.live_roster_peers().iter().all(|peer| replication.peers.writes_acked_by(*peer, since) == Some(None))
        };
        self.progress.as_ref().is_some_and(|leaving| leaves(leaving.since))
    }
}
