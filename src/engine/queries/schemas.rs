//! Compares the types that each member uses for its tables, and reports members that use other types than this node.
//!
//! ```text
//!   application opens a table ─▶ Store::declare ─▶ (once a second) own row in `@tables` ─▶ all members
//!                                                   rows of others ─▶ compared with our own ─▶ SchemaDiffers
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::queries::Queries;
use crate::id::ReplicaId;
use crate::store::{MAX_VALUE, SCHEMAS_TABLE, TableName};
use crate::time::Instant;
use crate::wire;

const SHAPE_SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// What a member declares: the names of its tables and of their schemas.
type DeclaredTableSchemas = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(in crate::engine) struct SchemaMismatchMonitor {
    own: DeclaredTableSchemas,
    /// The digest of the table when it was last compared.
    compared_digest: u64,
    /// The differences that were reported already.
    reported: BTreeSet<(ReplicaId, String)>,
    next_shape_sweep: Option<Instant>,
}

fn schemas_table() -> TableName {
    TableName::new(SCHEMAS_TABLE).expect("the names of system tables are well formed")
}

impl SchemaMismatchMonitor {
    /// The member, the table, the schema of this node, and that of the member.
    fn differences(&self, cx: &Context) -> Vec<(ReplicaId, String, String, String)> {
        let rows = cx.store.owner_rows(&schemas_table());
        let mut differing = Vec::new();
        for (replica, _, row) in rows.iter().filter(|(replica, ..)| *replica != cx.own_id) {
            let Ok(theirs) = wire::decode::<DeclaredTableSchemas>(row) else { continue };
            for (name, theirs) in theirs {
                if let Some(ours) = self.own.get(&name).filter(|ours| **ours != theirs) {
                    differing.push((*replica, name, ours.clone(), theirs));
                }
            }
        }
        differing
    }

    pub(in crate::engine) fn differences_of_live_members(&self, cx: &Context, members: &Members) -> Vec<Event> {
        let event = |(replica, table, ours, theirs)| {
            let node =
                members.node_id_of_replica(replica).filter(|_| members.live_roster_peers().contains(&replica))?;
            Some(Event::SchemaDiffers { table, node, replica, ours, theirs })
        };
        self.differences(cx).into_iter().filter_map(event).collect()
    }
}

impl Queries {
    /// Call this after the declarations are published. The first sweep waits for those of the other members.
    pub(in crate::engine) fn sweep_shapes(&mut self, cx: &Context) {
        let now = cx.now.instant;
        if cx.is_ready() && now >= *self.schemas.next_shape_sweep.get_or_insert(now + SHAPE_SWEEP_INTERVAL) {
            self.schemas.next_shape_sweep = None;
            cx.store.remove_unused_shapes(cx.now);
        }
    }

    /// Publishes new declarations, and reports members that use another schema for a table of the same name.
    pub(in crate::engine) fn publish_and_compare_schemas(&mut self, cx: &mut Context, members: &Members) {
        let table = schemas_table();
        let declared = cx.store.newly_declared();
        if let Some(declared) = &declared {
            let row = wire::encode(&truncate_schemas_to_row_size(declared));
            // The store refuses this only while the node cannot write. The next call tries again.
            if cx.store.put_own(cx.now, &table, b"", &row).is_err() {
                cx.store.declare_again();
                return;
            }
            self.schemas.own.clone_from(declared);
        }
        if self.schemas.own.is_empty() {
            self.schemas.reported.clear();
            return;
        }
        let digest = cx.store.table(&table).digest();
        if declared.is_none() && digest == self.schemas.compared_digest {
            return;
        }
        self.schemas.compared_digest = digest;
        let differing = self.schemas.differences(cx);
        // A difference that no longer exists may be reported again if it comes back.
        let still: BTreeSet<_> = differing.iter().map(|(replica, name, ..)| (*replica, name.clone())).collect();
        self.schemas.reported.retain(|said| still.contains(said));
        for (replica, table, ours, theirs) in differing {
            let Some(node) = members.node_id_of_replica(replica) else { continue };
            if self.schemas.reported.insert((replica, table.clone())) {
                cx.emit_event(Event::SchemaDiffers { table, node, replica, ours, theirs });
            }
        }
    }
}

/// As many declarations as fit into a row.
fn truncate_schemas_to_row_size(declared: &DeclaredTableSchemas) -> DeclaredTableSchemas {
    let mut room = MAX_VALUE - 16;
    let mut fitting = DeclaredTableSchemas::new();
    for (name, schema) in declared {
        let Some(rest) = room.checked_sub(name.len() + schema.len() + 4) else { break };
        room = rest;
        fitting.insert(name.clone(), schema.clone());
    }
    fitting
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_declaration_of_a_member_fits_into_a_row() {
        let declared: DeclaredTableSchemas =
            (0..2_000).map(|number| (format!("{number:0128}"), "s".repeat(256))).collect();
        let fitting = truncate_schemas_to_row_size(&declared);
        assert!(wire::encode(&fitting).len() <= MAX_VALUE);
        assert!(fitting.len() > 150, "{}", fitting.len());
        assert!(fitting.iter().all(|(name, schema)| declared.get(name) == Some(schema)));
    }
}
