//! What surrounds the car park: a terminal for one [`node`], a [`script`] that starts and kills three, and a web page.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for a terminal")]

mod clock;
mod command;
#[cfg(feature = "inspector")]
#[path = "../../support/cross_site.rs"]
mod cross_site;
#[path = "../../support/data_dirs.rs"]
mod data_dirs;
mod doctor;
mod event_log;
mod execution;
mod harness;
#[cfg(feature = "inspector")]
mod inspect;
mod line;
#[path = "../../support/logging.rs"]
mod logging;
mod measurements;
mod netsplit;
mod node;
mod options;
mod output;
mod rigs;
mod roll_call;
mod rush;
mod script;
mod traffic;
#[cfg(feature = "inspector")]
mod web;

use std::process::ExitCode;

use options::{Options, RunMode};
use rigs::{load, upgrade};

pub(crate) async fn run() -> ExitCode {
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
