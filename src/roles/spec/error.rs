//! Why a role spec is refused.

use std::time::Duration;

use humantime::format_duration;

use super::RoleSpec;
use crate::util::text::Escaped;

/// Why a [`RoleSpec`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize)]
#[non_exhaustive]
pub enum RoleSpecError {
    /// The name is empty or too long.
    #[error("roles: name {name:?} has {} bytes; give it 1 to {}", name.len(), RoleSpec::MAX_NAME)]
    Name {
        /// The name.
        name: String,
    },
    /// The kind is empty or too long.
    #[error("roles.{role}: kind has {bytes} bytes; give it 1 to {}", RoleSpec::MAX_NAME, role = Escaped(.role))]
    Kind {
        /// The role.
        role: String,
        /// The length of its kind, in bytes.
        bytes: usize,
    },
    /// The count is 0.
    #[error("roles.{role}: count is 0; ask for at least 1 instance, or leave the role out", role = Escaped(.role))]
    CountZero {
        /// The role.
        role: String,
    },
    /// The arguments are too long.
    #[error(
        "roles.{role}: arguments have {bytes} bytes; at most {} fit",
        RoleSpec::MAX_ARGUMENTS, role = Escaped(.role)
    )]
    Arguments {
        /// The role.
        role: String,
        /// Their length, in bytes.
        bytes: usize,
    },
    /// The arguments cannot be written as JSON.
    #[error(
        "roles.{role}: the arguments cannot be written as JSON ({why}); give maps keys that are texts",
        role = Escaped(.role), why = Escaped(.why)
    )]
    ArgumentsType {
        /// The role.
        role: String,
        /// What is wrong, in words.
        why: String,
    },
    /// There would be too many roles in the cluster.
    #[error(
        "roles: a cluster runs at most {} roles; remove some, or let one role do the work of several",
        RoleSpec::MAX_ROLES
    )]
    TooMany,
    /// Two roles have the same name.
    #[error("roles: {role:?} is declared twice; give each role a name of its own")]
    Duplicate {
        /// The role.
        role: String,
    },
    /// A label, the value of a label, or the name of a role to keep apart from is empty or too long.
    #[error(
        "roles.{role}: {field}: {label:?} has {} bytes; give it 1 to {}",
        label.len(), RoleSpec::MAX_NAME, role = Escaped(.role)
    )]
    Label {
        /// The role.
        role: String,
        /// The field that contains it.
        field: &'static str,
        /// The label, or its value, or the role.
        label: String,
    },
    /// There are too many constraints.
    #[error(
        "roles.{role}: {field} names {count}, and at most {} may be named",
        RoleSpec::MAX_CONSTRAINTS, role = Escaped(.role)
    )]
    TooManyConstraints {
        /// The role.
        role: String,
        /// The field that contains them.
        field: &'static str,
        /// The number of constraints.
        count: usize,
    },
    /// The role is to be kept apart from itself.
    #[error(
        "roles.{role}: apart_from names the role itself, which never shares a node with itself: leave that out",
        role = Escaped(.role)
    )]
    ApartFromItself {
        /// The role.
        role: String,
    },
    /// The quorum is 0 nodes.
    #[error(
        "roles.{role}: partition: a quorum of 0 nodes is none; ask for at least 1, or for `overlap`",
        role = Escaped(.role)
    )]
    NoQuorum {
        /// The role.
        role: String,
    },
    /// The first pause before a restart is longer than the longest.
    #[error(
        "roles.{role}: restarts: backoff_first = {} is above backoff_max = {}; swap them or raise the second",
        format_duration(*first),
        format_duration(*longest), role = Escaped(.role)
    )]
    Backoff {
        /// The role.
        role: String,
        /// The first pause.
        #[serde(with = "crate::time::span")]
        first: Duration,
        /// The longest pause.
        #[serde(with = "crate::time::span")]
        longest: Duration,
    },
}
