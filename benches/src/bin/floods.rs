//! Floods one of three nodes with forged datagrams on loopback, and measures what that costs the cluster.
//!
//! ```text
//! cargo run --release --bin floods               # each kind of flood, and up to 300 s for the heap to go back
//! cargo run --release --bin floods -- roster 5   # one kind, and up to 5 s
//! ```
//!
//! The heap is that of all three nodes, beyond what they had before the flood. The sender is one thread of this process.
//! The program fails if more than 2 MB for each node stay, or if a newcomer cannot join after the flood.

#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the core of the library")]

#[path = "../heap.rs"]
mod heap;

use std::error::Error;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use unisono::internal::crdt::{Admission, Dot, Entry, NameRight};
use unisono::internal::replication;
use unisono::internal::store::{Row, TableName};
use unisono::internal::time::Stamp;
use unisono::internal::wire::{self, Envelope, Versions};
use unisono::{Cluster, Event, NodeId, ReplicaId};

const CLUSTER: &str = "floods";
const FLOOD: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The heap counts as given back if no more than this is left: 2 MB for each of the three nodes.
const LEFT_BYTES: usize = 3 * 2_000_000;

/// The kinds of datagrams and the numbers of messages, as in `src/engine/protocol/message.rs`.
const ROWS: u8 = 2;
const MESSAGE: u8 = 3;
const DIGEST: u32 = 0;
const ROSTER: u32 = 2;
const PING: u32 = 12;

/// Makes the datagram with this number, given the id of a member.
type Forge = fn(u64, ReplicaId) -> Vec<u8>;

const KINDS: [(&str, Forge); 5] =
    [("noise", noise), ("pings", ping), ("digests", digest), ("roster", roster), ("tables", table)];

fn open(kind: u8, sender: ReplicaId) -> Vec<u8> {
    Envelope { kind, cluster: wire::cluster_hash(CLUSTER), sender }.open()
}

fn message(sender: ReplicaId, message: &impl serde::Serialize) -> Vec<u8> {
    wire::finish(wire::encode_onto(open(MESSAGE, sender), message)).into()
}

fn noise(number: u64, _: ReplicaId) -> Vec<u8> {
    number.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes().repeat(12)
}

/// Each comes from another replica.
fn ping(number: u64, _: ReplicaId) -> Vec<u8> {
    message(ReplicaId(number), &(PING, !number << 32))
}

/// A question of the member. It has no answer, no reports and no tables, and all of its hashes differ.
fn digest(number: u64, member: ReplicaId) -> Vec<u8> {
    let (nothing, hashes) = (0_u8, [1_u64; 8]);
    message(member, &(DIGEST, number, nothing, hashes, Some(0_u64), nothing, nothing, false, Versions::OURS))
}

/// The member admits one more node.
fn roster(number: u64, member: ReplicaId) -> Vec<u8> {
    let (replica, node) = (ReplicaId(number), NodeId::new(format!("n{number}")).expect("a short name"));
    let name_right = NameRight::first(replica, Stamp(number));
    message(member, &(ROSTER, vec![(replica, Admission { length: 1, node, name_right })]))
}

/// The member writes to one more table.
fn table(number: u64, member: ReplicaId) -> Vec<u8> {
    let (dot, stamp) = (Dot { replica: member, seq: 1_000_000 + number }, Stamp::from_millis(1_000_000));
    let entry = Entry { dot, stamp, rank_time: stamp, rank_author: member, expires: None, value: Some(b"v".into()) };
    let table = TableName::new(format!("t{number}")).expect("a short name");
    let row = Row { table, key: b"k".into(), entry, swallowed: Vec::new() };
    wire::finish(replication::pack_all(&[row], open(ROWS, member))).into()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let Some(wanted) = arguments.next() else {
        // Each flood has a process of its own, so that it counts no memory of the one before.
        let mut failed = Vec::new();
        for (name, _) in KINDS {
            if !std::process::Command::new(std::env::current_exe()?).arg(name).status()?.success() {
                failed.push(name);
            }
        }
        return if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", ")).into()) };
    };
    let kind = KINDS.into_iter().find(|(name, _)| *name == wanted);
    let (name, forge) = kind.ok_or("expected noise, pings, digests, roster or tables")?;
    measure(name, forge, Duration::from_secs(arguments.next().map_or(Ok(300), |text| text.parse())?)).await
}

async fn start(name: &str, peer: Option<&Cluster>) -> Result<Cluster, Box<dyn Error>> {
    let builder = Cluster::builder().name(CLUSTER).node(name).port(0);
    let node = peer.into_iter().fold(builder, |builder, peer| builder.peer(peer.address())).start().await?;
    node.wait_ready(TIMEOUT).await?;
    Ok(node)
}

/// Sends as fast as possible, and returns the number of datagrams.
fn flood(to: SocketAddr, forge: Forge, member: ReplicaId) -> std::io::Result<u64> {
    let (socket, began, mut sent) = (UdpSocket::bind("127.0.0.1:0")?, Instant::now(), 0);
    while began.elapsed() < FLOOD {
        sent += 1;
        socket.send_to(&forge(sent, member), to)?;
    }
    Ok(sent)
}

/// Counts from now on how often these nodes suspect a member, or report one as Down.
fn count_accusations(nodes: [&Cluster; 3]) -> Arc<AtomicUsize> {
    let accusations = Arc::new(AtomicUsize::new(0));
    for mut events in nodes.map(Cluster::events) {
        let accusations = Arc::clone(&accusations);
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let is_accusation = matches!(event, Ok(Event::Suspected { .. } | Event::Down { .. }));
                accusations.fetch_add(is_accusation.into(), Ordering::Relaxed);
            }
        });
    }
    accusations
}

async fn measure(name: &str, forge: Forge, rest: Duration) -> Result<(), Box<dyn Error>> {
    let larry = start("larry", None).await?;
    let (gary, harry) = (start("gary", Some(&larry)).await?, start("harry", Some(&larry)).await?);
    harry.converged().await?;
    let accusations = count_accusations([&larry, &gary, &harry]);
    let (before, to, member) = (heap::in_use(), larry.address(), gary.replica());
    let grown = || heap::in_use().saturating_sub(before);

    let sent = tokio::task::spawn_blocking(move || flood(to, forge, member)).await??;
    let (at_end, ended) = (grown(), Instant::now());
    while grown() > LEFT_BYTES && ended.elapsed() < rest {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (left, after, stats) = (grown(), ended.elapsed(), larry.stats().await?);
    println!(
        "{name}: {} datagrams/s, {} malformed, {} over the rate; {} suspicions or Downs",
        sent / FLOOD.as_secs(),
        stats.malformed,
        stats.over_rate,
        accusations.load(Ordering::Relaxed)
    );
    let each = at_end as f64 / sent as f64;
    println!(
        "  heap: {} kB, {each:.2} B per datagram; {} kB after {} s",
        at_end / 1_000,
        left / 1_000,
        after.as_secs()
    );

    let began = Instant::now();
    let joins = async {
        let barry = start("barry", Some(&larry)).await?;
        barry.wait_until(|_| barry.active_nodes().len() == 4, TIMEOUT).await?;
        Ok::<_, Box<dyn Error>>(barry.wait_converged(TIMEOUT).await?)
    };
    joins.await.map_err(|why| format!("a newcomer has not joined and converged: {why}"))?;
    println!("  a newcomer has joined and converged after {:.0?}", began.elapsed());
    if left > LEFT_BYTES {
        return Err(format!("{} kB of heap were not given back", left / 1_000).into());
    }
    Ok(())
}
