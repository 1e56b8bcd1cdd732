//! Messages to roles and to nodes.

use std::sync::Arc;

use super::Cluster;
use crate::cluster::messaging::{AllNodes, NodeRef, RoleProtocol, RoleRef};
use crate::id::NodeId;

/// # Calling roles and nodes
impl Cluster {
    /// Returns a handle for sending calls and casts to a role, on whichever node the role runs.
    ///
    /// `P` declares the message types. The role's name is resolved again for each message.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec, role::{Message, RoleProtocol}};
    ///
    /// struct Gate;
    ///
    /// impl RoleProtocol for Gate {
    ///     type Call = String; // a plate
    ///     type Reply = bool; // whether the gate opens
    ///     type Cast = ();
    /// }
    ///
    /// let gate = |context: RoleContext| async move {
    ///     let mut mailbox = context.mailbox::<Gate>();
    ///     while let Some(message) = mailbox.next().await {
    ///         if let Message::Call(plate, caller) = message {
    ///             caller.reply(plate.starts_with("ABC"));
    ///         }
    ///     }
    ///     Ok(())
    /// };
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert!(cluster.role::<Gate>("gate").call("ABC 123".into()).await?);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn role<P: RoleProtocol>(&self, role: &str) -> RoleRef<P> {
        RoleRef::new(Arc::clone(&self.node.router), role.to_owned())
    }

    /// Returns a handle for calling the handlers of one node, which may be this node.
    ///
    /// A node registers its handlers with [`Builder::handler`](crate::Builder::handler) or [`Cluster::add_handler`].
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("free spaces", |deck: u32, _| async move { 100 - deck })?;
    /// let free: u32 = cluster.on_node(cluster.node()).call("free spaces", &7_u32).await?;
    /// assert_eq!(free, 93);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn on_node(&self, node: &NodeId) -> NodeRef {
        NodeRef::new(Arc::clone(&self.node.router), node.clone())
    }

    /// Returns a handle for calling the handler with a given name on every node of the cluster.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("free spaces", |deck: u32, _| async move { 100 - deck })?;
    /// let free = cluster.on_all_nodes().call::<_, u32>("free spaces", &7_u32).await;
    /// assert_eq!(free[cluster.node()], Ok(93));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn on_all_nodes(&self) -> AllNodes {
        AllNodes::new(Arc::clone(&self.node.router))
    }
}
