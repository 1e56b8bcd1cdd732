//! A TCP connection on loopback with a buffer of what it has received.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

pub const LOOPBACK: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// How much is read at once, and how much a buffered writer collects.
pub const BATCH_BYTES: usize = 1 << 16;

pub struct Connection {
    pub inbox: Inbox,
    pub output: OwnedWriteHalf,
}

impl Connection {
    pub fn new(stream: TcpStream) -> Result<Self> {
        stream.set_nodelay(true)?;
        let (input, output) = stream.into_split();
        Ok(Self { inbox: Inbox { input, bytes: BytesMut::new() }, output })
    }

    pub async fn open(port: u16) -> Result<Self> {
        Self::new(TcpStream::connect((LOOPBACK, port)).await?)
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        Ok(self.output.write_all(bytes).await?)
    }
}

pub struct Inbox {
    input: OwnedReadHalf,
    pub bytes: BytesMut,
}

impl Inbox {
    /// Appends to `bytes`. Returns `false` at the end of the stream. Cancel safe.
    pub async fn try_fill(&mut self) -> Result<bool> {
        self.bytes.reserve(BATCH_BYTES);
        Ok(self.input.read_buf(&mut self.bytes).await? > 0)
    }

    /// Like [`Self::try_fill`], but the end of the stream is an error.
    pub async fn fill(&mut self) -> Result<()> {
        ensure!(self.try_fill().await?, "the connection is closed");
        Ok(())
    }

    /// Takes one message if it is complete. `parse` advances its argument, and returns `None` if bytes are missing.
    pub fn try_take<T>(&mut self, parse: impl FnOnce(&mut &[u8]) -> Option<T>) -> Option<T> {
        let mut rest = &self.bytes[..];
        let message = parse(&mut rest)?;
        let taken = self.bytes.len() - rest.len();
        self.bytes.advance(taken);
        Some(message)
    }

    /// Waits until [`Self::try_take`] has a message.
    pub async fn take<T>(&mut self, mut parse: impl FnMut(&mut &[u8]) -> Option<T>) -> Result<T> {
        loop {
            if let Some(message) = self.try_take(&mut parse) {
                return Ok(message);
            }
            self.fill().await?;
        }
    }
}

/// Takes a line that ends with CR and LF, and returns it without them.
pub fn take_line<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.iter().position(|byte| *byte == b'\n')?;
    Some(rest.split_off(..=length)?.trim_ascii_end())
}
