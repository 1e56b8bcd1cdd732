//! Ports for tests that must know them in advance. Two runs of the tests at the same time get different ports.

use std::net::TcpListener;
use std::sync::LazyLock;

/// The number of ports of one run.
const PORTS_PER_RUN: u16 = 220;

/// The port with this number in the block of this process. Each test uses its own numbers.
pub fn reserved_port(number: u16) -> u16 {
    // A listener just below a block reserves it until the process ends. All blocks are below the ephemeral ports.
    static LOCK: LazyLock<TcpListener> = LazyLock::new(|| {
        let mut locks = (14_000..19_000).step_by(usize::from(PORTS_PER_RUN) + 1);
        locks.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).expect("a free block of ports")
    });
    assert!(number < PORTS_PER_RUN, "{number} is outside the block");
    LOCK.local_addr().unwrap().port() + 1 + number
}
