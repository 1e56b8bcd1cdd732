//! Clients of NATS, without JetStream. A call is a request to a second client, which answers it.

use std::io::Write;

use anyhow::{Context, Result};
use unisono_benches::{Bytes, Key, Value};

use super::connection::{BATCH_BYTES, take_line};
use super::multiplexer::{Codec, Multiplexer};
use super::{Connection, Reader, Writer};

const TOPIC: &str = "t";
const CALLS: &str = "echo";
const REPLIES: &str = "r";

const ECHO: Codec = Codec {
    put_call: |output, number| put_message(output, b"PUB echo r 8\r\n", &number.to_le_bytes()),
    take_reply: |rest| Some(take_message(rest)?.try_into().ok().map(u64::from_le_bytes)),
};

fn put_message(output: &mut Vec<u8>, header: &[u8], payload: &[u8]) {
    output.extend_from_slice(header);
    output.extend_from_slice(payload);
    output.extend_from_slice(b"\r\n");
}

/// Returns the payload. It skips the pings of the server, which closes a connection only minutes later for that.
fn take_message<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    loop {
        let line = take_line(rest)?;
        if line.starts_with(b"MSG ") {
            let length = line.rsplit(|byte| *byte == b' ').next()?;
            let length: usize = str::from_utf8(length).ok()?.parse().ok()?;
            return Some(&rest.split_off(..length + 2)?[..length]);
        }
    }
}

/// Waits until the server has handled all that was sent before.
async fn round_trip(connection: &mut Connection) -> Result<()> {
    connection.send(b"PING\r\n").await?;
    while !connection.inbox.take(|rest| Some(take_line(rest)? == b"PONG")).await? {}
    Ok(())
}

async fn connect(port: u16, subscription: Option<&str>) -> Result<Connection> {
    let mut connection = Connection::open(port).await?;
    connection.send(b"CONNECT {\"verbose\":false}\r\n").await?;
    if let Some(subject) = subscription {
        connection.send(format!("SUB {subject} 1\r\n").as_bytes()).await?;
    }
    round_trip(&mut connection).await?;
    Ok(connection)
}

pub async fn caller(port: u16) -> Result<Multiplexer> {
    Ok(Multiplexer::new(connect(port, Some(REPLIES)).await?, ECHO))
}

/// Answers the calls of [`caller`] from now on, all that have arrived in one write.
pub async fn serve_echo(port: u16) -> Result<()> {
    let mut connection = connect(port, Some(CALLS)).await?;
    tokio::spawn(async move {
        let mut output = Vec::new();
        while connection.inbox.try_fill().await? {
            while let Some(number) = connection.inbox.try_take(ECHO.take_reply).flatten() {
                put_message(&mut output, b"PUB r 8\r\n", &number.to_le_bytes());
            }
            connection.send(&output).await?;
            output.clear();
        }
        anyhow::Ok(())
    });
    Ok(())
}

pub struct Publisher {
    connection: Connection,
    header: Vec<u8>,
    buffer: Vec<u8>,
}

impl Publisher {
    pub async fn connect(port: u16) -> Result<Self> {
        let mut header = Vec::new();
        write!(header, "PUB {TOPIC} {}\r\n", size_of::<Value>())?;
        Ok(Self { connection: connect(port, None).await?, header, buffer: Vec::new() })
    }

    async fn send_from(&mut self, bytes: usize) -> Result<()> {
        if self.buffer.len() >= bytes {
            self.connection.send(&self.buffer).await?;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl Writer for Publisher {
    async fn write(&mut self, _: Key, value: Value) -> Result<()> {
        put_message(&mut self.buffer, &self.header, &value.0);
        self.send_from(0).await
    }

    async fn write_buffered(&mut self, _: Key, value: Value) -> Result<()> {
        put_message(&mut self.buffer, &self.header, &value.0);
        self.send_from(BATCH_BYTES).await
    }

    async fn flush(&mut self) -> Result<()> {
        self.send_from(0).await?;
        round_trip(&mut self.connection).await
    }
}

pub struct Subscriber(Connection);

impl Subscriber {
    pub async fn connect(port: u16) -> Result<Self> {
        Ok(Self(connect(port, Some(TOPIC)).await?))
    }
}

impl Reader for Subscriber {
    async fn next(&mut self) -> Result<Value> {
        self.0.inbox.take(|rest| Some(take_message(rest)?.try_into().ok().map(Bytes))).await?.context("not a value")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_taken_only_when_it_is_complete() {
        let bytes = b"PING\r\nMSG echo 1 r 10\r\ntwo\r\nlines\r\n";
        assert!((0..bytes.len()).all(|end| take_message(&mut &bytes[..end]).is_none()));
        assert_eq!(take_message(&mut &bytes[..]), Some(&b"two\r\nlines"[..]));
    }
}
