//! The application with a singleton server that counts the calls of each key. The first node hosts it.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::task::JoinSet;
use unisono::role::RoleRef;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::{Builder, DistrServer, Lww, RoleSpec};

use super::calls::{Caller, call_in_turn};
use super::entities::CALLERS;
use super::{Commands, answer, unknown};
use crate::{TIMEOUT, now};

/// The second replies before a copy exists.
const ROLES: [&str; 2] = ["counts", "early-counts"];

struct Counts(ServerConfig);

impl DistrServer for Counts {
    type Call = u64;
    type Reply = u64;
    type Cast = ();
    type Key = u64;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        self.0.clone()
    }

    async fn handle_call(&mut self, key: u64, context: &ServerContext<Self>) -> ServerResult<u64> {
        Ok(context.table().update(&key, |count| Some(count.unwrap_or(0) + 1))?.unwrap_or(0))
    }
}

impl Caller for RoleRef<Counts> {
    async fn echo(&self, number: u64) -> Result<u64> {
        Ok(self.call(0).await.map(|_| number)?)
    }
}

fn add_servers(mut builder: Builder, is_durable: bool) -> Builder {
    let configs = [ServerConfig::new(ROLES[0]), ServerConfig::new(ROLES[1]).reply_before_copy()];
    for (role, config) in ROLES.into_iter().zip(configs) {
        let config = if is_durable { config.durable() } else { config };
        builder = builder.reachable_server_kind(role, move |_| Counts(config.clone())).role(RoleSpec::new(role));
    }
    builder
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let is_durable = commands.has_data_dir;
    let configure = |builder, is_first| if is_first { add_servers(builder, is_durable) } else { builder };
    let cluster = commands.start_node(configure).await?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => {
                cluster.wait_until(|status| status.members.len() as u64 == count, TIMEOUT).await?;
                cluster.wait_converged(TIMEOUT).await.map(|()| vec![])?
            }
            ("compare-calls", &[count]) => {
                let mut times = Vec::new();
                for role in ROLES {
                    times.push(call_in_turn(cluster.role::<Counts>(role), count, Duration::ZERO).await?);
                }
                times
            }
            ("call-at-once", &[keys, each]) => vec![call_at_once(&cluster.role(ROLES[0]), keys, each).await?],
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Each caller makes `each` calls. Returns the time of all.
async fn call_at_once(server: &RoleRef<Counts>, keys: u64, each: u64) -> Result<u64> {
    let began = now();
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS as u64 {
        let server = server.clone();
        callers.spawn(async move {
            let mut last = 0;
            for _ in 0..each {
                let count = server.call(caller % keys).await?;
                ensure!(count > std::mem::replace(&mut last, count), "a call was not counted");
            }
            Ok(())
        });
    }
    callers.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(now() - began)
}
