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

use std::ffi::OsString;
use std::io;
use std::process::ExitCode;

use clap::Parser;
use unisono::internal::text::read_secret_file;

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
    let CliArguments { at, token, token_file, json, verb } = CliArguments::parse();
    let printer = CliOutputPrinter { json };
    tracing::subscriber::set_global_default(WarningPrinter(printer)).expect("this is the only subscriber");
    let done = match verb {
        CliCommand::Remote(verb) => match read_token(token, token_file) {
            Ok(token) => remote::run_inspector_command(verb, &InspectorClient::new(&at, token), printer).await,
            Err(why) => Err(why),
        },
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

/// An empty path counts as unset.
fn read_token(token: Option<String>, file: Option<OsString>) -> Result<Option<String>, CliError> {
    let Some(file) = file.filter(|file| !file.is_empty()) else { return Ok(token) };
    let remedy = "specify a readable file that holds the inspector's token";
    Ok(Some(read_secret_file(file.as_ref()).map_err(|why| format!("{}: {why}; {remedy}", file.display()))?))
}

fn is_broken_pipe(why: &CliError) -> bool {
    why.downcast_ref::<io::Error>().is_some_and(|why| why.kind() == io::ErrorKind::BrokenPipe)
}
