//! Roles that change all the time hold up no other role. With `--nocapture`, the tests print their measurements.

use std::time::Duration;

use unisono::RoleSpec;
use unisono::internal::engine::{Event, Timing};
use unisono::internal::sabotage::break_rules;
use unisono::internal::store::TableName;
use unisono::role::{Balance, Handover, PartitionPolicy, Restarts};
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::workloads::{LONG, SECOND};

const CHURN_INTERVAL: Duration = Duration::from_millis(50);

/// How many jobs have a spec at a time.
const JOBS: u32 = 10;

/// What other roles do meanwhile.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Churn {
    None,
    /// 20 jobs are added or removed in a second.
    Jobs,
    /// A task fails, and starts again after 50 ms.
    CrashLoop,
}

/// Nodes that run the role `gate`, and the churn beside it.
struct ChurnFixture {
    simulation: Simulation,
    nodes: Vec<NodeIndex>,
    churn: Churn,
    changes: u32,
    next: Duration,
}

fn job(number: u32) -> String {
    format!("job-{number}")
}

impl ChurnFixture {
    fn new(seed: u64, churn: Churn, size: usize, options: impl Fn(usize, NodeOptions) -> NodeOptions) -> Self {
        let mut simulation = Simulation::new(seed);
        let restarts = Restarts {
            max_failures: u32::MAX,
            backoff_first: CHURN_INTERVAL,
            backoff_max: CHURN_INTERVAL,
            ..Restarts::default()
        };
        // It runs on every node, so that each side of a split has the churn.
        let failing = RoleSpec::new("failing").kind("job").count(u32::try_from(size).unwrap()).restarts(restarts);
        let node = |number| options(number, NodeOptions::named(&format!("n{number:02}")).role(failing.clone()));
        let nodes = (0..size).map(|number| simulation.add(node(number))).collect();
        simulation.run_until(LONG, Simulation::all_converged).unwrap();
        simulation.run_for(2 * SECOND);
        let next = simulation.elapsed();
        Self { simulation, nodes, churn, changes: 0, next }
    }

    fn with_gate(seed: u64, churn: Churn, gate: &RoleSpec) -> Self {
        Self::new(seed, churn, 5, |_, options| options.role(gate.clone()))
    }

    fn host(&self) -> NodeIndex {
        self.simulation.running("gate")[0]
    }

    fn others(&self, node: NodeIndex) -> Vec<NodeIndex> {
        self.nodes.iter().copied().filter(|other| *other != node).collect()
    }

    /// Makes the next change at each of these nodes.
    fn change(&mut self, at: &[NodeIndex]) {
        let number = self.changes / 2;
        for node in at {
            match self.churn {
                Churn::None => {}
                Churn::CrashLoop => self.simulation.fail_role(*node, "failing"),
                Churn::Jobs if self.changes.is_multiple_of(2) => {
                    self.simulation.add_role(*node, RoleSpec::new(job(number + JOBS)).kind("job"));
                }
                Churn::Jobs => self.simulation.remove_role(*node, &job(number)),
            }
        }
        self.changes += 1;
        self.next += CHURN_INTERVAL;
    }

    /// Runs with churn at these nodes until a condition holds. Returns how long that took, or `most`.
    fn run_until(&mut self, at: &[NodeIndex], most: Duration, holds: impl Fn(&Simulation) -> bool) -> Duration {
        let start = self.simulation.elapsed();
        while !holds(&self.simulation) && self.simulation.elapsed() - start < most {
            if self.simulation.elapsed() >= self.next {
                self.change(at);
            }
            self.simulation.run_for(Duration::from_millis(1));
        }
        self.simulation.elapsed() - start
    }

    fn run_for(&mut self, at: &[NodeIndex], span: Duration) {
        self.run_until(at, span, |_| false);
    }

    /// Lets the churn begin at a node that does not host the gate. Returns the host and that node.
    fn warm_up(&mut self) -> (NodeIndex, [NodeIndex; 1]) {
        let at = [self.others(self.host())[0]];
        self.run_for(&at, SECOND + Duration::from_millis(self.simulation.seed() * 17 % 50));
        (self.host(), at)
    }
}

fn gate() -> RoleSpec {
    RoleSpec::new("gate")
}

/// Longer than any step may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// From the moment when the cut-off host holds the others as Down until its instance has ended.
fn time_to_stop_in_minority(seed: u64, churn: Churn) -> Duration {
    let mut site = ChurnFixture::with_gate(seed, churn, &gate().partition(PartitionPolicy::Majority));
    let (host, [other]) = site.warm_up();
    site.simulation.network().cut(&[host], &site.others(host)).keep();
    site.run_until(&[host, other], LONG, |simulation| simulation.view(host).len() < 3);
    site.run_until(&[host, other], STEP_TIMEOUT, |simulation| !simulation.running("gate").contains(&host))
}

/// From the moment when both sides see each other again until one of their two instances has ended.
fn time_to_stop_after_heal(seed: u64, churn: Churn) -> Duration {
    let mut site = ChurnFixture::with_gate(seed, churn, &gate());
    let (host, at) = site.warm_up();
    let cut = site.simulation.network().cut(&[host], &site.others(host));
    site.run_until(&at, LONG, |simulation| simulation.running("gate").len() == 2 && simulation.view(host).len() == 1);
    cut.heal();
    let nodes = site.nodes.clone();
    site.run_until(&at, LONG, |simulation| nodes.iter().all(|node| simulation.view(*node).len() == 5));
    site.run_until(&at, STEP_TIMEOUT, |simulation| simulation.running("gate").len() == 1)
}

/// From the change of the count from eight to two until six instances have ended. The votes on their stops arrive at
/// different times.
fn time_to_lower_count(seed: u64, churn: Churn, size: usize) -> Duration {
    let mut site = ChurnFixture::new(seed, churn, size, |_, options| options.role(gate().count(8)));
    site.simulation.network().add(NetworkRule::delay(Delay::Uniform(Duration::ZERO, CHURN_INTERVAL / 5))).keep();
    let (_, at) = site.warm_up();
    site.simulation.add_role(at[0], gate().count(2));
    site.run_until(&at, STEP_TIMEOUT, |simulation| {
        let running = simulation.running("gate");
        assert!(running.len() >= 2, "{running:?}");
        running.len() == 2
    })
}

fn time_to_remove(seed: u64, churn: Churn) -> Duration {
    let mut site = ChurnFixture::with_gate(seed, churn, &gate());
    let (_, at) = site.warm_up();
    site.simulation.remove_role(at[0], "gate");
    site.run_until(&at, STEP_TIMEOUT, |simulation| simulation.running("gate").is_empty())
}

fn time_to_restart(seed: u64, churn: Churn) -> Duration {
    let mut site = ChurnFixture::with_gate(seed, churn, &gate());
    let (host, at) = site.warm_up();
    let before = site.simulation.events(host).len();
    site.simulation.add_role(at[0], gate().arguments("north"));
    let is_start = |event: &Event| matches!(event, Event::RoleStarted { role, .. } if role == "gate");
    site.run_until(&at, STEP_TIMEOUT, |simulation| simulation.events(host)[before..].iter().any(is_start))
}

/// From the request to leave until the gate runs on another node only.
fn time_to_hand_over(mut site: ChurnFixture, most: usize) -> Duration {
    let (host, at) = site.warm_up();
    site.simulation.leave(host, LONG);
    site.run_until(&at, STEP_TIMEOUT, |simulation| {
        let running = simulation.running("gate");
        assert!(running.len() <= most, "{running:?}");
        running.len() == 1 && running != [host]
    })
}

fn time_to_leave(seed: u64, churn: Churn) -> Duration {
    time_to_hand_over(ChurnFixture::with_gate(seed, churn, &gate()), 1)
}

fn time_to_leave_with_overlap(seed: u64, churn: Churn) -> Duration {
    time_to_hand_over(ChurnFixture::with_gate(seed, churn, &gate().handover(Handover::MakeBeforeBreak)), 2)
}

/// A datagram takes longer than the pause between two changes, so the fingerprints of the members are never equal.
fn time_to_leave_on_slow_links(seed: u64, churn: Churn) -> Duration {
    let mut site = ChurnFixture::new(seed, churn, 5, |_, options| options.role(gate()).timing(Timing::wan()));
    site.simulation
        .network()
        .add(NetworkRule::delay(Delay::Uniform(CHURN_INTERVAL, CHURN_INTERVAL + CHURN_INTERVAL / 2)))
        .keep();
    site.simulation.run_for(5 * SECOND);
    site.next = site.simulation.elapsed();
    time_to_hand_over(site, 1)
}

fn time_to_leave_large_cluster(seed: u64, churn: Churn) -> Duration {
    time_to_hand_over(ChurnFixture::new(seed, churn, 20, |_, options| options.role(gate())), 1)
}

/// The spec asks for the label of another node.
fn time_to_move(seed: u64, churn: Churn) -> Duration {
    let mut site =
        ChurnFixture::new(seed, churn, 5, |number, options| options.role(gate()).label("at", &number.to_string()));
    let (host, at) = site.warm_up();
    let to = site.nodes.iter().rposition(|node| *node != host).unwrap();
    site.simulation.add_role(at[0], gate().only_on("at", to.to_string()));
    let to = site.nodes[to];
    site.run_until(&at, STEP_TIMEOUT, |simulation| simulation.running("gate") == [to])
}

/// From one second before the rebalance delay after a join ends until the first role has moved there for balance.
fn time_to_rebalance(seed: u64, churn: Churn) -> Duration {
    let gates = || (0..24).map(|number| RoleSpec::new(format!("gate-{number}")).kind("gate"));
    let mut site = ChurnFixture::new(seed, churn, 1, |_, options| options.roles(gates()));
    let new = site.simulation.add(NodeOptions::named("new").roles(gates()));
    // The seed shifts the churn against the housekeeping, whose period is a multiple of the churn's.
    site.simulation.run_for(Balance::CALM - SECOND + Duration::from_millis(seed));
    site.next = site.simulation.elapsed();
    let is_start = |event: &Event| matches!(event, Event::RoleStarted { .. });
    site.run_until(&[site.nodes[0]], STEP_TIMEOUT, |simulation| simulation.events(new).iter().any(is_start))
}

/// Takes a step with this seed beside this churn, and returns how long it took.
type Step = fn(u64, Churn) -> Duration;

/// Compares the mean time of a step under each churn with its time at rest.
fn compare(name: &str, seeds: std::ops::Range<u64>, step: Step) -> Result<(), String> {
    let mean = |churn| {
        seeds.clone().map(|seed| step(seed, churn)).sum::<Duration>() / u32::try_from(seeds.end - seeds.start).unwrap()
    };
    let [rest, jobs, crashes] = [Churn::None, Churn::Jobs, Churn::CrashLoop].map(mean);
    let times = format!("{name}: {rest:.0?} at rest, {jobs:.0?} beside jobs, {crashes:.0?} beside a crash loop");
    println!("{times}");
    if jobs.max(crashes) > 2 * rest || rest >= STEP_TIMEOUT { Err(format!("held up: {times}")) } else { Ok(()) }
}

pub(crate) fn handover_under_churn(seed: u64) -> Result<(), String> {
    compare("leave", seed..seed + 1, time_to_leave)
}

/// Requires that under churn each step takes at most twice as long as at rest.
fn assert_not_held_up(seeds: u64, steps: &[(&str, Step)]) {
    let _guard = break_rules(&crate::workloads::broken_rules());
    let failures: Vec<_> = steps.iter().filter_map(|(name, step)| compare(name, 0..seeds, *step).err()).collect();
    assert_eq!(failures, [""; 0]);
}

#[test]
fn churn_does_not_hold_up_a_stop() {
    assert_not_held_up(
        1,
        &[("majority lost", time_to_stop_in_minority), ("heal", time_to_stop_after_heal), ("removal", time_to_remove)],
    );
}

#[test]
fn surplus_instances_do_not_wait_for_each_other() {
    assert_not_held_up(
        1,
        &[
            ("8 nodes", |seed, churn| time_to_lower_count(seed, churn, 8)),
            ("20 nodes", |seed, churn| time_to_lower_count(seed, churn, 20)),
        ],
    );
}

#[test]
fn churn_does_not_hold_up_a_move() {
    assert_not_held_up(
        1,
        &[("new arguments", time_to_restart), ("move", time_to_move), ("balance", time_to_rebalance)],
    );
}

#[test]
fn churn_in_step_with_the_housekeeping_does_not_hold_up_balancing() {
    for seed in 0..6 {
        assert!(time_to_rebalance(seed, Churn::Jobs) < 3 * SECOND, "seed {seed}");
    }
}

#[test]
fn churn_does_not_hold_up_a_handover() {
    assert_not_held_up(
        2,
        &[
            ("leave", time_to_leave),
            ("make before break", time_to_leave_with_overlap),
            ("far apart", time_to_leave_on_slow_links),
        ],
    );
}

#[test]
fn churn_does_not_hold_up_a_large_cluster() {
    assert_not_held_up(1, &[("20 nodes", time_to_leave_large_cluster)]);
}

fn tasks_of_jobs(site: &ChurnFixture) -> usize {
    (0..site.changes + JOBS).map(|number| site.simulation.running(&job(number)).len()).sum()
}

fn proposals(site: &ChurnFixture) -> usize {
    let rows = site.simulation.store(site.simulation.alive()[0]).owner_rows(&TableName::new("@agree").unwrap());
    rows.iter().filter(|(_, name, _)| !name.is_empty()).count()
}

#[test]
fn removed_roles_stop() {
    let _guard = break_rules(&crate::workloads::broken_rules());
    let mut site = ChurnFixture::with_gate(1, Churn::Jobs, &gate());
    site.run_for(&[site.nodes[0]], 4 * SECOND);
    let tasks = tasks_of_jobs(&site);
    assert!((JOBS as usize - 1..=JOBS as usize + 1).contains(&tasks), "{tasks} tasks for {JOBS} roles");
}

#[test]
fn without_churn_no_node_proposes() {
    let mut site = ChurnFixture::with_gate(1, Churn::None, &gate());
    site.simulation.add_role(site.nodes[0], gate().arguments("north"));
    site.simulation.run_for(SECOND);
    site.simulation.kill(site.host());
    site.simulation.run_for(5 * SECOND);
    assert_eq!((site.simulation.running("gate").len(), proposals(&site)), (1, 0));
}

#[test]
fn members_that_join_or_leave_do_not_stop_a_majority_role() {
    let gate = gate().partition(PartitionPolicy::Majority);
    for (before, after) in [(1, 2), (3, 6)] {
        for (seed, churn) in (0..).zip([Churn::None, Churn::Jobs, Churn::CrashLoop]) {
            let mut site = ChurnFixture::new(seed, churn, before, |_, options| options.role(gate.clone()));
            let host = site.host();
            let add = |number| site.simulation.add(NodeOptions::named(&format!("new{number}")));
            let new: Vec<_> = (before..after).map(add).collect();
            site.run_for(&[host], 3 * SECOND);
            assert_eq!(site.simulation.view(host).len(), after);
            new.iter().for_each(|node| site.simulation.leave(*node, 5 * SECOND));
            site.run_for(&[host], 3 * SECOND);
            assert_eq!(site.simulation.view(host).len(), before);
            let is_stop = |event: &&Event| matches!(event, Event::RoleStopped { role, .. } if role == "gate");
            assert_eq!(site.simulation.events(host).iter().find(is_stop), None, "{before} to {after}, {churn:?}");
        }
    }
}

#[test]
fn a_task_that_keeps_failing_gets_its_new_spec() {
    let mut site = ChurnFixture::with_gate(1, Churn::CrashLoop, &gate());
    let (_, at) = site.warm_up();
    site.simulation.add_role(at[0], RoleSpec::new("failing").kind("job").only_on("zone", "none"));
    site.run_for(&site.nodes.clone(), SECOND);
    let starts = site.simulation.task_counts().0;
    site.run_for(&site.nodes.clone(), SECOND);
    assert_eq!(site.simulation.task_counts().0, starts);
}

#[test]
fn obsolete_rows_are_removed_under_churn() {
    let _guard = break_rules(&crate::workloads::broken_rules());
    let mut site = ChurnFixture::new(1, Churn::CrashLoop, 2, |_, options| options.role(gate()));
    let at = [site.nodes[0]];
    for revision in 1..=25 {
        site.simulation.add_role(at[0], gate().revision(revision));
        site.run_for(&at, SECOND);
    }
    let rows = |table| site.simulation.store(at[0]).table(&TableName::new(table).unwrap()).len();
    let (tokens, roles) = (rows("_tokens"), rows("_roles"));
    assert!(tokens < 250 && roles < 8, "{tokens} rows of tokens, {roles} of roles");
}
