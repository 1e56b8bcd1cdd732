//! The structured fields that the log writes beside the text of an event.

use super::event::Event;
use crate::id::{NodeId, ReplicaId};

impl Event {
    /// The member that the event is about.
    pub(crate) fn member(&self) -> Option<(&NodeId, ReplicaId)> {
        match self {
            Self::Joined { node, replica, .. }
            | Self::Suspected { node, replica, .. }
            | Self::Down { node, replica, .. }
            | Self::Left { node, replica, .. }
            | Self::Rejoined { node, replica, .. }
            | Self::Stalled { node, replica, .. }
            | Self::Resumed { node, replica, .. }
            | Self::RoleGaveUp { node, replica, .. }
            | Self::RoleExclusionOver { node, replica, .. }
            | Self::SchemaDiffers { node, replica, .. }
            | Self::LinkBroken { to: node, replica, .. }
            | Self::LinkRestored { to: node, replica, .. } => Some((node, *replica)),
            _ => None,
        }
    }

    /// Why a member is Down, as one word.
    pub(crate) fn down_cause(&self) -> Option<&'static str> {
        match self {
            Self::Down { cause, .. } => Some(cause.name()),
            _ => None,
        }
    }

    /// The role that the event is about.
    pub(crate) fn role(&self) -> Option<&str> {
        match self {
            Self::RoleStarted { role, .. }
            | Self::RoleTokenRaised { role, .. }
            | Self::RoleMoves { role, .. }
            | Self::RoleStays { role }
            | Self::RoleStopped { role, .. }
            | Self::RoleAborted { role, .. }
            | Self::RoleCleanupFailed { role, .. }
            | Self::HandoverTimedOut { role, .. }
            | Self::RoleStartSlow { role, .. }
            | Self::RoleSpecDiffers { role, .. }
            | Self::RoleRemoved { role, .. }
            | Self::RoleUnplaced { role, .. }
            | Self::RolePlaced { role, .. }
            | Self::RoleGaveUp { role, .. }
            | Self::RoleExclusionOver { role, .. }
            | Self::HandoverIncomplete { role, .. }
            | Self::RoleOverlap { role, .. }
            | Self::RoleGap { role, .. } => Some(role),
            _ => None,
        }
    }
}
