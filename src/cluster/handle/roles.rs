//! The roles of the cluster: where they run, and how to add and remove them.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::error::OperateError;
use crate::driver::Ended;
use crate::engine::{Command, Denial, Reply, RequestId, RoleHost, RoleStatus};
use crate::id::NodeId;
use crate::roles::{RoleChange, RoleSpec, RoleSpecError, rendezvous_ranking};

/// Why [`Cluster::add_role`] did nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AddRoleError {
    /// The spec is not valid.
    #[error(transparent)]
    Spec(#[from] RoleSpecError),
    /// A spec with a higher revision is in force, or the role was removed with a higher revision.
    #[error(
        "the role {role:?} was last set or removed with revision {standing}, which is newer than {revision}; use a \
         revision of at least {standing}"
    )]
    Older {
        /// The role.
        role: String,
        /// The requested revision.
        revision: u64,
        /// The revision in force.
        standing: u64,
    },
    /// This node has not joined yet.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// The node leaves or left the cluster, or was dropped.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// Why [`Cluster::remove_role`] did nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoveRoleError {
    /// This node has not joined yet.
    #[error("this node is not ready yet; wait for `Cluster::wait_ready` first")]
    NotReady,
    /// The node leaves or left the cluster, or was dropped.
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

impl Cluster {
    /// The roles of the cluster, ordered by name: how many instances of each are wanted, where they are assigned, and
    /// what they do there. [`RoleStatus::running`] and [`RoleStatus::missing`] summarize this.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use unisono::{Cluster, RoleContext, RoleSpec, role::Unplaced};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = Cluster::builder()
    /// #     .name("doc-role-status")
    /// #     .port(0)
    /// #     .role_kind("gate", |context: RoleContext| async move { Ok(context.stopped().await) })
    /// #     .role(RoleSpec::new("gate").count(2))
    /// #     .role(RoleSpec::new("siren"))
    /// #     .start()
    /// #     .await?;
    /// # cluster.wait_until(|_| cluster.lookup("gate").len() == 1, Duration::from_secs(10)).await?;
    /// let roles = cluster.roles();
    /// let (gate, siren) = (&roles[0], &roles[1]);
    /// // There is one node, and it runs no role twice.
    /// assert_eq!((gate.wanted, gate.assigned.len(), gate.running().count(), gate.missing()), (2, 1, 1, 1));
    /// assert_eq!(siren.unplaced, Some(Unplaced::NoKind));
    /// # Ok(())
    /// # }
    /// ```
    pub fn roles(&self) -> Vec<Arc<RoleStatus>> {
        self.status().roles.clone()
    }

    /// The instances of a role that run now, including an instance that is about to yield to its successor. Empty if
    /// none runs, or if there is no such role.
    #[doc(alias = "whereis")]
    pub fn lookup(&self, role: &str) -> Vec<RoleHost> {
        let status = self.status();
        status.role(role).map_or_else(Vec::new, |role| role.running().cloned().collect())
    }

    /// Asks the cluster to run a role from now on. This replaces the spec that the role had before, if any.
    ///
    /// The result says whether the cluster is asked for something different than before, and what this call replaced.
    /// Repeated calls, on whatever nodes, have the effect of one.
    ///
    /// When this returns, [`Cluster::roles`] shows the role on this node. [`Cluster::wait_replicated`] then waits until
    /// the other nodes hold it too, and [`Cluster::converged`] until it runs wherever it has a place.
    ///
    /// **It wins over configurations.** Of all specs with one name, the one with the highest
    /// [`RoleSpec::revision`](field@RoleSpec::revision) wins. If the revisions are equal, a change at run time wins,
    /// even over nodes that start later, or come back after weeks, with another spec in their configuration. A
    /// configuration wins again if it names a higher revision. Of two changes with the same revision, made at the same
    /// time or on two sides of a partition, the later one wins. All nodes reach the same result, in whatever order the
    /// changes arrive. A node whose own spec differs reports [`Event::RoleSpecDiffers`](crate::Event::RoleSpecDiffers).
    ///
    /// Members with a [data directory](crate::storage) store the change. If no member has one, **the configuration
    /// applies after a restart of all nodes together**.
    ///
    /// # Cost
    ///
    /// With more than 16 roles, changes that follow each other closely are placed in batches, up to 50 ms apart in the
    /// preset `lan`. Until its batch, [`RoleStatus::assigned`] has the nodes that the role would get if it were the
    /// only one. A change in a converged cluster is placed at once.
    ///
    /// Two small parts of the cost grow with the number of roles. Each call copies one pointer for each role, because
    /// [`Status::roles`](crate::Status::roles) is a list of all of them. Each batch hashes the hosts of all roles on
    /// each member, because the members agree on that hash. A batch also plans all roles again if any role is
    /// [apart from](field@RoleSpec::apart_from) another, or if the nodes are uneven enough for a move. A caller that
    /// waits for each role to run pays for whole batches each time: to add many roles, add all and then wait once.
    ///
    /// # Errors
    ///
    /// [`AddRoleError`]; then nothing is changed. Not cancel safe: afterwards the role may or may not be asked for.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use unisono::{Cluster, RoleContext, RoleSpec};
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = Cluster::builder()
    /// #     .name("doc-add-role")
    /// #     .port(0)
    /// #     .role_kind("gate", |context: RoleContext| async move { Ok(context.stopped().await) })
    /// #     .start()
    /// #     .await?;
    /// # cluster.wait_ready(Duration::from_secs(10)).await?;
    /// let north = RoleSpec::new("gate-north").kind("gate").arguments("north");
    /// assert!(cluster.add_role(north.clone()).await?.changed);
    /// assert!(!cluster.add_role(north.clone()).await?.changed); // it stands already
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate-north").len(), 1);
    ///
    /// let removed = cluster.remove_role("gate-north").await?;
    /// assert_eq!(removed.outranked.and_then(|stood| stood.spec), Some(north));
    /// cluster.wait_until(|status| status.roles.is_empty(), Duration::from_secs(10)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn add_role(&self, spec: RoleSpec) -> Result<RoleChange, AddRoleError> {
        spec.validate()?;
        let spec = Box::new(spec);
        let changed = self.send_role_change_command(|request| Command::AddRole { request, spec }).await;
        changed.ok_or_else(|| AddRoleError::Gone(self.node.context.node_end_reason()))?.map_err(AddRoleError::from)
    }

    /// Asks the cluster to stop running a role. Its instances are asked to end on all nodes. The result says whether
    /// there was such a role, and what was in force until now.
    ///
    /// The removal has the revision of the removed spec, and follows the same rule as [`Cluster::add_role`]. A node
    /// that starts later with the role in its configuration does not bring it back, if the revision there is the same
    /// or lower; it reports [`Event::RoleRemoved`](crate::Event::RoleRemoved). A configuration with a higher revision
    /// brings the role back, and so does `add_role` with the same or a higher revision. After a restart of all nodes
    /// together, the configuration applies.
    ///
    /// The last 1,000 removals are remembered. Beyond that the oldest is forgotten, first those of roles that no
    /// configuration names. A node that then starts with the role in its configuration brings it back.
    ///
    /// [`Cluster::wait_replicated`] waits until the other nodes hold the removal. The instances may take their stop
    /// grace after that; [`Cluster::converged`] does not wait for them.
    ///
    /// While this node leaves, it can remove only a role whose task still runs here. So a task that finishes during the
    /// leave can remove its own role, and the work does not run again elsewhere.
    ///
    /// The cost is that of [`Cluster::add_role`].
    ///
    /// # Errors
    ///
    /// [`RemoveRoleError`]; then nothing is changed. Not cancel safe: afterwards the role may or may not be removed.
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

    /// Removes the shards of an [entity type](crate::entity) that no member registers any more. Returns whether there
    /// were any. The type of the job queue `NAME` is `jobs:NAME`.
    ///
    /// Unlike [`Cluster::remove_role`], this leaves no trace: a node that registers the type declares it anew, as
    /// after a rollback. Saved states stay in the table `entity:NAME`.
    ///
    /// # Errors
    ///
    /// [`OperateError::Denied`] if a member of the view has registered the type, or if this node is not ready.
    /// [`OperateError::Gone`]. Not cancel safe: afterwards the type may or may not be removed.
    pub async fn remove_entity_type(&self, entity: &str) -> Result<bool, OperateError> {
        let entity = entity.to_owned();
        self.delete_role_rows(|request| Command::RemoveEntityType { request, entity }).await
    }

    /// Makes the cluster forget all that it was told about a role, so that the configurations of its present members
    /// apply. If none has the role, it ends. Returns whether the cluster knew the role; a shard is not reset.
    ///
    /// Use it after a [deployment](crate::role#deployments) has dropped a role or was rolled back, or to undo a change
    /// at run time. The role may restart. A node of a release before 0.1.4 declares it again only at its next start.
    ///
    /// # Errors
    ///
    /// [`OperateError::Denied`] if this node is not ready. [`OperateError::Gone`]. Not cancel safe: afterwards the role
    /// may or may not be reset.
    pub async fn reset_role(&self, role: &str) -> Result<bool, OperateError> {
        let role = role.to_owned();
        self.delete_role_rows(|request| Command::ResetRole { request, role }).await
    }

    /// The [active nodes](Self::active_nodes) in their [`rendezvous_ranking`] for a key. Members that see the same
    /// nodes get the same order. Give the key to the first, and its copies to the next ones.
    ///
    /// A [leaving](crate::Member::leaving) node keeps its place until it has left. The [client
    /// pool](crate::recipes#a-client-pool) shows how to skip it.
    #[doc(alias("consistent_hashing", "hash_ring", "owner"))]
    pub fn rendezvous_ranking(&self, key: impl AsRef<[u8]>) -> Vec<NodeId> {
        rendezvous_ranking(key, self.active_nodes())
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
