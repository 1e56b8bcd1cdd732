//! The node as a guest in programs that hold locks, log over it, end threads, and handle signals.
//!
//! Each test runs in a process of its own: it may install a global subscriber, and a deadlock must not outlive it.

mod logging;
mod priorities;
mod process;
mod runtimes;
mod shutdown;
mod signals;
mod spinning;
mod subscribers;
mod user_code;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use process::{PeerProcess, in_own_process};
use tokio::runtime::Runtime;
use unisono::config::{MonitorConfig, TimingConfig};
use unisono::role::{Message, RoleProtocol, RoleRef, RoleResult};
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec, Table};

use crate::workloads::SECOND;

/// A timeout, longer than any step here.
const LONG: Duration = Duration::from_secs(30);

/// Answers each call with its number.
struct Echo;

impl RoleProtocol for Echo {
    type Call = u32;
    type Reply = u32;
    type Cast = u32;
}

async fn run_echo(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call(number, responder) = message {
            responder.reply(number);
        }
    }
    Ok(())
}

fn with_echo(builder: Builder) -> Builder {
    builder.role_kind("echo", run_echo).role(RoleSpec::new("echo"))
}

fn echo(cluster: &Cluster) -> RoleRef<Echo> {
    cluster.role("echo")
}

fn cars(cluster: &Cluster) -> Table<u32, Lww<u32>> {
    cluster.table("cars").unwrap()
}

fn single_threaded() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// A node with timers that a host with many tests at once can keep.
fn node(name: &str) -> Builder {
    let timing = TimingConfig {
        probe_period: Some(SECOND),
        probe_timeout: Some(SECOND / 2),
        suspicion: Some(3 * SECOND),
        ..TimingConfig::default()
    };
    Cluster::builder()
        .name("test-guest")
        .node(name)
        .bind("127.0.0.1")
        .port(0)
        .monitor(MonitorConfig::OFF)
        .timing(timing)
}

async fn start(builder: Builder) -> Cluster {
    let cluster = builder.start().await.unwrap();
    cluster.wait_ready(LONG).await.unwrap();
    cluster
}

/// Starts a node that joins the node at this address, and waits until it can call the echo there.
async fn join_echo(name: &str, peer: SocketAddr) -> Cluster {
    let cluster = start(node(name).peer(peer)).await;
    cluster.wait_converged(LONG).await.unwrap();
    echo(&cluster).call_within(0, LONG).await.unwrap();
    cluster
}

/// Polls a condition for which there is no notification.
#[track_caller]
fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < LONG, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}
