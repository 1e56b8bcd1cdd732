//! Runs ordinary workloads on a `TestCluster`, and prints their outcomes. `.ci/outcomes` builds it with a release and
//! with this tree, so it uses only the released interface.
//!
//! ```text
//! outcomes run NAME SEED              # one workload, as JSON
//! outcomes compare OLD NEW [PREFIX]   # the workloads, with two builds of this program; fails where NEW is worse
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::disallowed_methods, reason = "a test program")]
#![allow(unreachable_pub, reason = "the workloads are also part of a library")]

#[path = "../workloads/batch_readers.rs"]
mod batch_readers;
mod calls;
mod compare;
#[path = "../workloads/copied_disks.rs"]
mod copied_disks;
#[allow(dead_code, reason = "the trials use the rest")]
#[path = "../workloads/event_mirror.rs"]
mod event_mirror;
#[path = "../workloads/failing_leaders.rs"]
#[allow(dead_code, reason = "the simulations use the rest")]
mod failing_leaders;
mod faults;
mod outcome;
#[path = "../workloads/pipelines.rs"]
mod pipelines;
mod regressions;
#[path = "../workloads/renamed_hosts.rs"]
mod renamed_hosts;
mod roles;
#[path = "../workloads/slow_roles.rs"]
mod slow_roles;
#[path = "../workloads/standbys.rs"]
mod standbys;
mod starts;
#[path = "../workloads/status_readers.rs"]
mod status_readers;
#[path = "../workloads/traffic.rs"]
mod traffic;

use std::process::ExitCode;

fn main() -> Result<ExitCode, &'static str> {
    let mut workloads = calls::workloads();
    workloads.extend(faults::workloads());
    workloads.extend(regressions::workloads());
    workloads.extend(roles::workloads());
    workloads.extend(starts::workloads());
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["run", name, seed] => {
            let workload = workloads.iter().find(|workload| workload.name == name).ok_or("no such workload")?;
            let outcome = (workload.run)(seed.parse().map_err(|_| "the seed must be a number")?);
            println!("{}", serde_json::to_string(&outcome).unwrap());
            Ok(ExitCode::SUCCESS)
        }
        ["compare", old, new, ref prefix @ ..] => {
            workloads.retain(|workload| prefix.iter().all(|prefix| workload.name.starts_with(prefix)));
            if workloads.is_empty() {
                return Err("no workload has this prefix");
            }
            Ok(compare::compare(old, new, &workloads))
        }
        _ => Err("usage: outcomes run NAME SEED | outcomes compare OLD NEW [PREFIX]"),
    }
}
