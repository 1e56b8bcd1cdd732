//! Programs with several runtimes, with one that lacks timers, or with one whose clock is paused.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::*;

#[test]
fn calls_of_workers_do_not_involve_the_main_runtime() {
    const CALLS: u32 = 2_000;
    in_own_process(|| {
        let peer = PeerProcess::start();
        let wakeups = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&wakeups);
        let mut main = tokio::runtime::Builder::new_multi_thread();
        main.worker_threads(1).enable_all().on_thread_unpark(move || _ = counted.fetch_add(1, Ordering::Relaxed));
        let main = main.build().unwrap();
        let cluster = main.block_on(join_echo("server", peer.address));
        let worker = single_threaded();
        let call_in_series = || {
            for number in 0..CALLS {
                assert_eq!(worker.block_on(echo(&cluster).call_within(number, LONG)), Ok(number));
            }
        };
        wakeups.store(0, Ordering::Relaxed);
        call_in_series();
        assert!(wakeups.load(Ordering::Relaxed) < CALLS / 10, "the main runtime woke {wakeups:?} times");

        let (release, released) = std::sync::mpsc::channel::<()>();
        main.spawn(async move { released.recv() });
        call_in_series();
        drop(release);
    });
}

#[test]
fn many_subscribers_of_a_worker_do_not_need_the_main_runtime() {
    in_own_process(|| {
        let main = single_threaded();
        let cluster = main.block_on(start(node("server")));
        let topic = cluster.topic::<u32>("news").unwrap();
        let worker = single_threaded();
        let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
        let mut readers = tokio::task::JoinSet::new();
        for _ in 0..300 {
            let mut subscription = topic.subscribe().unwrap();
            let sender = sender.clone();
            let read = async move {
                sender.send(None).unwrap();
                while let Some(message) = subscription.next().await {
                    sender.send(message.ok()).unwrap();
                }
            };
            readers.spawn_on(read, worker.handle());
        }
        let mut all_receive = |message| {
            for _ in 0..300 {
                assert_eq!(worker.block_on(received.recv()), Some(message));
            }
        };
        all_receive(None);
        topic.publish(&7).unwrap();
        all_receive(Some(7));
        drop(main);
        worker.block_on(readers.join_all());
    });
}

#[test]
fn a_worker_without_timers_calls_and_leaves_through_the_main_runtime() {
    in_own_process(|| {
        let peer = PeerProcess::start();
        let main = Runtime::new().unwrap();
        let cluster = main.block_on(join_echo("server", peer.address));
        let worker = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert!(catch_unwind(AssertUnwindSafe(|| worker.block_on(echo(&cluster).call(1)))).is_err());

        let role = echo(&cluster);
        assert_eq!(worker.block_on(main.spawn(async move { role.call(2).await })).unwrap(), Ok(2));
        worker.block_on(main.spawn(async move { cluster.leave().await })).unwrap().unwrap();
    });
}

#[test]
fn a_test_with_a_paused_clock_calls_in_a_test_cluster() {
    in_own_process(|| {
        unisono::testkit::TestCluster::run(1, |cluster| async move {
            let host = cluster.start("host", with_echo).await.unwrap();
            host.wait_converged(LONG).await.unwrap();
            let caller = cluster.start("caller", |builder| builder).await.unwrap();
            caller.wait_converged(LONG).await.unwrap();
            tokio::time::sleep(10 * LONG).await;
            assert_eq!(echo(&caller).call(1).await, Ok(1));
        });
    });
}

#[test]
fn a_real_node_answers_again_when_the_clock_is_resumed() {
    in_own_process(|| {
        let peer = PeerProcess::start();
        single_threaded().block_on(async {
            let cluster = join_echo("caller", peer.address).await;
            tokio::time::pause();
            let began = Instant::now();
            // The runtime is idle during a call, so its clock jumps to the timeout.
            while echo(&cluster).call(1).await.is_ok() {
                assert!(began.elapsed() < LONG, "no call times out");
            }
            tokio::time::resume();
            assert_eq!(echo(&cluster).call(2).await, Ok(2));
        });
    });
}
