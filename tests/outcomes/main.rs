//! Runs ordinary workloads on a `TestCluster`, and prints their outcomes. `.ci/outcomes` builds it with a release and
//! with this tree, so it uses only the released interface.
//!
//! ```text
//! outcomes run NAME SEED              # one workload, as JSON
//! outcomes compare OLD NEW [PREFIX]   # the workloads, with two builds of this program; fails where NEW is worse
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::disallowed_methods, reason = "a test program")]

mod calls;
mod compare;
mod faults;
mod outcome;
mod roles;
#[path = "../workloads/slow_roles.rs"]
mod slow_roles;
mod starts;
#[path = "../workloads/traffic.rs"]
mod traffic;

use std::process::ExitCode;

fn main() -> Result<ExitCode, &'static str> {
    let mut workloads = calls::workloads();
    workloads.extend(faults::workloads());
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
