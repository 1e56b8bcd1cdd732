//! The application with a durable table, in the working directory. After `start` instead of `open`, it is in memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cpu_time::ThreadTime;
use redb::{Database, TableDefinition};
use tokio::task::JoinSet;
use unisono::storage::StorageStatus;
use unisono::{Cluster, TableConfig};
use unisono_benches::{key, value};

use super::{Commands, answer, ports, unknown};
use crate::sides::Side;
use crate::sides::unisono::{self as node, Rows};
use crate::{TIMEOUT, median, now};

const DIRECTORY: &str = "data";

#[derive(Clone)]
struct Durable {
    cluster: Cluster,
    table: Rows,
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let (word, numbers) = commands.next().await?;
    let (builder, table) = (node::builder(Side::Unisono, &ports(&numbers)?)?, TableConfig::new("rows"));
    let (builder, table) = match word.as_str() {
        "start" => (builder, table),
        "open" => (builder.node("larry").data_dir(std::path::absolute(DIRECTORY)?), table.durable()),
        _ => return Err(unknown(&word)),
    };
    let cluster = node::start(builder).await?;
    let node = Durable { table: cluster.table(table)?, cluster };
    answer(&[node.cluster.address().port().into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("put", &[rows, round]) => vec![node.put(rows, round)?],
            ("check", &[rows, round]) => node.check(rows, round).map(|()| vec![])?,
            ("wait-durable", []) => node.cluster.wait_durable(TIMEOUT).await.map(|()| vec![])?,
            ("commit", &[first, count]) => node.commit(first, count).await.map(|()| vec![])?,
            ("commit-beside-redb", &[count]) => node.commit_beside_redb(count).await?,
            ("commit-unwaited", &[count]) => node.commit_unwaited(count)?,
            ("commit-at-once", &[callers, each]) => vec![node.commit_at_once(callers, each).await?],
            ("commit-until-shrunk", &[number]) => vec![node.commit_until_shrunk(number).await?],
            ("write-to-disk", &[rows, round]) => node.write_to_disk(rows, round).await?,
            ("leave", []) => node.cluster.leave().await.map(|_| vec![])?,
            ("file-bytes", []) => vec![std::fs::metadata(format!("{DIRECTORY}/rows.redb"))?.len()],
            _ => return Err(unknown(&word)),
        })?;
    }
}

impl Durable {
    fn disk(&self) -> Result<StorageStatus> {
        self.cluster.storage().context("no data directory")
    }

    /// Returns the processor time of this thread.
    fn put(&self, rows: u64, round: u64) -> Result<u64> {
        let began = ThreadTime::now();
        (0..rows).try_for_each(|number| self.table.insert(&key(number), &value(round)))?;
        Ok(began.elapsed().as_nanos().try_into()?)
    }

    fn check(&self, rows: u64, round: u64) -> Result<()> {
        let held = (0..rows).filter(|number| self.table.get(&key(*number)) == Some(value(round))).count();
        ensure!(held as u64 == rows, "{held} of {rows} rows have their last value");
        Ok(())
    }

    /// Puts keys, each with [`Cluster::wait_durable`].
    async fn commit(&self, first: u64, count: u64) -> Result<()> {
        for number in first..first + count {
            self.table.insert(&key(number), &value(0))?;
            self.cluster.wait_durable(TIMEOUT).await?;
        }
        Ok(())
    }

    /// Returns the median times of such a put, and of a commit of one row by redb alone. The two take turns, so that
    /// both find the disk in the same state.
    async fn commit_beside_redb(&self, count: u64) -> Result<Vec<u64>> {
        let (database, mut waited, mut bare) = (Database::create("bare.redb")?, Vec::new(), Vec::new());
        for number in 0..count {
            let began = now();
            self.commit(number, 1).await?;
            waited.push(now() - began);
            bare.push(commit_bare(&database, number)?);
        }
        [waited, bare].into_iter().map(|times| median(times).context("no commit")).collect()
    }

    /// Returns the time from each put until its commit.
    fn commit_unwaited(&self, count: u64) -> Result<Vec<u64>> {
        let commit = |number| {
            let (began, commits) = (now(), self.disk()?.commits);
            self.table.insert(&key(number), &value(1))?;
            while self.disk()?.commits == commits {
                std::thread::sleep(Duration::from_micros(100));
            }
            Ok(now() - began)
        };
        (0..count).map(commit).collect()
    }

    /// Puts one key again and again, until the file has half its length. Returns the longest wait for the disk.
    async fn commit_until_shrunk(&self, number: u64) -> Result<u64> {
        let first_bytes = self.disk()?.file_bytes;
        let start = Instant::now();
        let mut longest = 0;
        let mut is_shrunk = false;
        while !is_shrunk {
            ensure!(start.elapsed() < TIMEOUT, "the file does not shrink");
            is_shrunk = self.disk()?.file_bytes <= first_bytes / 2;
            let began = now();
            self.commit(number, 1).await?;
            longest = longest.max(now() - began);
        }
        Ok(longest)
    }

    /// Returns the number of commits.
    async fn commit_at_once(&self, callers: u64, each: u64) -> Result<u64> {
        let (before, mut tasks) = (self.disk()?.commits, JoinSet::new());
        for caller in 0..callers {
            let node = self.clone();
            tasks.spawn(async move {
                for call in 0..each {
                    node.table.insert(&key(caller), &value(call))?;
                    node.cluster.wait_durable(TIMEOUT).await?;
                }
                Ok(())
            });
        }
        tasks.join_all().await.into_iter().collect::<Result<()>>()?;
        Ok(self.disk()?.commits - before)
    }

    /// Writes as fast as one thread can. Returns the time until all is on the disk, and the largest backlog.
    async fn write_to_disk(&self, rows: u64, round: u64) -> Result<Vec<u64>> {
        let (began, is_over) = (now(), AtomicBool::new(false));
        let backlog = std::thread::scope(|threads| {
            let sampler = threads.spawn(|| {
                let mut largest = 0;
                while !is_over.load(Ordering::Relaxed) {
                    largest = self.disk()?.backlog.max(largest);
                    std::thread::sleep(Duration::from_millis(5));
                }
                Ok(largest)
            });
            let written = self.put(rows, round);
            is_over.store(true, Ordering::Relaxed);
            written.and(sampler.join().expect("no panic"))
        })?;
        self.cluster.wait_durable(TIMEOUT).await?;
        Ok(vec![now() - began, backlog])
    }
}

/// Returns the time of a commit of one row by redb alone.
fn commit_bare(database: &Database, number: u64) -> Result<u64> {
    let rows = TableDefinition::<&[u8], &[u8]>::new("rows");
    let (began, transaction) = (now(), database.begin_write()?);
    transaction.open_table(rows)?.insert(&key(number).0[..], &value(0).0[..])?;
    transaction.commit()?;
    Ok(now() - began)
}
