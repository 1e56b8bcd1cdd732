//! Why a presence cannot be opened.

use super::row::MAX_PRESENCE_NAME_BYTES;
use crate::util::text::Escaped;
use crate::values::TypeMismatch;

/// Maximum number of presences that the application opens on a node. Each has a task, and stays until the node ends.
pub(super) const MAX_PRESENCES: usize = 64;

/// An error from opening a presence collection with [`Cluster::presence`](crate::Cluster::presence).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PresenceError {
    /// The name is empty, too long or reserved.
    #[error(
        "{name:?} is not a valid presence name; use 1 to {MAX_PRESENCE_NAME_BYTES} bytes without '|', and do not start \
         with '_' or '@'"
    )]
    #[non_exhaustive]
    Name {
        /// The invalid name.
        name: String,
    },
    /// This node has already opened the maximum of 64 presence collections.
    #[error("a node can open at most {MAX_PRESENCES} presences; use one presence with more groups")]
    TooMany,
    /// The presence collection was opened during a table write, for example in an `update` closure.
    #[error(
        "the presence {name:?} was opened during a write, for example in an `update` closure; open the presence before \
         the write"
    )]
    #[non_exhaustive]
    Nested {
        /// The collection's name.
        name: String,
    },
    /// The group type would misread the groups of other nodes.
    #[error(transparent)]
    TypesDiffer(#[from] Box<TypeMismatch>),
    /// The presence collection is already open on this node with different types or settings.
    #[error(
        "the presence {name:?} is already open on this node with a different {what}: {first}, not {second}; use the \
         same setting everywhere, or another presence name",
        first = Escaped(.first), second = Escaped(.second)
    )]
    #[non_exhaustive]
    Differs {
        /// The collection's name.
        name: String,
        /// The setting that differs: `schema`, `linger` or `quota`.
        what: &'static str,
        /// The setting's value when the collection was first opened.
        first: String,
        /// The setting's value in the failed call.
        second: String,
    },
}
