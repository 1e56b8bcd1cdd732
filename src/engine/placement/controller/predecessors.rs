//! A role starts only when this node holds what its previous host wrote.
//!
//! The row that releases a claim has a dot of the previous host, above the dots of all that the task wrote. If that row
//! overtakes others, the causal context has a gap below it. The start waits until repair has closed the gap.
//!
//! If a member leaves and the release never arrives, the number of its writes is unknown here. The start then waits for
//! stable time, which exists only while all members know the same of departed authors.
//!
//! No start waits longer than the timeout. For a member that is Down, see
//! [`failover_catch_up`](super::failover_catch_up).

use std::collections::BTreeMap;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::system_tables::{EarlyRelease, SystemTables};
use crate::id::ReplicaId;
use crate::roles::AffectedRoles;
use crate::time::Instant;

/// The sequence number that is awaited of a member that left, if that of its last write is unknown.
const UNKNOWN_LAST_WRITE_SEQ: u64 = u64::MAX;

/// The previous hosts of roles, as long as this node lacks writes that they made before their release.
#[derive(Debug, Default)]
pub(super) struct AwaitedPreviousRoleHosts {
    members: BTreeMap<ReplicaId, AwaitedPreviousRoleHost>,
    /// When to check the timeouts.
    pub(super) due: Option<Instant>,
}

#[derive(Debug, Default)]
struct AwaitedPreviousRoleHost {
    /// For each role: the sequence number of its release, and when that arrived.
    releases: BTreeMap<String, (u64, Instant)>,
    /// Up to which sequence number all writes were known at the last check.
    base: u64,
    has_left: bool,
}

impl AwaitedPreviousRoleHosts {
    /// Whether the start of a role has to wait.
    pub(super) fn is_blocking_start(&self, role: &str) -> bool {
        self.members.values().any(|member| member.releases.contains_key(role))
    }

    fn await_writes_of(&mut self, cx: &Context, member: ReplicaId, role: &str, seq: u64) {
        let releases = &mut self.members.entry(member).or_default().releases;
        let (awaited, _) = releases.entry(role.to_owned()).or_insert((seq, cx.now.instant));
        *awaited = seq.max(*awaited);
        self.due.get_or_insert(cx.now.instant + cx.config.timing.gap_timeout);
    }
}

impl PlacementController {
    /// Handles evicted members, before the store deletes their claims.
    pub(in crate::engine) fn on_evictions(
        &mut self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        evicted: &[ReplicaId],
    ) {
        if !cx.is_ready() {
            return;
        }
        system.refresh(cx);
        self.await_early_releases(cx, system);
        let predecessors = &mut self.predecessors;
        let has_left = |member: &&ReplicaId| {
            let leaves = system.members().get(member).is_some_and(|info| info.is_leaving);
            **member != cx.own_id && (members.leavers.contains_key(member) || leaves)
        };
        // Without other members, no node has the missing writes.
        for member in evicted.iter().filter(has_left).filter(|_| members.counted_members(cx).nth(1).is_some()) {
            for ((role, holder), claim) in system.claims() {
                if holder == member && claim.is_occupying_node() {
                    predecessors.await_writes_of(cx, *member, role, UNKNOWN_LAST_WRITE_SEQ);
                }
            }
            predecessors.members.entry(*member).and_modify(|predecessor| predecessor.has_left = true);
        }
    }

    fn await_early_releases(&mut self, cx: &Context, system: &mut SystemTables) {
        for EarlyRelease { host, role, seq } in system.take_early_releases() {
            self.predecessors.await_writes_of(cx, host, &role, seq);
        }
    }

    /// Ends the waits whose writes have arrived, whose member is Down, or whose timeout is over.
    pub(super) fn poll_previous_hosts(&mut self, cx: &mut Context, members: &Members, system: &mut SystemTables) {
        self.await_early_releases(cx, system);
        let Self { predecessors, input, supervisor, .. } = self;
        if predecessors.members.is_empty() {
            predecessors.due = None;
            return;
        }
        let (now, pause) = (cx.now.instant, cx.config.timing.gap_timeout);
        let is_due = predecessors.due.take_if(|due| *due <= now).is_some();
        predecessors.due.get_or_insert(now + pause);
        let mut ended = AffectedRoles::default();
        predecessors.members.retain(|replica, member| {
            let is_complete = member.has_left && cx.store.stable_time().is_some();
            let is_down = !member.has_left && !members.live_roster_peers().contains(replica);
            let base = if is_complete || is_down { UNKNOWN_LAST_WRITE_SEQ } else { cx.store.contiguous_seq(*replica) };
            if std::mem::replace(&mut member.base, base) == base && !is_due {
                return true;
            }
            member.releases.retain(|role, (seq, since)| {
                let (lacks, waited) = (base < *seq, now.since(*since));
                if lacks && waited < cx.config.timing.role_handover_timeout() {
                    return true;
                }
                if lacks && input.assignment().wants(role, cx.own_id) && !supervisor.has_instance(role) {
                    cx.emit_event(Event::HandoverIncomplete { role: role.clone(), replica: *replica, waited });
                }
                ended.add(role);
                false
            });
            !member.releases.is_empty()
        });
        self.recheck_roles(system, &ended);
    }
}
