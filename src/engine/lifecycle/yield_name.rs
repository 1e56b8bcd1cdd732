//! Yielding the name with rows that only this node has: it changed its replica id, and another copy keeps the name.
//!
//! ```text
//!   name lost ─▶ no writes, no roles ─▶ offers its rows to the members ─▶ one of them holds all, or 10 s ─▶ gone
//! ```
//!
//! Members refuse the owner rows of a process that is not in the roster. So this node deletes its own first: the
//! session then takes all other rows, and the member says how many writes it holds.

use std::time::Duration;

use super::leave::{LeaveState, LeaveStep};
use super::leave_stages::{LeaveProgress, LeaveStage, LeaveTimeouts};
use super::unsaved_rows::find_unsaved_own_rows;
use crate::engine::context::{Context, OwnDepartureState};
use crate::engine::members::Members;
use crate::engine::placement::{PlacementController, SystemTables};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::{Reply, RequestId};

/// How long members have to fetch the rows. Rows that no member has by then are lost.
const NAME_YIELD_ROW_HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

impl LeaveState {
    /// Another process has this node's name. Ends all roles and writes, and then waits until a member has the rows.
    pub(in crate::engine) fn begin_yielding_name(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        placement: &mut PlacementController,
    ) {
        cx.store.close();
        cx.store.forget_own_rows();
        let timeouts =
            LeaveTimeouts { hand_over: NAME_YIELD_ROW_HANDOVER_TIMEOUT, stop_grace: Duration::ZERO, deadline: None };
        let stage = LeaveStage::YieldingName { until: cx.store.contiguous_seq(cx.own_id), leave_request: None };
        self.progress = Some(LeaveProgress::new(RequestId(0), cx.now.instant, timeouts, stage));
        cx.departure = OwnDepartureState::Leaving;
        cx.timers.set(EngineTimer::LeaveTimeout, cx.now.instant + NAME_YIELD_ROW_HANDOVER_TIMEOUT);
        cx.timers.set_if_earlier(EngineTimer::QueryMembers, cx.now.instant);
        placement.stop_all(cx.now);
        system.invalidate_all();
        cx.status.mark_urgent();
    }

    /// Records that the application asks to leave while this node yields its name.
    pub(super) fn on_leave_request_while_yielding(&mut self, request: RequestId) {
        if let Some(LeaveProgress { stage: LeaveStage::YieldingName { leave_request: asked, .. }, .. }) =
            &mut self.progress
        {
            asked.get_or_insert(request);
        }
    }

    /// Ends the yielding: a member has the rows, or [`NAME_YIELD_ROW_HANDOVER_TIMEOUT`] is over.
    pub(super) fn finish_yielding_name(&self, cx: &Context, members: &Members, replication: &Replication) -> LeaveStep {
        let asked = self.progress.as_ref().and_then(|leaving| match leaving.stage {
            LeaveStage::YieldingName { leave_request: asked, .. } => asked,
            _ => None,
        });
        LeaveStep::Withdraw(asked.map(|request| {
            let held = self.most_own_writes_held_by_a_peer(members, replication);
            (request, Reply::LeftWithUnsaved(find_unsaved_own_rows(cx, members, held)))
        }))
    }
}
