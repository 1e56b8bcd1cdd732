//! Finds the rows that are lost when a node leaves.

use crate::engine::Unsaved;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::id::ReplicaId;
use crate::store::Row;

/// Maximum number of unsaved rows that are named. The rest is only counted.
const MAX_UNREPLICATED_ROWS_LISTED: usize = 1_000;

/// The rows that leave with this node, as `table/key`.
///
/// These are the rows written here that no other member certainly holds; one member holds the first `held`
/// writes. If no other member is left, or all others leave (`alone`) or are Down, the rows of authors that do
/// not live count too, because they exist only here. System rows do not count: a node's rows about itself leave
/// with it, and its roles are in its configuration. Nor do the durable rows of the last node, if it has a disk.
/// `orphaned` are Down authors whose last writes only this node may hold.
pub(super) fn find_unreplicated_rows(
    cx: &Context,
    members: &Members,
    held: u64,
    alone: bool,
    orphaned: &[ReplicaId],
) -> Unsaved {
    // A joining node has written nothing. The context lacks the rows that it has pulled so far.
    if cx.store.has_deferred_dots() {
        return Unsaved::default();
    }
    let known = cx.store.context();
    let mut have = known.clone();
    have.remove_replica(cx.own_id);
    // A member that is only out of reach may still hold rows that were removed here, and needs their tombstones.
    let is_last = members.roster.members().all(|member| member == cx.own_id);
    if is_last || alone {
        for gone in known.replicas().filter(|author| !members.live_roster_peers().contains(author)) {
            have.remove_replica(gone);
        }
    }
    for author in orphaned {
        have.remove_replica(*author);
    }
    if held > 0 {
        have.add_range(cx.own_id, 1, held);
    }
    let mut serving = cx.store.snapshot_for_repair(&have);
    let mut unsaved = Unsaved::default();
    while let Some(rows) = serving.next_rows(usize::MAX) {
        // If no other member is left, losing a tombstone loses nothing.
        let no_loss = |row: &Row| {
            row.table.is_reserved()
                || (is_last && row.entry.is_tombstone())
                || ((is_last || alone) && cx.store.is_kept_on_disk(row))
        };
        for row in rows.iter().filter(|row| !no_loss(row)) {
            unsaved.rows += 1;
            if unsaved.names.len() < MAX_UNREPLICATED_ROWS_LISTED {
                unsaved.names.push(format!("{}/{}", row.table.as_str(), row.key.escape_ascii()));
            }
        }
    }
    unsaved
}
