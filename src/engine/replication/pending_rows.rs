//! Rows that arrive too early: before the admission of the joining node that wrote them, or before this node has
//! pulled.
//!
//! ```text
//!   contact node ── admission ─▶ some members ─▶ more members ─▶ all members
//!   joining node ── its first rows ─▶ some members, which do not know it yet ─▶ kept until they do
//!   members ── rows ─▶ joining node, during its initial sync ─▶ kept until it is ready
//! ```
//!
//! The admission and the rows come from different members, so either can arrive first. A member that refused the rows
//! would fetch them only after the next digests differ, 50 to 200 ms later. In a large cluster, members also pass on
//! both. If the first receivers refused the rows, nearly all members would have to fetch them from the joining node.
//! And if many nodes join one after the other, members write during the pull of each, and each would have to fetch
//! those rows.
//!
//! Two nodes that join at the same time may still miss each other's first rows: these are not in the snapshot of the
//! contact node yet, and their author has not listed the other node yet. Digests wait for the end of a join burst, and
//! would show that only after a useless round of reports. So each joining node to a large cluster checks it once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, View};
use crate::engine::replication::Replication;
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::replication::RepairKind;
use crate::store::Row;

/// The time after the admission of a member in which its first rows usually arrive.
pub(in crate::engine) const FIRST_ROWS_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of kept rows, of all joining nodes together. Each
/// came in a datagram. They are dropped at the next housekeeping.
const MAX_ROWS_AWAITING_ADMISSION: usize = 1_024;

/// Maximum number of remembered senders of beacons. The rows of others are left to repair.
const MAX_REMEMBERED_BEACON_SENDERS: usize = 1_024;

/// Rows by the joining node whose admission they wait for. Those that wait for the end of this node's initial sync are
/// listed under its own id.
#[derive(Debug, Default)]
pub(in crate::engine) struct RowsAwaitingAdmission {
    rows: BTreeMap<ReplicaId, Vec<Row>>,
    count: usize,
    /// Replicas that sent a beacon. In a large cluster only a few members answer it, so the others know the joining
    /// node only once it is admitted.
    beacon_senders: BTreeSet<ReplicaId>,
}

impl RowsAwaitingAdmission {
    /// Records that a beacon of this replica arrived.
    pub(in crate::engine) fn record_beacon_sender(&mut self, replica: ReplicaId) {
        if self.beacon_senders.len() < MAX_REMEMBERED_BEACON_SENDERS {
            self.beacon_senders.insert(replica);
        }
    }

    /// Whether a replica may soon be admitted: it is alive or sent a beacon, and the roster has never contained it.
    fn is_admission_expected(&self, members: &Members, replica: ReplicaId) -> bool {
        let lives = || match members.swim.member(replica) {
            Some((_, liveness)) => liveness != SwimState::Down,
            None => self.beacon_senders.contains(&replica),
        };
        members.roster.get(replica).is_none() && lives()
    }

    fn try_buffer(&mut self, until: ReplicaId, row: Row) -> bool {
        let fits = self.count < MAX_ROWS_AWAITING_ADMISSION;
        if fits {
            self.count += 1;
            self.rows.entry(until).or_default().push(row);
        }
        fits
    }

    fn take_for_admitted_replica(&mut self, admitted: ReplicaId) -> Option<Vec<Row>> {
        let rows = self.rows.remove(&admitted)?;
        self.count -= rows.len();
        Some(rows)
    }

    /// Drops all kept rows, and forgets all beacons; returns how many rows that were. A joining node that is not
    /// admitted by now will not be soon.
    pub(in crate::engine) fn clear(&mut self) -> u64 {
        std::mem::take(self).count as u64
    }
}

impl Replication {
    /// Once, some time after this node has joined: pulls from a random member if the first rows of any are overdue.
    pub(in crate::engine) fn pull_missed_first_rows(&mut self, net: &mut NetContext<'_>) {
        let NetContext { cx, members, .. } = net;
        if self.first_rows_check_at.take_if(|due| *due <= cx.now.instant).is_none() {
            return;
        }
        let now = cx.store.estimated(cx.now).as_millis();
        let is_overdue = |member: ReplicaId| {
            let admitted = members.roster.get(member).map_or(now, |entry| entry.name_right.admitted.as_millis());
            Duration::from_millis(now.saturating_sub(admitted)) >= FIRST_ROWS_TIMEOUT
                && cx.store.contiguous_seq(member) == 0
        };
        if members.live_roster_peers().iter().copied().any(is_overdue)
            && let Some(&peer) = members.sample_live_peers(cx, 1).first()
        {
            self.pull_from(net, peer, RepairKind::Rosters);
        }
    }

    /// Keeps the rows of a sender outside the roster if it may soon be admitted, and the rows of members until this
    /// node itself is ready. Returns whether it kept them.
    pub(in crate::engine) fn try_buffer_rows_until_admission(
        &mut self,
        cx: &Context,
        members: &Members,
        sender: ReplicaId,
        rows: impl FnOnce() -> Vec<Row>,
    ) -> bool {
        let (waits_for, soon) = if cx.has_joined_or_founded_cluster() {
            (sender, self.pending.is_admission_expected(members, sender))
        } else {
            (cx.own_id, members.roster.is_admitted(sender))
        };
        soon && rows().into_iter().all(|row| self.pending.try_buffer(waits_for, row))
    }

    /// Buffers the rows whose owner may soon be admitted, and returns the others.
    pub(in crate::engine) fn buffer_rows_of_unadmitted_owners(
        &mut self,
        cx: &mut Context,
        members: &Members,
        mut rows: Vec<Row>,
    ) -> Vec<Row> {
        let is_early = |owner| owner != cx.own_id && self.pending.is_admission_expected(members, owner);
        let early: Vec<Row> = rows.extract_if(.., |row| row.owner().is_some_and(is_early)).collect();
        for row in early {
            if let Some(owner) = row.owner()
                && !self.pending.try_buffer(owner, row)
            {
                cx.stats.rows_refused += 1;
            }
        }
        rows
    }

    /// Merges the kept rows of joining nodes that were admitted now, as if the rows arrived now. Or, if this
    /// node became ready now, the rows that it received before. Does nothing before that.
    pub(in crate::engine) fn merge_rows_of_newly_admitted(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        admitted: &[ReplicaId],
    ) {
        // A change of the roster during the initial sync may name this node, too.
        if !cx.has_joined_or_founded_cluster() {
            return;
        }
        for replica in admitted {
            if let Some(rows) = self.pending.take_for_admitted_replica(*replica) {
                self.merge_deltas(cx, members, system, view, rows);
            }
        }
    }
}
