//! Why roles run where they run, and which changes would move them.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use crate::driver::Ended;
use crate::driver::clock::is_tokio_clock_paused;
use crate::engine::{Command, Reply};
use crate::roles::{self, Explanation, Move, WhatIf, WhatIfError};
use crate::util::tasks::spawn_blocking;

/// The error returned by [`Cluster::explain`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExplainError {
    /// This node knows no role with the requested name.
    #[error("no role {role:?} is declared, as far as this node knows; `Cluster::roles` lists the declared roles")]
    NoSuchRole {
        /// The requested role name.
        role: String,
    },
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// # Explaining role placement
impl Cluster {
    /// Explains why a role is placed on its current nodes.
    ///
    /// The explanation lists every member with the reasons for and against placing the role there. It also has the view
    /// and the members' claims (their reported role instances) on which the decision is based. `Display` prints it as a
    /// table. The explanation records the actual placement decision: members whose explanations have the same
    /// fingerprint made the same decision.
    ///
    /// # Errors
    ///
    /// Returns [`ExplainError::NoSuchRole`] if the role is unknown, or [`ExplainError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec, role::{Obstacle, PlacementReason}};
    ///
    /// let cluster = builder
    ///     .role_kind("gate", |context: RoleContext| async move { Ok(context.stopped().await) })
    ///     .role(RoleSpec::new("gate-1").kind("gate"))
    ///     .role(RoleSpec::new("barrier").kind("gate").only_on("drive", "in"))
    ///     .start()
    ///     .await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    ///
    /// let gate = cluster.explain("gate-1").await?;
    /// assert_eq!(gate.candidates[0].placement, Some(PlacementReason::Incumbent));
    /// let barrier = cluster.explain("barrier").await?;
    /// assert_eq!((barrier.wanted, barrier.assigned), (0, 0));
    /// assert!(matches!(barrier.candidates[0].obstacle, Some(Obstacle::Label { .. })));
    /// println!("{barrier}");
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn explain(&self, role: &str) -> Result<Explanation, ExplainError> {
        let role = role.to_owned();
        let name = role.clone();
        let explained = |reply| if let Reply::Explained(explained) = reply { Some(explained) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::Explain { request, role }, explained).await;
        let found = asked.map_err(|_| ExplainError::Gone(self.node.context.node_end_reason()))?;
        found.map(|explanation| *explanation).ok_or(ExplainError::NoSuchRole { role: name })
    }

    /// Predicts which role instances a change, such as adding a node, would move to another node. Changes nothing.
    ///
    /// The prediction is exact if nothing else changes meanwhile. It assumes that nodes excluded from a role after
    /// repeated failures stay excluded, that recently moved roles may move again, and that membership has been stable
    /// long enough for rebalancing. So it includes the delayed moves of [`Balance::Even`](crate::role::Balance::Even).
    ///
    /// The moves are computed on a blocking thread of the caller's runtime, for one caller at a time. So a large
    /// prediction does not delay the node.
    ///
    /// # Errors
    ///
    /// Returns a [`WhatIfError`] if the change is invalid, for example because it names an unknown node or role, or if
    /// this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::{RoleContext, RoleSpec, role::{NewNode, WhatIf}};
    ///
    /// let gate = |context: RoleContext| async move { Ok(context.stopped().await) };
    /// let mut builder = builder.role_kind("gate", gate);
    /// for number in 1..=4 {
    ///     builder = builder.role(RoleSpec::new(format!("gate-{number}")).kind("gate"));
    /// }
    /// let cluster = builder.start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    ///
    /// let moves = cluster.what_if(WhatIf::new().with_node(NewNode::new("gary".parse()?, ["gate"]))).await?;
    /// assert_eq!(moves.len(), 2); // two of the four gates would move to gary
    /// assert_eq!(moves[0].from.as_ref(), Some(cluster.node()));
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "dry_run")]
    pub async fn what_if(&self, change: WhatIf) -> Result<Vec<Move>, WhatIfError> {
        change.check_change_count()?;
        let turn = Arc::clone(&self.node.what_if_lock).lock_owned().await;
        let input = self.placement_input().await?;
        run_prediction(move || {
            let _turn = turn;
            roles::predict_role_moves(input, &change)
        })
        .await
    }

    pub(crate) async fn placement_input(&self) -> Result<roles::OwnedPlacementInput, WhatIfError> {
        let input = |reply| if let Reply::PlacementInput(input) = reply { Some(*input) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::WhatIf { request }, input).await;
        asked.map_err(|_| WhatIfError::Gone)
    }
}

pub(crate) async fn run_prediction(
    predict: impl FnOnce() -> Result<Vec<Move>, WhatIfError> + Send + 'static,
) -> Result<Vec<Move>, WhatIfError> {
    if is_tokio_clock_paused() {
        // With another thread, a simulated run could not be repeated.
        return predict();
    }
    spawn_blocking(predict).await.unwrap_or(Err(WhatIfError::Gone))
}
