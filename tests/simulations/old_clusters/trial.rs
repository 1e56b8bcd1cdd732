//! Random trials: pods with fresh names come and go, one stays away, and all write through the heal and the checks.
//!
//! `UNISONO_SEEDS=5000 cargo test-long --test simulations old_clusters::trial` runs more of them.

use std::collections::BTreeMap;

use unisono::config::TimingConfig;
use unisono::internal::store::GRACE;
use unisono::internal::testkit::Rng;
use unisono::testkit::{NetworkRule, NodeOptions};

use super::*;
use crate::seeds::{Seeds, run_all};
use crate::workloads::durable::{settings, with_disk_alone};
use crate::workloads::jobs::holds_within;
use crate::workloads::prices::{INITIAL_PRICES, Prices, price_table, prices_on};
use crate::workloads::steady_writes::{BUSY_TABLE, SteadyWrites};
use crate::workloads::{LONG, SECOND};

const EVICT_AFTER: Duration = Duration::from_secs(40);

/// The horizons of `src/store/DESIGN.md`, in the order in which an absence crosses them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Horizon {
    Down,
    Evicted,
    Forgotten,
    Grace,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Absence {
    Cut,
    Freeze,
    RebootBehindCut,
}

struct Fleet {
    cluster: TestCluster,
    rng: Rng,
    /// Those that are not away, oldest first.
    pods: Vec<Cluster>,
    has_disks: bool,
    last_number: u32,
    live_rows: BTreeSet<u32>,
    /// For each removed row, the processes that remember its removal.
    removed_rows: BTreeMap<u32, Vec<ReplicaId>>,
    /// What the table of the server must hold.
    prices: BTreeMap<u32, u32>,
}

impl Fleet {
    fn next_number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    async fn start_pod(&mut self) {
        let name = format!("pod-{}", self.next_number());
        if self.rng.percent(4) {
            self.cluster.set_engine_options(&name, NodeOptions::named(&name).last_release());
        }
        let has_disk = self.has_disks;
        let setup = move |builder| {
            let builder = if has_disk { with_disk_alone(builder) } else { builder };
            with_roles(builder).timing(TimingConfig { evict_after: Some(EVICT_AFTER), ..TimingConfig::default() })
        };
        let pod = self.cluster.start(&name, setup).await.unwrap();
        pod.wait_ready(LONG).await.unwrap();
        self.serve_prices(&pod).await;
        self.pods.push(pod);
    }

    async fn serve_prices(&self, pod: &Cluster) {
        let is_durable = self.has_disks && self.cluster.seed().is_multiple_of(2);
        Prices { is_durable, ..Prices::default() }.serve(pod).await;
    }

    fn set_price(&mut self, pod: &Cluster, key: u32) {
        price_table(pod).insert(&key, &self.last_number).unwrap();
        self.prices.insert(key, self.last_number);
    }

    async fn replace_oldest_pod(&mut self) {
        self.start_pod().await;
        self.cluster.advance(3 * SECOND).await;
        self.pods.remove(0).leave().await.unwrap();
    }

    fn add_rows(&mut self, pod: &Cluster) {
        for _ in 0..5 {
            let plate = self.next_number();
            cars(pod).insert(&plate, &0).unwrap();
            self.live_rows.insert(plate);
        }
        if self.has_disks {
            // So the disk knows the dots of those rows.
            settings(pod).insert(&0, &self.last_number).unwrap();
        }
    }

    /// Adds some rows, overwrites some, and removes some.
    async fn change_rows(&mut self) {
        let pod = self.rng.pick(&self.pods).clone();
        let witnesses: Vec<_> = self.pods.iter().map(Cluster::replica).collect();
        for plate in plates(&pod) {
            if self.rng.percent(20) {
                if self.rng.percent(50) {
                    cars(&pod).insert(&plate, &1).unwrap();
                }
                cars(&pod).remove(&plate).unwrap();
                self.live_rows.remove(&plate);
                self.removed_rows.insert(plate, witnesses.clone());
            }
        }
        self.add_rows(&pod);
        self.set_price(&pod, 100);
        self.cluster.advance(2 * SECOND).await;
    }

    /// No process that has seen the crash lives until the eviction is due.
    async fn crash_amid_short_lives(&mut self) {
        let dead = self.pods.remove(self.rng.below(self.pods.len()));
        println!("{} crashes", dead.node());
        self.cluster.unplug(dead.node().as_str());
        let crashed_at = self.cluster.elapsed();
        self.start_pod().await;
        while self.cluster.elapsed() < crashed_at + EVICT_AFTER + 10 * SECOND {
            let is_member = roster(&self.cluster, &self.pods[0]).contains(&dead.replica());
            assert!(is_member || self.cluster.elapsed() >= crashed_at + EVICT_AFTER, "it is evicted early");
            self.replace_oldest_pod().await;
            self.change_rows().await;
        }
        assert!(!roster(&self.cluster, &self.pods[0]).contains(&dead.replica()), "a dead pod is not evicted");
        self.check_under_writes().await;
    }

    async fn keep_a_pod_away(&mut self) {
        let mut absent = self.pods.remove(self.rng.below(self.pods.len()));
        let name = absent.node().to_string();
        let absence = *self.rng.pick(&[Absence::Cut, Absence::Cut, Absence::Freeze, Absence::RebootBehindCut]);
        let horizons = [Horizon::Down, Horizon::Evicted, Horizon::Forgotten, Horizon::Grace];
        let last = *self.rng.pick(&horizons);
        println!("{name} is away: {absence:?} until {last:?}");
        // Also from the pods that start later.
        let host = [self.cluster.index(&name)];
        let cuts =
            [NetworkRule::cut().from(&host), NetworkRule::cut().to(&host)].map(|cut| self.cluster.network().add(cut));
        match absence {
            Absence::Cut => self.add_rows(&absent),
            Absence::Freeze => self.cluster.freeze(&name),
            Absence::RebootBehindCut => {
                self.cluster.unplug(&name);
                absent = self.cluster.restart(&name).await.unwrap();
                self.serve_prices(&absent).await;
                self.set_price(&absent, 102);
            }
        }
        for horizon in horizons.into_iter().filter(|horizon| *horizon <= last) {
            self.cross(horizon, (absence != Absence::Freeze).then_some(&absent)).await;
            self.change_rows().await;
            while self.rng.percent(30) {
                self.replace_oldest_pod().await;
            }
        }
        self.cluster.advance(5 * SECOND).await;
        if last == Horizon::Grace {
            self.removed_rows.clear();
        }
        if absence == Absence::Freeze {
            self.cluster.resume(&name);
        }
        drop(cuts);
        self.pods.insert(0, absent);
        self.check_under_writes().await;
    }

    async fn cross(&self, horizon: Horizon, running_apart: Option<&Cluster>) {
        let running: Vec<_> = self.pods.iter().chain(running_apart).cloned().collect();
        match horizon {
            Horizon::Down => self.cluster.advance(5 * SECOND).await,
            Horizon::Evicted => self.cluster.advance(EVICT_AFTER).await,
            Horizon::Forgotten => skip_time(&self.cluster, &running, 60 * MINUTE).await,
            Horizon::Grace => skip_time(&self.cluster, &running, GRACE).await,
        }
    }

    async fn check_under_writes(&mut self) {
        let _writes = SteadyWrites::start(&self.cluster, 40 * MS, &self.pods);
        println!("equal after {:?}", self.cluster.settle_within(30 * SECOND).await.unwrap());
        let counts_only_pods = || roster(&self.cluster, &self.pods[0]).len() == self.pods.len();
        assert!(holds_within(30 * SECOND, counts_only_pods).await, "pods that have left count again");
        let held = plates(&self.pods[0]);
        assert_eq!(self.live_rows.difference(&held).next(), None, "a live row is deleted");
        for plate in held.difference(&self.live_rows) {
            let witnesses = self.removed_rows.remove(plate).unwrap_or_default();
            assert!(!self.pods.iter().any(|pod| witnesses.contains(&pod.replica())), "the row {plate} came back");
        }
        self.live_rows = held;
        assert_eq!(prices_on(&self.pods[0]), self.prices, "the server's table is reset");
        assert_eq!(["gate", "desk"].map(|role| self.cluster.running(role).len()), [1, 1]);
        self.rng.pick(&self.pods).wait_tables(10 * SECOND).await.unwrap();
    }
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, |cluster| async { drop(run_on(cluster).await) });
}

/// Returns the cluster after the trial.
pub(crate) async fn run_on(cluster: TestCluster) -> TestCluster {
    let mut rng = Rng::new(cluster.seed());
    cluster.set_busy_table(Some(BUSY_TABLE));
    let mut fleet = Fleet {
        cluster,
        has_disks: rng.percent(40),
        rng,
        pods: Vec::new(),
        last_number: 0,
        live_rows: BTreeSet::new(),
        removed_rows: BTreeMap::new(),
        prices: INITIAL_PRICES.into(),
    };
    for _ in 0..fleet.rng.between(3, 5) {
        fleet.start_pod().await;
        assert_eq!(price_table(&fleet.pods[0]).remove(&101).unwrap(), fleet.prices.remove(&101));
        fleet.change_rows().await;
    }
    for _ in 0..fleet.rng.between(1, 2) {
        if fleet.rng.percent(25) {
            fleet.crash_amid_short_lives().await;
        } else {
            fleet.keep_a_pod_away().await;
        }
    }
    fleet.cluster
}

#[test]
fn old_and_busy_clusters_converge() {
    run_all(Seeds { quick: 15, long: 5_000 }, run_trial);
}
