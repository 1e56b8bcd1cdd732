//! A trial: a schedule that follows from a seed injects faults into a cluster. Then all
//! faults end, and the cluster has to heal.
//!
//! ```text
//!   seed ──▶ plan, profile ──▶ faults for 1 to 20 virtual s ──▶ heal ──▶ healed in time? ──▶ at rest
//!                              └── invariants are always checked ───────────────┴───────────────┘
//! ```
//!
//! Every trial has these two phases, as in TigerBeetle's simulator. A cluster with faults must do nothing wrong, and a
//! cluster without faults must recover. Everything follows from the seed, so a failing trial repeats.

#[cfg(feature = "sabotage")]
mod canary;
mod churn;
mod components;
mod deployment;
mod fact_updates;
pub(super) mod facts;
mod fault_rules;
mod forgeries;
mod keys;
mod nemesis;
mod plan;
mod role_workload;
pub(super) mod settled;
mod tally;
mod transport_faults;
mod violation;
pub(super) mod write_history;

use std::collections::BTreeMap;
use std::time::Duration;

pub use plan::Plan;
pub use tally::CheckTally;
pub use violation::Violation;

use self::churn::RoleChurn;
use self::components::ConvergenceHistory;
use self::deployment::DeploymentScenario;
use self::facts::TrialGroundTruth;
use self::nemesis::Nemesis;
use self::plan::TrialProfile;
use self::role_workload::RoleWorkload;
use self::transport_faults::TransportFaults;
use self::write_history::WriteHistory;
use super::fake_tasks::Habits;
use super::invariants::{self, Invariant, InvariantResult, ObservedCluster};
use super::oracle::PlacementOracle;
use super::rng::Rng;
use super::trace::Trace;
use super::{NetworkRule, NodeIndex, NodeOptions, Simulation};
use crate::engine::Phase;
use crate::roles::Balance;
use crate::store::{Digest, TableName};
use crate::testkit::skew::Skew;
use crate::time::Instant;

/// Maximum virtual time for a cluster to heal, after all faults have ended and slow links have delivered their queues.
/// Nodes that never met find each other by the beacons of their groups. Each group sends one within 6 s.
const HEAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the cluster must stay healthy before each of two checks.
const STAY_HEALTHY_DURATION: Duration = Duration::from_millis(1_500);

/// How long some clusters stay idle after these checks: long enough for an even distribution of roles.
const REBALANCE_IDLE_DURATION: Duration = Balance::CALM.saturating_add(Duration::from_secs(14));

/// How long a node's own writes may take to reach all nodes, and how often this may
/// happen before the cluster is healthy again.
const WRITE_PROPAGATION_DELAY: Duration = Duration::from_millis(500);
const MAX_WRITE_PROPAGATION_WAITS: usize = 4;

/// Timeout for the handover of a leaving node.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Interval between two calls of [`Invariant::on_tick`].
const INVARIANT_TICK_INTERVAL: Duration = Duration::from_millis(250);

/// A randomized fault-injection test of the library's protocols.
///
/// A trial injects faults that are derived from a seed into a simulated cluster, removes them, and checks that the
/// cluster recovers. Invariants are checked throughout.
///
/// # Examples
///
/// ```
/// use unisono::internal::testkit::Trial;
///
/// let report = Trial::new(42).nodes(5).run().unwrap();
/// assert_eq!(report, Trial::new(42).nodes(5).run().unwrap());
/// ```
#[derive(Clone, Debug)]
pub struct Trial {
    seed: u64,
    nodes: usize,
    plan: Option<Plan>,
    records: bool,
    /// Check only this invariant.
    #[cfg(feature = "sabotage")]
    only_invariant: Option<String>,
}

/// The result of a trial in which all invariants held.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TrialReport {
    /// The kind of faults that the trial injected.
    pub plan: Plan,
    /// A hash of all inputs that the nodes received. Identical runs have equal hashes.
    pub trace_hash: u64,
    /// The virtual time that the trial took.
    pub elapsed: Duration,
    /// How long the cluster took to recover after the faults were removed.
    pub healed_after: Duration,
    /// The number of acknowledged writes.
    pub writes: usize,
    /// The number of garbage-collected tombstones.
    pub collected: u64,
    /// The number of removed rows that reappeared after one side had garbage-collected their tombstones. This can
    /// happen only if members were evicted from the roster.
    pub resurrected: u64,
    /// How often the trial checked that the loss of one member, with no other change, moved no other member's roles
    /// needlessly.
    pub losses_judged: u64,
    /// How often the trial checked that no role moved without a cause while nothing but the nodes' loads changed.
    pub calm_judged: u64,
    /// The number of simulation steps: inputs, timer expiries and discovery beacons.
    pub steps: u64,
    /// Which checks were on, and which excuses were used.
    pub tally: CheckTally,
}

impl Trial {
    /// Creates a trial with 5 nodes and a fault [`Plan`] that is derived from the seed.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            nodes: 5,
            plan: None,
            records: false,
            #[cfg(feature = "sabotage")]
            only_invariant: None,
        }
    }

    /// Sets the initial number of nodes. Values below 2 are raised to 2.
    #[must_use]
    pub fn nodes(mut self, nodes: usize) -> Self {
        self.nodes = nodes.max(2);
        self
    }

    /// Sets the kind of faults to inject.
    #[must_use]
    pub fn plan(mut self, plan: Plan) -> Self {
        self.plan = Some(plan);
        self
    }

    /// Runs the trial.
    ///
    /// # Errors
    ///
    /// Returns a [`Violation`] for the first invariant that did not hold.
    pub fn run(self) -> Result<TrialReport, Box<Violation>> {
        self.run_recorded().0
    }

    /// Runs the trial like [`run`](Self::run), and also returns its trace, whether the trial passes or fails.
    pub fn record(mut self) -> (Result<TrialReport, Box<Violation>>, Trace) {
        self.records = true;
        let seed = self.seed;
        let (outcome, trace) = self.run_recorded();
        (outcome, trace.unwrap_or(Trace { seed, records: Vec::new() }))
    }

    fn run_recorded(self) -> (Result<TrialReport, Box<Violation>>, Option<Trace>) {
        let mut trial_run = TrialRun::new(&self);
        let outcome = trial_run.run();
        let trace = trial_run.simulation.take_trace();
        (outcome.map_err(|broken| Box::new(Violation::new(&self, &trial_run, broken))), trace)
    }
}

/// An invariant that does not hold: its name, and why.
type BrokenInvariant = (&'static str, String);

/// A running trial.
struct TrialRun {
    simulation: Simulation,
    rng: Rng,
    profile: TrialProfile,
    workload: RoleWorkload,
    history: WriteHistory,
    facts: TrialGroundTruth,
    nemesis: Nemesis,
    transport_faults: TransportFaults,
    churn: Option<RoleChurn>,
    keys: Option<keys::TrialEncryptionKeys>,
    convergence: ConvergenceHistory,
    /// The set-up of the plan `Deploy`.
    deployment: Option<DeploymentScenario>,
    invariants: Vec<Box<dyn Invariant>>,
    /// The replica id and the digest of each node at its last change.
    last_digests: BTreeMap<NodeIndex, (u64, Digest)>,
    /// Number of events already checked, by node.
    events: BTreeMap<NodeIndex, usize>,
    steps: u64,
    last_tick: Duration,
    /// The last actions and events, as text.
    log: violation::TrialActionLog,
}

impl TrialRun {
    fn new(trial: &Trial) -> Self {
        let mut rng = Rng::new(trial.seed);
        let drawn = Plan::random(&mut rng);
        let profile = TrialProfile::new(&mut rng, trial.plan.unwrap_or(drawn));
        let mut simulation = Simulation::new(trial.seed);
        simulation.count_voters();
        if trial.records {
            simulation.record();
        }
        let keys = keys::TrialEncryptionKeys::from_seed(trial.seed, profile.plan).inspect(|_| simulation.tap());
        let table = TableName::new("lot").expect("a table may have this name");
        let actions = RoleWorkload::from_seed(trial.seed);
        let mut deployment =
            (profile.plan == Plan::Deploy).then(|| DeploymentScenario::from_seed(&simulation, trial.nodes));
        let wrong_clock_ms = if deployment.is_some() { deployment::INJECTED_CLOCK_SKEW_MS } else { 0 };
        let mut facts = TrialGroundTruth::new(profile.plan, trial.nodes, wrong_clock_ms.max(profile.skew_ms as u64));
        facts.stop_grace = actions.stop_grace();
        facts.balance = actions.balance;
        facts.has_keys = keys.is_some();
        let mut trial_run = Self {
            simulation,
            rng,
            history: WriteHistory::new(table),
            facts,
            nemesis: Nemesis::default(),
            transport_faults: TransportFaults::new(trial.seed, profile.plan != Plan::Lossy),
            churn: RoleChurn::from_seed(trial.seed, profile.timing.settle),
            keys,
            convergence: ConvergenceHistory::default(),
            deployment: None,
            workload: actions,
            invariants: invariants::all_invariants(),
            last_digests: BTreeMap::new(),
            events: BTreeMap::new(),
            steps: 0,
            last_tick: Duration::ZERO,
            log: violation::TrialActionLog::default(),
            profile,
        };
        #[cfg(feature = "sabotage")]
        trial_run
            .invariants
            .retain(|invariant| trial.only_invariant.as_ref().is_none_or(|judge| judge == invariant.name()));
        let add = |index| match &mut deployment {
            Some(deployment) => {
                trial_run.add_node_with(|options| deployment.options_with_seed_lookup(NodeIndex(index), options))
            }
            None => trial_run.add_node(),
        };
        let nodes: Vec<NodeIndex> = (0..trial.nodes).map(add).collect();
        trial_run.deployment = deployment;
        if trial_run.profile.plan == Plan::Islands {
            let (one, other) = nodes.split_at(trial_run.rng.between(1, nodes.len() - 1));
            trial_run.add_network_fault(
                &format!("islands {one:?} | {other:?}"),
                NetworkRule::cut().between(one, other),
                true,
            );
        }
        trial_run
    }

    fn add_node(&mut self) -> NodeIndex {
        self.add_node_with(|options| options)
    }

    fn add_node_with(&mut self, change: impl FnOnce(NodeOptions) -> NodeOptions) -> NodeIndex {
        let spread = i64::try_from(self.profile.skew_ms).unwrap_or_default();
        let skew = i64::try_from(self.rng.below(2 * self.profile.skew_ms + 1)).unwrap_or_default() - spread;
        let name = format!("n{:02}", self.simulation.nodes().len());
        let (datagram, frame) = self.profile.packing;
        let options = NodeOptions::named(&name).timing(self.profile.timing.clone()).skew(Skew::from_millis(skew));
        let options = options.packing(datagram, frame).departed_authors(self.profile.departed_authors);
        self.facts.processes += 1;
        let options = options.balance(self.workload.balance);
        let options = options.habits(self.workload.habits).label("zone", self.workload.random_zone());
        let options = self.workload.roles.iter().fold(options, |options, role| options.role(role.clone()));
        let now = self.simulation.elapsed();
        self.workload.roles.iter().for_each(|role| self.facts.record_role_request(role, now));
        let options = self.options_with_encryption_keys(options);
        self.simulation.add(change(options))
    }

    /// Injects faults, ends them, and checks that the cluster heals.
    fn run(&mut self) -> Result<TrialReport, BrokenInvariant> {
        self.log
            .push(self.simulation.elapsed(), format_args!("{:?} {:?} {:?}", self.profile, self.workload, self.churn));
        if let Some(deployment) = self.deployment.take() {
            self.deployment = Some(self.run_deployment(deployment)?);
        }
        while self.deployment.is_none() && self.simulation.elapsed() < self.profile.fault_duration {
            let pause = Duration::from_millis(self.rng.between(1, self.profile.max_pause_ms) as u64);
            self.run_checking_invariants_for(pause)?;
            self.check_departed_nodes()?;
            let action = self.profile.random_action(&mut self.rng);
            self.apply_action(action)?;
            self.step_transport_faults();
            self.step_encryption_key_faults();
        }
        self.heal_all_faults()?;
        if self.churn.is_some() {
            self.run_checking_invariants_for(churn::CHURN_DURATION_AFTER_FAULTS)?;
            self.churn = None;
        }
        let healed_after = self.await_health(HEAL_TIMEOUT)?;
        let alone = self.workload.left_alone.then_some(REBALANCE_IDLE_DURATION);
        for span in [STAY_HEALTHY_DURATION, STAY_HEALTHY_DURATION].into_iter().chain(alone) {
            self.run_checking_invariants_for(span)?;
            // Nodes still write by themselves. They gradually forget departed authors, and
            // take on roles again that they had given up.
            for _ in 0..MAX_WRITE_PROPAGATION_WAITS {
                if self.unhealthy_reason().is_some() {
                    self.run_checking_invariants_for(WRITE_PROPAGATION_DELAY)?;
                }
            }
            if let Some(why) = self.unhealthy_reason() {
                return Err(("what is well stays well", why));
            }
            self.check_invariants(|invariant, scene| invariant.on_quiescence(scene))?;
        }
        let stores = self.simulation.alive().into_iter().map(|node| self.simulation.store(node).stats());
        let (collected, resurrected) = stores.fold((0, 0), |(collected, resurrected), stats| {
            (collected + stats.collected, resurrected + stats.resurrected)
        });
        let mut tally = self.facts.tally.take();
        for invariant in &self.invariants {
            tally.note_check(invariant.name(), invariant.was_on(&self.facts));
        }
        self.attack_healed_cluster()?;
        Ok(TrialReport {
            plan: self.profile.plan,
            trace_hash: self.simulation.trace_hash(),
            elapsed: self.simulation.elapsed(),
            healed_after,
            writes: self.history.writes().len(),
            collected,
            resurrected,
            losses_judged: self.facts.transition_counts.0,
            calm_judged: self.facts.transition_counts.1,
            steps: self.steps,
            tally,
        })
    }

    /// Lets time pass while the invariants are checked.
    fn run_checking_invariants_for(&mut self, span: Duration) -> Result<(), BrokenInvariant> {
        let end = self.simulation.elapsed() + span;
        while self.simulation.elapsed() < end {
            self.churn_roles();
            let stop = end
                .min(self.last_tick + INVARIANT_TICK_INTERVAL)
                .min(self.churn.as_ref().map_or(end, |churn| churn.next));
            let until = Instant::ZERO + stop;
            while let Some(node) = self.simulation.step(until) {
                self.steps += 1;
                self.on_node_step(node)?;
            }
            self.simulation.run_to(until);
            if self.simulation.elapsed() >= self.last_tick + INVARIANT_TICK_INTERVAL {
                self.last_tick = self.simulation.elapsed();
                self.check_departed_nodes()?;
                self.update_fault_facts();
                self.update_converged_groups();
                self.check_invariants(|invariant, scene| invariant.on_tick(scene))?;
                self.facts.start_tick_interval();
            }
        }
        Ok(())
    }

    fn on_node_step(&mut self, node: NodeIndex) -> Result<(), BrokenInvariant> {
        if self.simulation.engine(node).is_none() {
            return Ok(());
        }
        self.read_events(node);
        let store = self.simulation.store(node);
        let held = (store.replica().0, store.digest());
        if self.last_digests.get(&node) == Some(&held) {
            return Ok(());
        }
        self.last_digests.insert(node, held);
        self.check_invariants(|invariant, scene| invariant.on_rows_changed(scene, node))
    }

    /// Checks all invariants. The first that does not hold ends the trial.
    fn check_invariants(
        &mut self,
        mut ask: impl FnMut(&mut dyn Invariant, ObservedCluster<'_>) -> InvariantResult,
    ) -> Result<(), BrokenInvariant> {
        let scene = ObservedCluster { simulation: &self.simulation, history: &self.history, facts: &self.facts };
        for invariant in &mut self.invariants {
            ask(invariant.as_mut(), scene).map_err(|why| (invariant.name(), why))?;
        }
        Ok(())
    }

    fn await_health(&mut self, within: Duration) -> Result<Duration, BrokenInvariant> {
        let start = self.simulation.elapsed();
        let whole = start.max(self.simulation.network().backlog_drained_at().since(Instant::ZERO));
        while let Some(why) = self.unhealthy_reason() {
            self.run_checking_invariants_for(Duration::from_millis(50))?;
            if self.simulation.elapsed().saturating_sub(whole) > within {
                return Err(("a cluster that is not hurt any more heals", format!("not within {within:?}: {why}")));
            }
        }
        Ok(self.simulation.elapsed() - start)
    }

    /// Describes what is not healthy yet.
    fn unhealthy_reason(&self) -> Option<String> {
        let nodes = self.simulation.nodes();
        for node in &nodes {
            let status = self.simulation.status(*node);
            if status.is_none_or(|status| status.phase == Phase::Joining) {
                return Some(format!("{node:?} is not ready"));
            }
        }
        if !self.simulation.all_converged() {
            return Some("views, agreement or rows differ".to_owned());
        }
        // Compare with the number of instances that was requested, not with the assignment of the nodes.
        let oracle = PlacementOracle::new(&self.simulation, &nodes)?;
        let hosts = oracle.hosts_by_role(&self.simulation);
        self.facts.requested_role_names().into_iter().find_map(|role| match oracle.spec(role) {
            Some(spec) => oracle.describe_wrong_instance_count(&hosts, spec),
            None if !self.facts.optional_roles.contains(role) => {
                Some(format!("no node knows that {role:?} was asked for"))
            }
            None => {
                let running = self.simulation.running(role);
                (!running.is_empty()).then(|| format!("no node asks for {role:?}, and it runs on {running:?}"))
            }
        })
    }
}

#[cfg(test)]
mod tests;
