//! The node's own UDP socket.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use tokio::net::UdpSocket;

use super::counters::DriverCounters;
use crate::engine::Input;
use crate::time::Instant;
use crate::util::log::log;
use crate::wire::MAX_DATAGRAM_BYTES;

/// Two handles of one socket.
#[derive(Debug)]
pub(in crate::driver) struct UdpHandles {
    /// Not of tokio, which treats a socket as full until its first event, and after a full buffer until the next
    /// event. A send never waits, and the kernel knows whether the buffer is full.
    pub(in crate::driver) sender: Arc<std::net::UdpSocket>,
    receiver: UdpSocket,
}

impl UdpHandles {
    /// `socket` must not block. Must be called within the runtime that receives.
    pub(in crate::driver) fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        let receiver = socket.try_clone()?;
        // Otherwise a child process inherits the copy, and keeps the port (rust-lang/rust#70719).
        #[cfg(windows)]
        if let Err(error) = socket2::SockRef::from(&receiver).set_no_inherit(true) {
            log!(debug, %error, "child processes may inherit a socket");
        }
        Ok(Self { receiver: UdpSocket::from_std(receiver)?, sender: Arc::new(socket) })
    }
}

/// Sends and receives datagrams up to the maximum size, and counts the dropped ones.
pub(in crate::driver) struct DatagramSocket {
    sender: Arc<std::net::UdpSocket>,
    receiver: UdpSocket,
    /// Whether nothing waits for `receiver` yet.
    is_new: bool,
    counts: Arc<DriverCounters>,
    /// When it was last reported that an address cannot be reached.
    unreachable: BTreeMap<SocketAddr, Instant>,
}

impl DatagramSocket {
    /// Minimum time between two reports that an address is unreachable. The engine answers a report with a probe,
    /// which would cause the next report.
    const UNREACHABLE_REPORT_INTERVAL: Duration = Duration::from_secs(1);
    /// Maximum number of remembered addresses. Further ones are not reported.
    const MAX_UNREACHABLE_ADDRESSES: usize = 4_096;

    pub(in crate::driver) fn new(socket: UdpHandles, counts: Arc<DriverCounters>) -> Self {
        Self { sender: socket.sender, receiver: socket.receiver, is_new: false, counts, unreachable: BTreeMap::new() }
    }

    /// Switches to another socket.
    pub(in crate::driver) fn replace_socket(&mut self, socket: UdpHandles) {
        self.sender = socket.sender;
        self.receiver = socket.receiver;
        self.is_new = true;
        self.unreachable.clear();
    }

    /// Whether the socket has changed since the last call, and must be polled anew.
    pub(in crate::driver) fn take_is_new(&mut self) -> bool {
        std::mem::take(&mut self.is_new)
    }

    /// Ready when there may be something to receive.
    pub(in crate::driver) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        match self.receiver.poll_recv_ready(context) {
            Poll::Ready(Ok(())) => Poll::Ready(()),
            // After an error, the runtime is shutting down.
            _ => Poll::Pending,
        }
    }

    /// The next datagram, if there is one. Errors are only counted: they belong to an earlier
    /// datagram, and its receiver is unknown.
    pub(in crate::driver) fn receive(&self, ask: AskForDatagrams) -> DatagramReceiveResult {
        let mut bytes = [0; MAX_DATAGRAM_BYTES + 1];
        let received = match ask {
            AskForDatagrams::Runtime => self.receiver.try_recv_from(&mut bytes),
            AskForDatagrams::Kernel => self.sender.recv_from(&mut bytes),
        };
        match received {
            Ok((length, from)) => {
                DriverCounters::increment(&self.counts.datagrams_received);
                if length > MAX_DATAGRAM_BYTES {
                    DriverCounters::increment(&self.counts.datagrams_oversized);
                    return DatagramReceiveResult::Dropped;
                }
                DatagramReceiveResult::Datagram(from, Bytes::copy_from_slice(&bytes[..length]))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => DatagramReceiveResult::Nothing,
            Err(error) => {
                // Windows reports a datagram that exceeds the buffer as an error (WSAEMSGSIZE).
                log!(trace, %error, "receiving a datagram failed");
                DriverCounters::increment(&self.counts.datagram_errors);
                DatagramReceiveResult::Dropped
            }
        }
    }

    /// Sends a datagram or drops it. Returns `Unreachable` if the operating system reports that it cannot be delivered.
    pub(in crate::driver) fn send(&mut self, now: Instant, to: SocketAddr, bytes: &[u8]) -> Option<Input> {
        if bytes.len() > MAX_DATAGRAM_BYTES {
            log!(trace, %to, bytes = bytes.len(), "dropped an oversized datagram");
            DriverCounters::increment(&self.counts.datagrams_oversized);
            return None;
        }
        let counter = match self.sender.send_to(bytes, to) {
            Ok(_) => &self.counts.datagrams_sent,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => &self.counts.datagrams_blocked,
            Err(error) => {
                DriverCounters::increment(&self.counts.datagram_errors);
                log!(trace, %to, %error, "failed to send a datagram");
                return (is_unreachable_error(error.kind()) && self.should_report_unreachable(now, to))
                    .then_some(Input::Unreachable { to });
            }
        };
        DriverCounters::increment(counter);
        None
    }

    fn should_report_unreachable(&mut self, now: Instant, to: SocketAddr) -> bool {
        if self.unreachable.len() >= Self::MAX_UNREACHABLE_ADDRESSES {
            self.unreachable.clear();
        }
        let last = self.unreachable.insert(to, now);
        let report = last.is_none_or(|last| now.since(last) >= Self::UNREACHABLE_REPORT_INTERVAL);
        if let (false, Some(last)) = (report, last) {
            self.unreachable.insert(to, last);
        }
        report
    }
}

/// Who is asked whether a datagram has arrived.
#[derive(Clone, Copy)]
pub(in crate::driver) enum AskForDatagrams {
    /// It costs no system call, but knows only what had arrived when it last looked at its sockets.
    Runtime,
    Kernel,
}

/// The result of an attempt to receive.
pub(in crate::driver) enum DatagramReceiveResult {
    Datagram(SocketAddr, Bytes),
    Dropped,
    Nothing,
}

/// Whether an error means that the address cannot be reached. A refusal may belong to the previous datagram: systems
/// differ in whether and when they report an ICMP error to an unconnected socket. That costs one unnecessary probe.
fn is_unreachable_error(kind: io::ErrorKind) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
    matches!(kind, ConnectionRefused | HostUnreachable | NetworkUnreachable)
}
