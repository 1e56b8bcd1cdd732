//! The transport of rows: as deltas in datagrams, and in repair sessions over streams if that failed.
//!
//! ```text
//!   local writes ─▶ pack_rows ───▶ datagrams to all members, or to a few that forward new rows
//!        └ too many, or too large ─▶ push ─▶ streams to all members
//!                                        │ lost, or too slow
//!                                        ▼
//!   digests ─────▶ RepairScheduler ─▶ RepairRequester ◀── rows ── RepairResponder
//!   gaps in the context ──▶─┘
//! ```
//!
//! These are pure state machines: they take what arrived and return what is due. The engine knows which peers there
//! are, and encodes the messages around the rows.

mod cluster_time;
mod codec;
mod delta;
mod peer_clock;
mod push;
mod scheduler;
mod session;

pub use cluster_time::ClusterTime;
pub use codec::RowDecoder;
#[cfg(any(test, feature = "internals"))]
pub use delta::pack_rows;
pub use delta::{
    GOSSIP_FANOUT, MAX_PEERS_FOR_DIRECT_BROADCAST, MAX_PUSHERS_IN_REPAIR_REQUEST, PackedRows, gossip_targets,
    pack_rows_unbounded, unpack_rows,
};
pub(crate) use delta::{indivisible_runs, pack_row_runs, pack_rows_in_frame};
pub use peer_clock::PeerClockEstimator;
pub(crate) use push::DELTA_DATAGRAM_RATE;
pub use push::{MAX_PUSH_BACKLOG_BYTES, PushBacklog, PushCursor};
pub use scheduler::{RepairKind, RepairScheduler, StateDigests};
pub use session::{MAX_ROW_FRAMES_IN_FLIGHT, RepairFrame, RepairRequester, RepairResponder, TARGET_ROW_FRAME_BYTES};
