//! A counter holds exactly the additions that no removal has seen. Each addition is one bit of its key.

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::config::Preset;
use unisono::internal::testkit::Rng;
use unisono::testkit::{Delay, NetworkRule, Skew, TestCluster};
use unisono::{Builder, Cluster, Counter, Table, TableConfig};

use crate::seeds::{SeedResults, Seeds};
use crate::workloads::folds::UNTIL_FOLDED;
use crate::workloads::{LONG, SECOND};

const NAMES: [&str; 3] = ["a", "b", "c"];
const KEYS: usize = 2;
const BITS: u32 = 60;

struct CounterTrial {
    cluster: TestCluster,
    rng: Rng,
    is_durable: bool,
    added: [u32; KEYS],
    /// By the node that removed them, until it restarts.
    removed_by: BTreeMap<&'static str, [i64; KEYS]>,
    removed: [i64; KEYS],
}

impl CounterTrial {
    async fn start(&self, name: &str) {
        let is_durable = self.is_durable;
        let setup = move |it: Builder| if is_durable { it.data_dir("/data") } else { it }.preset(Preset::Wan);
        let node = self.cluster.start(name, setup).await.unwrap();
        node.wait_ready(LONG).await.unwrap();
        self.table(&node);
    }

    fn table(&self, node: &Cluster) -> Table<usize, Counter> {
        let config = TableConfig::new("usage");
        node.table(if self.is_durable { config.durable() } else { config }).unwrap()
    }

    fn all_bits(&self, key: usize) -> i64 {
        (1 << self.added[key]) - 1
    }

    fn write(&mut self, name: &'static str) {
        let table = self.table(&self.cluster.node(name));
        let key = self.rng.below(KEYS);
        let seen = [0, 1].map(|key| table.get(&key).unwrap_or(0));
        let removed_here = *self.removed_by.entry(name).or_default();
        assert_eq!(seen[key] & !self.all_bits(key), 0, "{name} counts what was never added");
        assert_eq!(seen[key] & removed_here[key], 0, "{name} counts what it has removed");
        let mut removed = [0; KEYS];
        match self.rng.below(12) {
            0 | 1 => removed[key] = table.remove(&key).unwrap().unwrap_or(0),
            2 => removed = table.clear().map(|_| seen).unwrap(),
            _ if self.added[key] < BITS => {
                table.add(&key, 1 << self.added[key]).unwrap();
                self.added[key] += 1;
            }
            _ => {}
        }
        for (key, bits) in removed.into_iter().enumerate() {
            self.removed[key] |= bits;
            self.removed_by.entry(name).or_default()[key] |= bits;
        }
    }

    async fn write_for_a_while(&mut self, names: &[&'static str]) {
        for _ in 0..self.rng.between(3, 15) {
            let name = *self.rng.pick(names);
            self.write(name);
            let pause = *self.rng.pick(&[0, 1, 20, 20, 300, 8_000]);
            self.cluster.advance(Duration::from_millis(pause)).await;
        }
    }

    async fn restart(&mut self, name: &'static str) {
        self.cluster.node(name).leave().await.unwrap();
        self.removed_by.remove(name);
        self.start(name).await;
    }

    async fn run_episode(&mut self) {
        let mut names = NAMES;
        names.rotate_left(self.rng.below(3));
        let [one, rest @ ..] = names;
        let absence = *self.rng.pick(&[SECOND, LONG, LONG, UNTIL_FOLDED, UNTIL_FOLDED, 4_000 * SECOND]);
        match self.rng.below(6) {
            0 => self.restart(one).await,
            1 | 2 => {
                let partition = self.cluster.partition(&[&[one], &rest]);
                self.write_for_a_while(&names).await;
                self.cluster.advance(absence).await;
                self.write_for_a_while(&names).await;
                partition.heal();
                self.write_for_a_while(&names).await;
                self.cluster.advance(2 * LONG).await;
            }
            3 => {
                self.cluster.freeze(one);
                self.write_for_a_while(&rest).await;
                self.cluster.advance(absence).await;
                self.cluster.resume(one);
                self.write_for_a_while(&names).await;
                self.cluster.advance(2 * LONG).await;
            }
            4 => self.cluster.set_skew(one, Skew::ahead(*self.rng.pick(&[Duration::ZERO, SECOND / 4, 3_600 * SECOND]))),
            _ => self.cluster.advance(UNTIL_FOLDED).await,
        }
        self.write_for_a_while(&names).await;
    }

    fn check_all_nodes(&self) {
        let expected = [0, 1].map(|key| format!("{:b}", self.all_bits(key) & !self.removed[key]));
        for name in NAMES {
            let table = self.table(&self.cluster.node(name));
            assert_eq!([0, 1].map(|key| format!("{:b}", table.get(&key).unwrap_or(0))), expected, "at {name}");
        }
    }
}

fn run_trial(seed: u64) {
    TestCluster::run(seed, async |cluster| {
        let mut rng = Rng::new(seed);
        let delay = NetworkRule::delay(Delay::Fixed(Duration::from_millis(*rng.pick(&[1, 15, 80]))));
        let _rules = [delay, NetworkRule::loss(*rng.pick(&[0.0, 0.05]))].map(|rule| cluster.network().add(rule));
        let is_durable = rng.percent(50);
        let mut trial = CounterTrial {
            cluster,
            rng,
            is_durable,
            added: [0; KEYS],
            removed_by: BTreeMap::new(),
            removed: [0; KEYS],
        };
        for name in NAMES {
            trial.start(name).await;
        }
        trial.cluster.advance(10 * SECOND).await;
        for _ in 0..5 {
            trial.run_episode().await;
        }
        trial.cluster.advance(UNTIL_FOLDED).await;
        trial.check_all_nodes();
        // A new process computes the values from the rows alone.
        trial.restart("a").await;
        trial.check_all_nodes();
    });
}

#[test]
fn a_counter_holds_the_additions_that_no_removal_has_seen() {
    SeedResults::collect(Seeds { quick: 12, long: 1_000 }, run_trial).expect_no_failure();
}
