//! Programs that read a node's status, or rely on that of another node, while placement is batched.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use unisono::member::ReplicateTo;
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

use super::event_mirror::EventMirror;
use super::traffic::Clerk;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Adds roles that do nothing. `unlisted_starts` counts the tasks that do not find themselves in the status.
pub fn with_idle_roles(builder: Builder, roles: usize, unlisted_starts: &Arc<AtomicU32>) -> Builder {
    let unlisted_starts = Arc::clone(unlisted_starts);
    let builder = builder.role_kind("idle", move |context: RoleContext| {
        let unlisted_starts = Arc::clone(&unlisted_starts);
        async move {
            let status = context.cluster().status();
            let mut hosts = status.role(context.role()).into_iter().flat_map(|role| &role.hosts);
            let is_listed = hosts.any(|host| host.replica == status.replica && host.token >= context.token());
            unlisted_starts.fetch_add(u32::from(!is_listed), Ordering::Relaxed);
            context.stopped().await;
            Ok(())
        }
    });
    (0..roles).map(|number| RoleSpec::new(format!("idle-{number}")).kind("idle")).fold(builder, Builder::role)
}

/// Nodes leave or crash, and return. Returns how many events and task starts came before their status.
pub async fn stale_reads(cluster: &TestCluster, hosts: usize, roles: usize) -> u32 {
    let unlisted_starts = Arc::default();
    let names: Vec<_> = (0..hosts).map(|number| format!("n{number}")).collect();
    let mut mirrors = Vec::new();
    let mut start = async |name: &str| {
        let node = with_idle_roles(cluster.builder(name), roles, &unlisted_starts).start().await.unwrap();
        mirrors.push(EventMirror::follow(&node));
    };
    for name in &names {
        start(name).await;
    }
    for (round, name) in names.iter().cycle().take(6).enumerate() {
        cluster.settle().await.unwrap();
        if round % 3 == 2 {
            cluster.crash(name);
        } else {
            cluster.node(name).leave().await.unwrap();
        }
        cluster.advance(Duration::from_secs(1)).await;
        start(name).await;
    }
    cluster.settle().await.unwrap();
    let early: usize = mirrors.iter().map(|mirror| mirror.early_events().len()).sum();
    u32::try_from(early).unwrap() + unlisted_starts.load(Ordering::Relaxed)
}

/// One node adds roles and waits for their replication, and another one calls each. Returns the number of answers.
pub async fn calls_to_added_roles(cluster: &TestCluster, roles: usize, calls: u32) -> u32 {
    let setup = move |builder| {
        with_idle_roles(builder, roles, &Arc::default()).reachable_server_kind("clerk", |_| Clerk::default())
    };
    let [adder, caller, _] = cluster.start_all(["a", "b", "c"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    let mut answers = 0;
    for number in 0..calls {
        let role = format!("clerk-{number}");
        adder.add_role(RoleSpec::new(&role).kind("clerk")).await.unwrap();
        adder.wait_replicated(ReplicateTo::All, TIMEOUT).await.unwrap();
        answers += u32::from(caller.role::<Clerk>(&role).call(Duration::ZERO).await.is_ok());
    }
    answers
}
