//! Finds out which members are alive: SWIM through `foca`, plus what `foca` lacks.
//!
//! ```text
//!   datagrams ──▶ ┌───────────────────────── Swim ──────────────────────────┐ ──▶ datagrams
//!   deadlines ──▶ │ Foca ── ObservingSwimCodec (sees applied, sent records) │ ──▶ MemberChange: Up, Suspected,
//!   push-pull ──▶ │  └─ FocaRuntime (timers, outbox) ─▶ filter ─▶ MemberList│     Refuted, Down, Replaced, Renewed,
//!                 └─────────────────────────────────────────────────────────┘     Moved
//!   MemberChange ─(engine)─▶ TcpLivenessWatcher: idle streams to three successors on a ring ─▶ Open, Close,
//!                                ▲ stream opened, refused or closed;                   ReportRefusal, RequestCheck,
//!                                  reports of other watchers                           Suspect, Down ─(engine)─▶ Swim
//!   MemberChange ─(engine)─▶ view: members that declared themselves ready and are not Down (computed in the engine)
//! ```
//!
//! Input: bytes, member records and the time. Output: bytes, changes and the next deadline. This module knows no
//! sockets, streams or clocks, and not the data that members replicate. [`Swim`] and [`TcpLivenessWatcher`] do not know
//! each other: the engine passes the output of one to the other.
//!
//! The protocol is SWIM with suspicion (Das, Gupta, Motivala: "SWIM", 2002). Two parts come from Lifeguard (Dadgar,
//! Phillips, Currey: "Lifeguard", 2017): local health, and the direct notice to suspects.

mod compact_probe;
mod decoded_datagram;
mod down_cause;
mod foca_runtime;
mod identity;
mod local_health;
mod member_list;
mod observing_codec;
mod raw_datagrams;
mod round_trips;
mod swim;
mod timing;
mod watch_ring;
mod watch_streams;

#[cfg(test)]
mod tests;

pub use compact_probe::CompactProbe;
pub use decoded_datagram::SwimDatagram;
pub use down_cause::DownCause;
pub use identity::Identity;
pub use member_list::{MemberChange, MemberRecord, SwimState};
#[cfg(feature = "internals")]
pub(crate) use raw_datagrams::swim_datagram_label;
pub use swim::{DownProcess, Probes, Swim, SwimDropReason, SwimOutput, SwimStats};
pub use timing::{SwimTiming, TimingError};
pub(crate) use timing::{check_timer_ratios, check_timer_resolution};
pub use watch_streams::{LivenessWatchOutput, TcpLivenessWatcher};
