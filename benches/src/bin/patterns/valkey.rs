//! Valkey or Redis on loopback, and the two commands of its protocol that the comparison needs.

use std::net::{Ipv4Addr, TcpListener};
use std::process::{Command, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use unisono_benches::{Bytes, Value};

use crate::process::{KillOnDrop, Result};

pub struct Server {
    pub port: u16,
    _process: KillOnDrop,
}

impl Server {
    /// `None` if neither is installed.
    pub fn start() -> Result<Option<Self>> {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        let start = |program| {
            let mut command = Command::new(program);
            command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]);
            command.args(["--client-output-buffer-limit", "pubsub 0 0 0"]).stdout(Stdio::null()).spawn().ok()
        };
        let Some(process) = ["valkey-server", "redis-server"].into_iter().find_map(start) else { return Ok(None) };
        let mut process = KillOnDrop(process);
        while std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            if let Some(status) = process.0.try_wait()? {
                return Err(format!("the server has ended: {status}").into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Some(Self { port, _process: process }))
    }
}

async fn connect(port: u16) -> Result<TcpStream> {
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Pipelines its commands: it never waits for an answer.
pub struct Publisher(BufWriter<OwnedWriteHalf>);

impl Publisher {
    pub async fn connect(port: u16) -> Result<Self> {
        let (mut answers, commands) = connect(port).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut answers, &mut tokio::io::sink()).await });
        Ok(Self(BufWriter::with_capacity(1 << 16, commands)))
    }

    pub async fn publish(&mut self, message: &Value, flushes: bool) -> Result<()> {
        for part in [&b"*3\r\n$7\r\nPUBLISH\r\n$1\r\nt\r\n$64\r\n"[..], &message.0, b"\r\n"] {
            self.0.write_all(part).await?;
        }
        if flushes {
            self.0.flush().await?;
        }
        Ok(())
    }
}

pub struct Subscriber(BufReader<TcpStream>);

impl Subscriber {
    pub async fn connect(port: u16) -> Result<Self> {
        const CONFIRMATION: &[u8] = b"*3\r\n$9\r\nsubscribe\r\n$1\r\nt\r\n:1\r\n";
        let (mut stream, mut answer) = (connect(port).await?, [0; CONFIRMATION.len()]);
        stream.write_all(b"SUBSCRIBE t\r\n").await?;
        stream.read_exact(&mut answer).await?;
        assert_eq!(answer, CONFIRMATION);
        Ok(Self(BufReader::with_capacity(1 << 16, stream)))
    }

    pub async fn next(&mut self) -> Result<Value> {
        const HEADER: &[u8] = b"*3\r\n$7\r\nmessage\r\n$1\r\nt\r\n$64\r\n";
        let mut message = [0; HEADER.len() + 66];
        self.0.read_exact(&mut message).await?;
        Ok(Bytes(message.strip_prefix(HEADER).ok_or("no message")?[..64].try_into()?))
    }
}
