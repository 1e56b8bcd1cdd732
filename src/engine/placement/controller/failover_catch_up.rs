//! A role whose previous host is outside the view starts when this node holds what the other members hold of that host.
//!
//! The [witnesses](crate::engine::witnesses) fetch these writes, once for each view and for all roles. No start waits
//! longer than for a [live predecessor](super::predecessors).

use std::collections::BTreeMap;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::id::ReplicaId;
use crate::roles::AffectedRoles;
use crate::time::Instant;

/// The starts that wait for the writes of absent hosts.
#[derive(Debug, Default)]
pub(super) struct FailoverCatchUp {
    /// Whether the writes were fetched since the view last changed, or the wait for them was given up.
    is_fetched: bool,
    /// The previous host of each role that waits.
    roles: BTreeMap<String, ReplicaId>,
    /// Set while a role waits.
    pub(super) deadline: Option<Instant>,
}

impl FailoverCatchUp {
    pub(super) fn on_view_changed(&mut self) {
        self.is_fetched = false;
    }

    pub(super) fn is_blocking_start(&self, role: &str) -> bool {
        self.roles.contains_key(role)
    }
}

impl PlacementController {
    /// Holds back the start of a role on this node, if it may lack writes of an absent host.
    pub(super) fn await_absent_host(&mut self, cx: &Context, system: &SystemTables, view: &View, role: &str) {
        if self.failover_catch_up.is_fetched
            || !self.input.assignment().wants(role, cx.own_id)
            || self.supervisor.has_instance(role)
        {
            return;
        }
        let Some(token) = system.seen_fencing_tokens().highest(role) else { return };
        if !view.contains(token.replica) {
            self.failover_catch_up.roles.insert(role.to_owned(), token.replica);
            self.failover_catch_up.deadline.get_or_insert(cx.now.instant + cx.config.timing.role_handover_timeout());
        }
    }

    pub(in crate::engine) fn awaits_absent_writes(&self) -> bool {
        !self.failover_catch_up.roles.is_empty()
    }

    /// This node holds all that the members of the present view hold of the others.
    pub(in crate::engine) fn on_absent_writes_fetched(&mut self, system: &mut SystemTables) {
        self.failover_catch_up.is_fetched = true;
        self.failover_catch_up.deadline = None;
        let roles = std::mem::take(&mut self.failover_catch_up.roles);
        self.recheck_roles(system, &AffectedRoles::Roles(roles.into_keys().collect()));
    }

    /// Lets the roles start if they have waited for too long.
    pub(super) fn expire_failover_catch_up(&mut self, cx: &mut Context, system: &mut SystemTables) {
        if self.failover_catch_up.deadline.is_none_or(|deadline| cx.now.instant < deadline) {
            return;
        }
        let waited = cx.config.timing.role_handover_timeout();
        for (role, replica) in &self.failover_catch_up.roles {
            if self.input.assignment().wants(role, cx.own_id) {
                cx.emit_event(Event::HandoverIncomplete { role: role.clone(), replica: *replica, waited });
            }
        }
        self.on_absent_writes_fetched(system);
    }
}
