//! The socket for beacons, on a port that all nodes of a host share. It receives
//! broadcasts, and groups on each interface.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use bytes::Bytes;
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, SockRef, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::Instant;

use super::interfaces::InterfaceAddress;
use crate::util::log::log;
use crate::wire::MAX_DATAGRAM_BYTES;

/// Whether the system takes the index of an interface to join an IPv4 group. macOS ignores the index, and joins on the
/// interface of its default route. All systems take an address, but on Linux several interfaces often share one.
const JOINS_IPV4_GROUPS_BY_INDEX: bool = cfg!(any(target_os = "linux", target_os = "android"));

/// The errors of Windows for a datagram that is longer than the buffer, and for one whose time to live has expired.
/// No other system has errors with these numbers.
const WSAEMSGSIZE: i32 = 10_040;
const WSAENETRESET: i32 = 10_052;

/// Receives the beacons of the subnet. While the port cannot be bound, the bind is retried.
#[derive(Debug)]
pub(crate) struct BeaconSocket {
    address: SocketAddr,
    socket: Option<UdpSocket>,
    /// The groups that were joined, each with the index of its interface.
    joined: Vec<(IpAddr, u32)>,
    retry_at: Instant,
    warned: bool,
}

impl BeaconSocket {
    const BIND_RETRY_DELAY: Duration = Duration::from_secs(3);

    /// For the given port, in the address family of `own`.
    pub(crate) fn new(own: IpAddr, port: u16) -> Self {
        // Bound to the unspecified address, since a socket bound to a unicast address receives no broadcasts.
        let any: IpAddr =
            if own.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { IpAddr::from(Ipv6Addr::UNSPECIFIED) };
        let address = SocketAddr::new(any, port);
        Self { address, socket: None, joined: Vec::new(), retry_at: Instant::now(), warned: false }
    }

    /// Joins a group on an interface, unless the port cannot be bound. If that fails, the next call tries again.
    pub(super) fn join_multicast_group(&mut self, group: IpAddr, on: &InterfaceAddress) -> Result<(), String> {
        self.bind_if_due();
        let Some(socket) = self.socket.as_ref().filter(|_| !self.has_joined(group, on)) else { return Ok(()) };
        let socket = SockRef::from(socket);
        let joined = match group {
            IpAddr::V4(group) => {
                socket.join_multicast_v4_n(&group, &ipv4_group_interface(on, JOINS_IPV4_GROUPS_BY_INDEX))
            }
            IpAddr::V6(group) => socket.join_multicast_v6(&group, on.index),
        };
        match joined {
            // `AddrInUse`: the interface went away and came back between two calls.
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => Err(format!(
                "failed to join the multicast group {group} on {}, so no beacon arrives there: {error}; on Linux, \
                 raise net.ipv4.igmp_max_memberships or net.core.optmem_max, or list other nodes in `peers`",
                on.name
            )),
            _ => {
                self.joined.push((group, on.index));
                Ok(())
            }
        }
    }

    pub(super) fn has_joined(&self, group: IpAddr, on: &InterfaceAddress) -> bool {
        self.joined.contains(&(group, on.index))
    }

    /// Leaves all groups if one of their interfaces is gone, and the caller joins the others again. Linux allows a
    /// socket 20 groups, and not every system can leave a single one without its interface.
    pub(super) fn retain_interfaces(&mut self, links: &[InterfaceAddress]) {
        if !self.joined.iter().all(|(_, index)| links.iter().any(|link| link.index == *index)) {
            self.leave_all_groups();
        }
    }

    pub(super) fn leave_all_groups(&mut self) {
        self.joined.clear();
        self.socket = None;
    }

    /// Sends to a group, or to the broadcast address of a link.
    pub(super) fn send(&mut self, bytes: &[u8], to: IpAddr, on: &InterfaceAddress, ttl: u8) -> io::Result<()> {
        self.bind_if_due();
        let Some(socket) = &self.socket else { return Err(io::ErrorKind::AddrInUse.into()) };
        let socket = SockRef::from(socket);
        let to: SocketAddr = match (to, on.ip) {
            (IpAddr::V4(to), IpAddr::V4(own)) => {
                socket.set_multicast_if_v4(&own)?;
                socket.set_multicast_ttl_v4(ttl.into())?;
                (to, self.address.port()).into()
            }
            (IpAddr::V6(to), _) => {
                socket.set_multicast_if_v6(on.index)?;
                socket.set_multicast_hops_v6(ttl.into())?;
                SocketAddrV6::new(to, self.address.port(), 0, on.index).into()
            }
            _ => return Err(io::ErrorKind::AddrNotAvailable.into()),
        };
        socket.send_to(bytes, &to.into()).map(drop)
    }

    /// The next datagram and its sender. While the socket cannot be bound, this waits and tries again
    /// every three seconds. Cancel safe.
    pub(super) async fn receive(&mut self) -> (SocketAddr, Bytes) {
        loop {
            let Some(socket) = &self.socket else {
                tokio::time::sleep_until(self.retry_at).await;
                self.bind();
                continue;
            };
            let mut bytes = [0; MAX_DATAGRAM_BYTES + 1];
            match socket.recv_from(&mut bytes).await {
                Ok((length, from)) => return (from, Bytes::copy_from_slice(&bytes[..length])),
                Err(error) if is_about_one_datagram(&error) => {}
                Err(error) => self.on_socket_error(&error),
            }
        }
    }

    fn bind_if_due(&mut self) {
        if self.socket.is_none() && self.retry_at <= Instant::now() {
            self.bind();
        }
    }

    fn bind(&mut self) {
        match bind_shared_beacon_port(self.address) {
            Ok(socket) => {
                if self.warned {
                    log!(info, address = %self.address, "this node is receiving discovery beacons again");
                }
                self.warned = false;
                self.joined.clear();
                self.socket = Some(socket);
            }
            Err(error) => self.on_socket_error(&error),
        }
    }

    fn on_socket_error(&mut self, error: &io::Error) {
        if !self.warned {
            log!(warn,
                address = %self.address, %error,
                "this node cannot receive discovery beacons on the cluster port; retrying every few seconds"
            );
        }
        self.warned = true;
        self.socket = None;
        self.retry_at = Instant::now() + Self::BIND_RETRY_DELAY;
    }
}

/// How to name an interface when an IPv4 group is joined.
fn ipv4_group_interface(on: &InterfaceAddress, by_index: bool) -> InterfaceIndexOrAddress {
    match on.ip {
        IpAddr::V4(ip) if !by_index => InterfaceIndexOrAddress::Address(ip),
        _ => InterfaceIndexOrAddress::Index(on.index),
    }
}

/// Whether an error of receiving leaves the socket usable. Windows reports that a datagram was too long, which other
/// systems truncate, and that an earlier one did not arrive.
fn is_about_one_datagram(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionReset || matches!(error.raw_os_error(), Some(WSAEMSGSIZE | WSAENETRESET))
}

/// Binds the port that all nodes of a host share. With both options set, Linux and the BSDs deliver a
/// broadcast to each of their sockets.
fn bind_shared_beacon_port(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_reuse_address(true)?;
    #[cfg(all(unix, not(any(target_os = "solaris", target_os = "illumos"))))]
    socket.set_reuse_port(true)?;
    if address.is_ipv4() {
        socket.set_broadcast(true)?;
    } else {
        socket.set_only_v6(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_datagram_on_windows_does_not_close_the_socket() {
        assert!(is_about_one_datagram(&io::Error::from_raw_os_error(10_040)));
        assert!(is_about_one_datagram(&io::ErrorKind::ConnectionReset.into()));
        assert!(!is_about_one_datagram(&io::ErrorKind::NetworkDown.into()));
    }

    /// Joins as on macOS. The index is wrong, so only the address can have named the interface.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_group_that_is_joined_by_address_receives_on_that_interface() {
        let mut loopback = InterfaceAddress::for_test("lo", Ipv4Addr::LOCALHOST.into());
        loopback.index = u32::MAX;
        let group = Ipv4Addr::new(233, 252, 0, 1);
        let socket = bind_shared_beacon_port((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
        SockRef::from(&socket).join_multicast_v4_n(&group, &ipv4_group_interface(&loopback, false)).unwrap();
        let mut sender = BeaconSocket::new(loopback.ip, socket.local_addr().unwrap().port());
        sender.send(b"here", group.into(), &loopback, 0).unwrap();
        let mut bytes = [0; 8];
        let length = tokio::time::timeout(Duration::from_secs(20), socket.recv(&mut bytes)).await.unwrap().unwrap();
        assert_eq!(&bytes[..length], b"here");
    }

    #[tokio::test(start_paused = true)]
    async fn a_taken_port_is_tried_again_until_it_is_free() {
        let outsider = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
        let port = outsider.local_addr().unwrap().port();
        let mut socket = BeaconSocket::new(Ipv4Addr::LOCALHOST.into(), port);
        let minute = tokio::time::timeout(Duration::from_secs(60), socket.receive());
        assert!(minute.await.is_err(), "heard something on a port that is not its own");
        drop(outsider);
        let caller = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let call = async {
            loop {
                caller.send_to(b"here", ("127.0.0.1", port)).unwrap();
                tokio::time::advance(Duration::from_millis(100)).await;
            }
        };
        let heard = tokio::time::timeout(Duration::from_secs(600), async {
            tokio::select! { heard = socket.receive() => heard, () = call => unreachable!() }
        });
        assert_eq!(&heard.await.expect("bound at last").1[..], b"here");
    }
}
