//! The names of the roles that are the shards of an entity type.
//!
//! The type `cart` has the kind `entity:cart`, and the roles `entity:cart/0` and following. The name alone tells a
//! shard from another role, so that each node can group shards, also before it knows their specs.

use super::RoleSpec;

const ENTITY_KIND_PREFIX: &str = "entity:";
const WORKER_KIND_PREFIX: &str = "worker:";

/// Begins the name of the entity type of a job queue.
pub(crate) const QUEUE_PREFIX: &str = "jobs:";

/// No role has this kind. A node registers it to tell the others that it runs the jobs of this type.
pub(crate) fn worker_kind(entity: &str) -> String {
    [WORKER_KIND_PREFIX, entity].concat()
}

pub(crate) fn is_worker_kind(kind: &str) -> bool {
    kind.strip_prefix(WORKER_KIND_PREFIX).is_some_and(|entity| entity.starts_with(QUEUE_PREFIX))
}

/// The job queue of a shard, from the name or the kind of its role.
pub(crate) fn queue_of_shard(role: &str) -> Option<&str> {
    role.strip_prefix(ENTITY_KIND_PREFIX)?.strip_prefix(QUEUE_PREFIX)?.split('/').next()
}

/// The kind of the shards of an entity type.
pub(crate) fn entity_role_kind(entity: &str) -> String {
    [ENTITY_KIND_PREFIX, entity].concat()
}

/// The name of the role of a shard.
pub(crate) fn shard_role_name(entity: &str, index: u32) -> String {
    [ENTITY_KIND_PREFIX, entity, "/", &index.to_string()].concat()
}

/// The name of the role whose spec has the number of shards that is in force.
pub(crate) fn first_shard_role_name(entity: &str) -> String {
    [ENTITY_KIND_PREFIX, entity, "/0"].concat()
}

/// The parts of the name of a shard's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ShardName<'a> {
    /// The kind, under which reports show all shards of the type.
    pub(crate) kind: &'a str,
    pub(crate) entity: &'a str,
    pub(crate) index: u32,
}

impl<'a> ShardName<'a> {
    /// `None` if the role is not a shard.
    pub(crate) fn parse(role: &'a str) -> Option<Self> {
        let (entity, index) = role.strip_prefix(ENTITY_KIND_PREFIX)?.rsplit_once('/')?;
        Some(Self { kind: &role[..ENTITY_KIND_PREFIX.len() + entity.len()], entity, index: index.parse().ok()? })
    }
}

/// Whether there is a shard among these roles, which are sorted by name.
pub(crate) fn has_shards(roles: &[RoleSpec]) -> bool {
    let first = roles.partition_point(|spec| spec.name.as_str() < ENTITY_KIND_PREFIX);
    roles.get(first).is_some_and(|spec| spec.name.starts_with(ENTITY_KIND_PREFIX))
}

/// The number of shards that the spec of a shard names in its arguments.
pub(crate) fn shard_count_of(spec: &RoleSpec) -> Option<u32> {
    spec.arguments.parse().ok().filter(|count| *count > 0)
}

/// The shard of a key, from the xxh3 of its encoding. All nodes and all versions must compute the same.
pub(crate) fn shard_of_hash(hash: u64, shards: u32) -> u32 {
    hash.checked_rem(shards.into()).and_then(|index| index.try_into().ok()).unwrap_or(0)
}
