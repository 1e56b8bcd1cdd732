//! A row that was replicated, or written before an orderly leave, survives every sequence of operations that the manual
//! calls safe.
//!
//! Only the plan `Deploy` keeps to such operations, so only its rows are checked. Some of them expire, long after the
//! trial.

use super::{Invariant, InvariantResult, ObservedCluster, TrialGroundTruth};
use crate::testkit::NodeIndex;

/// See the module.
pub(crate) struct DurableRowsInvariant;

impl Invariant for DurableRowsInvariant {
    fn name(&self) -> &'static str {
        "safe operations lose no row"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        !facts.durable_keys.is_empty()
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let alive = cluster.simulation.alive();
        match cluster.facts.durable_keys.iter().find(|key| !alive.iter().any(|node| has_row(cluster, *node, key))) {
            Some(key) => Err(format!("no node holds {key:?} any more")),
            None => Ok(()),
        }
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for node in cluster.simulation.alive() {
            if let Some(key) = cluster.facts.durable_keys.iter().find(|key| !has_row(cluster, node, key)) {
                return Err(format!("{node:?} does not hold {key:?}"));
            }
        }
        Ok(())
    }
}

fn has_row(cluster: ObservedCluster<'_>, node: NodeIndex, key: &str) -> bool {
    cluster.simulation.store(node).get(&cluster.facts.durable_table, key.as_bytes()).is_some()
}
