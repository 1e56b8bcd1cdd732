//! Whole engines with one table.

use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

pub fn cluster(seed: u64, size: usize, options: impl Fn(NodeOptions) -> NodeOptions) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(options(NodeOptions::named(&format!("n{number:03}"))))).collect();
    (simulation, nodes)
}

pub fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

pub fn put(simulation: &mut Simulation, node: NodeIndex, key: &str, value: &str) {
    let now = simulation.now_at(node);
    simulation.store(node).put(now, &lot(), key.as_bytes(), value.as_bytes()).unwrap();
    simulation.wrote(node);
}

pub fn get(simulation: &Simulation, node: NodeIndex, key: &str) -> Option<String> {
    simulation.store(node).get(&lot(), key.as_bytes()).map(|value| String::from_utf8(value.to_vec()).unwrap())
}
