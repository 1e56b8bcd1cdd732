//! Sends beacons and receives those of other nodes, independent of the transport.
//!
//! ```text
//!   BeaconTimer ─▶ beacon ─▶ BeaconTransport::send ─▶ every node in reach
//!   receive ─▶ source accepted? own cluster? not this node? ─▶ after 0 to 50 ms
//!                                                                └─▶ StrategyContext::report_received_beacon
//! ```
//!
//! This module sends no replies: the engine contacts the nodes that are found.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::StrategyContext;
use super::beacon::{Beacon, is_beacon, is_unsupported_beacon_version};
use super::beacon_sender::{BeaconIdentity, BeaconOrigin};
use super::beacon_timer::BeaconTimer;
use crate::encryption::{BeaconCipher, OpenedBeacon};
use crate::id::ReplicaId;
use crate::util::log::log;
use crate::{time, wire};

/// The transport of beacons.
pub(super) trait BeaconTransport: Send {
    /// Sends to all nodes in reach. Fails if nothing was sent, or if no beacon can arrive; the error says what to do.
    fn send(&mut self, bytes: &[u8]) -> Result<(), String>;

    /// The next datagram and its sender. Cancel safe.
    fn receive(&mut self) -> impl Future<Output = (SocketAddr, Bytes)> + Send;

    /// Whether beacons from this source address are accepted.
    fn accepts_source(&self, from: IpAddr) -> bool;
}

/// Sends and receives beacons while it is polled.
#[derive(Debug)]
pub(super) struct BeaconLoop<A> {
    pub(super) transport: A,
    /// The longest pause between the beacons of a group.
    group_interval: Duration,
    logs_results: bool,
    rng: SmallRng,
    opener: BeaconCipher,
    /// The replicas whose beacons arrived within [`Self::DUPLICATE_WINDOW`], so that several copies of one beacon count
    /// once.
    recent_senders: BTreeMap<ReplicaId, Instant>,
    /// The nodes that were found, each with the time at which it is reported.
    pending_reports: BTreeSet<(Instant, SocketAddr, ReplicaId)>,
}

impl<A: BeaconTransport> BeaconLoop<A> {
    /// Maximum delay of the report of a found node. There is no delay while this node is alone. Without the delay, all
    /// nodes of a large subnet would contact a new node in the same millisecond.
    const MAX_FOUND_PEER_REPORT_JITTER: Duration = Duration::from_millis(50);
    /// How far apart the copies of one beacon arrive, through several interfaces or sockets.
    /// Less than [`BeaconTimer::INITIAL_INTERVAL`].
    const DUPLICATE_WINDOW: Duration = Duration::from_millis(25);
    /// Maximum number of found nodes that wait for their report. Others are found again by their next beacon.
    const MAX_UNREPORTED_FOUND_PEERS: usize = 256;

    pub(super) fn new(air: A, company: Duration, logs_results: bool) -> Self {
        let rng = SmallRng::seed_from_u64(0);
        Self {
            transport: air,
            group_interval: company,
            logs_results,
            rng,
            opener: BeaconCipher::default(),
            recent_senders: BTreeMap::new(),
            pending_reports: BTreeSet::new(),
        }
    }

    /// Whether a beacon of `replica` arrived within [`Self::DUPLICATE_WINDOW`]. Also records this arrival. The address
    /// does not identify a duplicate: a killed process may have sent a beacon from there just before its successor.
    fn is_duplicate(&mut self, replica: ReplicaId) -> bool {
        let now = Instant::now();
        self.recent_senders.retain(|_, at| now.saturating_duration_since(*at) < Self::DUPLICATE_WINDOW);
        if self.recent_senders.len() >= Self::MAX_UNREPORTED_FOUND_PEERS {
            return false;
        }
        self.recent_senders.insert(replica, now).is_some()
    }

    pub(super) async fn run(&mut self, context: StrategyContext) {
        let own = context.beacon_identity();
        self.rng = SmallRng::seed_from_u64(own.seed);
        let beacon = || Beacon { cluster: own.cluster, address: context.own(), replica: own.replica, alone: false };
        let mut alone = context.watch_alone();
        let doctor = context.status.doctor_beacons();
        let began = Instant::now();
        let elapsed = || time::Instant::ZERO + began.elapsed();
        let mut pace = BeaconTimer::start(elapsed(), *alone.borrow_and_update(), self.group_interval);
        loop {
            let find = self.pending_reports.first().copied();
            tokio::select! {
                () = tokio::time::sleep_until(began + pace.next_deadline().since(time::Instant::ZERO)) => {
                    if pace.poll_due(elapsed(), &mut self.rng) && !doctor.is_doctor_only.load(Ordering::Relaxed) {
                        context.record_beacon_send_result(self.send_beacon(&Beacon { alone: pace.is_alone(), ..beacon() }, &own));
                    }
                }
                () = doctor.send_requested.notified() => {
                    context.record_beacon_send_result(self.send_beacon(&Beacon { cluster: wire::DIAGNOSTIC_BEACON_CLUSTER_HASH, ..beacon() }, &own));
                }
                (from, bytes) = self.transport.receive() => {
                    let (others, is_alone) = (self.on_datagram(from, &bytes, &beacon(), &own), context.alone());
                    if let Some(other) = others {
                        pace.on_peer_beacon_received(elapsed(), other.alone, &mut self.rng);
                        self.schedule_found_peer_report(&other, &beacon(), is_alone);
                    }
                }
                Ok(()) = alone.changed() => {
                    pace.set_alone(elapsed(), *alone.borrow_and_update(), &mut self.rng);
                }
                (address, replica) = wait_until_peer_report_due(find) => {
                    self.pending_reports.pop_first();
                    if self.logs_results {
                        log!(info, %address, "received a discovery beacon from another node");
                    }
                    context.report_received_beacon(address, replica).await;
                }
            }
        }
    }

    fn send_beacon(&mut self, beacon: &Beacon, own: &BeaconIdentity) -> Result<(), String> {
        let counter = own.counts.sent.fetch_add(1, Ordering::Relaxed) + 1;
        let datagrams = BeaconCipher::seal(&own.keys.borrow(), own.replica, beacon.address, counter, beacon.encode());
        // A transport that cannot receive still sends, so an error does not stop the other datagrams.
        let errors = datagrams.iter().filter_map(|datagram| self.transport.send(datagram).err());
        errors.min().map_or(Ok(()), Err)
    }

    /// The beacon, if it is from another node of this cluster. Anything else is counted or reported.
    fn on_datagram(
        &mut self,
        from: SocketAddr,
        bytes: &Bytes,
        beacon: &Beacon,
        own: &BeaconIdentity,
    ) -> Option<Beacon> {
        let count = |counter: &AtomicU64| counter.fetch_add(1, Ordering::Relaxed);
        // If the queue is full, the next beacon is reported instead.
        let tell = |caller| own.received_beacons.as_ref().map(|callers| callers.try_send(caller));
        if !self.transport.accepts_source(from.ip().to_canonical()) {
            count(&own.counts.outside);
            return None;
        }
        let heard = self.opener.open(&own.keys.borrow(), bytes);
        let plain = match heard {
            OpenedBeacon::Accepted(plain) if !is_unsupported_beacon_version(&plain) => plain,
            OpenedBeacon::Repeated => return None,
            // The beacon's layout is unknown, but its sender holds a key: the two nodes exchange their versions.
            OpenedBeacon::Accepted(plain) if plain != *bytes => {
                tell(BeaconOrigin::Member { address: from, replica: ReplicaId(0) });
                return None;
            }
            _ if is_beacon(bytes) => {
                tell(BeaconOrigin::Unreadable { from, bytes: bytes.clone() });
                return None;
            }
            _ => Bytes::new(),
        };
        let Some(other) = Beacon::decode(&plain) else {
            count(&own.counts.malformed);
            return None;
        };
        // A copy of this process, in a cloned machine, has the same replica id at another address.
        if (other.replica, other.address) == (beacon.replica, beacon.address) {
            return None;
        }
        if other.cluster != beacon.cluster {
            if other.cluster != wire::DIAGNOSTIC_BEACON_CLUSTER_HASH {
                count(&own.counts.foreign);
            }
            tell(BeaconOrigin::OtherCluster { address: other.address, cluster: other.cluster });
            return None;
        }
        count(&own.counts.heard);
        Some(other)
    }

    fn schedule_found_peer_report(&mut self, other: &Beacon, own: &Beacon, is_alone: bool) {
        if other.address != own.address
            && !self.is_duplicate(other.replica)
            && self.pending_reports.len() < Self::MAX_UNREPORTED_FOUND_PEERS
        {
            let delay =
                if is_alone { Duration::ZERO } else { Self::MAX_FOUND_PEER_REPORT_JITTER.mul_f64(self.rng.random()) };
            self.pending_reports.insert((Instant::now() + delay, other.address, other.replica));
        }
    }
}

/// Waits until the next found node is due. Never returns if there is none.
async fn wait_until_peer_report_due(find: Option<(Instant, SocketAddr, ReplicaId)>) -> (SocketAddr, ReplicaId) {
    match find {
        Some((at, address, replica)) => {
            tokio::time::sleep_until(at).await;
            (address, replica)
        }
        None => std::future::pending().await,
    }
}
