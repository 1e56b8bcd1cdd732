//! Jobs and alarms on three nodes, beside a stream of Valkey with two replicas.
//!
//! The nodes have no disks, and the queue has 30 shards. A node runs 64 jobs at once; Valkey has a group of 64
//! consumers, which acknowledge and delete with `WAIT 1`. The start of a job and a saved call take turns, with pauses
//! of 2 ms. The memory of an alarm is the difference to a cluster without alarms, so it includes about 20 bytes in its
//! row.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::MILLISECOND;
use super::saved::start_valkey;
use crate::harness::{self, Fleet, Lab};
use crate::median;
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Valkey};

const CALLERS: u64 = 64;
const ENDLESS_JOBS: usize = 30;

pub fn all() -> Vec<Scenario> {
    vec![
        Scenario::new("jobs-rate", empty_jobs).beside(&[Valkey]).row(
            "empty jobs from 64 producers",
            Unit::PerSecond,
            &[Aim::at_least(1.0).times(Valkey)],
        ),
        Scenario::new("jobs-start", starts)
            .row(
                "from `enqueue` to the start of the job",
                Unit::Nanoseconds,
                &[Aim::at_most(2.0).times_reference("a saved-entity call")],
            )
            .row(
                "from `kill -9` until the killed node's jobs all run again",
                Unit::Nanoseconds,
                &[Aim::at_most(200.0 * MILLISECOND)],
            ),
        Scenario::new("jobs-alarms", waiting_alarms)
            .rounds(1)
            .row("resident memory of one of a million waiting alarms, on each node", Unit::Bytes, &[Aim::at_most(64.0)])
            .row(
                "bytes that a node with them sends in a second",
                Unit::Bytes,
                &[Aim::at_most(1.1).times_reference("without")],
            )
            .row(
                "takeover after `kill -9` with them",
                Unit::Nanoseconds,
                &[Aim::at_most(12.0).times_reference("with a tenth")],
            ),
    ]
}

fn empty_jobs(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    time_empty_jobs(lab, if side == Valkey { start_valkey(lab, "jobs")? } else { Fleet::start(lab, side, "jobs", 3)? })
}

pub fn time_empty_jobs(lab: &Lab, mut fleet: Fleet) -> Result<Vec<Figure>> {
    fleet.nodes[0].ask("run-jobs 20")?;
    let each = lab.size(500);
    let ([time], cost) = fleet.meter(CALLERS * each, |fleet| fleet.nodes[0].ask_for(&format!("run-jobs {each}")))?;
    Ok(vec![Figure::rate(CALLERS * each, time).costing(cost)])
}

fn starts(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::start(lab, side, "jobs", 3)?;
    let count = lab.size(500);
    let [call] = fleet.nodes[0].ask_for(&format!("time-starts {count}"))?;
    let start = median(take_reports(&mut fleet, count.try_into()?)?.concat()).context("no job")?;
    fleet.nodes[0].ask(&format!("hang {ENDLESS_JOBS}"))?;
    let lost = take_reports(&mut fleet, ENDLESS_JOBS)?[1].len();
    let killed = fleet.nodes.remove(1).kill()?;
    let last = take_reports(&mut fleet, lost)?.concat().into_iter().max().context("the node has run no job")?;
    Ok(vec![Figure::from(start).against(call as f64), (last - killed).into()])
}

/// Waits until the jobs have made this many reports. Returns those of each node.
fn take_reports(fleet: &mut Fleet, count: usize) -> Result<Vec<Vec<u64>>> {
    let began = Instant::now();
    let mut reports = vec![Vec::new(); fleet.nodes.len()];
    while reports.iter().map(Vec::len).sum::<usize>() < count {
        ensure!(began.elapsed() < Duration::from_secs(30), "jobs do not run");
        harness::sleep(Duration::from_millis(300))?;
        for (all, new) in reports.iter_mut().zip(fleet.ask_all("take-reports")?) {
            all.extend(new);
        }
    }
    Ok(reports)
}

/// The memory of an alarm is the difference between two clusters, so it includes its bytes in the row.
fn waiting_alarms(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let each = lab.size(100_000 / CALLERS);
    let fill = |parts: u64, has_alarms: bool| -> Result<Fleet> {
        let mut fleet = Fleet::start(lab, side, "jobs", 3)?;
        // In parts, since one command has a time limit.
        for part in 0..parts {
            fleet.nodes[0].ask(&format!("read-sensors {} {each} {}", part * CALLERS * each, u8::from(has_alarms)))?;
        }
        fleet.ask_all("converge 3")?;
        Ok(fleet)
    };
    let [mut without, mut with] = [fill(10, false)?, fill(10, true)?];
    let seconds = lab.size(20);
    // Streams close a minute after their last message.
    harness::sleep(Duration::from_secs(lab.size(70)))?;
    let before = [with.sent_bytes()?, without.sent_bytes()?];
    harness::sleep(Duration::from_secs(seconds))?;
    let rate = |bytes: u64| bytes as f64 / (3 * seconds) as f64;
    let traffic = Figure::new(rate(with.sent_bytes()? - before[0])).against(rate(without.sent_bytes()? - before[1]));
    let memory = with.resident_bytes()?.saturating_sub(without.resident_bytes()?) as f64 / (30 * CALLERS * each) as f64;
    drop(without);
    let takeover = Figure::from(take_over(with)?).against(take_over(fill(1, true)?)? as f64);
    Ok(vec![Figure::new(memory), traffic, takeover])
}

/// The time from the end of a node until one of its entities has moved its alarm.
fn take_over(mut fleet: Fleet) -> Result<u64> {
    let mut killed = fleet.nodes.remove(1);
    let [key] = fleet.nodes[0].ask_for(&format!("find {}", killed.id()))?;
    let began = killed.kill()?;
    let [answered] = fleet.nodes[0].ask_for(&format!("read-sensor {key}"))?;
    Ok(answered - began)
}
