//! Waits until real nodes have found each other.

use std::time::{Duration, Instant};

use unisono::{Builder, Cluster, Status};

pub const TIMEOUT: Duration = Duration::from_secs(20);

pub async fn wait_for_full_view(nodes: &[&Cluster]) {
    let all = |status: &Status| status.members.iter().filter(|member| member.in_view).count() == nodes.len();
    for node in nodes {
        node.wait_until(all, TIMEOUT).await.unwrap();
    }
}

/// Starts five nodes one after the other. Prints how long the third and the fifth took until all nodes saw each other.
pub async fn start_five_sequentially(way: &str, mut node: impl FnMut(u16) -> Builder) {
    let (mut nodes, mut took) = (Vec::new(), Vec::new());
    for number in 0..5 {
        let builder = node(number);
        let began = Instant::now();
        nodes.push(builder.start().await.unwrap());
        wait_for_full_view(&nodes.iter().collect::<Vec<_>>()).await;
        took.push(began.elapsed());
    }
    println!("{way}: the third node was in every view after {:.1?}, the fifth after {:.1?}", took[2], took[4]);
}
