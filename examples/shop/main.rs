//! Shows a web service of three processes: chat rooms, carts, a rate limit, a report and settings.
//!
//! ```text
//! cargo run --example shop             # kills, pauses, replaces and stops the nodes, and checks each promise
//! cargo run --example shop -- --web    # keeps the nodes running; each serves a page
//! cargo run --example shop -- upgrade OLD REBUILT    # a rolling upgrade between two builds of a released shop
//! ```
//!
//! | The shop has | made of |
//! |---|---|
//! | who is online in a room | presence |
//! | the lines of a room | a topic |
//! | a cart for each user | a saved entity |
//! | a rate limit | counters that expire |
//! | a report every two seconds | a timer in a role |
//! | a directory of its nodes | a role on every node, and presence |
//! | settings | a durable table |
//!
//! The inspector of each node shows the tables as JSON. With the token of the printed links in `UNISONO_TOKEN`, try
//! `unisono --at ADDRESS tables entity:saved-cart`, or
//! `unisono --at ADDRESS set settings shop '{"banner": "Sale", "limit": 10, "window_seconds": 10}'`.
//!
//! With `--features example-otlp`, each node sends its [traces](unisono::traces) to `OTEL_EXPORTER_OTLP_ENDPOINT`.
//!
//! Read `service.rs`: it is the whole service. The rest starts its processes ([`fleet`]), and uses them from outside
//! as a browser does ([`script`], [`upgrade`]).

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for a terminal")]

mod client;
#[cfg(feature = "inspector")]
#[path = "../support/cross_site.rs"]
mod cross_site;
#[path = "../support/data_dirs.rs"]
mod data_dirs;
mod fleet;
#[path = "../support/logging.rs"]
mod logging;
#[cfg(feature = "inspector")]
mod page;
#[path = "../support/process.rs"]
mod process;
mod requests;
mod script;
#[cfg(feature = "inspector")]
mod service;
mod shoppers;
#[cfg(feature = "example-otlp")]
#[path = "../support/traces.rs"]
mod traces;
mod upgrade;

use std::collections::VecDeque;
use std::process::ExitCode;
use std::time::Duration;

use fleet::Fleet;
use tokio::time::Instant;
use unisono::shutdown_signal;

type Result<T = (), E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The limit of every wait. Most take milliseconds, or seconds on a busy host.
const TIMEOUT: Duration = Duration::from_secs(60);

const REPORT_PERIOD: Duration = Duration::from_secs(2);

/// How long `--web` leaves a node dead, so that the pages of the others show it.
const RESTART_DELAY: Duration = Duration::from_secs(4);

#[tokio::main]
async fn main() -> ExitCode {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let flush_traces = match init_tracing(&args) {
        Ok(flush) => flush,
        Err(why) => {
            eprintln!("no traces can be sent to OTEL_EXPORTER_OTLP_ENDPOINT: {why}");
            return ExitCode::from(2);
        }
    };
    let result = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        _ if cfg!(not(all(feature = "inspector", feature = "storage"))) => {
            Err("build with `--features inspector,storage`".into())
        }
        [] => unless_interrupted(script::run()).await,
        ["upgrade", old, rebuilt] => unless_interrupted(upgrade::run(old.as_ref(), rebuilt.as_ref())).await,
        ["--web"] => until_interrupted(keep_running()).await,
        #[cfg(feature = "inspector")]
        ["node", cluster, name, data_dir, port, ref peers @ ..] => {
            let result = service::run(cluster, name, data_dir, port, peers, input_end_or_signal()).await;
            flush_traces();
            // Returning would wait for the thread that still reads the input.
            std::process::exit(result.inspect_err(|why| eprintln!("{name}: {why}")).is_err().into());
        }
        _ => {
            eprintln!("usage: shop [--web | upgrade OLD REBUILT]");
            return ExitCode::from(2);
        }
    };
    result.inspect_err(|why| eprintln!("FAILED: {why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Starts the log, and the export of traces if the environment asks for it. The result sends the last spans.
fn init_tracing(args: &[String]) -> Result<Box<dyn FnOnce()>> {
    if std::env::var_os("OTEL_EXPORTER_OTLP_ENDPOINT").is_none_or(|endpoint| endpoint.is_empty()) {
        logging::init_logging();
        return Ok(Box::new(|| {}));
    }
    #[cfg(feature = "example-otlp")]
    {
        use tracing_subscriber::prelude::*;

        let node = args.get(2).filter(|_| args[0] == "node");
        let provider = traces::start_exporter(node.map_or("shop", String::as_str))?;
        tracing_subscriber::registry().with(logging::log_layer()).with(traces::trace_layer(&provider)).init();
        Ok(Box::new(move || drop(provider.shutdown())))
    }
    #[cfg(not(feature = "example-otlp"))]
    {
        if args.first().is_none_or(|command| command != "node") {
            eprintln!("This build sends no traces: build with `--features example-otlp`.");
        }
        logging::init_logging();
        Ok(Box::new(|| {}))
    }
}

/// A signal drops the script, and with it the processes and their directories.
async fn unless_interrupted(script: impl Future<Output = Result>) -> Result {
    tokio::select! {
        biased;
        () = shutdown_signal()? => Err("the script was interrupted".into()),
        result = script => result,
    }
}

async fn until_interrupted(work: impl Future<Output = Result>) -> Result {
    tokio::select! {
        biased;
        () = shutdown_signal()? => Ok(()),
        result = work => result,
    }
}

/// The input of a node ends when its parent closes it or dies.
#[cfg(feature = "inspector")]
async fn input_end_or_signal() {
    let (mut input, mut sink) = (tokio::io::stdin(), tokio::io::sink());
    let _ = until_interrupted(async { Ok(tokio::io::copy(&mut input, &mut sink).await.map(drop)?) }).await;
}

/// Runs three nodes. A node that ends starts again at the same address.
async fn keep_running() -> Result {
    let mut fleet = Fleet::new()?;
    println!("Three nodes run the shop. Open two of them, as different users:\n");
    for name in fleet::NAMES {
        println!("    {name:5}  http://{}/#token={}", fleet.start(name, 0)?.web, *client::TOKEN);
    }
    println!("\nThe page shows their process ids. Kill one; it restarts after {RESTART_DELAY:?}.");
    println!("Ctrl-C stops all, and deletes their data.");
    let mut restarts = VecDeque::new();
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        while let Some(node) = fleet.take_ended() {
            println!("{} exited", node.name);
            restarts.push_back((Instant::now() + RESTART_DELAY, node));
        }
        if let Some((_, node)) = restarts.front().copied().filter(|(due, _)| *due <= Instant::now()) {
            restarts.pop_front();
            fleet.start(node.name, node.web.port())?;
            println!("{} restarted", node.name);
        }
    }
}
