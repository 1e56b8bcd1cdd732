//! Beacons to a multicast group, sent separately on each interface.
//!
//! ```text
//!   every beacon ─▶ the current interfaces ─┬─ new ones: join the group, first on the cluster's interface
//!                                           └─ all: send the beacon
//! ```

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::beacon_loop::{BeaconLoop, BeaconTransport};
use super::beacon_socket::BeaconSocket;
use super::beacon_timer::BeaconTimer;
use super::interfaces::{InterfaceAddress, InterfaceRoutes, list_interface_addresses};
use super::{Strategy, StrategyContext, StrategyRun};
use crate::util::log::log;

/// The IPv6 group for beacons: transient, and never forwarded (RFC 4291, 2.7). It ends with `unisono` in ASCII.
pub(super) const MULTICAST_GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff12, 0, 0, 0, 0x75, 0x6e69, 0x736f, 0x6e6f);

/// The group, port and interfaces that [`Multicast`] discovery uses. The IPv4 defaults match libcluster's `Gossip`
/// strategy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MulticastConfig {
    /// The multicast port, identical on all nodes. Default: 45892.
    pub port: u16,
    /// The IP address of the interface to use, which also selects IPv4 or IPv6. Default: all interfaces, in the address
    /// family on which the node listens.
    pub bind: Option<IpAddr>,
    /// The names of the network interfaces to use. Default: all, including those that appear later.
    pub interfaces: Vec<String>,
    /// The IPv4 multicast group. Default: 233.252.1.32.
    pub group: Ipv4Addr,
    /// The IPv6 multicast group. Default: `ff12::75:6e69:736f:6e6f`, which is link-local.
    pub group_v6: Ipv6Addr,
    /// The multicast TTL (hop limit) of discovery beacons, at most 255. Default: 1, which reaches only the local link.
    pub ttl: u8,
    /// Whether to send to each interface's broadcast address instead of the group, for networks that drop multicast
    /// (IPv4 only). Default: false.
    pub broadcast_only: bool,
}

impl Default for MulticastConfig {
    fn default() -> Self {
        Self {
            port: 45_892,
            bind: None,
            interfaces: Vec::new(),
            group: Ipv4Addr::new(233, 252, 1, 32),
            group_v6: MULTICAST_GROUP_V6,
            ttl: 1,
            broadcast_only: false,
        }
    }
}

/// A discovery strategy that announces the node with IP multicast beacons, on each network interface separately.
///
/// A node sends a beacon every second while it is alone (more often at first), and every 4.5 to 6 s once it has peers.
/// Unlike broadcast, multicast needs no common subnet, and can cross routers that are configured to forward it.
/// Linux lets a node receive IPv4 beacons on 20 interfaces; the interface with the node's address is always among them.
///
/// If the node has a [cluster key](crate::security), the key encrypts its beacons, like the `secret` option in
/// libcluster.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::{Multicast, MulticastConfig};
///
/// let calls = Multicast::new(MulticastConfig { interfaces: vec!["eth1".into()], ..MulticastConfig::default() });
/// let builder = Cluster::builder().name("parking").key_file("cluster.key").min_nodes(2);
/// let builder = builder.net("10.0.0.0/8, 192.168.0.0/16").broadcast(false).discovery(calls);
/// ```
#[derive(Debug)]
pub struct Multicast {
    config: MulticastConfig,
    name: String,
    interval: Duration,
    logs_results: bool,
}

impl Multicast {
    /// Creates a multicast strategy with the group, port and interfaces in `config`.
    pub fn new(config: MulticastConfig) -> Self {
        Self {
            config,
            name: "multicast".to_owned(),
            interval: BeaconTimer::DEFAULT_INTERVAL_WITH_PEERS,
            logs_results: false,
        }
    }

    /// Sets the maximum interval between beacons once the node has peers. Default: 6 s.
    #[must_use]
    #[doc(alias = "with_interval")]
    pub fn every(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Sets the strategy's name in logs and events, to distinguish it from other multicast strategies.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Enables logging of each node from which a beacon arrives.
    #[must_use]
    pub fn log_results(self) -> Self {
        Self { logs_results: true, ..self }
    }
}

impl Default for Multicast {
    fn default() -> Self {
        Self::new(MulticastConfig::default())
    }
}

impl Strategy for Multicast {
    fn name(&self) -> &str {
        &self.name
    }

    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
        let family = self.config.bind.unwrap_or(context.own().ip());
        let beacons = BeaconSocket::new(family, self.config.port);
        let groups = MulticastBeaconTransport {
            config: self.config.clone(),
            is_v4: family.is_ipv4(),
            beacons,
            context: context.clone(),
            cluster_interface: None,
        };
        let mut calls = BeaconLoop::new(groups, self.interval, self.logs_results);
        Box::pin(async move { calls.run(context).await })
    }
}

/// The group on all interfaces.
#[derive(Debug)]
struct MulticastBeaconTransport {
    config: MulticastConfig,
    is_v4: bool,
    beacons: BeaconSocket,
    context: StrategyContext,
    /// The index of the interface that was first when the last beacon was sent.
    cluster_interface: Option<u32>,
}

impl MulticastBeaconTransport {
    /// The current interfaces to use, with one address of each. The cluster's interface is first: the one with this
    /// node's address or, behind NAT, the one that other hosts most likely reach.
    fn selected_interfaces(&self) -> Vec<InterfaceAddress> {
        let names = &self.config.interfaces;
        let mut links = list_interface_addresses();
        links.retain(|link| link.ip.is_ipv4() == self.is_v4 && (names.is_empty() || names.contains(&link.name)));
        if let Some(bind) = self.config.bind.filter(|bind| !bind.is_unspecified()) {
            links.retain(|link| link.ip == bind);
        }
        let own = self.context.own().ip();
        let routes = InterfaceRoutes::read();
        let is_own = |link: &InterfaceAddress| link.ip == own || (link.ip.is_loopback() && own.is_loopback());
        links.sort_by_cached_key(|link| (!is_own(link), link.rank(&routes)));
        let mut seen = BTreeSet::new();
        links.retain(|link| seen.insert(u64::from(link.index)));
        links
    }
}

impl BeaconTransport for MulticastBeaconTransport {
    fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        let group: IpAddr = if self.is_v4 { self.config.group.into() } else { self.config.group_v6.into() };
        let mut failed = match &self.config.interfaces[..] {
            [] => "no network interface on this host has a suitable address for multicast discovery; check the network"
                .to_owned(),
            names => format!("no usable network interface named {} exists; correct `interfaces`", names.join(", ")),
        };
        let mut sent = false;
        let mut joined = Ok(());
        let links = self.selected_interfaces();
        self.beacons.retain_interfaces(&links);
        let first = links.first().map(|link| link.index);
        // Other interfaces may hold all the memberships that a socket can have.
        if std::mem::replace(&mut self.cluster_interface, first).is_some_and(|former| Some(former) != first) {
            self.beacons.leave_all_groups();
        }
        for link in links {
            let to = if self.config.broadcast_only { link.broadcast_address() } else { Some(group) };
            let Some(to) = to else { continue };
            if to.is_multicast() {
                match self.beacons.join_multicast_group(to, &link) {
                    Err(why) if Some(link.index) == first => joined = Err(why),
                    Err(why) => log!(debug, why, "this node receives no beacons on one of its other interfaces"),
                    Ok(()) => {}
                }
            }
            match self.beacons.send(bytes, to, &link, self.config.ttl) {
                Ok(()) => sent = true,
                Err(error) => {
                    failed = format!(
                        "failed to send a discovery beacon to {to} on {}: {error}; check the interface's routes",
                        link.name
                    );
                }
            }
        }
        if sent { joined } else { Err(failed) }
    }

    async fn receive(&mut self) -> (SocketAddr, Bytes) {
        self.beacons.receive().await
    }

    fn accepts_source(&self, _: IpAddr) -> bool {
        // `ttl` already limits how far a beacon travels.
        true
    }
}
