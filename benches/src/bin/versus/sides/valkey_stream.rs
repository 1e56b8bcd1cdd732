//! A job queue in a stream of Valkey, with a consumer group. Each change waits for one replica.

use anyhow::{Context, Result, ensure};

use super::connection::Connection;
use super::resp::{Item, put_command, take_item};

const STREAM: &[u8] = b"jobs";
const GROUP: &[u8] = b"workers";

pub struct JobStream {
    connection: Connection,
    commands: Vec<u8>,
}

impl JobStream {
    pub async fn connect(port: u16) -> Result<Self> {
        Ok(Self { connection: Connection::open(port).await?, commands: Vec::new() })
    }

    pub async fn create_group(&mut self) -> Result<()> {
        self.change(&[&[b"XGROUP", b"CREATE", STREAM, GROUP, b"$", b"MKSTREAM"]]).await
    }

    pub async fn enqueue(&mut self) -> Result<()> {
        self.change(&[&[b"XADD", STREAM, b"*", b"job", b""]]).await
    }

    /// Takes one job, and removes it.
    pub async fn run_one(&mut self, consumer: &[u8]) -> Result<()> {
        self.commands.clear();
        let read: [&[u8]; 11] =
            [b"XREADGROUP", b"GROUP", GROUP, consumer, b"COUNT", b"1", b"BLOCK", b"0", b"STREAMS", STREAM, b">"];
        put_command(&mut self.commands, &read);
        self.connection.send(&self.commands).await?;
        let id = self.connection.inbox.take(take_entry_id).await?.context("no entry")?;
        self.change(&[&[b"XACK", STREAM, GROUP, &id], &[b"XDEL", STREAM, &id]]).await
    }

    async fn change(&mut self, commands: &[&[&[u8]]]) -> Result<()> {
        self.commands.clear();
        for command in commands {
            put_command(&mut self.commands, command);
        }
        put_command(&mut self.commands, &[b"WAIT", b"1", b"0"]);
        self.connection.send(&self.commands).await?;
        let is_replicated = |rest: &mut &[u8]| {
            let mut has_failed = false;
            for _ in commands {
                has_failed |= matches!(take_item(rest)?, Item::Error(_));
            }
            Some(matches!(take_item(rest)?, Item::Integer(1..)) && !has_failed)
        };
        ensure!(self.connection.inbox.take(is_replicated).await?, "a command has failed, or no replica has it");
        Ok(())
    }
}

/// The answer has one stream with one entry of one field. Of its nine items, the sixth is the id.
fn take_entry_id(rest: &mut &[u8]) -> Option<Option<Vec<u8>>> {
    let mut id = None;
    for place in 1..=9 {
        if let (6, Item::Text(text)) = (place, take_item(rest)?) {
            id = Some(text.to_vec());
        }
    }
    Some(id)
}
