//! A write ranks above all writes to the same row that its author knew.
//!
//! A write must replace the row that its author sees, however far the clocks of the two writers differ
//! (src/store/DESIGN.md). Otherwise the first replica that holds both writes would undo an
//! acknowledged one. Cassandra and other stores that rank by the host's clock alone lose updates in this way
//! (Kingsbury, "The trouble with timestamps", 2013).

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::crdt::Entry;
use crate::testkit::NodeIndex;
use crate::testkit::trial::write_history::RecordedWrite;

/// See the module.
pub(crate) struct WriteOutranksKnownWrites;

impl Invariant for WriteOutranksKnownWrites {
    fn name(&self) -> &'static str {
        "a write outranks what its author knew"
    }

    fn on_write(&mut self, cluster: ObservedCluster<'_>, written: &RecordedWrite) -> InvariantResult {
        let own = &written.entry;
        let is_author = |node: &NodeIndex| cluster.simulation.store(*node).replica() == own.dot.replica;
        let Some(author) = cluster.simulation.alive().into_iter().find(is_author) else { return Ok(()) };
        let context = cluster.simulation.store(author).context();
        let others =
            cluster.history.writes_to_key(&written.key).map(|other| &other.entry).filter(|other| other.dot != own.dot);
        let known = others.filter(|other| context.contains(other.dot));
        cluster.facts.check_with_removals(|are_final| {
            // Where removals are not final, an older row may have come back.
            let removed = known.clone().filter(|other| other.is_tombstone() && !are_final).map(Entry::rank).max();
            match known.clone().filter(|other| Some(other.rank()) > removed).find(|other| other.rank() >= own.rank()) {
                Some(other) => Err(format!("{author:?} wrote {own:?} to {:?} and knew {other:?}", written.key)),
                None => Ok(()),
            }
        })
    }
}
