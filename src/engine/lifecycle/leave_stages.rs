//! The stages of leaving, and how long each may take.

use std::time::Duration;

use super::row_handover::RowHandover;
use super::unsaved_rows::UnsavedRowCount;
use crate::engine::RequestId;
use crate::time::Instant;

/// How long each part of leaving may take.
#[derive(Clone, Copy, Debug)]
pub(in crate::engine) struct LeaveTimeouts {
    /// For handing over roles and rows. The time that tasks take to end is not part of it.
    pub(in crate::engine) hand_over: Duration,
    /// The stop grace of roles whose spec sets none.
    pub(in crate::engine) stop_grace: Duration,
    /// For the whole leave. Tasks that do not end in time are aborted before their stop grace is over.
    pub(in crate::engine) deadline: Option<Duration>,
}

/// A leave in progress.
#[derive(Debug)]
pub(super) struct LeaveProgress {
    pub(super) request: RequestId,
    pub(super) since: Instant,
    pub(super) timeouts: LeaveTimeouts,
    /// When the leave must be over.
    pub(super) deadline: Option<Instant>,
    pub(super) stage: LeaveStage,
    /// The roles whose tasks had to be aborted, and after how long.
    pub(super) aborted: Vec<(String, Duration)>,
}

/// The stages of leaving, in order.
///
/// ```text
///   Draining ─▶ Stopping ─▶ HandingOver ─▶ SavingRows ─▶ Goodbye ─▶ Gone
///
///   Draining      until all roles run elsewhere, or for half the timeout
///   Stopping      until no task runs here any more, or the remaining tasks were aborted
///   HandingOver   until the successors run the roles, or for a quarter of the timeout
///   SavingRows    until staying members hold every row and every write that it has confirmed, or for the timeout
///   Goodbye       until all members have acknowledged it and late messages are answered, or for half a second
/// ```
///
/// In `Stopping`, each task has its own stop grace. When a deadline is near, the tasks that still run are aborted.
#[derive(Debug)]
pub(super) enum LeaveStage {
    Draining,
    Stopping {
        /// Whether all remaining tasks were aborted because of the deadline.
        aborting: bool,
    },
    HandingOver,
    SavingRows {
        /// The number of own writes that another member must hold. It rises when the store is closed.
        until: u64,
        handover: RowHandover,
    },
    Goodbye {
        until: Instant,
        unsaved: Box<UnsavedRowCount>,
        /// When all members had acknowledged the goodbye.
        acknowledged_at: Option<Instant>,
        /// How often the goodbye was sent.
        rounds: u32,
    },
    /// This node yields its name to another process. `Withdrawn` follows.
    YieldingName {
        /// The number of own writes that a member must hold before that.
        until: u64,
        /// The request of the application to leave, if it asked for that meanwhile.
        leave_request: Option<RequestId>,
    },
    /// This node has lost its name or its data directory. It still answers a request to leave.
    Withdrawn,
    Gone,
}

impl LeaveProgress {
    pub(super) fn new(request: RequestId, since: Instant, timeouts: LeaveTimeouts, stage: LeaveStage) -> Self {
        let deadline = timeouts.deadline.map(|deadline| since + deadline);
        Self { request, since, timeouts, deadline, stage, aborted: Vec::new() }
    }

    /// When the deadline ends the present stage, if there is a deadline.
    pub(super) fn stage_deadline(&self, now: Instant) -> Option<Instant> {
        let deadline = self.deadline?;
        let all = deadline.since(self.since);
        let keep =
            |part: u32, most: u64| self.since + all.saturating_sub((all / part).min(Duration::from_millis(most)));
        // The tasks may use all of the time except for the last quarter, or the last two seconds if that is less.
        let cut = keep(4, 2_000);
        Some(match self.stage {
            LeaveStage::Draining => now + cut.since(now) / 2,
            LeaveStage::Stopping { .. } => cut,
            LeaveStage::HandingOver => keep(6, 1_200),
            LeaveStage::SavingRows { .. } => keep(12, 500),
            LeaveStage::YieldingName { .. } | LeaveStage::Goodbye { .. } | LeaveStage::Withdrawn | LeaveStage::Gone => {
                deadline
            }
        })
    }
}
