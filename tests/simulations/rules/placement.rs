//! Where twenty roles run: on five nodes when one dies, while nodes join one after the other, and when a node is busy.

use unisono::internal::roles::RoleSpec;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::scenarios::options;
use crate::workloads::SECOND;

/// Twenty roles. Their names depend on the seed, and so do their places.
struct PlacementFixture {
    simulation: Simulation,
    roles: Vec<RoleSpec>,
}

impl PlacementFixture {
    fn new(seed: u64) -> Self {
        let roles = (0..20).map(|number| RoleSpec::new(format!("gate-{seed}-{number}"))).collect();
        Self { simulation: Simulation::new(seed), roles }
    }

    fn add(&mut self) -> NodeIndex {
        let name = format!("n{}", self.simulation.nodes().len());
        let options = self.roles.iter().cloned().fold(options(&name), NodeOptions::role);
        self.simulation.add(options)
    }

    /// Lets time pass until each role runs once, and then until no role moves any more.
    fn wait_until_stable(&mut self) -> Result<(), String> {
        let well = |simulation: &Simulation| {
            simulation.all_converged() && self.roles.iter().all(|role| simulation.running(&role.name).len() == 1)
        };
        self.simulation.run_for(SECOND);
        self.simulation.run_until(30 * SECOND, well).map_err(|timeout| timeout.to_string())?;
        self.simulation.run_for(5 * SECOND);
        Ok(())
    }

    fn hosts(&self) -> Vec<Vec<NodeIndex>> {
        self.roles.iter().map(|role| self.simulation.running(&role.name)).collect()
    }
}

/// A node dies. The roles of the other nodes must stay where they are.
pub(crate) fn one_node_dies(seed: u64) -> Result<(), String> {
    let mut stage = PlacementFixture::new(seed);
    let nodes: Vec<NodeIndex> = (0..5).map(|_| stage.add()).collect();
    stage.wait_until_stable()?;
    // After a minute without changes the roles are balanced.
    stage.simulation.run_for(70 * SECOND);
    stage.wait_until_stable()?;
    let before = stage.hosts();
    stage.simulation.kill(nodes[0]);
    stage.wait_until_stable()?;
    for (before, after) in before.iter().zip(stage.hosts()) {
        if before[..] != nodes[..1] && *before != after {
            return Err(format!(
                "seed {seed}: a role moved from {before:?} to {after:?}, though only another node died"
            ));
        }
    }
    Ok(())
}

/// The first node runs all roles. Each node that joins gets its share after the rebalance delay, and no node has more
/// than ⌈mean⌉.
pub(crate) fn nodes_join_sequentially(seed: u64) -> Result<(), String> {
    let mut stage = PlacementFixture::new(seed);
    for number in 1..=5 {
        let newest = stage.add();
        stage.wait_until_stable()?;
        // A role that moved may move again after a minute.
        stage.simulation.run_for(70 * SECOND);
        stage.wait_until_stable()?;
        let bound = 20_usize.div_ceil(number);
        for node in stage.simulation.nodes() {
            let load = stage.hosts().iter().filter(|hosts| hosts[..] == [node]).count();
            if load > bound {
                return Err(format!("seed {seed}: {node:?} hosts {load} where {bound} is its share, with {newest:?}"));
            }
        }
    }
    Ok(())
}

/// The first node runs all roles, and keeps them for a while after a second node joined.
#[test]
fn no_role_moves_for_balance_just_after_a_join() {
    for seed in 0..3 {
        let mut stage = PlacementFixture::new(seed);
        stage.add();
        stage.wait_until_stable().unwrap();
        let before = stage.hosts();
        stage.add();
        stage.wait_until_stable().unwrap();
        assert_eq!(stage.hosts(), before, "seed {seed}");
    }
}

/// One of three nodes is busy while roles are added.
#[test]
fn new_roles_do_not_go_to_the_busiest_node() {
    for seed in 0..3 {
        let mut stage = PlacementFixture::new(seed);
        let roles = std::mem::take(&mut stage.roles);
        let spec = |name: &str| RoleSpec::new(name).kind("gate");
        let nodes = ["n0", "n1", "n2"].map(|name| stage.simulation.add(options(name).role(spec("first"))));
        stage.simulation.run_for(5 * SECOND);
        stage.simulation.sample(nodes[1], 1_000.0);
        stage.simulation.run_for(3 * SECOND);
        for role in &roles {
            stage.simulation.add_role(nodes[0], spec(&role.name));
        }
        stage.roles = roles;
        stage.wait_until_stable().unwrap();
        let given = stage.hosts().iter().filter(|hosts| hosts[..] == [nodes[1]]).count();
        assert_eq!(given, 0, "seed {seed}");
    }
}
