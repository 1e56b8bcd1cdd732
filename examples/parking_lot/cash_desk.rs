//! The cash desk: a server on each node. All desks add to one counter, so a split of the network loses no payment.

use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::{Counter, DistrServer};

const TOTAL: &str = "cents";

pub(crate) struct CashDesk {
    pub(crate) is_durable: bool,
}

pub(crate) enum DeskCall {
    Pay { cents: u32 },
    Count,
}

impl DistrServer for CashDesk {
    type Call = DeskCall;
    /// The takings of all desks, as far as this node knows them.
    type Reply = i64;
    type Cast = ();
    type Key = String;
    type Value = Counter;

    fn config(&self) -> ServerConfig {
        let config = ServerConfig::new("takings");
        if self.is_durable { config.durable() } else { config }
    }

    async fn handle_call(&mut self, call: DeskCall, context: &ServerContext<Self>) -> ServerResult<i64> {
        let takings = context.table();
        match call {
            DeskCall::Pay { cents } => Ok(takings.add(TOTAL, cents.into())?),
            DeskCall::Count => Ok(takings.get(TOTAL).unwrap_or(0)),
        }
    }
}
