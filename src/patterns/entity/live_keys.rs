//! [`Cluster::live_keys`]: asks the hosts of an entity type for the keys of their entities, page by page.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::hosted::HostedEntityTypes;
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{MessageError, MessageKey};
use crate::cluster::role::HandlerContext;
use crate::engine::{RoleHost, Status};
use crate::id::NodeId;
use crate::roles::{ClaimState, ShardName, first_shard_role_name};

/// The handler that each node with an entity type has.
pub(crate) const LIVE_KEYS_HANDLER: &str = "unisono:live-keys";

/// So many of the longest keys fit into an answer.
const KEYS_PER_PAGE: usize = 1_000;

/// The index of a shard, and an encoded key.
type LiveKey = (u32, Bytes);

/// Nodes of all releases must encode it alike.
#[derive(Serialize, Deserialize)]
pub(crate) struct LiveKeysQuery {
    entity: String,
    after: Option<LiveKey>,
}

/// A page that is not full is the last.
pub(crate) async fn list_live_keys(query: LiveKeysQuery, context: HandlerContext) -> Vec<LiveKey> {
    let mut page = Vec::new();
    let Some(hosted) = HostedEntityTypes::of(&context.cluster().node).get(&query.entity) else { return page };
    let first_shard = query.after.as_ref().map_or(0, |(shard, _)| *shard);
    let after = query.after.map(|(_, key)| MessageKey::from_encoded(key));
    for (shard, inbox) in hosted.shards_from(first_shard) {
        for key in inbox.live_keys(after.as_ref().filter(|_| shard == first_shard), KEYS_PER_PAGE - page.len()) {
            page.push((shard, key.encoded().clone()));
        }
    }
    page
}

/// The nodes that run a shard of an entity type. A shard that is still starting counts only on this node: it already
/// answers local callers, while another node on which it has not started may hang.
pub(crate) fn hosts_of_type<'a>(status: &'a Status, entity: &str) -> BTreeSet<&'a NodeId> {
    let starts_here = |host: &RoleHost| host.state == ClaimState::Starting && host.replica == status.replica;
    let mut hosts = BTreeSet::new();
    for role in &status.roles {
        if ShardName::parse(&role.spec.name).is_some_and(|shard| shard.entity == entity) {
            let answering = role.hosts.iter().filter(|host| host.is_running() || starts_here(host));
            hosts.extend(answering.map(|host| &host.node));
        }
    }
    hosts
}

/// # Running entities
impl Cluster {
    /// Returns the keys of the running [entities](crate::entity) of the given type, from all nodes, in arbitrary order.
    ///
    /// This method starts no entity. An entity that starts, stops or moves during the query may be missing.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the entity type does not exist, a host does not reply, or a key fails to
    /// deserialize as `K`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only reads.
    pub async fn live_keys<K: Serialize + DeserializeOwned>(&self, entity: &str) -> Result<Vec<K>, MessageError> {
        let status = self.status();
        if status.shard_count(entity).is_none() {
            return Err(MessageError::NoSuchRole { role: first_shard_role_name(entity) });
        }
        let mut keys = BTreeSet::new();
        for host in hosts_of_type(&status, entity) {
            let mut query = LiveKeysQuery { entity: entity.to_owned(), after: None };
            loop {
                let page: Vec<LiveKey> = self.on_node(host).call(LIVE_KEYS_HANDLER, &query).await?;
                query.after = page.get(KEYS_PER_PAGE - 1).cloned();
                keys.extend(page.into_iter().map(|(_, key)| key));
                if query.after.is_none() {
                    break;
                }
            }
        }
        let decode = |key| MessageKey::from_encoded(key).decode().map_err(|why| MessageError::NotUnderstood { why });
        keys.into_iter().map(decode).collect()
    }
}
