//! The floor: the same work with plain sockets and a `HashMap` of byte strings behind a lock.
//!
//! A single write is a datagram to each member, and buffered writes go over a stream to each. A joining node gets
//! members and rows from the first node, and greets each member with a datagram. Nothing handles loss, conflicts or
//! failures.

#![allow(clippy::disallowed_types, reason = "the floor is a plain HashMap")]

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::Result;
use tokio::net::{TcpListener, UdpSocket};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use unisono_benches::{Bytes, Key, Value};

use super::connection::{BATCH_BYTES, Inbox};
use super::multiplexer::Codec;
use super::{Connection, LOOPBACK, Reader, Replica, Side, Writer};

/// The first byte of a datagram, and of a stream.
const ROWS: u8 = 0;
const JOIN: u8 = 1;

fn put_frame(output: &mut Vec<u8>, bytes: &[u8]) {
    output.extend(u16::try_from(bytes.len()).expect("a short frame").to_le_bytes());
    output.extend_from_slice(bytes);
}

fn take_frame<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u16::from_le_bytes(rest.split_off(..2)?.try_into().ok()?);
    rest.split_off(..length.into())
}

pub const ECHO: Codec = Codec {
    put_call: |output, number| put_frame(output, &number.to_le_bytes()),
    take_reply: |rest| Some(take_frame(rest)?.try_into().ok().map(u64::from_le_bytes)),
};

/// Answers [`ECHO`] on one connection. Returns the port.
pub async fn serve_echo() -> Result<u16> {
    let listener = TcpListener::bind((LOOPBACK, 0)).await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        let (mut connection, mut output) = (Connection::new(listener.accept().await?.0)?, Vec::new());
        while connection.inbox.try_fill().await? {
            while let Some(number) = connection.inbox.try_take(ECHO.take_reply).flatten() {
                (ECHO.put_call)(&mut output, number);
            }
            connection.send(&output).await?;
            output.clear();
        }
        anyhow::Ok(())
    });
    Ok(port)
}

/// The ports of a member: for datagrams, and for streams.
#[derive(Clone, Copy)]
struct Member(u16, u16);

impl Member {
    fn encode(self) -> impl Iterator<Item = u8> {
        [self.0, self.1].into_iter().flat_map(u16::to_le_bytes)
    }

    fn take(rest: &mut &[u8]) -> Option<Self> {
        let bytes = rest.split_off(..4)?;
        Some(Self(u16::from_le_bytes([bytes[0], bytes[1]]), u16::from_le_bytes([bytes[2], bytes[3]])))
    }
}

#[derive(Default)]
struct Table {
    rows: HashMap<Box<[u8]>, Box<[u8]>>,
    watcher: Option<mpsc::UnboundedSender<Value>>,
}

impl Table {
    fn insert(&mut self, key: &[u8], value: &[u8]) {
        self.rows.insert(key.into(), value.into());
        if let (Some(watcher), Ok(value)) = (&self.watcher, value.try_into()) {
            let _ = watcher.send(Bytes(value));
        }
    }

    fn take_row(&mut self, rest: &mut &[u8]) -> Option<()> {
        self.insert(take_frame(rest)?, take_frame(rest)?);
        Some(())
    }
}

struct Shared {
    socket: UdpSocket,
    table: Mutex<Table>,
    /// This node is the first.
    members: watch::Sender<Vec<Member>>,
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().expect("no panic")
    }

    async fn receive_datagrams(self: Arc<Self>) -> Result<()> {
        let mut buffer = [0; 1_500];
        loop {
            let length = self.socket.recv(&mut buffer).await?;
            match buffer[..length].split_first() {
                Some((&JOIN, mut rest)) => self.members.send_modify(|members| members.extend(Member::take(&mut rest))),
                Some((_, mut rest)) => _ = self.table().take_row(&mut rest),
                None => {}
            }
        }
    }

    async fn receive_rows(&self, mut inbox: Inbox) -> Result<()> {
        loop {
            {
                let mut table = self.table();
                while inbox.try_take(|rest| table.take_row(rest)).is_some() {}
            }
            if !inbox.try_fill().await? {
                return Ok(());
            }
        }
    }

    async fn serve(self: Arc<Self>, mut connection: Connection) -> Result<()> {
        if connection.inbox.take(|rest| rest.split_off_first().copied()).await? == ROWS {
            return self.receive_rows(connection.inbox).await;
        }
        let (joiner, mut output) = (connection.inbox.take(Member::take).await?, Vec::new());
        self.members.send_modify(|members| {
            put_frame(&mut output, &members.iter().flat_map(|member| member.encode()).collect::<Vec<_>>());
            members.push(joiner);
        });
        // The rows leave in batches while the table is locked, so that the joining node works at the same time.
        let mut send = |bytes: &[u8]| Handle::current().block_on(connection.send(bytes));
        tokio::task::block_in_place(|| {
            let table = self.table();
            output.extend(table.rows.len().to_le_bytes());
            for (key, value) in &table.rows {
                put_frame(&mut output, key);
                put_frame(&mut output, value);
                if output.len() >= BATCH_BYTES {
                    send(&output)?;
                    output.clear();
                }
            }
            send(&output)
        })
    }

    async fn join(&self, own: Member, port: u16) -> Result<()> {
        let greeting: Vec<u8> = [JOIN].into_iter().chain(own.encode()).collect();
        let mut connection = Connection::open(port).await?;
        connection.send(&greeting).await?;
        let take_members = |rest: &mut &[u8]| take_frame(rest)?.chunks(4).map(|mut it| Member::take(&mut it)).collect();
        let members: Vec<Member> = connection.inbox.take(take_members).await?;
        for member in &members[1..] {
            self.socket.send_to(&greeting, (LOOPBACK, member.0)).await?;
        }
        self.members.send_modify(|known| known.extend(members));
        let rows = connection.inbox.take(|rest| rest.split_off(..size_of::<usize>())?.try_into().ok()).await?;
        self.table().rows.reserve(usize::from_le_bytes(rows));
        self.receive_rows(connection.inbox).await
    }
}

pub struct Floor {
    shared: Arc<Shared>,
    /// One for each other member, opened by the first flush after it has joined.
    streams: Vec<Connection>,
    buffer: Vec<u8>,
}

impl Floor {
    fn put(&mut self, key: Key, value: Value) {
        self.shared.table().insert(&key.0, &value.0);
        put_frame(&mut self.buffer, &key.0);
        put_frame(&mut self.buffer, &value.0);
    }

    fn peer(&self, number: usize) -> Option<Member> {
        self.shared.members.borrow().get(1 + number).copied()
    }
}

impl Writer for Floor {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        let (start, mut number) = (self.buffer.len(), 0);
        self.buffer.push(ROWS);
        self.put(key, value);
        while let Some(member) = self.peer(number) {
            self.shared.socket.send_to(&self.buffer[start..], (LOOPBACK, member.0)).await?;
            number += 1;
        }
        self.buffer.truncate(start);
        Ok(())
    }

    async fn write_buffered(&mut self, key: Key, value: Value) -> Result<()> {
        self.put(key, value);
        if self.buffer.len() >= BATCH_BYTES { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<()> {
        while let Some(member) = self.peer(self.streams.len()) {
            let mut stream = Connection::open(member.1).await?;
            stream.send(&[ROWS]).await?;
            self.streams.push(stream);
        }
        for stream in &mut self.streams {
            stream.send(&self.buffer).await?;
        }
        self.buffer.clear();
        Ok(())
    }
}

impl Replica for Floor {
    async fn start(_: Side, ports: &[u16]) -> Result<Self> {
        let (socket, listener) = (UdpSocket::bind((LOOPBACK, 0)).await?, TcpListener::bind((LOOPBACK, 0)).await?);
        let own = Member(socket.local_addr()?.port(), listener.local_addr()?.port());
        let shared = Arc::new(Shared { socket, table: Mutex::default(), members: watch::Sender::new(vec![own]) });
        tokio::spawn(shared.clone().receive_datagrams());
        let server = shared.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(Connection::new(stream)?));
            }
            anyhow::Ok(())
        });
        if let Some(port) = ports.first() {
            shared.join(own, *port).await?;
        }
        Ok(Self { shared, streams: Vec::new(), buffer: Vec::new() })
    }

    fn port(&self) -> u16 {
        self.shared.members.borrow()[0].1
    }

    async fn await_members(&self, count: usize) -> Result<()> {
        Ok(self.shared.members.subscribe().wait_for(|members| members.len() == count).await.map(drop)?)
    }

    async fn watch(&self) -> Result<impl Reader> {
        let (sender, values) = mpsc::unbounded_channel();
        self.shared.table().watcher = Some(sender);
        Ok(values)
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Value>>> {
        let table = self.shared.table();
        Ok(keys.iter().map(|key| table.rows.get(&key.0[..])?[..].try_into().ok().map(Bytes)).collect())
    }

    async fn count_rows(&mut self) -> Result<usize> {
        Ok(self.shared.table().rows.len())
    }
}
