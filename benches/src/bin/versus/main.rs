//! Measures unisono beside plain sockets, chitchat, Valkey, etcd, NATS and ractor_cluster, and compares each
//! figure with its aim.
//!
//! ```text
//! cargo run --release --bin versus                                 # all rows
//! cargo run --release --bin versus -- visible --only unisono,floor # some rows and sides
//! cargo run --release --bin versus -- --help
//! ```
//!
//! ```text
//! scenarios ── commands, by harness ──> apps, in child processes ──> sides
//!     └── figures ──> rounds ── medians ──> report
//! ```
//!
//! It needs Linux. `benches/README.md` describes the method.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks and starts threads")]

mod apps;
mod harness;
mod options;
mod page_rows;
mod report;
mod rounds;
mod row;
mod scenarios;
mod sides;

use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};

use options::{Action, Options};

/// The longest time for any step.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Nanoseconds on a clock that all processes share.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

/// The upper one of the two middle values, if their number is even.
fn median<T: Copy + PartialOrd>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.into_iter().collect();
    values.sort_by(|one, other| one.partial_cmp(other).expect("no figure is NaN"));
    values.get(values.len() / 2).copied()
}

fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let scenarios = options.select(scenarios::all())?;
    match options.action {
        Action::Help => println!("{}", options::HELP),
        Action::List => {
            for scenario in &scenarios {
                scenario.rows.iter().for_each(|row| println!("{:20} {}", scenario.word, row.name));
            }
        }
        Action::Print | Action::Write => {
            let results = rounds::run(&scenarios, &options)?;
            print!("{}", report::tables(&results));
            let has_failed = results.lines.iter().any(|line| !line.failed.is_empty());
            if options.action == Action::Write {
                report::write_page(results, options.tables)?;
            }
            ensure!(!has_failed, "some rows have failed");
        }
    }
    Ok(())
}

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let result = match &arguments[..] {
        [flag, app, side] if flag == apps::FLAG => apps::run(app, side),
        [flag, workload, size] if flag == apps::fleet::FLAG => apps::fleet::run(workload, size),
        _ => run(&arguments),
    };
    result.inspect_err(|error| eprintln!("versus: {error:#}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
