//! Shows a car park that several nodes run together.
//!
//! ```text
//! cargo run --example parking_lot                    # three processes; two are killed, then all three restart
//! cargo run --example parking_lot -- --web           # three processes, and a page on which you can kill them
//! cargo run --example parking_lot -- load --rate 500 # a load test; add --release for figures that count
//! cargo run --example parking_lot -- node larry      # one node that reads commands; start gary in another terminal
//! cargo run --example parking_lot -- node larry --data-dir DIR  # the same; its cars outlast a stop of all nodes
//! cargo run --example parking_lot -- --other OLD     # gary, and later larry, run OLD: another version
//! cargo run --example parking_lot -- upgrade --other OLD  # a rolling upgrade from OLD, and a downgrade back
//! cargo run --example parking_lot -- help
//! ```
//!
//! The first command prints each step with its time, then a table of measurements. It fails if a step does not happen.
//!
//! ```text
//!        larry                gary               harry          nodes: they find each other on the subnet
//!   ┌───────────────┐     ┌─────────┐         ┌─────────┐
//!   │ gate-1 gate-2 │     │         │         │         │       roles: they run on the first node until it dies, and
//!   │ attendant     │     │         │         │         │       then on another one; any node can call them
//!   └───────┬───────┘     └────┬────┘         └────┬────┘
//!   ┌───────┴──────────────────┴───────────────────┴────┐
//!   │  "ABC 123" → gate 1, entered at larry             │       table `cars`: a full copy on every node, so reads are
//!   │  "XYZ 789" → gate 2, entered at harry             │       local, and no car is lost when a node dies
//!   └───────────────────────────────────────────────────┘
//! ```
//!
//! Read [`node::start`] first: it has all the code that joins the cluster. [`lot`] says what the car park promises. The
//! roles [`gate`] and [`attendant`] let cars in and out. The rest is a terminal ([`command`], [`line`], [`rush`]), and
//! a script that starts, calls and kills three processes ([`script`], [`stage`]). `inspect` adds the inspector
//! and the metrics, `web` is the page, and [`load`] the load test. [`upgrade`] and [`released`] are for other versions.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for a terminal")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core, not its users")]

mod attendant;
mod command;
#[cfg(feature = "inspector")]
#[path = "../support/cross_site.rs"]
mod cross_site;
#[path = "../support/data_dirs.rs"]
mod data_dirs;
mod doctor;
mod event_log;
mod gate;
mod harness;
mod histogram;
#[cfg(feature = "inspector")]
mod inspect;
mod line;
mod load;
#[path = "../support/logging.rs"]
mod logging;
mod lot;
mod measurements;
mod node;
mod options;
mod output_compat;
mod rush;
mod script;
mod traffic;
mod upgrade;
#[cfg(feature = "inspector")]
mod web;

use std::process::ExitCode;

use options::{Options, RunMode};

#[tokio::main]
async fn main() -> ExitCode {
    logging::init_logging();
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(why) => {
            eprintln!("{why}\n\n{}", options::USAGE);
            return ExitCode::from(2);
        }
    };
    let result = match &options.mode {
        RunMode::Help => {
            println!("{}", options::USAGE);
            Ok(())
        }
        RunMode::Script { times } => script::run_script(&options, *times).await,
        RunMode::Doctor { name } => doctor::check_before_start(name, &options).await,
        RunMode::Upgrade => upgrade::run_rolling_upgrade(&options).await,
        RunMode::Load => load::run_load_test(&options).await,
        #[cfg(feature = "inspector")]
        RunMode::Web => web::serve_demo_page(&options).await,
        RunMode::Node { name } => {
            let result = node::run(name, &options).await;
            if let Err(why) = &result {
                eprintln!("{name}: {why}");
            }
            // Returning would wait for the thread that still reads the terminal.
            std::process::exit(i32::from(result.is_err()));
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("FAILED: {why}");
            ExitCode::FAILURE
        }
    }
}
