//! Measurements within one process: reads of a large table, a scrape of the metrics, and a recording.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cpu_time::ProcessTime;
use unisono::{Lww, Table, recorder};
use unisono_benches::key;

use super::stream::numbered;
use super::{Commands, answer, roles, table, unknown};
use crate::sides::unisono::{self as node, Rows, Unisono};
use crate::sides::{Replica, Side};
use crate::{median, now};

pub async fn serve(mut commands: Commands) -> Result<()> {
    let (word, numbers) = commands.next().await?;
    answer(&match (word.as_str(), &numbers[..]) {
        ("read", &[rows]) => read(rows).await?,
        ("scrape", &[members, roles, tables]) => scrape(members, roles, tables).await?,
        ("write-steadily", &[writes, is_recorded]) => write_steadily(writes, is_recorded == 1).await?,
        _ => return Err(unknown(&word)),
    })
}

/// The time of `work`, divided by the number of rows that it handles. That number must be `rows`.
fn time_each(rows: u64, work: impl FnOnce() -> usize) -> Result<u64> {
    let (began, handled, ended) = (now(), work(), now());
    ensure!(handled as u64 == rows, "{handled} rows in place of {rows}");
    Ok((ended - began) / rows)
}

/// The times of the first row of the table and of a range, of each further row of both, and of a write while two
/// iterators are open and while none is.
async fn read(rows: u64) -> Result<Vec<u64>> {
    const BATCH: u64 = 1_000;
    let cluster = node::start(node::builder(Side::Unisono, &[])?).await?;
    let table: Table<u64, Lww<u64>> = cluster.table("rows")?;
    let (ordered, middle) = (table.ordered(), u64::MAX / 2);
    let key = |number: u64| number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    for part in 0..rows / BATCH {
        table.insert_many((0..BATCH).map(|row| (key(part * BATCH + row), row)))?;
    }
    let reads = || {
        anyhow::Ok(vec![
            time_each(1, || table.iter().take(1).count())?,
            time_each(1, || ordered.range(middle..).take(1).count())?,
            time_each(rows, || table.iter().count())?,
            time_each(10_000, || ordered.range(middle..).take(10_000).count())?,
        ])
    };
    // The second time has a warm cache.
    let mut times = reads().and_then(|_| reads())?;
    let writes = || (0..BATCH).filter(|row| table.insert(&key(*row), &0).is_ok()).count();
    let open = (table.iter(), ordered.iter());
    times.push(time_each(BATCH, writes)?);
    drop(open);
    times.push(time_each(BATCH, writes)?);
    Ok(times)
}

/// The median time from the request to the finished page, and the bytes of the page.
async fn scrape(members: u64, roles: u64, tables: u64) -> Result<Vec<u64>> {
    let others = table::start_many::<Unisono>(Side::Unisono, usize::try_from(members)? - 1).await?;
    let cluster = node::start(roles::declare(node::builder(Side::Unisono, &[others[0].port()])?, roles)).await?;
    for number in 0..tables {
        cluster.table::<u8, Lww<u8>>(format!("table-{number}").as_str())?.insert(&1, &1)?;
    }
    node::converge(&cluster, members).await?;
    let (mut times, mut page) = (Vec::new(), String::new());
    for _ in 0..201 {
        let began = now();
        page = cluster.metrics().await?.into_openmetrics();
        times.push(now() - began);
    }
    ensure!(page.ends_with("# EOF\n"), "the page is not complete");
    Ok(vec![median(times).context("no scrape")?, page.len() as u64])
}

/// One of three nodes writes a row in each millisecond. Returns the processor time of all, and the recorded bytes.
async fn write_steadily(writes: u64, is_recorded: bool) -> Result<Vec<u64>> {
    let builder = node::builder(Side::Unisono, &[])?;
    let cluster = node::start(if is_recorded { builder.record("writer.run") } else { builder }).await?;
    let first = [cluster.address().port()];
    let _others = (Unisono::start(Side::Unisono, &first).await?, Unisono::start(Side::Unisono, &first).await?);
    node::converge(&cluster, 3).await?;
    let (table, mut pace): (Rows, _) = (cluster.table("rows")?, tokio::time::interval(Duration::from_millis(1)));
    let began = ProcessTime::now();
    for number in 0..writes {
        pace.tick().await;
        table.insert(&key(number % 1_000), &numbered(number))?;
    }
    let (time, recording) = (began.elapsed(), cluster.stop_recording().await);
    ensure!(recording.is_some() == is_recorded, "the recording has ended early");
    if let Some(recording) = &recording {
        recorder::replay(&recording.path, |_| {})?;
    }
    Ok(vec![time.as_nanos().try_into()?, recording.map_or(0, |recording| recording.bytes)])
}
