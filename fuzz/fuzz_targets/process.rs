//! The processes of the fuzzed engines: larry and gary, on one host.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use unisono::internal::engine::{Engine, EngineConfig, Timing};
use unisono::internal::membership::Identity;
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::{Store, StoreConfig};
use unisono::internal::time::Now;
use unisono::{NodeId, ReplicaId};

/// The name of their cluster.
pub(crate) const CLUSTER: &str = "fuzz";

/// The role that both nodes ask for and can run.
pub(crate) const ROLE: &str = "gate";

/// The address of a node.
pub(crate) fn address(node: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, if node == 0 { 4_871 } else { 4_872 }))
}

/// Starts the process of a node.
pub(crate) fn start(now: Now, node: usize, replica: ReplicaId, tombstone_quota: u64) -> (Engine, Arc<Store>) {
    let name = NodeId::new(["larry", "gary"][node]).expect("a valid name");
    let identity = Identity { address: address(node), node: name, replica, boot: now.wall_ms, renewal: 0 };
    let config = EngineConfig {
        kinds: [ROLE.to_owned()].into(),
        roles: vec![RoleSpec::new(ROLE)],
        tombstone_quota,
        ..EngineConfig::new(CLUSTER, identity, Timing::local(), replica.0)
    };
    let store = Arc::new(Store::new(StoreConfig::new(replica, 7)));
    (Engine::new(now, config, store.clone()), store)
}
