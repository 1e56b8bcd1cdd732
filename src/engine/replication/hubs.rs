//! Rows that all members of a large cluster write at the same time go through two hubs, which collect them.
//!
//! ```text
//!   every member ── its report ─▶ hub ── collected reports, in few datagrams ─▶ every member
//! ```
//!
//! A report is a fingerprint, a load, the schemas of a member's tables, or a declaration during a join burst. If each
//! author sent its own to all, a change would cost each member as many datagrams as there are members, both in and out.
//! Rows keep their dots, so a report that a hub loses is repaired like any other row. If members choose different hubs
//! for a moment, this costs only a few more datagrams. A very large cluster has several groups of authors, each with
//! its own hubs.
//!
//! Members do not forward these rows, nor other declarations.

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, View};
use crate::engine::protocol::message::{MEMBERS_TABLE, PLACEMENT_AGREEMENT_TABLE, kind};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::replication;
use crate::signals::SIGNALS_TABLE;
use crate::store::SCHEMAS_TABLE;
use crate::store::{Row, RowGroups};
use crate::wire::{MAX_DATAGRAM_BODY_BYTES, MAX_MEMBERS, Malformed};

/// Reports are collected for the settle time divided by this.
const SETTLE_TO_HUB_BATCH_DELAY_DIVISOR: u32 = 20;

/// Reports are collected for at least this long for each member. A hub needs a part of this time to pass them on.
const HUB_BATCH_DELAY_PER_MEMBER: Duration = Duration::from_micros(50);

/// The same for loads and declarations, which no agreement waits for, and its limit.
const SLOW_HUB_BATCH_DELAY_PER_MEMBER: Duration = Duration::from_millis(1);
const MAX_SLOW_HUB_BATCH_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of reports that wait to be passed on: two of each member of the largest cluster. What is left out is
/// repaired like a lost row.
const MAX_QUEUED_REPORTS: usize = 2 * MAX_MEMBERS;

impl Replication {
    /// Sends own reports to the hubs, and returns the other rows.
    ///
    /// A row that overtook a slow report would leave a hole in the causal context, which every member would repair. So
    /// any other row takes the slow reports along that may still wait at the hubs.
    pub(in crate::engine) fn send_reports_to_hubs(&mut self, net: &mut NetContext<'_>, mut rows: Vec<Row>) -> Vec<Row> {
        let NetContext { cx, members, .. } = net;
        if members.hubs().is_empty() {
            return rows;
        }
        let (now, waiting) = (cx.now.instant, &mut self.gossip.slow_reports_at_hubs);
        waiting.retain(|(sent_at, _)| now.since(*sent_at) < slow_batch_delay(cx) * 2);
        let is_joining = cx.coalescer.join_burst_end(now).is_some() && !cx.is_leaving();
        let may_wait = |row: &Row| is_slow_report(row) && (is_joining || row.table.as_str() != MEMBERS_TABLE);
        let reports = if rows.iter().all(|row| is_fingerprint_report(row) || may_wait(row)) {
            waiting.extend(rows.iter().filter(|row| may_wait(row)).map(|row| (now, row.clone())));
            std::mem::take(&mut rows)
        } else {
            rows.splice(..0, waiting.drain(..).map(|(_, row)| row));
            rows.extract_if(.., |row| is_fingerprint_report(row)).collect()
        };
        if !reports.is_empty() {
            let others: Vec<ReplicaId> = members.hubs().iter().copied().filter(|hub| *hub != cx.own_id).collect();
            let bodies = self.pack_rows(cx, kind::REPORTS, &reports, &RowGroups::default()).bodies;
            if members.hubs().contains(&cx.own_id) {
                self.queue_reports(cx, members, reports);
            }
            self.send_packed_rows(net, bodies, &others);
        }
        rows
    }

    /// Sends the collected reports to all members.
    pub(in crate::engine) fn forward_queued_reports(&mut self, net: &mut NetContext<'_>) {
        let reports = std::mem::take(&mut self.gossip.reports_to_forward);
        self.send_rows_to_all(net, &reports);
    }

    fn send_rows_to_all(&mut self, net: &mut NetContext<'_>, rows: &[Row]) {
        if !rows.is_empty() {
            let bodies = self.pack_rows(net.cx, kind::ROWS, rows, &RowGroups::default()).bodies;
            self.send_packed_rows(net, bodies, &net.members.all_targets(None));
        }
    }

    /// Where members forward rows: sends the own rows that they do not forward to all, and returns the others.
    pub(in crate::engine) fn send_unforwarded_rows_to_all(
        &mut self,
        net: &mut NetContext<'_>,
        mut rows: Vec<Row>,
    ) -> Vec<Row> {
        if !net.members.uses_direct_broadcast() {
            let direct: Vec<Row> = rows.extract_if(.., |row| is_report(row)).collect();
            self.send_rows_to_all(net, &direct);
        }
        rows
    }

    /// Handles reports that the sender wants passed on to all members. Only its
    /// own new reports are passed on: a member must not make a hub flood the cluster.
    pub(in crate::engine) fn on_reports_to_forward(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        sender: ReplicaId,
        body: &[u8],
    ) -> Result<(), Malformed> {
        if !cx.has_joined_or_founded_cluster() || !members.roster.is_admitted(sender) {
            return self.on_deltas(cx, members, system, view, sender, body);
        }
        let mut rows = replication::unpack_rows(body)?;
        let came = rows.len();
        rows.retain(|row| is_report(row) && row.owner() == Some(sender));
        cx.stats.rows_refused += (came - rows.len()) as u64;
        let merged = cx.store.merge_deltas(cx.now, rows);
        self.on_rows_merged(cx, members, system, view, &merged);
        self.queue_reports(cx, members, merged.new_rows);
        Ok(())
    }

    fn queue_reports(&mut self, cx: &mut Context, members: &Members, reports: Vec<Row>) {
        if reports.is_empty() {
            return;
        }
        let (queued, now) = (&mut self.gossip.reports_to_forward, cx.now.instant);
        let has_fingerprint = reports.iter().any(is_fingerprint_report);
        queued.extend(reports.into_iter().take(MAX_QUEUED_REPORTS.saturating_sub(queued.len())));
        let due =
            now + if has_fingerprint { batch_delay(cx, HUB_BATCH_DELAY_PER_MEMBER) } else { slow_batch_delay(cx) };
        if has_fingerprint && !members.uses_direct_broadcast() && queued.len() <= members.live_roster_peers().len() {
            // Each batch costs a datagram to every member, and agreement needs the last report. So the hub collects
            // until no more arrive.
            cx.timers.set(EngineTimer::ForwardReports, due);
        } else {
            cx.timers.set_if_earlier(EngineTimer::ForwardReports, due);
        }
    }
}

fn batch_delay(cx: &Context, per_member: Duration) -> Duration {
    cx.coalescer.scale_delay_by_cluster_size(cx.config.timing.settle / SETTLE_TO_HUB_BATCH_DELAY_DIVISOR, per_member)
}

fn slow_batch_delay(cx: &Context) -> Duration {
    batch_delay(cx, SLOW_HUB_BATCH_DELAY_PER_MEMBER).min(MAX_SLOW_HUB_BATCH_DELAY)
}

/// No member forwards such a row, also in a cluster whose members forward others.
pub(super) fn is_report(row: &Row) -> bool {
    is_fingerprint_report(row) || is_slow_report(row)
}

fn is_fingerprint_report(row: &Row) -> bool {
    row.table.as_str() == PLACEMENT_AGREEMENT_TABLE
}

/// Whether a row is a load or a declaration, also of schemas. One that fits no datagram is offered, as other rows are.
fn is_slow_report(row: &Row) -> bool {
    [SIGNALS_TABLE, MEMBERS_TABLE, SCHEMAS_TABLE].contains(&row.table.as_str())
        && row.max_encoded_bytes() <= MAX_DATAGRAM_BODY_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{EngineParts, PEER, engine_parts, row};

    #[test]
    fn a_hub_collects_a_bounded_number_of_reports() {
        let EngineParts { mut cx, members, mut replication, .. } = engine_parts();
        for _ in 0..3 {
            replication.queue_reports(
                &mut cx,
                &members,
                vec![row(PLACEMENT_AGREEMENT_TABLE, PEER, b"key"); MAX_QUEUED_REPORTS / 2 + 1],
            );
        }
        assert_eq!(replication.gossip.reports_to_forward.len(), MAX_QUEUED_REPORTS);
    }
}
