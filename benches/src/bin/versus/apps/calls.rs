//! The application that calls and answers. The first node answers each number with the same number.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::stream::{FuturesUnordered, TryStreamExt};
use tokio::task::JoinSet;
use unisono::role::{Message, RoleProtocol, RoleRef, RoleResult};
use unisono::{RoleContext, RoleSpec};

use super::{Commands, answer, unknown};
use crate::sides::multiplexer::Multiplexer;
#[cfg(feature = "ractor")]
use crate::sides::ractor::{self, RemoteActors};
use crate::sides::{Side, Step, floor, nats, unisono as node, valkey};
use crate::{median, now};

pub struct Echo;

impl RoleProtocol for Echo {
    type Call = u64;
    type Reply = u64;
    type Cast = ();
}

pub async fn echo(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call(number, responder) = message {
            responder.reply(number);
        }
    }
    Ok(())
}

pub trait Caller: Clone + Send + Sync + 'static {
    fn echo(&self, number: u64) -> impl Step<u64>;
}

impl Caller for RoleRef<Echo> {
    async fn echo(&self, number: u64) -> Result<u64> {
        Ok(self.call(number).await?)
    }
}

impl Caller for Multiplexer {
    async fn echo(&self, number: u64) -> Result<u64> {
        self.call(number).await
    }
}

#[cfg(feature = "ractor")]
impl Caller for RemoteActors {
    async fn echo(&self, number: u64) -> Result<u64> {
        self.call(number).await
    }
}

pub async fn serve(side: Side, mut commands: Commands) -> Result<()> {
    let ports = commands.start().await?;
    match (side, &ports[..]) {
        (Side::Floor, []) => {
            answer(&[floor::serve_echo().await?.into()])?;
            execute(None::<Multiplexer>, commands).await
        }
        (Side::Floor | Side::Valkey, &[port]) => {
            let codec = if side == Side::Floor { floor::ECHO } else { valkey::ECHO };
            let caller = Multiplexer::connect(port, codec).await?;
            answer(&[port.into()])?;
            execute(Some(caller), commands).await
        }
        (Side::Nats, &[port]) => {
            nats::serve_echo(port).await?;
            answer(&[port.into()])?;
            execute(None::<Multiplexer>, commands).await
        }
        // The caller gets the port twice.
        (Side::Nats, &[port, _]) => {
            let caller = nats::caller(port).await?;
            answer(&[port.into()])?;
            execute(Some(caller), commands).await
        }
        #[cfg(feature = "ractor")]
        (Side::Ractor, peers) => {
            let (port, _messages) = ractor::start(peers).await?;
            let caller = RemoteActors::find(peers.len()).await?;
            answer(&[port.into()])?;
            execute(Some(caller), commands).await
        }
        _ => {
            let mut builder = node::builder(side, &ports)?;
            if ports.is_empty() {
                builder = builder.role_kind("echo", echo).role(RoleSpec::new("echo"));
            }
            let cluster = node::start(builder).await?;
            cluster.wait_converged(crate::TIMEOUT).await?;
            answer(&[cluster.address().port().into()])?;
            execute(Some(cluster.role::<Echo>("echo")), commands).await
        }
    }
}

async fn execute(caller: Option<impl Caller>, mut commands: Commands) -> Result<()> {
    loop {
        let (word, numbers) = commands.next().await?;
        let caller = caller.clone().context("this node only answers")?;
        let result = match (word.as_str(), &numbers[..]) {
            ("call", &[count, pause_millis]) => {
                call_in_turn(caller, count, Duration::from_millis(pause_millis)).await?
            }
            ("call-at-once", &[tasks, each]) => call_at_once(caller, tasks, each).await?,
            ("call-in-batches", &[size, count]) => call_in_batches(caller, size, count).await?,
            _ => return Err(unknown(&word)),
        };
        answer(&[result])?;
    }
}

async fn call(caller: &impl Caller, number: u64) -> Result<()> {
    let reply = caller.echo(number).await?;
    ensure!(reply == number, "the reply to {number} is {reply}");
    Ok(())
}

/// Returns the median time of a call.
pub async fn call_in_turn(caller: impl Caller, count: u64, pause: Duration) -> Result<u64> {
    let mut times = Vec::with_capacity(count.try_into()?);
    for number in 0..count {
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        let began = now();
        call(&caller, number).await?;
        times.push(now() - began);
    }
    median(times).context("no call")
}

/// Returns the time until all tasks have made their calls.
pub async fn call_at_once(caller: impl Caller, tasks: u64, each: u64) -> Result<u64> {
    let (began, mut callers) = (now(), JoinSet::new());
    for task in 0..tasks {
        let caller = caller.clone();
        callers.spawn(async move {
            for number in task * each..(task + 1) * each {
                call(&caller, number).await?;
            }
            Ok(())
        });
    }
    callers.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(now() - began)
}

/// One task begins all calls of a batch, and then awaits their replies. Returns the time of all batches.
async fn call_in_batches(caller: impl Caller, size: u64, count: u64) -> Result<u64> {
    let began = now();
    for batch in 0..count {
        let numbers = batch * size..(batch + 1) * size;
        let calls: FuturesUnordered<_> = numbers.map(|number| call(&caller, number)).collect();
        // Its budget would make the task give way in the middle of the batch.
        tokio::task::unconstrained(calls.try_collect::<()>()).await?;
    }
    Ok(now() - began)
}
