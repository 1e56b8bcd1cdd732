//! Roles whose instances are standbys, or lose their upstream session now and then.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use unisono::role::{Balance, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

const MINUTE: Duration = Duration::from_secs(60);
pub const HOSTS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Twelve roles of three instances. The one with the role's lock is active, and the others hold `starting()`.
#[derive(Clone)]
pub struct Standbys {
    locks: Arc<BTreeMap<String, Mutex<()>>>,
    balance: Balance,
}

impl Standbys {
    pub fn new(balance: Balance) -> Self {
        Self { locks: Arc::new((0..12).map(|number| (format!("role-{number}"), Mutex::new(()))).collect()), balance }
    }

    pub async fn start(&self, cluster: &TestCluster, names: &[&str]) {
        for name in names {
            let standbys = self.clone();
            let builder = cluster.builder(name).role_kind("work", move |context| standbys.clone().run(context));
            let specs = self.locks.keys().map(|role| RoleSpec::new(role).kind("work").count(3));
            specs.fold(builder, Builder::role).balance(self.balance).start().await.unwrap();
        }
    }

    async fn run(self, context: RoleContext) -> RoleResult {
        let work = async {
            let starting = context.starting();
            let _lock = self.locks[context.role()].lock().await;
            drop(starting);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = context.stopped() => Ok(()),
            never = work => never,
        }
    }

    /// How many more instances the fullest of [`HOSTS`] runs than the emptiest.
    pub fn imbalance(&self, cluster: &TestCluster) -> u32 {
        let status = cluster.node("a").status();
        let instances = || self.locks.keys().flat_map(|role| &status.role(role).unwrap().hosts);
        let counts = HOSTS.map(|host| instances().filter(|instance| instance.node.as_str() == host).count());
        u32::try_from(counts.iter().max().unwrap() - counts.iter().min().unwrap()).unwrap()
    }
}

/// On two nodes, a role fails once a minute, for over six minutes. Then its host leaves. Returns the gap.
pub async fn gap_after_closed_sessions(cluster: &TestCluster) -> Duration {
    let feed = |context: RoleContext| async move {
        tokio::select! {
            biased;
            () = context.stopped() => Ok(()),
            () = sleep(MINUTE) => Err("the upstream has closed the session".into()),
        }
    };
    let setup = move |builder: Builder| builder.role_kind("feed", feed).role(RoleSpec::new("feed"));
    cluster.start_all(["a", "b"], setup).await.unwrap();
    cluster.advance(6 * MINUTE + MINUTE / 2).await;
    let host = cluster.running("feed").remove(0);
    let began = Instant::now();
    cluster.node(host.as_str()).leave().await.unwrap();
    while cluster.running("feed").is_empty() && began.elapsed() < MINUTE {
        sleep(Duration::from_millis(10)).await;
    }
    began.elapsed()
}
