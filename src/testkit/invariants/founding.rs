//! No node founds its own cluster while it knows and can reach a member of an existing one.
//!
//! Such a node would have empty tables, and would run every role until the two clusters merge. A fault of one member,
//! such as a process without free file descriptors, must not keep a joining node from joining through the others.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::testkit::NodeIndex;

/// See the module.
#[derive(Default)]
pub(crate) struct NoNeedlessClusterFounding {
    /// Since when a joining node has known a member of a cluster and nothing has blocked the path between them.
    known: BTreeMap<(NodeIndex, NodeIndex), Duration>,
}

/// Maximum time until the joining node has queried the member and accepted its answer. One earlier query
/// may have been lost; it times out after 1 s.
const JOIN_QUERY_TIMEOUT: Duration = Duration::from_millis(1_500);

impl Invariant for NoNeedlessClusterFounding {
    fn name(&self) -> &'static str {
        "no node makes a cluster of its own beside one that it can join"
    }

    fn on_tick(&mut self, observed: ObservedCluster<'_>) -> InvariantResult {
        for (node, at) in &observed.facts.founded {
            let in_reach = self.known.iter().find(|((joiner, other), since)| {
                joiner == node
                    && **since + JOIN_QUERY_TIMEOUT < *at
                    && !observed.facts.had_fault_between_nodes_since(*node, *other, **since)
            });
            if let Some(((_, other), since)) = in_reach {
                return Err(format!("{node:?} did at {at:?}, and has known {other:?} since {since:?}"));
            }
        }
        let mut known = BTreeMap::new();
        let (simulation, now) = (observed.simulation, observed.now());
        let alive = simulation.alive();
        let joining = alive.iter().filter(|node| !simulation.store(**node).is_open());
        for joiner in joining.copied() {
            let Some(engine) = simulation.engine(joiner) else { continue };
            let welcomes = |other: &&NodeIndex| {
                let store = simulation.store(**other);
                let is_member =
                    store.is_open() && !simulation.is_paused(**other) && !observed.facts.leaving.contains(other);
                is_member
                    && simulation.is_fault_free_between(joiner, **other)
                    && engine.knows_live_replica(store.replica())
            };
            for other in alive.iter().filter(welcomes) {
                let pair = (joiner, *other);
                let before = self
                    .known
                    .get(&pair)
                    .filter(|since| !observed.facts.had_fault_between_nodes_since(joiner, *other, **since));
                known.insert(pair, before.copied().unwrap_or(now));
            }
        }
        self.known = known;
        Ok(())
    }
}
