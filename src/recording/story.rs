//! [`Story`]: what happened on a node lately, with times and causes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::describe::format_wall_time;
use crate::id::NodeId;
use crate::time::WallTime;
use crate::util::text::Escaped;

/// A node's event log: its last 2,048 events and commands, as returned by [`Cluster::story`](crate::Cluster::story).
///
/// The log contains no row values. It contains only those row keys and job ids that an operator has changed through an
/// inspector that shows rows.
#[doc(alias = "EventLog")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Story {
    /// The name of the node whose events these are.
    pub node: NodeId,
    /// The log entries, oldest first.
    pub entries: Vec<StoryEntry>,
    /// The number of older entries that were dropped from the log.
    #[serde(default)]
    pub dropped: u64,
}

/// One entry in a node's event log ([`Story`]). Its strings are human-readable, and truncated to 256 bytes.
#[doc(alias = "EventLogEntry")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoryEntry {
    /// When the event happened, according to the node's wall clock.
    #[serde(rename = "at_ms")]
    pub at: WallTime,
    /// A description of the event or command.
    pub what: String,
    /// The event's cause, if known. A cause that begins with "after" is a guess: it names the latest change that can
    /// have led to the event.
    pub cause: Option<String>,
}

/// Formats the log as a heading, followed by one line per entry.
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
