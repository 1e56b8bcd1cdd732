//! Runs three nodes through simulated days of deploys, crashes and churn: `soak [--days N]`, 30 by default. Fails if a
//! figure of the last day is more than 10 % above that of the middle one. Figures are steady from about day 12.

#[path = "../heap.rs"]
mod heap;
#[allow(unreachable_pub, reason = "it is also part of a library")]
#[path = "../../../tests/workloads/soak.rs"]
mod workload;

use std::process::ExitCode;
use std::time::Duration;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let days = match arguments.as_slice() {
        [] => Some(30),
        [option, days] if option == "--days" => days.parse::<usize>().ok().filter(|days| *days >= 2),
        _ => None,
    };
    let Some(days) = days else {
        eprintln!("usage: soak [--days N], with N at least 2");
        return ExitCode::from(2);
    };
    let grown = workload::run(days, Duration::from_secs(24 * 60 * 60), heap::in_use);
    if grown.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("more than 10 % above day {}: {}", days / 2, grown.join(", "));
    ExitCode::FAILURE
}
