//! Floods one of three nodes with forged datagrams or streams on loopback, and measures what that costs the cluster.
//!
//! ```text
//! cargo run --release --bin floods               # each kind of flood, and up to 300 s for the heap to go back
//! cargo run --release --bin floods -- roster 5   # one kind, and up to 5 s
//! ```
//!
//! The heap is that of all three nodes, beyond what they had before the flood. The sender is one thread of this
//! process. The program fails if more than 2 MB stay, if a member is suspected, or if a joining node cannot join right
//! after the flood.

#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the core of the library")]

#[path = "../heap.rs"]
mod heap;

use std::error::Error;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use unisono::internal::crdt::{Dot, Entry, NodeNamePrecedence, RosterEntry};
use unisono::internal::membership::Identity;
use unisono::internal::replication;
use unisono::internal::store::{Row, TableName};
use unisono::internal::time::Stamp;
use unisono::internal::wire::{self, Envelope, Versions};
use unisono::{Cluster, Event, NodeId, ReplicaId};

const CLUSTER: &str = "floods";
const FLOOD_DURATION: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The heap counts as given back if no more than this is left, on the three nodes together.
const MAX_RETAINED_BYTES: usize = 2_000_000;

/// The number of streams in a flood of streams.
const FLOOD_STREAMS: u64 = 600;

/// The kinds of datagrams and the numbers of messages, as in `src/engine/protocol/message.rs`.
const ROWS: u8 = 2;
const MESSAGE: u8 = 3;
const DIGEST: u32 = 0;
const ROSTER: u32 = 2;
const PING: u32 = 12;
const HELLO: u32 = 0;
const WATCH: u32 = 0;

/// Makes the datagram with this number, given the id of a member.
type ForgeDatagram = fn(u64, ReplicaId) -> Vec<u8>;

/// Floods an address, given the id of a member. Returns how many datagrams or streams that took, and the streams.
type Flood = fn(SocketAddr, ReplicaId) -> io::Result<(u64, Vec<TcpStream>)>;

const FLOOD_KINDS: [(&str, Flood); 7] = [
    ("noise", |to, member| flood_with_datagrams(to, member, forge_noise)),
    ("pings", |to, member| flood_with_datagrams(to, member, forge_ping)),
    ("digests", |to, member| flood_with_datagrams(to, member, forge_digest)),
    ("roster", |to, member| flood_with_datagrams(to, member, forge_roster_entry)),
    ("restarts", |to, member| flood_with_datagrams(to, member, forge_restart)),
    ("tables", |to, member| flood_with_datagrams(to, member, forge_table_row)),
    ("streams", |to, _| flood_with_streams(to)),
];

fn open(kind: u8, sender: ReplicaId) -> Vec<u8> {
    Envelope { kind, cluster: wire::cluster_name_hash(CLUSTER), sender }.begin_datagram()
}

fn message(sender: ReplicaId, message: &impl serde::Serialize) -> Vec<u8> {
    wire::finish_datagram(wire::encode_append(open(MESSAGE, sender), message)).into()
}

fn forge_noise(number: u64, _: ReplicaId) -> Vec<u8> {
    number.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes().repeat(12)
}

/// Each ping comes from another replica.
fn forge_ping(number: u64, _: ReplicaId) -> Vec<u8> {
    message(ReplicaId(number), &(PING, !number << 32))
}

/// A digest of the member that asks for a reply. It has no reports and no tables, and all of its hashes differ.
fn forge_digest(number: u64, member: ReplicaId) -> Vec<u8> {
    let (nothing, hashes) = (0_u8, [1_u64; 8]);
    message(member, &(DIGEST, number, nothing, hashes, Some(0_u64), nothing, nothing, false, Versions::OURS))
}

/// The member admits one more node.
fn forge_roster_entry(number: u64, member: ReplicaId) -> Vec<u8> {
    let (replica, node) = (ReplicaId(number), NodeId::new(format!("n{number}")).expect("a short name"));
    let name_right = NodeNamePrecedence::for_first_holder(replica, Stamp(number));
    message(member, &(ROSTER, vec![(replica, RosterEntry { length: 1, node, name_right })]))
}

/// The member admits the next process of one node.
fn forge_restart(number: u64, member: ReplicaId) -> Vec<u8> {
    let (node, turn) = (NodeId::new("shemp").expect("a short name"), number as u32);
    let name_right = NodeNamePrecedence { turn, ..NodeNamePrecedence::for_first_holder(ReplicaId(1), Stamp(1)) };
    message(member, &(ROSTER, vec![(ReplicaId(number), RosterEntry { length: 1, node, name_right })]))
}

/// The member writes to one more table.
fn forge_table_row(number: u64, member: ReplicaId) -> Vec<u8> {
    let (dot, stamp) = (Dot { replica: member, seq: 1_000_000 + number }, Stamp::from_millis(1_000_000));
    let entry = Entry { dot, stamp, rank_time: stamp, rank_author: member, expires: None, value: Some(b"v".into()) };
    let table = TableName::new(format!("t{number}")).expect("a short name");
    let row = Row { table, key: b"k".into(), entry, replaced_seqs: Vec::new() };
    wire::finish_datagram(replication::pack_rows_unbounded(&[row], open(ROWS, member))).into()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let Some(wanted) = arguments.next() else {
        // Each flood has a process of its own, so that it counts no memory of the one before.
        let mut failed = Vec::new();
        for (name, _) in FLOOD_KINDS {
            if !std::process::Command::new(std::env::current_exe()?).arg(name).status()?.success() {
                failed.push(name);
            }
        }
        return if failed.is_empty() { Ok(()) } else { Err(format!("failed: {}", failed.join(", ")).into()) };
    };
    let kind = FLOOD_KINDS.into_iter().find(|(name, _)| *name == wanted);
    let (name, flood) =
        kind.ok_or_else(|| format!("expected one of {}", FLOOD_KINDS.map(|(name, _)| name).join(", ")))?;
    measure(name, flood, Duration::from_secs(arguments.next().map_or(Ok(300), |text| text.parse())?)).await
}

async fn start(name: &str, peer: Option<&Cluster>) -> Result<Cluster, Box<dyn Error>> {
    let builder = Cluster::builder().name(CLUSTER).node(name).port(0);
    let node = peer.into_iter().fold(builder, |builder, peer| builder.peer(peer.address())).start().await?;
    node.wait_ready(TIMEOUT).await?;
    Ok(node)
}

/// Sends datagrams as fast as possible.
fn flood_with_datagrams(to: SocketAddr, member: ReplicaId, forge: ForgeDatagram) -> io::Result<(u64, Vec<TcpStream>)> {
    let (socket, began, mut sent) = (UdpSocket::bind("127.0.0.1:0")?, Instant::now(), 0);
    while began.elapsed() < FLOOD_DURATION {
        sent += 1;
        socket.send_to(&forge(sent, member), to)?;
    }
    Ok((sent, Vec::new()))
}

/// Opens watch streams, and sends all but the last byte of the largest frame on each.
fn flood_with_streams(to: SocketAddr) -> io::Result<(u64, Vec<TcpStream>)> {
    let prefix = |bytes: usize| (bytes as u32).to_be_bytes();
    let unfinished = [&prefix(wire::MAX_FRAME_BYTES)[..], &vec![0; wire::MAX_FRAME_BYTES - 1]].concat();
    let open = |number| {
        let (mut stream, node) = (TcpStream::connect(to)?, NodeId::new("shemp").expect("a short name"));
        let identity =
            Identity { address: stream.local_addr()?, node, replica: ReplicaId(number), boot: 1, renewal: 0 };
        let hello = (HELLO, Versions::OURS, CLUSTER, identity, WATCH, 0_u64, 0_u64);
        let hello = wire::finish_datagram(wire::encode_append(wire::begin_datagram(MESSAGE), &hello));
        stream.write_all(&[&prefix(hello.len())[..], &hello].concat())?;
        stream.set_write_timeout(Some(Duration::from_millis(100)))?;
        // The node may close the stream at any time.
        let _ = stream.write_all(&unfinished);
        Ok(stream)
    };
    Ok((FLOOD_STREAMS, (1..=FLOOD_STREAMS).map(open).collect::<io::Result<_>>()?))
}

/// Counts from now on how often these nodes suspect one of them, or report one as Down.
fn count_suspicions_and_downs(nodes: [&Cluster; 3]) -> Arc<AtomicUsize> {
    let accusations = Arc::new(AtomicUsize::new(0));
    for mut events in nodes.map(Cluster::events) {
        let accusations = Arc::clone(&accusations);
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let Ok(event @ (Event::Suspected { node, .. } | Event::Down { node, .. })) = &event else { continue };
                // The joining node leaves again.
                if node.as_str() != "barry" {
                    println!("  {event:?}");
                    accusations.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
    }
    accusations
}

/// Lets a joining node join, converge and leave. Returns how long it took to converge.
async fn join_and_leave(contact_node: &Cluster) -> Result<Duration, Box<dyn Error>> {
    let began = Instant::now();
    let barry = start("barry", Some(contact_node)).await?;
    barry.wait_until(|_| barry.active_nodes().len() == 4, TIMEOUT).await?;
    barry.wait_converged(TIMEOUT).await?;
    let took = began.elapsed();
    barry.leave().await?;
    Ok(took)
}

async fn measure(name: &str, flood: Flood, rest: Duration) -> Result<(), Box<dyn Error>> {
    let larry = start("larry", None).await?;
    let (gary, harry) = (start("gary", Some(&larry)).await?, start("harry", Some(&larry)).await?);
    harry.converged().await?;
    let accusations = count_suspicions_and_downs([&larry, &gary, &harry]);
    let (before, to, member) = (heap::in_use(), larry.address(), gary.replica());
    let grown = || heap::in_use().saturating_sub(before);

    let began = Instant::now();
    let (sent, _open) = tokio::task::spawn_blocking(move || flood(to, member)).await??;
    let (at_end, ended, stats) = (grown(), Instant::now(), larry.stats().await?);
    let rate = sent as f64 / (ended - began).as_secs_f64();
    println!("{name}: {sent} at {rate:.0}/s, {} malformed, {} over the rate", stats.malformed, stats.over_rate);
    let took = join_and_leave(&larry).await.map_err(|why| format!("a newcomer has not joined and converged: {why}"))?;
    println!("  a newcomer has joined and converged after {took:.0?}");

    while grown() > MAX_RETAINED_BYTES && ended.elapsed() < rest {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let (left, each, after) = (grown(), at_end as f64 / sent as f64, ended.elapsed().as_secs());
    println!("  heap: {} kB, {each:.2} B for each; {} kB after {after} s", at_end / 1_000, left / 1_000);
    match accusations.load(Ordering::Relaxed) {
        0 if left <= MAX_RETAINED_BYTES => Ok(()),
        0 => Err(format!("{} kB of heap were not given back", left / 1_000).into()),
        count => Err(format!("{count} suspicions or Downs").into()),
    }
}
