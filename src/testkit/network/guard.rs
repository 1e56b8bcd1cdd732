//! The guard that ends a network rule.

use std::fmt;

use super::Network;

/// The guard of an active [`NetworkRule`](super::NetworkRule). Dropping the guard removes the rule.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use unisono::testkit::{NodeOptions, Simulation};
///
/// let mut simulation = Simulation::new(1);
/// let [larry, gary] = [simulation.add(NodeOptions::named("larry")), simulation.add(NodeOptions::named("gary"))];
/// {
///     let _cut = simulation.network().cut(&[larry], &[gary]);
///     simulation.run_for(Duration::from_secs(5));
///     assert_eq!(simulation.view(larry).len(), 1);
/// }
/// simulation.run_until(Duration::from_secs(40), |simulation| simulation.view(larry).len() == 2).unwrap();
/// ```
#[must_use = "the rule ends when its guard is dropped; `keep` it to let it stay"]
pub struct RuleGuard {
    network: Network,
    rule: u64,
}

impl RuleGuard {
    pub(super) fn new(network: Network, rule: u64) -> Self {
        Self { network, rule }
    }

    /// Removes the rule now. Equivalent to dropping the guard.
    pub fn heal(self) {}

    /// Consumes the guard, and leaves the rule active until [`Network::heal`].
    pub fn keep(mut self) {
        // No rule has this number, so nothing ends when the guard is dropped.
        self.rule = 0;
    }
}

impl Drop for RuleGuard {
    fn drop(&mut self) {
        self.network.remove_rule(self.rule);
    }
}

impl fmt::Debug for RuleGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RuleGuard").field(&self.rule).finish()
    }
}
