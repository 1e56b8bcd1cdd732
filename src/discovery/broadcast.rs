//! The default strategy: beacons to the subnet.
//!
//! ```text
//!   own socket ─▶ broadcast address, or the group of IPv6 : cluster port ─▶ every beacon socket of the subnet
//!        └──▶ on loopback also to a group of IPv4, and to the first 16 node ports
//!   beacon socket ──┐
//!   own socket ─────┴▶ received beacons
//! ```
//!
//! Beacons leave from the node's own socket, whose source address lies in the subnet.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6};

use bytes::Bytes;
use socket2::SockRef;
use tokio::sync::mpsc;

pub(crate) use super::beacon::is_beacon;
use super::beacon_loop::{BeaconLoop, BeaconTransport};
use super::beacon_socket::BeaconSocket;
use super::beacon_timer::BeaconTimer;
use super::interfaces::{InterfaceAddress, broadcast_addresses, list_interface_addresses};
use super::multicast::MULTICAST_GROUP_V6;
use super::{Nets, NodeUdpSocket, Strategy, StrategyContext, StrategyRun};
use crate::util::log::log;

/// The group for beacons on loopback, which has no broadcast on macOS. It has the local scope of RFC 2365.
const LOOPBACK_GROUP: Ipv4Addr = Ipv4Addr::new(239, 255, 48, 70);

/// The default discovery strategy, which announces the node with UDP beacons to the subnet's broadcast address.
///
/// Applications cannot construct this type, because it shares the node's socket. Enable or disable it with
/// [`Builder::broadcast`](crate::Builder::broadcast).
#[derive(Debug)]
pub struct Broadcast(BeaconLoop<BroadcastBeaconTransport>);

/// The sockets and subnets through which a [`Broadcast`] sends and receives beacons.
#[derive(Debug)]
pub(crate) struct BroadcastBeaconTransport {
    pub(crate) nets: Nets,
    pub(crate) cluster_port: u16,
    /// Bound to the node's own address, which may differ from what is advertised, and allowed to broadcast.
    pub(crate) socket: NodeUdpSocket,
    /// Beacons that arrived at the node's own socket.
    pub(crate) unicast: mpsc::Receiver<(SocketAddr, Bytes)>,
    pub(crate) beacons: BeaconSocket,
    /// Whether the log says that no beacon reaches this node.
    pub(crate) has_warned: bool,
}

impl BroadcastBeaconTransport {
    /// On loopback, a beacon also goes to this many node ports, because not every system delivers 127.255.255.255.
    const LOOPBACK_UNICAST_PORT_COUNT: u16 = 16;

    /// The addresses for the next beacon. They are computed each time, because interfaces change. Also returns whether
    /// the group of IPv6 was joined on the way.
    fn beacon_destinations(&mut self, bound: SocketAddr) -> (Vec<SocketAddr>, Result<(), String>) {
        let own = bound.ip();
        let port = self.cluster_port;
        let mut joined = Ok(());
        let mut targets: Vec<SocketAddr> = if own.is_loopback() {
            let ports = (1..=Self::LOOPBACK_UNICAST_PORT_COUNT).filter_map(|ahead| port.checked_add(ahead));
            let nodes = ports.map(|port| SocketAddr::new(own, port));
            broadcast_addresses(&self.nets, own, &[]).into_iter().map(|to| (to, port).into()).chain(nodes).collect()
        } else if own.is_ipv4() {
            broadcast_addresses(&self.nets, own, &list_interface_addresses())
                .into_iter()
                .map(|to| (to, port).into())
                .collect()
        } else {
            let is_own = |link: &InterfaceAddress| {
                if own.is_unspecified() { self.nets.contains(&link.ip) } else { link.ip == own }
            };
            let links: Vec<InterfaceAddress> = list_interface_addresses().into_iter().filter(is_own).collect();
            self.beacons.retain_interfaces(&links);
            for link in &links {
                joined = joined.and(self.beacons.join_multicast_group(MULTICAST_GROUP_V6.into(), link));
            }
            links.iter().map(|link| SocketAddrV6::new(MULTICAST_GROUP_V6, port, 0, link.index).into()).collect()
        };
        targets.retain(|target| *target != bound);
        (targets, joined)
    }

    /// Joins the group on loopback, and sends to it. Returns whether that was possible.
    fn send_to_loopback_group(&mut self, bytes: &[u8]) -> bool {
        let (socket, bound) = self.socket.get();
        let IpAddr::V4(own) = bound.ip() else { return false };
        let links = list_interface_addresses();
        let Some(link) = links.iter().find(|link| link.ip == Ipv4Addr::LOCALHOST) else { return false };
        self.beacons.join_multicast_group(LOOPBACK_GROUP.into(), link).is_ok()
            && self.beacons.has_joined(LOOPBACK_GROUP.into(), link)
            && SockRef::from(&*socket).set_multicast_if_v4(&own).is_ok()
            && socket.send_to(bytes, (LOOPBACK_GROUP, self.cluster_port)).is_ok()
    }

    /// For a loopback interface that carries only unicast, as that of IPv6.
    fn warn_if_out_of_reach(&mut self, bound: SocketAddr) {
        let first = self.cluster_port.saturating_add(1);
        let last = self.cluster_port.saturating_add(Self::LOOPBACK_UNICAST_PORT_COUNT);
        if !self.has_warned && !(first..=last).contains(&bound.port()) {
            self.has_warned = true;
            log!(
                warn,
                "discovery beacons cannot reach this node at {bound:?}, because its network interface does not \
                 support broadcast; set `own_port` to a port from {first:?} to {last:?}, or list other nodes in \
                 `peers` and set `broadcast = false`"
            );
        }
    }
}

impl BeaconTransport for BroadcastBeaconTransport {
    fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        let (socket, bound) = self.socket.get();
        let (targets, joined) = self.beacon_destinations(bound);
        // Behind NAT, no interface lies in the subnets.
        if targets.is_empty() && bound.ip().is_unspecified() {
            return Ok(());
        }
        let mut failed = format!("no network interface on this host has the address {} any more", bound.ip());
        let mut reaches_all_ports = bound.ip().is_loopback() && self.send_to_loopback_group(bytes);
        let mut sent = reaches_all_ports;
        for target in targets {
            match socket.send_to(bytes, target) {
                Ok(_) => {
                    sent = true;
                    reaches_all_ports |= target.port() == self.cluster_port;
                }
                Err(error) => failed = format!("failed to send a discovery beacon to {target}: {error}"),
            }
        }
        if sent && !reaches_all_ports {
            self.warn_if_out_of_reach(bound);
        }
        let what_to_do = "check the network, or list other nodes in `peers`";
        if sent { joined } else { Err(format!("{failed}; {what_to_do}")) }
    }

    async fn receive(&mut self) -> (SocketAddr, Bytes) {
        tokio::select! {
            heard = self.beacons.receive() => heard,
            Some(heard) = self.unicast.recv() => heard,
        }
    }

    fn accepts_source(&self, from: IpAddr) -> bool {
        // A socket that is bound to all addresses uses the link-local one as its source when
        // it sends to a group on the link.
        let is_on_link = matches!(from, IpAddr::V6(from) if from.is_unicast_link_local());
        is_on_link || self.nets.contains(&from)
    }
}

impl Broadcast {
    pub(crate) fn new(subnet: BroadcastBeaconTransport) -> Self {
        Self(BeaconLoop::new(subnet, BeaconTimer::DEFAULT_INTERVAL_WITH_PEERS, false))
    }
}

impl Strategy for Broadcast {
    fn name(&self) -> &str {
        "broadcast"
    }

    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
        Box::pin(self.0.run(context))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::watch;

    use super::*;
    use crate::discovery::beacon::Beacon;
    use crate::discovery::{BeaconCounts, BeaconIdentity, BeaconOrigin};
    use crate::id::ReplicaId;
    use crate::wire;

    fn beacon(cluster: &str, replica: u64, port: u16) -> Bytes {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        Beacon { cluster: wire::cluster_name_hash(cluster), address, replica: ReplicaId(replica), alone: true }.encode()
    }

    #[tokio::test]
    async fn only_others_of_the_own_cluster_and_subnet_are_found() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let bound = socket.local_addr().unwrap();
        let (unicast, heard) = mpsc::channel(16);
        let subnet = BroadcastBeaconTransport {
            nets: "127.0.0.0/8".parse().unwrap(),
            cluster_port: bound.port(),
            socket: NodeUdpSocket::new(Arc::new(socket), bound),
            unicast: heard,
            beacons: BeaconSocket::new(bound.ip(), bound.port()),
            has_warned: false,
        };
        let counts = Arc::<BeaconCounts>::default();
        let (callers, mut met) = mpsc::channel(16);
        let cluster = wire::cluster_name_hash("parking");
        let keys = tokio::sync::watch::channel(Default::default()).1;
        let own = BeaconIdentity {
            cluster,
            keys,
            replica: ReplicaId(1),
            seed: 1,
            counts: Arc::clone(&counts),
            received_beacons: Some(callers),
        };
        let (sender, _found) = mpsc::channel(16);
        let (_alone, is_alone) = watch::channel(true);
        let context =
            StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 9)), sender, is_alone).with_beacon_identity(own);
        let mut broadcast = Broadcast::new(subnet);
        let task = tokio::spawn(async move { broadcast.run(context).await });

        let inside: SocketAddr = "127.0.0.1:2".parse().unwrap();
        let outside: SocketAddr = "10.0.0.1:2".parse().unwrap();
        let malformed = Bytes::from_static(b"un\x01\x01\x01\0bogus");
        let later = wire::Versions { low: 9, high: 9 };
        let of_later_version = wire::finish_datagram_in_version(
            9,
            later,
            [&wire::begin_datagram(wire::DATAGRAM_KIND_BEACON)[..], b"later fields"].concat(),
        );
        for (from, bytes) in [
            (inside, beacon("elsewhere", 2, 12)),
            (outside, beacon("parking", 3, 13)),
            (inside, malformed),
            (inside, of_later_version.clone()),
            (inside, beacon("parking", 1, 9)),  // what it sent itself
            (inside, beacon("parking", 1, 14)), // a copy of its process
            (inside, beacon("parking", 5, 9)),  // its own address, from a former process
            (inside, beacon("parking", 6, 16)),
        ] {
            unicast.send((from, bytes)).await.unwrap();
        }
        let mut next = async || tokio::time::timeout(std::time::Duration::from_secs(20), met.recv()).await.unwrap();
        let other = SocketAddr::from(([127, 0, 0, 1], 12));
        let cluster = wire::cluster_name_hash("elsewhere");
        assert_eq!(next().await, Some(BeaconOrigin::OtherCluster { address: other, cluster }));
        assert_eq!(next().await, Some(BeaconOrigin::Unreadable { from: inside, bytes: of_later_version }));
        for (port, replica) in [(14, 1), (16, 6)] {
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            assert_eq!(next().await, Some(BeaconOrigin::Member { address, replica: ReplicaId(replica) }));
        }
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        assert_eq!((count(&counts.foreign), count(&counts.outside), count(&counts.malformed)), (1, 1, 1));
        assert_eq!(count(&counts.heard), 3);
        task.abort();
    }

    /// Only for Linux, where the kernel delivers 127.255.255.255 to every socket that shares
    /// the port, and not just to one.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn one_beacon_is_heard_by_every_node_of_the_host() {
        let port = std::net::UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let own = IpAddr::from([127, 0, 0, 1]);
        let (mut first, mut second) = (BeaconSocket::new(own, port), BeaconSocket::new(own, port));
        let caller = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        caller.set_broadcast(true).unwrap();
        let call = async {
            loop {
                caller.send_to(b"here", ("127.255.255.255", port)).unwrap();
                tokio::task::yield_now().await;
            }
        };
        let both = async { tokio::join!(first.receive(), second.receive()) };
        let heard = tokio::time::timeout(std::time::Duration::from_secs(20), async {
            tokio::select! { heard = both => heard, () = call => unreachable!() }
        });
        let ((from, bytes), (also_from, _)) = heard.await.expect("both hear it");
        assert_eq!((from, also_from, &bytes[..]), (caller.local_addr().unwrap(), from, &b"here"[..]));
    }
}
