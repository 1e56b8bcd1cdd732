//! [`Route`]: which instance of a role gets the next message.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;

use super::backoff::role_hosts;
use super::error::{MessageError, undelivered_message_error};
use super::inbox::Inbox;
use super::message_key::MessageKey;
use super::packet::{AppMessageHeader, MessageTarget, UndeliveredReason};
use super::router::MessageRouter;
use crate::cluster::table::ShapeGuard;
use crate::engine::{Phase, RoleHost, Status};
use crate::roles::{ClaimState, PartitionPolicy, ShardName, first_shard_role_name, shard_role_name};
use crate::sabotage::{Rule, is_broken};
use crate::values::codec::message_encoder::MessageEncoder;

/// For this long after its start, a node waits for other nodes to declare an entity type.
const DECLARATION_WAIT: Duration = Duration::from_secs(10);

/// A role, and the rule that chooses among its instances.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) router: Arc<MessageRouter>,
    pub(super) role: Arc<str>,
    rule: RouteRule,
}

#[derive(Clone)]
enum RouteRule {
    /// The instance on this node, or else the others in turn.
    InTurn(Arc<AtomicUsize>),
    /// The role is the shard of this key. If the entity type was not known, it is the first shard.
    ByKey { key: Arc<MessageKey>, is_located: bool, guard: Option<Arc<ShapeGuard>> },
}

/// An instance that takes messages.
pub(super) enum Destination<'a> {
    Local(Arc<Inbox>),
    Remote(&'a RoleHost),
}

impl Route {
    pub(super) fn to_role(router: Arc<MessageRouter>, role: String) -> Self {
        // Nodes begin with different instances, so that not all of them send to the same one first.
        #[expect(clippy::cast_possible_truncation, reason = "any number will do")]
        let turn = Arc::new(AtomicUsize::new(router.local_node.replica().0 as usize));
        Self { router, role: role.into(), rule: RouteRule::InTurn(turn) }
    }

    pub(super) fn to_key(
        router: Arc<MessageRouter>,
        entity: &str,
        key: Arc<MessageKey>,
        guard: Option<Arc<ShapeGuard>>,
    ) -> Self {
        let shards = router.local_node.statuses.get().shard_count(entity);
        let role = match shards {
            Some(shards) => shard_role_name(entity, key.shard(shards)),
            None => first_shard_role_name(entity),
        };
        Self { router, role: role.into(), rule: RouteRule::ByKey { key, is_located: shards.is_some(), guard } }
    }

    pub(super) fn key(&self) -> Option<&MessageKey> {
        match &self.rule {
            RouteRule::InTurn(_) => None,
            RouteRule::ByKey { key, .. } => Some(key),
        }
    }

    pub(super) fn encoder(&self, is_named: bool) -> MessageEncoder {
        MessageRouter::encoder(is_named, self.key())
    }

    pub(super) fn is_located(&self) -> bool {
        !matches!(self.rule, RouteRule::ByKey { is_located: false, .. })
    }

    /// Looks up the shard of the key again; `None` if there is no key.
    pub(super) fn relocated(&self) -> Option<Self> {
        let RouteRule::ByKey { key, guard, .. } = &self.rule else { return None };
        let entity = ShardName::parse(&self.role)?.entity;
        Some(Self::to_key(Arc::clone(&self.router), entity, Arc::clone(key), guard.clone()))
    }

    /// The body of a message between nodes.
    pub(super) fn with_key(&self, value: Bytes) -> Bytes {
        self.key().map(|key| key.prepend_to(&value)).unwrap_or(value)
    }

    /// The status of this node; an error if the node is gone, is ready and knows no such role, or has keys of
    /// another shape than the hosts.
    pub(super) fn status_if_role_known(&self) -> Result<Arc<Status>, MessageError> {
        let status = self.router.local_node.status().ok_or_else(|| self.router.local_node.node_stopped_error())?;
        if let RouteRule::ByKey { guard: Some(guard), .. } = &self.rule {
            guard.check().map_err(|why| MessageError::NotUnderstood { why: why.to_string() })?;
        }
        let is_unknown = match self.rule {
            RouteRule::InTurn(_) => status.role(&self.role).is_none(),
            RouteRule::ByKey { is_located, .. } => {
                !is_located
                    && status.role(&self.role).is_none()
                    && status.agreed
                    && self.router.age() >= DECLARATION_WAIT
            }
        };
        // A joining node may not know the role yet. The roles of a leaving node may still have messages to send.
        if is_unknown && !matches!(status.phase, Phase::Joining | Phase::Left) {
            return Err(MessageError::NoSuchRole { role: self.role.to_string() });
        }
        Ok(status)
    }

    /// Only an urgent message goes to a shard that drains.
    pub(super) fn choose<'a>(&self, status: &'a Status, is_urgent: impl FnOnce() -> bool) -> Option<Destination<'a>> {
        match &self.rule {
            RouteRule::InTurn(_) => {
                if let Some(host) = self.familiar_remote_host(status) {
                    return Some(Destination::Remote(host));
                }
                let local = self.preferred_local_inbox(status).map(Destination::Local);
                local.or_else(|| self.next_remote_instance(status).map(Destination::Remote))
            }
            RouteRule::ByKey { is_located: false, .. } => None,
            RouteRule::ByKey { .. } => self.choose_shard_host(status, is_urgent),
        }
    }

    /// After a partition or a pause, callers stay with the instance of a singleton that they know until it stops. The
    /// other one lacks its writes, and may not have noticed that yet.
    fn familiar_remote_host<'a>(&self, status: &'a Status) -> Option<&'a RoleHost> {
        let role = status.role(&self.role)?;
        let familiar = role.familiar_host.0.filter(|host| *host != status.replica)?;
        let is_usable = |host: &&RoleHost| !status.is_stalled(host) && !is_broken(Rule::CallersChangeSides);
        role.hosts.iter().find(|host| host.replica == familiar).filter(is_usable)
    }

    /// Of several instances, as after a partition, all callers choose the one that stays.
    fn choose_shard_host<'a>(&self, status: &'a Status, is_urgent: impl FnOnce() -> bool) -> Option<Destination<'a>> {
        let role = status.role(&self.role)?;
        let running = role.hosts.iter().filter(|host| is_accepting_messages(host));
        let mut host = running.min_by_key(|host| (!role.assigned.contains(&host.node), host.started));
        if host.is_none() {
            host = role.hosts.iter().find(|host| matches!(host.state, ClaimState::Draining { .. }));
            if host.is_some() && !is_urgent() {
                return None;
            }
        }
        match host {
            Some(host) if host.replica != status.replica => Some(Destination::Remote(host)),
            _ => self.local_inbox().map(Destination::Local),
        }
    }

    /// Tells the entity of the key that a shard that ends waits for it.
    pub(super) fn hurry(&self) {
        let Some(key) = self.key() else { return };
        match self.choose(&self.router.local_node.statuses.get(), || false) {
            Some(Destination::Local(inbox)) => inbox.hurry(key),
            Some(Destination::Remote(host)) => {
                let head = AppMessageHeader::Hurry { to: MessageTarget::Role(&self.role) };
                self.router.send_response(host.replica, &head, &key.prepend_to(&[]));
            }
            None => {}
        }
    }

    pub(super) fn local_inbox(&self) -> Option<Arc<Inbox>> {
        self.router.inbox(MessageTarget::Role(&self.role))
    }

    /// The inbox of the instance on this node, if messages should go there.
    fn preferred_local_inbox(&self, status: &Status) -> Option<Arc<Inbox>> {
        let inbox = self.local_inbox()?;
        let hosts = role_hosts(status, &self.role).unwrap_or_default();
        let runs_here = hosts.iter().any(|host| host.replica == status.replica && is_accepting_messages(host));
        (runs_here || self.remote_instances(status).next().is_none()).then_some(inbox)
    }

    /// The instances on other nodes that take messages. An instance that yields is included only until its successor
    /// runs.
    pub(super) fn remote_instances<'a>(
        &self,
        status: &'a Status,
    ) -> impl Iterator<Item = &'a RoleHost> + Clone + use<'a> {
        let own = status.replica;
        let hosts = role_hosts(status, &self.role).unwrap_or_default();
        let yielded = move |host: &RoleHost| match host.state {
            ClaimState::Yielding { to } => {
                hosts.iter().any(|next| next.replica == to && next.state == ClaimState::Running)
            }
            _ => false,
        };
        hosts.iter().filter(move |host| host.replica != own && is_accepting_messages(host) && !yielded(host))
    }

    /// The next instance on another node, by round robin. One whose application is stalled has no turn, unless all are.
    pub(super) fn next_remote_instance<'a>(&self, status: &'a Status) -> Option<&'a RoleHost> {
        let RouteRule::InTurn(turn) = &self.rule else { return None };
        let all = self.remote_instances(status);
        if all.clone().nth(1).is_none() {
            return all.clone().next();
        }
        let are_all_stalled = all.clone().all(|host| status.is_stalled(host));
        let mut running = all.filter(|host| are_all_stalled || !status.is_stalled(host));
        let count = running.clone().count();
        running.nth(turn.fetch_add(1, Ordering::Relaxed).checked_rem(count)?)
    }

    pub(super) fn undelivered_error(&self, why: &UndeliveredReason, node: &str, after: Duration) -> MessageError {
        let here = &self.router.local_node;
        let is_type_unknown = self.relocated().is_some_and(|route| !route.is_located());
        if is_type_unknown && here.statuses.get().phase != Phase::Joining {
            return MessageError::NoSuchRole { role: self.role.to_string() };
        }
        let error = undelivered_message_error(why, &self.role, node, after, here.end_reason());
        let status = here.statuses.get();
        let awaited = &status.awaited_disks.0;
        let needs_majority =
            status.role(&self.role).is_some_and(|role| role.spec.partition == PartitionPolicy::Majority);
        if awaited.holds_majority && needs_majority { error.blaming_disks(awaited) } else { error }
    }
}

fn is_accepting_messages(host: &RoleHost) -> bool {
    matches!(host.state, ClaimState::Running | ClaimState::Yielding { .. })
}
