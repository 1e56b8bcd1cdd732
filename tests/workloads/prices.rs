//! A server whose table has initial rows.

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::server::{LocalServer, ServerConfig, ServerContext, ServerResult};
use unisono::{Cluster, DistrServer, Lww, Table};

use super::LONG;

pub const INITIAL_PRICES: [(u32, u32); 4] = [(100, 1), (101, 1), (102, 1), (103, 1)];

#[derive(Clone, Default)]
pub struct Prices {
    pub is_durable: bool,
    /// So many further initial rows, from the key 1,000 on.
    pub extra_rows: u32,
    /// In the middle of `created`.
    pub pause: Duration,
    /// Calls write through the handle that `created` had.
    pub kept_handle: Option<Table<u32, Lww<u32>>>,
}

impl Prices {
    /// Returns when the server runs.
    pub async fn serve(&self, node: &Cluster) -> LocalServer<Self> {
        let prices = self.clone();
        let server = node.serve(move || prices.clone()).unwrap();
        server.call_within((0, None), LONG).await.unwrap();
        server
    }
}

impl DistrServer for Prices {
    /// Puts or removes a row.
    type Call = (u32, Option<u32>);
    type Reply = ();
    type Cast = std::convert::Infallible;
    type Key = u32;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        let config = ServerConfig::new("prices");
        if self.is_durable { config.durable() } else { config }
    }

    /// Uses each way to put a row, and writes some keys twice.
    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        let table = self.kept_handle.insert(context.table().clone());
        table.insert(&100, &9)?;
        tokio::time::sleep(self.pause).await;
        table.clear()?;
        table.insert_many([(100, 9), (102, 9), (103, 1)])?;
        table.insert_many((0..self.extra_rows).map(|row| (1_000 + row, 1)))?;
        table.remove(&102)?;
        table.insert(&102, &1)?;
        table.update(&100, |_| Some(1))?;
        Ok(table.insert(&101, &1)?)
    }

    async fn handle_call(&mut self, (key, price): Self::Call, context: &ServerContext<Self>) -> ServerResult {
        self.kept_handle.as_ref().unwrap_or(context.table()).update(&key, |_| price)?;
        Ok(())
    }
}

pub fn price_table(node: &Cluster) -> Table<u32, Lww<u32>> {
    node.table("prices").unwrap()
}

pub fn prices_on(node: &Cluster) -> BTreeMap<u32, u32> {
    price_table(node).iter().collect()
}
