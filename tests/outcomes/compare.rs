//! Runs each workload with two builds, in child processes, so that a frozen runtime can be killed.

use std::process::{ExitCode, Stdio};
use std::time::Duration;

use tokio::process::Command;

use crate::outcome::{Metric, Outcome, Workload};

const SEEDS: u32 = 3;
/// In real time. No workload needs more than a few seconds.
const MAX_RUN_TIME: Duration = Duration::from_secs(60);

/// Where this tree is worse than the last release on purpose, and why.
const INTENDED: &[(&str, Metric, &str)] = &[];

#[derive(Debug)]
enum RunFailure {
    Hangs,
    Panics,
}

/// The means over all seeds.
async fn measure(program: &str, workload: &str) -> Result<Outcome, RunFailure> {
    let mut outcome = Outcome::new();
    for seed in 1..=SEEDS {
        let mut command = Command::new(program);
        command.args(["run", workload, &seed.to_string()]).stdout(Stdio::piped()).kill_on_drop(true);
        let output = tokio::time::timeout(MAX_RUN_TIME, command.spawn().unwrap().wait_with_output()).await;
        let output = output.map_err(|_| RunFailure::Hangs)?.unwrap();
        for (metric, value) in serde_json::from_slice::<Outcome>(&output.stdout).map_err(|_| RunFailure::Panics)? {
            *outcome.entry(metric).or_default() += value;
        }
    }
    for sum in outcome.values_mut() {
        *sum /= f64::from(SEEDS);
    }
    Ok(outcome)
}

/// Prints a line. Returns whether there is a regression.
fn report(workload: &str, old: &Outcome, new: &Outcome) -> bool {
    let mut has_regressed = false;
    print!("{workload:32}");
    for (metric, value) in new {
        print!("  {metric:?} {:.1} -> {value:.1}", old[metric]);
        if !metric.is_worse(old, new) {
            continue;
        }
        if let Some((.., why)) = INTENDED.iter().find(|(name, listed, _)| *name == workload && listed == metric) {
            print!(" (intended: {why})");
        } else {
            print!(" WORSE");
            has_regressed = true;
        }
    }
    println!();
    has_regressed
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn compare(old: &str, new: &str, workloads: &[Workload]) -> ExitCode {
    let mut regressions = Vec::new();
    for Workload { name, .. } in workloads {
        let has_regressed = match tokio::join!(measure(old, name), measure(new, name)) {
            (Ok(old), Ok(new)) => report(name, &old, &new),
            (old, new) => {
                println!("{name:32}  {old:.1?} -> {new:.1?}");
                new.is_err()
            }
        };
        if has_regressed {
            regressions.push(name);
        }
    }
    println!("\n{} of {} workloads have regressed: {regressions:?}", regressions.len(), workloads.len());
    if regressions.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
