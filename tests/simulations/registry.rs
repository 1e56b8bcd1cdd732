//! Unique presence entries of devices that reconnect beside faults, against a record of what each registration saw.

use std::collections::BTreeSet;

use futures_util::FutureExt as _;
use unisono::config::TimingConfig;
use unisono::internal::testkit::Rng;
use unisono::presence::{Presence, PresenceId, Registration};
use unisono::table::Watch;
use unisono::testkit::{Delay, NetworkRule, Skew, TestCluster};
use unisono::{Builder, Cluster};

use crate::seeds::{Seeds, run_all};
use crate::workloads::{HOUR, MS, SECOND};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const KEYS: usize = 2_000;
const WATCHED_KEYS: usize = 100;
const ROUNDS: usize = 8;

/// The value of an entry is its place among the attempts of its key.
type Registry = Presence<usize, usize>;

type Entry = (PresenceId, usize);

fn registry(node: &Cluster) -> Registry {
    node.presence("devices").unwrap()
}

struct Attempt {
    node: usize,
    /// `None` once it is dropped, or its node is killed.
    guard: Option<Registration<usize>>,
    /// The attempts that it has seen, also through others.
    seen: BTreeSet<usize>,
    had_lost: bool,
}

struct Fleet {
    cluster: TestCluster,
    rng: Rng,
    registries: Vec<Registry>,
    attempts: Vec<Vec<Attempt>>,
    /// On the first node, which is never killed: what each watch has shown.
    watches: Vec<(Option<Entry>, Watch<PresenceId, usize>)>,
}

impl Fleet {
    fn connect(&mut self, key: usize, node: usize) {
        let (registry, attempts) = (&self.registries[node], &mut self.attempts[key]);
        let shown = registry.lookup(&key).map(|found| found.value);
        let seen = shown.iter().flat_map(|shown| attempts[*shown].seen.iter().chain([shown])).copied().collect();
        let guard = registry.register(&key, &attempts.len()).unwrap();
        assert_eq!(registry.lookup(&key).map(|found| found.value), Some(attempts.len()), "key {key}");
        attempts.push(Attempt { node, guard: Some(guard), seen, had_lost: false });
        self.check_losers(key);
    }

    /// Each key connects, and again within 50 ms. A few then disconnect.
    async fn reconnect_all(&mut self, nodes: &[usize]) {
        let mut due = vec![Vec::new(); 200];
        for key in 0..KEYS {
            let first = self.rng.below(150);
            due[first].push(key);
            due[first + self.rng.below(51)].push(key);
        }
        for keys in due {
            for key in keys {
                let node = nodes[self.rng.below(nodes.len())];
                self.connect(key, node);
            }
            self.cluster.advance(MS).await;
        }
        for _ in 0..KEYS / 20 {
            let key = self.rng.below(KEYS);
            self.attempts[key].last_mut().unwrap().guard = None;
        }
    }

    /// What must hold at any time.
    fn check_losers(&mut self, key: usize) {
        let count = self.attempts[key].len();
        for (number, attempt) in self.attempts[key].iter_mut().enumerate() {
            let Some(guard) = &attempt.guard else { continue };
            let shown = self.registries[attempt.node].lookup(&key).map(|found| found.value);
            assert_eq!(guard.has_lost(), shown != Some(number), "key {key}: {number} beside {shown:?}");
            assert_eq!(guard.has_lost(), guard.lost().now_or_never().is_some());
            assert!(guard.has_lost() || !attempt.had_lost, "key {key}: {number} has returned");
            assert!(!guard.has_lost() || attempt.seen.len() + 1 < count, "key {key}: {number} lost to one it had seen");
            attempt.had_lost = guard.has_lost();
            // This must neither revive a loser, nor raise a winner.
            guard.update(&number).unwrap();
        }
    }

    /// What must hold on a side that has been calm for a while. Returns the number of keys with a winner.
    fn check_side(&mut self, side: &[usize]) -> usize {
        let mut winners = 0;
        for key in 0..KEYS {
            self.check_losers(key);
            let attempts = &self.attempts[key];
            let held = || attempts.iter().enumerate().filter(|(_, it)| side.contains(&it.node) && it.guard.is_some());
            let standing: Vec<_> =
                held().filter(|(_, it)| !it.had_lost).map(|(number, it)| (number, it.node)).collect();
            assert!(standing.len() <= 1, "key {key}: {standing:?}");
            let expected = standing.first().map(|(number, node)| (*number, NAMES[*node].to_owned()));
            for node in side {
                let found = self.registries[*node].lookup(&key).map(|found| (found.value, found.node.to_string()));
                assert_eq!((&found, self.registries[*node].count(&key)), (&expected, standing.len()), "key {key}");
            }
            if let Some((winner, _)) = standing.first() {
                // Its node may never see a later one that has ended meanwhile, or that is on the other side.
                let is_out_of_sight = |it: &Attempt| !it.had_lost && (it.guard.is_none() || !side.contains(&it.node));
                let mut rivals = attempts.iter().enumerate().filter(|(it, _)| !attempts[*winner].seen.contains(it));
                let was_seen = held().any(|(_, it)| it.seen.contains(winner));
                assert!(
                    !was_seen || rivals.any(|(_, it)| is_out_of_sight(it)),
                    "key {key}: {winner} beat its successor"
                );
                winners += 1;
            }
        }
        for (key, (shown, watch)) in self.watches.iter_mut().enumerate() {
            while let Some(change) = watch.next().now_or_never().flatten().map(Result::unwrap) {
                assert_eq!(*shown, change.old.map(|old| (change.key, old)), "key {key}");
                *shown = change.new.map(|new| (change.key, new));
            }
            assert_eq!(shown.as_slice(), self.registries[0].list(&key), "key {key}");
        }
        winners
    }

    async fn kill_and_restart(&mut self, node: usize, others: &[usize]) {
        if self.rng.below(2) == 0 {
            self.cluster.crash(NAMES[node]);
        } else {
            self.cluster.unplug(NAMES[node]);
        }
        self.attempts.iter_mut().flatten().filter(|it| it.node == node).for_each(|it| it.guard = None);
        self.reconnect_all(others).await;
        let restarted = self.cluster.restart(NAMES[node]).await.unwrap();
        restarted.wait_ready(60 * SECOND).await.unwrap();
        self.registries[node] = registry(&restarted);
    }

    async fn round(&mut self) {
        let all = [0, 1, 2, 3, 4];
        let victim = 1 + self.rng.below(4);
        let others: Vec<_> = all.into_iter().filter(|node| *node != victim).collect();
        let by = HOUR.mul_f64(self.rng.below(3) as f64 / 2.0) + MS * u32::try_from(self.rng.below(500)).unwrap();
        let skew = if self.rng.below(2) == 0 { Skew::ahead(by) } else { Skew::behind(by) };
        self.cluster.set_skew(NAMES[victim], skew);
        self.reconnect_all(&all).await;
        match self.rng.below(4) {
            0 => self.kill_and_restart(victim, &others).await,
            1 => {
                self.cluster.pause(NAMES[victim]);
                let seconds = u32::try_from(self.rng.below(15)).unwrap();
                self.cluster.advance(SECOND * seconds).await;
                self.reconnect_all(&others).await;
                self.cluster.resume(NAMES[victim]);
            }
            2 => {
                let (left, right) = all.split_at(victim);
                let partition = self.cluster.partition(&[&NAMES[..victim], &NAMES[victim..]]);
                self.reconnect_all(&all).await;
                // The longer partition ends in evictions.
                let seconds = [30, 90][self.rng.below(2)];
                self.cluster.advance(seconds * SECOND).await;
                assert!(self.check_side(left) + self.check_side(right) > KEYS);
                partition.heal();
            }
            _ => {}
        }
        self.cluster.advance(30 * SECOND).await;
        self.cluster.settle().await.unwrap();
        // Only the disconnections leave keys without a winner.
        let winners = self.check_side(&all);
        let has_no_ended_rival = |attempts: &&Vec<Attempt>| {
            let mut ended = attempts.iter().enumerate().filter(|(_, it)| it.guard.is_none());
            ended.all(|(number, it)| it.had_lost || attempts.iter().any(|later| later.seen.contains(&number)))
        };
        assert!(winners > KEYS * 3 / 4, "{winners}");
        for attempts in self.attempts.iter().filter(has_no_ended_rival) {
            assert!(attempts.iter().any(|it| it.guard.is_some() && !it.had_lost));
        }
        self.attempts.iter_mut().flatten().filter(|it| it.had_lost).for_each(|it| it.guard = None);
        assert_eq!(self.check_side(&all), winners, "a dropped loser leaves the winner alone");
    }
}

#[test]
fn two_thousand_devices_reconnect_beside_faults() {
    run_all(Seeds { quick: 1, long: 50 }, |seed| {
        TestCluster::run(seed, |cluster| async move {
            let timing = TimingConfig { evict_after: Some(60 * SECOND), ..Default::default() };
            let nodes = cluster.start_all(NAMES, move |builder: Builder| builder.timing(timing)).await.unwrap();
            cluster.settle().await.unwrap();
            let network = cluster.network();
            let _rules =
                [NetworkRule::loss(0.02), NetworkRule::delay(Delay::Uniform(MS, 20 * MS))].map(|it| network.add(it));
            let registries: Vec<_> = nodes.iter().map(registry).collect();
            let watches = (0..WATCHED_KEYS).map(|key| (None, registries[0].watch(&key).1)).collect();
            let attempts = (0..KEYS).map(|_| Vec::new()).collect();
            let mut fleet = Fleet { rng: Rng::new(cluster.seed()), cluster, registries, attempts, watches };
            for _ in 0..ROUNDS {
                fleet.round().await;
            }
        });
    });
}
