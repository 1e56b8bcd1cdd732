//! A leader whose database is unreachable, and healthy roles that are kept apart from it.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{sleep, timeout};
use unisono::role::{Balance, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

const SECOND: Duration = Duration::from_secs(1);
pub const HOSTS: [&str; 4] = ["a", "b", "c", "d"];

/// The healthy roles. They block all nodes but that of the leader.
#[derive(Clone, Copy, Debug)]
pub enum Blockers {
    Singletons(usize),
    Replicas,
    OnEveryNode,
}

impl Blockers {
    fn specs(self) -> Vec<RoleSpec> {
        match self {
            Self::Singletons(count) => (0..count).map(|number| RoleSpec::new(format!("worker-{number}"))).collect(),
            Self::Replicas => vec![RoleSpec::new("worker").count(3)],
            Self::OnEveryNode => vec![RoleSpec::new("worker").on_every_node()],
        }
    }
}

#[derive(Default)]
struct World {
    /// The hosts that cannot reach the database.
    cut_off: Vec<String>,
    is_led: bool,
    healthy_stops: u32,
}

#[derive(Clone, Default)]
pub struct FailingLeader(Arc<Mutex<World>>);

impl FailingLeader {
    pub async fn start(cluster: &TestCluster, blockers: Blockers, balance: Balance) -> Self {
        let service = Self::default();
        let shared = service.clone();
        let set_up = move |builder: Builder| {
            let (leader, worker) = (shared.clone(), shared.clone());
            let builder = builder
                .balance(balance)
                .role_kind("leader", move |context| leader.clone().lead(context))
                .role_kind("worker", move |context| worker.clone().work(context))
                .role(RoleSpec::new("leader"));
            blockers.specs().into_iter().fold(builder, |it, spec| it.role(spec.kind("worker").apart_from("leader")))
        };
        cluster.start_all(HOSTS, set_up).await.unwrap();
        cluster.advance(300 * SECOND).await;
        assert!(service.0.lock().unwrap().is_led);
        service.0.lock().unwrap().healthy_stops = 0;
        service
    }

    async fn lead(self, context: RoleContext) -> RoleResult {
        let host = context.cluster().node().to_string();
        let result = loop {
            if self.0.lock().unwrap().cut_off.contains(&host) {
                break Err("the database is unreachable".into());
            }
            self.0.lock().unwrap().is_led = true;
            if timeout(SECOND / 10, context.stopped()).await.is_ok() {
                break Ok(());
            }
        };
        self.0.lock().unwrap().is_led = false;
        result
    }

    async fn work(self, context: RoleContext) -> RoleResult {
        context.stopped().await;
        self.0.lock().unwrap().healthy_stops += 1;
        Ok(())
    }

    /// Sets the hosts that cannot reach the database.
    pub fn cut_off(&self, hosts: &[&str]) {
        self.0.lock().unwrap().cut_off = hosts.iter().map(ToString::to_string).collect();
    }

    pub fn healthy_stops(&self) -> u32 {
        self.0.lock().unwrap().healthy_stops
    }

    /// For how many seconds of this time no leader works.
    pub async fn seconds_without_leader(&self, seconds: u32) -> u32 {
        let mut without = 0;
        for _ in 0..seconds {
            sleep(SECOND).await;
            without += u32::from(!self.0.lock().unwrap().is_led);
        }
        without
    }

    /// Takes the database down for some seconds. Returns how many more the leader needs to return.
    pub async fn outage(&self, seconds: u32) -> u32 {
        self.cut_off(&HOSTS);
        assert_eq!(self.seconds_without_leader(seconds).await, seconds);
        self.cut_off(&[]);
        self.seconds_without_leader(120).await
    }
}
