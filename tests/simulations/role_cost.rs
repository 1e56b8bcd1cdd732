//! The cost of adding, changing and removing roles one at a time: the work of placement, and what stays in memory.

use std::time::Duration;

use unisono::internal::roles::RoleSpec;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation, TestCluster};

use crate::workloads::{SECOND, idle};

/// The time between the answer to one call and the next call.
const CALL_INTERVAL: Duration = Duration::from_micros(20);

/// More roles than a node processes one by one.
const MANY: usize = 260;

fn job(number: usize) -> RoleSpec {
    RoleSpec::new(format!("job-{number}")).kind("job")
}

/// Three nodes at rest, which run this many roles in even shares.
fn cluster_with_jobs(jobs: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(1);
    let options = |name| NodeOptions::named(name).role(job(0));
    let nodes = ["larry", "moe", "curly"].map(|name| simulation.add(options(name))).to_vec();
    simulation.run_for(8 * SECOND);
    (1..jobs).for_each(|number| simulation.add_role(nodes[0], job(number)));
    simulation.run_for(2 * SECOND);
    assert!(simulation.all_converged());
    (simulation, nodes)
}

fn planned_roles(simulation: &Simulation, nodes: &[NodeIndex]) -> usize {
    nodes.iter().map(|node| simulation.engine(*node).unwrap().planned_roles()).sum()
}

#[test]
fn a_series_of_changes_is_placed_in_a_few_batches() {
    let (mut simulation, nodes) = cluster_with_jobs(MANY);
    let jobs = MANY..2 * MANY;
    for (what, instances) in [("add", 1), ("change", 2), ("remove", 0)] {
        let before = planned_roles(&simulation, &nodes);
        for spec in jobs.clone().map(job) {
            match instances {
                0 => simulation.remove_role(nodes[0], &spec.name),
                count => simulation.add_role(nodes[0], spec.count(count)),
            }
            simulation.run_for(CALL_INTERVAL);
        }
        simulation.run_for(SECOND);
        assert!(jobs.clone().all(|number| simulation.running(&job(number).name).len() == instances as usize), "{what}");
        // One computation for each call on one node alone would be `MANY` computations.
        let computations = (planned_roles(&simulation, &nodes) - before) / MANY;
        assert!(computations < MANY / 3, "{what}: as much work as {computations} computations for {MANY} roles");
    }
}

#[test]
fn a_single_change_among_many_roles_is_placed_at_once() {
    let (mut simulation, nodes) = cluster_with_jobs(MANY);
    simulation.add_role(nodes[0], job(MANY));
    simulation.run_for(CALL_INTERVAL);
    assert_eq!(simulation.engine(nodes[0]).unwrap().assignment().1.hosts(&job(MANY).name).len(), 1);
}

#[test]
fn a_role_that_starts_before_the_next_is_added_costs_no_plan_of_all_roles() {
    let (mut simulation, nodes) = cluster_with_jobs(MANY);
    let before = planned_roles(&simulation, &nodes);
    for spec in (MANY..MANY + 10).map(job) {
        simulation.add_role(nodes[0], spec.clone());
        simulation.run_until(SECOND, |simulation| simulation.running(&spec.name).len() == 1).unwrap();
    }
    let planned = planned_roles(&simulation, &nodes) - before;
    assert!(planned < MANY, "{planned} roles were planned");
}

#[test]
fn each_change_of_a_series_shows_when_its_call_returns() {
    TestCluster::run(1, |cluster| async move {
        let setup = move |builder: unisono::Builder| {
            (0..MANY).map(job).fold(builder.role_kind("job", idle), |b, spec| b.role(spec))
        };
        let [larry, _moe] = cluster.start_all(["larry", "moe"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        for number in 0..5 {
            let (new, changed, removed) = (job(MANY + number), job(number).count(2), job(10 + number));
            for (spec, running) in [(new, 0), (changed, 1)] {
                larry.add_role(spec.clone()).await.unwrap();
                let status = larry.status();
                let role = status.role(&spec.name).unwrap();
                assert_eq!((&role.spec, role.missing(), role.unplaced), (&spec, 0, None));
                assert_eq!((role.running().count(), role.is_settled(), status.agreed), (running, false, false));
            }
            larry.remove_role(&removed.name).await.unwrap();
            assert_eq!(larry.status().role(&removed.name), None);
        }
        larry.add_role(job(2 * MANY)).await.unwrap();
        larry.explain(&job(2 * MANY).name).await.unwrap();
        larry.add_role(job(2 * MANY + 1)).await.unwrap();
        larry.converged().await.unwrap();
        assert_eq!(larry.lookup(&job(2 * MANY + 1).name).len(), 1);
        assert!(larry.roles().iter().all(|role| role.is_settled()));
    });
}

#[test]
fn removed_roles_leave_nothing_in_the_caches() {
    let mut simulation = Simulation::new(1);
    let node = simulation.add(NodeOptions::named("larry").role(job(0)));
    simulation.run_for(8 * SECOND);
    let before = simulation.engine(node).unwrap().cached_role_names();
    for spec in (1..100).map(job) {
        simulation.add_role(node, spec.clone());
        simulation.run_for(SECOND / 4);
        assert_eq!(simulation.running(&spec.name), [node]);
        simulation.remove_role(node, &spec.name);
        simulation.run_for(SECOND / 4);
    }
    // Fencing tokens are kept for an hour.
    simulation.run_for(3_700 * SECOND);
    assert_eq!(simulation.engine(node).unwrap().cached_role_names(), before);
}
