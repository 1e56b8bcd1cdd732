//! How busy each node is: samples of the application, the score computed from them, when to publish it, and
//! which node should get work.
//!
//! ```text
//!   signals! ─▶ SignalSpec, typed methods ─▶ Gauge ── one atomic each ──┐
//!                                                                       ▼
//!   cpu, memory ─────────────────────────────────────────────────▶ GaugeBoard ─ each second ─▶ LoadPublisher ─▶ row
//!
//!   the rows of all members, how many roles each hosts ─▶ NodeLoad ─▶ AllocationList ─▶ least busy, or a random one
//! ```
//!
//! The row also contains the load bucket of its owner, which is used to place roles.
//!
//! Input: samples, from any thread, and the parts that other nodes published. Output: parts to publish, and members in
//! the order of their load. This module must not know how rows are replicated, which members are alive or what time it
//! is. Random numbers are passed in.

mod allocation_list;
mod declare;
mod gauge;
mod gauge_board;
mod publish;
mod score;
mod spec;

pub use allocation_list::{AllocationList, NodeLoad};
pub use gauge::{Gauge, Held, SampleError};
pub use gauge_board::{GaugeBoard, Signals, SignalsError};
pub use publish::{
    LoadPublisher, MIN_LOAD_PUBLISH_INTERVAL, SIGNALS_TABLE, decode_load_row, encode_load_row, load_bucket_of_row,
};
pub use score::{Part, fractional_load_bucket, load_bucket, total_load_score};
pub use spec::{SignalKind, SignalSpec};
