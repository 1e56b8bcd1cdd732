//! Why a call to a node failed. The errors of settings, tables and roles are defined beside those.

use std::time::Duration;

use crate::cluster::node::Aborted;
use crate::configuration::ConfigError;
use crate::driver::Ended;
use crate::engine::{Denial, Unsaved};

/// The error returned by administrative methods such as [`Cluster::forget`](crate::Cluster::forget). The operation had
/// no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OperateError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node rejected the operation in the cluster's current state.
    #[error(transparent)]
    Denied(Denial),
    /// The node's event loop did not respond in time.
    #[error("this node did not respond in time; check the load on this host, and try again")]
    NoAnswer,
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// The error returned when [`Cluster::leave`](crate::Cluster::leave) could not shut down gracefully. The node has left
/// the cluster regardless.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// Some rows reached no member that stays, although there are such members, live or possibly beyond a partition.
    #[error(
        "the node left the cluster, but no other member is known to hold {rows}; write the rows again on another node"
    )]
    Unsaved {
        /// The rows that no other member is known to hold.
        rows: Unsaved,
    },
    /// Tasks were aborted, because they did not stop within their shutdown grace period, or before the deadline of
    /// [`Cluster::leave_within`](crate::Cluster::leave_within). Their remaining work was not done.
    #[error(
        "the node left the cluster, but aborted {}{}; raise `stop_grace`, or make the tasks check for shutdown more \
         often",
        format_truncated_list(tasks),
        format_unsaved_rows(rows)
    )]
    Aborted {
        /// The aborted tasks: servers first, then roles.
        tasks: Vec<Aborted>,
        /// The rows that no other member is known to hold, as in [`LeaveError::Unsaved`]; usually none.
        rows: Unsaved,
    },
    /// The node's own thread was stuck, so the node was stopped. Its most recent writes may be lost.
    #[error(
        "the node did not respond within {after:?} and was stopped; check its most recent writes, which may be lost"
    )]
    NoAnswer {
        /// How long the call waited.
        after: Duration,
    },
    /// The node had stopped without a graceful shutdown.
    #[error("this node has stopped or is shutting down: {0}; no action is needed")]
    Gone(Ended),
    /// The node's last changes could not be written to its data directory. This error also has all that
    /// [`LeaveError::Unsaved`] and [`LeaveError::Aborted`] would have had.
    #[error(
        "the node left the cluster, but its last changes were not written to the data directory: \
         {why}{}{}; check the disk",
        format_unsaved_rows(rows),
        format_aborted_tasks(tasks)
    )]
    #[non_exhaustive]
    Storage {
        /// The operating system's error message.
        why: String,
        /// The aborted tasks, as in [`LeaveError::Aborted`].
        tasks: Vec<Aborted>,
        /// The rows that neither the disk nor another member is known to hold.
        rows: Unsaved,
    },
}

impl LeaveError {
    /// Returns the tasks that were aborted. Only [`LeaveError::Aborted`] and [`LeaveError::Storage`] have any.
    pub fn aborted(&self) -> &[Aborted] {
        if let Self::Aborted { tasks, .. } | Self::Storage { tasks, .. } = self { tasks } else { &[] }
    }

    /// Returns the rows that no other member is known to hold, or `None` for [`LeaveError::NoAnswer`] and
    /// [`LeaveError::Gone`].
    pub fn unsaved(&self) -> Option<&Unsaved> {
        match self {
            Self::Aborted { rows, .. } | Self::Unsaved { rows } | Self::Storage { rows, .. } => Some(rows),
            Self::NoAnswer { .. } | Self::Gone(_) => None,
        }
    }
}

/// Joins the first few items, and says how many more there are.
pub(super) fn format_truncated_list(items: &[impl ToString]) -> String {
    const MAX_LISTED_ITEMS: usize = 5;
    let shown = items.iter().take(MAX_LISTED_ITEMS).map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match items.len().checked_sub(MAX_LISTED_ITEMS) {
        Some(more @ 1..) => format!("{shown} and {more} more"),
        _ => shown,
    }
}

fn format_aborted_tasks(tasks: &[Aborted]) -> String {
    if tasks.is_empty() { String::new() } else { format!("; it aborted {}", format_truncated_list(tasks)) }
}

fn format_unsaved_rows(rows: &Unsaved) -> String {
    if rows.is_empty() { String::new() } else { format!("; no other member is known to hold {rows}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_the_cause_and_stay_short() {
        let names = (0..7).map(|row| format!("vehicles/{row}")).collect();
        let error = LeaveError::Unsaved { rows: Unsaved { rows: 100_000, names } };
        assert!(error.to_string().contains("hold 100000 rows (vehicles/0, "), "{error}");
        assert!(error.to_string().contains(", vehicles/4, …);"), "{error}");
        assert_eq!(format_truncated_list(&["one"]), "one");
        let after = Duration::from_secs(60);
        let tasks = vec![
            Aborted::Server { table: "visits".into(), after },
            Aborted::Role { role: "report".into(), after: Duration::from_secs(7) },
        ];
        let rows = Unsaved { rows: 1, names: vec!["vehicles/1".into()] };
        let error = LeaveError::Aborted { tasks: tasks.clone(), rows: rows.clone() };
        assert_eq!((error.aborted(), error.unsaved()), (&tasks[..], Some(&rows)));
        let said = "aborted the server of table \"visits\" after 60s, role \"report\" after 7s; no other member is known to hold 1 row \
                    (vehicles/1)";
        assert!(error.to_string().contains(said), "{error}");
    }
}
