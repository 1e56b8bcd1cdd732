//! Failures that users of other libraries reported, each as a scenario. The numbers are issues in the
//! trackers of those libraries.
//!
//! | From | What happened | Here |
//! |---|---|---|
//! | delta_crdt_ex 65, 45 | a part of a diff under the whole context deletes live keys | `fragmentation` |
//! | chitchat 127, 119 | a reset larger than a datagram never finishes; quiet nodes starve | `fragmentation` |
//! | phoenix_pubsub 74 | a merge fails only above fifty entries | `thresholds`, `limits` |
//! | alertmanager 1412, metrictank 1422 | oversized entries are dropped, or cause a panic | `limits` |
//! | memberlist 362, 369, 371 | wrong lengths cause panics; replies to a forged address | `limits` |
//! | horde 186, 116, 197, kameo 131, 213 | roles are lost, doubled, moved in storms, or stay with dead nodes | `roles` |
//! | libcluster 86, 202, 148 | a draining node is reconnected; a lost node never is | `membership` |
//! | foca 15, 16, 31 | permanent isolation; identities that loop; 400 nodes count as 6,000 | `membership` |
//! | consul 843, mimir 6187 | two clusters merge after an address is reused | `membership` |
//!
//! Other suites cover the rest:
//!
//! - horde 247, a lookup on another node right after a registration: `tables` and `roles::registry` read a row and a
//!   role on other nodes as soon as `wait_replicated` returns.
//! - The authentication of the cluster's name: `bad_inputs::other_keys_and_clusters_stay_out`, where a datagram that is
//!   sealed with the same key for another name is refused.
//! - libcluster 214 (TLS) has no scenario, because nodes do not speak TLS with each other. They encrypt with shared
//!   keys, which `keys` tests.

mod fragmentation;
mod limits;
mod membership;
mod names;
mod roles;
mod thresholds;
mod versions;

use std::time::Duration;

use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::SECOND;

const MILLISECOND: Duration = Duration::from_millis(1);

fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

/// A converged cluster.
fn cluster(seed: u64, size: usize, options: impl Fn(NodeOptions) -> NodeOptions) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let named = |number| options(NodeOptions::named(&format!("n{number:02}")));
    let nodes = (0..size).map(|number| simulation.add(named(number))).collect();
    simulation.run_until(30 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

fn live_row_count(simulation: &Simulation, node: NodeIndex) -> usize {
    simulation.store(node).table(&lot()).len()
}
