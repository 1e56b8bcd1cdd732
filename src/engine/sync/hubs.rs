//! Fingerprint reports in a large cluster go through two hubs: members that all members choose alike.
//!
//! ```text
//!   every member ── its report ─▶ hub ── collected reports, in few datagrams ─▶ every member
//! ```
//!
//! After every change, each member reports its fingerprint to all others. If each author sent its
//! own report to all, a change would cost each member as many datagrams as there are members,
//! both in and out. Rows keep their dots, so a report that a hub loses is repaired like any other
//! row. If members choose different hubs for a moment, this costs only a few more datagrams.
//!
//! Where members forward rows, they forward what the hubs collected, so the datagrams are full. The declarations of
//! members are not forwarded: see [`Members::uses_direct_joins`].

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{MEMBERS_TABLE, PLACEMENT_AGREEMENT_TABLE, kind};
use crate::engine::scheduling::RoleManager;
use crate::engine::sync::Replication;
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::replication;
use crate::store::{Row, RowGroups};
use crate::wire::{MAX_DATAGRAM_BODY_BYTES, MAX_MEMBERS, Malformed};

/// Reports are collected for the settle time divided by this.
const SETTLE_TO_HUB_BATCH_DELAY_DIVISOR: u32 = 20;

/// Reports are collected for at least this long for each member. A hub needs a part of this time to pass them on.
const HUB_BATCH_DELAY_PER_MEMBER: Duration = Duration::from_micros(50);

/// Maximum number of reports that wait to be passed on: two of each member of the largest cluster. What is left out is
/// repaired like a lost row.
const MAX_QUEUED_FINGERPRINT_REPORTS: usize = 2 * MAX_MEMBERS;

impl Replication {
    /// Sends own reports to the hubs, and returns the other rows.
    pub(in crate::engine) fn send_fingerprints_to_hubs(
        &mut self,
        net: &mut NetContext<'_>,
        rows: Vec<Row>,
    ) -> Vec<Row> {
        if net.members.hubs().is_empty() {
            return rows;
        }
        let (reports, rest): (Vec<Row>, Vec<Row>) = rows.into_iter().partition(is_fingerprint_report);
        if !reports.is_empty() {
            let others: Vec<ReplicaId> =
                net.members.hubs().iter().copied().filter(|hub| *hub != net.cx.own_id).collect();
            let bodies = self.pack_rows(net.cx, kind::REPORTS, &reports, &RowGroups::default()).bodies;
            self.send_packed_rows(net, bodies, &others);
            self.gossip.report_sent_to_hubs = reports.last().map(|report| report.entry.dot);
            if net.members.hubs().contains(&net.cx.own_id) {
                self.queue_fingerprints_to_forward(net.cx, net.members, reports);
            }
        }
        rest
    }

    /// Where members forward rows: sends own declarations to all members, and returns the other rows.
    pub(in crate::engine) fn send_declarations_to_all(
        &mut self,
        net: &mut NetContext<'_>,
        mut rows: Vec<Row>,
    ) -> Vec<Row> {
        if !net.members.uses_direct_broadcast() {
            let direct: Vec<Row> = rows.extract_if(.., |row| is_sent_to_all_by_author(net.members, row)).collect();
            if !direct.is_empty() {
                let bodies = self.pack_rows(net.cx, kind::ROWS, &direct, &RowGroups::default()).bodies;
                self.send_packed_rows(net, bodies, &net.members.all_targets(None));
            }
        }
        rows
    }

    /// Handles reports that the sender wants passed on to all members. Only its
    /// own reports are passed on: a member must not make a hub flood the cluster.
    pub(in crate::engine) fn on_fingerprints_to_forward(
        &mut self,
        cx: &mut Context,
        members: &Members,
        roles: &mut RoleManager,
        sender: ReplicaId,
        body: &[u8],
    ) -> Result<(), Malformed> {
        if !cx.has_joined_or_founded_cluster() || !members.roster.is_admitted(sender) {
            return self.on_eager_rows(cx, members, roles, sender, body);
        }
        let mut rows = replication::unpack_rows(body)?;
        let came = rows.len();
        rows.retain(|row| is_fingerprint_report(row) && row.owner() == Some(sender));
        cx.stats.rows_refused += (came - rows.len()) as u64;
        self.queue_fingerprints_to_forward(cx, members, rows.clone());
        let merged = cx.store.merge_eager(cx.now, rows);
        self.on_rows_merged(cx, members, roles, &merged);
        Ok(())
    }

    /// Where members forward rows: this node's report, the first time that it comes back from a hub. It is not new
    /// here, but the next member on the ring gets it only from this node.
    pub(super) fn take_own_report_to_forward(&mut self, cx: &Context, members: &Members, rows: &[Row]) -> Option<Row> {
        let dot = self.gossip.report_sent_to_hubs.filter(|_| !members.uses_direct_broadcast())?;
        let report = rows.iter().find(|row| row.entry.dot == dot && row.owner() == Some(cx.own_id))?;
        self.gossip.report_sent_to_hubs = None;
        Some(report.clone())
    }

    fn queue_fingerprints_to_forward(&mut self, cx: &mut Context, members: &Members, reports: Vec<Row>) {
        let room = MAX_QUEUED_FINGERPRINT_REPORTS.saturating_sub(self.gossip.reports_to_forward.len());
        self.gossip.reports_to_forward.extend(reports.into_iter().take(room));
        let gathers = cx.coalescer.scale_delay_by_cluster_size(
            cx.config.timing.settle / SETTLE_TO_HUB_BATCH_DELAY_DIVISOR,
            HUB_BATCH_DELAY_PER_MEMBER,
        );
        if members.uses_direct_broadcast() || !self.gossip.rows_to_forward.is_empty() {
            cx.timers.set_if_earlier(EngineTimer::ForwardRows, cx.now.instant + gathers);
        } else {
            // Each batch costs every member four datagrams, and agreement needs the last report. So the hub collects
            // until it has as many reports as there are members, or until no more arrive.
            let is_complete = self.gossip.reports_to_forward.len() > members.live_roster_peers().len();
            cx.timers
                .set(EngineTimer::ForwardRows, cx.now.instant + if is_complete { Duration::ZERO } else { gathers });
        }
    }
}

/// Whether no member forwards this row, in a cluster whose members forward others. A long declaration may fit no
/// datagram, so it is offered like other rows.
pub(super) fn is_sent_to_all_by_author(members: &Members, row: &Row) -> bool {
    row.table.as_str() == MEMBERS_TABLE
        && members.uses_direct_joins()
        && row.max_encoded_bytes() <= MAX_DATAGRAM_BODY_BYTES
}

fn is_fingerprint_report(row: &Row) -> bool {
    row.table.as_str() == PLACEMENT_AGREEMENT_TABLE
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{EngineParts, PEER, engine_parts, row};

    #[test]
    fn a_hub_collects_a_bounded_number_of_reports() {
        let EngineParts { mut cx, members, mut replication, .. } = engine_parts();
        for _ in 0..3 {
            replication.queue_fingerprints_to_forward(
                &mut cx,
                &members,
                vec![row(PLACEMENT_AGREEMENT_TABLE, PEER, b"key"); MAX_QUEUED_FINGERPRINT_REPORTS / 2 + 1],
            );
        }
        assert_eq!(replication.gossip.reports_to_forward.len(), MAX_QUEUED_FINGERPRINT_REPORTS);
    }
}
