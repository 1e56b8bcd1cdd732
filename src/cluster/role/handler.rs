//! The named handlers of a node, with the node that they run on.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::Cluster;
use crate::cluster::messaging::{ErasedHandler, HandlerConfig, HandlerError, erase_handler_types, spawn_handler};
use crate::configuration::ConfigError;
use crate::id::ReplicaId;

/// The context passed to a handler with each request: the local node, and the caller's identity.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::role::HandlerContext;
///
/// cluster.add_handler("greet", |greeting: String, context: HandlerContext| async move {
///     format!("{greeting} from {}", context.cluster().node())
/// })?;
///
/// // This node is named "larry".
/// let reply: String = cluster.on_node(cluster.node()).call("greet", "hello").await?;
/// assert_eq!(reply, "hello from larry");
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct HandlerContext {
    cluster: Cluster,
    from: ReplicaId,
}

impl HandlerContext {
    /// Returns a handle to the node that this handler runs on. The handle does not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the replica id of the caller's node; see [`Member::replica`](crate::Member::replica).
    pub fn from(&self) -> ReplicaId {
        self.from
    }
}

/// Makes a handler for a node.
type CallHandlerFactory = Arc<dyn Fn(Cluster) -> ErasedHandler + Send + Sync>;

/// The handlers that a builder collects.
#[derive(Clone, Default)]
pub(crate) struct CallHandlerFactories {
    by_name: BTreeMap<String, (HandlerConfig, CallHandlerFactory)>,
    /// The error of the first handler that cannot be registered; the start of the node returns it.
    pub(crate) first_error: Option<ConfigError>,
}

impl CallHandlerFactories {
    pub(crate) fn add<Q, R, F, Fut>(&mut self, config: HandlerConfig, handler: F)
    where
        Q: DeserializeOwned,
        R: Serialize,
        F: Fn(Q, HandlerContext) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = R> + Send + 'static,
    {
        let (name, handler) = (config.name.clone(), Arc::new(handler));
        let make: CallHandlerFactory = Arc::new(move |cluster| with_handler_context(cluster, Arc::clone(&handler)));
        if HandlerError::check_name(&name).is_err() {
            self.first_error.get_or_insert(ConfigError::HandlerName { handler: name });
        } else if self.by_name.insert(name.clone(), (config, make)).is_some() {
            self.first_error.get_or_insert(ConfigError::HandlerTwice { handler: name });
        }
    }

    /// Serves the handlers until the node is gone.
    pub(crate) fn spawn_all(self, cluster: &Cluster) -> Result<(), HandlerError> {
        self.by_name.into_values().try_for_each(|(config, make)| {
            spawn_handler(&cluster.node.router, config, make(cluster.clone_non_owning()))
        })
    }
}

/// Wraps a handler of the application so that each call gets a [`HandlerContext`].
fn with_handler_context<Q, R, F, Fut>(cluster: Cluster, handler: Arc<F>) -> ErasedHandler
where
    Q: DeserializeOwned,
    R: Serialize,
    F: Fn(Q, HandlerContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    erase_handler_types(move |request, from| {
        cluster.node.spawner.freezable(handler(request, HandlerContext { cluster: cluster.clone(), from }))
    })
}

/// # Registering handlers
impl Cluster {
    /// Registers a handler on a running node: an async function that any node can call by name.
    ///
    /// The handler runs on the current tokio runtime, until it is removed or the node stops.
    /// [`Builder::handler`](crate::Builder::handler) describes its arguments and limits.
    ///
    /// Inside the handler, use [`HandlerContext::cluster`]: a captured clone of this `Cluster` would keep the node
    /// alive until the handler is removed.
    ///
    /// # Errors
    ///
    /// Returns a [`HandlerError`] if the name is invalid or already registered, if there is no current tokio runtime,
    /// or if the node has stopped.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("double", |number: u32, _| async move { number * 2 })?;
    ///
    /// let doubled: u32 = cluster.on_node(cluster.node()).call("double", &21_u32).await?;
    /// assert_eq!(doubled, 42);
    /// assert!(cluster.remove_handler("double"));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn add_handler<Q, R, F, Fut>(&self, config: impl Into<HandlerConfig>, handler: F) -> Result<(), HandlerError>
    where
        Q: DeserializeOwned,
        R: Serialize,
        F: Fn(Q, HandlerContext) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = R> + Send + 'static,
    {
        spawn_handler(
            &self.node.router,
            config.into(),
            with_handler_context(self.clone_non_owning(), Arc::new(handler)),
        )
    }

    /// Removes a handler, and returns whether it was registered.
    ///
    /// Calls that have started run to completion. Queued calls fail with
    /// [`MessageError::NoSuchHandler`](crate::error::MessageError::NoSuchHandler).
    pub fn remove_handler(&self, name: &str) -> bool {
        self.node.router.remove_handler(name)
    }
}

impl fmt::Debug for CallHandlerFactories {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_name.keys()).finish()
    }
}
