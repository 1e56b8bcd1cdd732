//! Nodes of `ractor_cluster`. They find each other's actors by a process group, which also serves as the topic.
//!
//! Each process has one actor. A call has a timeout of 5 s, as ours has. A publisher casts to each member of the group,
//! which passes the message to a channel.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, pg};
use ractor_cluster::{NodeServer, RactorClusterMessage};
use tokio::sync::mpsc;
use unisono_benches::{Bytes, Key, Value};

use super::{LOOPBACK, Writer};
use crate::TIMEOUT;

const GROUP: &str = "versus";

#[derive(RactorClusterMessage)]
pub enum Request {
    #[rpc]
    Echo(u64, RpcReplyPort<u64>),
    Deliver(Vec<u8>),
}

/// Answers calls, and passes the messages of the topic on to the application.
struct Member;

impl Actor for Member {
    type Msg = Request;
    type State = mpsc::UnboundedSender<Value>;
    type Arguments = Self::State;

    async fn pre_start(
        &self,
        myself: ActorRef<Request>,
        state: Self::State,
    ) -> Result<Self::State, ActorProcessingErr> {
        pg::join(GROUP.to_owned(), vec![myself.get_cell()]);
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        request: Request,
        messages: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match request {
            Request::Echo(number, caller) => caller.send(number)?,
            Request::Deliver(bytes) => messages.send(Bytes(bytes[..].try_into()?))?,
        }
        Ok(())
    }
}

/// Starts the node of this process with one actor, and connects it to `peers`. Returns its port, and its messages.
pub async fn start(peers: &[u16]) -> Result<(u16, mpsc::UnboundedReceiver<Value>)> {
    let (sender, messages) = mpsc::unbounded_channel();
    Actor::spawn(None, Member, sender).await?;
    let port = TcpListener::bind((LOOPBACK, 0))?.local_addr()?.port();
    let server = NodeServer::new(port, "cookie".into(), format!("node-{port}"), "localhost".into(), None, None);
    let (server, _) = Actor::spawn(None, server.with_listen_addr(LOOPBACK.into()), ()).await?;
    for peer in peers {
        ractor_cluster::client_connect(&server, (LOOPBACK, *peer)).await.map_err(|error| anyhow!("{error}"))?;
    }
    Ok((port, messages))
}

/// The actors of the connected nodes.
#[derive(Clone, Default)]
pub struct RemoteActors(std::sync::Arc<[ActorRef<Request>]>);

impl RemoteActors {
    /// Waits until there are `count` of them.
    pub async fn find(count: usize) -> Result<Self> {
        let began = Instant::now();
        loop {
            let mut members = pg::get_members(&GROUP.to_owned());
            members.retain(|member| !member.get_id().is_local());
            if members.len() >= count {
                return Ok(Self(members.into_iter().map(ActorRef::from).collect()));
            }
            ensure!(began.elapsed() < TIMEOUT, "the other nodes have not connected");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Calls the first one, with the timeout that a call of unisono has.
    pub async fn call(&self, number: u64) -> Result<u64> {
        let actor = self.0.first().context("no actor")?;
        ractor::call_t!(actor, Request::Echo, 5_000, number).map_err(|error| anyhow!("{error}"))
    }
}

impl Writer for RemoteActors {
    async fn write(&mut self, _: Key, value: Value) -> Result<()> {
        for actor in self.0.iter() {
            actor.cast(Request::Deliver(value.0.to_vec())).map_err(|error| anyhow!("{error}"))?;
        }
        // The actors that send it run on this thread, once this task gives way.
        tokio::task::consume_budget().await;
        Ok(())
    }
}
