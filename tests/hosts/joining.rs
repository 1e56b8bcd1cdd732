//! Joining nodes beside processes that have no free file descriptors.

use std::cell::Cell;
use std::process::Command;

use super::*;

/// Sets the maximum number of file descriptors of a process.
fn limit_descriptors(pid: u32, most: usize) -> Result<(), Failure> {
    let status = Command::new("prlimit").args([format!("--pid={pid}"), format!("--nofile={most}:1024")]).status();
    match status {
        Ok(status) if status.success() => Ok(()),
        other => Err(format!("the descriptors of {pid} cannot be limited: {other:?}")),
    }
}

/// Forbids a process to open more file descriptors: its host accepts streams, but the process cannot.
fn exhaust_descriptors(pid: u32) -> Result<(), Failure> {
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).map_err(|why| format!("{pid}: {why}"))?.count();
    limit_descriptors(pid, open)
}

/// Three of four members accept streams and never answer. The joining node joins through the fourth
/// one, with a short delay.
#[test]
fn a_joiner_joins_beside_processes_without_free_descriptors() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        let joiner = NODES[4];
        let mut joined = vec![];
        for round in 0..rounds() {
            stage.kill(joiner).await?;
            stage.wait_settled("four go on", TIMEOUT, &NODES[..4], GATES).await?;
            let starved = (0..4).filter(|at| *at != round % 4).map(|at| stage.pid(NODES[at]));
            let starved = starved.collect::<Result<Vec<u32>, Failure>>()?;
            starved.iter().try_for_each(|pid| exhaust_descriptors(*pid))?;
            let began = start(&lab, &mut stage, joiner)?;
            let alone = Cell::new(false);
            let is_in = |seen: &ObservedNodes| {
                alone.set(alone.get() || seen[joiner].view.len() == 1);
                alone.get() || seen[joiner].view.len() == 5
            };
            let at = stage.wait_until("the joining node is in", TIMEOUT, is_in).await?;
            if alone.get() {
                return Err(format!("round {round}: the joining node made a cluster of its own"));
            }
            joined.push(at - began);
            starved.iter().try_for_each(|pid| limit_descriptors(*pid, 1_024))?;
            stage.wait_settled("all have descriptors again", TIMEOUT, &NODES, GATES).await?;
        }
        print_uncaptured(&format_durations("started beside three without descriptors → in", &joined));
        let promise = Duration::from_secs(2);
        if joined.iter().all(|took| *took < promise) {
            Ok(())
        } else {
            Err(format!("not within {promise:?}: {joined:?}"))
        }
    });
}
