//! Roles that connect to a database, warm a cache, and flush when they stop.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;
use unisono::role::{Balance, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// What all nodes run.
#[derive(Clone, Debug, Default)]
pub struct Service {
    pub roles: Vec<RoleSpec>,
    pub balance: Balance,
    pub start_time: Duration,
    pub stop_time: Duration,
    pub connect_timeout: Duration,
    /// Whether its tasks lack `starting()`, and so are Running while they connect.
    pub is_unguarded: bool,
    pub database: Arc<Database>,
}

#[derive(Debug, Default)]
pub struct Database {
    unreachable_from: Mutex<BTreeSet<String>>,
    changed: Notify,
    /// Each working instance holds a clone of the entry of its role.
    sessions: Mutex<BTreeMap<String, Arc<()>>>,
    /// The node of each failed task.
    pub failures: Mutex<Vec<String>>,
}

impl Database {
    /// All other nodes reach it again.
    pub fn cut_off(&self, nodes: &[impl ToString]) {
        *self.unreachable_from.lock().unwrap() = nodes.iter().map(ToString::to_string).collect();
        self.changed.notify_waiters();
    }

    pub fn restore(&self) {
        self.unreachable_from.lock().unwrap().clear();
    }

    pub fn is_reachable_from(&self, node: &str) -> bool {
        !self.unreachable_from.lock().unwrap().contains(node)
    }

    pub fn working_instances(&self, role: &str) -> usize {
        self.sessions.lock().unwrap().get(role).map_or(0, |session| Arc::strong_count(session) - 1)
    }
}

impl Service {
    /// The roles are `role-0`, `role-1` and so on.
    pub fn new(roles: usize, count: u32) -> Self {
        let spec = |number| RoleSpec::new(format!("role-{number}")).kind("work").count(count);
        Self { roles: (0..roles).map(spec).collect(), ..Self::default() }
    }

    pub fn builder(&self, cluster: &TestCluster, name: &str) -> Builder {
        let service = Arc::new(self.clone());
        let builder = cluster.builder(name).role_kind("work", move |context| Arc::clone(&service).run(context));
        self.roles.iter().cloned().fold(builder, Builder::role).balance(self.balance)
    }

    pub async fn start(&self, cluster: &TestCluster, names: &[&str]) {
        for name in names {
            self.builder(cluster, name).start().await.unwrap();
        }
    }

    async fn run(self: Arc<Self>, context: RoleContext) -> RoleResult {
        tokio::select! {
            biased;
            () = context.stopped() => {
                sleep(self.stop_time).await;
                Ok(())
            }
            () = self.work_until_failure(&context) => {
                self.database.failures.lock().unwrap().push(context.cluster().node().to_string());
                Err("no database".into())
            }
        }
    }

    async fn work_until_failure(&self, context: &RoleContext) {
        let starting = (!self.is_unguarded).then(|| context.starting());
        let node = context.cluster().node().as_str();
        if !self.database.is_reachable_from(node) {
            return sleep(self.connect_timeout).await;
        }
        sleep(self.start_time).await;
        drop(starting);
        let _session = Arc::clone(self.database.sessions.lock().unwrap().entry(context.role().to_owned()).or_default());
        while self.database.is_reachable_from(node) {
            self.database.changed.notified().await;
        }
    }

    pub fn roles_without_instance(&self) -> impl Iterator<Item = &RoleSpec> {
        self.roles.iter().filter(|spec| self.database.working_instances(&spec.name) == 0)
    }

    /// Lets time pass. Returns the time without a working instance, summed over the roles.
    pub async fn downtime_within(&self, span: Duration) -> Duration {
        let mut downtime = Duration::ZERO;
        for _ in 0..span.as_millis() / SAMPLE_INTERVAL.as_millis() {
            sleep(SAMPLE_INTERVAL).await;
            downtime += SAMPLE_INTERVAL * u32::try_from(self.roles_without_instance().count()).unwrap();
        }
        downtime
    }
}
