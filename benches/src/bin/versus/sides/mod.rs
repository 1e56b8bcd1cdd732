//! What is compared, behind the same few traits.

pub mod chitchat;
mod connection;
pub mod etcd;
pub mod floor;
mod http;
pub mod multiplexer;
pub mod nats;
#[cfg(feature = "ractor")]
pub mod ractor;
pub mod resp;
pub mod unisono;
pub mod valkey;
pub mod valkey_stream;

use std::fmt;

use anyhow::{Context, Result};
use unisono_benches::{Key, Value};

pub use connection::{Connection, LOOPBACK};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Side {
    Unisono,
    /// unisono without the node's own thread.
    NoThread,
    /// unisono whose thread spins.
    Spinning,
    /// unisono with a key.
    Keyed,
    /// unisono in another build of this program.
    Baseline,
    Floor,
    Chitchat,
    Valkey,
    Etcd,
    Nats,
    Ractor,
}

impl Side {
    pub const ALL: [Self; 11] = [
        Self::Unisono,
        Self::NoThread,
        Self::Spinning,
        Self::Keyed,
        Self::Baseline,
        Self::Floor,
        Self::Chitchat,
        Self::Valkey,
        Self::Etcd,
        Self::Nats,
        Self::Ractor,
    ];

    /// Its word on the command line, and its name in a table.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Unisono => ("unisono", "unisono"),
            Self::NoThread => ("no-thread", "without a dedicated thread"),
            Self::Spinning => ("spinning", "with busy-polling"),
            Self::Keyed => ("keyed", "encrypted"),
            Self::Baseline => ("baseline", "baseline"),
            Self::Floor => ("floor", "plain sockets"),
            Self::Chitchat => ("chitchat", "chitchat"),
            Self::Valkey => ("valkey", "Valkey"),
            Self::Etcd => ("etcd", "etcd"),
            Self::Nats => ("nats", "NATS"),
            Self::Ractor => ("ractor", "ractor_cluster"),
        }
    }

    pub fn title(self) -> &'static str {
        self.names().1
    }

    pub fn has_server(self) -> bool {
        matches!(self, Self::Valkey | Self::Etcd | Self::Nats)
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.names().0)
    }
}

impl std::str::FromStr for Side {
    type Err = anyhow::Error;

    fn from_str(word: &str) -> Result<Self> {
        let side = Self::ALL.into_iter().find(|side| side.names().0.eq_ignore_ascii_case(word));
        side.with_context(|| format!("{word:?} is none of the sides {}", Self::ALL.map(|it| it.names().0).join(", ")))
    }
}

/// A future that can be part of a spawned task.
pub trait Step<T>: Future<Output = Result<T>> + Send {}

impl<T, F: Future<Output = Result<T>> + Send> Step<T> for F {}

/// Sends rows or messages to the other nodes. Messages ignore the key.
pub trait Writer: Send {
    /// Sends at once.
    fn write(&mut self, key: Key, value: Value) -> impl Step<()>;

    /// May wait for more, until [`Self::flush`].
    fn write_buffered(&mut self, key: Key, value: Value) -> impl Step<()> {
        self.write(key, value)
    }

    fn flush(&mut self) -> impl Step<()> {
        async { Ok(()) }
    }
}

/// Gets the values that another node writes.
pub trait Reader: Send {
    fn next(&mut self) -> impl Step<Value>;
}

impl Reader for tokio::sync::mpsc::UnboundedReceiver<Value> {
    async fn next(&mut self) -> Result<Value> {
        self.recv().await.context("the node has ended")
    }
}

/// A node with one table.
pub trait Replica: Writer + Sized + Sync + 'static {
    /// Returns when the node can be used. `ports` has the first node or the server, if there is one already. A second
    /// port asks a client for a copy of the rows: it is the server to copy.
    fn start(side: Side, ports: &[u16]) -> impl Step<Self>;

    /// The port that the next node starts with.
    fn port(&self) -> u16;

    /// Waits until this node sees `count` members, with itself. Clients of a server have nothing to wait for.
    fn await_members(&self, _count: usize) -> impl Step<()> {
        async { Ok(()) }
    }

    /// Waits until the members agree, on the sides that can tell.
    fn converge(&self) -> impl Step<()> {
        async { Ok(()) }
    }

    fn watch(&self) -> impl Future<Output = Result<impl Reader>> + Send;

    fn read(&mut self, keys: &[Key]) -> impl Step<Vec<Option<Value>>>;

    fn count_rows(&mut self) -> impl Step<usize>;

    /// The bytes sent until now, with [`DATAGRAM_HEADER_BYTES`] for each datagram.
    fn sent_bytes(&self) -> impl Step<u64> {
        async { anyhow::bail!("this side does not count its bytes") }
    }
}

/// The headers of IPv4 and UDP.
const DATAGRAM_HEADER_BYTES: u64 = 28;
