//! Shows what tables can do, on three nodes in one process.
//!
//! ```text
//! cargo run --example tables
//! ```
//!
//! It prints rows, counters, sets and changes as different nodes see them, and at the end a snapshot of one node.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::error::Error;
use std::time::Duration;

use unisono::{Cluster, Counter, Lww, Set, Table, TableConfig, member::ReplicateTo};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The space of a car, and the time when it came.
type Stay = (u32, String);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [larry, gary, harry] = start(["larry", "gary", "harry"]).await?;

    println!("\n-- rows: the last write wins; rows can be read in key order, or by an index");
    let cars = larry.table::<String, Lww<Stay>>("cars")?;
    let (by_plate, by_level) = (cars.ordered(), cars.index(|_, (space, _)| space / 100));
    let (_, mut changes) = gary.table::<String, Lww<Stay>>("cars")?.watch_key("XYZ 789");
    cars.insert("XYZ 789", &(417, "09:30".into()))?;
    let at_harry: Table<String, Lww<Stay>> = harry.table("cars")?;
    at_harry.insert("ABC 123", &(23, "09:31".into()))?;
    harry.wait_replicated(ReplicateTo::All, TIMEOUT).await?;
    println!("first plate: {:?}; on level 4: {:?}", by_plate.first(), by_level.get(&4).collect::<Vec<_>>());
    if let Some(change) = changes.next().await {
        let change = change?;
        println!("gary sees {}: {:?} -> {:?}, written by {:?}", change.key, change.old, change.new, change.origin);
    }

    println!("\n-- counters and sets: concurrent changes all count");
    for (node, amount) in [(&larry, 3), (&gary, 4), (&harry, -1)] {
        node.table::<String, Counter>("passages")?.add("gate-1", amount)?;
        node.table::<String, Set<String>>("gates")?.insert("open", &format!("gate at {}", node.node()))?;
    }
    larry.converged().await?;
    println!("passages: {:?}", gary.table::<String, Counter>("passages")?.get("gate-1"));
    println!("open gates: {:?}", gary.table::<String, Set<String>>("gates")?.get("open"));

    println!("\n-- rows that expire (TTL), and a node-local table");
    let tickets: Table<u32, Lww<String>> = larry.table(TableConfig::new("tickets").ttl(Duration::from_millis(300)))?;
    tickets.insert(&1, &"ABC 123".into())?;
    let there: Table<u32, Lww<String>> = gary.table("tickets")?;
    println!("gary sees the ticket of {:?}", there.wait_exists(&1, TIMEOUT).await?);
    there.wait_until(|rows| rows.is_empty(), TIMEOUT).await?;
    println!("the ticket has expired");
    let scratch: Table<u32, Lww<String>> = larry.table(TableConfig::new("scratch").local().quota(1_000))?;
    scratch.insert_many((0..3).map(|line| (line, format!("note {line}"))))?;
    if let Err(refused) = scratch.insert(&3, &"x".repeat(2_000)) {
        println!("refused: {refused}");
    }

    larry.converged().await?;
    println!("\n{}", larry.snapshot());
    Ok(())
}

/// Starts nodes, and waits until they see each other.
async fn start<const N: usize>(names: [&str; N]) -> Result<[Cluster; N], Box<dyn Error>> {
    let mut nodes: Vec<Cluster> = Vec::new();
    for name in names {
        // Any free port, so that two runs at the same time do not meet. The nodes get each other's addresses.
        let builder = Cluster::builder().name("tables").port(0).node(name);
        let node = nodes.iter().fold(builder, |builder, other| builder.peer(other.address())).start().await?;
        node.wait_ready(TIMEOUT).await?;
        nodes.push(node);
    }
    for node in &nodes {
        node.wait_until(|status| status.members.iter().filter(|member| member.in_view).count() == N, TIMEOUT).await?;
    }
    nodes.try_into().map_err(|_| "a node for each name".into())
}
