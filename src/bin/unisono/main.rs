//! The command `unisono`: asks the inspector of a node, and prints the answer for a person or as JSON.
//!
//! ```text
//!   arguments ─┬─▶ remote ─▶ client ─▶ the inspector ─▶ JSON ─▶ views: the terminal, or `top`
//!              └─▶ local: what needs no node
//! ```

mod arguments;
mod backup;
mod client;
mod entities;
mod local;
mod output;
mod remote;
mod rows;
mod top;
mod views;
mod warnings;

use std::io;
use std::process::ExitCode;

use clap::Parser;

use arguments::{CliArguments, CliCommand};
use client::InspectorClient;
use output::{CliError, CliOutputPrinter};
use warnings::WarningPrinter;

fn main() -> std::io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let code = runtime.block_on(run());
    // A name server that does not answer must not delay the exit.
    runtime.shutdown_background();
    Ok(code)
}

async fn run() -> ExitCode {
    let CliArguments { at, token, json, verb } = CliArguments::parse();
    let (client, printer) = (InspectorClient::new(&at, token), CliOutputPrinter { json });
    tracing::subscriber::set_global_default(WarningPrinter(printer)).expect("this is the only subscriber");
    let done = match verb {
        CliCommand::Remote(verb) => remote::run_inspector_command(verb, &client, printer).await,
        CliCommand::Local(verb) => local::run_local_command(verb, printer).await,
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        // As in `unisono events | head`.
        Err(why) if is_broken_pipe(&why) => ExitCode::SUCCESS,
        Err(why) => {
            printer.print_error(&why);
            ExitCode::FAILURE
        }
    }
}

fn is_broken_pipe(why: &CliError) -> bool {
    why.downcast_ref::<io::Error>().is_some_and(|why| why.kind() == io::ErrorKind::BrokenPipe)
}
