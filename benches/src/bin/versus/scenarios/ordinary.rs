//! What an ordinary load costs: more than rest, and far less than a flood.
//!
//! - `ordinary-rows`: three nodes of a `TestCluster` with a delay of 20 ms, for a simulated minute; each makes the
//!   writes. On loopback, too few rows are in flight to cause repairs.
//! - `ordinary-bytes`: all that the writer and its one peer send, with their probes and digests, divided by the writes.
//!   Valkey's peer is a replica.
//! - `ordinary-disk`: each second, each of three nodes writes six rows, makes a saved call that sets an alarm, and
//!   enqueues a job. No two of these coincide, and each must be on disk within 10 ms. So a node makes about 13 commits
//!   a second, and redb copies about eight pages of 4 KiB for each. A commit interval gives that promise up, and saves
//!   most of the bytes: see `fleet`.

use anyhow::Result;

use super::writes::start_original;
use crate::harness::{Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

pub fn all() -> Vec<Scenario> {
    vec![
        Scenario::new("ordinary-rows", beside_resting_rows).rounds(1).row(
            "CPU time of a simulated node at 50 writes per second, with 500,000 unchanging rows",
            Unit::ProcessorShare,
            &[Aim::at_most(1.5).times_reference("the time without those rows")],
        ),
        Scenario::new("ordinary-bytes", traffic).beside(&[Valkey]).rounds(1).row(
            "bytes sent per write and peer, at 10 writes per second",
            Unit::Bytes,
            &[],
        ),
        Scenario::new("ordinary-disk", |lab, side| disk(lab, side, "ordinary"))
            .rounds(1)
            .row(
                "disk writes per node, at 18 row writes, 3 saved-entity calls, 3 alarms and 3 jobs per second",
                Unit::BytesPerSecond,
                &[Aim::at_most(235_000.0)],
            )
            .row("commits to that disk", Unit::PerSecond, &[]),
    ]
}

fn beside_resting_rows(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::launch(lab, side, "simulated", 1)?;
    let [without] = fleet.nodes[0].ask_for("write-beside 0")?;
    let [with] = fleet.nodes[0].ask_for(&format!("write-beside {}", lab.size(500_000)))?;
    Ok(vec![Figure::from(with).against(without as f64)])
}

/// What the writer and its one peer send together.
fn traffic(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let (mut fleet, ports) = start_original(lab, side, 1)?;
    fleet.nodes[1].ask(&format!("pull 1 {ports}"))?;
    fleet.ask_all("converge 2")?;
    let first = lab.size(40);
    let end = first + lab.size(100);
    fleet.nodes[0].ask(&format!("trickle 1 {first}"))?;
    let before = fleet.sent_bytes()?;
    fleet.nodes[0].ask(&format!("trickle {first} {end}"))?;
    fleet.nodes[1].ask(&format!("await-writes {first} {end} {end}"))?;
    Ok(vec![Figure::from((fleet.sent_bytes()? - before) / (end - first))])
}

pub fn disk(lab: &Lab, side: Side, app: &'static str) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, app, 3)?;
    let mut work = |seconds: u64| -> Result<(u64, u64)> {
        for (place, node) in fleet.nodes.iter_mut().enumerate() {
            node.tell(&format!("work {place} {seconds}"))?;
        }
        let commits = fleet.nodes.iter_mut().map(|node| node.answer()).collect::<Result<Vec<_>>>()?;
        Ok((fleet.nodes[0].disk_bytes()?, commits[0].iter().sum()))
    };
    // Until the rows of finished jobs are removed as fast as they come.
    let (bytes_before, commits_before) = work(lab.size(32))?;
    let seconds = lab.size(15);
    let (bytes, commits) = work(seconds)?;
    Ok([bytes - bytes_before, commits - commits_before].map(|count| Figure::new(count as f64 / seconds as f64)).into())
}
