//! A row that a node knows to be removed does not come back.
//!
//! A tombstone is collected when every member of the roster has promised to write nothing below it and knows all
//! earlier writes (src/store/DESIGN.md). If a row comes back after that, a member was not counted. There is one
//! exception: if parts of a cluster ran separately, one part may still hold rows that the other has collected.
//! After an eviction, such a row must be gone again in the end, if the process that removed it still runs.

use std::time::Duration;

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};
use crate::crdt::Rank;

/// See the module.
#[derive(Default)]
pub(crate) struct NoResurrection {
    checked: Duration,
}

impl Invariant for NoResurrection {
    fn name(&self) -> &'static str {
        "what was removed stays away"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.excuse_for_returned_row().is_none()
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        if cluster.now() < self.checked + Duration::from_secs(1) {
            return Ok(());
        }
        self.checked = cluster.now();
        check_removed_rows_unless_excused(cluster)
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        check_removed_rows_unless_excused(cluster)?;
        if cluster.facts.islands { Ok(()) } else { check_own_removals(cluster) }
    }
}

fn check_removed_rows_unless_excused(cluster: ObservedCluster<'_>) -> InvariantResult {
    cluster.facts.check_with_removals(|are_final| if are_final { check_removed_rows(cluster) } else { Ok(()) })
}

fn check_own_removals(cluster: ObservedCluster<'_>) -> InvariantResult {
    for node in cluster.simulation.alive() {
        let store = cluster.simulation.store(node);
        for key in cluster.history.keys() {
            let held = store.rank_of(cluster.history.table(), key.as_bytes());
            let Some(held) = held.filter(|held| !held.is_tombstone) else { continue };
            let removal = Rank { is_tombstone: true, ..held };
            let mut writes = cluster.history.writes_to_key(key).map(|written| &written.entry);
            if writes.any(|entry| entry.dot.replica == store.replica() && entry.rank() == removal) {
                return Err(format!("{node:?} has removed {key:?} ({held:?}) itself, and holds it again"));
            }
        }
    }
    Ok(())
}

fn check_removed_rows(cluster: ObservedCluster<'_>) -> InvariantResult {
    for node in cluster.simulation.alive() {
        let store = cluster.simulation.store(node);
        let context = store.context();
        for key in cluster.history.keys() {
            let known = cluster.history.writes_to_key(key).filter(|written| context.contains(written.entry.dot));
            let highest = known.map(|written| written.entry.rank()).max();
            let Some(rank) = highest.filter(|rank| rank.is_tombstone) else { continue };
            // A put that outranks the removal stays after its author is forgotten.
            let held = store.rank_of(cluster.history.table(), key.as_bytes()).filter(|held| *held < rank);
            if let Some(value) = held.and_then(|_| store.get(cluster.history.table(), key.as_bytes())) {
                return Err(format!("{node:?} knows that {key:?} was removed ({rank:?}) and holds {value:?}"));
            }
        }
    }
    Ok(())
}
