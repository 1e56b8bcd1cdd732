//! [`EventLines`]: the text of events for people, with one line for repeats and for all shards of an entity type.

use std::collections::VecDeque;
use std::mem::{Discriminant, discriminant};

use tracing::Level;

use super::event::Event;
use super::event_description::EventDescription;
use crate::roles::ShardName;

/// How long a line also stands for like events, in milliseconds.
const LINE_WINDOW_MS: u64 = 10_000;
/// Maximum number of lines that are remembered.
const MAX_REMEMBERED_LINES: usize = 256;

/// Turns events into lines. Like events of the shards of one entity type share the line of the first. So do the
/// convergences of one view, which come in a series while roles start.
#[derive(Debug, Default)]
pub(crate) struct EventLines {
    /// With the time of each, oldest first.
    recent: VecDeque<(u64, LineTopic)>,
}

/// Events with the same topic share a line.
#[derive(PartialEq, Debug)]
struct LineTopic {
    variant: Discriminant<Event>,
    level: Level,
    /// The line, or the entity type if the line has measurements or tokens.
    text: String,
}

impl EventLines {
    /// The line of an event; `None` if an earlier line stands for it.
    pub(crate) fn line<'e>(&mut self, now_ms: u64, event: &'e Event) -> Option<EventDescription<'e>> {
        let description = event.describe();
        let (line, text) = match (event, description.role.and_then(ShardName::parse)) {
            (Event::Converged { .. }, _) => (description, None),
            // Shards that move after a change of members move for a new reason.
            (Event::Joined { .. } | Event::Down { .. } | Event::Left { .. } | Event::Rejoined { .. }, _) => {
                self.recent.clear();
                return Some(description);
            }
            (_, None) => return Some(description),
            (
                Event::RoleTokenRaised { .. }
                | Event::RoleAborted { .. }
                | Event::HandoverIncomplete { .. }
                | Event::RoleOverlap { .. }
                | Event::RoleGap { .. },
                Some(shard),
            ) => (event.describe_with(any_shard_of_its_type), Some(shard.entity.to_owned())),
            (_, Some(_)) => (event.describe_with(any_shard_of_its_type), None),
        };
        let text = text.unwrap_or_else(|| line.to_string());
        let topic = LineTopic { variant: discriminant(event), level: line.level, text };
        self.recent.retain(|(at_ms, _)| now_ms.abs_diff(*at_ms) < LINE_WINDOW_MS);
        if self.recent.iter().any(|(_, known)| *known == topic) {
            return None;
        }
        if self.recent.len() == MAX_REMEMBERED_LINES {
            self.recent.pop_front();
        }
        self.recent.push_back((now_ms, topic));
        Some(line)
    }
}

fn any_shard_of_its_type(role: &str) -> String {
    format!("at least one shard of entity type {}", ShardName::parse(role).map_or(role, |shard| shard.entity))
}
