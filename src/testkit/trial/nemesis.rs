//! The faults that a trial injects, and the actions of its applications.

use std::time::Duration;

use super::fault_rules::ActiveFaultRules;
use super::plan::TrialAction;
use super::{BrokenInvariant, Habits, LEAVE_TIMEOUT, TrialRun};
use crate::engine::Engine;
use crate::roles::RoleSpec;
use crate::testkit::skew::Skew;
use crate::testkit::{Delay, NetworkRule, NodeIndex, Simulation};

/// The current faults.
#[derive(Debug, Default)]
pub(super) struct Nemesis {
    pub(super) rules: ActiveFaultRules,
    leaving_nodes: Vec<LeavingNode>,
    /// When a process ended the last time.
    pub(super) ended_at: Duration,
}

/// A node that was asked to leave.
#[derive(Clone, Debug)]
pub(super) struct LeavingNode {
    pub(super) node: NodeIndex,
    pub(super) since: Duration,
    /// Number of replies that the node had given before.
    pub(super) replies: usize,
    /// The staying nodes that could take over.
    pub(super) successors: Vec<NodeIndex>,
}

/// Maximum number of nodes that join late.
const MAX_LATE_JOINERS: usize = 2;

impl Nemesis {
    /// Removes and returns the nodes that were asked to leave and no longer run.
    pub(super) fn take_departed_nodes(&mut self, simulation: &Simulation) -> Vec<LeavingNode> {
        if self.leaving_nodes.is_empty() {
            return Vec::new();
        }
        let (gone, still) = self.leaving_nodes.drain(..).partition(|leaver| simulation.engine(leaver.node).is_none());
        self.leaving_nodes = still;
        gone
    }

    /// Records that a node's process ended in another way.
    fn record_node_crash(&mut self, node: NodeIndex, now: Duration) {
        self.leaving_nodes.retain(|leaver| leaver.node != node);
        self.ended_at = now;
    }
}

impl TrialRun {
    pub(super) fn apply_action(&mut self, action: TrialAction) -> Result<(), BrokenInvariant> {
        match action {
            TrialAction::Put | TrialAction::Remove => return self.write_random_key(action == TrialAction::Put),
            TrialAction::Kill | TrialAction::Unplug => self.crash_random_node(action),
            TrialAction::Restart | TrialAction::ChangeRole => self.restart_random_node(action),
            TrialAction::Join if self.simulation.nodes().len() < self.facts.initial_nodes + MAX_LATE_JOINERS => {
                let node = self.add_node();
                self.log_action(format_args!("{node:?} joins"));
            }
            TrialAction::Leave => self.leave_random_node(),
            TrialAction::Sample => self.set_random_node_load(),
            TrialAction::AddRole => self.add_role(),
            TrialAction::RemoveRole => self.remove_role(),
            TrialAction::Pause => self.pause_random_node(),
            TrialAction::Resume => {
                let still: Vec<_> =
                    self.simulation.nodes().into_iter().filter(|node| self.simulation.is_paused(*node)).collect();
                if let Some(node) = self.pick_node(&still) {
                    self.log_action(format_args!("{node:?} goes on"));
                    self.simulation.resume(node);
                }
            }
            TrialAction::SetClock => {
                let nodes = self.simulation.nodes();
                let spread = i64::try_from(self.profile.skew_ms).unwrap_or_default();
                let skew = i64::try_from(self.rng.below(2 * self.profile.skew_ms + 1)).unwrap_or_default() - spread;
                if let Some(node) = self.pick_node(&nodes) {
                    self.log_action(format_args!("the clock of {node:?} is set {skew} ms off"));
                    self.simulation.set_skew(node, Skew::from_millis(skew));
                }
            }
            TrialAction::HealOne if !self.nemesis.rules.is_empty() => {
                let at = self.rng.below(self.nemesis.rules.len());
                let guard = self.nemesis.rules.remove(at);
                self.log_action(format_args!("{guard:?} is healed"));
            }
            TrialAction::HealAll => {
                self.log_action(format_args!("all is healed"));
                self.nemesis.rules.clear();
                self.transport_faults.rules.clear();
            }
            TrialAction::Join | TrialAction::HealOne | TrialAction::Wait => {}
            _ => self.inject_network_fault(action),
        }
        Ok(())
    }

    fn log_action(&mut self, what: std::fmt::Arguments<'_>) {
        self.log.push(self.simulation.elapsed(), what);
    }

    fn pick_node(&mut self, among: &[NodeIndex]) -> Option<NodeIndex> {
        (!among.is_empty()).then(|| *self.rng.pick(among))
    }

    /// Nodes that run and are not about to leave.
    pub(super) fn running_nodes_not_leaving(&self) -> Vec<NodeIndex> {
        self.simulation.alive().into_iter().filter(|node| !self.facts.leaving.contains(node)).collect()
    }

    pub(super) fn stopped_nodes(&self) -> Vec<NodeIndex> {
        self.simulation.nodes().into_iter().filter(|node| self.simulation.engine(*node).is_none()).collect()
    }

    fn write_random_key(&mut self, put: bool) -> Result<(), BrokenInvariant> {
        let staying = self.running_nodes_not_leaving();
        let Some(node) = self.pick_node(&staying) else { return Ok(()) };
        let key = format!("k{}", self.rng.below(self.profile.keys));
        let value = format!("v{:_<width$}", self.history.writes().len(), width = self.profile.value_bytes);
        let table = self.history.table().clone();
        // The removal of a missing row is not a write.
        if !put && self.simulation.store(node).get(&table, key.as_bytes()).is_none() {
            return Ok(());
        }
        let outcome = if put {
            self.simulation.put(node, &table, key.as_bytes(), value.as_bytes())
        } else {
            self.simulation.remove(node, &table, key.as_bytes())
        };
        if outcome.is_err() {
            return Ok(());
        }
        self.log_action(format_args!("{node:?} {} {key} {value:.12}", if put { "puts" } else { "removes" }));
        let store = self.simulation.store(node).clone();
        let written =
            self.history.record_write(node, &store, &key).map_err(|why| ("a write is served to others", why))?.clone();
        self.check_invariants(|invariant, scene| invariant.on_write(scene, &written))
    }

    fn crash_random_node(&mut self, action: TrialAction) {
        let alive = self.simulation.alive();
        let Some(node) = self.pick_node(&alive).filter(|_| alive.len() > 1) else { return };
        self.crash_node(node, action);
    }

    /// Ends a process by [`TrialAction::Kill`] or [`TrialAction::Unplug`].
    pub(super) fn crash_node(&mut self, node: NodeIndex, action: TrialAction) {
        if action == TrialAction::Kill {
            self.simulation.kill(node);
        } else {
            self.simulation.unplug(node);
        }
        self.facts.leaving.retain(|leaver| *leaver != node);
        self.nemesis.record_node_crash(node, self.simulation.elapsed());
        let lost = self.mark_lost_writes();
        self.log_action(format_args!("{action:?} {node:?}, lost {lost:?}"));
    }

    /// Starts a stopped node, or restarts a running one with another spec of a role.
    fn restart_random_node(&mut self, action: TrialAction) {
        let changes = action == TrialAction::ChangeRole;
        let nodes = if changes { self.running_nodes_not_leaving() } else { self.stopped_nodes() };
        let Some(node) = self.pick_node(&nodes).filter(|_| !changes || nodes.len() > 1) else { return };
        if changes {
            let spec = self.workload.random_role_request();
            self.record_role_request(&spec);
            self.log_action(format_args!("{node:?} is restarted and asks for {spec:?}"));
            self.simulation.reconfigure(node, |options| options.role(spec));
            self.simulation.kill(node);
            self.nemesis.record_node_crash(node, self.simulation.elapsed());
            self.mark_lost_writes();
        } else {
            self.log_action(format_args!("restart {node:?}"));
        }
        // The new process requests the roles of the former one again.
        self.facts.changes += 1;
        self.facts.processes += 1;
        self.simulation.restart(node);
    }

    fn record_role_request(&mut self, spec: &RoleSpec) {
        let now = self.simulation.elapsed();
        self.facts.record_role_request(spec, now);
        self.facts.changes += 1;
    }

    /// Requests a new role at a running node, or another spec of a known role.
    fn add_role(&mut self) {
        let staying = self.running_nodes_not_leaving();
        let Some(node) = self.pick_node(&staying) else { return };
        let spec = self.workload.random_role_request();
        self.log_action(format_args!("{node:?} asks for {spec:?}"));
        if !self.facts.requested_role_names().contains(spec.name.as_str()) {
            self.facts.optional_roles.insert(spec.name.clone());
        }
        self.record_role_request(&spec);
        self.simulation.add_role(node, spec);
    }

    fn remove_role(&mut self) {
        let staying = self.running_nodes_not_leaving();
        let Some(node) = self.pick_node(&staying) else { return };
        let names: Vec<String> = self.facts.requested_role_names().into_iter().map(str::to_owned).collect();
        let role = self.rng.pick(&names).clone();
        self.log_action(format_args!("{node:?} removes {role:?}"));
        self.simulation.remove_role(node, &role);
        self.facts.changes += 1;
        self.facts.optional_roles.insert(role);
    }

    /// Changes the load of one node.
    fn set_random_node_load(&mut self) {
        let alive = self.simulation.alive();
        if let Some(node) = self.pick_node(&alive) {
            let value = *self.rng.pick(&[0, 1, 3, 10, 100, 10_000]);
            self.log_action(format_args!("{node:?} measures {value}"));
            self.simulation.sample(node, f64::from(value));
        }
    }

    fn leave_random_node(&mut self) {
        let staying = self.running_nodes_not_leaving();
        let Some(node) = self.pick_node(&staying).filter(|_| staying.len() > 1) else { return };
        self.ask_to_leave(node);
    }

    pub(super) fn ask_to_leave(&mut self, node: NodeIndex) {
        self.log_action(format_args!("{node:?} is asked to leave"));
        let (since, replies) = (self.simulation.elapsed(), self.simulation.replies(node).len());
        self.facts.leaving.push(node);
        let mut company = self.running_nodes_not_leaving();
        let roster = self.simulation.engine(node).map(Engine::roster);
        company.retain(|other| {
            let store = self.simulation.store(*other);
            store.is_open() && roster.is_some_and(|roster| roster.is_admitted(store.replica()))
        });
        self.nemesis.leaving_nodes.push(LeavingNode { node, since, replies, successors: company });
        self.simulation.leave(node, LEAVE_TIMEOUT);
    }

    fn pause_random_node(&mut self) {
        let running: Vec<NodeIndex> =
            self.simulation.alive().into_iter().filter(|node| !self.simulation.is_paused(*node)).collect();
        if let Some(node) = self.pick_node(&running).filter(|_| running.len() > 1) {
            self.log_action(format_args!("{node:?} stands still"));
            self.simulation.pause(node);
            self.update_fault_facts();
        }
    }

    pub(super) fn add_network_fault(&mut self, what: &str, rule: NetworkRule, harsh: bool) {
        let guard = self.simulation.network().add(rule.clone());
        self.log_action(format_args!("{guard:?}: {what}"));
        self.nemesis.rules.add(guard, rule, harsh);
        self.update_fault_facts();
    }

    fn inject_network_fault(&mut self, action: TrialAction) {
        let mut nodes = self.simulation.nodes();
        for at in (1..nodes.len()).rev() {
            nodes.swap(at, self.rng.below(at + 1));
        }
        let at = self.rng.between(1, nodes.len() - 1);
        let (one, other) = nodes.split_at(at);
        // In the plan `Lossy`, loss and delays stay within the limits under which no live node may be declared Down.
        let gentle = self.profile.plan == super::Plan::Lossy;
        let share = |rng: &mut super::Rng, most: usize| rng.below(most + 1) as f64 / 100.0;
        let ms = |ms: usize| Duration::from_millis(ms as u64);
        let rng = &mut self.rng;
        let (rule, harsh) = match action {
            TrialAction::Cut => (NetworkRule::cut().between(one, other), true),
            TrialAction::CutOneWay => (NetworkRule::cut().from(one).to(other), true),
            // The last node reaches both sides, which do not reach each other.
            TrialAction::Bridge => (NetworkRule::cut().between(one, &other[..other.len() - 1]), true),
            TrialAction::Reject => (NetworkRule::rejection().between(&one[..1], &other[..1]), true),
            TrialAction::Mute => (NetworkRule::no_broadcast().between(one, other), false),
            TrialAction::Slow => {
                (NetworkRule::congested(*rng.pick(&[20_000, 200_000, 2_000_000]), 20_000).from(one), true)
            }
            TrialAction::Loss => (NetworkRule::loss(share(rng, if gentle { 3 } else { 40 })), !gentle),
            TrialAction::Duplicate => (NetworkRule::duplication(share(rng, 30)), false),
            TrialAction::Reorder => {
                (NetworkRule::reordering(share(rng, 30), ms(if gentle { 10 } else { 200 })), !gentle)
            }
            TrialAction::Delay if gentle => (NetworkRule::delay(Delay::Uniform(ms(0), ms(rng.between(1, 5)))), false),
            TrialAction::Delay => {
                let delay = match rng.below(3) {
                    0 => Delay::Uniform(ms(0), ms(*rng.pick(&[1, 10, 50]))),
                    1 => Delay::Exponential { mean: ms(*rng.pick(&[1, 10, 30])) },
                    _ => Delay::Tail { usual: ms(1), late: ms(500), share: 0.02 },
                };
                (NetworkRule::delay(delay), true)
            }
            TrialAction::Flip => (NetworkRule::flips(share(rng, 5)), true),
            _ => return,
        };
        if gentle && self.nemesis.rules.len() >= 3 {
            // Rules compose, and the limit applies to all of them together.
            self.nemesis.rules.clear();
        }
        let what = format!("{action:?} {one:?} | {other:?}: {rule:?}");
        self.add_network_fault(&what, rule, harsh);
    }

    /// Ends all faults and starts all hosts.
    pub(super) fn heal_all_faults(&mut self) -> Result<(), BrokenInvariant> {
        self.log_action(format_args!("nothing hurts any more"));
        self.restore_correct_keys();
        self.nemesis.rules.clear();
        self.transport_faults.rules.clear();
        for node in self.simulation.nodes() {
            self.simulation.resume(node);
            // A task that keeps failing never comes to rest.
            self.simulation.set_habits(node, Habits { fails_percent: 0, ..self.workload.habits });
        }
        let timeout = self.simulation.elapsed() + LEAVE_TIMEOUT + Duration::from_secs(2);
        while !self.facts.leaving.is_empty() {
            self.run_checking_invariants_for(Duration::from_millis(100))?;
            if self.simulation.elapsed() > timeout {
                return Err(("a node that was asked to leave leaves", format!("{:?} did not", self.facts.leaving)));
            }
        }
        for node in self.stopped_nodes() {
            self.facts.processes += 1;
            self.simulation.restart(node);
        }
        Ok(())
    }
}
