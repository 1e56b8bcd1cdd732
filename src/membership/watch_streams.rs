//! Watch streams: they show within milliseconds that a process died on a live host.
//!
//! Each member keeps one idle stream to each of its three successors on the [ring](super::watch_ring). The operating
//! system closes the streams of a dead process and refuses new ones. Both signals arrive at once, while a
//! probe has to wait for its timeout.
//!
//! ```text
//!             Open                 opened
//!   ┌───────────────▶ Opening ─────────────────▶ Open
//!   │                  │  ▲ ▲                     │
//!   │          failed  │  │ └─────────────────────┘  ended; another watcher asks: close, open a new one
//!   │                  ▼  │ refusal report, check request
//!   └── backoff ─── Waiting
//!
//!   failed, refused, after an authenticated stream ──▶ Suspect + ReportRefusal to the target's other watchers
//!   own refusal + another watcher's within 3 s ──────▶ Down   (only two members live: own refusal ──▶ Down)
//!   answered by a newer boot ────────────────────────▶ Down
//! ```
//!
//! One refusal proves little: a firewall that rejects packets between two nodes causes refusals, too. So a refusal
//! counts only if there was a stream to that process at that address before, and Down needs two watchers. A watcher
//! that is asked opens a new connection, because an open stream may survive a change of the firewall. Only a
//! refusal of the new one confirms. Two firewalls look the same, so the member gets a last ping before it is Down.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::watch_ring::LivenessWatchRing;
use super::{DownCause, Identity};
use crate::id::ReplicaId;
use crate::time::{ExponentialBackoff, Instant};

/// How long the refusal of another watcher counts.
const MAX_CONNECT_REFUSAL_AGE: Duration = Duration::from_secs(3);
/// The least time between two connections opened because others asked.
const MIN_LIVENESS_RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pauses between failed attempts to connect.
const RECONNECT_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// How long a watcher that was wrong twice does not accuse that target.
const ACCUSATION_BAN_DURATION: Duration = Duration::from_secs(3_600);
/// After this many wrong accusations a watcher may not accuse the target for [`ACCUSATION_BAN_DURATION`].
const MAX_FALSE_ACCUSATIONS: u8 = 2;

/// What [`TcpLivenessWatcher`] wants the engine to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LivenessWatchOutput {
    /// Open a stream to this member and make it authenticate; answer with one of `on_stream_opened`,
    /// `on_peer_identified`, `on_connect_failed`.
    Open(Identity),
    /// Close the stream or cancel the attempt. No answer is expected.
    Close(ReplicaId),
    /// Suspect this member: its host refuses connections of this node.
    Suspect(ReplicaId),
    /// Notify another watcher that the target refused a connection of this node.
    ReportRefusal {
        /// Another watcher.
        to: ReplicaId,
        /// The target.
        about: ReplicaId,
    },
    /// Ask a member to check the target itself.
    RequestCheck {
        /// Another watcher.
        to: ReplicaId,
        /// The target.
        about: ReplicaId,
    },
    /// This member is proved to be gone. Unless it answers a ping, declare it Down and push that to all members.
    Down(ReplicaId),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LivenessWatchState {
    Opening,
    Open,
    Waiting { until: Instant },
}

/// The state of the watch of one successor.
struct RingSuccessorWatch {
    identity: Identity,
    state: LivenessWatchState,
    backoff: ExponentialBackoff,
    /// A stream to `identity` at its address was authenticated once.
    authenticated: bool,
    /// When this node was last refused, since the stream was last open.
    refused: Option<Instant>,
    /// When other watchers were refused.
    reported_refusals: BTreeMap<ReplicaId, Instant>,
    /// When this node last opened a connection because another watcher asked.
    checked: Option<Instant>,
    /// Down was reported, and nothing has disproved it yet.
    has_declared_down: bool,
}

/// How reliable this node's accusations of a process were. The record stays when that process is no longer a successor,
/// and is kept while the process is Down: most wrong accusations show when the process comes back.
#[derive(Default)]
struct FalseAccusationHistory {
    accused: bool,
    false_accusations: u8,
    banned_until: Option<Instant>,
    /// When it was accused last.
    last_accused_at: Instant,
}

/// The watch streams of one node.
///
/// This is a state machine without IO. Report what happened to streams, then call [`poll`](Self::poll) until it returns
/// nothing, then sleep until [`poll_timeout`](Self::poll_timeout).
pub struct TcpLivenessWatcher {
    own: ReplicaId,
    ring: LivenessWatchRing,
    watches: BTreeMap<ReplicaId, RingSuccessorWatch>,
    records: BTreeMap<ReplicaId, FalseAccusationHistory>,
    outputs: VecDeque<LivenessWatchOutput>,
}

impl TcpLivenessWatcher {
    /// Starts without any watches.
    pub fn new(own: ReplicaId) -> Self {
        Self {
            own,
            ring: LivenessWatchRing::default(),
            watches: BTreeMap::new(),
            records: BTreeMap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Sets the members that are alive or suspect, including this node, in any order. Call this after every change.
    pub fn set_members(&mut self, now: Instant, live: &[Identity]) {
        self.ring = LivenessWatchRing::new(live);
        let mut wanted: Vec<Identity> = self.ring.successors(self.own).cloned().collect();
        wanted.sort_unstable_by_key(|identity| identity.replica);
        let address_of = |replica| wanted.iter().rfind(|new| new.replica == replica).map(|new| new.address);
        let gone: Vec<ReplicaId> = self
            .watches
            .iter()
            .filter(|(replica, watch)| address_of(**replica) != Some(watch.identity.address))
            .map(|(replica, _)| *replica)
            .collect();
        for replica in gone {
            self.watches.remove(&replica);
            self.outputs.push_back(LivenessWatchOutput::Close(replica));
        }
        for identity in wanted {
            let replica = identity.replica;
            if let Some(watch) = self.watches.get_mut(&replica) {
                watch.identity = identity;
            } else {
                self.outputs.push_back(LivenessWatchOutput::Open(identity.clone()));
                self.watches.insert(replica, RingSuccessorWatch::new(identity));
            }
        }
        let live: Vec<ReplicaId> = live.iter().map(|identity| identity.replica).collect();
        self.records.retain(|replica, record| {
            live.contains(replica) || now.since(record.last_accused_at) < ACCUSATION_BAN_DURATION
        });
    }

    /// The peer authenticated as `target`.
    pub fn on_stream_opened(&mut self, _now: Instant, target: ReplicaId) {
        let Some(watch) = self.watches.get_mut(&target) else {
            self.outputs.push_back(LivenessWatchOutput::Close(target));
            return;
        };
        watch.state = LivenessWatchState::Open;
        watch.backoff.reset();
        watch.authenticated = true;
        watch.refused = None;
        watch.has_declared_down = false;
    }

    /// The peer authenticated as `other`, which need not be `target`.
    pub fn on_peer_identified(&mut self, now: Instant, target: ReplicaId, other: &Identity) {
        let Some(watch) = self.watches.get(&target) else { return };
        if other.replica == target {
            self.on_stream_opened(now, target);
        } else if other.address == watch.identity.address && other.boot > watch.identity.boot {
            self.schedule_reconnect(now, target);
            self.declare_down(target);
        } else {
            self.schedule_reconnect(now, target);
        }
    }

    /// An open stream ended, in order or not.
    pub fn on_stream_closed(&mut self, _now: Instant, target: ReplicaId) {
        if let Some(watch) = self.watches.get_mut(&target)
            && watch.state == LivenessWatchState::Open
        {
            watch.state = LivenessWatchState::Opening;
            self.outputs.push_back(LivenessWatchOutput::Open(watch.identity.clone()));
        }
    }

    /// An attempt to connect failed. `refused`: the host refused it. Otherwise there was no answer, or no route.
    pub fn on_connect_failed(&mut self, now: Instant, target: ReplicaId, refused: bool) {
        let Some(watch) = self.watches.get_mut(&target) else { return };
        let first = !watch.backoff.has_failed();
        let authenticated = watch.authenticated;
        if refused && authenticated {
            watch.refused = Some(now);
        }
        self.schedule_reconnect(now, target);
        if !authenticated || self.is_banned_from_accusing(now, target) {
            return;
        }
        if refused {
            let record = self.records.entry(target).or_default();
            (record.accused, record.last_accused_at) = (true, now);
            self.notify_other_watchers(target, |to, about| LivenessWatchOutput::ReportRefusal { to, about });
            if !self.declare_down_if_confirmed(now, target) {
                self.outputs.push_back(LivenessWatchOutput::Suspect(target));
            }
        } else if first {
            self.notify_other_watchers(target, |to, about| LivenessWatchOutput::RequestCheck { to, about });
        }
    }

    /// Another watcher saw a refusal.
    pub fn on_connect_refusal_report(&mut self, now: Instant, from: ReplicaId, about: ReplicaId) {
        if from == self.own || !self.ring.predecessors(about).any(|watcher| watcher.replica == from) {
            return;
        }
        let Some(watch) = self.watches.get_mut(&about) else { return };
        watch.reported_refusals.insert(from, now);
        if !self.declare_down_if_confirmed(now, about) {
            self.reconnect_to_check(now, about);
        }
    }

    /// Another watcher asks this node to check a target.
    pub fn on_liveness_check_request(&mut self, now: Instant, from: ReplicaId, about: ReplicaId) {
        if from != self.own && self.ring.predecessors(about).any(|watcher| watcher.replica == from) {
            self.reconnect_to_check(now, about);
        }
    }

    /// Checks a member that this node has reason to doubt, if it watches that member.
    pub fn check_member(&mut self, now: Instant, about: ReplicaId) {
        self.reconnect_to_check(now, about);
    }

    /// The target proved to be alive after this node accused it, or the same process came back
    /// after this node declared it Down.
    pub fn on_suspicion_refuted(&mut self, now: Instant, target: ReplicaId) {
        if let Some(watch) = self.watches.get_mut(&target) {
            watch.has_declared_down = false;
            watch.refused = None;
            watch.reported_refusals.clear();
        }
        let Some(record) = self.records.get_mut(&target).filter(|record| record.accused) else { return };
        record.accused = false;
        record.false_accusations += 1;
        if record.false_accusations >= MAX_FALSE_ACCUSATIONS {
            *record = FalseAccusationHistory {
                banned_until: Some(now + ACCUSATION_BAN_DURATION),
                last_accused_at: now,
                ..FalseAccusationHistory::default()
            };
        }
    }

    /// What this node saw itself of the end of a member that is Down. A refusal of this node alone counts only if
    /// another member reported it as Down, too (`is_told`).
    pub fn observed_down_cause(&self, now: Instant, target: ReplicaId, is_told: bool) -> Option<DownCause> {
        let watch = self.watches.get(&target).filter(|watch| watch.has_declared_down || is_told)?;
        let counts = |at: Instant| watch.has_declared_down || now.since(at) <= MAX_CONNECT_REFUSAL_AGE;
        if watch.refused.is_some_and(counts) && !self.is_banned_from_accusing(now, target) {
            let told = |other: &&Identity| watch.reported_refusals.get(&other.replica).copied().is_some_and(counts);
            let others = self.ring.predecessors(target).filter(told).map(|other| other.node.clone()).collect();
            return Some(DownCause::Refused { others });
        }
        // Without a refusal, this node declares Down only if a later process answers at the address.
        watch.has_declared_down.then_some(DownCause::Replaced)
    }

    /// Opens the streams whose backoff is over.
    pub fn on_deadline(&mut self, now: Instant) {
        for watch in self.watches.values_mut() {
            if matches!(watch.state, LivenessWatchState::Waiting { until } if until <= now) {
                watch.state = LivenessWatchState::Opening;
                self.outputs.push_back(LivenessWatchOutput::Open(watch.identity.clone()));
            }
        }
    }

    /// When to call [`on_deadline`](Self::on_deadline) next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let waiting = |watch: &RingSuccessorWatch| {
            if let LivenessWatchState::Waiting { until } = watch.state { Some(until) } else { None }
        };
        self.watches.values().filter_map(waiting).min()
    }

    /// How many records are kept.
    #[cfg(test)]
    pub(super) fn accusation_history_len(&self) -> usize {
        self.records.len()
    }

    /// The next output; `None` when there are no more.
    pub fn poll(&mut self) -> Option<LivenessWatchOutput> {
        self.outputs.pop_front()
    }

    fn is_banned_from_accusing(&self, now: Instant, target: ReplicaId) -> bool {
        self.records.get(&target).and_then(|record| record.banned_until).is_some_and(|until| until > now)
    }

    fn schedule_reconnect(&mut self, now: Instant, target: ReplicaId) {
        if let Some(watch) = self.watches.get_mut(&target) {
            watch.state = LivenessWatchState::Waiting { until: now + watch.backoff.next_pause() };
        }
    }

    /// Opens a new connection to check a target, at most once a second, no matter how often others ask.
    fn reconnect_to_check(&mut self, now: Instant, about: ReplicaId) {
        let Some(watch) = self.watches.get_mut(&about) else { return };
        if watch.state == LivenessWatchState::Opening
            || watch.checked.is_some_and(|at| now.since(at) < MIN_LIVENESS_RECHECK_INTERVAL)
        {
            return;
        }
        watch.checked = Some(now);
        if watch.state == LivenessWatchState::Open {
            self.outputs.push_back(LivenessWatchOutput::Close(about));
        }
        watch.state = LivenessWatchState::Opening;
        self.outputs.push_back(LivenessWatchOutput::Open(watch.identity.clone()));
    }

    /// Reports Down if there are enough refusals. Returns whether there are.
    fn declare_down_if_confirmed(&mut self, now: Instant, target: ReplicaId) -> bool {
        let only_two = self.ring.len() == 2;
        let lost = self.is_banned_from_accusing(now, target);
        let Some(watch) = self.watches.get_mut(&target) else { return false };
        let counts = |at: Instant| now.since(at) <= MAX_CONNECT_REFUSAL_AGE;
        watch.reported_refusals.retain(|_, at| counts(*at));
        let enough = watch.refused.is_some_and(counts) && (only_two || !watch.reported_refusals.is_empty()) && !lost;
        if enough {
            self.declare_down(target);
        }
        enough
    }

    fn declare_down(&mut self, target: ReplicaId) {
        if let Some(watch) = self.watches.get_mut(&target)
            && !std::mem::replace(&mut watch.has_declared_down, true)
        {
            self.outputs.push_back(LivenessWatchOutput::Down(target));
        }
    }

    fn notify_other_watchers(&mut self, about: ReplicaId, make: impl Fn(ReplicaId, ReplicaId) -> LivenessWatchOutput) {
        let own = self.own;
        let others = self.ring.predecessors(about).map(|watcher| watcher.replica).filter(|watcher| *watcher != own);
        self.outputs.extend(others.map(|to| make(to, about)));
    }
}

impl RingSuccessorWatch {
    fn new(identity: Identity) -> Self {
        Self {
            identity,
            state: LivenessWatchState::Opening,
            backoff: RECONNECT_BACKOFF,
            authenticated: false,
            refused: None,
            reported_refusals: BTreeMap::new(),
            checked: None,
            has_declared_down: false,
        }
    }
}
