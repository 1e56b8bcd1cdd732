//! Shows a server whose state is in a replicated table, on two nodes.
//!
//! ```text
//! cargo run --example distr_server
//! ```
//!
//! Both nodes run in this process. The server counts the cars that pass each gate. It is called on one node and then on
//! the other, it fails once, and then its node leaves. The example prints each answer: no count is lost.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::error::Error;
use std::time::Duration;

use unisono::{
    Cluster, DistrServer, Lww,
    server::{ServerConfig, ServerContext, ServerResult},
};

/// Counts the cars that passed each gate.
struct Passages;

impl DistrServer for Passages {
    type Call = String;
    type Reply = u64;
    type Cast = std::convert::Infallible;
    type Key = String;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("passages")
    }

    // Runs only where the table is new, so on one of the two nodes.
    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        println!("{} creates the table; 100 cars have passed gate-1 before", context.cluster().node());
        Ok(context.table().insert("gate-1", &100)?)
    }

    async fn handle_call(&mut self, gate: String, context: &ServerContext<Self>) -> ServerResult<u64> {
        if gate.is_empty() {
            return Err("a gate needs a name".into());
        }
        let passed = context.table().update(&gate, |passed| Some(passed.unwrap_or(0) + 1))?;
        Ok(passed.unwrap_or(0))
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let larry = start("larry", None).await?;
    let gary = start("gary", Some(&larry)).await?;
    let both = |status: &unisono::Status| status.members.iter().filter(|member| member.in_view).count() == 2;
    larry.wait_until(both, TIMEOUT).await?;

    let (at_larry, at_gary) = (larry.serve(|| Passages)?, gary.serve(|| Passages)?);
    let passed = at_larry.call("gate-1".into()).await?;
    println!("called on larry: {passed} cars");
    expect_count(passed, 101)?;

    larry.converged().await?;
    let passed = at_gary.call("gate-1".into()).await?;
    println!("called on gary: {passed} cars");
    expect_count(passed, 102)?;

    let error = at_gary.call(String::new()).await.err().ok_or("a gate without a name was accepted")?;
    println!("called on gary without a name: {error}");
    at_gary.wait_until(|state| *state == unisono::server::ServerState::Running, TIMEOUT).await?;
    let passed = at_gary.call("gate-1".into()).await?;
    println!("called on gary, after the server restarted: {passed} cars");
    expect_count(passed, 103)?;

    gary.leave().await?;
    println!("called on gary, which has left: {}", at_gary.call("gate-1".into()).await.err().ok_or("gary answers")?);
    let passed = at_larry.call("gate-1".into()).await?;
    println!("called on larry: {passed} cars");
    expect_count(passed, 104)
}

const TIMEOUT: Duration = Duration::from_secs(30);

async fn start(node: &str, first: Option<&Cluster>) -> Result<Cluster, Box<dyn Error>> {
    // Any free port, so that two runs at the same time do not meet. Later nodes get the address of the first one.
    let builder = Cluster::builder().name("passages").port(0).node(node);
    let cluster = first.into_iter().fold(builder, |builder, first| builder.peer(first.address())).start().await?;
    cluster.wait_ready(TIMEOUT).await?;
    Ok(cluster)
}

fn expect_count(passed: u64, expected: u64) -> Result<(), Box<dyn Error>> {
    if passed == expected { Ok(()) } else { Err(format!("{passed} cars instead of {expected}").into()) }
}
