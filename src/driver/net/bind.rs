//! Chooses the node's own port, and binds its sockets.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use super::address_choice::{AddressChoice, choose_addresses, is_address_of_this_host};
use super::bind_error::BindError;
use super::datagrams::UdpHandles;
use crate::discovery::{AmbiguousAddress, LocalAddress, Nets};
use crate::util::log::log;

/// Where a node is to listen.
#[derive(Clone, Debug)]
pub struct BindConfig {
    /// The subnets of the cluster. The node's own address lies in one of them, and beacons from outside are ignored.
    pub nets: Nets,
    /// The port of the beacons, the same for all nodes; 0 for none. A node's own port is the first free one after it.
    pub cluster_port: u16,
    /// The node's own address, if the host has several in the subnets.
    pub bind: Option<LocalAddress>,
    /// The node's own port instead of the first free one; 0 for any free port.
    pub port: Option<u16>,
    /// The address that other nodes use, if it differs from the bound one. Port 0 stands for the node's own port.
    /// A name that no interface has is resolved as a host name.
    pub advertise: Option<(LocalAddress, u16)>,
}

/// A node's own sockets, not served yet.
#[derive(Debug)]
pub struct BoundSockets {
    pub(in crate::driver) udp: UdpHandles,
    pub(in crate::driver) tcp: TcpListener,
    pub(in crate::driver) bound: SocketAddr,
    pub(in crate::driver) advertised: SocketAddr,
    pub(in crate::driver) nets: Nets,
    pub(in crate::driver) cluster_port: u16,
    /// The node's own port, if it was configured.
    pub(in crate::driver) fixed_port: Option<u16>,
    /// The node's own address, if it was configured.
    pub(in crate::driver) configured_bind: Option<LocalAddress>,
    /// The advertised address, if it was configured.
    pub(in crate::driver) advertise: Option<(LocalAddress, u16)>,
    ambiguity: Option<AmbiguousAddress>,
}

impl BoundSockets {
    /// The advertised address, at which others reach this node.
    pub fn advertised_address(&self) -> SocketAddr {
        self.advertised
    }

    /// The choice of the bound address, if other interfaces would fit too.
    pub(crate) fn ambiguous_address(&self) -> Option<&AmbiguousAddress> {
        self.ambiguity.as_ref()
    }

    /// The subnets of the cluster.
    pub fn subnets(&self) -> &Nets {
        &self.nets
    }
}

/// How many ports after the cluster port are tried.
const MAX_BIND_PORTS_TRIED: u16 = 512;
/// How long to wait for a configured port that is still taken.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for duplicate address detection (RFC 4862, 5.4). By default it takes up to two seconds, once the
/// interface has a carrier.
const TENTATIVE_ADDRESS_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of the socket buffers in bytes, enough for bursts. The kernel caps it at its limit (`net.core.rmem_max`).
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// Binds a node's own UDP and TCP sockets, both at one port. Must be called within a tokio runtime.
pub async fn bind_node_sockets(config: &BindConfig) -> Result<BoundSockets, BindError> {
    let nets = &config.nets;
    let cluster_port = config.cluster_port;
    let (advertise, advertised_port) = config.advertise.as_ref().map(|(place, port)| (place, *port)).unzip();
    let AddressChoice { bind: ip, advertise, ambiguity } =
        choose_addresses(nets, config.bind.as_ref(), advertise).await?;
    let (advertised_ip, advertise) = advertise.unzip();
    let fixed_port = config.port.filter(|port| *port > 0);
    if fixed_port == Some(cluster_port) {
        return Err(BindError::ClusterPort { port: cluster_port });
    }
    let (udp, tcp, bound) = bind_with_retry(ip, config).await?;
    let mut advertised = advertised_ip.zip(advertised_port).map_or(bound, SocketAddr::from);
    if advertised.port() == 0 {
        advertised.set_port(bound.port());
    }
    Ok(BoundSockets {
        udp,
        tcp,
        bound,
        advertised,
        nets: nets.clone(),
        cluster_port,
        fixed_port,
        configured_bind: config.bind.clone(),
        advertise: advertise.zip(advertised_port),
        ambiguity,
    })
}

/// The UDP and the TCP socket, and the address of both.
pub(in crate::driver) type UdpAndTcpSockets = (UdpHandles, TcpListener, SocketAddr);

/// Binds sockets at another address of the host. They keep the port, unless it is taken there and none was configured.
pub(in crate::driver) fn rebind_node_sockets(
    ip: IpAddr,
    port: u16,
    asked: Option<u16>,
    cluster_port: u16,
) -> Result<UdpAndTcpSockets, BindError> {
    match bind_exact(SocketAddr::new(ip, port)) {
        Err(BindError::Occupied { .. }) if asked.is_none() && cluster_port == 0 => bind_exact(SocketAddr::new(ip, 0)),
        Err(BindError::Occupied { .. }) if asked.is_none() => bind_first_free_port(ip, cluster_port),
        bound => bound,
    }
}

/// Retries while the address is tentative, as just after boot, and while the port is taken. A node that was just
/// dropped keeps its port for a moment, because its sockets close on the thread that served them. With port 0, the
/// system may choose a port that is free for TCP but taken for UDP.
async fn bind_with_retry(ip: IpAddr, config: &BindConfig) -> Result<UdpAndTcpSockets, BindError> {
    let begin = tokio::time::Instant::now();
    loop {
        let bound = match config.port {
            Some(port) => bind_exact(SocketAddr::new(ip, port)),
            None => bind_first_free_port(ip, config.cluster_port),
        };
        let timeout = match bound {
            Err(BindError::Occupied { .. }) => PORT_RELEASE_TIMEOUT,
            Err(BindError::Tentative { .. }) => TENTATIVE_ADDRESS_TIMEOUT,
            _ => Duration::ZERO,
        };
        if begin.elapsed() >= timeout {
            return bound;
        }
        tokio::time::sleep(timeout / 50).await;
    }
}

fn bind_exact(address: SocketAddr) -> Result<UdpAndTcpSockets, BindError> {
    let ip = address.ip();
    bind_tcp_and_udp(address).map_err(|source| match source.kind() {
        io::ErrorKind::AddrInUse => BindError::Occupied { address },
        io::ErrorKind::AddrNotAvailable if ip.is_ipv6() && is_address_of_this_host(ip) => BindError::Tentative { ip },
        _ => BindError::Io { address, source },
    })
}

fn bind_first_free_port(ip: IpAddr, cluster_port: u16) -> Result<UdpAndTcpSockets, BindError> {
    let first = cluster_port.saturating_add(1);
    let last = cluster_port.saturating_add(MAX_BIND_PORTS_TRIED);
    if first == cluster_port {
        return Err(BindError::NoFreePort { ip, first, last });
    }
    for port in first..=last {
        match bind_exact(SocketAddr::new(ip, port)) {
            Err(BindError::Occupied { .. }) => {}
            // Windows denies access to ports that are reserved for other programs.
            Err(BindError::Io { source, .. }) if source.kind() == io::ErrorKind::PermissionDenied => {}
            bound => return bound,
        }
    }
    Err(BindError::NoFreePort { ip, first, last })
}

/// Binds TCP first and listens, which detects a taken port: with SO_REUSEADDR a second
/// socket can be bound but not listen.
fn bind_tcp_and_udp(address: SocketAddr) -> io::Result<UdpAndTcpSockets> {
    let tcp = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // Without this option, the port of a stopped node stays taken for minutes. On Windows
    // it would take ports from others.
    #[cfg(unix)]
    tcp.set_reuse_address(true)?;
    tcp.set_nonblocking(true)?;
    tcp.bind(&address.into())?;
    tcp.listen(1_024)?;
    let tcp = TcpListener::from_std(tcp.into())?;
    // Differs from `address` if that has port 0.
    let address = tcp.local_addr()?;

    let udp = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    for buffer in [udp.set_recv_buffer_size(SOCKET_BUFFER_BYTES), udp.set_send_buffer_size(SOCKET_BUFFER_BYTES)] {
        if let Err(error) = buffer {
            log!(debug, %error, "failed to resize a socket buffer");
        }
    }
    if address.is_ipv4() {
        udp.set_broadcast(true)?;
    }
    udp.set_nonblocking(true)?;
    udp.bind(&address.into())?;
    Ok((UdpHandles::new(udp.into())?, tcp, address))
}
