//! Why roles run where they run, and which changes would move them.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use crate::driver::Ended;
use crate::driver::clock::is_tokio_clock_paused;
use crate::engine::{Command, Reply};
use crate::roles::{self, Explanation, Move, WhatIf, WhatIfError};

/// Why [`Cluster::explain`] returned no explanation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExplainError {
    /// No role has that name, as far as this node knows.
    #[error("no role {role:?} is declared, as far as this node knows; `Cluster::roles` lists the declared roles")]
    NoSuchRole {
        /// The name.
        role: String,
    },
    /// The node does not run any more.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

impl Cluster {
    /// Explains why a role runs where it runs.
    ///
    /// The explanation has every member, with the reasons for and against it, and the view and the claims on which the
    /// decision is based. Print it with `{}` for a table. It is the record of the decision itself: all members whose
    /// explanations have the same fingerprint decide the same.
    ///
    /// # Errors
    ///
    /// [`ExplainError::NoSuchRole`], [`ExplainError::Gone`]. Cancel safe.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use unisono::{Cluster, RoleContext, RoleSpec, role::{Obstacle, PlacementReason}};
    ///
    /// let gate = |context: RoleContext| async move {
    ///     context.stopped().await;
    ///     Ok(())
    /// };
    /// let cluster = Cluster::builder()
    ///     .name("doc-explain")
    ///     .port(0)
    ///     .role_kind("gate", gate)
    ///     .role(RoleSpec::new("gate-1").kind("gate"))
    ///     .role(RoleSpec::new("barrier").kind("gate").only_on("drive", "in"))
    ///     .start()
    ///     .await?;
    /// cluster.wait_ready(Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    ///
    /// let gate = cluster.explain("gate-1").await?;
    /// assert_eq!(gate.candidates[0].placement, Some(PlacementReason::Incumbent));
    /// let barrier = cluster.explain("barrier").await?;
    /// assert_eq!((barrier.wanted, barrier.assigned), (0, 0));
    /// assert!(matches!(barrier.candidates[0].obstacle, Some(Obstacle::Label { .. })));
    /// println!("{barrier}");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn explain(&self, role: &str) -> Result<Explanation, ExplainError> {
        let role = role.to_owned();
        let name = role.clone();
        let explained = |reply| if let Reply::Explained(explained) = reply { Some(explained) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::Explain { request, role }, explained).await;
        let found = asked.map_err(|_| ExplainError::Gone(self.node.context.node_end_reason()))?;
        found.map(|explanation| *explanation).ok_or(ExplainError::NoSuchRole { role: name })
    }

    /// The moves that a change would cause, by the rules that place roles: every instance that would end up on another
    /// node than the one it is assigned to now. Nothing is changed.
    ///
    /// The result is exact if nothing else happens meanwhile. It assumes that nodes that gave a role up stay excluded,
    /// that roles that moved recently may move again, and that the cluster is calm. So the later moves of
    /// [`Balance::Even`](crate::role::Balance::Even) are included.
    ///
    /// The moves are computed on a blocking thread of the caller's runtime, for one caller at a time. So a large plan
    /// does not delay the node.
    ///
    /// # Errors
    ///
    /// [`WhatIfError`]. Cancel safe.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    /// use unisono::{Cluster, RoleContext, RoleSpec, role::{NewNode, WhatIf}};
    ///
    /// let gate = |context: RoleContext| async move {
    ///     context.stopped().await;
    ///     Ok(())
    /// };
    /// let mut builder = Cluster::builder().name("doc-what-if").port(0).role_kind("gate", gate);
    /// for number in 1..=4 {
    ///     builder = builder.role(RoleSpec::new(format!("gate-{number}")).kind("gate"));
    /// }
    /// let cluster = builder.start().await?;
    /// cluster.wait_ready(Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    ///
    /// let moves = cluster.what_if(WhatIf::new().with_node(NewNode::new("gary".parse()?, ["gate"]))).await?;
    /// assert_eq!(moves.len(), 2, "of four gates two go over, once it is calm");
    /// assert_eq!(moves[0].from.as_ref(), Some(cluster.node()));
    /// # Ok(())
    /// # }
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
    tokio::task::spawn_blocking(predict).await.unwrap_or(Err(WhatIfError::Gone))
}
