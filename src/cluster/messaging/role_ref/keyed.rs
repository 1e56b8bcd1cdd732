//! Calls with a key, to the role that is the shard of that key.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::retry_state::DeliveryRetryState;
use super::{RoleRef, is_accepting_messages};
use crate::cluster::messaging::backoff::DeliveryBackoff;
use crate::cluster::messaging::call_metrics::measure_call;
use crate::cluster::messaging::error::MessageError;
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::packet::MessageTarget;
use crate::cluster::messaging::protocol::RoleProtocol;
use crate::cluster::messaging::router::{MAX_CALL_TIMEOUT, MessageRouter};
use crate::engine::{Phase, RoleHost, RoleStatus, Status};
use crate::roles::{ShardName, first_shard_role_name, shard_role_name};

impl<P: RoleProtocol> RoleRef<P> {
    /// The shard of a key, and `true`. If the entity type is not known yet: its first shard, and `false`.
    pub(crate) fn for_key(router: &Arc<MessageRouter>, entity: &str, key: &MessageKey) -> (Self, bool) {
        let shards = router.local_node.statuses.get().shard_count(entity);
        let role = shards.map_or_else(|| first_shard_role_name(entity), |it| shard_role_name(entity, key.shard(it)));
        (Self::new(Arc::clone(router), role), shards.is_some())
    }

    /// [`RoleRef::call_within`] for the results of [`RoleRef::for_key`]. A shard returns the keys of other shards, so
    /// the shard is looked up again before each retry.
    pub(crate) async fn call_with_key(
        &self,
        is_located: bool,
        key: &MessageKey,
        call: P::Call,
        timeout: Duration,
    ) -> Result<P::Reply, MessageError> {
        let mut attempt = DeliveryRetryState::new(call);
        let until = Instant::now() + timeout.min(MAX_CALL_TIMEOUT);
        let call = async {
            let call = self.call_shard_with_retries(is_located, key, &mut attempt, until);
            let outcome = tokio::time::timeout_at(until, call).await;
            outcome.unwrap_or_else(|_| Err(self.timeout_error(&attempt, timeout)))
        };
        measure_call(&self.router.call_metrics, call).await
    }

    async fn call_shard_with_retries(
        &self,
        is_located: bool,
        key: &MessageKey,
        attempt: &mut DeliveryRetryState,
        until: Instant,
    ) -> Result<P::Reply, MessageError> {
        let here = &self.router.local_node;
        let locate = || ShardName::parse(&self.role).map(|name| Self::for_key(&self.router, name.entity, key));
        let mut located = if is_located { None } else { locate() };
        let mut retries = DeliveryBackoff::default();
        loop {
            let (shard, is_known) = located.as_ref().map_or((self, true), |(shard, is_known)| (shard, *is_known));
            let status = here.status().ok_or_else(|| here.node_stopped_error())?;
            match status.role(&shard.role) {
                Some(role) if is_known => {
                    if let Some(reply) = shard.try_call_shard(role, &status, key, attempt, until).await? {
                        return Ok(reply);
                    }
                }
                None if !is_known && !matches!(status.phase, Phase::Joining | Phase::Left) => {
                    return Err(MessageError::NoSuchRole { role: shard.role.to_string() });
                }
                _ => {}
            }
            shard.wait_before_retry(&mut retries, &status).await?;
            located = locate();
        }
    }

    /// Sends the call once. `None` means that it may be sent again.
    async fn try_call_shard(
        &self,
        role: &RoleStatus,
        status: &Status,
        key: &MessageKey,
        attempt: &mut DeliveryRetryState,
        until: Instant,
    ) -> Result<Option<P::Reply>, MessageError> {
        match choose_shard_host(role) {
            Some(host) if host.replica != status.replica => self.call_remote(host, Some(key), attempt, until).await,
            _ => match self.router.inbox(MessageTarget::Role(&self.role)) {
                Some(inbox) => self.call_local(&inbox, status.replica, Some(key), attempt, until).await,
                None => Ok(None),
            },
        }
    }
}

/// The instance that takes the calls. Of several, as after a partition, all callers choose the one that stays.
fn choose_shard_host(role: &RoleStatus) -> Option<&RoleHost> {
    let running = role.hosts.iter().filter(|host| is_accepting_messages(host));
    running.min_by_key(|host| (!role.assigned.contains(&host.node), host.started))
}
