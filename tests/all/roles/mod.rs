//! Roles of whole clusters: placed, handed over, added and removed.

mod availability;
mod changes;
mod every_node;
mod majority;
mod panics;
mod registry;
mod successors;

use std::time::Duration;

use unisono::{Builder, member::Events};
use unisono::{Event, RoleContext, RoleSpec};

use crate::workloads::roles::gate;
use crate::workloads::{LONG, SECOND};

const FOUR_NODES: [&str; 4] = ["larry", "moe", "curly", "shemp"];

async fn serve(context: RoleContext) -> Result<(), unisono::role::RoleError> {
    context.stopped().await;
    Ok(())
}

fn with_gate_kind(builder: Builder) -> Builder {
    builder.role_kind("gate", serve)
}

/// The events so far.
async fn drain_events(events: &mut Events) -> Vec<Event> {
    let mut told = Vec::new();
    while let Ok(Some(event)) = tokio::time::timeout(Duration::from_millis(1), events.next()).await {
        told.push(event.expect("nothing was missed"));
    }
    told
}
