//! A restart that finds no running cluster: the wait for a quorum of disks, and the clock from which time goes on.
//!
//! ```text
//!   refusals of joins carry reports ─▶ a list has its quorum ─▶ founds, at the median of the clocks ─▶ barrier
//! ```
//!
//! The wait comes before the founding, so a waiting node merges and writes nothing: no row expires by its clock, and no
//! other disk grows stale, however often its supervisor restarts it. Each node goes by the list of its own disk. The
//! [barrier](super::bootstrap_barrier) counts again, with the merged list.

use std::collections::{BTreeMap, BTreeSet};

use super::recovered::RecoveredState;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::{StartedNodes, nodes_awaited_for_restart};
use crate::engine::protocol::restart::{DiskReport, DiskWaiver, MAX_REPORTED_NODES};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::store::MIN_SKIP_MS;
use crate::time::span::saturating_millis;
use crate::time::{Instant, is_clock_set};

/// What a node that is not ready knows of the other disks.
#[derive(Debug, Default)]
pub(in crate::engine) struct Restart {
    /// The nodes that have no cluster either. Those with a data directory have sent a report, at this time.
    unformed: BTreeMap<ReplicaId, Option<(Instant, DiskReport)>>,
    /// The disks whose nodes this one had seen Down before it stopped.
    down_disks: Vec<u64>,
    /// Each disk extends the wait once, so that a node which keeps restarting cannot hold it up.
    arrived: BTreeSet<u64>,
    last_arrival: Option<Instant>,
    /// Whether this node founds a cluster that other disks belong to.
    pub(in crate::engine) needs_barrier: bool,
}

impl Restart {
    pub(in crate::engine) fn on_disk_loaded(&mut self, cx: &Context, down_disks: Vec<u64>) {
        self.down_disks = down_disks;
        self.last_arrival = Some(cx.now.instant);
    }

    /// A node has answered that it has no cluster.
    pub(in crate::engine) fn on_answer(&mut self, cx: &Context, node: Option<ReplicaId>, report: Option<DiskReport>) {
        let Some(node) = node else { return };
        if let Some(directory) = report.as_ref().and_then(|report| report.directory) {
            self.note_arrival(cx, directory);
        }
        self.unformed.insert(node, report.map(|report| (cx.now.instant, report)));
    }

    /// This node has found a cluster.
    pub(in crate::engine) fn on_welcome(&mut self, cx: &mut Context) {
        self.needs_barrier = false;
        cx.set_awaited_disks(Vec::new());
    }

    pub(super) fn note_arrival(&mut self, cx: &Context, directory: u64) {
        if self.arrived.insert(directory) {
            self.last_arrival = Some(cx.now.instant);
        }
    }

    pub(super) fn waiver(&self, cx: &Context) -> DiskWaiver {
        let bound = cx.config.founding.wait_for_disks;
        if self.last_arrival.is_some_and(|at| cx.now.instant.since(at) >= bound) {
            DiskWaiver::All(bound)
        } else {
            DiskWaiver::Down(self.down_disks.clone())
        }
    }

    pub(in crate::engine) fn report(&self, cx: &Context, members: &Members, disk: &RecoveredState) -> DiskReport {
        let mut awaited = self.awaited_by_own_list(cx, members, disk);
        awaited.truncate(MAX_REPORTED_NODES);
        DiskReport {
            directory: voting_directory(cx, disk),
            wall_ms: cx.now.wall_ms,
            has_list: disk.has_list(),
            awaited,
        }
    }

    /// Decides for which nodes the founding waits: for none if any list has its quorum, or no node has a list.
    pub(in crate::engine) fn update(&mut self, cx: &mut Context, members: &Members, disk: Option<&RecoveredState>) {
        self.unformed.retain(|node, _| members.is_live_replica(*node));
        let own = disk.filter(|disk| disk.has_list()).map(|disk| self.awaited_by_own_list(cx, members, disk));
        let others = || self.reports().filter(|(_, report)| report.has_list).map(|(_, report)| &report.awaited);
        cx.founding.knows_other_disk = others().next().is_some();
        let needs_barrier = cx.founding.knows_other_disk || disk.is_some_and(RecoveredState::lists_other_disks);
        let has_quorum = own.iter().chain(others()).any(Vec::is_empty);
        let awaited = own.iter().chain(others()).next().filter(|_| !has_quorum);
        cx.set_awaited_disks(awaited.cloned().unwrap_or_default());
        self.needs_barrier = needs_barrier && !is_broken(Rule::RestartWithoutQuorum);
    }

    fn awaited_by_own_list(&self, cx: &Context, members: &Members, disk: &RecoveredState) -> Vec<NodeId> {
        let DiskWaiver::Down(down) = self.waiver(cx) else { return Vec::new() };
        let mut started = StartedNodes::new();
        for (replica, report) in &self.unformed {
            let directory = report.as_ref().and_then(|(_, report)| report.directory);
            started.extend(members.node_id_of_replica(*replica).map(|node| (node, directory)));
        }
        started.insert(cx.config.identity.node.clone(), voting_directory(cx, disk));
        nodes_awaited_for_restart(disk.unforgotten_disks(), &started, &down)
    }

    fn reports(&self) -> impl Iterator<Item = &(Instant, DiskReport)> {
        self.unformed.values().flatten()
    }

    /// The median of the clocks of the hosts with disks, minus the clock of this host. The disk of this node was last
    /// written at `stopped_ms`.
    pub(in crate::engine) fn clock_offset_ms(&self, cx: &Context, stopped_ms: u64) -> i64 {
        let mut clocks = vec![cx.now.wall_ms];
        for (received_at, report) in self.reports().filter(|_| !is_broken(Rule::FounderClockDecides)) {
            clocks.push(report.wall_ms.saturating_add(saturating_millis(cx.now.instant.since(*received_at))));
        }
        let median_ms = median_clock_ms(clocks, stopped_ms).filter(|ms| ms.abs_diff(cx.now.wall_ms) >= MIN_SKIP_MS);
        median_ms.map_or(0, |ms| ms.wrapping_sub(cx.now.wall_ms).cast_signed())
    }
}

fn voting_directory(cx: &Context, disk: &RecoveredState) -> Option<u64> {
    disk.directory.filter(|_| !cx.config.founding.non_voting)
}

/// The median of the clocks that are set. Of two middle ones it is the earlier, by which no row expires too soon,
/// unless only the later one has reached the time of the stop.
fn median_clock_ms(mut clocks: Vec<u64>, stopped_ms: u64) -> Option<u64> {
    clocks.retain(|ms| is_clock_set(*ms));
    clocks.sort_unstable();
    let later = *clocks.get(clocks.len() / 2)?;
    let earlier = clocks[(clocks.len() - 1) / 2];
    let has_reached_stop = |ms: u64| ms.saturating_add(MIN_SKIP_MS) >= stopped_ms;
    Some(if has_reached_stop(later) && !has_reached_stop(earlier) { later } else { earlier })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_does_not_decide() {
        const STOPPED: u64 = 1_800_000_000_000;
        const HOUR: u64 = 3_600_000;
        let right = STOPPED + HOUR;
        for wrong in [right + 2 * HOUR, right - 2 * HOUR, 0] {
            assert_eq!(median_clock_ms(vec![wrong, right], STOPPED), Some(right));
            assert_eq!(median_clock_ms(vec![right, wrong, right], STOPPED), Some(right));
        }
        assert_eq!(median_clock_ms(vec![right, right - HOUR / 2, right], STOPPED), Some(right));
        assert_eq!(median_clock_ms(vec![5, 7], STOPPED), None);
    }
}
