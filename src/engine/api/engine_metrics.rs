//! What an engine measures for operators. No decision depends on it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::engine::api::blocker::Blocker;
use crate::engine::api::event::Event;
use crate::engine::api::reasons::StopReason;
use crate::engine::api::stats::EngineStats;
use crate::engine::protocol::message::kind;
use crate::id::ReplicaId;
use crate::membership::Probes;
use crate::time::{Histogram, Instant};
use crate::wire::{self, Versions};

/// The measurements of an engine at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct EngineMetrics {
    /// The name of the cluster.
    pub cluster: String,
    /// The counters of drops and repairs.
    pub stats: EngineStats,
    /// The other counters.
    pub counters: EngineCounters,
    /// The probes of SWIM.
    pub probes: Probes,
    /// The number of open streams.
    pub streams_open: usize,
    /// The clock of this host minus the time of the cluster, in milliseconds.
    pub clock_offset_ms: i64,
    /// Why this node is not ready, or the members do not agree.
    pub blocker: Option<Blocker>,
    /// This node and all members that it knows.
    pub members: BTreeMap<ReplicaId, MemberMetrics>,
}

/// What this node has measured of one member.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct MemberMetrics {
    /// The smoothed round trip of digests.
    pub round_trip: Option<Duration>,
    /// The time that it announces minus the clock of this host, in milliseconds.
    pub clock_offset_ms: Option<i64>,
    /// The versions that it speaks.
    pub protocol: Option<Versions>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// What it says of itself: `well`, `leaving`, `stalled`, `late` or `unready`.
    pub health: Option<&'static str>,
    /// The age of the oldest write of this node that it lacked at its last answer, less up to a second.
    pub lag: Duration,
    /// For how long its audits have shown the same difference of rows.
    pub difference_age: Duration,
}

/// Datagrams and their plain bytes, in the order of [`Self::KINDS`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub struct DatagramCounts(pub [[u64; 2]; 3]);

impl DatagramCounts {
    /// What datagrams carry.
    pub const KINDS: [&str; 3] = ["membership", "rows", "control"];

    pub(in crate::engine) fn add(&mut self, datagram: &[u8]) {
        let [count, bytes] = &mut self.0[match wire::datagram_kind(datagram) {
            Ok(kind::SWIM) => 0,
            Ok(kind::ROWS | kind::REPORTS) => 1,
            _ => 2,
        }];
        (*count, *bytes) = (*count + 1, *bytes + datagram.len() as u64);
    }
}

/// Counters since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub struct EngineCounters {
    /// Datagrams sent.
    pub sent: DatagramCounts,
    /// Datagrams received with the right sum.
    pub received: DatagramCounts,
    /// Events about members, in the order of [`Self::MEMBER_EVENTS`].
    pub member_events: [u64; 7],
    /// Suspected members that proved to be alive.
    pub refuted: u64,
    /// Streams that this node opened.
    pub streams_connected: u64,
    /// Streams that it could not open.
    pub streams_failed: u64,
    /// Streams that it accepted.
    pub streams_accepted: u64,
    /// Roles that this node stopped so that they run elsewhere.
    pub role_moves: u64,
    /// Tasks of this node that failed.
    pub role_failures: u64,
    /// How long roles lacked an instance.
    pub gaps: Histogram,
    /// How long roles had too many instances, in total.
    pub overlap: Duration,
    /// How long it took until the members agreed again.
    pub convergence: Histogram,
    /// Since when they do not agree.
    pub(in crate::engine) diverged: Option<Instant>,
}

impl EngineCounters {
    /// The names of the events about members.
    pub const MEMBER_EVENTS: [&str; 7] = ["joined", "suspected", "down", "left", "rejoined", "stalled", "evicted"];

    pub(in crate::engine) fn count_event(&mut self, now: Instant, event: &Event) {
        let [joined, suspected, down, left, rejoined, stalled, evicted] = &mut self.member_events;
        match event {
            Event::Joined { .. } => *joined += 1,
            Event::Suspected { .. } => *suspected += 1,
            Event::Down { .. } => *down += 1,
            Event::Left { .. } => *left += 1,
            Event::Rejoined { .. } => *rejoined += 1,
            Event::Stalled { .. } => *stalled += 1,
            Event::Evicted { .. } => *evicted += 1,
            Event::RoleMoves { .. } => self.role_moves += 1,
            Event::RoleStopped { why: StopReason::Failed { .. }, .. } => self.role_failures += 1,
            Event::RoleGap { lasted, over: true, .. } => self.gaps.add(*lasted),
            Event::RoleOverlap { lasted, over: true, .. } => self.overlap = self.overlap.saturating_add(*lasted),
            Event::Converged { .. } => {
                if let Some(since) = self.diverged.take() {
                    self.convergence.add(now.since(since));
                }
            }
            _ => {}
        }
    }
}
