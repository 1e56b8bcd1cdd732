//! Keeps a thin link from carrying the missing rows several times.
//!
//! A node that is behind differs from all members, so each of them would send it the same rows, beside the push of
//! their author. Of the transfers that are slow, only the oldest pull goes on: it ends for sure, and it also closes
//! gaps. A fast transfer is never ended, so a slow member holds up no repair among the others.

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::replication::Replication;
use crate::engine::transport::stream_table::{StreamPhase, StreamTable};

/// For how long after its last slow frame a transfer counts as slow.
const SLOW_TRANSFER_MEMORY: Duration = Duration::from_secs(1);

/// A transfer is ended after this many reports of slow frames, which take 2 s or more. Each new stream to a distant
/// member is slow at first, and a short push may have the claims of a failover, which are newer than the pull.
const SLOW_REPORTS_UNTIL_END: u32 = 8;

impl Replication {
    pub(in crate::engine) fn end_redundant_transfers(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        let mut kept = None;
        let mut redundant = Vec::new();
        // A node numbers the streams that it opens in order.
        for (stream, state) in &streams.open {
            if state.slow_frame_at.is_none_or(|at| cx.now.instant.since(at) >= SLOW_TRANSFER_MEMORY) {
                continue;
            }
            let is_repair = state.is_slow_repair_pull();
            let is_push = matches!(state.phase, StreamPhase::ReceivingPush);
            if is_repair && kept.is_none() {
                kept = state.peer;
            } else if (is_repair || is_push) && state.slow_frame_reports >= SLOW_REPORTS_UNTIL_END {
                redundant.push(*stream);
            }
        }
        let Some(kept) = kept else { return };
        for stream in redundant {
            if let Some(state) = streams.close(cx, stream)
                && let Some(peer) = state.peer.filter(|_| state.outgoing)
            {
                self.scheduler.postpone_session(peer, kept);
            }
        }
    }
}
