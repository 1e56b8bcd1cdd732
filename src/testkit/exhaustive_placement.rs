//! Decides by trying all placements whether roles that are kept apart fit on a set of nodes. It shares no code
//! with the planner.

use std::collections::BTreeSet;

use super::NodeIndex;

/// What one role asks for.
pub(crate) struct Demand {
    pub(crate) instances: usize,
    pub(crate) eligible: Vec<NodeIndex>,
    /// The positions of the demands that must not share a node with this one.
    pub(crate) apart_from: BTreeSet<usize>,
    /// The nodes on which it runs, if it must not have a gap.
    pub(crate) gapless_on: BTreeSet<NodeIndex>,
}

impl Demand {
    /// Whether it would give up a node, and need one on which an excluding role without gaps runs.
    fn needs_gap(&self, demands: &[Self], nodes: &[NodeIndex]) -> bool {
        let is_taken = |node: &NodeIndex| self.apart_from.iter().any(|other| demands[*other].gapless_on.contains(node));
        self.gapless_on.iter().any(|node| !nodes.contains(node)) && nodes.iter().any(is_taken)
    }
}

/// The nodes of each role in a placement that meets all demands, if there is one.
pub(crate) fn find_placement(demands: &[Demand]) -> Option<Vec<Vec<NodeIndex>>> {
    let mut chosen = vec![Vec::new(); demands.len()];
    complete(demands, &mut chosen, 0, 0).then_some(chosen)
}

/// Tries all completions. The role at `role` takes only eligible nodes at position `first` or later.
fn complete(demands: &[Demand], chosen: &mut [Vec<NodeIndex>], role: usize, first: usize) -> bool {
    let Some(demand) = demands.get(role) else { return true };
    if chosen[role].len() == demand.instances {
        return !demand.needs_gap(demands, &chosen[role]) && complete(demands, chosen, role + 1, 0);
    }
    for (position, node) in demand.eligible.iter().enumerate().skip(first) {
        if demand.apart_from.iter().all(|other| !chosen[*other].contains(node)) {
            chosen[role].push(*node);
            if complete(demands, chosen, role, position + 1) {
                return true;
            }
            chosen[role].pop();
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Singletons in a ring, each apart from its neighbours.
    fn ring(roles: usize, nodes: usize) -> Vec<Demand> {
        let demand = |role: usize| Demand {
            instances: 1,
            eligible: (0..nodes).map(NodeIndex).collect(),
            apart_from: [(role + 1) % roles, (role + roles - 1) % roles].into(),
            gapless_on: BTreeSet::new(),
        };
        (0..roles).map(demand).collect()
    }

    #[test]
    fn an_even_ring_needs_two_nodes_and_an_odd_ring_three() {
        let fits = [(4, 1), (4, 2), (5, 2), (5, 3)].map(|(roles, nodes)| find_placement(&ring(roles, nodes)).is_some());
        assert_eq!(fits, [false, true, false, true]);
    }
}
