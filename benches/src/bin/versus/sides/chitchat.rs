//! A node of chitchat. Each node writes only its own keys, so a read looks at those of all nodes.
//!
//! It gossips every 50 ms. For sustained writes and the pull, it gossips every 200 ms, since a round must have time to
//! copy all rows; for the joins, every second, which is its default. A longer interval costs less at rest, and delays
//! each write. Many writes take its lock only once.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result};
use chitchat::transport::{RecvOutcome, SendOutcome, Socket, Transport, UdpTransport};
use chitchat::{ChitchatConfig, ChitchatEnvelope, ChitchatHandle, ChitchatId, ProtocolVersion};
use tokio::sync::OwnedMutexGuard;
use unisono_benches::{Bytes, Key, Value};

use super::{DATAGRAM_HEADER_BYTES, LOOPBACK, Reader, Replica, Side, Writer};

/// The gossip interval of chitchat's default configuration, in milliseconds. It favours the rows of processor time.
pub const DEFAULT_INTERVAL: u64 = 1_000;
/// The interval with many rows. A round copies all of them; if that outlasts the interval, a pull takes minutes.
pub const BULK_INTERVAL: u64 = 200;
/// The interval for all other rows: a write waits for the next round.
pub const SHORT_INTERVAL: u64 = 50;

struct CountingSocket {
    socket: Box<dyn Socket>,
    sent_bytes: Arc<AtomicU64>,
}

#[async_trait::async_trait]
impl Socket for CountingSocket {
    fn local_addr(&self) -> Result<SocketAddr> {
        self.socket.local_addr()
    }

    async fn send(&mut self, to: SocketAddr, envelope: ChitchatEnvelope) -> Result<SendOutcome> {
        let outcome = self.socket.send(to, envelope).await?;
        self.sent_bytes.fetch_add(outcome.num_bytes_sent as u64 + DATAGRAM_HEADER_BYTES, Ordering::Relaxed);
        Ok(outcome)
    }

    async fn recv(&mut self) -> Result<RecvOutcome> {
        self.socket.recv().await
    }
}

/// Hands out a socket that is open already: the configuration needs its port.
struct Opened(Mutex<Option<CountingSocket>>);

#[async_trait::async_trait]
impl Transport for Opened {
    async fn open(&self, _: SocketAddr) -> Result<Box<dyn Socket>> {
        Ok(Box::new(self.0.lock().expect("no panic").take().context("there is one socket")?))
    }
}

pub struct Chitchat<const INTERVAL_MILLISECONDS: u64> {
    handle: ChitchatHandle,
    state: Arc<tokio::sync::Mutex<chitchat::Chitchat>>,
    /// Buffered writes keep the lock. Each gossip round after a write copies all rows under that lock, so a writer that
    /// takes it for each row can fall to one row in each round. The outer mutex only makes this type `Sync`.
    locked: Mutex<Option<OwnedMutexGuard<chitchat::Chitchat>>>,
    sent_bytes: Arc<AtomicU64>,
}

fn to_value(text: &str) -> Option<Value> {
    text.as_bytes().try_into().ok().map(Bytes)
}

impl<const INTERVAL_MILLISECONDS: u64> Writer for Chitchat<INTERVAL_MILLISECONDS> {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        self.write_buffered(key, value).await?;
        self.flush().await
    }

    async fn write_buffered(&mut self, key: Key, value: Value) -> Result<()> {
        let locked = self.locked.get_mut().expect("no panic");
        if locked.is_none() {
            *locked = Some(self.state.clone().lock_owned().await);
        }
        let state = locked.as_mut().expect("it is locked");
        state.self_node_state().set(str::from_utf8(&key.0)?, str::from_utf8(&value.0)?);
        Ok(())
    }

    async fn flush(&mut self) -> Result<()> {
        self.locked = Mutex::default();
        Ok(())
    }
}

impl<const INTERVAL_MILLISECONDS: u64> Replica for Chitchat<INTERVAL_MILLISECONDS> {
    async fn start(_: Side, ports: &[u16]) -> Result<Self> {
        let (socket, sent_bytes) = (UdpTransport.open((LOOPBACK, 0).into()).await?, Arc::<AtomicU64>::default());
        let address = socket.local_addr()?;
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(address.port().to_string(), 0, address),
            cluster_id: "versus".into(),
            gossip_interval: Duration::from_millis(INTERVAL_MILLISECONDS),
            listen_addr: address,
            seed_nodes: ports.iter().map(|port| format!("{LOOPBACK}:{port}")).collect(),
            failure_detector_config: Default::default(),
            marked_for_deletion_grace_period: Duration::from_secs(900),
            catchup_callback: None,
            extra_liveness_predicate: None,
            protocol_version: ProtocolVersion::V0,
        };
        let transport = Opened(Mutex::new(Some(CountingSocket { socket, sent_bytes: sent_bytes.clone() })));
        let handle = chitchat::spawn_chitchat(config, Vec::new(), &transport).await?;
        let state = handle.chitchat();
        // There is no event for the first answer of the seed.
        while state.lock().await.node_states().len() <= ports.len() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(Self { handle, state, locked: Mutex::default(), sent_bytes })
    }

    fn port(&self) -> u16 {
        self.handle.chitchat_id().gossip_advertise_addr.port()
    }

    async fn await_members(&self, count: usize) -> Result<()> {
        let mut live = self.state.lock().await.live_nodes_watcher();
        Ok(live.wait_for(|live| live.len() == count).await.map(drop)?)
    }

    async fn watch(&self) -> Result<impl Reader> {
        let (sender, values) = tokio::sync::mpsc::unbounded_channel();
        let state = self.state.lock().await;
        state.subscribe_event("", move |change| _ = to_value(change.value).map(|value| sender.send(value))).forever();
        Ok(values)
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Value>>> {
        let state = self.state.lock().await;
        let get = |key: &Key| state.node_states().values().find_map(|node| node.get(str::from_utf8(&key.0).ok()?));
        Ok(keys.iter().map(|key| to_value(get(key)?)).collect())
    }

    /// Versions stand in for rows, because chitchat counts its keys one by one. No row of a pull is written twice.
    async fn count_rows(&mut self) -> Result<usize> {
        Ok(self.state.lock().await.node_states().values().map(|node| node.max_version()).sum::<u64>().try_into()?)
    }

    async fn sent_bytes(&self) -> Result<u64> {
        Ok(self.sent_bytes.load(Ordering::Relaxed))
    }
}
