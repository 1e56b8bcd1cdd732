//! The processes of a test. Each is this test program, started again.

use std::io::Read;
use std::sync::mpsc;

use super::*;
use crate::harness::process::Process;
use crate::reports::{next_report, report};
use crate::support::child::{rerun, test_name};

/// In the environment of a child: `test` or `peer`.
const PART_ENV: &str = "UNISONO_GUEST_PART";
/// In the environment of a child: the name of its test.
const TEST_ENV: &str = "UNISONO_GUEST_TEST";

fn start_child(test: &str, part: &str) -> Process {
    Process::spawn_piped(rerun(test).env(TEST_ENV, test).env(PART_ENV, part)).unwrap()
}

/// Runs the body of the calling test in a new process. It fails if that hangs, dies, or panics on any thread.
pub(super) fn in_own_process(body: impl FnOnce()) {
    match std::env::var(PART_ENV).as_deref() {
        Ok("test") => {
            let print = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                print(panic);
                if panic.payload().downcast_ref::<ExpectedPanic>().is_none() && !is_missing_timer(panic) {
                    std::process::exit(101);
                }
            }));
            body();
        }
        Ok(_) => single_threaded().block_on(run_peer()),
        Err(_) => {
            let mut process = start_child(&test_name(), "test");
            let lines = process.output.take().unwrap();
            let (sender, ended) = mpsc::channel();
            std::thread::spawn(move || sender.send(lines.map(Result::unwrap).collect::<Vec<_>>().join("\n")));
            let output = ended.recv_timeout(4 * LONG).expect("the program hangs");
            assert!(output.contains("ok. 1 passed"), "{:?}: {output}", process.child.wait());
        }
    }
}

/// The payload of a panic that a test causes on purpose.
pub(super) struct ExpectedPanic;

/// One test shows this panic of tokio. Elsewhere it ends the thread of the test.
fn is_missing_timer(panic: &std::panic::PanicHookInfo<'_>) -> bool {
    panic.to_string().contains("timers are disabled")
}

/// A node in another process. It founds a cluster, runs the echo, and subscribes to the topic `log`.
pub(super) struct PeerProcess {
    pub(super) address: SocketAddr,
    _child: Process,
}

impl PeerProcess {
    /// Call this within [`in_own_process`]. Dropping the result kills the peer.
    pub(super) fn start() -> Self {
        let mut child = start_child(&std::env::var(TEST_ENV).unwrap(), "peer");
        Self { address: next_report(&mut child).expect("the peer starts"), _child: child }
    }
}

/// Ends with its input. The row 0 of the table `received` counts the lines of the log.
async fn run_peer() {
    let cluster = start(with_echo(node("peer"))).await;
    let received = cluster.table::<u32, Lww<u32>>("received").unwrap();
    let mut log = cluster.topic::<String>("log").unwrap().subscribe().unwrap();
    report(&cluster.address());
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0)
    });
    let mut count = 0;
    while log.next().await.is_some() {
        count += 1;
        received.insert(&0, &count).unwrap();
    }
}
