//! [`Convergence`]: the wait for a converged state, of simulated or real nodes.

use std::future::IntoFuture;
use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::TestCluster;
use super::health::Health;
use super::node_snapshot::{NodeSnapshot, convergence_blockers};
use super::state::ConvergedState;
use super::state_error::StateError;
use crate::cluster::Cluster;
use crate::roles::{Balance, WhatIf};

/// It covers a failover, the calm before roles move, and a role that has just moved and must wait to move again.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(180);

/// It is no divisor of the usual periods, so the checks do not always meet a periodic write on its way.
const POLL_INTERVAL: Duration = Duration::from_millis(13);

/// A wait for the [`ConvergedState`]; from [`TestCluster::converged_state`] or [`converged_state`].
///
/// Awaiting it returns when the nodes see exactly each other and hold equal tables, no role is left to move, and no
/// role has failed for 10 s. Roles move only after [`Balance::CALM`], also on real nodes.
///
/// It fails with [`StateError::Broken`] if instances are missing, except those that their partition policy holds back.
/// It also does if a role, server, handler, entity or job has ever panicked. It does not see tasks of `tokio::spawn`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Convergence {
    nodes: Vec<Cluster>,
    health: Health,
    timeout: Duration,
}

/// Waits for the converged state of these nodes: [real ones](super::LoopbackCluster), or one side of a simulated split.
/// They must be all the nodes that see each other. See [`Convergence`].
pub fn converged_state<'a>(nodes: impl IntoIterator<Item = &'a Cluster>) -> Convergence {
    let nodes: Vec<_> = nodes.into_iter().map(Cluster::clone_non_owning).collect();
    let mut health = Health::default();
    for node in &nodes {
        health.watch(node);
    }
    Convergence { nodes, health, timeout: DEFAULT_TIMEOUT }
}

impl TestCluster {
    /// Waits for the converged state of all nodes that run and are not paused, and fails if the application is broken.
    /// Panics in processes that have ended count too. See [`Convergence`].
    pub fn converged_state(&self) -> Convergence {
        self.shared.with_state(|stage| Convergence {
            nodes: stage.snapshot_nodes().into_iter().map(|snapshot| snapshot.node).collect(),
            health: stage.health.clone(),
            timeout: DEFAULT_TIMEOUT,
        })
    }
}

impl Convergence {
    /// Accepts the panics, errors and missing instances of the role, server, handler, entity type or queue with this name.
    #[doc(alias = "expect_failure")]
    pub fn allow_failure(mut self, name: impl Into<String>) -> Self {
        self.health.allowed.insert(name.into());
        self
    }

    /// Sets the timeout. Default: three minutes.
    pub fn within(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    async fn wait(self) -> Result<ConvergedState, StateError> {
        let began = Instant::now();
        loop {
            // Let the latest actions of the test reach the nodes first.
            sleep(POLL_INTERVAL).await;
            match self.check().await {
                Err(StateError::Unsettled { .. }) if began.elapsed() < self.timeout => {}
                result => return result,
            }
        }
    }

    async fn check(&self) -> Result<ConvergedState, StateError> {
        let before = self.settled_nodes()?;
        let NodeSnapshot { node, status, .. } = &before[0];
        let moves = node.what_if(WhatIf::new()).await.map_err(|why| self.unsettled(vec![why.to_string()]))?;
        if !moves.is_empty() {
            return Err(
                self.unsettled(moves.iter().map(|it| format!("the role {:?} is yet to move", it.role)).collect())
            );
        }
        let is_placed_by_hash = match status.roles.first() {
            Some(role) => node.explain(&role.spec.name).await.is_ok_and(|it| it.balance == Balance::Rendezvous),
            None => false,
        };
        let state = ConvergedState::capture(&before, is_placed_by_hash);
        // Real nodes have gone on meanwhile.
        let after = self.settled_nodes()?;
        if after[0].digest != before[0].digest || after[0].status != *status {
            return Err(self.unsettled(vec!["the nodes keep writing".to_owned()]));
        }
        Ok(state)
    }

    fn settled_nodes(&self) -> Result<Vec<NodeSnapshot>, StateError> {
        let nodes: Vec<_> = self.nodes.iter().map(NodeSnapshot::of).collect();
        let Some(first) = nodes.first() else { return Err(self.unsettled(vec!["no node runs".to_owned()])) };
        let mut lags = convergence_blockers(&nodes);
        let mut problems = self.health.panics();
        if lags.is_empty() {
            problems.extend(self.health.missing_instances(&first.status));
            let moving = first.status.roles.iter().filter(|role| !role.is_settled());
            lags.extend(moving.map(|role| format!("the role {:?} moves", role.spec.name)));
        }
        if !problems.is_empty() {
            return Err(StateError::Broken { problems });
        }
        lags.extend(self.health.recent_errors());
        if lags.is_empty() { Ok(nodes) } else { Err(self.unsettled(lags)) }
    }

    fn unsettled(&self, lags: Vec<String>) -> StateError {
        StateError::Unsettled { within: self.timeout, lags }
    }
}

impl IntoFuture for Convergence {
    type Output = Result<ConvergedState, StateError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.wait())
    }
}
