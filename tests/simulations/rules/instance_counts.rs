//! Without a partition, the number of instances of a role is within its bounds at every step. Trials check it only
//! where the members have converged.

use std::ops::RangeInclusive;
use std::time::Duration;

use unisono::internal::roles::{Balance, ClaimState, Handover, RoleSpec};
use unisono::internal::testkit::{Habits, Rng};
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::{LONG, SECOND};

/// How many instances of a role with this count may run.
type Bounds = fn(usize) -> RangeInclusive<usize>;

/// A cluster whose tasks take time to start and to stop.
struct CountedCluster {
    simulation: Simulation,
    roles: Vec<RoleSpec>,
    bounds: Bounds,
    /// The nodes that run and do not leave, the oldest first.
    members: Vec<NodeIndex>,
}

impl CountedCluster {
    /// Eight roles, of which every second one has two instances.
    fn new(seed: u64, size: usize, handover: Handover, bounds: Bounds) -> Self {
        let spec = |number: u32| RoleSpec::new(format!("r{number}")).count(1 + number % 2).handover(handover);
        let roles = (0..8).map(spec).collect();
        let mut cluster = Self { simulation: Simulation::new(seed), roles, bounds, members: Vec::new() };
        for _ in 0..size {
            cluster.join();
        }
        cluster.simulation.run_until(LONG, Simulation::all_converged).unwrap();
        cluster.simulation.run_for(10 * SECOND);
        cluster
    }

    fn join(&mut self) {
        let name = format!("n{}", self.simulation.nodes().len());
        let habits = Habits { start: SECOND / 10, stop: SECOND / 2, fails_percent: 0 };
        // With `Sticky`, a join moves roles at once.
        let options = NodeOptions::named(&name).roles(self.roles.clone()).habits(habits).balance(Balance::Sticky);
        self.members.push(self.simulation.add(options));
    }

    fn leave(&mut self) {
        let oldest = self.members.remove(0);
        self.simulation.leave(oldest, LONG);
    }

    fn run_within_bounds(&mut self, span: Duration) {
        let _ = self.simulation.run_until(span, |simulation| {
            for role in &self.roles {
                let running = simulation.running(&role.name);
                let is_within = (self.bounds)(role.count as usize).contains(&running.len());
                assert!(is_within, "seed {}: {} runs on {running:?}", simulation.seed(), role.name);
            }
            false
        });
    }

    /// Each role runs as often as its count says, and each member sees the claims of these instances and no others.
    fn assert_at_rest(&self) {
        let seed = self.simulation.seed();
        for role in &self.roles {
            let running = self.simulation.running(&role.name);
            assert_eq!(running.len(), role.count as usize, "seed {seed}: {}", role.name);
            let expected: Vec<_> =
                running.iter().map(|node| (self.simulation.name(*node), ClaimState::Running)).collect();
            for member in &self.members {
                let status = self.simulation.status(*member).unwrap();
                let shown = status.roles.iter().find(|shown| shown.spec.name == role.name).unwrap();
                let claims: Vec<_> = shown.hosts.iter().map(|host| (host.node.clone(), host.state.clone())).collect();
                assert_eq!(claims, expected, "seed {seed}: {} at {member:?}", role.name);
            }
        }
    }
}

#[test]
fn no_role_has_too_many_instances_while_members_tasks_and_specs_change() {
    for seed in 0..3 {
        let mut rng = Rng::new(seed);
        let mut pause = || Duration::from_millis(rng.between(100, 1_000) as u64);
        let mut cluster = CountedCluster::new(seed, 3, Handover::BreakBeforeMake, |count| 0..=count);
        for arguments in ["north", "south"] {
            let oldest = cluster.members[0];
            cluster.join();
            cluster.run_within_bounds(pause());
            for role in &cluster.roles {
                cluster.simulation.fail_role(oldest, &role.name);
            }
            cluster.run_within_bounds(pause());
            cluster.simulation.remove_role(oldest, "r0");
            cluster.simulation.add_role(oldest, cluster.roles[1].clone().count(1));
            cluster.run_within_bounds(pause());
            for role in &cluster.roles {
                cluster.simulation.add_role(oldest, role.clone().arguments(arguments));
            }
            cluster.run_within_bounds(pause());
            cluster.leave();
            cluster.run_within_bounds(pause());
            cluster.join();
            cluster.run_within_bounds(pause());
            let killed = cluster.members.remove(0);
            cluster.simulation.kill(killed);
            cluster.run_within_bounds(20 * SECOND);
            cluster.assert_at_rest();
        }
    }
}

#[test]
fn a_role_with_make_before_break_lacks_no_instance_while_members_join_and_leave() {
    for seed in 0..3 {
        let mut cluster = CountedCluster::new(seed, 2, Handover::MakeBeforeBreak, |count| count..=2 * count);
        for _ in 0..2 {
            cluster.join();
            cluster.run_within_bounds(10 * SECOND);
            cluster.leave();
            cluster.run_within_bounds(10 * SECOND);
        }
        cluster.assert_at_rest();
    }
}
