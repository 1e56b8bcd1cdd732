//! Two live nodes of one name: which of them keeps it, and what each node reports.
//!
//! ```text
//!   joining node, refused for its name ─▶ emits the event, notifies the holder once ────▶ the holder emits it
//!   member that yields its name ────▶ emits the event, notifies the other for 10 s ─▶ the other emits it
//! ```
//!
//! [`Event::NameTaken`] needs first-hand proof; gossip is not enough. A member that is considered alive
//! may have died a moment ago, and its successor at another address is then no second node. The only
//! proof is a message that names the replica that receives it. No replica id is known before its process
//! starts, so the sender has lived beside the receiver.

use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::admission::NameOwnership;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::transport::Transport;
use crate::engine::{Event, NotReady};
use crate::id::ReplicaId;
use crate::membership::Identity;
use crate::sabotage::{Rule, is_broken};
use crate::time::{Instant, Throttle};
use crate::wire::MIN_MTU_SAFE_DATAGRAM_BYTES;

/// Minimum pause between two events. A process that is restarted again and again has a new replica id each time.
const MIN_NAME_CONFLICT_EVENT_INTERVAL: Duration = Duration::from_secs(60);

/// Minimum pause between two events about the same replica.
const SAME_RIVAL_CONFLICT_EVENT_INTERVAL: Duration = Duration::from_secs(3_600);

/// How long a node that was refused for its name founds no cluster. Its name is taken in the existing cluster, so it
/// would only be thrown out when the clusters meet.
const NAME_TAKEN_REFUSAL_TTL: Duration = Duration::from_secs(3);

/// How long a node that yielded its name keeps sending conflict notices to the new holder.
const NAME_CONFLICT_NOTICE_DURATION: Duration = Duration::from_secs(10);

/// What this node knows of other nodes with its name.
#[derive(Debug, Default)]
pub(in crate::engine) struct NameConflict {
    throttle: Throttle<(ReplicaId, bool)>,
    last_event_at: Option<Instant>,
    /// The node that has the name in the cluster that refused this node, and when this node was last refused.
    refused_for_holder: Option<(Identity, Instant)>,
    /// The node to which this node yielded its name, and when.
    yielded_to: Option<(Identity, Instant)>,
}

impl NameOwnership {
    /// Repeats the conflict notice for [`NAME_CONFLICT_NOTICE_DURATION`], and forgets a refusal after
    /// [`NAME_TAKEN_REFUSAL_TTL`].
    pub(in crate::engine) fn poll_name_conflict(&mut self, net: &mut NetContext<'_>) {
        let now = net.cx.now.instant;
        if is_broken(Rule::NamesOfTheDead) {
            let own = net.members.swim.identity().clone();
            let runs = net.members.roster.iter().filter(|(_, admission)| admission.node == own.node);
            let former = runs.map(|(replica, _)| replica).filter(|replica| *replica != own.replica).max();
            former
                .into_iter()
                .for_each(|replica| self.emit_name_taken(net.cx, &Identity { replica, ..own.clone() }, true));
        }
        if self.conflict.refused_for_holder.as_ref().is_some_and(|(_, at)| now.since(*at) >= NAME_TAKEN_REFUSAL_TTL) {
            self.conflict.refused_for_holder = None;
            net.cx.status.mark_urgent();
        }
        if let Some((heir, since)) = &self.conflict.yielded_to {
            let (to, address) = (heir.replica, heir.address);
            if now.since(*since) < NAME_CONFLICT_NOTICE_DURATION {
                self.send_conflict_notice(net, to, address);
            }
        }
    }

    fn send_conflict_notice(&mut self, net: &mut NetContext<'_>, to: ReplicaId, address: SocketAddr) {
        let from = Box::new(net.members.swim.identity().clone());
        net.send_to_address(address, &DatagramMessage::NameConflict { to, from });
    }

    /// Handles a conflict notice: `other` lived at the same time as this node, and was refused the name or lost it.
    pub(in crate::engine) fn on_conflict_notice(&mut self, cx: &mut Context, members: &Members, other: &Identity) {
        let own = members.swim.identity();
        let has_same_name = other.node == own.node && other.replica != own.replica && other.address != own.address;
        let keeps = cx.has_joined_or_founded_cluster() && !cx.is_leaving() && members.roster.is_admitted(cx.own_id);
        if has_same_name && keeps && !members.leavers.contains_key(&other.replica) {
            self.emit_name_taken(cx, other, true);
        }
    }

    /// Another process claims this node's own address.
    pub(in crate::engine) fn on_address_conflict(&mut self, cx: &mut Context, rival: &Identity, keeps: bool) {
        self.conflict.last_event_at = None;
        self.emit_name_taken(cx, rival, keeps);
    }

    fn emit_name_taken(&mut self, cx: &mut Context, other: &Identity, keeps: bool) {
        let now = cx.now.instant;
        if self.conflict.last_event_at.is_some_and(|last| now.since(last) < MIN_NAME_CONFLICT_EVENT_INTERVAL) {
            return;
        }
        if self.conflict.throttle.try_report(now, (other.replica, keeps), SAME_RIVAL_CONFLICT_EVENT_INTERVAL) {
            self.conflict.last_event_at = Some(now);
            let Identity { node, replica, address, .. } = other.clone();
            cx.emit_event(Event::NameTaken { node, other: replica, address, keeps });
        }
    }

    /// A contact node refused this node, because the live node `keeper` has its name. Notifies that node.
    pub(in crate::engine) fn on_refused_for_name(&mut self, net: &mut NetContext<'_>, name_holder: &Identity) {
        if net.cx.has_joined_or_founded_cluster() || name_holder.node != net.members.swim.identity().node {
            return;
        }
        self.conflict.refused_for_holder = Some((name_holder.clone(), net.cx.now.instant));
        // The application may end at the event below, so there is no time for a proof of the holder's address. None is
        // needed: the refusal came over a stream that this node opened, and causes one short datagram.
        net.transport.budget.begin_inbound_datagram(name_holder.address, MIN_MTU_SAFE_DATAGRAM_BYTES);
        self.send_conflict_notice(net, name_holder.replica, name_holder.address);
        net.transport.budget.end_inbound_datagram();
        self.emit_name_taken(net.cx, name_holder, false);
        net.cx.status.mark_urgent();
    }

    /// The node that has this node's name in a cluster that just refused this node.
    fn name_holder_from_recent_refusal(&self, cx: &Context) -> Option<&Identity> {
        let (name_holder, at) = self.conflict.refused_for_holder.as_ref()?;
        (!cx.has_joined_or_founded_cluster() && cx.now.instant.since(*at) < NAME_TAKEN_REFUSAL_TTL)
            .then_some(name_holder)
    }

    /// The node that has this node's name, if this node is not admitted for that reason, or had to yield the name.
    pub(in crate::engine) fn name_taken_by(&self, cx: &Context) -> Option<&Identity> {
        self.conflict.yielded_to.as_ref().map(|(heir, _)| heir).or_else(|| self.name_holder_from_recent_refusal(cx))
    }

    /// Why an existing cluster does not admit this node, if it does not. Then this node founds no
    /// cluster beside it, which would only be in its way.
    pub(in crate::engine) fn join_refusal_reason(&self, cx: &Context, transport: &Transport) -> Option<NotReady> {
        if let Some(Identity { node, address, .. }) = self.name_taken_by(cx) {
            return Some(NotReady::NameTaken { node: node.clone(), address: *address });
        }
        let is_full = self
            .cluster_full_at
            .is_some_and(|at| !cx.has_joined_or_founded_cluster() && cx.now.instant.since(at) < NAME_TAKEN_REFUSAL_TTL);
        transport.version_refusal_reason(cx).or_else(|| is_full.then_some(NotReady::Full))
    }

    /// Records that `holder` has superseded this node in the roster, notifies it, and emits the event. Returns
    /// false, and does nothing, if `holder` is not in the member list.
    pub(in crate::engine) fn record_name_lost(&mut self, net: &mut NetContext<'_>, holder: ReplicaId) -> bool {
        let Some(heir) = net.members.swim.member(holder).map(|(heir, _)| heir.clone()) else { return false };
        self.conflict.yielded_to = Some((heir.clone(), net.cx.now.instant));
        self.send_conflict_notice(net, heir.replica, heir.address);
        self.conflict.last_event_at = None;
        self.emit_name_taken(net.cx, &heir, false);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Output;
    use crate::engine::tests::{EngineParts, engine_parts, identity, now_plus_millis};

    #[test]
    fn each_name_conflict_is_reported_once_and_at_most_one_a_minute() {
        let EngineParts { mut cx, members, mut names, .. } = engine_parts();
        let met = [(0, 3, true), (1, 3, false), (59_999, 4, false), (60_000, 4, true), (180_000, 3, false)];
        for (millis, run, is_told) in met {
            cx.now = now_plus_millis(millis);
            names.on_conflict_notice(&mut cx, &members, &identity("larry", ReplicaId(run), 4_879));
            let told = |output: &Output| match output {
                Output::Event(Event::NameTaken { other, keeps: true, .. }) => *other == ReplicaId(run),
                _ => false,
            };
            assert_eq!(cx.take_outputs().iter().any(told), is_told, "run {run} after {millis} ms");
        }
    }
}
