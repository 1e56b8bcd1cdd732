//! Shows how work goes to the least busy node, on three nodes in one process.
//!
//! ```text
//! cargo run --example signals
//! ```
//!
//! It prints how busy each node is, the least busy one first: while larry is busy, when it is done, and when gary is
//! gone. It also prints how 1,000 pieces of work are shared out.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use unisono::{Cluster, Status, config::MonitorConfig};

unisono::signals! {
    /// What makes a node of this program busy, besides its CPU and its memory.
    struct Load {
        /// Requests under way.
        count requests: 0.5,
        /// How full its disk is.
        percent disk: 0.2,
        /// Jobs that wait.
        amount queue: 0.1,
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let larry = start("larry", None).await?;
    let gary = start("gary", Some(&larry)).await?;
    let harry = start("harry", Some(&larry)).await?;
    let in_view = |status: &Status| status.members.iter().filter(|member| member.in_view).count();
    harry.wait_until(|status| in_view(status) == 3, TIMEOUT).await?;

    let load: Load = larry.signals()?;
    let requests: Vec<_> = (0..100).map(|_| load.hold_requests()).collect();
    gary.signals::<Load>()?.percent_disk(90.0)?;
    harry.signals::<Load>()?.set_amount_queue(3.0)?;
    if let Err(refused) = load.percent_disk(f64::NAN) {
        println!("{refused}\n");
    }

    // All nodes know it after a second or two. CPU and memory are the same for all three, because they share a host.
    let published = |node: &str, part: &str| {
        harry.allocation_list().iter().any(|load| load.node.as_str() == node && load.part(part).is_some())
    };
    poll_until(|| published("larry", "requests") && published("gary", "disk") && published("harry", "queue")).await?;
    poll_until(|| ["larry", "gary", "harry"].iter().all(|node| published(node, "memory"))).await?;
    println!("larry is busy:\n{}", harry.allocation_list());

    let mut given = BTreeMap::<_, u32>::new();
    for _ in 0..1_000 {
        let node = harry.allocate_spread().ok_or("no node is ready")?.node;
        *given.entry(node).or_default() += 1;
    }
    println!("1000 work items went to {given:?}\n");

    drop(requests);
    poll_until(|| harry.allocation_list().last().is_some_and(|load| load.node.as_str() != "larry")).await?;
    println!("larry is done:\n{}", harry.allocation_list());

    drop(gary);
    harry.wait_until(|status| in_view(status) == 2, TIMEOUT).await?;
    println!("gary is gone:\n{}", harry.allocation_list());
    Ok(())
}

/// Each wait takes a few seconds at most.
const TIMEOUT: Duration = Duration::from_secs(30);

async fn start(node: &str, first: Option<&Cluster>) -> Result<Cluster, Box<dyn Error>> {
    // The three nodes measure the same CPU at different times, so it gets a low weight here.
    let often = MonitorConfig { interval: Duration::from_secs(1), cpu_weight: 0.1, ..MonitorConfig::default() };
    // Any free port, so that two runs at the same time do not meet. Later nodes get the address of the first one.
    let builder = Cluster::builder().name("signals").port(0).node(node).monitor(often);
    let cluster = first.into_iter().fold(builder, |builder, first| builder.peer(first.address())).start().await?;
    cluster.wait_ready(TIMEOUT).await?;
    Ok(cluster)
}

async fn poll_until(mut condition: impl FnMut() -> bool) -> Result<(), Box<dyn Error>> {
    let holds = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    Ok(tokio::time::timeout(TIMEOUT, holds).await?)
}
