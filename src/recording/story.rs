//! [`Story`]: what happened on a node lately, with times and causes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::describe::format_wall_time;
use crate::id::NodeId;
use crate::time::WallTime;
use crate::util::text::Escaped;

/// The last 2,048 events and commands of a node, from [`Cluster::story`](crate::Cluster::story). It holds no
/// values of rows, and only the keys that an operator has changed through an inspector that shows rows.
#[doc(alias = "EventLog")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Story {
    /// The node.
    pub node: NodeId,
    /// What happened, oldest first.
    pub entries: Vec<StoryEntry>,
    /// Number of earlier entries that were dropped.
    #[serde(default)]
    pub dropped: u64,
}

/// One line of a [`Story`]. The texts are for people, and are cut after 256 bytes.
#[doc(alias = "EventLogEntry")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoryEntry {
    /// The time of day on the node.
    #[serde(rename = "at_ms")]
    pub at: WallTime,
    /// What happened.
    pub what: String,
    /// Why, if the node knows. A cause that begins with "after" is only the last change before it.
    pub cause: Option<String>,
}

/// A heading, and one line for each entry.
impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the story of {}", Escaped(&self.node))?;
        if self.dropped > 0 {
            write!(f, ", without its first {} entries", self.dropped)?;
        }
        self.entries.iter().try_for_each(|entry| write!(f, "\n{entry}"))
    }
}

impl fmt::Display for StoryEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}  {}", format_wall_time(self.at.as_millis()), Escaped(&self.what))?;
        self.cause.iter().try_for_each(|cause| write!(f, " ({})", Escaped(cause)))
    }
}
