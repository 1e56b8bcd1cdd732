//! Shows feature flags that every node reads from its own memory, while two versions of the program run side by side.
//!
//! ```text
//! cargo run --example flags
//! ```
//!
//! A flag is a row with named fields, so a newer version can add a field. It is on for a share of the users, chosen by
//! a hash: all nodes choose the same users, and these keep the feature when the share grows.
//!
//! It prints how many users have the feature at 10 % and at 50 %, and which of two concurrent changes wins.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use unisono::{Cluster, Lww, Table, table::Named};
use xxhash_rust::xxh3::xxh3_64;

const TIMEOUT: Duration = Duration::from_secs(30);

/// The flag as the older version knows it. Both versions use the same type name, because nodes compare the names.
mod older {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct Flag {
        pub(super) percent: u64,
    }
}

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
struct Flag {
    /// The share of the users that have the feature.
    percent: u64,
    /// Users that always have it. This field is new, so it needs a default for older rows.
    #[serde(default)]
    testers: BTreeSet<String>,
}

/// Whether a user has a feature. This reads the memory of the node, not the network.
///
/// The hash must be the same on all nodes and in all versions; std does not promise that for its own hashes. The name
/// is part of the hash, so that each flag starts with different users.
fn is_on(flags: &Table<String, Lww<Flag, Named>>, name: &str, user: &str) -> bool {
    let share = xxh3_64(format!("{name}/{user}").as_bytes()) % 100;
    flags.get(name).is_some_and(|flag| share < flag.percent || flag.testers.contains(user))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [larry, gary, harry] = start(["larry", "gary", "harry"]).await?;
    // Larry still runs the older version.
    let at_larry: Table<String, Lww<older::Flag, Named>> = larry.table("flags")?;
    let at_gary: Table<String, Lww<Flag, Named>> = gary.table("flags")?;
    let at_harry: Table<String, Lww<Flag, Named>> = harry.table("flags")?;
    let search = "search".to_owned();
    let users: Vec<String> = (0..10_000).map(|user| format!("user-{user}")).collect();
    let enabled = |flags| users.iter().filter(|user| is_on(flags, "search", user)).collect::<BTreeSet<_>>();

    at_gary.insert(&search, &Flag { percent: 10, testers: ["user-7".to_owned()].into() })?;
    at_harry.wait_exists(&search, TIMEOUT).await?;
    let began = Instant::now();
    let first = enabled(&at_harry);
    println!("10 %: {} of 10000 users; harry needs {:.1?} for each", first.len(), began.elapsed() / 10_000);
    expect((900..1_100).contains(&first.len()) && first == enabled(&at_gary), "gary and harry choose the same tenth")?;

    // Harry sees changes of this flag, on whichever node they are made.
    let (_, mut changes) = at_harry.watch_key(&search);
    at_larry.wait_exists(&search, TIMEOUT).await?;
    at_larry.update(&search, |flag| flag.map(|flag| older::Flag { percent: flag.percent * 5 }))?;
    let change = timeout(TIMEOUT, changes.next()).await?.ok_or("harry has stopped")??;
    let flag = change.new.ok_or("the flag was removed")?;
    println!("larry runs the older version and sets {} %; harry sees {flag:?}", flag.percent);
    expect(flag.percent == 50 && flag.testers.contains("user-7"), "an update keeps fields that it does not know")?;
    let half = enabled(&at_harry);
    println!("50 %: {} users, including all who had the feature at 10 %", half.len());
    expect((4_800..5_200).contains(&half.len()) && half.is_superset(&first), "users keep the feature")?;

    // An update is atomic on its own node only. Of two concurrent updates, the later one wins with its whole row.
    at_larry.update(&search, |_| Some(older::Flag { percent: 60 }))?;
    at_gary.update(&search, |flag| flag.map(|flag| Flag { percent: 70, ..flag }))?;
    larry.converged().await?;
    let everywhere = [
        at_larry.get(&search).map(|flag| flag.percent),
        at_gary.get(&search).map(|flag| flag.percent),
        at_harry.get(&search).map(|flag| flag.percent),
    ];
    println!("larry writes 60 % and gary 70 % at the same time; all three nodes converge on {everywhere:?}");
    expect(everywhere == [Some(60); 3] || everywhere == [Some(70); 3], "all nodes keep the same value")
}

/// Starts nodes that see each other, on free ports, so that two runs at the same time do not meet.
async fn start<const N: usize>(names: [&str; N]) -> Result<[Cluster; N], Box<dyn Error>> {
    let mut nodes: Vec<Cluster> = Vec::new();
    for name in names {
        let builder = Cluster::builder().name(format!("flags-{}", std::process::id())).port(0).node(name);
        let node = nodes.iter().fold(builder, |builder, other| builder.peer(other.address())).start().await?;
        node.wait_ready(TIMEOUT).await?;
        nodes.push(node);
    }
    nodes.try_into().map_err(|_| "a node for each name".into())
}

fn expect(holds: bool, what: &str) -> Result<(), Box<dyn Error>> {
    if holds { Ok(()) } else { Err(format!("not as expected: {what}").into()) }
}
