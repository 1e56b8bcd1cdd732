//! Durable tables, beside tables in memory and beside redb alone.
//!
//! All data directories are in `TMPDIR`.
//!
//! - `durable-put`: CPU time of the calling thread. "Memory" is a table that is not durable.
//! - `durable-commit`: a put with `wait_durable` and a commit of redb alone take turns, so that both find the disk in
//!   the same state.
//! - `durable-million`: the CPU time of a pull includes the contact node's. The file shrinks while one task puts and
//!   waits for the disk. Peak memory is `VmHWM`, and that of the pulled rows is `VmRSS` of a node that has pulled them.
//!   A node that starts beside a member reads its disk and then pulls all rows; equal rows share their memory.
//!
//! # Bottlenecks
//!
//! A start with a million rows uses one thread at a time, and a pull two. redb reads the file twice to verify it, which
//! is 12 % of the time. Reading the rows is 45 %, a third of it for new pages of memory. Handing them over and sorting
//! them is 14 %, and merging them 29 %.

use anyhow::{Context, Result};
use unisono_benches::{KEYS, Key, Value};

use super::MILLISECOND;
use crate::harness::{Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side;
use crate::{median, now};

const CALLERS: u64 = 64;
const MANY_ROWS: u64 = 1_000_000;

pub fn all() -> Vec<Scenario> {
    let (as_memory, as_pull) =
        (Aim::at_most(1.3).times_reference("memory"), Aim::at_most(1.2).times_reference("a pull"));
    let (as_redb, to_disk) = (Aim::at_most(1.5).times_reference("a redb commit"), Aim::at_least(100_000.0));
    let as_pulled_rows = Aim::at_most(1.15).times_reference("the pulled rows");
    vec![
        Scenario::new("durable-put", puts)
            .row("durable put of a new key: processor time", Unit::Nanoseconds, &[as_memory])
            .row("durable put of an existing key: processor time", Unit::Nanoseconds, &[as_memory]),
        Scenario::new("durable-commit", commits)
            .row("put and `wait_durable`", Unit::Nanoseconds, &[as_redb])
            .row("64 such callers: calls in each commit", Unit::Count, &[])
            .row("on the disk without a waiter", Unit::Nanoseconds, &[Aim::at_most(10.0 * MILLISECOND)])
            .row("the longest of these times", Unit::Nanoseconds, &[]),
        Scenario::new("durable-million", many_rows)
            .rounds(1)
            .row("a million new keys to the disk", Unit::PerSecond, &[to_disk])
            .row("the same keys to the disk again", Unit::PerSecond, &[to_disk])
            .row("largest backlog of these keys", Unit::Count, &[Aim::at_most(MANY_ROWS as f64)])
            .row("their file right after that", Unit::Bytes, &[])
            .row("their file once it has shrunk", Unit::Bytes, &[Aim::at_most(2.0).times_reference("keys and values")])
            .row("longest put and `wait_durable` while it shrinks", Unit::Nanoseconds, &[])
            .row("start with a million rows", Unit::Nanoseconds, &[as_pull])
            .row("start with a million rows: processor time", Unit::Nanoseconds, &[as_pull])
            .row("start with a million rows: peak memory", Unit::Bytes, &[as_pulled_rows])
            .row("that start beside a member with the same rows", Unit::Nanoseconds, &[])
            .row("that start beside a member: peak memory", Unit::Bytes, &[as_pulled_rows]),
    ]
}

/// In processor time of the calling thread.
fn puts(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, keys) = (Fleet::launch(lab, side, "durable", 2)?, lab.size(KEYS));
    fleet.nodes[0].ask("open")?;
    fleet.nodes[1].ask("start")?;
    let put_all = |round| {
        let command = format!("put {keys} {round}");
        let ([durable], cost) = fleet.meter(keys, |fleet| {
            let time = fleet.nodes[0].ask_for(&command)?;
            fleet.nodes[0].ask("wait-durable").map(|_| time)
        })?;
        let [memory] = fleet.nodes[1].ask_for(&command)?;
        fleet.ask_all(&format!("check {keys} {round}"))?;
        Ok(Figure::from(durable / keys).against((memory / keys) as f64).costing(cost))
    };
    (0..2).map(put_all).collect()
}

fn commits(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, count, each) = (Fleet::launch(lab, side, "durable", 1)?, lab.size(300), lab.size(50));
    fleet.nodes[0].ask("open")?;
    let [waited, bare] = fleet.nodes[0].ask_for(&format!("commit-beside-redb {count}"))?;
    // The cost is counted with further keys, without the commits of redb alone.
    let (_, cost) = fleet.meter(count, |fleet| fleet.nodes[0].ask(&format!("commit {count} {count}")))?;
    let node = &mut fleet.nodes[0];
    let [commits] = node.ask_for(&format!("commit-at-once {CALLERS} {each}"))?;
    let unwaited = node.ask(&format!("commit-unwaited {each}"))?;
    let (longest, usual) = unwaited.iter().copied().max().zip(median(unwaited)).context("no commit")?;
    let shared = Figure::new((CALLERS * each) as f64 / commits as f64);
    Ok(vec![Figure::from(waited).against(bare as f64).costing(cost), shared, usual.into(), longest.into()])
}

fn many_rows(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, rows) = (Fleet::launch(lab, side, "durable", 2)?, lab.size(MANY_ROWS));
    let mut writer = fleet.nodes.remove(1);
    writer.ask("open")?;
    let [new, first_backlog] = writer.ask_for(&format!("write-to-disk {rows} 0"))?;
    let [again, second_backlog] = writer.ask_for(&format!("write-to-disk {rows} 1"))?;
    let [file] = writer.ask_for("file-bytes")?;
    let [longest_commit] = writer.ask_for(&format!("commit-until-shrunk {rows}"))?;
    writer.ask("leave")?;
    let [shrunk_file] = writer.ask_for("file-bytes")?;
    drop(writer);
    let row_bytes = rows as f64 * (size_of::<Key>() + size_of::<Value>()) as f64;
    let mut figures = vec![Figure::rate(rows, new), Figure::rate(rows, again)];
    figures.extend([first_backlog.max(second_backlog), file].map(Figure::from));
    figures.extend([Figure::from(shrunk_file).against(row_bytes), longest_commit.into()]);
    figures.extend(starts(&mut fleet, rows)?);
    figures.extend(rejoin(&mut fleet, rows)?);
    Ok(figures)
}

/// Starts a node from the data directory and a node that pulls, in turns. The processor time includes the contact
/// node's.
fn starts(fleet: &mut Fleet, rows: u64) -> Result<[Figure; 3]> {
    let commands = ["open".into(), format!("start {}", fleet.found()?)];
    fleet.nodes[0].ask(&format!("put {rows} 1"))?;
    let mut samples = [vec![], vec![]];
    for _ in 0..3 {
        for (command, samples) in commands.iter().zip(&mut samples) {
            fleet.add_node()?;
            let (elapsed, cost) = fleet.meter(1, |fleet| {
                let began = now();
                fleet.nodes[1].ask(command).map(|_| now() - began)
            })?;
            let mut node = fleet.nodes.remove(1);
            let memory = if command == "open" { node.peak_bytes()? } else { node.resident_bytes()? };
            samples.push([elapsed as f64, cost.processor_nanoseconds, memory as f64]);
            node.ask(&format!("check {rows} 1"))?;
            node.ask("leave")?;
        }
    }
    let usual = |side: usize, at: usize| median(samples[side].iter().map(|times| times[at])).expect("three samples");
    Ok([0, 1, 2].map(|at| Figure::new(usual(0, at)).against(usual(1, at))))
}

/// The node reads its disk, and then pulls the same rows from its contact node.
fn rejoin(fleet: &mut Fleet, rows: u64) -> Result<[Figure; 2]> {
    fleet.nodes.clear();
    for _ in 0..3 {
        fleet.add_node()?;
    }
    let [former, member, restarted] = &mut fleet.nodes[..] else { unreachable!("there are three") };
    let [port] = former.ask_for("open")?;
    let [port] = member.ask_for(&format!("start {port}"))?;
    let pulled_bytes = member.resident_bytes()?;
    former.ask("leave")?;
    let began = now();
    restarted.ask(&format!("open {port}"))?;
    let figures = [Figure::from(now() - began), Figure::from(restarted.peak_bytes()?).against(pulled_bytes as f64)];
    restarted.ask(&format!("check {rows} 1"))?;
    Ok(figures)
}
