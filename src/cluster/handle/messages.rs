//! Messages to roles and to nodes.

use std::sync::Arc;

use super::Cluster;
use crate::cluster::messaging::{AllNodes, NodeRef, RoleProtocol, RoleRef};
use crate::id::NodeId;

impl Cluster {
    /// A role, to send it messages on whatever node it runs. `P` declares the types of the messages. The name is looked
    /// up for each message.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) -> Result<(), unisono::error::MessageError> {
    /// use unisono::role::RoleProtocol;
    ///
    /// struct Gate;
    ///
    /// impl RoleProtocol for Gate {
    ///     const NAMED: bool = true;
    ///     type Call = String;
    ///     type Reply = bool;
    ///     type Cast = ();
    /// }
    ///
    /// let opened = cluster.role::<Gate>("gate-1").call("B-AB 123".into()).await?;
    /// # let _ = opened;
    /// # Ok(())
    /// # }
    /// ```
    pub fn role<P: RoleProtocol>(&self, role: &str) -> RoleRef<P> {
        RoleRef::new(Arc::clone(&self.node.router), role.to_owned())
    }

    /// A node of the cluster, to call the handlers that it registered with
    /// [`Builder::handler`](crate::Builder::handler). It may be this node.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster, node: unisono::NodeId) -> Result<(), unisono::error::MessageError> {
    /// let free: u32 = cluster.on_node(&node).named().call("free spaces", &"deck 2").await?;
    /// # let _ = free;
    /// # Ok(())
    /// # }
    /// ```
    pub fn on_node(&self, node: &NodeId) -> NodeRef {
        NodeRef::new(Arc::clone(&self.node.router), node.clone())
    }

    /// All nodes of the cluster, to call the handler that each of them registered under one name.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-all-nodes").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.add_handler("free spaces", |deck: u32, _| async move { 100 - deck })?;
    /// let free = cluster.on_all_nodes().named().call::<_, u32>("free spaces", &7_u32).await;
    /// assert_eq!(free[cluster.node()], Ok(93));
    /// # Ok(())
    /// # }
    /// ```
    pub fn on_all_nodes(&self) -> AllNodes {
        AllNodes::new(Arc::clone(&self.node.router))
    }
}
