//! The sockets of the resolver: those of tokio, with streams that raise no SIGPIPE.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use hickory_resolver::net::runtime::iocompat::AsyncIoTokioAsStd;
use hickory_resolver::net::runtime::{RuntimeProvider, TokioHandle, TokioRuntimeProvider, TokioTime};
use tokio::net::{TcpStream, UdpSocket};

use crate::util::no_sigpipe::NoSigpipe;

type SocketFuture<S> = Pin<Box<dyn Future<Output = io::Result<S>> + Send>>;

#[derive(Clone, Default)]
pub(super) struct ResolverSockets(TokioRuntimeProvider);

impl RuntimeProvider for ResolverSockets {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = UdpSocket;
    type Tcp = AsyncIoTokioAsStd<NoSigpipe<TcpStream>>;

    fn create_handle(&self) -> Self::Handle {
        self.0.create_handle()
    }

    fn connect_tcp(
        &self,
        to: SocketAddr,
        from: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> SocketFuture<Self::Tcp> {
        let connecting = self.0.connect_tcp(to, from, timeout);
        Box::pin(async move { Ok(AsyncIoTokioAsStd(NoSigpipe(connecting.await?.0))) })
    }

    fn bind_udp(&self, local: SocketAddr, server: SocketAddr) -> SocketFuture<Self::Udp> {
        self.0.bind_udp(local, server)
    }
}
