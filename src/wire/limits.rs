//! The bounds of everything that crosses the wire.

/// The largest datagram, in bytes of UDP payload. It fits an Ethernet frame with room for a tunnel (RFC 8085, 3.2).
pub const MAX_DATAGRAM_BYTES: usize = 1_400;

/// The limit for announcements, membership and rows, in bytes of UDP payload. Every IPv6 path carries
/// that with all headers (RFC 8200, 5), and QUIC requires as much (RFC 9000, 14). A larger datagram may
/// vanish in a tunnel without an error.
pub const MIN_MTU_SAFE_DATAGRAM_BYTES: usize = 1_200;

/// What sealing adds to a datagram, in bytes.
pub const ENCRYPTION_OVERHEAD_BYTES: usize = 56;

/// The limit before sealing. It holds without a key as well, so that setting a key changes no limit.
pub const MAX_PLAINTEXT_BYTES: usize = MIN_MTU_SAFE_DATAGRAM_BYTES - ENCRYPTION_OVERHEAD_BYTES;

/// The largest frame of a stream, in bytes without its length prefix.
pub const MAX_FRAME_BYTES: usize = 1 << 20;

/// The largest frame of a stream on which neither rows nor messages are due, in bytes without its length prefix. That
/// is every stream before its hello, and a watch stream always. A hello takes less than 300 bytes.
pub const MAX_CONTROL_FRAME_BYTES: usize = 4 << 10;

/// The largest number of members that a node keeps. It also bounds the listed disks that are awaited, and the evicted
/// nodes that still count for a majority.
pub const MAX_MEMBERS: usize = 4_096;
