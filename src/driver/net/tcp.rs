//! Opens TCP connections, and sets their options.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::util::log::log;

/// How long a connect may take. Windows repeats a refused one, and reports the refusal after just over two seconds.
const TCP_CONNECT_TIMEOUT: Duration = Duration::from_secs(if cfg!(windows) { 3 } else { 2 });

/// The system probes a connection after this time without traffic. Firewalls forget an idle one after a few minutes,
/// and then drop the packet that tells of a killed process. Failed probes only close the stream.
const TCP_KEEPALIVE_TIME: Duration = Duration::from_secs(60);

/// Sets the options of a stream. It also works without them.
pub(super) fn set_stream_options(tcp: &TcpStream) {
    // Frames are whole messages, so waiting for more bytes would only delay them.
    if let Err(error) = tcp.set_nodelay(true) {
        log!(debug, %error, "failed to set TCP_NODELAY");
    }
    let keepalive = TcpKeepalive::new().with_time(TCP_KEEPALIVE_TIME);
    // There, one call sets both times.
    #[cfg(windows)]
    let keepalive = keepalive.with_interval(TCP_KEEPALIVE_TIME);
    if let Err(error) = SockRef::from(tcp).set_tcp_keepalive(&keepalive) {
        log!(debug, %error, "failed to enable TCP keepalive");
    }
}

/// Connects from the node's own address, so that others see a source inside the subnet even if the route uses another
/// interface. Behind address translation, that address differs from the advertised one.
///
/// The socket is bound only if the route has another source. A bound socket shares its port with no other stream, also
/// for a minute after it is closed, and the search for a free port gets slow once thousands are taken.
pub(super) async fn connect_from_local_address(own: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if needs_binding(own, to) {
        socket.bind(SocketAddr::new(own, 0))?;
    }
    timeout(TCP_CONNECT_TIMEOUT, socket.connect(to)).await?
}

fn needs_binding(own: IpAddr, to: SocketAddr) -> bool {
    !own.is_unspecified() && source_of_route(to) != Some(own)
}

/// The address from which this host would send to `to`. Sends nothing.
fn source_of_route(to: SocketAddr) -> Option<IpAddr> {
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, None).ok()?;
    socket.connect(&to.into()).ok()?;
    Some(socket.local_addr().ok()?.as_socket()?.ip())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Only Linux has more than one address on the loopback interface.
    #[tokio::test]
    async fn a_stream_is_bound_only_if_its_route_has_another_source() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = listener.local_addr().unwrap();
        for (own, is_bound) in [(IpAddr::from([127, 0, 0, 1]), false), (IpAddr::from([127, 0, 0, 2]), true)] {
            assert_eq!(needs_binding(own, to), is_bound, "{own}");
            let _stream = connect_from_local_address(own, to).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), own);
        }
    }
}
