//! The simulated network: rules that decide what happens to each packet. Rules compose, and
//! each one ends when its guard is dropped.
//!
//! ```text
//!   test ── add(NetworkRule) ─▶ Network ─▶ RuleGuard ── dropped ──▶ the rule ends
//!                           ▲
//!   simulation ── packet ───┘    a datagram, a frame, an attempt to open a stream, or a beacon
//! ```
//!
//! Input: two hosts, a size and the time. Output: the fate of the packet. This module must
//! not know engines or the content of packets.

mod guard;
mod rule;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;

pub use guard::RuleGuard;
pub use rule::{Delay, NetworkRule};

use self::rule::NetworkEffect;
use super::host::NodeIndex;
use crate::time::Instant;
use crate::util::sync::IgnorePoison as _;

/// A handle to the simulated network of a [`Simulation`](super::Simulation) or a [`TestCluster`](super::TestCluster),
/// for injecting faults. Cloning is cheap, and all clones control the same network.
#[derive(Clone, Debug, Default)]
pub struct Network(Arc<Mutex<ActiveNetworkRules>>);

#[derive(Debug)]
struct ActiveNetworkRules {
    /// By number, in the order in which they were added.
    rules: BTreeMap<u64, NetworkRule>,
    /// The last number given to a rule.
    last: u64,
    /// Counts the changes of the rules.
    version: u64,
    /// Until when each slow link is busy, and until when with datagrams.
    busy_until: BTreeMap<(u64, DirectedLink), (Instant, Instant)>,
    /// Arrival time of the last packet in the queues of slow links, including links whose rules have ended.
    backlog: Instant,
    /// The delay of every packet. Rules can add more.
    base_delay: Delay,
}

impl Default for ActiveNetworkRules {
    fn default() -> Self {
        let base = Delay::Uniform(Duration::from_micros(100), Duration::from_micros(500));
        Self {
            rules: BTreeMap::new(),
            last: 0,
            version: 0,
            busy_until: BTreeMap::new(),
            backlog: Instant::ZERO,
            base_delay: base,
        }
    }
}

/// The transport of a packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TransportKind {
    Datagrams,
    Streams,
}

/// The result of an attempt to open a stream on an open path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StreamOpenOutcome {
    Accepted,
    Refused,
    /// A proxy accepts the stream, and closes it.
    Closed,
    /// The host accepts the stream, but its process does not.
    Unanswered,
}

/// Whether packets get through.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum NetworkPathState {
    Open,
    Dropping,
    Rejecting,
}

/// The direction from one node to another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct DirectedLink {
    pub(super) from: NodeIndex,
    pub(super) to: NodeIndex,
}

/// One copy of a datagram that arrives.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PacketDelivery {
    pub(super) delay: Duration,
    /// Number of flipped bits.
    pub(super) bit_flips: u32,
}

/// TCP's first retransmission timeout (RFC 6298 asks for 1 s; Linux has 200 ms).
const INITIAL_RETRANSMIT_TIMEOUT: Duration = Duration::from_millis(200);

impl Network {
    /// Adds a rule. It applies to packets sent from now on, until its guard is dropped.
    pub fn add(&self, rule: NetworkRule) -> RuleGuard {
        let mut rules = self.lock();
        rules.last += 1;
        rules.version += 1;
        let number = rules.last;
        rules.rules.insert(number, rule);
        drop(rules);
        RuleGuard::new(self.clone(), number)
    }

    /// Partitions two groups of nodes: silently drops all packets between them. Nodes in neither group reach both.
    #[doc(alias = "partition")]
    pub fn cut(&self, one: &[NodeIndex], other: &[NodeIndex]) -> RuleGuard {
        self.add(NetworkRule::cut().between(one, other))
    }

    /// Silently drops all packets in one direction. The other direction stays open.
    pub fn cut_one_way(&self, from: &[NodeIndex], to: &[NodeIndex]) -> RuleGuard {
        self.add(NetworkRule::cut().from(from).to(to))
    }

    /// Actively rejects all packets between two groups of nodes, like a firewall.
    pub fn reject(&self, one: &[NodeIndex], other: &[NodeIndex]) -> RuleGuard {
        self.add(NetworkRule::rejection().between(one, other))
    }

    /// Removes all rules, even if their guards still exist.
    pub fn heal(&self) {
        let mut rules = self.lock();
        rules.rules.clear();
        rules.busy_until.clear();
        rules.version += 1;
    }

    /// Returns whether any network rule is active.
    #[doc(alias = "has_faults")]
    pub fn is_hurt(&self) -> bool {
        !self.lock().rules.is_empty()
    }

    /// Sets the base latency of every packet; rules can add further delay. Default: 0.1 to 0.5 ms.
    pub fn set_base_delay(&self, delay: Delay) {
        self.lock().base_delay = delay;
    }

    fn remove_rule(&self, rule: u64) {
        let mut rules = self.lock();
        if rules.rules.remove(&rule).is_some() {
            rules.version += 1;
            rules.busy_until.retain(|(number, ..), _| *number != rule);
        }
    }

    fn lock(&self) -> MutexGuard<'_, ActiveNetworkRules> {
        // A panic under the lock cannot leave half a change behind.
        self.0.lock().ignore_poison()
    }

    /// Arrival time of the last packet in the queues of slow links.
    pub(super) fn backlog_drained_at(&self) -> Instant {
        self.lock().backlog
    }

    /// Changes whenever a rule starts or ends.
    pub(super) fn rules_version(&self) -> u64 {
        self.lock().version
    }

    pub(super) fn path_state(&self, carrier: TransportKind, from: NodeIndex, to: NodeIndex) -> NetworkPathState {
        let rules = self.lock();
        let mut way = NetworkPathState::Open;
        for rule in rules.matching(from, to) {
            match rule.effect {
                NetworkEffect::Cut => return NetworkPathState::Dropping,
                NetworkEffect::NoDatagrams if carrier == TransportKind::Datagrams => return NetworkPathState::Dropping,
                NetworkEffect::NoStreams if carrier == TransportKind::Streams => return NetworkPathState::Dropping,
                NetworkEffect::Rejection => way = NetworkPathState::Rejecting,
                _ => {}
            }
        }
        way
    }

    /// Whether no rule applies between the two nodes, except for separate broadcast domains.
    pub(super) fn is_fault_free_between(&self, one: NodeIndex, other: NodeIndex) -> bool {
        let rules = self.lock();
        let mut between = rules.matching(one, other).chain(rules.matching(other, one));
        between.all(|rule| matches!(rule.effect, NetworkEffect::NoBroadcast))
    }

    pub(super) fn connect_outcome(&self, from: NodeIndex, to: NodeIndex) -> StreamOpenOutcome {
        let rules = self.lock();
        let mut opening = StreamOpenOutcome::Accepted;
        for rule in rules.matching(from, to) {
            match rule.effect {
                NetworkEffect::StreamsRefused => return StreamOpenOutcome::Refused,
                NetworkEffect::StreamsClosed => return StreamOpenOutcome::Closed,
                NetworkEffect::StreamsUnanswered => opening = StreamOpenOutcome::Unanswered,
                _ => {}
            }
        }
        opening
    }

    /// Whether a frame breaks its stream.
    pub(super) fn should_reset_stream(&self, random: &mut SmallRng, from: NodeIndex, to: NodeIndex) -> bool {
        let rules = self.lock();
        rules
            .matching(from, to)
            .any(|rule| matches!(rule.effect, NetworkEffect::Resets(share) if random.random_bool(share)))
    }

    /// Whether a beacon from one node reaches the other.
    pub(super) fn delivers_beacons(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let deaf = |rule: &NetworkRule| {
            matches!(
                rule.effect,
                NetworkEffect::Cut | NetworkEffect::Rejection | NetworkEffect::NoBroadcast | NetworkEffect::NoDatagrams
            )
        };
        !self.lock().matching(from, to).any(deaf)
    }

    /// The copies of a datagram that arrive: none, one or more. The path must be open.
    pub(super) fn datagram_deliveries(
        &self,
        random: &mut SmallRng,
        now: Instant,
        link: DirectedLink,
        bytes: usize,
    ) -> Vec<PacketDelivery> {
        let mut rules = self.lock();
        let mut number = 1;
        for rule in rules.matching(link.from, link.to) {
            match rule.effect {
                NetworkEffect::Loss(share) if random.random_bool(share) => return Vec::new(),
                NetworkEffect::LargestDatagram(most) if bytes > most => return Vec::new(),
                NetworkEffect::Duplication(share) => number += usize::from(random.random_bool(share)),
                _ => {}
            }
        }
        let Some(queued) = rules.enqueue_on_slow_links(now, link, bytes, true) else { return Vec::new() };
        let copy = |_| {
            let mut after = queued + rules.base_delay.sample(random);
            let mut flips = 0;
            for rule in rules.matching(link.from, link.to) {
                match rule.effect {
                    NetworkEffect::Delay(delay) => after += delay.sample(random),
                    NetworkEffect::Reordering { share, by } if random.random_bool(share) => {
                        after += Delay::Uniform(Duration::ZERO, by).sample(random);
                    }
                    NetworkEffect::Flips(share) if random.random_bool(share) => flips += random.random_range(1..=3),
                    _ => {}
                }
            }
            PacketDelivery { delay: after, bit_flips: flips }
        };
        (0..number).map(copy).collect()
    }

    /// Delay and flipped bits of a frame, without regard to earlier frames of the stream. A
    /// loss only adds delay. The path must be open.
    pub(super) fn frame_delivery(
        &self,
        random: &mut SmallRng,
        now: Instant,
        link: DirectedLink,
        bytes: usize,
    ) -> PacketDelivery {
        let mut rules = self.lock();
        let queued = rules.enqueue_on_slow_links(now, link, bytes, false).unwrap_or_default();
        let mut copy = PacketDelivery { delay: queued + rules.base_delay.sample(random), bit_flips: 0 };
        for rule in rules.matching(link.from, link.to) {
            match rule.effect {
                NetworkEffect::Loss(share) => {
                    let mut pause = INITIAL_RETRANSMIT_TIMEOUT;
                    // TCP gives up after eight losses in a row. Here the next attempt succeeds instead.
                    while pause < INITIAL_RETRANSMIT_TIMEOUT * 256 && random.random_bool(share) {
                        copy.delay += pause;
                        pause *= 2;
                    }
                }
                NetworkEffect::Delay(delay) => copy.delay += delay.sample(random),
                NetworkEffect::Flips(share) if random.random_bool(share) => {
                    copy.bit_flips += random.random_range(1..=3);
                }
                _ => {}
            }
        }
        copy
    }

    /// How long the bytes of a frame take from the first to the last, on slow links of both kinds.
    pub(super) fn time_on_link(&self, link: DirectedLink, bytes: usize) -> Duration {
        let mut time = self.transfer_time(link, bytes);
        for rule in self.lock().matching(link.from, link.to) {
            if let NetworkEffect::Slow { bytes_per_second, .. } = rule.effect {
                time += Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
            }
        }
        time
    }

    /// How long a frame takes after the earlier ones of its stream have arrived.
    pub(super) fn transfer_time(&self, link: DirectedLink, bytes: usize) -> Duration {
        let mut time = Duration::ZERO;
        for rule in self.lock().matching(link.from, link.to) {
            if let NetworkEffect::SlowStreams { bytes_per_second } = rule.effect {
                time += Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
            }
        }
        time
    }
}

impl ActiveNetworkRules {
    fn matching(&self, from: NodeIndex, to: NodeIndex) -> impl Iterator<Item = &NetworkRule> {
        self.rules.values().filter(move |rule| rule.applies(from, to))
    }

    /// Time that a packet waits for slow links and takes on them. `None` if a full queue drops it.
    fn enqueue_on_slow_links(
        &mut self,
        now: Instant,
        link: DirectedLink,
        bytes: usize,
        is_datagram: bool,
    ) -> Option<Duration> {
        let mut takes = Duration::ZERO;
        for (number, rule) in &self.rules {
            let NetworkEffect::Slow { bytes_per_second, queue, is_fair } = rule.effect else { continue };
            if !rule.applies(link.from, link.to) {
                continue;
            }
            let time_of = |bytes: usize| Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
            let (busy, with_datagrams) = self.busy_until.entry((*number, link)).or_insert((now, now));
            let waits = if is_datagram && is_fair { with_datagrams.since(now) } else { busy.since(now) };
            if is_datagram {
                if waits > time_of(queue) {
                    return None;
                }
                *with_datagrams = now + waits + time_of(bytes);
            }
            *busy = now.max(*busy) + time_of(bytes);
            takes += waits + time_of(bytes);
        }
        if !takes.is_zero() {
            self.backlog = self.backlog.max(now + takes);
        }
        Some(takes)
    }
}

#[cfg(test)]
mod tests;
