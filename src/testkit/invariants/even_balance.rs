//! With [`Balance::Even`], roles are distributed evenly once no member has come or gone for a while.
//!
//! Users expect this after a crash, a restart or a join: no node has two instances more than another node that could
//! take one and is not busier. Two kinds of instances are exempt: pinned ones, which moved less than a minute ago, and
//! those that are spread over zones, because the spread has priority.

use std::time::Duration;

use super::{Invariant, InvariantResult, NodeIndex, ObservedCluster, TrialGroundTruth};
use crate::roles::{Balance, RoleSpec};
use crate::testkit::oracle::PlacementOracle;
use crate::testkit::trial::settled::ConvergedNodeGroup;

/// How long the view must have been stable: the rebalance delay, and 8 s for the first
/// member to report it (1 s) and for the moves.
const EVEN_BALANCE_TIMEOUT: Duration = Balance::CALM.saturating_add(Duration::from_secs(8));

/// See the module.
#[derive(Default)]
pub(crate) struct EvenBalanceInvariant {
    has_checked: bool,
}

impl Invariant for EvenBalanceInvariant {
    fn name(&self) -> &'static str {
        "calm brings evenness"
    }

    fn was_on(&self, _: &TrialGroundTruth) -> bool {
        self.has_checked
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let is_quiet = |component: &&ConvergedNodeGroup| {
            cluster.facts.is_placement_settled(component, cluster.now())
                && cluster.now() > component.view_since + EVEN_BALANCE_TIMEOUT
                && !cluster.facts.has_paused_or_leaving_node(component, component.view_since)
        };
        for component in cluster.facts.components.iter().filter(is_quiet) {
            self.has_checked |= cluster.facts.balance == Balance::Even;
            check_even_balance(cluster, &component.nodes)?;
        }
        Ok(())
    }
}

fn check_even_balance(cluster: ObservedCluster<'_>, nodes: &[NodeIndex]) -> InvariantResult {
    let Some(oracle) = PlacementOracle::new(cluster.simulation, nodes) else { return Ok(()) };
    if oracle.input.balance != Balance::Even {
        return Ok(());
    }
    let hosts = oracle.hosts_by_role(cluster.simulation);
    let loads = oracle.instances_per_node(&hosts);
    for spec in oracle.input.roles.iter().filter(|spec| spec.spread_over.is_none()) {
        let movable =
            |node: &&NodeIndex| oracle.claim_of_node(&spec.name, **node).is_some_and(|held| !held.claim.pinned);
        for from in hosts[&spec.name].iter().filter(movable) {
            let gains = |to: &&NodeIndex| {
                loads[*to] + 2 <= loads[from] && oracle.reported_load(**to) <= oracle.reported_load(*from)
            };
            let may_go = |spec: &RoleSpec, to: NodeIndex| oracle.can_move_to(&hosts, spec, to);
            if let Some(to) = loads.keys().filter(gains).find(|to| may_go(spec, **to)) {
                return Err(format!("{:?} could go from {from:?} to {to:?}: {loads:?}", spec.name));
            }
        }
    }
    Ok(())
}
