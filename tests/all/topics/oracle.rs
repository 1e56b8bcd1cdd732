//! Random faults. Each subscriber gets the messages of each publisher in order and once, and a report for every gap.

use std::sync::{Arc, Mutex};

use unisono::internal::testkit::Rng;
use unisono::testkit::RuleGuard;

use super::*;
use crate::workloads::sample;

const HOSTS: [&str; 4] = ["larry", "gary", "mary", "harry"];

/// The number of a process, and that of its message.
type Numbered = (usize, u32);

struct Reader {
    process: usize,
    /// For each process, the number of its first message after `ready`.
    first_owed: Vec<u32>,
    items: Arc<Mutex<Vec<Result<Numbered, Missed>>>>,
}

struct World {
    cluster: TestCluster,
    rng: Rng,
    /// The process on each host.
    running: [usize; 4],
    /// For each process, how many messages it has published.
    published: Vec<u32>,
    readers: Vec<Reader>,
}

impl World {
    fn topic(&self, host: usize) -> Topic<Numbered> {
        self.cluster.node(HOSTS[host]).topic("numbered").unwrap()
    }

    async fn subscribe(&mut self, host: usize) {
        let Ok(subscription) = self.topic(host).subscribe() else { return };
        let mut subscription = subscription.with_capacity(*self.rng.pick(&[8, 1_024, 1_024]));
        if subscription.ready(10 * SECOND).await.is_err() {
            return;
        }
        let items = Arc::<Mutex<Vec<_>>>::default();
        let first_owed = self.published.clone();
        self.readers.push(Reader { process: self.running[host], first_owed, items: Arc::clone(&items) });
        tokio::spawn(async move {
            while let Some(item) = subscription.next().await {
                items.lock().unwrap().push(item);
            }
        });
    }

    async fn publish(&mut self, host: usize) {
        let (topic, process, waits) = (self.topic(host), self.running[host], self.rng.percent(30));
        for _ in 0..self.rng.between(1, 20) {
            let message = (process, self.published[process]);
            let sent = if waits { topic.publish_within(&message, SECOND).await } else { topic.publish(&message) };
            self.published[process] += u32::from(sent.is_ok());
        }
    }

    /// Returns the rule of the fault, if it lasts.
    async fn inject_fault(&mut self, host: usize) -> Option<RuleGuard> {
        let (name, network) = (HOSTS[host], self.cluster.network());
        let here = [self.cluster.index(name)];
        let others: Vec<_> = HOSTS.iter().filter(|other| **other != name).map(|it| self.cluster.index(it)).collect();
        match self.rng.below(8) {
            0 => return Some(network.cut(&here, &others)),
            1 => return Some(network.cut_one_way(&others, &here)),
            2 => return Some(network.cut(&here, &[*self.rng.pick(&others)])),
            3 => return Some(network.add(NetworkRule::resets(0.2))),
            4 => return Some(network.add(NetworkRule::no_streams().to(&here))),
            5 => {
                self.cluster.pause(name);
                self.publish((host + 1) % HOSTS.len()).await;
                self.cluster.advance(10 * SECOND).await;
                self.cluster.resume(name);
                return None;
            }
            6 => drop(self.cluster.node(name).leave().await),
            _ => self.cluster.crash(name),
        }
        self.cluster.restart(name).await.unwrap();
        self.running[host] = self.published.len();
        self.published.push(0);
        None
    }

    /// Returns the number of gaps. A report must lie between the messages on both sides of a gap.
    fn check(&self, reader: &Reader) -> usize {
        let (items, mut gaps) = (reader.items.lock().unwrap(), 0);
        for (process, published) in self.published.iter().enumerate() {
            let first_owed = reader.first_owed.get(process).copied().unwrap_or(0);
            // The end is a message of its own, which only a subscriber that still runs has to reach.
            let end = self.running.contains(&reader.process).then_some(Ok((process, *published)));
            let (mut next, mut is_reported) = (0, false);
            for item in items.iter().copied().chain(end) {
                match item {
                    Err(_) => is_reported = true,
                    Ok((from, number)) if from == process => {
                        assert!(number >= next, "{number} of process {process} again, or out of order: {items:?}");
                        let is_gap = number > next.max(first_owed);
                        assert!(!is_gap || is_reported, "{next}..{number} of process {process} are lost: {items:?}");
                        gaps += usize::from(is_gap);
                        (next, is_reported) = (number + 1, false);
                    }
                    Ok(_) => {}
                }
            }
        }
        gaps
    }
}

/// Returns the number of gaps.
async fn run_with_faults(cluster: TestCluster) -> usize {
    cluster.start_all(HOSTS, |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    let rng = Rng::new(cluster.seed());
    let mut world = World { cluster, rng, running: [0, 1, 2, 3], published: vec![0; 4], readers: Vec::new() };
    let mut fault = None;
    for _ in 0..60 {
        let host = world.rng.below(HOSTS.len());
        match world.rng.below(20) {
            0..3 => world.subscribe(host).await,
            3..6 if fault.take().is_none() => fault = world.inject_fault(host).await,
            _ => world.publish(host).await,
        }
        let pause = *world.rng.pick(&[0, 0, 1, 30, 300, 3_000]);
        world.cluster.advance(pause * MILLISECOND).await;
    }
    drop(fault);
    world.cluster.settle().await.unwrap();
    world.cluster.advance(10 * SECOND).await;
    let gaps = world.readers.iter().map(|reader| world.check(reader)).sum();
    // After the faults, every subscriber gets the messages of every process again.
    for (host, process) in world.running.into_iter().enumerate() {
        let message = (process, world.published[process]);
        world.topic(host).publish_within(&message, LONG).await.unwrap();
        world.cluster.advance(SECOND).await;
        for reader in world.readers.iter().filter(|reader| world.running.contains(&reader.process)) {
            assert_eq!(reader.items.lock().unwrap().last(), Some(&Ok(message)));
        }
    }
    gaps
}

/// `UNISONO_ROUNDS` sets the number of seeds of `cargo test-long`.
#[cfg(feature = "slow-tests")]
#[test]
fn under_faults_messages_are_in_order_and_every_gap_is_reported() {
    let seeds = std::env::var("UNISONO_ROUNDS").map_or(12, |rounds| rounds.parse().unwrap());
    let gaps = &std::cell::Cell::new(0);
    TestCluster::run_seeds(sample(0..seeds), |cluster| async move {
        let found = run_with_faults(cluster).await;
        gaps.set(gaps.get() + found);
    });
    assert!(gaps.get() > 0, "the faults lose messages");
}
