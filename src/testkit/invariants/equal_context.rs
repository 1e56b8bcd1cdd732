//! Two nodes that know the same writes hold the same rows.
//!
//! So it is enough to compare the digests of causal contexts: nodes with equal contexts have nothing to repair. There
//! is one exception: if parts of a cluster evicted each other from the roster, one part may have collected rows that
//! the other still holds. Bucket repair exists for that case only.
//! A joining node is not compared during its initial sync, which adds all dots at the end.

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};
use crate::testkit::NodeIndex;

/// See the module.
pub(crate) struct EqualContextsMeanEqualRows;

impl Invariant for EqualContextsMeanEqualRows {
    fn name(&self) -> &'static str {
        "equal contexts mean equal rows"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.excuse_for_returned_row().is_none()
    }

    fn on_rows_changed(&mut self, cluster: ObservedCluster<'_>, node: NodeIndex) -> InvariantResult {
        cluster.facts.check_with_removals(|are_final| if are_final { compare_rows(cluster, node) } else { Ok(()) })
    }
}

fn compare_rows(cluster: ObservedCluster<'_>, node: NodeIndex) -> InvariantResult {
    let store = cluster.simulation.store(node);
    let digest = store.digest();
    for other in cluster.simulation.alive().into_iter().filter(|other| *other != node) {
        let there = cluster.simulation.store(other);
        let beside = there.digest();
        // Digests leave some details out and may be equal although the contexts
        // differ. So compare the contexts themselves too.
        if beside.context == digest.context
            && beside.root != digest.root
            && there.context() == store.context()
            && !(store.has_deferred_dots() || there.has_deferred_dots())
        {
            let rows = |node| {
                let table = cluster.simulation.store(node).table(cluster.history.table()).snapshot();
                table.iter().map(|(key, _)| String::from_utf8_lossy(&key).into_owned()).collect::<Vec<_>>()
            };
            return Err(format!(
                "{node:?} and {other:?} know the same and hold {:?} and {:?}",
                rows(node),
                rows(other)
            ));
        }
    }
    Ok(())
}
