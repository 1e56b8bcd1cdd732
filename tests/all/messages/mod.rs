//! Messages to roles and handlers, on simulated networks.

mod casts;
mod encoding;
mod faults;
mod handlers;
mod links;
mod roles;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::Builder;
use unisono::testkit::TestCluster;
use unisono::{
    Cluster, RoleContext, RoleSpec,
    error::MessageError,
    role::{Message, RoleProtocol},
};

use crate::workloads::messages::{Ask, Gate, Log, gate, gate_of, with_gate};
use crate::workloads::{LONG, SECOND};

/// Another protocol, used with the same role.
struct Lamp;

impl RoleProtocol for Lamp {
    type Call = String;
    type Reply = String;
    type Cast = String;
}

/// The node that runs the gate, and the others, in order.
async fn host_and_others(cluster: &TestCluster, nodes: &[Cluster]) -> (Cluster, Vec<Cluster>) {
    cluster.settle().await.unwrap();
    let host = cluster.running("gate-1").remove(0);
    let (here, others): (Vec<_>, Vec<_>) = nodes.iter().cloned().partition(|node| *node.node() == host);
    (here[0].clone(), others)
}

async fn start_three(cluster: &TestCluster, log: &Log, room: usize) -> (Cluster, Vec<Cluster>) {
    let nodes = cluster.start_all(["larry", "gary", "mary"], with_gate(log, room, 1)).await.unwrap();
    host_and_others(cluster, &nodes).await
}
