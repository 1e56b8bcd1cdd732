//! The application with entities, and a role on the first node to compare them with.

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::{Builder, Cluster, RoleContext, RoleSpec, Status};

use super::{Commands, answer, unknown};
use crate::sides::unisono as node;
use crate::{TIMEOUT, median, now};

pub const CALLERS: usize = 64;

/// The answer is the id of the process.
pub struct Locate;

impl RoleProtocol for Locate {
    type Call = ();
    type Reply = u64;
    type Cast = ();
}

async fn role(context: RoleContext) -> RoleResult {
    let (mut mailbox, process) = (context.mailbox::<Locate>(), std::process::id().into());
    while let Some(Message::Call((), responder)) = mailbox.next().await {
        responder.reply(process);
    }
    Ok(())
}

async fn entity(context: EntityContext<u64>) -> RoleResult {
    let (mut mailbox, process) = (context.mailbox::<Locate>(), std::process::id().into());
    while let Some(Message::Call((), responder)) = mailbox.next().await {
        responder.reply(process);
    }
    Ok(())
}

pub fn configure(builder: Builder, is_first: bool) -> Builder {
    let builder = builder.entity_kind(EntitySpec::new("entity").max_active(1_000_000).idle(10 * TIMEOUT), entity);
    if is_first { builder.role_kind("role", role).role(RoleSpec::new("role")) } else { builder }
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let cluster = commands.start_node(configure).await?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => converge(&cluster, count.try_into()?).await.map(|()| vec![])?,
            ("find", &[process]) => find(&cluster, process).await?,
            ("compare-calls", &[process, count]) => compare_calls(&cluster, process, count).await?,
            ("activate", &[count]) => activate(&cluster, count).await.map(|()| vec![])?,
            ("call-again", &[killed, ref keys @ ..]) => vec![call_again(&cluster, killed, keys).await?],
            ("sent-bytes", []) => vec![node::sent_bytes(&cluster).await?],
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Waits until all are members, and this node has its part of the shards.
pub async fn converge(cluster: &Cluster, count: usize) -> Result<()> {
    let is_balanced = |status: &Status| {
        let hosts = status.roles.iter().flat_map(|role| role.running());
        let own = hosts.filter(|host| host.replica == status.replica).count();
        status.members.len() == count && own.abs_diff(status.roles.len() / count) <= 1
    };
    cluster.wait_until(is_balanced, TIMEOUT).await?;
    Ok(cluster.wait_converged(TIMEOUT).await?)
}

/// Those of 1,000 keys whose entities are on this process.
pub async fn find(cluster: &Cluster, process: u64) -> Result<Vec<u64>> {
    let mut found = Vec::new();
    for key in 0..1_000 {
        if cluster.entity::<Locate>("entity", &key)?.call(()).await? == process {
            found.push(key);
        }
    }
    ensure!(!found.is_empty(), "process {process} has no entity");
    Ok(found)
}

/// Calls an entity and the role on that process in turn. Returns the median time of each.
async fn compare_calls(cluster: &Cluster, process: u64, count: u64) -> Result<Vec<u64>> {
    let entity = cluster.entity::<Locate>("entity", &find(cluster, process).await?[0])?;
    let (role, mut times) = (cluster.role::<Locate>("role"), [vec![], vec![]]);
    for _ in 0..count {
        for (turn, times) in times.iter_mut().enumerate() {
            let began = now();
            let host = if turn == 0 { entity.call(()).await? } else { role.call(()).await? };
            times.push(now() - began);
            ensure!(host == process, "process {host} has answered");
        }
    }
    times.into_iter().map(|times| median(times).context("no call")).collect()
}

async fn activate(cluster: &Cluster, count: u64) -> Result<()> {
    let call_part = |first: u64| {
        let cluster = cluster.clone();
        async move {
            for key in (first..count).step_by(CALLERS) {
                cluster.entity::<Locate>("entity", &key)?.call(()).await?;
            }
            Ok(())
        }
    };
    (0..).take(CALLERS).map(call_part).collect::<JoinSet<_>>().join_all().await.into_iter().collect()
}

/// Returns when another process has answered for each key. A call to a dying node may fail.
async fn call_again(cluster: &Cluster, killed: u64, keys: &[u64]) -> Result<u64> {
    let mut calls = JoinSet::new();
    for key in keys {
        let entity = cluster.entity::<Locate>("entity", key)?;
        calls.spawn(async move { while !entity.call(()).await.is_ok_and(|host| host != killed) {} });
    }
    calls.join_all().await;
    Ok(now())
}
