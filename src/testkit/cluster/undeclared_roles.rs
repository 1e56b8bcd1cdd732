//! [`UndeclaredRoles`]: the role specs that `declarative_roles` is yet to replace or remove.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::engine::{Command, Event, Reply, RequestId};

#[derive(Default)]
pub(super) struct UndeclaredRoles {
    /// Soon a member replaces each of these specs with its own, or else all members report the role.
    pub(super) undecided: BTreeSet<String>,
    /// No member declares these roles. They run for five more minutes.
    pub(super) dropped: BTreeSet<String>,
}

impl UndeclaredRoles {
    pub(super) async fn of(nodes: &[Cluster], timeout: Duration) -> Self {
        let mut pending = BTreeSet::new();
        for node in nodes {
            pending.extend(query_roles(node, timeout, |request| Command::PendingRollbacks { request }).await);
        }
        if pending.is_empty() {
            return Self::default();
        }
        // A member that declares the role replaces its spec instead of reporting it.
        let mut dropped = pending.clone();
        for node in nodes {
            dropped = &dropped & &query_roles(node, timeout, |request| Command::Problems { request }).await;
        }
        Self { undecided: &pending - &dropped, dropped }
    }
}

async fn query_roles(node: &Cluster, timeout: Duration, command: fn(RequestId) -> Command) -> BTreeSet<String> {
    let problems = |reply| if let Reply::Problems(problems) = reply { Some(problems) } else { None };
    let mut undeclared = BTreeSet::new();
    // A node that is gone or paused fails another check.
    for problem in node.query_engine(timeout, command, problems).await.unwrap_or_default() {
        if let Event::RolesUndeclared { roles, .. } = problem {
            undeclared.extend(roles);
        }
    }
    undeclared
}
