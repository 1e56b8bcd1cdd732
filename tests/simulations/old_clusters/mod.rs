//! Clusters that are old, and never quiet: absences beyond each horizon of the protocol, and no long-lived process.

pub(crate) mod resets;
mod scenarios;
pub(crate) mod trial;

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::internal::store::TableName;
use unisono::role::PartitionPolicy;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, ReplicaId, RoleContext, RoleSpec, Table};

use crate::workloads::durable::store_of;
use crate::workloads::{MINUTE, MS};

fn cars(node: &Cluster) -> Table<u32, Lww<u32>> {
    node.table("cars").unwrap()
}

fn plates(node: &Cluster) -> BTreeSet<u32> {
    cars(node).iter().map(|(plate, _)| plate).collect()
}

/// A joining node's `members` lacks those that were Down before it joined.
fn roster(cluster: &TestCluster, node: &Cluster) -> BTreeSet<ReplicaId> {
    let rows = store_of(cluster, node.node().as_str()).owner_rows(&TableName::new("@members").unwrap());
    rows.into_iter().map(|(owner, ..)| owner).collect()
}

/// The role `gate`, and `desk`, which needs a majority.
fn with_roles(builder: Builder) -> Builder {
    let builder = builder.role_kind("gate", |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    });
    builder.role(RoleSpec::new("gate")).role(RoleSpec::new("desk").kind("gate").partition(PartitionPolicy::Majority))
}

/// Lets a long time pass cheaply: the timers of these nodes run on, but none fires meanwhile.
async fn skip_time(cluster: &TestCluster, nodes: &[Cluster], span: Duration) {
    for node in nodes {
        cluster.pause(node.node().as_str());
    }
    cluster.advance(span).await;
    for node in nodes {
        cluster.resume(node.node().as_str());
    }
    cluster.advance(MINUTE / 4).await;
}
