//! The application that writes single rows to one table, beside a steady load on another.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use unisono_benches::{KEYS, key};

use super::stream::{self, numbered};
use super::{Commands, answer, unknown};
use crate::sides::unisono::{self as node, Rows};

pub async fn serve(mut commands: Commands) -> Result<()> {
    let cluster = commands.start_node(|builder, _| builder).await?;
    let (mut probes, load): (Rows, Rows) = (cluster.table("probes")?, cluster.table("load")?);
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => node::converge(&cluster, count).await.map(|()| vec![])?,
            ("receive", &[count]) => stream::receive(probes.watch(), count).await?,
            ("send", &[count, pause_micros, rate]) => {
                let is_over = Arc::new(AtomicBool::new(false));
                let (table, flag) = (load.clone(), is_over.clone());
                let writer = tokio::task::spawn_blocking(move || write_steadily(&table, rate, &flag));
                let times = stream::send_paced(&mut probes, count, pause_micros).await;
                is_over.store(true, Ordering::Relaxed);
                writer.await?.and(times)?
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Fails if it stays far below `rate` writes a second.
fn write_steadily(table: &Rows, rate: u64, is_over: &AtomicBool) -> Result<()> {
    let (began, mut writes) = (Instant::now(), 0);
    let due = |writes: u64| Duration::from_nanos(1_000_000_000 * writes / rate);
    while !is_over.load(Ordering::Relaxed) {
        table.insert(&key(writes % KEYS), &numbered(writes))?;
        writes += 1;
        // A thread sleeps for some tens of microseconds at least, so it writes a few rows at once.
        if let Some(early) = due(writes).checked_sub(began.elapsed()).filter(|it| *it > Duration::from_micros(200)) {
            std::thread::sleep(early);
        }
    }
    ensure!(due(writes) > began.elapsed() * 3 / 4, "only {writes} other writes in {:?}", began.elapsed());
    Ok(())
}
