//! Clusters with keys, and forged datagrams for them.

use std::time::Duration;

use unisono::Cluster;
use unisono::internal::encryption::kind;
use unisono::internal::testkit::{Captured, Rng};
use unisono::internal::wire;
use unisono::security::{Key, Mode, Protection};
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::SECOND;

pub fn bytes_of(number: u64) -> [u8; 32] {
    let mut rng = Rng::new(number);
    std::array::from_fn(|_| rng.next().to_be_bytes()[0])
}

/// The same key in every run.
pub fn key(number: u64) -> Key {
    Key::from_bytes(&bytes_of(number)).unwrap()
}

/// Nodes with key 0 at rest.
pub fn cluster<const N: usize>(seed: u64) -> (Simulation, [NodeIndex; N]) {
    let mut simulation = Simulation::new(seed);
    simulation.tap();
    let options = |number| NodeOptions::named(&format!("n{number}")).keys(&[key(0)], Mode::Require);
    let nodes = std::array::from_fn(|number| simulation.add(options(number)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(SECOND);
    (simulation, nodes)
}

pub fn set_keys(simulation: &mut Simulation, node: NodeIndex, numbers: &[u64]) {
    simulation.set_keys(node, &numbers.iter().copied().map(key).collect::<Vec<_>>(), Mode::Require);
}

/// The last datagram of a kind between two nodes.
pub fn last_datagram(simulation: &Simulation, kind: u8, from: NodeIndex, to: NodeIndex) -> Captured {
    let wanted = (Ok(kind), simulation.address(from), simulation.address(to));
    let is_wanted = |sent: &&Captured| (wire::datagram_kind(&sent.bytes), sent.from, sent.to) == wanted;
    simulation.captured().iter().rfind(is_wanted).unwrap().clone()
}

/// An attacker sends a datagram again with the highest counter.
pub fn forged_counter(seed: u64) -> Result<(), String> {
    let (mut simulation, [larry, gary]) = cluster(seed);
    let genuine = last_datagram(&simulation, kind::DATA, larry, gary);
    let before = simulation.seal_stats(gary).replayed;
    let mut bytes = genuine.bytes.to_vec();
    bytes[26..34].fill(0xff);
    simulation.inject(Captured { bytes: wire::finish_datagram(bytes), ..genuine });
    simulation.run_for(2 * SECOND);
    (simulation.seal_stats(gary).replayed == before).then_some(()).ok_or("gary refused genuine datagrams".into())
}

/// An attacker lets an introduction of harry arrive first, with the source of gary.
pub fn moved_introduction(seed: u64) -> Result<(), String> {
    let (mut simulation, [larry, gary, harry]) = cluster(seed);
    set_keys(&mut simulation, harry, &[0, 1]);
    let genuine = last_datagram(&simulation, kind::INTRODUCTION, harry, larry);
    simulation.inject(Captured { from: simulation.address(gary), ..genuine });
    simulation.run_for(2 * SECOND);
    (simulation.seal_stats(gary).misdirected == 0).then_some(()).ok_or("gary got datagrams for another process".into())
}

pub const TIMEOUT: Duration = Duration::from_secs(25);

pub async fn protections(node: &Cluster) -> Vec<Protection> {
    node.keyring().members().await.unwrap().iter().map(|member| member.protection).collect()
}
