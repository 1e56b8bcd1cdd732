//! The calls to carts that go on while the nodes are replaced.

use std::sync::Arc;

use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;

use crate::Result;
use crate::client::ensure;
use crate::fleet::Node;
use crate::requests::add_apple;

/// The number of carts that are called at the same time.
pub(crate) const CARTS: usize = 12;

/// Users who add apples without a pause, each on one node after the other.
pub(crate) struct Shoppers {
    /// The nodes that get calls. A call holds the lock, so a writer waits for open calls, as a load balancer does.
    pub(crate) nodes: Arc<RwLock<Vec<Node>>>,
    /// The number of answered calls of each user.
    counts: watch::Receiver<[u64; CARTS]>,
    tasks: JoinSet<Result>,
}

impl Shoppers {
    pub(crate) fn start(nodes: Vec<Node>) -> Self {
        let (nodes, (sender, counts)) = (Arc::new(RwLock::new(nodes)), watch::channel([0; CARTS]));
        let tasks = (0..CARTS).map(|cart| Self::shop(cart, Arc::clone(&nodes), sender.clone())).collect();
        Self { nodes, counts, tasks }
    }

    /// The answer to call n must be n apples. A call that ran twice gives more, and a stale cart fewer.
    async fn shop(cart: usize, nodes: Arc<RwLock<Vec<Node>>>, counts: watch::Sender<[u64; CARTS]>) -> Result {
        for (call, turn) in (1..).zip(cart..) {
            let nodes = nodes.read().await;
            let Some(index) = turn.checked_rem(nodes.len()) else { break };
            let added = add_apple(nodes[index], &shopper(cart)).await;
            let apples = added.map_err(|why| format!("call {call} to cart {cart} failed: {why}"))?;
            ensure!(apples == call, "cart {cart} has {apples} apples after call {call}");
            counts.send_modify(|counts| counts[cart] = call);
        }
        Ok(())
    }

    /// Waits until each user has ten more answers.
    pub(crate) async fn wait_for_calls(&mut self) -> Result {
        let before = *self.counts.borrow();
        tokio::select! {
            Some(ended) = self.tasks.join_next() => ended?,
            _ = self.counts.wait_for(|now| now.iter().zip(before).all(|(now, before)| *now >= before + 10)) => Ok(()),
        }
    }

    pub(crate) async fn stop(self) -> Result<Vec<u64>> {
        self.nodes.write().await.clear();
        self.tasks.join_all().await.into_iter().collect::<Result>()?;
        Ok(self.counts.borrow().to_vec())
    }
}

pub(crate) fn shopper(cart: usize) -> String {
    format!("shopper-{cart}")
}
