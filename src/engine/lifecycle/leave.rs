//! The stages of a leave, and the first of them: the roles are handed over. `saving_rows` and `goodbye` follow.

use std::time::Duration;

use super::leave_stages::{LeaveProgress, LeaveStage, LeaveTimeouts};
use super::unsaved_rows::find_unsaved_own_rows;
use crate::engine::context::{Context, OwnDepartureState};
use crate::engine::members::Members;
use crate::engine::messaging::Messaging;
use crate::engine::net_context::NetContext;
use crate::engine::placement::cluster_state;
use crate::engine::placement::{PlacementController, PlacementParts};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::witnesses::Witnesses;
use crate::engine::{Event, Output, Reply, RequestId};
use crate::id::ReplicaId;
use crate::time::Instant;

/// How often other members are asked how much they hold.
const LEAVE_REPLICATION_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What the driver may need beyond a stop grace to report that a task was aborted. A task that
/// never reaches an await is not waited for any longer.
const ROLE_STOP_GRACE_MARGIN: Duration = Duration::from_secs(1);

/// How long the driver may take to abort a task at once.
const ROLE_ABORT_TIMEOUT: Duration = Duration::from_millis(100);

/// Lets other inputs in between two steps of counting the unsaved rows.
const COUNT_STEP_PAUSE: Duration = Duration::from_micros(1);

/// What the engine must do for the next step of leaving.
#[derive(Debug)]
pub(in crate::engine) enum LeaveStep {
    /// Evict this node from the roster, then call [`LeaveState::on_self_evicted`].
    EvictSelf,
    /// End its membership, and answer the caller.
    Finish { request: RequestId, reply: Reply },
    /// Call [`LeaveState::withdraw_after_being_superseded`]: the rows are saved. Then answer the caller, if there is
    /// one.
    Withdraw(Option<(RequestId, Reply)>),
}

/// The leave of this node, if it leaves.
#[derive(Debug, Default)]
pub(in crate::engine) struct LeaveState {
    pub(super) progress: Option<LeaveProgress>,
    /// Whether this node has begun to look for another cluster that could take its rows.
    pub(super) has_searched: bool,
}

impl LeaveState {
    pub(in crate::engine) fn begin(
        &mut self,
        cx: &mut Context,
        members: &Members,
        placement: &mut PlacementController,
        parts: &mut PlacementParts<'_>,
        replication: &Replication,
        request: RequestId,
        timeouts: LeaveTimeouts,
    ) {
        let since = cx.now.instant;
        match &self.progress {
            Some(LeaveProgress { stage: LeaveStage::Withdrawn, .. }) => {
                // This node can ask no member any more, so earlier acknowledgements count.
                let held = replication.peers.most_acked_writes;
                let reply = Reply::LeftWithUnsaved(find_unsaved_own_rows(cx, members, held));
                return cx.reply_to_command(request, reply);
            }
            Some(_) => {
                self.on_leave_request_while_yielding(request);
                return self.shorten_deadline(cx, timeouts.deadline);
            }
            None => {}
        }
        self.progress = Some(LeaveProgress::new(request, since, timeouts, LeaveStage::Draining));
        cx.departure = OwnDepartureState::Leaving;
        cx.status.mark_urgent();
        let others = parts.view.members().any(|member| member != cx.own_id);
        if !(cx.has_joined_or_founded_cluster() && others) {
            return self.stop_roles(cx, placement);
        }
        self.set_stage_timeout(cx, since + timeouts.hand_over / 2);
        parts.local.publish_member_info(cx, members, parts.system);
    }

    /// Ends the present stage at this time, or earlier if the deadline requires it.
    pub(super) fn set_stage_timeout(&self, cx: &mut Context, until: Instant) {
        let limit = self.progress.as_ref().and_then(|leaving| leaving.stage_deadline(cx.now.instant));
        cx.timers.set(EngineTimer::LeaveTimeout, limit.map_or(until, |limit| limit.min(until)));
    }

    /// Another request to leave arrived. It may shorten the deadline.
    fn shorten_deadline(&mut self, cx: &mut Context, deadline: Option<Duration>) {
        let now = cx.now.instant;
        let (Some(leaving), Some(deadline)) = (&mut self.progress, deadline) else { return };
        leaving.deadline = Some(leaving.deadline.map_or(now + deadline, |before| before.min(now + deadline)));
        // A goodbye is too short to be worth shortening.
        if !matches!(leaving.stage, LeaveStage::Goodbye { .. } | LeaveStage::Gone)
            && let Some(limit) = leaving.stage_deadline(now)
        {
            cx.timers.set_if_earlier(EngineTimer::LeaveTimeout, limit);
        }
    }

    /// Asks the tasks that still run here to end, each within its own stop grace. A handover that is under way
    /// continues. The other roles start elsewhere once this node is gone.
    fn stop_roles(&mut self, cx: &mut Context, placement: &mut PlacementController) {
        placement.stop_all(cx.now);
        let Some(leaving) = &mut self.progress else { return };
        leaving.stage = LeaveStage::Stopping { aborting: false };
        let grace = leaving.timeouts.stop_grace;
        let graces = placement.locally_running_roles().map(|(_, _, spec)| spec.stop_grace.unwrap_or(grace));
        let until = cx.now.instant + graces.max().unwrap_or_default() + ROLE_STOP_GRACE_MARGIN;
        self.set_stage_timeout(cx, until);
    }

    /// Aborts the tasks that still run when their stop grace is over, and waits up to [`ROLE_ABORT_TIMEOUT`] for
    /// their reports. Returns whether that wait is over, too.
    fn abort_roles(&mut self, cx: &mut Context, placement: &PlacementController) -> bool {
        let Some(leaving) = &mut self.progress else { return false };
        let unfinished: Vec<_> =
            placement.locally_running_roles().map(|(role, started, _)| (role.to_owned(), started)).collect();
        if matches!(leaving.stage, LeaveStage::Stopping { aborting: false }) && leaving.deadline.is_some() {
            leaving.stage = LeaveStage::Stopping { aborting: true };
            for (role, started) in unfinished {
                cx.output_after_start((started, role.clone()), Output::AbortRole { role, started });
            }
            cx.timers.set(EngineTimer::LeaveTimeout, cx.now.instant + ROLE_ABORT_TIMEOUT);
            return false;
        }
        let after = cx.now.instant.since(leaving.since);
        for (role, _) in unfinished {
            self.record_aborted_role(&role, after);
            cx.emit_event(Event::RoleAborted { role, after });
        }
        true
    }

    /// Notes that a task had to be aborted.
    pub(in crate::engine) fn record_aborted_role(&mut self, role: &str, after: Duration) {
        if let Some(leaving) = &mut self.progress {
            leaving.aborted.push((role.to_owned(), after));
        }
    }

    /// No task runs here any more. The successors are about to start the roles, and get the state that the
    /// tasks left only while this node is in their view.
    fn enter_handover_stage(&mut self, cx: &mut Context) {
        let Some(leaving) = &mut self.progress else { return };
        leaving.stage = LeaveStage::HandingOver;
        let until = cx.now.instant + leaving.timeouts.hand_over / 4;
        self.set_stage_timeout(cx, until);
    }

    /// Another process has superseded this node permanently. Members no longer count on this node, so it must run
    /// no role and send nothing.
    pub(in crate::engine) fn withdraw_after_being_superseded(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        placement: &mut PlacementController,
    ) {
        let timeouts = LeaveTimeouts { hand_over: Duration::ZERO, stop_grace: Duration::ZERO, deadline: None };
        self.progress = Some(LeaveProgress::new(RequestId(0), cx.now.instant, timeouts, LeaveStage::Withdrawn));
        cx.departure = OwnDepartureState::Gone;
        cx.store.close();
        placement.stop_all(cx.now);
        members.swim.leave(cx.now.instant);
        cx.status.mark_urgent();
    }

    /// Takes each step of leaving that is possible now, up to the next one that the engine must take.
    pub(in crate::engine) fn advance(
        &mut self,
        net: &mut NetContext<'_>,
        placement: &mut PlacementController,
        parts: &mut PlacementParts<'_>,
        replication: &mut Replication,
        witnesses: &mut Witnesses,
        messaging: &Messaging,
    ) -> Option<LeaveStep> {
        loop {
            match &self.progress.as_ref()?.stage {
                LeaveStage::Draining if placement.are_all_roles_handed_over() => self.stop_roles(net.cx, placement),
                LeaveStage::Stopping { .. } if placement.has_no_local_roles() => self.enter_handover_stage(net.cx),
                LeaveStage::HandingOver if placement.are_all_roles_handed_over() => {
                    self.enter_replicate_writes_stage(net, replication);
                }
                LeaveStage::SavingRows { .. } => {
                    let may_go =
                        self.are_rows_saved(net, parts, replication) && witnesses.hand_over(net, cluster_state!(parts));
                    return may_go.then(|| self.enter_goodbye_stage(net.cx, net.members, replication, &[]))?;
                }
                LeaveStage::Goodbye { unsaved, .. } if !unsaved.is_done() => {
                    net.cx.timers.set_if_earlier(EngineTimer::LeaveTimeout, net.cx.now.instant + COUNT_STEP_PAUSE);
                    return None;
                }
                LeaveStage::Goodbye { until, acknowledged_at: noted, .. } => {
                    let (until, noted) = (*until, *noted);
                    let is_over = net.cx.now.instant >= until
                        || self.can_finish(net.cx, net.members, replication, messaging, noted);
                    return if is_over { self.finish(net.cx) } else { None };
                }
                LeaveStage::YieldingName { until, .. } => {
                    let is_saved = self.most_own_writes_held_by_a_peer(net.members, replication) >= *until;
                    return is_saved.then(|| self.finish_yielding_name(net.cx, net.members, replication));
                }
                LeaveStage::Draining
                | LeaveStage::Stopping { .. }
                | LeaveStage::HandingOver
                | LeaveStage::Withdrawn
                | LeaveStage::Gone => {
                    return None;
                }
            }
        }
    }

    /// The timeout of a stage is over. The next stage begins, even if other members do not hold everything yet.
    pub(in crate::engine) fn on_stage_timeout(
        &mut self,
        net: &mut NetContext<'_>,
        placement: &mut PlacementController,
        parts: &mut PlacementParts<'_>,
        replication: &mut Replication,
        witnesses: &mut Witnesses,
        messaging: &Messaging,
    ) -> Option<LeaveStep> {
        match &mut self.progress.as_mut()?.stage {
            LeaveStage::Draining => {
                let after = net.cx.now.instant.since(self.progress.as_ref()?.since);
                for role in placement.yielding_roles() {
                    net.cx.emit_event(Event::HandoverTimedOut { role: role.clone(), after });
                }
                self.stop_roles(net.cx, placement);
                return None;
            }
            LeaveStage::Stopping { .. } => {
                if !self.abort_roles(net.cx, placement) {
                    return None;
                }
                self.enter_handover_stage(net.cx);
            }
            LeaveStage::HandingOver => self.enter_replicate_writes_stage(net, replication),
            LeaveStage::SavingRows { .. } => {
                let down = net.members.down_or_unknown_roster_peers();
                let orphaned: Vec<_> = witnesses.authors_not_handed_over().filter(|it| down.contains(it)).collect();
                return self.enter_goodbye_stage(net.cx, net.members, replication, &orphaned);
            }
            LeaveStage::YieldingName { .. } => {
                return Some(self.finish_yielding_name(net.cx, net.members, replication));
            }
            LeaveStage::Goodbye { until, unsaved, .. } => {
                if !unsaved.is_done() {
                    unsaved.step(net.cx);
                    net.cx.timers.set(EngineTimer::LeaveTimeout, *until);
                }
            }
            LeaveStage::Withdrawn | LeaveStage::Gone => {}
        }
        self.advance(net, placement, parts, replication, witnesses, messaging)
    }

    /// Asks again for what the present stage waits for.
    pub(in crate::engine) fn poll_members_for_acks(&mut self, net: &mut NetContext<'_>, replication: &mut Replication) {
        let Some(leaving) = &mut self.progress else { return };
        match &mut leaving.stage {
            LeaveStage::Withdrawn | LeaveStage::Gone => return,
            LeaveStage::Goodbye { rounds, .. } => *rounds += 1,
            _ => {}
        }
        let peers: Vec<ReplicaId> = net.members.live_roster_peers().iter().copied().collect();
        for peer in peers {
            match leaving.stage {
                LeaveStage::Goodbye { rounds, .. } => Self::send_goodbye(net, replication, peer, rounds),
                LeaveStage::YieldingName { until, .. } => replication.send_row_offer(net, peer, until),
                _ => {}
            }
            replication.poll_digest(net, peer, false);
        }
        net.cx.timers.set_if_earlier(EngineTimer::QueryMembers, net.cx.now.instant + LEAVE_REPLICATION_POLL_INTERVAL);
    }
}
