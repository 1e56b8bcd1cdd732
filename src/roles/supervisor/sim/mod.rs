//! A simulated cluster of supervisors, for tests. Claims, reports, views and lists of specs are delivered separately,
//! late and out of order, and the newest version of each wins. Input: the events in the cluster ([`SupervisorSimOp`]).
//! Output: an error that describes the first broken rule.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use xxhash_rust::xxh3::Xxh3;

use super::super::{
    Candidate, Claim, ClaimState, ClaimWithHolder, IssuedFencingTokens, PlacementInput, Restarts, RoleSpec,
    assign_roles,
};
use super::*;
use crate::id::NodeId;
use crate::roles::{AffectedRoles, Balance};
use crate::time::HybridClock;

mod checks;
mod node;

use node::{ScheduledSimMessage, SupervisorSimMessage, SupervisorSimNode};

const SIM_STEPS_TO_SETTLE: u64 = 8;
pub(super) const SIM_ROLE_NAMES: [&str; 4] = ["w", "x", "y", "z"];
/// The number of steps that a leaving node waits for its roles to run elsewhere.
const DRAIN_TIMEOUT_STEPS: u64 = 300;
const SIM_RESTART_POLICY: Restarts = Restarts {
    max_failures: 2,
    window: Duration::from_millis(200),
    backoff_first: Duration::from_millis(5),
    backoff_max: Duration::from_millis(20),
    exclusion: Duration::from_millis(300),
};

/// splitmix64 (Steele, Lea and Flood, 2014).
struct SplitMix64Rng(u64);

impl SplitMix64Rng {
    fn next_below(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % sides
    }
}

pub(super) struct SupervisorSim {
    dice: SplitMix64Rng,
    step: u64,
    version: u64,
    next_id: u64,
    nodes: BTreeMap<ReplicaId, SupervisorSimNode>,
    specs: Vec<RoleSpec>,
    delivery: Vec<ScheduledSimMessage>,
    /// The maximum number of instances of a role that may run: its highest count since the cluster was last stable.
    limit: BTreeMap<String, usize>,
    /// Whether the cluster was partitioned. Each side may then run the full count.
    was_partitioned: bool,
    pub(super) starts: usize,
}

#[derive(Debug, Clone)]
pub(super) enum SupervisorSimOp {
    Join,
    Crash(u64),
    Leave(u64),
    Fail(u64),
    Spec { role: usize, kind: bool, arguments: bool, count: u32, gently: bool },
    RemoveSpec(usize),
    Partition(u64),
    Heal,
    RunUntilStable,
}

fn role_kinds_of(replica: ReplicaId) -> BTreeSet<String> {
    let mut kinds = BTreeSet::from(["all".to_owned()]);
    if replica.0.is_multiple_of(2) {
        kinds.insert("even".to_owned());
    }
    kinds
}

impl SupervisorSim {
    pub(super) fn new(seed: u64) -> Self {
        let mut world = Self {
            dice: SplitMix64Rng(seed),
            step: 0,
            version: 0,
            next_id: 0,
            nodes: BTreeMap::new(),
            specs: Vec::new(),
            delivery: Vec::new(),
            limit: BTreeMap::new(),
            was_partitioned: false,
            starts: 0,
        };
        (0..3).for_each(|_| world.join_node());
        for role in 0..3 {
            world.set_spec(role, "all", "", 1 + u32::from(role == 2), role != 0);
        }
        world
    }

    fn now(&self, skew_ms: u64) -> Now {
        Now { instant: Instant::from_nanos(self.step * 1_000_000), wall_ms: 1_000_000 + self.step + skew_ms }
    }

    fn send(&mut self, delay: u64, from: Option<ReplicaId>, to: ReplicaId, message: SupervisorSimMessage) {
        self.version += 1;
        let due = self.step + 1 + self.dice.next_below(delay);
        self.delivery.push(ScheduledSimMessage { due, from, to, version: self.version, message });
    }

    fn broadcast_views(&mut self) {
        for to in self.nodes.keys().copied().collect::<Vec<_>>() {
            let side = self.nodes[&to].side;
            let there = self.nodes.iter().filter(|(_, n)| n.side == side);
            let view = there.map(|(id, n)| (*id, n.leaving.is_some())).collect();
            self.send(8, None, to, SupervisorSimMessage::View(view));
        }
    }

    fn broadcast_specs(&mut self) {
        self.specs.sort();
        for to in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.send(8, None, to, SupervisorSimMessage::Specs(self.specs.clone()));
        }
    }

    /// A joining node starts with the state of an existing member.
    fn join_node(&mut self) {
        self.next_id += 1;
        let id = ReplicaId(self.next_id);
        let mut supervisor = RoleSupervisor::new(id, id.0);
        let sponsor = self.nodes.values().next();
        for ((role, _), (_, claim)) in sponsor.iter().flat_map(|s| &s.rows) {
            claim.iter().for_each(|claim| supervisor.observe_fencing_token(role, claim.token, claim.started));
        }
        let given = sponsor.map_or_else(IssuedFencingTokens::default, |s| s.issued_tokens.clone());
        let node = SupervisorSimNode {
            supervisor,
            clock: HybridClock::default(),
            skew_ms: [0, 0, 100, 5_000][usize::try_from(self.dice.next_below(4)).unwrap()],
            side: sponsor.map_or(0, |s| s.side),
            view: (0, BTreeMap::new()),
            specs: (0, self.specs.clone()),
            rows: sponsor.map_or_else(BTreeMap::new, |s| s.rows.clone()),
            reports: BTreeMap::new(),
            agreed_on: None,
            tasks: BTreeMap::new(),
            issued_tokens: given,
            yielding: BTreeSet::new(),
            leaving: None,
        };
        self.nodes.insert(id, node);
        self.broadcast_views();
    }

    pub(super) fn set_spec(&mut self, role: usize, kind: &str, arguments: &str, count: u32, gently: bool) {
        self.specs.retain(|spec| spec.name != SIM_ROLE_NAMES[role]);
        let spec = RoleSpec::new(SIM_ROLE_NAMES[role])
            .kind(kind)
            .arguments(arguments)
            .count(count)
            .restarts(SIM_RESTART_POLICY);
        let handover = if gently { Handover::MakeBeforeBreak } else { Handover::BreakBeforeMake };
        self.specs.push(spec.handover(handover));
        let limit = self.limit.entry(SIM_ROLE_NAMES[role].to_owned()).or_default();
        *limit = (*limit).max(count as usize);
        self.broadcast_specs();
    }

    fn has_other_non_leaving_node(&self, n: u64) -> bool {
        let picked = self.pick_node(n);
        self.nodes.iter().any(|(id, node)| *id != picked && node.leaving.is_none())
    }

    fn pick_node(&self, n: u64) -> ReplicaId {
        *self.nodes.keys().nth(usize::try_from(n).unwrap() % self.nodes.len()).unwrap()
    }

    pub(super) fn apply(&mut self, op: &SupervisorSimOp) -> Result<(), String> {
        match op {
            SupervisorSimOp::Join if self.nodes.len() < 7 => self.join_node(),
            // At least one node that is not leaving must remain.
            SupervisorSimOp::Crash(n) if self.has_other_non_leaving_node(*n) => {
                self.nodes.remove(&self.pick_node(*n));
                self.broadcast_views();
            }
            SupervisorSimOp::Leave(n) if self.has_other_non_leaving_node(*n) => {
                let (id, until) = (self.pick_node(*n), self.step + DRAIN_TIMEOUT_STEPS);
                self.nodes.get_mut(&id).unwrap().leaving.get_or_insert(until);
                self.broadcast_views();
            }
            SupervisorSimOp::Fail(n) => {
                let id = self.pick_node(*n);
                let node = self.nodes.get_mut(&id).unwrap();
                if let Some((role, (started, _))) = node.tasks.pop_first() {
                    node.yielding.remove(&role);
                    self.send(
                        2,
                        None,
                        id,
                        SupervisorSimMessage::Task(RoleReport::Failed { role, started, why: "no luck".into() }),
                    );
                }
            }
            SupervisorSimOp::Spec { role, kind, arguments, count, gently } => {
                let kind = if *kind { "even" } else { "all" };
                self.set_spec(*role, kind, if *arguments { "fast" } else { "" }, *count, *gently);
            }
            SupervisorSimOp::RemoveSpec(role) => {
                self.specs.retain(|spec| spec.name != SIM_ROLE_NAMES[*role]);
                self.broadcast_specs();
            }
            SupervisorSimOp::Partition(n) => {
                self.was_partitioned = true;
                for (i, node) in self.nodes.values_mut().enumerate() {
                    node.side = n >> i & 1;
                }
                self.broadcast_views();
            }
            SupervisorSimOp::Heal => {
                self.nodes.values_mut().for_each(|node| node.side = 0);
                self.broadcast_views();
            }
            SupervisorSimOp::RunUntilStable => self.run_until_stable()?,
            _ => {}
        }
        Ok(())
    }

    pub(super) fn run(&mut self, steps: u64) -> Result<(), String> {
        for _ in 0..steps {
            self.step += 1;
            let (due, later): (Vec<_>, Vec<_>) =
                self.delivery.drain(..).partition(|delivery| delivery.due <= self.step);
            self.delivery = later;
            due.into_iter().for_each(|delivery| self.deliver(delivery));
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                self.step_node(id)?;
            }
            self.poll_leaving_nodes()?;
            self.check_instance_limits()?;
        }
        Ok(())
    }

    /// When its time is over, a leaving node stops its remaining roles. It is removed when no task is left.
    fn poll_leaving_nodes(&mut self) -> Result<(), String> {
        let now = self.now(0);
        for (id, until) in self.nodes.iter().filter_map(|(id, n)| Some((*id, n.leaving?))).collect::<Vec<_>>() {
            let node = self.nodes.get_mut(&id).unwrap();
            if node.supervisor.has_handed_over_all() || self.step >= until {
                node.supervisor.stop_all(now);
                self.apply_outputs(id)?;
            }
            let node = &self.nodes[&id];
            if node.supervisor.is_idle() && (node.supervisor.has_handed_over_all() || self.step >= until) {
                self.nodes.remove(&id);
                self.broadcast_views();
            }
        }
        Ok(())
    }

    fn deliver(&mut self, delivery: ScheduledSimMessage) {
        let from_side = delivery.from.map(|from| self.nodes.get(&from).map(|n| n.side));
        let step = self.step;
        let Some(node) = self.nodes.get_mut(&delivery.to) else { return };
        if from_side.is_some_and(|side| side != Some(node.side)) {
            return;
        }
        let now = Now { instant: Instant::from_nanos(step * 1_000_000), wall_ms: 1_000_000 + step + node.skew_ms };
        match delivery.message {
            SupervisorSimMessage::Row { owner, role, claim } => {
                if let Some(claim) = &claim {
                    let _ = node.clock.observe(now, claim.token.stamp);
                    node.supervisor.observe_fencing_token(&role, claim.token, claim.started);
                }
                let row = node.rows.entry((role, owner)).or_insert((0, None));
                if row.0 < delivery.version {
                    *row = (delivery.version, claim);
                }
            }
            SupervisorSimMessage::Report { from, print } => {
                let report = node.reports.entry(from).or_insert((0, 0));
                *report = (*report).max((delivery.version, print));
            }
            SupervisorSimMessage::View(view) if node.view.0 < delivery.version => node.view = (delivery.version, view),
            SupervisorSimMessage::Specs(specs) if node.specs.0 < delivery.version => {
                node.specs = (delivery.version, specs);
            }
            SupervisorSimMessage::Task(event) => {
                if let RoleReport::Stopped { role, started, .. } = &event
                    && node.tasks.get(role).is_some_and(|(running, _)| running == started)
                {
                    node.tasks.remove(role);
                    node.yielding.remove(role);
                }
                node.supervisor.on_task_report(now, &event);
            }
            SupervisorSimMessage::Token { role, token, started } => {
                node.record_fencing_token(now, &role, token, started);
            }
            _ => {}
        }
    }

    fn step_node(&mut self, id: ReplicaId) -> Result<(), String> {
        self.apply_outputs(id)?;
        let step = self.step;
        let now = self.now(self.nodes[&id].skew_ms);
        let node = self.nodes.get_mut(&id).unwrap();
        node.supervisor.on_deadline(now, &mut || node.clock.tick(now));
        self.apply_outputs(id)?;
        let node = self.nodes.get_mut(&id).unwrap();
        let (candidates, holdings) = node.candidates_and_claims();
        let input = PlacementInput {
            candidates: &candidates,
            roles: &node.specs.1,
            holdings: &holdings,
            roster: 0,
            balance: Balance::Sticky,
            calm: true,
        };
        let mut hash = Xxh3::new();
        let mut piece = |section, bytes: &[u8]| {
            hash.update(&[u8::from(section), u8::try_from(bytes.len()).unwrap()]);
            hash.update(bytes);
        };
        input.fingerprint_view(&mut piece);
        for role in input.role_names() {
            input.fingerprint_spec(role, &mut piece);
            input.fingerprint_claims(role, &mut piece);
        }
        let print = hash.digest128();
        let agreed = node.view.1.contains_key(&id)
            && node.view.1.keys().all(|m| *m == id || node.reports.get(m).is_some_and(|(_, p)| *p == print));
        node.agreed_on = agreed.then(|| node.agreed_on.filter(|(on, _)| *on == print).unwrap_or((print, step)));
        let permit = match node.agreed_on {
            Some((_, since)) if step - since >= SIM_STEPS_TO_SETTLE => AllowedRoleActions::Move,
            Some(_) => AllowedRoleActions::Start,
            None => AllowedRoleActions::Wait,
        };
        let assignment = assign_roles(&input);
        let placement_input = SupervisorInput {
            permit,
            placement: &input,
            affected: &AffectedRoles::All,
            outside: &BTreeSet::new(),
            assignment: &assignment,
            issued_tokens: &node.issued_tokens,
            has_first_release: false,
        };
        node.supervisor.reconcile(now, &placement_input, &mut || node.clock.tick(now));
        self.apply_outputs(id)?;
        for to in self.nodes.keys().copied().filter(|to| *to != id).collect::<Vec<_>>() {
            self.send(5, Some(id), to, SupervisorSimMessage::Report { from: id, print });
        }
        // Repairs lost messages: the node sends its own rows again, with their versions, and all tokens.
        if self.dice.next_below(4) == 0 {
            self.broadcast_fencing_tokens(id);
            let own: Vec<_> = self.nodes[&id]
                .rows
                .iter()
                .filter(|((_, o), _)| *o == id)
                .map(|(k, v)| (k.clone(), v.clone()))
                .collect();
            let to = self.pick_node(self.dice.0 >> 32);
            for ((role, owner), (version, claim)) in own {
                let due = step + 1 + self.dice.next_below(5);
                self.delivery.push(ScheduledSimMessage {
                    due,
                    from: Some(id),
                    to,
                    version,
                    message: SupervisorSimMessage::Row { owner, role, claim },
                });
            }
        }
        Ok(())
    }

    fn apply_outputs(&mut self, id: ReplicaId) -> Result<(), String> {
        while let Some(output) = self.nodes.get_mut(&id).and_then(|node| node.supervisor.poll_output()) {
            match output {
                SupervisorOutput::Claim { role, claim } => {
                    for to in self.nodes.keys().copied().filter(|to| *to != id).collect::<Vec<_>>() {
                        let message = SupervisorSimMessage::Row { owner: id, role: role.clone(), claim: claim.clone() };
                        self.send(5, Some(id), to, message);
                    }
                    let version = self.version;
                    let node = self.nodes.get_mut(&id).unwrap();
                    match claim.as_ref().map(|claim| &claim.state) {
                        Some(ClaimState::Yielding { .. }) => drop(node.yielding.insert(role.clone())),
                        Some(ClaimState::Running) => drop(node.yielding.remove(&role)),
                        _ => {}
                    }
                    node.rows.insert((role, id), (version, claim));
                }
                SupervisorOutput::PublishToken { role, token, started } => {
                    let now = self.now(self.nodes[&id].skew_ms);
                    self.nodes.get_mut(&id).unwrap().record_fencing_token(now, &role, token, started);
                    for to in self.nodes.keys().copied().filter(|to| *to != id).collect::<Vec<_>>() {
                        self.send(5, Some(id), to, SupervisorSimMessage::Token { role: role.clone(), token, started });
                    }
                }
                SupervisorOutput::RaiseToken { role, started, token } => {
                    let has_failed = self.delivery.iter().any(|delivery| delivery.is_failure_report(id, started));
                    let node = self.nodes.get_mut(&id).unwrap();
                    match node.tasks.get_mut(&role) {
                        Some(task) if task.0 == started && task.1 < token => task.1 = token,
                        None if has_failed => {}
                        other => return Err(format!("{id} raises {role} to {token}, where {other:?} runs")),
                    }
                }
                SupervisorOutput::Start(RoleStart { spec, started, token, .. }) => {
                    self.starts += 1;
                    let node = self.nodes.get_mut(&id).unwrap();
                    let lower = |((role, owner), (_, claim)): (&(String, ReplicaId), &(u64, Option<Claim>))| {
                        *role != spec.name || *owner == id || claim.as_ref().is_none_or(|c| c.token < token)
                    };
                    if !node.rows.iter().all(lower) {
                        return Err(format!("{id} starts {} below a token it saw", spec.name));
                    }
                    if node.tasks.insert(spec.name.clone(), (started, token)).is_some() {
                        return Err(format!("{id} starts {} twice", spec.name));
                    }
                    self.send(
                        3,
                        None,
                        id,
                        SupervisorSimMessage::Task(RoleReport::Running { role: spec.name.clone(), started }),
                    );
                }
                SupervisorOutput::Stop { role, started } => {
                    self.send(6, None, id, SupervisorSimMessage::Task(RoleReport::stopped(role, started)));
                }
            }
        }
        Ok(())
    }

    fn broadcast_fencing_tokens(&mut self, id: ReplicaId) {
        let to = self.pick_node(self.dice.0 >> 16);
        let given = &self.nodes[&id].issued_tokens;
        let all: Vec<_> = given.all_tokens().map(|(role, token, started)| (role.to_owned(), token, started)).collect();
        for (role, token, started) in all {
            self.send(5, Some(id), to, SupervisorSimMessage::Token { role, token, started });
        }
    }

    pub(super) fn count_running(&self, role: &str) -> usize {
        self.nodes.values().filter(|node| node.tasks.contains_key(role)).count()
    }

    /// The number of instances that run beside their successors, as intended.
    fn count_instances_handing_over(&self, role: &str) -> usize {
        self.nodes.values().filter(|node| node.yielding.contains(role)).count()
    }
}
