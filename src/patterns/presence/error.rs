//! Why a presence cannot be opened.

use super::row::MAX_PRESENCE_NAME_BYTES;
use crate::util::text::Escaped;

/// Maximum number of presences that the application opens on a node. Each has a task, and stays until the node ends.
pub(super) const MAX_PRESENCES: usize = 64;

/// Why a presence cannot be opened.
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
        /// The name.
        name: String,
    },
    /// This node has opened 64 presences, the maximum.
    #[error("a node can open at most {MAX_PRESENCES} presences; use one presence with more groups")]
    TooMany,
    /// The presence was opened by code that runs within a write to a table, such as a closure of `update`.
    #[error(
        "the presence {name:?} was opened during a write, for example in an `update` closure; open the presence before \
         the write"
    )]
    #[non_exhaustive]
    Nested {
        /// The name.
        name: String,
    },
    /// The presence is open on this node with other types or settings.
    #[error(
        "the presence {name:?} is already open on this node with a different {what}: {first}, not {second}; use the \
         same setting everywhere, or another presence name",
        first = Escaped(.first), second = Escaped(.second)
    )]
    #[non_exhaustive]
    Differs {
        /// The name.
        name: String,
        /// What differs: `schema`, `linger` or `quota`.
        what: &'static str,
        /// The value when the presence was first opened.
        first: String,
        /// The value in this call.
        second: String,
    },
}
