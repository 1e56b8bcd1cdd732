//! Why a role spec is refused.

use std::time::Duration;

use super::RoleSpec;
use crate::time::format_duration;
use crate::util::text::Escaped;

/// Why a [`RoleSpec`] is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, serde::Serialize)]
#[non_exhaustive]
pub enum RoleSpecError {
    /// The role name is empty or longer than [`RoleSpec::MAX_NAME`] bytes.
    #[error("roles: the name {name:?} is {} bytes long; use a name of 1 to {} bytes", name.len(), RoleSpec::MAX_NAME)]
    Name {
        /// The invalid role name.
        name: String,
    },
    /// The role kind (the name of the role's task function) is empty or longer than [`RoleSpec::MAX_NAME`] bytes.
    #[error(
        "roles.{role}: kind is {bytes} bytes long; use a name of 1 to {} bytes",
        RoleSpec::MAX_NAME, role = Escaped(.role)
    )]
    Kind {
        /// The role name.
        role: String,
        /// The length of the role kind, in bytes.
        bytes: usize,
    },
    /// The role's instance count is 0.
    #[error("roles.{role}: count is 0; request at least 1 instance, or remove the role", role = Escaped(.role))]
    CountZero {
        /// The role name.
        role: String,
    },
    /// The role's arguments are longer than [`RoleSpec::MAX_ARGUMENTS`] bytes.
    #[error(
        "roles.{role}: the arguments are {bytes} bytes long; shorten them to at most {} bytes",
        RoleSpec::MAX_ARGUMENTS, role = Escaped(.role)
    )]
    Arguments {
        /// The role name.
        role: String,
        /// The length of the arguments, in bytes.
        bytes: usize,
    },
    /// The role's arguments cannot be serialized as JSON.
    #[error(
        "roles.{role}: the arguments cannot be serialized as JSON ({why}); use strings as map keys",
        role = Escaped(.role), why = Escaped(.why)
    )]
    ArgumentsType {
        /// The role name.
        role: String,
        /// The serializer's error message.
        why: String,
    },
    /// The cluster would have more than [`RoleSpec::MAX_ROLES`] roles.
    #[error(
        "roles: a cluster runs at most {} roles; remove some roles, or combine several into one",
        RoleSpec::MAX_ROLES
    )]
    TooMany,
    /// Two roles have the same name.
    #[error("roles: {role:?} is declared twice; give each role a unique name")]
    Duplicate {
        /// The role name.
        role: String,
    },
    /// A label name, a label value or a role name in `apart_from` is empty or longer than [`RoleSpec::MAX_NAME`] bytes.
    #[error(
        "roles.{role}: {field}: {label:?} is {} bytes long; use 1 to {} bytes",
        label.len(), RoleSpec::MAX_NAME, role = Escaped(.role)
    )]
    Label {
        /// The role name.
        role: String,
        /// The spec field with the invalid text: `requires`, `spread_over` or `apart_from`.
        field: &'static str,
        /// The invalid label name, label value or role name.
        label: String,
    },
    /// `requires` or `apart_from` has more than [`RoleSpec::MAX_CONSTRAINTS`] entries.
    #[error(
        "roles.{role}: {field} has {count} entries; list at most {}",
        RoleSpec::MAX_CONSTRAINTS, role = Escaped(.role)
    )]
    TooManyConstraints {
        /// The role name.
        role: String,
        /// The spec field with too many entries: `requires` or `apart_from`.
        field: &'static str,
        /// The number of entries in the field.
        count: usize,
    },
    /// The role lists itself in `apart_from`.
    #[error(
        "roles.{role}: apart_from lists the role itself, but instances of one role never share a node anyway; remove \
         that entry",
        role = Escaped(.role)
    )]
    ApartFromItself {
        /// The role name.
        role: String,
    },
    /// The role's partition policy is a quorum of 0 nodes.
    #[error(
        "roles.{role}: partition: the quorum must be greater than zero; use at least 1, or use `overlap`",
        role = Escaped(.role)
    )]
    NoQuorum {
        /// The role name.
        role: String,
    },
    /// In the role's restart policy, `backoff_first` exceeds `backoff_max`.
    #[error(
        "roles.{role}: restarts: backoff_first = {} exceeds backoff_max = {}; swap them or raise backoff_max",
        format_duration(*first),
        format_duration(*longest), role = Escaped(.role)
    )]
    Backoff {
        /// The role name.
        role: String,
        /// The value of `backoff_first`.
        #[serde(with = "crate::time::span")]
        first: Duration,
        /// The value of `backoff_max`.
        #[serde(with = "crate::time::span")]
        longest: Duration,
    },
}
