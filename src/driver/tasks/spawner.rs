//! [`NodeSpawner`]: starts work of the library on the node's runtime, from any thread.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::driver::NodeThread;
use crate::util::log_scope::{LogScope, ScopedFuture};

/// Keeps neither the node nor its runtime. After the end of the node, and by default, it drops its tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeSpawner(pub(in crate::driver) Weak<NodeTaskHome>);

// A `TableSnapshot` holds one and is unwind safe. A panic cannot leave a spawner half changed: nothing changes it.
impl UnwindSafe for NodeSpawner {}
impl RefUnwindSafe for NodeSpawner {}

/// Where the tasks of a node run and log. The `Driver` owns it.
#[derive(Debug)]
pub(in crate::driver) struct NodeTaskHome {
    pub(in crate::driver) runtime: Handle,
    /// The thread of that runtime, if the node has its own.
    pub(in crate::driver) thread: Weak<NodeThread>,
    pub(in crate::driver) log: LogScope,
    #[cfg(feature = "testkit")]
    pub(in crate::driver) freezer: Arc<super::freezer::Freezer>,
}

impl NodeSpawner {
    /// Whether a test has suspended the tasks of the application.
    pub(crate) fn is_frozen(&self) -> bool {
        #[cfg(feature = "testkit")]
        if let Some(home) = self.0.upgrade() {
            return home.freezer.holds_application();
        }
        false
    }

    /// For tasks on other runtimes. Handles do not keep the scope: the end of a span may write a line.
    pub(crate) fn log_scope(&self) -> LogScope {
        self.0.upgrade().map_or_else(LogScope::current, |home| home.log.clone())
    }

    /// Starts a task. It begins without any lock that the caller holds, so it may log and use the store.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    fn spawn_boxed(&self, task: BoxFuture<'static, ()>) {
        if let Some(home) = self.0.upgrade() {
            #[cfg(feature = "testkit")]
            let task = Box::pin(self.freezer().hold_while_frozen(task, false));
            home.runtime.spawn(home.log.attach_boxed(task));
        }
    }

    /// Lets the node's own thread, if it has one, outlive the event loop.
    pub(crate) fn keep_thread(&self) -> Option<Arc<NodeThread>> {
        self.0.upgrade()?.thread.upgrade()
    }

    /// Whether the node is likely to go on while the calling thread waits for it.
    pub(crate) fn runs_while_this_thread_blocks(&self) -> bool {
        self.0.upgrade().is_some_and(|home| {
            let has_other_thread = home.thread.strong_count() > 0 || home.runtime.metrics().num_workers() > 1;
            has_other_thread && !NodeThread::is_current()
        })
    }

    /// A task that belongs to this node, for a runtime of the application.
    pub(crate) fn attach<F: Future + Send + 'static>(&self, task: F) -> ScopedFuture<F::Output> {
        self.log_scope().attach(self.freezable(task))
    }

    /// Lets a test cluster stop a task of the application.
    #[cfg_attr(not(feature = "testkit"), expect(clippy::unused_self, reason = "only a test cluster freezes"))]
    pub(crate) fn freezable<F: Future + Send + 'static>(&self, task: F) -> impl Future<Output = F::Output> + use<F> {
        #[cfg(feature = "testkit")]
        let task = self.freezer().hold_while_frozen(Box::pin(task), true);
        task
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn freezer(&self) -> Arc<super::freezer::Freezer> {
        self.0.upgrade().map(|home| Arc::clone(&home.freezer)).unwrap_or_default()
    }
}
