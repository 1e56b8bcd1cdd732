//! [`EntitySpec`]: the name of an entity type, its shards and its bounds.

use std::time::Duration;

use crate::configuration::ConfigError;
use crate::roles::{PartitionPolicy, RoleSpec, entity_role_kind, shard_role_name};

/// Maximum length of the name of a type, in bytes. It leaves room for the rest of the name of a shard's role.
const MAX_ENTITY_NAME_BYTES: usize = 100;
const MAX_SHARDS: u32 = 4_096;
/// Maximum of each number of entities or calls. A semaphore holds as many permits on all platforms.
const MAX_ENTITY_BOUND: usize = 100_000_000;

/// An entity type, for [`Builder::saved_entity`](crate::Builder::saved_entity) and
/// [`Builder::entity_kind`](crate::Builder::entity_kind).
///
/// Give all nodes the same shards, labels, partition policy and stop grace. The other settings apply to each node by
/// itself. A setting out of range fails the start of the node with [`ConfigError::Entity`].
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
    pub(crate) waits_for_disk: bool,
    /// What the specs of all shards have in common.
    role: RoleSpec,
}

impl EntitySpec {
    /// A type with this name, of 1 to 100 bytes, and the default settings.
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
            waits_for_disk: false,
        }
    }

    /// Sets the number of shards: 1 to 4,096, by default 256. Take about ten for each node that the cluster may get.
    ///
    /// Each shard is one of the [`RoleSpec::MAX_ROLES`]. The number changes only with a stop of all nodes; see
    /// [`Event::EntityShardsDiffer`](crate::Event::EntityShardsDiffer).
    ///
    /// The first node of a cluster decides the number, and the hash of a key selects its shard. The shards of `cart`
    /// are the roles `entity:cart/0` to `entity:cart/255`, of the kind `entity:cart`. Do not give other roles such
    /// names. The cluster balances the number of roles, and not of entities.
    ///
    /// [`Cluster::roles`](crate::Cluster::roles) and [`Cluster::events`](crate::Cluster::events) show each shard, while
    /// the inspector and the metrics show the type as one role. The log has one line for similar events of its shards
    /// within 10 s, and the others at the level `debug`.
    pub fn shards(mut self, shards: u32) -> Self {
        self.shards = shards;
        self
    }

    /// Sets how long an entity waits for a call before its mailbox ends: by default two minutes. It may wait up to a
    /// quarter longer. With [`Duration::MAX`], no entity ends for this reason.
    ///
    /// An idle entity has no timer and causes no traffic. A saved entity needs no task to wait for its alarm.
    #[doc(alias("passivation", "collection_age"))]
    pub fn idle(mut self, idle: Duration) -> Self {
        self.idle = idle;
        self
    }

    /// Sets the maximum number of entities on this node, with those that wait for their start: by default 100,000.
    /// Calls for further keys wait for room, and then fail with
    /// [`MessageError::Full`](crate::error::MessageError::Full).
    pub fn max_active(mut self, entities: usize) -> Self {
        self.max_active = entities;
        self
    }

    /// Sets how many entities may start at once on this node: by default 64. The others wait for their turn.
    ///
    /// An entity is starting until it first asks its mailbox for a call. So this limits the concurrent loads from a
    /// database. An entity that is starting should not call its own type: the callee may have to wait for the caller.
    ///
    /// A start that has lasted 3 s no longer counts, so entities that hang keep no other one from starting. Half as
    /// many [alarms](crate::entity#alarms) may run at once.
    pub fn max_starting(mut self, entities: usize) -> Self {
        self.max_starting = entities;
        self
    }

    /// Sets how long an entity may be starting: by default without a limit. It is then aborted, and the calls that wait
    /// are refused.
    pub fn start_deadline(mut self, deadline: Duration) -> Self {
        self.start_deadline = Some(deadline);
        self
    }

    /// Sets how many calls can wait for one entity: by default 1,024. Further calls wait for room, and then fail with
    /// [`MessageError::Full`](crate::error::MessageError::Full). A shard holds 16 MiB of calls from other nodes.
    pub fn mailbox_capacity(mut self, calls: usize) -> Self {
        self.mailbox_capacity = calls;
        self
    }

    /// Restricts the entities to nodes that have this label with this value.
    pub fn only_on(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.role = self.role.only_on(label, value);
        self
    }

    /// Sets on which sides of a partition the entities run: by default on all.
    pub fn partition(mut self, policy: PartitionPolicy) -> Self {
        self.role = self.role.partition(policy);
        self
    }

    /// Sets how long the entities of a shard may take to end when it moves, see
    /// [`RoleSpec::stop_grace`](field@RoleSpec::stop_grace). An entity has as long after its mailbox has ended.
    pub fn stop_grace(mut self, grace: Duration) -> Self {
        self.role = self.role.stop_grace(grace);
        self
    }

    /// Forbids answers with only one copy: a saved entity on a node that sees no other member takes no calls. With
    /// `Majority`, that member must be a voter.
    pub fn require_copy(mut self) -> Self {
        self.requires_copy = true;
        self
    }

    /// Lets a saved entity answer only when its state is also on the disk of its host, so that a power cut of all nodes
    /// loses nothing. That costs one sync of the disk, which concurrent calls share. The node needs a
    /// [data directory](crate::storage). If its disk fails for 2 s or hangs for 6 s, members whose disks work take its
    /// shards until it has worked for 10 s, see [`Event::HostDiskFails`](crate::Event::HostDiskFails).
    #[doc(alias("durable", "fsync"))]
    pub fn wait_for_disk(mut self) -> Self {
        self.waits_for_disk = true;
        self
    }

    pub(crate) fn role_kind(&self) -> String {
        self.role.kind.clone()
    }

    /// The specs of the shards, if all settings are valid for entities that are not saved.
    pub(crate) fn plain_shard_specs(&self) -> Result<Vec<RoleSpec>, ConfigError> {
        if self.requires_copy || self.waits_for_disk {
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
