//! Shows which nodes a configuration finds from this host, without starting a node.
//!
//! ```text
//! cargo run --example discover -- unisono.toml
//! UNISONO_DISCOVERY='[{ kind = "local" }]' cargo run --example discover
//! ```
//!
//! It runs the strategies of `peers` and `discovery` for ten seconds. It prints each address that they find, and
//! whether a process accepts TCP connections there. Nodes use the same port for TCP and UDP.
//!
//! It does not use broadcast, because that needs a node. To receive the beacons of other nodes, add the strategy
//! `{ kind = "multicast", port = 4870, broadcast_only = true }`.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::collections::BTreeSet;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use unisono::discovery::LookupError;
use unisono::{
    config::Settings,
    config::{Plumbing, keep_connected},
};

/// How long the strategies run, and how long a connection may take.
const SEARCH_DURATION: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses that have answered.
#[derive(Default)]
struct TcpConnector(Mutex<BTreeSet<SocketAddr>>);

impl Plumbing for TcpConnector {
    async fn connected(&self) -> Vec<SocketAddr> {
        self.0.lock().expect("no code panics while it holds the lock").iter().copied().collect()
    }

    async fn connect(&self, address: SocketAddr) -> Result<(), LookupError> {
        tokio::time::timeout(CONNECT_TIMEOUT, tokio::net::TcpStream::connect(address)).await??;
        self.0.lock().expect("no code panics while it holds the lock").insert(address);
        Ok(())
    }

    fn tried(&self, address: SocketAddr, took: Duration, outcome: Result<(), LookupError>) {
        match outcome {
            Ok(()) => println!("{address}  accepts connections, after {took:.0?}"),
            Err(why) => println!("{address}  was found, but is not responding: {why}"),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    // A lookup that fails logs a warning that says what to do.
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_target(false).init();
    let settings = match std::env::args().nth(1) {
        Some(path) => Settings::from_toml_file(path)?,
        None => Settings::default(),
    };
    let config = settings.with_env(std::env::vars_os())?.config;
    let strategies = config.strategies()?;
    if strategies.is_empty() {
        return Err("there is nothing to look for: set `peers` or `discovery`".into());
    }
    for strategy in &strategies {
        println!("strategy `{}` runs for {SEARCH_DURATION:.0?}", strategy.name());
    }
    let own = SocketAddr::new([127, 0, 0, 1].into(), config.own_port.unwrap_or_default());
    let search = keep_connected(&config.cluster, own, strategies, TcpConnector::default());
    if tokio::time::timeout(SEARCH_DURATION, search).await.is_err() {
        println!("finished");
    }
    Ok(())
}
