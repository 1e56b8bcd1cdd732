//! The texts of the events about entities and jobs.

use std::fmt;

use super::event::Event;

/// `None` if the event is about something else.
pub(super) fn fmt_entity_event(f: &mut fmt::Formatter<'_>, event: &Event) -> Option<fmt::Result> {
    Some(match event {
        Event::EntityConflicts { entity, resolved, kept } => write!(
            f,
            "saved entities of type {entity} had several versions: {resolved} resolved, {kept} kept in the table \
             entity:{entity}/kept"
        ),
        Event::RoleStays { role } => write!(f, "role {role} stays on this node, because a long call or a job runs"),
        Event::EntityStartSlow { entity, lasted } => {
            write!(f, "an entity of type {entity} has been starting for {lasted:.0?}; the doctor names it")
        }
        Event::EntityAborted { entity, after } => {
            write!(f, "an entity of type {entity} was aborted, because it did not end within {after:.1?}")
        }
        Event::EntityRetries { entity, why } => write!(f, "an entity of type {entity} has to try again: {why}"),
        Event::JobFailed { queue, why } => write!(f, "a job of the queue {queue} has failed for good: {why}"),
        Event::JobsMayRepeat { queue } => {
            write!(f, "an evicted member is back, so finished jobs of the queue {queue} may run again")
        }
        _ => return None,
    })
}
