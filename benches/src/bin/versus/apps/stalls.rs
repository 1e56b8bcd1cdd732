//! The application with a large table. A thread writes to another table every 2 ms, and keeps the longest time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use unisono::{Cluster, Counter, Lww, Table, TableConfig};
use unisono_benches::{Key, key, value};

use super::{Commands, answer, ports, unknown};
use crate::TIMEOUT;
use crate::sides::unisono::{self as node, Rows};
use crate::sides::valkey::{Pipeline, Valkey};
use crate::sides::{Replica, Side, Writer};

const PROBE_INTERVAL: Duration = Duration::from_millis(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

static LONGEST_WRITE: AtomicU64 = AtomicU64::new(0);

/// Starts the thread that times `write`. A failed write counts as an endless one.
fn probe(mut write: impl FnMut() -> Result<()> + Send + 'static) {
    std::thread::spawn(move || {
        loop {
            let began = Instant::now();
            let time = write().map_or(u64::MAX, |()| began.elapsed().as_nanos() as u64);
            LONGEST_WRITE.fetch_max(time, Ordering::Relaxed);
            std::thread::sleep(PROBE_INTERVAL);
        }
    });
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let (word, numbers) = commands.next().await?;
    let (builder, rows) = (node::builder(Side::Unisono, &ports(&numbers)?)?, TableConfig::new("rows"));
    let (builder, rows) = match word.as_str() {
        "start" => (builder, rows),
        "open" => (builder.node("larry").data_dir(std::path::absolute("data")?), rows.durable()),
        _ => return Err(unknown(&word)),
    };
    let cluster = node::start(builder).await?;
    let other = cluster.table::<u8, Lww<u8>>("other")?;
    probe(move || Ok(other.insert(&0, &0)?));
    answer(&[cluster.address().port().into()])?;
    let (rows, counters) = (cluster.table(rows)?, cluster.table("counters")?);
    let mut node = LargeTables { cluster, rows, counters, last_expiry: Instant::now() };
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("longest-write", []) => vec![LONGEST_WRITE.swap(0, Ordering::Relaxed)],
            ("await-expiry", []) => vec![node.await_expiry().await?],
            _ => node.run(&word, &numbers).await.map(|()| vec![])?,
        })?;
    }
}

struct LargeTables {
    cluster: Cluster,
    rows: Rows,
    counters: Table<Key, Counter>,
    last_expiry: Instant,
}

impl LargeTables {
    async fn run(&mut self, word: &str, numbers: &[u64]) -> Result<()> {
        match (word, numbers) {
            ("converge", &[count]) => node::converge(&self.cluster, count).await?,
            ("fill", &[rows]) => (0..rows).try_for_each(|number| self.rows.insert(&key(number), &value(0)))?,
            ("fill", &[rows, ttl]) => {
                let ttl = Duration::from_millis(ttl);
                (0..rows).try_for_each(|number| self.rows.insert_for(&key(number), &value(0), ttl))?;
                self.last_expiry = Instant::now() + ttl;
            }
            ("count", &[rows, ttl]) => {
                let ttl = Duration::from_millis(ttl);
                (0..rows).try_for_each(|number| self.counters.add_for(&key(number), 1, ttl).map(drop))?;
                self.last_expiry = Instant::now() + ttl;
            }
            ("count-with-pauses", &[rows, ttl]) => {
                let ttl = Duration::from_millis(ttl);
                for first in (0..rows).step_by(1_000) {
                    let mut numbers = (first..rows).take(1_000);
                    numbers.try_for_each(|number| self.counters.add_for(&key(number), 1, ttl).map(drop))?;
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                self.last_expiry = Instant::now() + ttl;
            }
            ("create-views", []) => {
                let (ordered, index) = (self.rows.ordered(), self.rows.index(|key, _| key.0[0]));
                ensure!(
                    ordered.range(..).count() == self.rows.len() && index.len() == self.rows.len(),
                    "a view lacks rows"
                );
            }
            ("export", []) => drop(self.cluster.export_file("rows.export", &["rows"]).await?),
            ("remove-all", []) => drop(self.rows.clear()?),
            ("await-collection", []) => self.await_collection().await?,
            ("evict-peer", []) => self.evict_peer().await?,
            _ => return Err(unknown(word)),
        }
        Ok(())
    }

    /// Returns by how much the last row has outlived its TTL.
    async fn await_expiry(&self) -> Result<u64> {
        await_condition(|| self.rows.is_empty() && self.counters.is_empty()).await?;
        Ok(self.last_expiry.elapsed().as_nanos() as u64)
    }

    async fn await_collection(&self) -> Result<()> {
        await_condition(|| self.cluster.snapshot().store.tombstones < 100).await
    }

    async fn evict_peer(&self) -> Result<()> {
        let peer = self.cluster.members().into_iter().find(|it| it.node != *self.cluster.node()).context("no peer")?;
        self.cluster.wait_until(|status| node::view_size(status) == 1, TIMEOUT).await?;
        self.cluster.forget(&peer.node).await?;
        node::converge(&self.cluster, 1).await
    }
}

async fn await_condition(is_met: impl Fn() -> bool) -> Result<()> {
    let began = Instant::now();
    while !is_met() {
        ensure!(began.elapsed() < TIMEOUT, "the store has not finished in time");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

pub async fn serve_valkey(mut commands: Commands) -> Result<()> {
    let mut server = Valkey::start(Side::Valkey, &commands.start().await?).await?;
    let (mut other, runtime) = (Pipeline::connect(server.port()).await?, tokio::runtime::Handle::current());
    probe(move || runtime.block_on(other.set(key(u64::MAX), value(0))));
    answer(&[server.port().into()])?;
    let mut last_expiry = Instant::now();
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", _) => vec![],
            ("longest-write", []) => vec![LONGEST_WRITE.swap(0, Ordering::Relaxed)],
            ("fill", &[rows, ttl]) => {
                let ttl = Duration::from_millis(ttl);
                for number in 0..rows {
                    server.write_expiring(key(number), value(0), ttl).await?;
                }
                server.flush().await?;
                last_expiry = Instant::now() + ttl;
                vec![]
            }
            ("await-expiry", []) => {
                while server.count_rows().await? > 1 {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                vec![last_expiry.elapsed().as_nanos() as u64]
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}
