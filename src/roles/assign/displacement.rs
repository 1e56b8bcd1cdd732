//! A backtracking search for moves that make room for an instance, if roles that are kept apart block all its nodes.
//!
//! To place an instance, the search takes a node, displaces all blockers there, and places each of them in the same
//! way. What it has placed stays. It deepens by the number of running instances that stop, so the first solution stops
//! the fewest. It reads no loads to choose a node, so the plans that are made while blockers stop reach the same nodes.

use std::collections::BTreeMap;

use super::eligibility::CandidateIndex;
use super::planner::PlacementPlanner;
use super::{Balance, PlacementReason};

/// The maximum number of running instances that stop for one missing instance.
const MAX_STOPS: usize = 8;

/// The maximum number of instances that one solution places, running or not. It bounds the recursion.
const MAX_PLACEMENTS: usize = 32;

/// An instance on a node, or one that waits for the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Slot {
    pub(super) row: usize,
    pub(super) candidate: CandidateIndex,
}

/// What it costs to take a node from an instance.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mobility {
    /// It does not run there yet.
    Planned,
    /// Its task must stop.
    Running,
    /// Its task must stop, although it has pinned the instance.
    Pinned,
    /// It is being handed over to the node, or the search has placed it there.
    Fixed,
}

/// What a search is for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    /// The role that lacks an instance.
    pub(super) row: usize,
    /// The only candidate that may get it.
    pub(super) only: Option<CandidateIndex>,
    /// Whether a role on every node that lists this role may lose an instance to it.
    pub(super) takes_from_every_node_roles: bool,
    /// Whether stalled candidates get no instance.
    pub(super) avoids_stalled: bool,
    /// Whether cordoned candidates get no instance.
    pub(super) avoids_cordons: bool,
    /// Whether the instances that their tasks have pinned stay.
    pub(super) avoids_pins: bool,
}

impl Goal {
    /// Any solution that moves instances, and ends none.
    pub(super) fn new(row: usize) -> Self {
        Self {
            row,
            only: None,
            takes_from_every_node_roles: false,
            avoids_stalled: false,
            avoids_cordons: false,
            avoids_pins: false,
        }
    }
}

/// The changes that place one more instance.
#[derive(Clone, Default, Debug)]
pub(super) struct Displacement {
    /// Instances that move. The one at index `i` goes to `placed[i + 1]`.
    pub(super) displaced: Vec<Slot>,
    /// The new instance first.
    pub(super) placed: Vec<Slot>,
    /// Instances of roles on every node that end.
    pub(super) yielded: Vec<Slot>,
}

/// A node that an instance could get, with the instances that would have to leave it.
struct Choice {
    candidate: CandidateIndex,
    blockers: Vec<(Slot, Mobility)>,
    stops: usize,
    /// How many of the stops are of pinned instances.
    pins: usize,
}

/// The state of the searches of one plan.
pub(super) struct DisplacementSearch {
    /// For each role with conflicts, its instances by node.
    slots: Vec<BTreeMap<usize, (CandidateIndex, Mobility)>>,
    /// How many more nodes and blockers may be examined.
    pub(super) steps_left: usize,
    path: Displacement,
    /// Whether the limit of stops has ruled out a choice, so that a deeper search may succeed.
    was_cut_off: bool,
}

impl DisplacementSearch {
    pub(super) fn new(planner: &PlacementPlanner<'_>) -> Self {
        let slots = (0..planner.rows.len()).map(|row| slots_of_role(planner, row)).collect();
        Self { slots, steps_left: 0, path: Displacement::default(), was_cut_off: false }
    }

    /// Reads the instances of a role again, after the planner has changed them.
    pub(super) fn refresh(&mut self, planner: &PlacementPlanner<'_>, row: usize) {
        self.slots[row] = slots_of_role(planner, row);
    }

    /// The solution that stops the fewest instances; `None` if there is none within the limits.
    pub(super) fn find(&mut self, planner: &PlacementPlanner<'_>, goal: Goal) -> Option<Displacement> {
        let max_stops = if planner.balance == Balance::Off { 0 } else { MAX_STOPS };
        for stops in 0..=max_stops {
            self.was_cut_off = false;
            let found = self.place_next(planner, goal, stops);
            debug_assert!(self.path.placed.is_empty(), "the search undoes its changes");
            if found.is_some() || !self.was_cut_off {
                return found;
            }
        }
        None
    }

    /// Places the first instance of the path that has no node, and then all others.
    fn place_next(&mut self, planner: &PlacementPlanner<'_>, goal: Goal, stops_left: usize) -> Option<Displacement> {
        let row = match self.path.placed.len().checked_sub(1).map(|index| self.path.displaced.get(index)) {
            None => goal.row,
            Some(Some(displaced)) => displaced.row,
            Some(None) => return Some(self.path.clone()),
        };
        for Choice { candidate, blockers, stops, .. } in self.choices(planner, goal, row, stops_left)? {
            let node = planner.node_of[candidate];
            let lengths = (self.path.displaced.len(), self.path.yielded.len());
            for (blocker, _) in &blockers {
                let ends = self.path.placed.is_empty() && self.yields_to(planner, goal, blocker.row);
                if ends { &mut self.path.yielded } else { &mut self.path.displaced }.push(*blocker);
                self.slots[blocker.row].remove(&node);
            }
            self.slots[row].insert(node, (candidate, Mobility::Fixed));
            self.path.placed.push(Slot { row, candidate });

            let found = self.place_next(planner, goal, stops_left - stops);

            self.path.placed.pop();
            self.slots[row].remove(&node);
            for (blocker, mobility) in blockers {
                self.slots[blocker.row].insert(node, (blocker.candidate, mobility));
            }
            self.path.displaced.truncate(lengths.0);
            self.path.yielded.truncate(lengths.1);
            if found.is_some() || self.steps_left == 0 {
                return found;
            }
        }
        None
    }

    /// The nodes that the next instance could get, the best first. `None` if the steps are used up.
    fn choices(
        &mut self,
        planner: &PlacementPlanner<'_>,
        goal: Goal,
        row: usize,
        stops_left: usize,
    ) -> Option<Vec<Choice>> {
        let conflicts = planner.anti_affinity.conflicting_roles(row).range(..self.slots.len());
        let candidates = &planner.rows[row].eligible.candidates;
        let steps = candidates.len() + conflicts.clone().map(|other| 1 + self.slots[*other].len()).sum::<usize>();
        self.steps_left = self.steps_left.saturating_sub(steps);
        if self.steps_left == 0 {
            return None;
        }
        let mut blockers_by_node = vec![Vec::new(); planner.instance_counts.len()];
        for &other in conflicts {
            for (node, &(candidate, mobility)) in &self.slots[other] {
                blockers_by_node[*node].push((Slot { row: other, candidate }, mobility));
            }
        }
        let only = goal.only.filter(|_| self.path.placed.is_empty());
        let room = if planner.may_search_for_room(row) { MAX_PLACEMENTS - 1 - self.path.displaced.len() } else { 0 };
        let runs_until_free =
            |row: usize| planner.rows.get(row).is_some_and(|it| it.spec.runs_until_successor_is_free());
        let origin = self.path.placed.len().checked_sub(1).map(|index| self.path.displaced[index].candidate);
        let is_running = origin.and_then(|at| planner.rows[row].hosts.get(&at)).is_some_and(|host| host.is_incumbent());
        // Two instances that both keep running could wait for each other's nodes.
        let may_deadlock = |node: usize| {
            is_running
                && runs_until_free(row)
                && planner.anti_affinity.conflicting_roles_running_on(row, node).any(runs_until_free)
        };
        let mut choices = Vec::new();
        for &candidate in candidates.iter().filter(|candidate| only.is_none_or(|only| only == **candidate)) {
            let node = planner.node_of[candidate];
            let blockers = blockers_by_node[node].as_slice();
            let count = |kind| blockers.iter().filter(|(_, mobility)| *mobility == kind).count();
            let pins = count(Mobility::Pinned);
            if self.slots[row].contains_key(&node)
                || blockers.len() > room
                || count(Mobility::Fixed) > 0
                || may_deadlock(node)
                || (goal.avoids_stalled && planner.is_candidate_stalled(candidate))
                || (goal.avoids_cordons && planner.is_cordoned(candidate))
                || (goal.avoids_pins && pins > 0)
            {
                continue;
            }
            let stops = count(Mobility::Running) + pins;
            if stops > stops_left {
                self.was_cut_off = true;
            } else {
                choices.push(Choice { candidate, blockers: blockers.to_vec(), stops, pins });
            }
        }
        let in_zone = |candidate: CandidateIndex| {
            let Some(zones) = planner.candidate_zones(row) else { return 0 };
            self.slots[row].values().filter(|(other, _)| zones[*other] == zones[candidate]).count()
        };
        let after_failure = |candidate: CandidateIndex| {
            let turn = planner.turn_after_failure(goal.row, candidate)?;
            // The node that has given the role up is empty. Blockers that went elsewhere would move again for balance.
            Some(if self.path.placed.is_empty() {
                turn
            } else {
                planner.instance_counts[planner.node_of[candidate]] as u64
            })
        };
        choices.sort_by_cached_key(|Choice { candidate, blockers, stops, pins }| {
            let rank = planner.rendezvous_rank(row, *candidate);
            (
                planner.is_cordoned(*candidate),
                *pins,
                *stops,
                blockers.len(),
                in_zone(*candidate),
                after_failure(*candidate),
                rank,
            )
        });
        Some(choices)
    }

    /// Whether an instance of a role ends for the goal, instead of moving. It never loses its last node.
    fn yields_to(&self, planner: &PlacementPlanner<'_>, goal: Goal, row: usize) -> bool {
        goal.takes_from_every_node_roles && planner.yields_nodes_to(row, goal.row) && self.slots[row].len() > 1
    }
}

fn slots_of_role(planner: &PlacementPlanner<'_>, row: usize) -> BTreeMap<usize, (CandidateIndex, Mobility)> {
    if planner.anti_affinity.conflicting_roles(row).is_empty() {
        return BTreeMap::new();
    }
    let role = &planner.rows[row];
    let hosts = role.hosts.iter().map(|(candidate, host)| match host.why {
        PlacementReason::Incumbent if host.is_pinned_by_task => (*candidate, Mobility::Pinned),
        PlacementReason::Incumbent => (*candidate, Mobility::Running),
        PlacementReason::Reserved => (*candidate, Mobility::Fixed),
        _ => (*candidate, Mobility::Planned),
    });
    let waits = role.waits.iter().map(|candidate| match role.blocked_successors.contains(candidate) {
        true => (*candidate, Mobility::Fixed),
        false => (*candidate, Mobility::Planned),
    });
    hosts.chain(waits).map(|slot| (planner.node_of[slot.0], slot)).collect()
}
