//! [`AllNodes`]: calling one handler of every node.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use super::router::MessageRouter;
use super::{MessageError, NodeRef};
use crate::id::NodeId;

/// A handle for calling a handler on every node of the cluster. Created by
/// [`Cluster::on_all_nodes`](crate::Cluster::on_all_nodes).
#[derive(Clone)]
pub struct AllNodes {
    router: Arc<MessageRouter>,
    is_named: bool,
}

impl AllNodes {
    pub(crate) fn new(router: Arc<MessageRouter>) -> Self {
        Self { router, is_named: true }
    }

    /// Sends requests and replies by position; see [`NodeRef::positional`].
    #[must_use]
    pub fn positional(self) -> Self {
        Self { is_named: false, ..self }
    }

    /// Sends requests and replies with names, which is the default.
    #[must_use]
    pub fn named(self) -> Self {
        Self { is_named: true, ..self }
    }

    /// Calls a handler concurrently on all active members, including this node, and returns each node's result.
    ///
    /// Waits up to [`NodeRef::CALL_TIMEOUT`] for the replies. The map is empty before this node is ready, and after it
    /// has stopped.
    ///
    /// # Errors
    ///
    /// The entry of a node whose call failed holds a [`MessageError`]. A failure on one node does not affect the
    /// others.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the calls that have not started yet. Handlers that have started run to completion.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("double", |number: u32, _| async move { number * 2 })?;
    ///
    /// let replies = cluster.on_all_nodes().call::<_, u32>("double", &21_u32).await;
    /// assert_eq!(replies[cluster.node()], Ok(42));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn call<Q, R>(&self, handler: &str, request: &Q) -> BTreeMap<NodeId, Result<R, MessageError>>
    where
        Q: Serialize + ?Sized,
        R: DeserializeOwned + Send + 'static,
    {
        self.call_within(handler, request, NodeRef::CALL_TIMEOUT).await
    }

    /// Calls a handler on all active members, like [`AllNodes::call`], but waits up to `timeout` for the replies.
    ///
    /// # Errors
    ///
    /// The entry of a node whose call failed holds a [`MessageError`]. A failure on one node does not affect the
    /// others.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the calls that have not started yet. Handlers that have started run to completion.
    pub async fn call_within<Q, R>(
        &self,
        handler: &str,
        request: &Q,
        timeout: Duration,
    ) -> BTreeMap<NodeId, Result<R, MessageError>>
    where
        Q: Serialize + ?Sized,
        R: DeserializeOwned + Send + 'static,
    {
        let status = self.router.local_node.status();
        let members = status.iter().flat_map(|status| &status.members).filter(|member| member.in_view);
        let request = MessageRouter::encoder(self.is_named, None).encode_unchecked(request).map(Bytes::from);
        let mut calls = JoinSet::new();
        for name in members.map(|member| member.node.clone()) {
            let node = NodeRef::new(Arc::clone(&self.router), name.clone());
            let call = node.prepare(handler, request.clone());
            let handler = handler.to_owned();
            calls.spawn(async move { (name, node.send(&handler, call, timeout).await) });
        }
        let mut answers = BTreeMap::new();
        while let Some(ended) = calls.join_next().await {
            match ended {
                Ok((node, answer)) => _ = answers.insert(node, answer),
                // The code of `R` that decodes an answer panicked. The panic is passed on to the caller, as with one
                // node.
                Err(error) => error.try_into_panic().map_or((), |panic| resume_unwind(panic)),
            }
        }
        answers
    }
}

impl std::fmt::Debug for AllNodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AllNodes").finish_non_exhaustive()
    }
}
