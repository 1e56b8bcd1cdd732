//! What the operations of a connection registry cost with 1,000 and with 100,000 entries.
//!
//! ```text
//! cargo run --release --bin registry
//! ```
//!
//! Each size has its own cluster of two nodes in this process. The sizes take turns, and each figure is the median of
//! all operations, on keys in no order.

#![allow(clippy::disallowed_methods, reason = "the bans are for the library's core")]

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::presence::{Presence, Registration};
use unisono::role::RoleError;
use unisono_benches::{Key, key};

const SIZES: [u64; 2] = [1_000, 100_000];
const TURNS: u64 = 10;
const OPERATIONS_OF_A_TURN: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(60);
const OPERATIONS: [&str; 5] = [
    "`register` a key that another node holds",
    "from then until that node's `lost` completes",
    "`lookup`",
    "start `watch_saved_state`",
    "from a call until `watch_saved_states` on another node reports it",
];

type Times = [Vec<Duration>; OPERATIONS.len()];

#[derive(Default, Serialize, Deserialize)]
struct Shadow {
    reports: u64,
}

impl SavedEntity for Shadow {
    type Key = Key;
    type Call = ();
    type Reply = u64;

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        self.reports += 1;
        Ok(self.reports)
    }
}

struct Gateways {
    nodes: [Cluster; 2],
    connections: [Presence<Key, u64>; 2],
    /// For each device, the node that holds its connection.
    holders: Vec<(usize, Registration<u64>)>,
}

impl Gateways {
    async fn start(devices: u64) -> Result<Self> {
        let builder = || {
            let shadows = EntitySpec::new("shadow").shards(8);
            Cluster::builder()
                .name(format!("registry-{devices}"))
                .bind("127.0.0.1")
                .port(0)
                .saved_entity::<Shadow>(shadows)
        };
        let first = builder().start().await?;
        first.wait_ready(TIMEOUT).await?;
        let second = builder().peer(first.address().to_string()).start().await?;
        second.wait_ready(TIMEOUT).await?;
        let connections: [Presence<Key, u64>; 2] = [first.presence("connections")?, second.presence("connections")?];
        let mut holders = Vec::new();
        for device in 0..devices {
            holders.push((0, connections[0].register(&key(device), &device)?));
            first.saved_entity::<Shadow>("shadow", &key(device))?.call(()).await?;
        }
        first.wait_converged(TIMEOUT).await?;
        Ok(Self { nodes: [first, second], connections, holders })
    }

    async fn take_turn(&mut self, turn: u64, times: &mut Times) -> Result<()> {
        let (_, mut changes) = self.nodes[1].watch_saved_states::<Shadow>("shadow")?;
        for step in turn * OPERATIONS_OF_A_TURN..(turn + 1) * OPERATIONS_OF_A_TURN {
            let device = step * 7_919 % self.holders.len() as u64;
            let (key, (holder, former)) = (key(device), &self.holders[device as usize]);
            let other = 1 - holder;
            let mut laps = vec![Instant::now()];

            let registration = self.connections[other].register(&key, &step)?;
            laps.push(Instant::now());
            former.lost().await;
            laps.push(Instant::now());
            ensure!(self.connections[*holder].lookup(&key).is_some_and(|found| found.value == step), "a wrong winner");
            laps.push(Instant::now());
            let (state, _) = self.nodes[1].watch_saved_state::<Shadow>("shadow", &key)?;
            laps.push(Instant::now());
            self.nodes[0].saved_entity::<Shadow>("shadow", &key)?.call(()).await?;
            let change = changes.next().await.context("the node has ended")??;
            laps.push(Instant::now());

            ensure!(change.new.map(|new| new.reports) == state.map(|old| old.reports + 1), "a wrong change");
            for (times, lap) in times.iter_mut().zip(laps.windows(2)) {
                times.push(lap[1] - lap[0]);
            }
            self.holders[device as usize] = (other, registration);
        }
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut clusters = [Gateways::start(SIZES[0]).await?, Gateways::start(SIZES[1]).await?];
    let mut times = [Times::default(), Times::default()];
    for turn in 0..TURNS {
        for (gateways, times) in clusters.iter_mut().zip(&mut times) {
            gateways.take_turn(turn, times).await?;
        }
    }
    for (place, operation) in OPERATIONS.iter().enumerate() {
        let [small, large] = times.each_mut().map(|times| {
            times[place].sort_unstable();
            times[place][times[place].len() / 2]
        });
        println!("{operation}: {small:.1?} and {large:.1?}, ratio {:.2}", large.div_duration_f64(small));
    }
    Ok(())
}
