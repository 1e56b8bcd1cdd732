//! The hidden set-up of the examples in the API reference: one real node on loopback.

use std::error::Error;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::start::Builder;

/// How an example ends.
pub type Outcome = Result<(), Box<dyn Error>>;

/// Runs an example that starts its own node. The builder names the cluster `parking`, and discovers no other node.
pub fn with_builder(example: impl AsyncFnOnce(Builder) -> Outcome) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(example(Cluster::builder().name("parking").port(0)))
}

/// Runs an example on a ready node with the name `larry`.
pub fn with_node(example: impl AsyncFnOnce(Cluster) -> Outcome) -> Outcome {
    with_builder(async |builder| {
        let cluster = builder.node("larry").start().await?;
        cluster.wait_ready(Duration::from_secs(10)).await?;
        example(cluster).await
    })
}
