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
    #[error("roles: the name {name:?} is {} bytes long; use a name of 1 to {} bytes", name.len(), RoleSpec::MAX_NAME)]
    Name {
        /// The name.
        name: String,
    },
    /// The kind is empty or too long.
    #[error(
        "roles.{role}: kind is {bytes} bytes long; use a name of 1 to {} bytes",
        RoleSpec::MAX_NAME, role = Escaped(.role)
    )]
    Kind {
        /// The role.
        role: String,
        /// The length of its kind, in bytes.
        bytes: usize,
    },
    /// The count is 0.
    #[error("roles.{role}: count is 0; request at least 1 instance, or remove the role", role = Escaped(.role))]
    CountZero {
        /// The role.
        role: String,
    },
    /// The arguments are too long.
    #[error(
        "roles.{role}: the arguments are {bytes} bytes long; shorten them to at most {} bytes",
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
        "roles.{role}: the arguments cannot be serialized as JSON ({why}); use strings as map keys",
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
        "roles: a cluster runs at most {} roles; remove some roles, or combine several into one",
        RoleSpec::MAX_ROLES
    )]
    TooMany,
    /// Two roles have the same name.
    #[error("roles: {role:?} is declared twice; give each role a unique name")]
    Duplicate {
        /// The role.
        role: String,
    },
    /// A label, the value of a label, or the name of a role to keep apart from is empty or too long.
    #[error(
        "roles.{role}: {field}: {label:?} is {} bytes long; use 1 to {} bytes",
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
        "roles.{role}: {field} has {count} entries; list at most {}",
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
        "roles.{role}: apart_from lists the role itself, but instances of one role never share a node anyway; remove \
         that entry",
        role = Escaped(.role)
    )]
    ApartFromItself {
        /// The role.
        role: String,
    },
    /// The quorum is 0 nodes.
    #[error(
        "roles.{role}: partition: the quorum must be greater than zero; use at least 1, or use `overlap`",
        role = Escaped(.role)
    )]
    NoQuorum {
        /// The role.
        role: String,
    },
    /// The first pause before a restart is longer than the longest.
    #[error(
        "roles.{role}: restarts: backoff_first = {} exceeds backoff_max = {}; swap them or raise backoff_max",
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
