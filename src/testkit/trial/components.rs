//! Tracks which nodes have converged with each other, and what happened between two ticks of the invariants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::settled::{ConvergedNodeGroup, SettledPlacement, SettledPlacementChange};
use super::{INVARIANT_TICK_INTERVAL, TrialRun};
use crate::engine::Event;
use crate::id::ReplicaId;
use crate::roles::Balance;
use crate::testkit::NodeIndex;

/// The last settled state of every node, and the changes of membership that it has seen since.
#[derive(Debug, Default)]
pub(super) struct ConvergenceHistory {
    /// The last settled state of each node.
    settled: BTreeMap<NodeIndex, Arc<SettledPlacement>>,
    /// Number of events already read, and the members that the node lost or met since the settled state.
    /// `None` stands for an event of the node itself.
    events: BTreeMap<NodeIndex, (usize, Vec<Option<ReplicaId>>)>,
    /// When the first of these events happened.
    first_change: BTreeMap<NodeIndex, MembershipChange>,
    /// When each node last lost or met a member.
    last_change: BTreeMap<NodeIndex, Duration>,
    /// The same without evictions: that of a Down member leaves the view, and so the rebalance delay, as it is.
    last_view_change: BTreeMap<NodeIndex, Duration>,
}

/// A node lost or met a member.
#[derive(Clone, Copy, Debug)]
struct MembershipChange {
    at: Duration,
    /// Before that, the node's membership was stable for so long that roles may have moved for balance.
    was_stable: bool,
}

/// Whether the rebalance delay may have passed by `now`, if members last came or went at `since`. Allows for one tick
/// interval.
fn has_rebalance_delay_passed(since: Duration, now: Duration) -> bool {
    now + INVARIANT_TICK_INTERVAL >= since + Balance::CALM
}

impl TrialRun {
    /// Updates the converged components and the settled states.
    pub(super) fn update_converged_groups(&mut self) {
        self.record_membership_changes();
        let before = std::mem::take(&mut self.facts.components);
        let now = self.simulation.elapsed();
        let mut found: Vec<ConvergedNodeGroup> = Vec::new();
        for node in self.simulation.alive() {
            if self.simulation.status(node).is_none_or(|status| !status.agreed) {
                continue;
            }
            let Some(engine) = self.simulation.engine(node) else { continue };
            let fingerprint = engine.assignment().0;
            let mut view: Vec<ReplicaId> = engine.view().collect();
            view.sort();
            if let Some(there) = found.iter_mut().find(|there| there.fingerprint == fingerprint && there.view == view) {
                there.nodes.push(node);
                continue;
            }
            let earlier = before.iter().find(|earlier| earlier.view == view);
            let same = earlier.filter(|earlier| earlier.fingerprint == fingerprint);
            let since = same.map_or(now, |same| same.since);
            let view_since = earlier.map_or(now, |earlier| earlier.view_since);
            found.push(ConvergedNodeGroup { nodes: vec![node], view, fingerprint, since, view_since });
        }
        found.retain(|component| component.view.len() == component.nodes.len());
        // A member may have gone and come back between two ticks.
        for component in &mut found {
            let met = component.nodes.iter().filter_map(|node| self.convergence.last_change.get(node)).max();
            component.view_since = met.map_or(component.view_since, |met| component.view_since.max(*met));
        }
        self.facts.components = found;
        self.update_settled_states();
    }

    /// Records which members came and went since the last tick, from the events of each node.
    fn record_membership_changes(&mut self) {
        let now = self.simulation.elapsed();
        for node in self.simulation.alive() {
            let events = self.simulation.events(node);
            let (from, met) = self.convergence.events.entry(node).or_default();
            let known = met.len();
            met.extend(events[*from..].iter().filter_map(member_affected_by_event));
            let mut changes = events[*from..].iter().filter(|event| member_affected_by_event(event).is_some());
            let changes_view = changes.any(|event| !matches!(event, Event::Evicted { .. }));
            *from = events.len();
            if met.len() > known {
                self.convergence.last_change.insert(node, now);
                let last = self.convergence.last_view_change.get(&node).copied();
                self.convergence.last_view_change.extend(changes_view.then_some((node, now)));
                let was_calm = last.is_some_and(|last| has_rebalance_delay_passed(last, now));
                self.convergence.first_change.entry(node).or_insert(MembershipChange { at: now, was_stable: was_calm });
            }
        }
    }

    fn update_settled_states(&mut self) {
        self.facts.settled_transitions.clear();
        let now = self.simulation.elapsed();
        for component in &self.facts.components {
            let settled = |node: &NodeIndex| self.convergence.settled.get(node);
            let before = settled(&component.nodes[0]).cloned();
            if before.as_ref().is_some_and(|before| before.fingerprint == component.fingerprint) {
                continue;
            }
            let Some(after) = SettledPlacement::new(&self.simulation, component, self.facts.changes) else { continue };
            let after = Arc::new(after);
            let together = |before: &Arc<SettledPlacement>| {
                component.nodes.iter().all(|node| settled(node).is_some_and(|own| Arc::ptr_eq(own, before)))
            };
            if let Some(before) = before.filter(together) {
                let mut lost = before.view.iter().filter(|member| !component.view.contains(member)).copied();
                let (lost, more) = (lost.next(), lost.next().is_some());
                let met =
                    |node: &NodeIndex| self.convergence.events.get(node).map_or(&[][..], |(_, met)| met.as_slice());
                let calm = component.nodes.iter().all(|node| met(node).iter().all(|met| met.is_some() && *met == lost));
                if !more && calm && after.differs_only_by_lost_member(&before, lost) {
                    let (losses, calm) = &mut self.facts.transition_counts;
                    *(if lost.is_some() { losses } else { calm }) += 1;
                    let first_met =
                        || component.nodes.iter().filter_map(|node| self.convergence.first_change.get(node));
                    let on_the_way = before.uneven && first_met().any(|met| met.was_stable);
                    let first = first_met().map(|met| met.at).min();
                    let calm = on_the_way || first.is_none_or(|first| has_rebalance_delay_passed(first, now));
                    self.facts.settled_transitions.push(SettledPlacementChange {
                        before,
                        after: Arc::clone(&after),
                        lost,
                        may_rebalance: calm,
                    });
                }
            }
            for node in &component.nodes {
                self.convergence.settled.insert(*node, Arc::clone(&after));
                self.convergence.first_change.remove(node);
                if let Some((_, met)) = self.convergence.events.get_mut(node) {
                    met.clear();
                }
            }
        }
    }
}

/// The member that an event concerns, if the event may cause a move. `Some(None)` stands for the node itself.
fn member_affected_by_event(event: &Event) -> Option<Option<ReplicaId>> {
    match event {
        Event::Joined { replica, .. }
        | Event::Rejoined { replica, .. }
        | Event::Down { replica, .. }
        | Event::Left { replica, .. }
        | Event::Evicted { replica, .. } => Some(Some(*replica)),
        Event::Ready | Event::Unready { .. } | Event::IslandsMerged { .. } => Some(None),
        _ => None,
    }
}
