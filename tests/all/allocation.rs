//! `allocate_least_requests`, beside a random choice.

use unisono::testkit::TestCluster;

use crate::workloads::SECOND;

#[test]
fn guards_and_recent_failures_count_against_their_node() {
    TestCluster::run(1, |cluster| async move {
        let [a, _] = cluster.start_all(["a", "b"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let choose = || a.allocate_least_requests().unwrap();
        let share_of = |node| (0..200).filter(|_| choose().node == node).count();
        let held = choose();
        let node = held.node.clone();
        assert_eq!(share_of(node.clone()), 0);
        held.fail();
        cluster.advance(4 * SECOND).await;
        assert_eq!((0..200).filter(|_| choose().node == node).count(), 0);
        cluster.advance(SECOND).await;
        assert!((70..130).contains(&(0..200).filter(|_| choose().node == node).count()));
        a.leave().await.unwrap();
        assert!(a.allocate_least_requests().is_none());
    });
}

#[cfg(feature = "slow-tests")]
mod latency {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::sync::Semaphore;
    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep, sleep_until};
    use unisono::internal::testkit::Rng;

    use super::*;
    use crate::workloads::{LONG, MS};

    const REQUEST: Duration = Duration::from_millis(100);
    const UTILIZATION: f64 = 0.6;

    #[derive(Clone, Copy, PartialEq)]
    enum Choice {
        Random,
        LeastRequests,
    }

    /// Requests arrive as a Poisson process, each at a random node. A request that times out counts as `LONG`.
    fn p99(workers: &[u32], choice: Choice) -> Duration {
        TestCluster::run(1, |cluster| async move {
            let mut nodes = Vec::new();
            for (index, count) in workers.iter().enumerate() {
                let node = cluster.start(&format!("n{index}"), |builder| builder).await.unwrap();
                cluster.settle().await.unwrap();
                let free = Arc::new(Semaphore::new(*count as usize));
                let work = move |(): (), _| {
                    let free = Arc::clone(&free);
                    async move {
                        let _worker = free.acquire().await;
                        sleep(REQUEST).await;
                    }
                };
                node.add_handler("work", work).unwrap();
                nodes.push(node);
            }
            cluster.settle().await.unwrap();
            let mean_gap = REQUEST.div_f64(UTILIZATION * f64::from(workers.iter().sum::<u32>()));
            let (mut rng, mut requests, mut at) = (Rng::new(7), JoinSet::new(), Instant::now());
            for _ in 0..6_000 {
                at += mean_gap.mul_f64(-((1 + rng.below(1_000_000)) as f64 / 1e6).ln());
                sleep_until(at).await;
                let (caller, random) = (rng.pick(&nodes).clone(), rng.pick(&nodes).node().clone());
                requests.spawn(async move {
                    let guard = caller.allocate_least_requests().filter(|_| choice == Choice::LeastRequests);
                    let target = guard.as_ref().map_or(&random, |guard| &guard.node);
                    let answer: Result<(), _> = caller.on_node(target).call("work", &()).await;
                    answer.map_or(LONG, |()| at.elapsed())
                });
            }
            let mut latencies = requests.join_all().await;
            latencies.sort();
            latencies[latencies.len() * 99 / 100]
        })
    }

    #[test]
    fn the_p99_beats_a_random_choice() {
        for workers in [&[4; 2][..], &[4; 3], &[4; 20], &[16, 2, 2]] {
            let [random, least] = [Choice::Random, Choice::LeastRequests].map(|choice| p99(workers, choice));
            println!("{workers:?}: a p99 of {least:?}, and of {random:?} at random");
            assert!(least < random && least < 1_000 * MS, "{workers:?}: {least:?} against {random:?}");
        }
    }
}
