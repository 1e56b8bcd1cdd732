//! The factories of roles: from a kind and a spec to a running task.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::context::{RoleContext, RoleResult};
use super::handler::CallHandlerFactories;
use super::slow_start::watch_role_start;
use crate::cluster::Cluster;
use crate::cluster::messaging::CancelGuard;
use crate::cluster::node::Node;
use crate::configuration::ConfigError;
use crate::driver::panic_guard::catch_future_panic;
use crate::driver::panic_guard::drop_catching_panics;
use crate::driver::{self, RoleRunner, RoleTaskControl, WatchReceiver};
use crate::engine::Event;
use crate::roles::{RoleSpec, RoleStart};

type BoxedRoleFuture = Pin<Box<dyn Future<Output = RoleResult> + Send>>;
type RoleFactory = Arc<dyn Fn(RoleContext) -> BoxedRoleFuture + Send + Sync>;

pub(crate) type StartHook = Arc<dyn Fn(&Cluster, DiskUse) + Send + Sync>;

/// How a node stores its durable tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DiskUse {
    NoDataDir,
    /// With a commit interval, which accepts the loss of the last writes.
    DeferredCommits,
    PromptCommits,
}

/// The factories that a builder collects.
#[derive(Clone, Default)]
pub(crate) struct RoleFactories {
    by_kind: BTreeMap<String, RoleFactory>,
    pub(crate) handlers: CallHandlerFactories,
    /// The first kind that was registered a second time; an error when the node starts.
    pub(crate) duplicate_kind: Option<String>,
    /// The shards of the entity types. They stay when the configuration is replaced, as their factories do.
    pub(crate) shards: Vec<RoleSpec>,
    /// The error of the first entity type that is not valid; the start of the node returns it.
    pub(crate) entity_error: Option<ConfigError>,
    /// How long a role may be starting.
    pub(crate) start_deadline: Option<Duration>,
    /// What the types of saved entities do before the first role starts.
    pub(crate) on_start: Vec<StartHook>,
    /// The entity types that set `wait_for_disk`, and so need a disk on each host.
    pub(crate) disk_types: BTreeSet<String>,
}

impl RoleFactories {
    pub(crate) fn add<F, R>(&mut self, kind: String, factory: F)
    where
        F: Fn(RoleContext) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        self.add_boxed(kind, Arc::new(move |context| Box::pin(factory(context))));
    }

    fn add_boxed(&mut self, kind: String, factory: RoleFactory) {
        if self.by_kind.insert(kind.clone(), factory).is_some() {
            self.duplicate_kind.get_or_insert(kind);
        }
    }

    pub(crate) fn kinds(&self) -> BTreeSet<String> {
        self.by_kind.keys().cloned().collect()
    }

    pub(crate) fn has_kind(&self, kind: &str) -> bool {
        self.by_kind.contains_key(kind)
    }

    /// The [`RoleRunner`] for the driver. `cluster` is set later, because a `Cluster` can only be built once the driver
    /// runs.
    pub(crate) fn into_runner(self, cluster: WatchReceiver<Option<Cluster>>) -> FactoryRoleRunner {
        FactoryRoleRunner { factories: self.by_kind, cluster, start_deadline: self.start_deadline }
    }
}

impl fmt::Debug for RoleFactories {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_kind.keys()).finish()
    }
}

/// The [`RoleRunner`] that calls the factories of the application.
pub(crate) struct FactoryRoleRunner {
    factories: BTreeMap<String, RoleFactory>,
    cluster: WatchReceiver<Option<Cluster>>,
    start_deadline: Option<Duration>,
}

impl Drop for FactoryRoleRunner {
    fn drop(&mut self) {
        // This runs on the event loop, and a factory may own anything.
        drop_catching_panics(std::mem::take(&mut self.factories).into_values());
    }
}

impl RoleRunner for FactoryRoleRunner {
    fn build(&mut self, start: &RoleStart, line: RoleTaskControl) -> driver::RoleFuture {
        let (spec, started) = (Arc::clone(&start.spec), start.started);
        let factory = self.factories.get(&spec.kind).cloned();
        let (cluster, deadline) = (self.cluster.clone(), self.start_deadline);
        // The role counts as starting until its task was polled once, so that the task can take a guard of its own.
        let not_ready = line.defer_readiness();
        Box::pin(async move {
            let factory =
                factory.ok_or_else(|| format!("this node has no factory for the role kind {:?}", spec.kind))?;
            let Some(Some(cluster)) = cluster.wait_for(Option::is_some).await else {
                return Err("the node did not start".to_owned());
            };
            cluster.node.record_role_stop_grace(spec.stop_grace);
            // The inbox is closed when the task ends for any reason.
            let opened = cluster.node.router.open_role_inbox(&spec.name, line.clone());
            let inbox = Arc::clone(opened.inbox());
            let context = RoleContext {
                is_rebuilt: None,
                spec: Arc::clone(&spec),
                started,
                control: line.clone(),
                cluster: cluster.clone(),
                inbox,
            };
            // The factory is called within the task, so that its panic fails the task and not the driver.
            let mut task = pin!(catch_future_panic(async {
                let ended = cluster.node.spawner.freezable(factory(context)).await;
                ended.map_err(|error| format_error_chain(error.as_ref()))
            }));
            let polled = poll_fn(|context| Poll::Ready(task.as_mut().poll(context))).await;
            drop(not_ready);
            let on_abort = CancelGuard::new(|| {
                // A task that a test has suspended cannot stop in time.
                let could_stop = !cluster.node.context.is_node_stopped() && !cluster.node.spawner.is_frozen();
                if line.is_stop_requested() && could_stop {
                    cluster.node.router.failures.note_abort("role", &spec.name);
                }
            });
            let ended = match polled {
                Poll::Ready(ended) => ended,
                Poll::Pending => tokio::select! {
                    biased;
                    ended = task => ended,
                    why = watch_role_start(&cluster.node, &spec.name, &line, deadline) => Err(why),
                },
            };
            on_abort.disarm();
            let ended = ended.and_then(|ended| ended);
            report_end(&cluster.node, &spec.name, &ended, line.is_stop_requested());
            ended
        })
    }
}

fn report_end(node: &Node, role: &str, ended: &Result<(), String>, is_stop_requested: bool) {
    let failures = &node.router.failures;
    match (ended, is_stop_requested) {
        (Ok(()), true) => {}
        (Ok(()), false) => failures.note("role", role, "returned without being asked to"),
        (Err(why), false) => failures.note("role", role, why),
        (Err(why), true) => {
            failures.note_if_panic("role", role, why);
            failures.note_failed_cleanup("role", role, why);
            node.emit_event(Event::RoleCleanupFailed { role: role.to_owned(), why: why.clone() });
        }
    }
}

/// An error with its causes, as text, because only text can be published to the other nodes.
pub(crate) fn format_error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::RoleError;

    #[derive(Debug, thiserror::Error)]
    #[error("the gate does not open")]
    struct GateStuckError(#[source] std::io::Error);

    #[test]
    fn an_error_is_described_with_its_causes() {
        let error: RoleError = GateStuckError(std::io::Error::other("no power")).into();
        assert_eq!(format_error_chain(error.as_ref()), "the gate does not open: no power");
        assert_eq!(format_error_chain(RoleError::from("plain text").as_ref()), "plain text");
    }
}
