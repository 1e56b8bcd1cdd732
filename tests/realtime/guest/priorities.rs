//! A thread of low priority casts while the processor is busy.
//!
//! The scheduler may stop such a thread for a third of a second. So it must not do the node's work, which others would
//! wait for. The test counts that work.

use super::*;

/// The bytes that this thread has passed to `write` and its relatives.
fn bytes_written_by_this_thread() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().parse().unwrap()
}

#[test]
fn a_cast_only_wakes_the_node() {
    const CASTS: u64 = 200;
    /// The size of the write to an `eventfd`, with which tokio wakes a runtime.
    const WAKEUP_BYTES: u64 = 8;
    in_own_process(|| {
        let peer = PeerProcess::start();
        let runtime = Runtime::new().unwrap();
        let cluster = runtime.block_on(join_echo("caster", peer.address));
        let before = bytes_written_by_this_thread();
        for _ in 0..CASTS {
            echo(&cluster).cast(1).unwrap();
            // The node is idle at the next cast.
            std::thread::sleep(Duration::from_millis(1));
        }
        let written = bytes_written_by_this_thread() - before;
        assert!(written <= CASTS * WAKEUP_BYTES, "the caller has written {written} bytes");
        assert_eq!(runtime.block_on(echo(&cluster).call(1)), Ok(1));
    });
}
