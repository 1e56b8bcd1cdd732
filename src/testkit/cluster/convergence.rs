//! [`Convergence`]: the wait for a converged state, of simulated or real nodes.

use std::collections::BTreeSet;
use std::future::IntoFuture;
use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::TestCluster;
use super::health::{Health, lacks_instances, unfinished_jobs};
use super::move_forecast::MoveForecast;
use super::node_snapshot::{NodeSnapshot, convergence_blockers};
use super::state::ConvergedState;
use super::state_error::StateError;
use super::wait_limit::{WaitLimit, are_roles_moving};
use crate::cluster::Cluster;
use crate::engine::{Command, Reply, Status};
use crate::roles::Obstacle;
use crate::util::text::Escaped;

/// It covers a failover, the calm before roles move, and a role that has just moved and must wait to move again.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(180);

/// It is no divisor of the usual periods, so the checks do not always meet a periodic write on its way.
const POLL_INTERVAL: Duration = Duration::from_millis(13);

/// An awaitable check that a cluster has converged and that its application is healthy. Created by
/// [`TestCluster::converged_state`] or [`converged_state`].
///
/// Awaiting it returns the [`ConvergedState`] once the nodes see exactly each other and hold equal tables, no role
/// still has to move, and no role has failed recently: for 10 s, or twice the interval between its failures.
/// Rebalancing starts only after [`Balance::CALM`](crate::role::Balance::CALM), even on real nodes. The wait takes no
/// longer than necessary, so first advance time to the point where your task would fail, or a [role that no member
/// declares any more](crate::role#deployments) would stop.
///
/// # Errors
///
/// Fails with [`StateError::Broken`] if role instances are missing, except those that their partition policy prevents,
/// or if a role, server, handler, entity or job has ever panicked. Panics in `tokio::spawn` tasks are not detected. Add
/// [`pedantic`](Self::pedantic) to fail on all other problems too.
///
/// Fails with [`StateError::Unsettled`] if the nodes do not converge within the [timeout](Self::within).
///
/// # Cancel safety
///
/// The wait only observes the nodes, so it is safe to cancel.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Convergence {
    nodes: Vec<Cluster>,
    health: Health,
    limit: WaitLimit,
    strictness: Strictness,
    waits_for_jobs: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Strictness {
    Plain,
    Strict,
    Pedantic,
}

/// Waits until the given nodes have converged: [real nodes](super::LoopbackCluster), or one side of a simulated network
/// partition.
///
/// Pass all nodes that can see each other. See [`Convergence`] for the conditions, options and errors.
pub fn converged_state<'a>(nodes: impl IntoIterator<Item = &'a Cluster>) -> Convergence {
    let nodes: Vec<_> = nodes.into_iter().map(Cluster::clone_non_owning).collect();
    let mut health = Health::default();
    for node in &nodes {
        health.watch(node);
    }
    Convergence::new(nodes, health)
}

impl TestCluster {
    /// Waits until all running, unpaused nodes have converged, and fails if the application is unhealthy. Panics in
    /// processes that have since exited count too.
    ///
    /// See [`Convergence`] for the conditions, options and errors.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{RoleContext, RoleSpec, role::RoleResult, testkit::TestCluster};
    /// # async fn gate(context: RoleContext) -> RoleResult { Ok(context.stopped().await) }
    /// TestCluster::run(1, |cluster| async move {
    ///     let setup = |builder: unisono::Builder| builder.role_kind("gate", gate).role(RoleSpec::new("gate"));
    ///     cluster.start_all(["larry", "gary"], setup).await.unwrap();
    ///
    ///     let state = cluster.converged_state().pedantic().await.unwrap();
    ///     assert_eq!(state.members(), ["gary", "larry"]);
    ///     assert_eq!(state.instances()["gate"], 1);
    /// });
    /// ```
    pub fn converged_state(&self) -> Convergence {
        self.shared.with_state(|stage| {
            let nodes = stage.snapshot_nodes().into_iter().map(|snapshot| snapshot.node).collect();
            Convergence::new(nodes, stage.health.clone())
        })
    }
}

impl Convergence {
    fn new(nodes: Vec<Cluster>, health: Health) -> Self {
        Self {
            nodes,
            health,
            limit: WaitLimit::extensible(DEFAULT_TIMEOUT),
            strictness: Strictness::Plain,
            waits_for_jobs: false,
        }
    }

    /// Makes the check also fail on these problems, which are otherwise only printed to stderr:
    ///
    /// - a server from [`serve`](Cluster::serve) that exceeded its restart limit;
    /// - a job that is dead-lettered, or that no worker can deserialize;
    /// - an entity alarm or outbox delivery whose last attempt failed;
    /// - a role, server or entity that was aborted, and a role that failed while it was stopping.
    ///
    /// With [`declarative_roles`](crate::role#deployments), the check also waits until the role specs that no member
    /// declares are rolled back or removed.
    pub fn strict(mut self) -> Self {
        self.strictness = self.strictness.max(Strictness::Strict);
        self
    }

    /// Enables [`strict`](Self::strict), and makes the check also fail on these problems, which `strict` only prints:
    ///
    /// - a job whose last attempt failed, even if it will be retried;
    /// - a timer whose last tick was dropped without a call to `done`, or that is more than one period plus 10 s
    ///   behind;
    /// - a table that two nodes have opened with different types;
    /// - an entity that failed while it was stopping.
    ///
    /// The check also fails on any error from the [built-in diagnostics](Cluster::doctor), which take about half a
    /// second per node. Later releases may add checks.
    pub fn pedantic(mut self) -> Self {
        self.strictness = Strictness::Pedantic;
        self
    }

    /// Also waits, within the timeout, until no job is due, running, or still waiting in an entity's outbox to be
    /// enqueued. Does not wait for delayed jobs, future retries or paused queues.
    #[doc(alias = "drain")]
    pub fn wait_for_jobs(mut self) -> Self {
        self.waits_for_jobs = true;
        self
    }

    /// Tolerates missing instances of the named role, entity type or queue if too few nodes can host it. Its panics and
    /// errors still fail the check.
    pub fn allow_shortfall(mut self, name: impl Into<String>) -> Self {
        self.health.allowed_shortfalls.insert(name.into());
        self
    }

    /// Tolerates panics, errors and missing instances of the named role, server, handler, entity type or queue, and
    /// mismatched types of the named table.
    #[doc(alias = "expect_failure")]
    pub fn allow_failure(mut self, name: impl Into<String>) -> Self {
        self.health.allowed.insert(name.into());
        self
    }

    /// Sets the timeout of the wait. Default: three minutes, extended to at most an hour while roles keep moving.
    pub fn within(mut self, timeout: Duration) -> Self {
        self.limit = WaitLimit::fixed(timeout);
        self
    }

    async fn wait(mut self) -> Result<ConvergedState, StateError> {
        let began = Instant::now();
        let mut forecast = MoveForecast::default();
        loop {
            // Let the latest actions of the test reach the nodes first.
            sleep(POLL_INTERVAL).await;
            match self.check(&mut forecast).await {
                Err(StateError::Unsettled { .. }) if began.elapsed() < self.limit.timeout() => {}
                Err(StateError::Unsettled { .. }) if self.has_progress().await && self.limit.extend() => {}
                result => return result,
            }
        }
    }

    async fn has_progress(&self) -> bool {
        self.nodes.iter().any(|node| are_roles_moving(node, &self.health)) || !self.pending_rollbacks().await.is_empty()
    }

    async fn check(&self, forecast: &mut MoveForecast) -> Result<ConvergedState, StateError> {
        let before = self.settled_nodes()?;
        let NodeSnapshot { node, status, .. } = &before[0];
        let rollbacks = self.pending_rollbacks().await;
        if !rollbacks.is_empty() {
            return Err(self.unsettled(rollbacks));
        }
        let problems = self.health.missing_instances(status);
        if !problems.is_empty() {
            let is_passing = awaits_unready_node(node, status).await;
            return Err(if is_passing { self.unsettled(problems) } else { StateError::Broken { problems } });
        }
        forecast.refresh(&before[0]).await.map_err(|why| self.unsettled(vec![why.to_string()]))?;
        let is_placed_by_hash = forecast.is_placed_by_hash();
        let mut moving: Vec<_> = status.roles.iter().filter(|it| !it.is_settled()).map(|it| &it.spec.name).collect();
        if moving.is_empty() {
            let moves = forecast.moves().await.map_err(|why| self.unsettled(vec![why.to_string()]))?;
            moving.extend(moves.iter().map(|planned| &planned.role));
        }
        let mut lags = self.health.recent_errors();
        for role in moving {
            lags.push(format!("the role {role:?} is yet to move"));
        }
        if self.waits_for_jobs {
            lags.extend(self.nodes.iter().flat_map(unfinished_jobs).collect::<BTreeSet<_>>());
        }
        if is_placed_by_hash {
            lags.extend(self.health.exclusions(status));
        }
        if !lags.is_empty() {
            return Err(self.unsettled(lags));
        }
        let state = ConvergedState::capture(&before, is_placed_by_hash);
        // Real nodes have gone on meanwhile.
        let after = self.settled_nodes()?;
        if after[0].digest != before[0].digest || after[0].status != *status {
            return Err(self.unsettled(vec!["the nodes keep writing".to_owned()]));
        }
        self.check_application().await?;
        Ok(state)
    }

    #[expect(clippy::print_stderr, reason = "the output of the test")]
    async fn check_application(&self) -> Result<(), StateError> {
        let mut problems = self.health.strict_problems(&self.nodes);
        let (option, printed) = match self.strictness {
            Strictness::Plain => ("strict", std::mem::take(&mut problems)),
            Strictness::Strict => ("pedantic", self.health.pedantic_problems(&self.nodes)),
            Strictness::Pedantic => {
                problems.extend(self.health.pedantic_problems(&self.nodes));
                problems.extend(self.health.doctor_errors(&self.nodes).await);
                ("", Vec::new())
            }
        };
        for problem in printed {
            eprintln!("unisono: the cluster has converged, but `.{option}()` would fail: {}", Escaped(problem));
        }
        if problems.is_empty() { Ok(()) } else { Err(StateError::Broken { problems }) }
    }

    async fn pending_rollbacks(&self) -> Vec<String> {
        if self.strictness == Strictness::Plain {
            return Vec::new();
        }
        for node in &self.nodes {
            let problems = |reply| if let Reply::Problems(problems) = reply { Some(problems) } else { None };
            let command = |request| Command::PendingRollbacks { request };
            // A node that is gone or paused fails another check.
            let pending = node.query_engine(self.limit.timeout(), command, problems).await.unwrap_or_default();
            if !pending.is_empty() {
                return pending.iter().map(ToString::to_string).collect();
            }
        }
        Vec::new()
    }

    fn settled_nodes(&self) -> Result<Vec<NodeSnapshot>, StateError> {
        let nodes: Vec<_> = self.nodes.iter().map(NodeSnapshot::of).collect();
        let problems = self.health.panics();
        if !problems.is_empty() {
            return Err(StateError::Broken { problems });
        }
        let lags = if nodes.is_empty() { vec!["no node runs".to_owned()] } else { convergence_blockers(&nodes) };
        if lags.is_empty() { Ok(nodes) } else { Err(self.unsettled([lags, self.health.recent_errors()].concat())) }
    }

    fn unsettled(&self, lags: Vec<String>) -> StateError {
        StateError::Unsettled { within: self.limit.timeout(), lags }
    }
}

/// A node that was Down too often takes no roles for a while.
async fn awaits_unready_node(node: &Cluster, status: &Status) -> bool {
    for role in status.roles.iter().filter(|role| lacks_instances(role)) {
        let Ok(explanation) = node.explain(&role.spec.name).await else { continue };
        if explanation.candidates.iter().any(|candidate| candidate.obstacle == Some(Obstacle::Unready)) {
            return true;
        }
    }
    false
}

impl IntoFuture for Convergence {
    type Output = Result<ConvergedState, StateError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.wait())
    }
}
