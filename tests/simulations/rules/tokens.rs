//! A new fencing token must be above all earlier ones, also those whose row was removed in favour of a higher token.

use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};
use unisono::{RoleSpec, role::FencingToken};

use crate::workloads::SECOND;

/// The token of a node's instance, as that node reports it.
fn token(simulation: &Simulation, node: NodeIndex) -> Option<FencingToken> {
    let status = simulation.status(node)?;
    let mut hosts = status.roles.iter().flat_map(|role| &role.hosts);
    hosts.find(|host| host.replica == status.replica).map(|host| host.token)
}

/// Three nodes run a role, and the first is cut off. A joining node takes its place and dies. Then a cut separates the
/// other two, and each considers the other's instance ended. The token of that instance is higher, so each removes the
/// token of the dead joining node; the row of the higher token stands for it. When all nodes meet again, the token of
/// the first node must still rise above that of the joining node.
#[test]
fn a_token_rises_above_a_removed_token() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let options = |name: &str| NodeOptions::named(name).role(RoleSpec::new("r").count(3));
        let [first, second, third] = ["n0", "n1", "n2"].map(|name| simulation.add(options(name)));
        let runs = |count: usize| {
            move |simulation: &Simulation| simulation.running("r").len() == count && simulation.all_converged()
        };
        simulation.run_until(20 * SECOND, runs(3)).unwrap();
        let alone = simulation.network().cut(&[first], &[second, third]);
        simulation.run_for(5 * SECOND);
        let joiner = simulation.add(options("n3"));
        let apart = simulation.network().cut(&[first], &[joiner]);
        simulation.run_until(20 * SECOND, |simulation| simulation.running("r").len() == 4).unwrap();
        simulation.run_for(2 * SECOND);
        let ended = token(&simulation, joiner).unwrap();
        simulation.kill(joiner);
        simulation.run_for(5 * SECOND);
        let other = simulation.network().cut(&[second], &[third]);
        simulation.run_for(5 * SECOND);
        for cut in [alone, apart, other] {
            cut.heal();
        }
        simulation.run_until(20 * SECOND, runs(3)).unwrap();
        simulation.run_for(2 * SECOND);
        let running = token(&simulation, first);
        assert!(running.is_none_or(|token| token >= ended), "seed {seed}: {running:?} runs, and {ended:?} has ended");
        // In whatever order the nodes meet, the row of the higher token must be marked: it stands for removed tokens.
        let rows = simulation.store(second).table(&TableName::new("_tokens").unwrap()).snapshot();
        assert!(rows.iter().any(|(_, started)| started[..] == [0]), "seed {seed}: no token is marked as ended");
    }
}
