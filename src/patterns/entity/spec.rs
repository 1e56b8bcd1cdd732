//! [`EntitySpec`]: the name of an entity type, its shards and its bounds.

use std::time::Duration;

use crate::configuration::ConfigError;
use crate::roles::{PartitionPolicy, RoleSpec, entity_role_kind, shard_role_name};

/// Maximum length of the name of a type, in bytes. It leaves room for the rest of the name of a shard's role.
const MAX_ENTITY_NAME_BYTES: usize = 100;
const MAX_SHARDS: u32 = 4_096;
/// Maximum of each number of entities or calls. A semaphore holds as many permits on all platforms.
const MAX_ENTITY_BOUND: usize = 100_000_000;

/// The name and settings of an entity type, for [`Builder::saved_entity`](crate::Builder::saved_entity) and
/// [`Builder::entity_kind`](crate::Builder::entity_kind).
///
/// Use the same shard count, labels, partition policy and shutdown grace period on all nodes. The other settings are
/// per node. If a setting is out of range, starting the node fails with [`ConfigError::Entity`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use std::time::Duration;
/// use unisono::entity::{EntityContext, EntitySpec};
///
/// let spec = EntitySpec::new("cart").shards(8).idle(Duration::from_secs(600));
/// # let cart = |_: EntityContext<String>| async { Ok(()) };
/// let cluster = builder.entity_kind(spec, cart).start().await?;
/// # cluster.wait_ready(Duration::from_secs(10)).await?;
/// cluster.converged().await?;
/// assert_eq!(cluster.lookup("entity:cart/7").len(), 1); // each shard is a role
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
#[non_exhaustive]
pub struct EntitySpec {
    pub(crate) name: String,
    pub(crate) shards: u32,
    pub(super) idle: Duration,
    pub(super) max_active: usize,
    pub(super) max_starting: usize,
    pub(super) mailbox_capacity: usize,
    pub(super) start_deadline: Option<Duration>,
    /// Set when the type is registered.
    pub(crate) is_saved: bool,
    /// Whether the entities are jobs.
    pub(crate) is_queue: bool,
    pub(super) requires_copy: bool,
    /// `None` leaves it to each host.
    pub(crate) waits_for_disk: Option<bool>,
    pub(crate) accepted_types: Vec<String>,
    /// What the specs of all shards have in common.
    role: RoleSpec,
}

impl EntitySpec {
    /// Creates the spec of an entity type with default settings. The name must have 1 to 100 bytes.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            role: RoleSpec::new(entity_role_kind(&name)),
            name,
            shards: 256,
            idle: Duration::from_secs(120),
            max_active: 100_000,
            max_starting: 64,
            mailbox_capacity: 1_024,
            start_deadline: None,
            is_saved: false,
            is_queue: false,
            requires_copy: false,
            waits_for_disk: None,
            accepted_types: Vec::new(),
        }
    }

    /// Sets the number of shards, from 1 to 4,096. Default: 256. Use about ten per node of the largest expected
    /// cluster.
    ///
    /// Each shard is a role, and counts towards [`RoleSpec::MAX_ROLES`]. Changing the shard count requires a
    /// full-cluster restart; see [`Event::EntityShardsDiffer`](crate::Event::EntityShardsDiffer).
    ///
    /// The cluster's first node decides the shard count, and a key's hash selects its shard. The shards of `cart` are
    /// the roles `entity:cart/0` to `entity:cart/255`, of the [role kind](crate::Builder::role_kind) `entity:cart`. Do
    /// not give other roles such names. The cluster balances the number of roles per node, not the number of entities.
    ///
    /// [`Cluster::roles`](crate::Cluster::roles) and [`Cluster::events`](crate::Cluster::events) show each shard, while
    /// the inspector and the metrics show the entity type as one role. Similar events of a type's shards are logged
    /// once per 10 s; the rest are logged at `debug` level.
    pub fn shards(mut self, shards: u32) -> Self {
        self.shards = shards;
        self
    }

    /// Sets the idle timeout: how long an entity waits for a call before its mailbox closes and it is passivated
    /// (stopped until its next message). Default: two minutes.
    ///
    /// The actual wait may be up to 25 % longer. [`Duration::MAX`] disables passivation.
    ///
    /// An idle entity has no timer and causes no traffic. A saved entity needs no running task to wait for its alarm.
    #[doc(alias("passivation", "collection_age"))]
    pub fn idle(mut self, idle: Duration) -> Self {
        self.idle = idle;
        self
    }

    /// Sets the maximum number of entities of this type on this node, including those waiting to start. Default:
    /// 100,000.
    ///
    /// At the limit, calls to other keys wait for capacity, and then fail with
    /// [`MessageError::Full`](crate::error::MessageError::Full).
    pub fn max_active(mut self, entities: usize) -> Self {
        self.max_active = entities;
        self
    }

    /// Sets how many entities may be starting concurrently on this node; the others are queued. Default: 64.
    ///
    /// An entity is starting until it first polls its mailbox, so this setting limits concurrent loads from a database.
    /// A starting entity should not call an entity of its own type: the callee may be queued behind the caller.
    ///
    /// A start no longer counts towards the limit after 3 s, so hung entities cannot block the others. The limit for
    /// concurrently running [alarms](crate::entity#alarms) is half of this setting.
    pub fn max_starting(mut self, entities: usize) -> Self {
        self.max_starting = entities;
        self
    }

    /// Sets how long an entity may take to start, that is, to first poll its mailbox. Default: no limit.
    ///
    /// After the deadline, the entity is aborted and its queued calls are rejected.
    pub fn start_deadline(mut self, deadline: Duration) -> Self {
        self.start_deadline = Some(deadline);
        self
    }

    /// Sets how many calls can be queued for one entity. Default: 1,024.
    ///
    /// Further calls wait for capacity, and then fail with [`MessageError::Full`](crate::error::MessageError::Full).
    /// Each shard buffers up to 16 MiB of calls from other nodes.
    pub fn mailbox_capacity(mut self, calls: usize) -> Self {
        self.mailbox_capacity = calls;
        self
    }

    /// Restricts the entities to nodes that have this label with this value.
    pub fn only_on(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.role = self.role.only_on(label, value);
        self
    }

    /// Sets which sides of a network partition run the entities. Default: all sides.
    pub fn partition(mut self, policy: PartitionPolicy) -> Self {
        self.role = self.role.partition(policy);
        self
    }

    /// Sets the shutdown grace period: how long a shard's entities may take to stop when the shard moves. See
    /// [`RoleSpec::stop_grace`](field@RoleSpec::stop_grace).
    ///
    /// A single entity has the same period to stop after its mailbox has closed.
    pub fn stop_grace(mut self, grace: Duration) -> Self {
        self.role = self.role.stop_grace(grace);
        self
    }

    /// Makes a saved entity acknowledge a change only if another member has a copy: on a node that sees no other
    /// member, the entity accepts no calls. With the `Majority` partition policy, the other member must be a voter.
    pub fn require_copy(mut self) -> Self {
        self.requires_copy = true;
        self
    }

    /// Makes a saved entity run only on hosts with a [data directory](crate::storage), and reply only after its state
    /// is on that disk, even with a [commit interval](crate::storage#commit-interval).
    ///
    /// By default, a host waits for its disk if it has one, unless it has a commit interval. With this setting, a voter
    /// without a data directory does not start.
    #[doc(alias("durable", "fsync"))]
    pub fn wait_for_disk(mut self) -> Self {
        self.waits_for_disk = Some(true);
        self
    }

    /// Lets a saved entity reply before its state is on its host's disk, so the reply waits for no disk sync.
    ///
    /// **The last acknowledged changes are lost if all nodes lose power**, and all changes since the disks became full.
    #[doc(alias("no_fsync", "skip_disk_wait"))]
    pub fn reply_before_disk(mut self) -> Self {
        self.waits_for_disk = Some(false);
        self
    }

    /// Declares that the key type can read the keys of the former type that `stored` names, for example after renaming
    /// a field of the key. The error about the [changed type](crate::versions) shows this text.
    pub fn accept_stored_types(mut self, stored: impl Into<String>) -> Self {
        self.accepted_types.push(stored.into());
        self
    }

    pub(crate) fn role_kind(&self) -> String {
        self.role.kind.clone()
    }

    /// The specs of the shards, if all settings are valid for entities that are not saved.
    pub(crate) fn plain_shard_specs(&self) -> Result<Vec<RoleSpec>, ConfigError> {
        if self.requires_copy || self.waits_for_disk == Some(true) {
            return Err(self.error("`require_copy` and `wait_for_disk` apply only to saved entities".to_owned()));
        }
        self.shard_specs()
    }

    /// The same for saved entities, whose name is also that of a table.
    pub(crate) fn saved_shard_specs(&self) -> Result<Vec<RoleSpec>, ConfigError> {
        if self.name.contains(['|', '/']) {
            return Err(self.error("the name of a saved entity type cannot contain `|` or `/`".to_owned()));
        }
        self.shard_specs()
    }

    pub(crate) fn error(&self, why: String) -> ConfigError {
        ConfigError::Entity { entity: self.name.clone(), why }
    }

    fn shard_specs(&self) -> Result<Vec<RoleSpec>, ConfigError> {
        let invalid = |why| Err(self.error(why));
        if !(1..=MAX_ENTITY_NAME_BYTES).contains(&self.name.len()) {
            return invalid(format!("the name must have 1 to {MAX_ENTITY_NAME_BYTES} bytes"));
        }
        if self.idle.is_zero() {
            return invalid("the `idle` timeout is zero; set a positive duration".to_owned());
        }
        if self.start_deadline == Some(Duration::ZERO) {
            return invalid("start_deadline is zero; set a positive duration".to_owned());
        }
        let numbers = [
            ("shards", self.shards as usize, MAX_SHARDS as usize),
            ("max_active", self.max_active, MAX_ENTITY_BOUND),
            ("max_starting", self.max_starting, MAX_ENTITY_BOUND),
            ("mailbox_capacity", self.mailbox_capacity, MAX_ENTITY_BOUND),
        ];
        if let Some((setting, value, most)) = numbers.into_iter().find(|(_, value, most)| !(1..=*most).contains(value))
        {
            return invalid(format!("{setting} is {value}; use a value from 1 to {most}"));
        }
        let common = self.role.clone().arguments(self.shards.to_string());
        Ok((0..self.shards).map(|it| RoleSpec { name: shard_role_name(&self.name, it), ..common.clone() }).collect())
    }
}
