//! A client of Valkey or Redis. A single write is `SET` and `PUBLISH`; a copy of the rows is a replica of the server.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::watch;
use unisono_benches::{Bytes, Key, Value};

use super::connection::{BATCH_BYTES, Inbox};
use super::multiplexer::Codec;
use super::resp::{Item, put_command, take_item};
use super::{Connection, Reader, Replica, Side, Writer};

const CHANNEL: &[u8] = b"t";

pub const ECHO: Codec = Codec {
    put_call: |output, number| put_command(output, &[b"ECHO", &number.to_le_bytes()]),
    take_reply: |rest| Some(take_item(rest)?.to_array().map(u64::from_le_bytes)),
};

async fn send(connection: &mut Connection, words: &[&[u8]]) -> Result<()> {
    let mut command = Vec::new();
    put_command(&mut command, words);
    connection.send(&command).await
}

/// Sends commands without a wait for their replies. As a [`Writer`], it publishes.
pub struct Pipeline {
    output: OwnedWriteHalf,
    buffer: Vec<u8>,
    sent: u64,
    /// The number of replies. It closes at the first error.
    replied: watch::Receiver<u64>,
}

impl Pipeline {
    pub async fn connect(port: u16) -> Result<Self> {
        let (Connection { inbox, output }, (count, replied)) = (Connection::open(port).await?, watch::channel(0));
        tokio::spawn(count_replies(inbox, count));
        Ok(Self { output, buffer: Vec::new(), sent: 0, replied })
    }

    /// Sets a key, and waits for the reply.
    pub async fn set(&mut self, key: Key, value: Value) -> Result<()> {
        self.push(&[b"SET", &key.0, &value.0]);
        self.flush().await
    }

    fn push(&mut self, words: &[&[u8]]) {
        put_command(&mut self.buffer, words);
        self.sent += 1;
    }

    async fn send_from(&mut self, bytes: usize) -> Result<()> {
        if self.buffer.len() >= bytes {
            self.output.write_all(&self.buffer).await?;
            self.buffer.clear();
        }
        Ok(())
    }
}

async fn count_replies(mut inbox: Inbox, replied: watch::Sender<u64>) -> Result<()> {
    let mut count = 0;
    while inbox.try_fill().await? {
        while let Some(is_error) = inbox.try_take(|rest| Some(matches!(take_item(rest)?, Item::Error(_)))) {
            ensure!(!is_error);
            count += 1;
        }
        replied.send(count)?;
    }
    Ok(())
}

impl Writer for Pipeline {
    async fn write(&mut self, _: Key, value: Value) -> Result<()> {
        self.push(&[b"PUBLISH", CHANNEL, &value.0]);
        self.send_from(0).await
    }

    async fn write_buffered(&mut self, _: Key, value: Value) -> Result<()> {
        self.push(&[b"PUBLISH", CHANNEL, &value.0]);
        self.send_from(BATCH_BYTES).await
    }

    async fn flush(&mut self) -> Result<()> {
        self.send_from(0).await?;
        let sent = self.sent;
        self.replied.wait_for(|replied| *replied == sent).await.map(drop).context("the server has refused a command")
    }
}

/// A client whose increments wait for one replica.
pub struct ReplicatedCounter {
    connection: Connection,
    commands: Vec<u8>,
}

impl ReplicatedCounter {
    pub async fn add_replica(primary: u16, replica: u16) -> Result<()> {
        let mut commands = Pipeline::connect(replica).await?;
        commands.push(&[b"REPLICAOF", b"127.0.0.1", primary.to_string().as_bytes()]);
        commands.flush().await
    }

    pub async fn connect(port: u16) -> Result<Self> {
        Ok(Self { connection: Connection::open(port).await?, commands: Vec::new() })
    }

    pub async fn increment(&mut self, key: u64) -> Result<()> {
        self.commands.clear();
        put_command(&mut self.commands, &[b"INCR", &key.to_le_bytes()]);
        put_command(&mut self.commands, &[b"WAIT", b"1", b"0"]);
        self.connection.send(&self.commands).await?;
        let is_replicated = |rest: &mut &[u8]| {
            take_item(rest)?;
            Some(matches!(take_item(rest)?, Item::Integer(1..)))
        };
        ensure!(self.connection.inbox.take(is_replicated).await?, "no replica has the write");
        Ok(())
    }
}

pub struct Subscriber(Connection);

impl Subscriber {
    pub async fn connect(port: u16) -> Result<Self> {
        let mut connection = Connection::open(port).await?;
        send(&mut connection, &[b"SUBSCRIBE", CHANNEL]).await?;
        ensure!(connection.inbox.take(|rest| Some(take_push(rest)? == Item::Integer(1))).await?, "not subscribed");
        Ok(Self(connection))
    }
}

/// Takes an array of a kind, a channel and a content. Returns the content.
fn take_push<'a>(rest: &mut &'a [u8]) -> Option<Item<'a>> {
    (0..3).try_for_each(|_| take_item(rest).map(drop))?;
    take_item(rest)
}

impl Reader for Subscriber {
    async fn next(&mut self) -> Result<Value> {
        self.0.inbox.take(|rest| Some(take_push(rest)?.to_array().map(Bytes))).await?.context("not a message")
    }
}

pub struct Valkey {
    port: u16,
    writes: Pipeline,
    reads: Connection,
}

impl Valkey {
    /// As [`Writer::write_buffered`], for a key that expires.
    pub async fn write_expiring(&mut self, key: Key, value: Value, ttl: Duration) -> Result<()> {
        self.writes.push(&[b"SET", &key.0, &value.0, b"PX", ttl.as_millis().to_string().as_bytes()]);
        self.writes.send_from(BATCH_BYTES).await
    }
}

impl Writer for Valkey {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        self.writes.push(&[b"SET", &key.0, &value.0]);
        self.writes.write(key, value).await
    }

    async fn write_buffered(&mut self, key: Key, value: Value) -> Result<()> {
        self.writes.push(&[b"SET", &key.0, &value.0]);
        self.writes.send_from(BATCH_BYTES).await
    }

    async fn flush(&mut self) -> Result<()> {
        self.writes.flush().await
    }
}

impl Replica for Valkey {
    async fn start(_: Side, ports: &[u16]) -> Result<Self> {
        let port = *ports.first().context("no server")?;
        let (mut writes, reads) = (Pipeline::connect(port).await?, Connection::open(port).await?);
        if let Some(primary) = ports.get(1) {
            writes.push(&[b"REPLICAOF", b"127.0.0.1", primary.to_string().as_bytes()]);
            writes.flush().await?;
        }
        Ok(Self { port, writes, reads })
    }

    fn port(&self) -> u16 {
        self.port
    }

    async fn watch(&self) -> Result<impl Reader> {
        Subscriber::connect(self.port).await
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Value>>> {
        let words: Vec<&[u8]> = [&b"MGET"[..]].into_iter().chain(keys.iter().map(|key| &key.0[..])).collect();
        send(&mut self.reads, &words).await?;
        let take_values = |rest: &mut &[u8]| match take_item(rest)? {
            Item::Array(count) => (0..count).map(|_| Some(take_item(rest)?.to_array().map(Bytes))).collect(),
            // A replica refuses reads while it loads.
            _ => Some(vec![None; keys.len()]),
        };
        self.reads.inbox.take(take_values).await
    }

    /// To its replicas, without the headers of TCP.
    async fn sent_bytes(&self) -> Result<u64> {
        let mut connection = Connection::open(self.port).await?;
        send(&mut connection, &[b"INFO", b"stats"]).await?;
        let take_text = |rest: &mut &[u8]| match take_item(rest)? {
            Item::Text(text) => Some(String::from_utf8_lossy(text).into_owned()),
            _ => Some(String::new()),
        };
        let text = connection.inbox.take(take_text).await?;
        let count = text.lines().find_map(|line| line.strip_prefix("total_net_repl_output_bytes:"));
        Ok(count.context("the server does not count these bytes")?.parse()?)
    }

    async fn count_rows(&mut self) -> Result<usize> {
        send(&mut self.reads, &[b"DBSIZE"]).await?;
        let take_count = |rest: &mut &[u8]| Some(if let Item::Integer(count) = take_item(rest)? { count } else { 0 });
        Ok(self.reads.inbox.take(take_count).await?.try_into()?)
    }
}
