//! Why a node cannot listen where its settings say.

use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::discovery::{Nets, NoInterface};

/// Why a node cannot listen there.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// This host has no address in the subnet.
    #[error(transparent)]
    NoInterface(#[from] NoInterface),
    /// All ports after the cluster port are taken.
    #[error("no port from {first} to {last} is free on {ip}; stop some nodes, or choose another cluster port")]
    NoFreePort {
        /// The node's own address.
        ip: IpAddr,
        /// The first port tried.
        first: u16,
        /// The last port tried.
        last: u16,
    },
    /// The configured port is taken.
    #[error("{address} is in use; choose another port, or leave own_port unset to use the first free port")]
    Occupied {
        /// The configured port on the own address.
        address: SocketAddr,
    },
    /// The configured port is the cluster port, which all nodes of the host share.
    #[error(
        "{port} is the cluster port, which is reserved for discovery beacons; choose a different own_port, or leave \
         it unset"
    )]
    ClusterPort {
        /// The port.
        port: u16,
    },
    /// The configured own address is not in the subnet.
    #[error("the bind address {bind} is outside the cluster's subnet {nets}; correct `bind` or `net`")]
    BindOutside {
        /// The address.
        bind: IpAddr,
        /// The subnets.
        nets: Nets,
    },
    /// The advertised address is not in the subnet, so that others would ignore the node.
    #[error(
        "the advertised address {advertise} is outside the cluster's subnet {nets}; correct `advertise` or `net`, or \
         behind NAT set `net` to the subnet of the advertised addresses, and `bind` to \"0.0.0.0\""
    )]
    AdvertiseOutside {
        /// The address.
        advertise: IpAddr,
        /// The subnets.
        nets: Nets,
    },
    /// The operating system refuses for another reason.
    #[error("{address} cannot be bound: {source}; use an address of this host, and a port that this user may open")]
    Io {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The advertised address and the bound one are not both IPv4 or both IPv6.
    #[error(
        "the advertised address {advertise} and the bind address {bind} use different IP versions; use the same IP \
         version for `advertise`, `bind` and `net`"
    )]
    AdvertiseFamily {
        /// The advertised address.
        advertise: IpAddr,
        /// The address at which the node would listen.
        bind: IpAddr,
    },
    /// The name to advertise is no interface of this host, and cannot be resolved as a host name.
    #[error(
        "{name:?} is not a local network interface with an address, and cannot be resolved as a host name: {source}; \
         correct the name, or use an IP address"
    )]
    AdvertiseUnresolved {
        /// The name.
        name: String,
        /// The error of the resolver.
        source: io::Error,
    },
    /// The host has this IPv6 address, but duplicate address detection has not confirmed it.
    #[error(
        "{ip} is still tentative, or failed duplicate address detection; check that its interface has a carrier, and \
         that no other host has this address"
    )]
    Tentative {
        /// The address.
        ip: IpAddr,
    },
}
