//! A node whose thread polls for the next message.

use super::*;

/// Whether the kernel has put the only node of this process to sleep.
fn node_thread_sleeps() -> bool {
    for thread in std::fs::read_dir("/proc/self/task").unwrap() {
        let stat = std::fs::read_to_string(thread.unwrap().path().join("stat")).unwrap_or_default();
        if let Some((_, state)) = stat.split_once(" (unisono) ") {
            return state.starts_with('S');
        }
    }
    panic!("the node has no thread");
}

#[test]
fn a_node_spins_only_after_a_message_and_does_all_its_work_meanwhile() {
    in_own_process(|| {
        let peer = PeerProcess::start();
        let runtime = Runtime::new().unwrap();
        let cluster = runtime.block_on(start(node("spinner").peer(peer.address).spin(100 * LONG)));
        runtime.block_on(cluster.wait_converged(LONG)).unwrap();
        wait_until("the idle node sleeps", node_thread_sleeps);

        for number in 0..100 {
            assert_eq!(runtime.block_on(echo(&cluster).call_within(number, LONG)), Ok(number));
        }
        cars(&cluster).insert(&1, &1).unwrap();
        runtime.block_on(cluster.wait_tables(LONG)).unwrap();
        wait_until("the node stays awake", || (0..5_000).all(|_| !node_thread_sleeps()));
        runtime.block_on(cluster.leave()).unwrap();
    });
}
