//! The application with one table. It is the same for all sides.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use unisono_benches::key;

use super::stream::{self, numbered};
use super::{Commands, answer, ports, unknown};
use crate::now;
use crate::sides::{Replica, Side};

/// How long a write may be missing.
const MAX_WRITE_DELAY: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

pub async fn serve<R: Replica>(side: Side, mut commands: Commands) -> Result<()> {
    let (word, numbers) = commands.next().await?;
    let began = now();
    let mut node = match (word.as_str(), &numbers[..]) {
        ("start", numbers) => {
            let node = R::start(side, &ports(numbers)?).await?;
            answer(&[node.port().into()])?;
            node
        }
        ("pull", &[rows, ref numbers @ ..]) => {
            let mut node = R::start(side, &ports(numbers)?).await?;
            while (node.count_rows().await? as u64) < rows {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            answer(&[now() - began])?;
            node
        }
        ("start-many", &[count]) => {
            // The nodes live until the process is killed.
            let _nodes = start_many::<R>(side, count.try_into()?).await?;
            answer(&[])?;
            return std::future::pending().await;
        }
        _ => return Err(unknown(&word)),
    };
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&execute(&mut node, &word, &numbers).await?)?;
    }
}

async fn execute<R: Replica>(node: &mut R, word: &str, numbers: &[u64]) -> Result<Vec<u64>> {
    match (word, numbers) {
        ("await-members", &[count]) => node.await_members(count.try_into()?).await.map(|()| vec![]),
        ("converge", &[count]) => {
            node.await_members(count.try_into()?).await?;
            node.converge().await.map(|()| vec![])
        }
        ("send", &[count, pause_micros]) => stream::send_paced(node, count, pause_micros).await,
        ("receive", &[count]) => stream::receive(node.watch().await?, count).await,
        ("flood", &[first, end, keys]) => stream::flood(node, first..end, keys).await,
        ("trickle", &[first, end]) => stream::trickle(node, first..end).await.map(|()| vec![]),
        ("await-writes", &[first, end, keys]) => Ok(vec![await_writes(node, first..end, keys).await?]),
        ("sent-bytes", []) => Ok(vec![node.sent_bytes().await?]),
        _ => Err(unknown(word)),
    }
}

/// Starts the nodes one by one in this process, and waits until each sees all.
pub async fn start_many<R: Replica>(side: Side, count: usize) -> Result<Vec<R>> {
    let mut nodes = vec![R::start(side, &[]).await?];
    let first = [nodes[0].port()];
    for _ in 1..count {
        nodes.push(R::start(side, &first).await?);
    }
    for node in &nodes {
        node.await_members(count).await?;
    }
    Ok(nodes)
}

/// Waits until the node holds these writes of [`stream::flood`]. Returns when the last that was missing had arrived,
/// or 0 if none was missing.
async fn await_writes(node: &mut impl Replica, writes: std::ops::Range<u64>, keys: u64) -> Result<u64> {
    const BATCH: usize = 1_000;
    let (began, mut arrived) = (Instant::now(), 0);
    for first in writes.clone().step_by(BATCH) {
        let numbers = || (first..writes.end).take(BATCH);
        let batch: Vec<_> = numbers().map(|number| key(number % keys)).collect();
        while !node.read(&batch).await?.into_iter().eq(numbers().map(|number| Some(numbered(number)))) {
            ensure!(began.elapsed() < MAX_WRITE_DELAY, "one of the writes from {first} on is missing");
            tokio::time::sleep(POLL_INTERVAL).await;
            arrived = now();
        }
    }
    Ok(arrived)
}
