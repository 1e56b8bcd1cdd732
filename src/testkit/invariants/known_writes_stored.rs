//! A node that knows a write holds its row or one of higher rank, or the row was removed.
//!
//! This is the invariant of the replicated map: if a dot is in the causal context, the store holds an entry of its key
//! with at least its rank, or that entry was collected. Every fast path depends on it, because a known dot is never
//! sent again. Other delta-CRDT libraries violated it and lost nine of ten keys (delta_crdt_ex, issues 45 and 65).

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::crdt::CausalContext;
use crate::engine::Phase;
use crate::id::ReplicaId;
use crate::store::Store;
use crate::testkit::NodeIndex;

/// See the module.
#[derive(Default)]
pub(crate) struct KnownWritesAreStored {
    /// For each process: the number of writes checked so far, and the indices of those that it did not know then.
    progress: BTreeMap<ReplicaId, (usize, Vec<usize>)>,
    last_full_check: Duration,
}

impl Invariant for KnownWritesAreStored {
    fn name(&self) -> &'static str {
        "a write that is known is held, outranked or removed"
    }

    fn on_rows_changed(&mut self, cluster: ObservedCluster<'_>, node: NodeIndex) -> InvariantResult {
        let store = cluster.simulation.store(node);
        let written = cluster.history.writes();
        let (looked, unknown) = self.progress.entry(store.replica()).or_default();
        unknown.extend(*looked..written.len());
        *looked = written.len();
        if unknown.is_empty() {
            return Ok(());
        }
        let context = store.context();
        let (new, still) = unknown.drain(..).partition(|index| context.contains(written[*index].entry.dot));
        *unknown = still;
        let new: Vec<usize> = new;
        new.into_iter()
            .try_for_each(|index| check_known_writes_of_key(cluster, node, store, &context, &written[index].key))
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        if cluster.now() < self.last_full_check + Duration::from_secs(1) {
            return Ok(());
        }
        self.last_full_check = cluster.now();
        self.on_quiescence(cluster)
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for node in cluster.simulation.alive() {
            let store = cluster.simulation.store(node);
            let context = store.context();
            cluster
                .history
                .keys()
                .try_for_each(|key| check_known_writes_of_key(cluster, node, store, &context, key))?;
        }
        Ok(())
    }
}

fn check_known_writes_of_key(
    cluster: ObservedCluster<'_>,
    node: NodeIndex,
    store: &Store,
    context: &CausalContext,
    key: &str,
) -> InvariantResult {
    let writes = cluster.history.writes_to_key(key).map(|written| &written.entry);
    let known = writes.clone().filter(|entry| context.contains(entry.dot));
    let Some(highest) = known.max_by_key(|entry| (entry.rank(), entry.dot)) else { return Ok(()) };
    if highest.is_tombstone() {
        return Ok(());
    }
    let removals = writes.clone().filter(|entry| entry.is_tombstone() && entry.rank() > highest.rank());
    // Where removals are not final, a put below some removal need not be held. The replica that made the put known
    // here may have collected the row.
    cluster.facts.check_with_removals(|are_final| {
        if !are_final && removals.clone().next().is_some() {
            return Ok(());
        }
        let Some(value) = store.get(cluster.history.table(), key.as_bytes()) else {
            if removals.clone().any(|removal| is_forgotten(cluster, store, removal.dot.replica)) {
                cluster.facts.tally.borrow_mut().note_excuse("author-is-forgotten");
                return Ok(());
            }
            return Err(format!("{node:?} knows {highest:?} of {key:?} and holds nothing"));
        };
        match writes.clone().find(|entry| entry.value.as_ref() == Some(&value)) {
            None => Err(format!("{node:?} holds {value:?} under {key:?}, which was never written there")),
            Some(held) if held.rank() < highest.rank() => {
                Err(format!("{node:?} holds {held:?} under {key:?}, though it knows {highest:?}"))
            }
            Some(_) => Ok(()),
        }
    })
}

/// A replica that forgets a departed author also forgets which removals that author made.
fn is_forgotten(cluster: ObservedCluster<'_>, store: &Store, author: ReplicaId) -> bool {
    let is_author = |node: &NodeIndex| cluster.simulation.store(*node).replica() == author;
    // A process may stand still between its goodbye and its end.
    let has_left = |node| cluster.simulation.status(node).is_some_and(|status| status.phase == Phase::Left);
    let has_departed = cluster.simulation.alive().into_iter().filter(is_author).all(has_left);
    has_departed && !store.is_known_author(author)
}
