//! The application with one topic, or what another side has in its place.

use anyhow::{Context, Result};
use unisono::topic::{Subscription, Topic};
use unisono_benches::{Key, Value};

use super::{Commands, answer, stream, unknown};
use crate::TIMEOUT;
#[cfg(feature = "ractor")]
use crate::sides::ractor::{self, RemoteActors};
use crate::sides::{Reader, Side, Step, Writer, nats, unisono as node, valkey};

impl Writer for Topic<Value> {
    async fn write(&mut self, _: Key, value: Value) -> Result<()> {
        Ok(self.publish_within(&value, TIMEOUT).await.map(drop)?)
    }
}

impl Reader for Subscription<Value> {
    async fn next(&mut self) -> Result<Value> {
        Ok(Subscription::next(self).await.context("the node has ended")??)
    }
}

pub async fn serve(side: Side, commands: Commands) -> Result<()> {
    match side {
        Side::Valkey => serve_client(commands, valkey::Pipeline::connect, valkey::Subscriber::connect).await,
        Side::Nats => serve_client(commands, nats::Publisher::connect, nats::Subscriber::connect).await,
        #[cfg(feature = "ractor")]
        Side::Ractor => serve_ractor(commands).await,
        _ => serve_unisono(commands).await,
    }
}

async fn serve_unisono(mut commands: Commands) -> Result<()> {
    let cluster = commands.start_node(|builder, _| builder).await?;
    let mut topic = cluster.topic::<Value>("t")?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => node::converge(&cluster, count).await.map(|()| vec![])?,
            ("receive", &[count]) => {
                let messages = topic.subscribe()?;
                messages.ready(TIMEOUT).await?;
                stream::receive(messages, count).await?
            }
            _ => publish(&mut topic, &word, &numbers).await?,
        })?;
    }
}

async fn serve_client<W: Writer, R: Reader, ToWriter: Step<W>, ToReader: Step<R>>(
    mut commands: Commands,
    connect_publisher: fn(u16) -> ToWriter,
    connect_subscriber: fn(u16) -> ToReader,
) -> Result<()> {
    let port = *commands.start().await?.first().context("no server")?;
    let mut publisher = connect_publisher(port).await?;
    answer(&[port.into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", _) => vec![],
            ("receive", &[count]) => stream::receive(connect_subscriber(port).await?, count).await?,
            _ => publish(&mut publisher, &word, &numbers).await?,
        })?;
    }
}

/// All nodes connect to the first, which publishes.
#[cfg(feature = "ractor")]
async fn serve_ractor(mut commands: Commands) -> Result<()> {
    let peers = commands.start().await?;
    let (port, messages) = ractor::start(&peers).await?;
    let mut messages = Some(messages);
    let mut subscribers = RemoteActors::default();
    answer(&[port.into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => {
                subscribers =
                    RemoteActors::find(if peers.is_empty() { usize::try_from(count)? - 1 } else { 1 }).await?;
                vec![]
            }
            ("receive", &[count]) => stream::receive(messages.take().context("a second reader")?, count).await?,
            _ => publish(&mut subscribers, &word, &numbers).await?,
        })?;
    }
}

async fn publish(writer: &mut impl Writer, word: &str, numbers: &[u64]) -> Result<Vec<u64>> {
    match (word, numbers) {
        ("send", &[count, pause_micros]) => stream::send_paced(writer, count, pause_micros).await,
        ("flood", &[count]) => stream::flood(writer, 0..count, 1).await,
        _ => Err(unknown(word)),
    }
}
