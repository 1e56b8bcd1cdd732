//! The application with one topic, or one channel of Valkey.

use anyhow::{Context, Result};
use unisono::topic::{Subscription, Topic};
use unisono_benches::{Key, Value};

use super::{Commands, answer, stream, unknown};
use crate::TIMEOUT;
use crate::sides::valkey::{Pipeline, Subscriber};
use crate::sides::{Reader, Side, Writer, unisono as node};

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
    if side == Side::Valkey { serve_valkey(commands).await } else { serve_unisono(commands).await }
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

async fn serve_valkey(mut commands: Commands) -> Result<()> {
    let port = *commands.start().await?.first().context("no server")?;
    let mut publisher = Pipeline::connect(port).await?;
    answer(&[port.into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", _) => vec![],
            ("receive", &[count]) => stream::receive(Subscriber::connect(port).await?, count).await?,
            _ => publish(&mut publisher, &word, &numbers).await?,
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
