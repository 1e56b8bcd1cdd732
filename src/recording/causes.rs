//! [`RecentChanges`]: the changes that the event log gives as the cause of a role's start or move.

use std::collections::VecDeque;

use crate::engine::{Command, Event, StopReason};
use crate::id::NodeId;

/// How long a change counts as a cause, in milliseconds.
const CAUSE_WINDOW_MS: u64 = 15_000;
/// Maximum number of changes that are remembered.
const MAX_RECENT_CHANGES: usize = 256;

#[derive(Default)]
pub(super) struct RecentChanges {
    /// Oldest first.
    changes: VecDeque<PlacementChange>,
    /// Until this node first converges, its events about members tell what it has found, not what has changed.
    has_converged: bool,
}

struct PlacementChange {
    at_ms: u64,
    /// The only role that the change explains.
    role: Option<String>,
    what: String,
}

impl RecentChanges {
    /// `what` is the event's entry in the log of the node `own`.
    pub(super) fn on_event(&mut self, now_ms: u64, own: &NodeId, event: &Event, what: &str) {
        match event {
            Event::Converged { view } => self.has_converged |= view.contains(own),
            Event::Ready => self.push(now_ms, None, "this node became ready"),
            Event::Joined { .. }
            | Event::Down { .. }
            | Event::Left { .. }
            | Event::Rejoined { .. }
            | Event::Stalled { .. }
                if self.has_converged =>
            {
                self.push(now_ms, None, what);
            }
            Event::RoleGaveUp { role, .. }
            | Event::RoleExclusionOver { role, .. }
            | Event::RoleStopped { role, why: StopReason::Failed { .. } } => self.push(now_ms, Some(role), what),
            _ => {}
        }
    }

    /// `what` is the command's entry in the log.
    pub(super) fn on_command(&mut self, now_ms: u64, command: &Command, what: &str) {
        match command {
            Command::Leave { .. } | Command::Evict { .. } | Command::SetCordoned { cordoned: false, .. } => {
                self.push(now_ms, None, what);
            }
            Command::AddRole { spec, .. } => self.push(now_ms, Some(&spec.name), what),
            Command::ResetRole { role, .. } => self.push(now_ms, Some(role), what),
            _ => {}
        }
    }

    fn push(&mut self, at_ms: u64, role: Option<&str>, what: &str) {
        if self.changes.len() == MAX_RECENT_CHANGES {
            self.changes.pop_front();
        }
        self.changes.push_back(PlacementChange { at_ms, role: role.map(str::to_owned), what: what.to_owned() });
    }

    /// The latest change that can have started or moved this role.
    pub(super) fn cause_for(&self, now_ms: u64, role: &str) -> Option<String> {
        let latest = self.changes.iter().rfind(|change| change.role.as_ref().is_none_or(|only| only == role))?;
        (now_ms.saturating_sub(latest.at_ms) <= CAUSE_WINDOW_MS).then(|| format!("after {}", latest.what))
    }
}
