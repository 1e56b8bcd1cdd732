//! Confirmation of a node that became ready before its lookups had answered.
//!
//! ```text
//!   founds without an answer ─────┬─▶ unconfirmed ─┬─ pulls from a confirmed member ──────────┬─▶ confirmed
//!   joins an unconfirmed contact node ─┘                ├─ lookups answered, addresses were tried ─┤
//!                                                  └─ 60 s among unconfirmed members ─────────┘
//! ```
//!
//! An unconfirmed node has an owner row that says so. A node without that row counts as confirmed.

use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTable, SystemTables, View};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::replication::RepairKind;
use crate::store::{RowKey, encode_owner_row_key};
use crate::time::Instant;

/// The name of the owner row, in the table of members.
const FOUNDING_UNCONFIRMED_ROW_KEY: &[u8] = b"unconfirmed";

/// How long a group of unconfirmed nodes waits for an older cluster.
const FOUNDING_SELF_CONFIRM_TIMEOUT: Duration = Duration::from_secs(60);

/// The wait of an unconfirmed node.
#[derive(Debug, Default)]
pub(in crate::engine) struct FoundingConfirmation {
    /// Since when this node is one of a group, or is alone and may confirm itself.
    waiting_since: Option<Instant>,
    /// Whether [`Event::Unconfirmed`] was emitted.
    is_reported: bool,
}

impl FoundingConfirmation {
    /// Makes this node unconfirmed. Call it before the node declares itself.
    pub(in crate::engine) fn mark_unconfirmed(&mut self, cx: &mut Context, system: &mut SystemTables) {
        cx.founding.is_unconfirmed = true;
        system.write_own_row(cx, SystemTable::Members, FOUNDING_UNCONFIRMED_ROW_KEY, Some(&[]));
        cx.timers.set(EngineTimer::Join, cx.now.instant);
    }

    /// Confirms this node if it has waited enough, or else takes the next steps towards that.
    pub(in crate::engine) fn confirm_if_waited_enough(
        &mut self,
        net: &mut NetContext<'_>,
        system: &mut SystemTables,
        view: &View,
        replication: &mut Replication,
    ) {
        if !net.cx.founding.is_unconfirmed || net.cx.is_leaving() {
            return;
        }
        let now = net.cx.now.instant;
        let is_trying = net.transport.retry_contact_pings(net.cx, net.members);
        let has_company = view.members().any(|member| member != net.cx.own_id);
        let may_wait = has_company || net.cx.config.founding.confirm_alone;
        self.waiting_since = may_wait.then(|| self.waiting_since.unwrap_or(now));
        let has_waited = self.waiting_since.is_some_and(|since| now.since(since) >= FOUNDING_SELF_CONFIRM_TIMEOUT);
        // Any other node, in the roster or not, may hold the rows of an older cluster. Only a pull from it counts then.
        let may_be_older = |node: &ReplicaId| {
            !is_founding_unconfirmed(net.cx, system, *node) && !net.members.is_duplicate_of_live_name(*node)
        };
        let is_settled = net.cx.founding.unanswered_discovery_lookup().is_none()
            && !is_trying
            && !net.members.live_peers_incl_unadmitted().iter().any(may_be_older);
        let source = net
            .members
            .live_roster_peers()
            .iter()
            .copied()
            .find(|member| view.contains(*member) && may_be_older(member));
        match source {
            Some(source) => replication.pull_from(net, source, RepairKind::Rosters),
            None if is_settled || has_waited => return self.confirm(net.cx, system),
            None => {}
        }
        if !std::mem::replace(&mut self.is_reported, true) {
            let (strategy, error) = net.cx.founding.unanswered_discovery_lookup().unzip();
            net.cx.emit_event(Event::Unconfirmed { strategy: strategy.cloned(), error: error.cloned().flatten() });
        }
        net.cx.timers.set(EngineTimer::Join, now + net.cx.contact_ping_interval());
    }

    /// This node has pulled all that a member holds.
    pub(in crate::engine) fn on_pull_complete(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        member: ReplicaId,
    ) {
        if cx.founding.is_unconfirmed && !cx.is_leaving() && !is_founding_unconfirmed(cx, system, member) {
            self.confirm(cx, system);
        }
    }

    fn confirm(&mut self, cx: &mut Context, system: &mut SystemTables) {
        cx.founding.is_unconfirmed = false;
        system.write_own_row(cx, SystemTable::Members, FOUNDING_UNCONFIRMED_ROW_KEY, None);
        // The roles that were held back are checked again.
        system.invalidate_all();
        cx.status.mark_urgent();
        if self.is_reported {
            cx.emit_event(Event::Confirmed);
        }
    }
}

/// Whether a node says that it is unconfirmed.
pub(in crate::engine) fn is_founding_unconfirmed(cx: &Context, system: &SystemTables, node: ReplicaId) -> bool {
    cx.store
        .get(&system.names().members, &RowKey::from(encode_owner_row_key(node, FOUNDING_UNCONFIRMED_ROW_KEY)))
        .is_some()
}
