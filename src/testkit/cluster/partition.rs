//! Network partitions, which last until their guard is dropped.

use std::fmt;
use std::sync::{Arc, Weak};

use super::TestCluster;
use super::shared_simulation::{SharedSimulation, TestClusterState};
use crate::testkit::{NodeIndex, RuleGuard};

/// The guard of a network partition, created by [`TestCluster::partition`]. Dropping the guard heals the partition.
#[must_use = "the network heals when this is dropped; bind it to a name, and `heal` it when it has done its work"]
pub struct Partition {
    shared: Weak<SharedSimulation>,
    cuts: Vec<RuleGuard>,
}

impl Partition {
    /// Heals the partition now. Equivalent to dropping the guard.
    pub fn heal(self) {}
}

impl Drop for Partition {
    fn drop(&mut self) {
        let cuts = std::mem::take(&mut self.cuts);
        // Outside the runtime or during a panic the test is over, so the exact time of healing does not matter.
        let in_test = !std::thread::panicking() && tokio::runtime::Handle::try_current().is_ok();
        match self.shared.upgrade().filter(|shared| in_test && shared.panic_message.get().is_none()) {
            Some(shared) => shared.with_state(|_| drop(cuts)),
            None => drop(cuts),
        }
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partition").field("cuts", &self.cuts).finish()
    }
}

impl TestCluster {
    /// Partitions the network into the given sides, and silently drops all packets between them.
    ///
    /// Nodes that are not listed form one more side. A node that starts later is on no side, and reaches all others.
    /// The partition lasts until the guard is dropped or [`TestCluster::heal`] is called.
    ///
    /// For other faults, such as a one-way partition, add rules to the [`network`](TestCluster::network).
    ///
    /// # Panics
    ///
    /// Panics if a listed node was never started, or is listed on two sides.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::testkit::TestCluster;
    /// # TestCluster::run(1, |cluster| async move {
    /// let [larry, gary, harry] = cluster.start_all(["larry", "gary", "harry"], |builder| builder).await.unwrap();
    /// cluster.settle().await.unwrap();
    ///
    /// let partition = cluster.partition(&[&["larry"], &["gary", "harry"]]);
    /// cluster.settle().await.unwrap();
    /// assert_eq!(larry.snapshot().view(), ["larry"]);
    ///
    /// partition.heal();
    /// cluster.assert_converged().await;
    /// # let _ = (gary, harry);
    /// # });
    /// ```
    pub fn partition(&self, sides: &[&[&str]]) -> Partition {
        let mut named: Vec<&str> = sides.iter().copied().flatten().copied().collect();
        named.sort_unstable();
        if let Some(twice) = named.windows(2).find(|pair| pair[0] == pair[1]) {
            panic!("{:?} cannot be on two sides of a partition", twice[0]);
        }
        let mut sides: Vec<Vec<NodeIndex>> =
            sides.iter().map(|side| side.iter().map(|name| self.index(name)).collect()).collect();
        let cuts = self.shared.with_state(|stage| {
            let others = stage.processes.iter().filter(|(name, _)| named.binary_search(&name.as_str()).is_err());
            sides.push(others.map(|(_, place)| place.index).collect());
            partition_network_into_sides(stage, &sides)
        });
        Partition { shared: Arc::downgrade(&self.shared), cuts }
    }

    /// Heals all partitions and removes all other network rules, even if their guards still exist.
    pub fn heal(&self) {
        self.shared.with_state(|stage| stage.simulation.network().heal());
    }
}

fn partition_network_into_sides(stage: &TestClusterState, sides: &[Vec<NodeIndex>]) -> Vec<RuleGuard> {
    let network = stage.simulation.network();
    let pairs = sides.iter().enumerate().flat_map(|(at, one)| sides[at + 1..].iter().map(move |other| (one, other)));
    pairs
        .filter(|(one, other)| !one.is_empty() && !other.is_empty())
        .map(|(one, other)| network.cut(one, other))
        .collect()
}
