//! [`Convergence`]: the wait for a converged state, of simulated or real nodes.

use std::collections::BTreeSet;
use std::future::IntoFuture;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::TestCluster;
use super::health::{Health, lacks_instances, unfinished_jobs};
use super::move_forecast::MoveForecast;
use super::node_snapshot::{NodeSnapshot, convergence_blockers};
use super::problem::{Problem, ProblemKind};
use super::shared_simulation::SharedSimulation;
use super::state::ConvergedState;
use super::state_error::StateError;
use super::undeclared_roles::UndeclaredRoles;
use super::wait_limit::{WaitLimit, are_roles_moving};
use crate::cluster::Cluster;
use crate::engine::Status;
use crate::roles::Obstacle;

/// It covers a failover, the calm before roles move, and a role that has just moved and must wait to move again.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(180);

/// It is no divisor of the usual periods, so the checks do not always meet a periodic write on its way.
const POLL_INTERVAL: Duration = Duration::from_millis(13);

/// A retry can take minutes, and each check for it reads all waiting jobs.
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(251);

const MAX_LAG_DURING_RECOVERY: Duration = Duration::from_secs(1);

/// An awaitable check that a cluster has converged and that its application is healthy. Created by
/// [`TestCluster::converged_state`] or [`converged_state`].
///
/// Awaiting it returns the [`ConvergedState`] once the nodes see exactly each other and hold equal tables, and no role
/// still has to move or to be [rolled back](crate::role#deployments). Rebalancing starts only after
/// [`Balance::CALM`](crate::role::Balance::CALM), even on real nodes. The wait takes no longer than necessary, so first
/// advance time to the point where your task would fail.
///
/// The check also waits for the application to recover:
///
/// - A job, entity alarm or outbox delivery whose last attempt failed must succeed in a retry.
/// - A timer must finish a tick that was dropped without `done`, and be at most one period plus 10 s behind.
/// - A role or server that returned an error must then run for 10 s. After repeated errors, it must run for twice the
///   interval between the last two, up to 15 minutes.
///
/// # Errors
///
/// Fails with [`StateError::Broken`] if the application does not recover within the [timeout](Self::within), or if:
///
/// - a role, server, handler, entity, job, table index or watch has ever panicked, or, in a [`TestCluster`], a task
///   from `tokio::spawn`, even if it has caught the panic;
/// - role instances are missing, except those that their partition policy prevents;
/// - a role still runs although no member declares it any more;
/// - a queue has due jobs and no worker, or a job is dead-lettered or fails to deserialize;
/// - a server from [`serve`](Cluster::serve) has exceeded its restart limit;
/// - a role, server or entity was aborted, or a role or entity failed while it was stopping;
/// - two nodes have opened a table with different types;
/// - the [doctor](Cluster::doctor) reports an error, other than a lost majority or a wait for absent nodes. On real
///   nodes, the doctor takes about half a second.
///
/// Each problem names the option that accepts it. Later releases may add checks. The tutorial lists
/// [what the check cannot see](TestCluster#faults-that-the-check-cannot-see).
///
/// Fails with [`StateError::Unsettled`] if the nodes do not converge within the timeout.
///
/// # Cancel safety
///
/// The wait only observes the nodes, so it is safe to cancel.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Convergence {
    nodes: Vec<Cluster>,
    /// If set, the wait is for the nodes that run in it: a node may start or exit meanwhile.
    simulation: Option<Arc<SharedSimulation>>,
    health: Health,
    limit: WaitLimit,
    waits_for_jobs: bool,
}

/// Why one check has returned no state.
enum CheckError {
    Lagging(Vec<String>),
    /// The nodes have converged, and these problems may still go away.
    Recovering(Vec<Problem>),
    Broken(Vec<Problem>),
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
    ///     let state = cluster.converged_state().await.unwrap();
    ///     assert_eq!(state.members(), ["gary", "larry"]);
    ///     assert_eq!(state.instances()["gate"], 1);
    /// });
    /// ```
    pub fn converged_state(&self) -> Convergence {
        Convergence { simulation: Some(Arc::clone(&self.shared)), ..Convergence::new(Vec::new(), Health::default()) }
    }

    /// Awaits [`converged_state`](Self::converged_state) without options, and panics if it fails.
    ///
    /// To accept a failure, use `converged_state` with [`allow_failure`](Convergence::allow_failure) or
    /// [`allow_shortfall`](Convergence::allow_shortfall). To wait without checking the application, or during a
    /// partition, use [`settle`](Self::settle).
    ///
    /// # Panics
    ///
    /// Panics if the application is unhealthy, or if the nodes do not converge in time. In the second case, the message
    /// contains the [`Differences`](super::Differences).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only observes the nodes.
    #[track_caller]
    pub fn assert_converged(&self) -> impl Future<Output = ()> + '_ {
        let caller = std::panic::Location::caller();
        async move {
            let Err(error) = self.converged_state().await else { return };
            let mut lines = vec![format!("{caller}: seed {}: {error}", self.seed())];
            if matches!(error, StateError::Unsettled { .. }) {
                lines.extend(self.describe_differences());
            }
            panic!("{}\nto add an option, replace `assert_converged()` with `converged_state()`", lines.join("\n"));
        }
    }
}

impl Convergence {
    fn new(nodes: Vec<Cluster>, health: Health) -> Self {
        Self { nodes, simulation: None, health, limit: WaitLimit::extensible(DEFAULT_TIMEOUT), waits_for_jobs: false }
    }

    /// Also waits, within the timeout, until no job is due, running, or still waiting in an entity's outbox to be
    /// enqueued. Does not wait for delayed jobs or paused queues.
    #[doc(alias = "drain")]
    pub fn wait_for_jobs(mut self) -> Self {
        self.waits_for_jobs = true;
        self
    }

    /// Tolerates missing instances of the named role, entity type or queue if too few nodes can host it, and a queue
    /// without a worker. Its panics and errors still fail the check.
    pub fn allow_shortfall(mut self, name: impl Into<String>) -> Self {
        self.health.allowed_shortfalls.insert(name.into());
        self
    }

    /// Tolerates the panics, errors and missing instances of the named role, server, handler, entity type, queue or
    /// table, and does not wait for it to recover.
    ///
    /// For an error of the doctor, pass the name of its [check](crate::doctor::Check), such as `undecodable_messages`.
    /// For panics in spawned tasks, pass `tokio::spawn`.
    #[doc(alias = "expect_failure")]
    pub fn allow_failure(mut self, name: impl Into<String>) -> Self {
        self.health.allowed.insert(name.into());
        self
    }

    /// Sets the timeout of the wait. Default: three minutes, extended to at most an hour while roles keep moving, or
    /// while the application is recovering and has not failed again.
    pub fn within(mut self, timeout: Duration) -> Self {
        self.limit = WaitLimit::fixed(timeout);
        self
    }

    async fn wait(mut self) -> Result<ConvergedState, StateError> {
        let began = Instant::now();
        let mut forecast = MoveForecast::default();
        let mut first_failures = None;
        let mut last_converged = began;
        let mut interval = POLL_INTERVAL;
        loop {
            // Let the latest actions of the test reach the nodes first.
            sleep(interval).await;
            self.follow_simulation();
            let error = match self.check(&mut forecast).await {
                Ok(state) => return Ok(state),
                Err(error) => error,
            };
            let is_late = began.elapsed() >= self.limit.timeout();
            match error {
                CheckError::Broken(problems) => return Err(broken(&problems)),
                CheckError::Lagging(lags) => {
                    interval = POLL_INTERVAL;
                    // A write that is on its way at the timeout does not end the wait for a recovery.
                    let is_brief = first_failures.is_some() && last_converged.elapsed() < MAX_LAG_DURING_RECOVERY;
                    if is_late && !is_brief && !(self.are_roles_moving() && self.limit.extend()) {
                        return Err(StateError::Unsettled { within: self.limit.timeout(), lags });
                    }
                }
                CheckError::Recovering(problems) => {
                    interval = RECOVERY_POLL_INTERVAL;
                    last_converged = Instant::now();
                    let first = first_failures.get_or_insert_with(|| problems.clone());
                    let has_not_failed_again =
                        |it: &Problem| matches!(it.kind, ProblemKind::Retried { .. }) && first.contains(it);
                    if is_late && !(problems.iter().all(has_not_failed_again) && self.limit.extend()) {
                        return Err(broken(&problems));
                    }
                }
            }
        }
    }

    fn follow_simulation(&mut self) {
        let Some(simulation) = &self.simulation else { return };
        simulation.with_state(|stage| {
            self.nodes = stage.snapshot_nodes().into_iter().map(|snapshot| snapshot.node).collect();
            self.health.watch_same_nodes_as(&stage.health);
        });
    }

    fn are_roles_moving(&self) -> bool {
        self.nodes.iter().any(|node| are_roles_moving(node, &self.health))
    }

    async fn check(&self, forecast: &mut MoveForecast) -> Result<ConvergedState, CheckError> {
        let before = self.settled_nodes()?;
        self.check_placement(&before[0], forecast).await?;
        fail_on(self.health.missing_workers(&self.nodes))?;
        if self.waits_for_jobs {
            self.wait_for(self.nodes.iter().flat_map(unfinished_jobs).collect::<BTreeSet<_>>())?;
        }
        let mut problems = self.health.permanent_failures(&self.nodes);
        let pending = self.health.pending_failures(&self.nodes);
        if problems.is_empty() && !pending.is_empty() {
            return Err(CheckError::Recovering(pending));
        }
        let state = ConvergedState::capture(&before, forecast.is_placed_by_hash());
        // Real nodes have gone on meanwhile.
        let after = self.settled_nodes()?;
        if after[0].digest != before[0].digest || after[0].status != before[0].status {
            self.wait_for(["the nodes keep writing".to_owned()])?;
        }
        problems.extend(self.health.doctor_errors(&self.nodes).await);
        fail_on(problems)?;
        Ok(state)
    }

    async fn check_placement(&self, settled: &NodeSnapshot, forecast: &mut MoveForecast) -> Result<(), CheckError> {
        let NodeSnapshot { node, status, .. } = settled;
        // Each node hashes all specs for this. The wait for a rebalancing takes hundreds of checks, and goes on anyway.
        if !forecast.still_has_moves(settled) {
            let UndeclaredRoles { undecided, dropped } = UndeclaredRoles::of(&self.nodes, self.limit.timeout()).await;
            self.wait_for(undecided.iter().map(|role| format!("no member declares the spec of the role {role:?}")))?;
            fail_on(self.health.dropped_roles(&dropped))?;
        }
        let gaps = self.health.missing_instances(status);
        if !gaps.is_empty() && awaits_unready_node(node, status).await {
            self.wait_for(gaps.iter().map(Problem::to_string))?;
        }
        fail_on(gaps)?;
        forecast.refresh(settled).await.map_err(|why| CheckError::Lagging(vec![why.to_string()]))?;
        let is_placed_by_hash = forecast.is_placed_by_hash();
        let mut moving: Vec<_> = status.roles.iter().filter(|it| !it.is_settled()).map(|it| &it.spec.name).collect();
        if moving.is_empty() {
            let moves = forecast.moves().await.map_err(|why| CheckError::Lagging(vec![why.to_string()]))?;
            moving.extend(moves.iter().map(|planned| &planned.role));
        }
        let mut lags: Vec<_> = moving.iter().map(|role| format!("the role {role:?} is yet to move")).collect();
        if is_placed_by_hash {
            lags.extend(self.health.exclusions(status).iter().map(Problem::to_string));
        }
        self.wait_for(lags)
    }

    fn settled_nodes(&self) -> Result<Vec<NodeSnapshot>, CheckError> {
        let nodes: Vec<_> = self.nodes.iter().map(NodeSnapshot::of).collect();
        fail_on(self.health.panics(&self.nodes))?;
        self.wait_for(if nodes.is_empty() { vec!["no node runs".to_owned()] } else { convergence_blockers(&nodes) })?;
        Ok(nodes)
    }

    /// Delays the result unless `lags` is empty. Adds the recent errors, which may be their cause.
    fn wait_for(&self, lags: impl IntoIterator<Item = String>) -> Result<(), CheckError> {
        let mut lags = Vec::from_iter(lags);
        if lags.is_empty() {
            return Ok(());
        }
        lags.extend(self.health.recent_errors().iter().map(Problem::to_string));
        Err(CheckError::Lagging(lags))
    }
}

fn fail_on(problems: Vec<Problem>) -> Result<(), CheckError> {
    if problems.is_empty() { Ok(()) } else { Err(CheckError::Broken(problems)) }
}

fn broken(problems: &[Problem]) -> StateError {
    StateError::Broken { problems: problems.iter().map(Problem::to_string).collect() }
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
