//! The roles of the cluster: where they run, and how to add and remove them.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::error::OperateError;
use crate::driver::Ended;
use crate::engine::{Command, Denial, Reply, RequestId, RoleHost, RoleStatus};
use crate::id::NodeId;
use crate::roles::{RoleChange, RoleSpec, RoleSpecError, rendezvous_ranking};

/// The error returned by [`Cluster::add_role`]. The role is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AddRoleError {
    /// The role spec is invalid.
    #[error(transparent)]
    Spec(#[from] RoleSpecError),
    /// The cluster already has a spec of this role, or a record of its removal, with a higher `revision` than the
    /// requested spec.
    #[error(
        "the role {role:?} was last set or removed with revision {standing}, which is newer than {revision}; use a \
         revision of at least {standing}"
    )]
    Older {
        /// The role's name.
        role: String,
        /// The requested revision.
        revision: u64,
        /// The currently effective revision.
        standing: u64,
    },
    /// This node has not joined the cluster yet.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// The error returned by [`Cluster::remove_role`]. The role is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoveRoleError {
    /// This node has not joined the cluster yet.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

impl From<Denial> for AddRoleError {
    fn from(denial: Denial) -> Self {
        match denial {
            Denial::Role(error) => Self::Spec(error),
            Denial::OlderRole { role, revision, standing } => Self::Older { role, revision, standing },
            Denial::NotReady => Self::NotReady,
            _ => Self::Gone(Ended::Left),
        }
    }
}

/// # Roles
impl Cluster {
    /// Returns the status of every role, ordered by name.
    ///
    /// A status has the desired number of instances, their assigned nodes, and their states. [`RoleStatus::running`]
    /// and [`RoleStatus::missing`] summarize it.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec, role::Unplaced};
    ///
    /// let cluster = builder
    ///     .role_kind("gate", |context: RoleContext| async move { Ok(context.stopped().await) })
    ///     .role(RoleSpec::new("gate").count(2))
    ///     .role(RoleSpec::new("siren"))
    ///     .start()
    ///     .await?;
    /// # cluster.wait_until(|_| cluster.lookup("gate").len() == 1, std::time::Duration::from_secs(10)).await?;
    /// let roles = cluster.roles();
    /// let (gate, siren) = (&roles[0], &roles[1]);
    /// // There is only one node, and a node runs at most one instance of a role.
    /// assert_eq!((gate.wanted, gate.assigned.len(), gate.running().count(), gate.missing()), (2, 1, 1, 1));
    /// assert_eq!(siren.unplaced, Some(Unplaced::NoKind));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn roles(&self) -> Vec<Arc<RoleStatus>> {
        self.status().roles.clone()
    }

    /// Returns the running instances of a role and their nodes, including an instance that is about to hand over to its
    /// replacement.
    ///
    /// The list is empty if no instance is running, or if the role does not exist.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// let gate = |context: RoleContext| async move { Ok(context.stopped().await) };
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(&cluster.lookup("gate")[0].node, cluster.node());
    /// assert!(cluster.lookup("siren").is_empty());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "whereis")]
    pub fn lookup(&self, role: &str) -> Vec<RoleHost> {
        let status = self.status();
        status.role(role).map_or_else(Vec::new, |role| role.running().cloned().collect())
    }

    /// Adds a role to the cluster at run time, or replaces the spec of an existing role.
    ///
    /// The result says whether the effective spec changed, and what this call replaced. The call is idempotent, even
    /// across nodes.
    ///
    /// When this returns, [`Cluster::roles`] shows the role on this node. [`Cluster::wait_replicated`] then waits until
    /// the other nodes have the spec too, and [`Cluster::converged`] until all instances that can be placed are
    /// running.
    ///
    /// **A run-time change overrides the nodes' configurations.** Of all specs with the same name, the one with the
    /// highest [`RoleSpec::revision`](field@RoleSpec::revision) wins. At equal revisions, a run-time change wins, even
    /// if a node with a different configured spec starts later or rejoins after weeks. A configuration wins again if it
    /// has a higher revision. Of two changes with the same revision, made concurrently or on both sides of a network
    /// partition, the later one wins. All nodes reach the same result, in whatever order the changes arrive. A node
    /// whose own spec differs reports [`Event::RoleSpecDiffers`](crate::Event::RoleSpecDiffers).
    ///
    /// Members with a [data directory](crate::storage) persist the change. If no member has a data directory, **the
    /// configuration applies again after a full-cluster restart**.
    ///
    /// A node that is leaving accepts changes of roles as long as the task of any role still runs on it, and hands them
    /// over. So a task that finishes during the shutdown can remove its own role, and add the next one.
    ///
    /// # Cost
    ///
    /// With more than 16 roles, changes in quick succession are placed in batches, up to 50 ms apart in the preset
    /// `lan`. Until a role's batch runs, [`RoleStatus::assigned`] lists the nodes that the role would get if it were
    /// the only role. A change in a converged cluster is placed immediately.
    ///
    /// Two small costs grow with the number of roles. Each call copies one pointer per role, because
    /// [`Status::roles`](crate::Status::roles) lists all roles. Each batch hashes the placement of all roles on each
    /// member, because the members compare that hash. A batch also recomputes the placement of all roles if any role
    /// has an [anti-affinity rule](field@RoleSpec::apart_from), or if the nodes are unbalanced enough for a move.
    /// Waiting for each role to start costs a whole batch each time: to add many roles, add them all, then wait once.
    ///
    /// # Errors
    ///
    /// Returns an [`AddRoleError`] if the spec is invalid or has a lower revision than the effective one, or if this
    /// node is not ready or has stopped. The role is then unchanged.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the role may or may not be added.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// let gate = |context: RoleContext| async move { Ok(context.stopped().await) };
    /// let cluster = builder.role_kind("gate", gate).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let north = RoleSpec::new("gate-north").kind("gate").arguments("north");
    /// assert!(cluster.add_role(north.clone()).await?.changed);
    /// assert!(!cluster.add_role(north).await?.changed); // the spec is already effective
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate-north").len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn add_role(&self, spec: RoleSpec) -> Result<RoleChange, AddRoleError> {
        spec.validate()?;
        let spec = Box::new(spec);
        let changed = self.send_role_change_command(|request| Command::AddRole { request, spec }).await;
        changed.ok_or_else(|| AddRoleError::Gone(self.node.context.node_end_reason()))?.map_err(AddRoleError::from)
    }

    /// Removes a role from the cluster, and asks its instances on all nodes to stop.
    ///
    /// The result says whether the role existed, and which spec this call removed.
    ///
    /// The removal gets the revision of the removed spec, and follows the precedence rules of [`Cluster::add_role`]. A
    /// node that starts later with the role in its configuration does not recreate the role if the configured revision
    /// is the same or lower; that node reports [`Event::RoleRemoved`](crate::Event::RoleRemoved). A configuration with
    /// a higher revision recreates the role, and so does `add_role` with the same or a higher revision. If no member
    /// has a data directory, the configuration applies again after a full-cluster restart.
    ///
    /// The cluster remembers the last 1,000 removals. Beyond that, it forgets the oldest, starting with roles that are
    /// in no configuration. A node that then starts with such a role in its configuration recreates the role.
    ///
    /// [`Cluster::wait_replicated`] waits until the other nodes have the removal. The instances may then still use
    /// their shutdown grace period; [`Cluster::converged`] does not wait for them.
    ///
    /// A removal costs as much as [`Cluster::add_role`], and a leaving node accepts it for as long.
    ///
    /// # Errors
    ///
    /// Returns a [`RemoveRoleError`] if this node is not ready, has stopped or is shutting down. The role is then
    /// unchanged.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the role may or may not be removed.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let gate = unisono::RoleSpec::new("gate");
    /// cluster.add_role(gate.clone()).await?;
    ///
    /// let removed = cluster.remove_role("gate").await?;
    /// assert!(removed.changed);
    /// assert_eq!(removed.outranked.and_then(|previous| previous.spec), Some(gate));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn remove_role(&self, role: &str) -> Result<RoleChange, RemoveRoleError> {
        let role = role.to_owned();
        let changed = self.send_role_change_command(|request| Command::RemoveRole { request, role }).await;
        changed.ok_or_else(|| RemoveRoleError::Gone(self.node.context.node_end_reason()))?.map_err(
            |denial| match denial {
                Denial::NotReady => RemoveRoleError::NotReady,
                _ => RemoveRoleError::Gone(Ended::Left),
            },
        )
    }

    /// Removes the shards of an [entity type](crate::entity) that no member registers any more. Returns `true` if there
    /// were any shards.
    ///
    /// The entity type of the job queue `NAME` is `jobs:NAME`.
    ///
    /// Unlike [`Cluster::remove_role`], this method does not record the removal: a node that registers the type, for
    /// example after a rollback, declares it again. Saved states remain in the table `entity:NAME`.
    ///
    /// # Errors
    ///
    /// - [`OperateError::Denied`] if a member in the view has registered the type, or if this node is not ready.
    /// - [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the type may or may not be removed.
    pub async fn remove_entity_type(&self, entity: &str) -> Result<bool, OperateError> {
        let entity = entity.to_owned();
        self.delete_role_rows(|request| Command::RemoveEntityType { request, entity }).await
    }

    /// Discards all recorded specs and removals of a role, so that the current members' configurations apply. Returns
    /// `true` if the cluster knew the role.
    ///
    /// If no member's configuration has the role, the role stops. A shard of an entity type is not reset.
    ///
    /// Use this method after a [deployment](crate::role#deployments) has dropped a role or was rolled back, or to undo
    /// a run-time change. The role may restart.
    ///
    /// # Errors
    ///
    /// - [`OperateError::Denied`] if this node is not ready.
    /// - [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the role may or may not be reset.
    pub async fn reset_role(&self, role: &str) -> Result<bool, OperateError> {
        let role = role.to_owned();
        self.delete_role_rows(|request| Command::ResetRole { request, role }).await
    }

    async fn delete_role_rows(
        &self,
        command: impl FnOnce(RequestId) -> Command + Send + 'static,
    ) -> Result<bool, OperateError> {
        match self.send_role_change_command(command).await {
            Some(Ok(change)) => Ok(change.changed),
            Some(Err(why)) => Err(OperateError::Denied(why)),
            None => Err(OperateError::Gone(self.node.context.node_end_reason())),
        }
    }

    /// Sends the command, and returns `None` if the node is gone.
    async fn send_role_change_command(
        &self,
        command: impl FnOnce(RequestId) -> Command,
    ) -> Option<Result<RoleChange, Denial>> {
        let answer = |reply| match reply {
            Reply::Role(change) => Some(Ok(*change)),
            Reply::Denied(why) => Some(Err(why)),
            _ => None,
        };
        self.query_engine(Duration::MAX, command, answer).await.ok()
    }
}

/// # Rendezvous hashing
impl Cluster {
    /// Ranks the [active nodes](Self::active_nodes) for a key by rendezvous hashing; see [`rendezvous_ranking`].
    ///
    /// Members that see the same nodes get the same order. Assign the key to the first node, and its replicas to the
    /// following nodes.
    ///
    /// A [leaving](crate::Member::leaving) node keeps its rank until it has left. The [client
    /// pool](crate::recipes#a-client-pool) recipe shows how to skip such a node.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let ranking = cluster.rendezvous_ranking("customer-42");
    /// assert_eq!(ranking.first(), Some(cluster.node())); // the only node owns every key
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("consistent_hashing", "hash_ring", "owner"))]
    pub fn rendezvous_ranking(&self, key: impl AsRef<[u8]>) -> Vec<NodeId> {
        rendezvous_ranking(key, self.active_nodes())
    }
}
