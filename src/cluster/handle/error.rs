//! Why a call to a node failed. The errors of settings, tables and roles are defined beside those.

use std::time::Duration;

use crate::cluster::node::Aborted;
use crate::configuration::ConfigError;
use crate::driver::Ended;
use crate::engine::{Denial, Unsaved};

/// Why a call of an operator, such as [`Cluster::forget`](crate::Cluster::forget), did nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OperateError {
    /// A setting is wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node refused it in the present situation.
    #[error(transparent)]
    Denied(Denial),
    /// The event loop of the node did not answer in time.
    #[error("this node did not respond in time; check the load on this host, and try again")]
    NoAnswer,
    /// The node does not run any more.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// Why [`Cluster::leave`](crate::Cluster::leave) was not clean. The node has left in any case.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// Some rows that this node wrote reached no other member in time, although there are other members.
    #[error(
        "the node left the cluster, but no other member is known to hold {rows}; write the rows again on another node"
    )]
    Unsaved {
        /// The rows.
        rows: Unsaved,
    },
    /// Tasks were aborted, because they did not end within their stop grace, or before the deadline of
    /// [`Cluster::leave_within`](crate::Cluster::leave_within). Work that they had not finished by then is not done.
    #[error(
        "the node left the cluster, but aborted {}{}; raise `stop_grace`, or make the tasks check for shutdown more \
         often",
        format_truncated_list(tasks),
        format_unsaved_rows(rows)
    )]
    Aborted {
        /// The tasks: servers first, then roles.
        tasks: Vec<Aborted>,
        /// The rows that no other member is known to hold, as in [`LeaveError::Unsaved`]; usually none.
        rows: Unsaved,
    },
    /// The node did not answer and was stopped; what it wrote last may be lost.
    #[error(
        "the node did not respond within {after:?} and was stopped; check its most recent writes, which may be lost"
    )]
    NoAnswer {
        /// How long the call waited.
        after: Duration,
    },
    /// The node had already left or stopped.
    #[error("this node has stopped or is shutting down: {0}; no action is needed")]
    Gone(Ended),
    /// The data directory lacks the last changes. They are lost unless another member holds them.
    #[error(
        "the node left the cluster, but its last changes were not written to the data directory: {why}; check the disk"
    )]
    #[non_exhaustive]
    Storage {
        /// What the operating system said.
        why: String,
    },
}

impl LeaveError {
    /// The tasks that had to be aborted.
    pub fn aborted(&self) -> &[Aborted] {
        if let Self::Aborted { tasks, .. } = self { tasks } else { &[] }
    }

    /// The rows that no other member is known to hold.
    pub fn unsaved(&self) -> Option<&Unsaved> {
        if let Self::Aborted { rows, .. } | Self::Unsaved { rows } = self { Some(rows) } else { None }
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
