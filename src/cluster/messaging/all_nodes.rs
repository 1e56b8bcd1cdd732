//! [`AllNodes`]: calling one handler of every node.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use super::node_ref::EncodedRequest;
use super::router::MessageRouter;
use super::{MessageError, NodeRef};
use crate::id::NodeId;

/// All nodes of the cluster, to call their handlers; from [`Cluster::on_all_nodes`](crate::Cluster::on_all_nodes).
#[derive(Clone)]
pub struct AllNodes {
    router: Arc<MessageRouter>,
    is_named: bool,
}

impl AllNodes {
    pub(crate) fn new(router: Arc<MessageRouter>) -> Self {
        Self { router, is_named: false }
    }

    /// As [`NodeRef::named`].
    #[must_use]
    pub fn named(self) -> Self {
        Self { is_named: true, ..self }
    }

    /// Calls a handler on all nodes in the view at the same time, this one included. Waits for all answers, for at most
    /// [`NodeRef::CALL_TIMEOUT`]. Each node has its own result; an error on one node does not affect the others. The
    /// map is empty before this node is ready, and once it is gone.
    ///
    /// Give a number the type that the handler takes: `&7_u32`. A bare `&7` is sent as an `i32`.
    ///
    /// Dropping the future cancels the calls that were not begun yet.
    pub async fn call<Q, R>(&self, handler: &str, request: &Q) -> BTreeMap<NodeId, Result<R, MessageError>>
    where
        Q: Serialize + ?Sized,
        R: DeserializeOwned + Send + 'static,
    {
        self.call_within(handler, request, NodeRef::CALL_TIMEOUT).await
    }

    /// [`AllNodes::call`] with this timeout.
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
        let mut request = EncodedRequest::new(request);
        let mut calls = JoinSet::new();
        for name in members.map(|member| member.node.clone()) {
            let mut node = NodeRef::new(Arc::clone(&self.router), name.clone());
            if self.is_named {
                node = node.named();
            }
            let call = node.prepare(handler, &mut request);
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
