//! Three nodes through many days of deploys, crashes, and churn of rows and roles. What they hold and send must follow
//! the live data, not the history. The suite `simulations` and the program `soak` in `benches` share this file.
//!
//! One node runs all the time, so that state which is never pruned adds up there. Hosts are used in turn, so that the
//! simulation itself does not grow.

use std::collections::VecDeque;
use std::time::Duration;

use unisono::config::{Preset, TimingConfig};
use unisono::role::RoleResult;
use unisono::testkit::{Simulation, TestCluster};
use unisono::{Builder, Cluster, Counter, Lww, RoleContext, RoleSpec, Set, Table};

const FULL_DAY: Duration = Duration::from_secs(24 * 60 * 60);
const ELDEST: &str = "eldest";
const HOSTS: usize = 4;
const LIVE_ROWS: u64 = 200;
const ROWS_PER_HOUR: u64 = 50;
const LIVE_ROLES: u64 = 5;

/// A cluster remembers the last 1,000 removals of roles. With full days, this rate reaches that limit on day 12.
const ROLES_PER_FULL_HOUR: u64 = 5;

/// The rows of these tables are kept for fixed times, which a shorter day does not shorten.
const TABLES_WITH_RETENTION: [&str; 2] = ["_ended", "_tokens"];

const MEASURES: [&str; 6] = ["heap", "rows", "tombstones", "context", "roster", "idle bytes"];

/// The figures of one day, in the order of [`MEASURES`]. Tombstones are the peak of the day, the rest is from its end.
type Figures = [u64; MEASURES.len()];

/// Runs `days` days of this length, and prints the figures of each. `heap` returns the bytes in use. Returns the
/// measures that are more than 10 % higher on the last day than on the middle one.
pub fn run(days: usize, day: Duration, heap: fn() -> usize) -> Vec<&'static str> {
    assert!(days >= 2, "a soak compares two days");
    let mut history = Vec::with_capacity(days);
    println!("day {}", MEASURES.map(|name| format!("{name:>12}")).concat());
    let history = TestCluster::run(1, |cluster| async move {
        let mut soak = Soak::start(cluster, day / 24).await;
        for number in 1..=days {
            let figures = soak.run_day(heap).await;
            println!("{number:3} {}", figures.map(|figure| format!("{figure:12}")).concat());
            history.push(figures);
        }
        history
    });
    let (middle, last) = (history[days / 2 - 1], history[days - 1]);
    (0..MEASURES.len()).filter(|at| last[*at] * 10 > middle[*at] * 11).map(|at| MEASURES[at]).collect()
}

struct Soak {
    cluster: TestCluster,
    hour: Duration,
    hours_passed: u64,
    nodes_started: usize,
    roles_added: u64,
    /// The hosts of the nodes that get replaced, oldest first.
    replaceable: VecDeque<String>,
}

impl Soak {
    async fn start(cluster: TestCluster, hour: Duration) -> Self {
        cluster.start(ELDEST, move |builder| setup(builder, hour)).await.expect("the settings are valid");
        let mut soak =
            Self { cluster, hour, hours_passed: 0, nodes_started: 0, roles_added: 0, replaceable: VecDeque::new() };
        soak.start_node().await;
        soak.start_node().await;
        soak
    }

    /// Starts a node under a fresh name.
    async fn start_node(&mut self) {
        let (number, hour) = (self.nodes_started, self.hour);
        let (host, name) = (format!("host-{}", number % HOSTS), format!("pod-{number:05}"));
        self.cluster.start_on(&host, &name, move |builder| setup(builder, hour)).await.expect("the settings are valid");
        self.nodes_started += 1;
        self.replaceable.push_back(host);
        self.settle().await;
    }

    async fn settle(&self) {
        self.cluster.settle_within(Duration::from_secs(600)).await.expect("the cluster settles");
    }

    fn take_oldest_host(&mut self) -> String {
        self.replaceable.pop_front().expect("two nodes are replaceable")
    }

    async fn run_day(&mut self, heap: fn() -> usize) -> Figures {
        let mut tombstones = 0;
        for hour in 0..22 {
            self.inject_event(hour).await;
            if hour < 18 {
                self.change_rows();
                self.change_roles(if self.has_full_days() { ROLES_PER_FULL_HOUR } else { u64::from(hour < 6) }).await;
            }
            self.cluster.advance(self.hour).await;
            tombstones = tombstones.max(self.cluster.with_simulation(most_tombstones));
        }
        self.cluster.with_simulation(Simulation::account);
        self.cluster.advance(self.hour * 2).await;
        let idle_bytes = self.cluster.with_simulation(Simulation::take_account).values().map(|(_, bytes)| bytes).sum();
        let eldest = self.cluster.index(ELDEST);
        let [context, roster] = self.cluster.with_simulation(|simulation| {
            [simulation.store(eldest).context().interval_count(), simulation.roster_len(eldest)]
        });
        [heap() as u64, self.count_rows(), tombstones, context as u64, roster as u64, idle_bytes]
    }

    fn has_full_days(&self) -> bool {
        self.hour * 24 >= FULL_DAY
    }

    /// All live rows. With short days, those that cannot reach their limit of time or number are left out.
    fn count_rows(&self) -> u64 {
        let eldest = self.cluster.index(ELDEST);
        let mut tables = self.cluster.with_simulation(|simulation| simulation.store(eldest).all_tables());
        let mut removals = 0;
        if !self.has_full_days() {
            tables.retain(|table| !TABLES_WITH_RETENTION.contains(&table.name().as_str()));
            removals = self.roles_added - LIVE_ROLES;
        }
        tables.iter().map(|table| table.len() as u64).sum::<u64>() - removals
    }

    /// Two rolling deploys, a killed process, and a host that is silent for longer than `evict_after`.
    async fn inject_event(&mut self, hour: u32) {
        match hour {
            1 | 14 => {
                for _ in 0..2 {
                    self.start_node().await;
                    let host = self.take_oldest_host();
                    self.cluster.node(&host).leave().await.expect("the node leaves");
                }
            }
            4 => {
                let host = self.take_oldest_host();
                self.cluster.crash(&host);
                self.start_node().await;
            }
            8 => {
                // A run that is never proved dead keeps its shares, so this host comes back under its name.
                let host = self.take_oldest_host();
                self.cluster.unplug(&host);
                self.cluster.advance(self.hour * 3 / 2).await;
                self.cluster.restart(&host).await.expect("the settings are valid");
                self.replaceable.push_front(host);
                self.settle().await;
            }
            _ => {}
        }
    }

    fn change_rows(&mut self) {
        let hosts = self.replaceable.iter().map(String::as_str).chain([ELDEST]);
        let nodes: Vec<Cluster> = hosts.map(|host| self.cluster.node(host)).collect();
        let first = self.hours_passed * ROWS_PER_HOUR;
        for (key, node) in (first..first + ROWS_PER_HOUR).zip(nodes.iter().cycle()) {
            let jobs: Table<u64, Lww<u64>> = node.table("jobs").expect("the table opens");
            jobs.insert(&(key + LIVE_ROWS), &key).expect("the node is ready");
            jobs.remove(&key).expect("the node is ready");
            let sessions: Table<u64, Lww<u64>> = node.table("sessions").expect("the table opens");
            sessions.insert_for(&key, &key, self.hour / 2).expect("the node is ready");
        }
        for node in &nodes {
            let tags: Table<u8, Set<u8>> = node.table("tags").expect("the table opens");
            let hits: Table<u8, Counter> = node.table("hits").expect("the table opens");
            for number in 0..5 {
                tags.insert(&0, &number).expect("the node is ready");
                hits.add(&number, 1).expect("the node is ready");
            }
        }
        self.hours_passed += 1;
    }

    async fn change_roles(&mut self, count: u64) {
        let (node, name) = (self.cluster.node(ELDEST), |number: u64| format!("job-{number:06}"));
        for _ in 0..count {
            self.roles_added += 1;
            node.add_role(RoleSpec::new(name(self.roles_added)).kind("job")).await.expect("the role is added");
            if self.roles_added > LIVE_ROLES {
                node.remove_role(&name(self.roles_added - LIVE_ROLES)).await.expect("the role is removed");
            }
        }
    }
}

fn most_tombstones(simulation: &mut Simulation) -> u64 {
    simulation.alive().into_iter().map(|node| simulation.store(node).stats().tombstones).max().unwrap_or(0)
}

/// Slow timers, so that a day is cheap.
fn setup(builder: Builder, hour: Duration) -> Builder {
    let timing = TimingConfig {
        evict_after: Some(hour),
        forget_down: Some(hour.max(Duration::from_secs(60))),
        digest_idle: Some((hour / 10).min(Duration::from_secs(10))),
        ..TimingConfig::default()
    };
    builder.preset(Preset::Wan).timing(timing).role_kind("job", job)
}

async fn job(context: RoleContext) -> RoleResult {
    context.stopped().await;
    Ok(())
}
