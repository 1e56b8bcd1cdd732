//! Injects faults into thousands of simulated clusters and requires that they heal.
//!
//! ```text
//! cargo run --release -F internals --example simulate -- --nodes 100 --seeds 1000
//! ```
//!
//! The seed determines the whole trial. For a trial that fails, the program prints the last steps and the
//! command that repeats it.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod options;
#[path = "../support/percentiles.rs"]
mod percentiles;
mod progress;
mod replay;
mod rigs;
mod scenarios;
mod trials;

use std::process::ExitCode;

use options::{Options, Task};
use rigs::{broadcast, idle};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        println!("{}", options::USAGE);
        return ExitCode::SUCCESS;
    }
    let outcome = Options::parse(arguments).and_then(|options| match &options.task {
        Task::Trials { threads, failures, trace } => trials::run(&options, *threads, *failures, trace.as_deref()),
        Task::Story { story, threads } => story.run(options.nodes, options.first, options.seeds, *threads),
        Task::Replay { file } => replay::run(file),
        Task::Account(what, measure) => what.run(*measure, options.nodes, options.first, options.seeds),
        Task::Measure(measure) => measure.run(options.nodes, options.first, options.seeds),
        Task::Broadcast { writes, cut } => broadcast::run(options.nodes, options.first, *writes, *cut),
        Task::Idle { seconds, writes } => idle::run(options.nodes, options.first, *seconds, *writes),
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("{why}");
            ExitCode::FAILURE
        }
    }
}
