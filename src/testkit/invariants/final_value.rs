//! In the end every key has the highest-ranked value of all writes that survived.
//!
//! This is the promise to the application: an acknowledged write is permanent, unless all its holders died
//! or a later write replaced or removed it.

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::crdt::Rank;
use crate::store::Store;

/// See the module.
pub(crate) struct FinalValueInvariant;

impl Invariant for FinalValueInvariant {
    fn name(&self) -> &'static str {
        "the final value is the winner over every write that survived"
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for node in cluster.simulation.alive() {
            let store = cluster.simulation.store(node);
            for key in cluster.history.keys() {
                cluster
                    .facts
                    .check_with_removals(|are_final| check_final_value(cluster, store, key, are_final))
                    .map_err(|why| format!("{node:?}: key {key:?} {why}"))?;
            }
        }
        Ok(())
    }
}

/// Tombstones may have been collected, so a missing row counts as a removal of sufficient rank. Where removals are not
/// final, a put must survive only if no removal ranks above it.
fn check_final_value(cluster: ObservedCluster<'_>, store: &Store, key: &str, removals_bind: bool) -> InvariantResult {
    let mut written = cluster.history.writes_to_key(key);
    let all = written.clone();
    let removed = |rank: Rank| all.clone().any(|other| other.entry.is_tombstone() && other.entry.rank() > rank);
    let binding = written.clone().filter(|written| written.survives).map(|written| written.entry.rank());
    match store.get(cluster.history.table(), key.as_bytes()) {
        Some(value) => {
            let least = binding.filter(|rank| removals_bind || (!rank.is_tombstone && !removed(*rank))).max();
            match written.find(|written| written.entry.value.as_ref() == Some(&value)) {
                None => Err(format!("holds {value:?}, which was never written")),
                Some(author) if Some(author.entry.rank()) < least => {
                    Err(format!("holds {:?}, though {least:?} survived", author.entry))
                }
                Some(_) => Ok(()),
            }
        }
        None => match binding.filter(|rank| !rank.is_tombstone).max() {
            Some(rank) if !removed(rank) => Err(format!("is gone, though {rank:?} survived")),
            _ => Ok(()),
        },
    }
}
