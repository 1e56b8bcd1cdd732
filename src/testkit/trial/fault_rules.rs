//! The rules of the simulated network that are in force in a trial.

use crate::testkit::{NetworkRule, NodeIndex, RuleGuard};

/// The rules in force. A rule is severe if the network is then worse than allowed by the promise that no live node is
/// declared Down. A severe rule is also kept as a value.
#[derive(Debug, Default)]
pub(super) struct ActiveFaultRules(Vec<(RuleGuard, Option<NetworkRule>)>);

impl ActiveFaultRules {
    pub(super) fn add(&mut self, guard: RuleGuard, rule: NetworkRule, harsh: bool) {
        self.0.push((guard, harsh.then_some(rule)));
    }

    /// Ends the rule at this index.
    pub(super) fn remove(&mut self, at: usize) -> RuleGuard {
        self.0.swap_remove(at).0
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any severe rule is in force.
    pub(super) fn has_severe_rule(&self) -> bool {
        self.severe_rules().next().is_some()
    }

    /// Whether a severe rule applies between two nodes, in either direction.
    pub(super) fn has_severe_rule_between(&self, one: NodeIndex, other: NodeIndex) -> bool {
        self.severe_rules().any(|rule| rule.applies(one, other) || rule.applies(other, one))
    }

    fn severe_rules(&self) -> impl Iterator<Item = &NetworkRule> {
        self.0.iter().filter_map(|(_, harsh)| harsh.as_ref())
    }
}
