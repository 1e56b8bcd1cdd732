//! A singleton server that gives out ticket numbers from its memory.

use std::io::Write as _;
use std::path::Path;

use unisono::role::RoleError;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::{Builder, Cluster, DistrServer, Lww, RoleSpec};

pub(crate) const ROLE: &str = "tickets";
const CALLERS: usize = 8;

pub(crate) struct Tickets {
    is_durable: bool,
    last: u64,
}

impl DistrServer for Tickets {
    type Call = ();
    type Reply = u64;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        if self.is_durable { ServerConfig::new(ROLE).durable() } else { ServerConfig::new(ROLE) }
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        self.last = context.table().get(&0).unwrap_or(0);
        Ok(())
    }

    async fn handle_call(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult<u64> {
        self.last += 1;
        context.table().insert(&0, &self.last)?;
        Ok(self.last)
    }
}

pub(crate) fn add_server(builder: Builder, is_durable: bool) -> Builder {
    builder.reachable_server_kind(ROLE, move |_| Tickets { is_durable, last: 0 }).role(RoleSpec::new(ROLE))
}

/// Draws tickets until the process ends, and appends each acknowledged number to a file.
pub(crate) fn draw_for_ever(cluster: &Cluster, path: &Path) -> Result<(), RoleError> {
    for _ in 0..CALLERS {
        let mut file = std::fs::File::options().create(true).append(true).open(path)?;
        let tickets = cluster.role::<Tickets>(ROLE);
        tokio::spawn(async move {
            while let Ok(number) = tickets.call(()).await
                && file.write_all(format!("{number}\n").as_bytes()).is_ok()
            {}
        });
    }
    Ok(())
}
