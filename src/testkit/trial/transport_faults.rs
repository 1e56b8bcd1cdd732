//! Faults of one transport only: streams fail while datagrams arrive, the reverse,
//! and paths that pass only small datagrams.
//!
//! These faults have their own random number generator, so that the other faults of a seed stay the same.

use std::time::Duration;

use super::super::rng::Rng;
use super::TrialRun;
use super::fault_rules::ActiveFaultRules;
use crate::testkit::{NetworkRule, NodeIndex};

/// The current faults of single transports.
#[derive(Debug)]
pub(super) struct TransportFaults {
    rng: Rng,
    /// Percentage of steps in which a fault starts or ends.
    percent: usize,
    pub(super) rules: ActiveFaultRules,
    /// When such a fault was last active.
    last_active: Option<Duration>,
}

impl TransportFaults {
    pub(super) fn new(seed: u64, is_allowed: bool) -> Self {
        let mut rng = Rng::new(seed ^ 0x7374_7265_616d);
        let percent = *rng.pick(&[0, 0, 2, 8]);
        Self {
            rng,
            percent: if is_allowed { percent } else { 0 },
            rules: ActiveFaultRules::default(),
            last_active: None,
        }
    }

    /// Whether such a fault was active at or after `since`.
    pub(super) fn was_active_since(&self, since: Duration) -> bool {
        self.last_active.is_some_and(|at| at >= since)
    }

    pub(super) fn update_last_active(&mut self, now: Duration) {
        if !self.rules.is_empty() {
            self.last_active = Some(now);
        }
    }

    /// A random rule for these nodes, split in this order, and whether it is severe (see [`ActiveFaultRules`]).
    fn random_rule(&mut self, nodes: &[NodeIndex]) -> (NetworkRule, bool) {
        let at = self.rng.between(1, nodes.len() - 1);
        let (one, other) = nodes.split_at(at);
        match self.rng.below(8) {
            0 => (NetworkRule::no_streams().between(one, other), false),
            1 => (NetworkRule::no_streams().from(one).to(other), false),
            2 => (NetworkRule::no_datagrams().between(one, other), true),
            3 => (NetworkRule::streams_unanswered().to(one), false),
            4 => (NetworkRule::streams_closed().between(one, other), false),
            5 => (NetworkRule::streams_refused().to(one), false),
            6 => (NetworkRule::resets(*self.rng.pick(&[0.01, 0.05, 0.3, 1.0])).from(one), false),
            _ => (NetworkRule::largest_datagram(*self.rng.pick(&[300, 600, 1_200, 1_399])).between(one, other), true),
        }
    }
}

impl TrialRun {
    /// Starts or ends a fault of one transport.
    pub(super) fn step_transport_faults(&mut self) {
        let now = self.simulation.elapsed();
        let mut nodes = self.simulation.nodes();
        let carriers = &mut self.transport_faults;
        carriers.update_last_active(now);
        if !carriers.rng.percent(carriers.percent) {
            return;
        }
        if !carriers.rules.is_empty() && carriers.rng.percent(40) {
            let at = carriers.rng.below(carriers.rules.len());
            let guard = carriers.rules.remove(at);
            return self.log.push(now, format_args!("{guard:?} is healed"));
        }
        for at in (1..nodes.len()).rev() {
            nodes.swap(at, carriers.rng.below(at + 1));
        }
        let (rule, harsh) = carriers.random_rule(&nodes);
        let what = format!("{rule:?}");
        let guard = self.simulation.network().add(rule.clone());
        self.log.push(now, format_args!("{guard:?}: {what}"));
        self.transport_faults.rules.add(guard, rule, harsh);
        self.transport_faults.update_last_active(now);
        self.update_fault_facts();
    }
}
