//! One effect of the network on packets, and the nodes that it applies to.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;

use super::super::host::NodeIndex;

/// One effect of the network on packets. It applies to all nodes unless it is narrowed to some.
///
/// Rules compose: all rules that match a packet apply, in the order in which they were added.
///
/// ```
/// use std::time::Duration;
/// use unisono::testkit::{Delay, NodeOptions, NetworkRule, Simulation};
///
/// let mut simulation = Simulation::new(1);
/// let [larry, gary] = [simulation.add(NodeOptions::named("larry")), simulation.add(NodeOptions::named("gary"))];
/// let network = simulation.network();
/// let lossy = network.add(NetworkRule::loss(0.2));
/// let slow = network.add(NetworkRule::delay(Delay::Exponential { mean: Duration::from_millis(20) }).from(&[larry]));
/// simulation.run_until(Duration::from_secs(20), Simulation::all_converged).unwrap();
/// drop((lossy, slow));
/// # let _ = gary;
/// ```
#[derive(Clone, Debug)]
pub struct NetworkRule {
    pub(super) effect: NetworkEffect,
    links: NetworkRuleScope,
}

/// The effect of a rule.
#[derive(Clone, Debug)]
pub(super) enum NetworkEffect {
    Loss(f64),
    Duplication(f64),
    Reordering { share: f64, by: Duration },
    Delay(Delay),
    Flips(f64),
    Cut,
    Rejection,
    NoBroadcast,
    Slow { bytes_per_second: u64, queue: usize, is_fair: bool },
    SlowStreams { bytes_per_second: u64 },
    NoDatagrams,
    NoStreams,
    StreamsRefused,
    StreamsClosed,
    StreamsUnanswered,
    Resets(f64),
    LargestDatagram(usize),
}

/// The delay of packets.
#[derive(Clone, Copy, PartialEq, Debug)]
#[non_exhaustive]
pub enum Delay {
    /// The same delay for all packets.
    Fixed(Duration),
    /// Uniformly distributed between two values.
    Uniform(Duration, Duration),
    /// Exponentially distributed: mostly short and sometimes long, as in queues.
    Exponential {
        /// The mean.
        mean: Duration,
    },
    /// One delay for most packets and another for a share of them. Models a garbage collector or a radio link.
    Tail {
        /// The delay of most packets.
        usual: Duration,
        /// The delay of the late packets.
        late: Duration,
        /// The share of late packets, 0 to 1.
        share: f64,
    },
}

impl Delay {
    pub(super) fn sample(self, random: &mut SmallRng) -> Duration {
        match self {
            Self::Fixed(delay) => delay,
            Self::Uniform(least, most) => least + most.saturating_sub(least).mul_f64(random.random_range(0.0..1.0)),
            Self::Exponential { mean } => {
                // At most 20 times the mean. This cuts off one packet in 500 million.
                let uniform: f64 = random.random_range(f64::EPSILON..1.0);
                mean.mul_f64((-uniform.ln()).min(20.0))
            }
            Self::Tail { usual, late, share } => {
                if random.random_bool(share.clamp(0.0, 1.0)) {
                    late
                } else {
                    usual
                }
            }
        }
    }
}

/// The nodes between which a rule applies.
#[derive(Clone, Debug, Default)]
struct NetworkRuleScope {
    from: Option<BTreeSet<NodeIndex>>,
    to: Option<BTreeSet<NodeIndex>>,
    both_ways: bool,
}

impl NetworkRule {
    fn new(effect: NetworkEffect) -> Self {
        Self { effect, links: NetworkRuleScope::default() }
    }

    /// Drops this share of the datagrams, 0 to 1. Frames of streams are sent again, as in TCP: the first loss costs 200
    /// ms, and each further loss in a row costs twice as much as the one before.
    pub fn loss(share: f64) -> Self {
        Self::new(NetworkEffect::Loss(share.clamp(0.0, 1.0)))
    }

    /// Duplicates this share of the datagrams, 0 to 1. The copy has its own delay.
    pub fn duplication(share: f64) -> Self {
        Self::new(NetworkEffect::Duplication(share.clamp(0.0, 1.0)))
    }

    /// Delays this share of the datagrams, 0 to 1, by up to `by`, so that later ones overtake them.
    pub fn reordering(share: f64, by: Duration) -> Self {
        Self::new(NetworkEffect::Reordering { share: share.clamp(0.0, 1.0), by })
    }

    /// Delays all packets. Streams keep their order; datagrams overtake each other.
    pub fn delay(delay: Delay) -> Self {
        Self::new(NetworkEffect::Delay(delay))
    }

    /// Flips one to three bits in this share of the datagrams and frames, 0 to 1. Models errors that the checksums of
    /// UDP and TCP do not detect (Stone and Partridge, "When the CRC and TCP Checksum Disagree", 2000).
    #[doc(alias = "corruption")]
    pub fn flips(share: f64) -> Self {
        Self::new(NetworkEffect::Flips(share.clamp(0.0, 1.0)))
    }

    /// Silently drops all packets.
    #[doc(alias("partition", "blackhole"))]
    pub fn cut() -> Self {
        Self::new(NetworkEffect::Cut)
    }

    /// Rejects all packets, as a firewall can do: nothing gets through, and attempts to open a stream are refused.
    pub fn rejection() -> Self {
        Self::new(NetworkEffect::Rejection)
    }

    /// Drops beacons only. Models separate broadcast domains.
    pub fn no_broadcast() -> Self {
        Self::new(NetworkEffect::NoBroadcast)
    }

    /// Makes the link between each two nodes slow. Datagrams wait only for each other, and streams get the rest of the
    /// bandwidth. `queue` is in bytes. A datagram that does not fit the queue is lost; a stream waits.
    #[doc(alias = "bandwidth_limit")]
    pub fn slow(bytes_per_second: u64, queue: usize) -> Self {
        Self::new(NetworkEffect::Slow { bytes_per_second: bytes_per_second.max(1), queue, is_fair: true })
    }

    /// As [`slow`](Self::slow), with streams that never back off: they starve all datagrams.
    #[doc(hidden)]
    pub fn congested(bytes_per_second: u64, queue: usize) -> Self {
        Self::new(NetworkEffect::Slow { bytes_per_second: bytes_per_second.max(1), queue, is_fair: false })
    }

    /// Makes each stream slow by itself, and no datagram. Models a thin link with fair queueing.
    pub fn slow_streams(bytes_per_second: u64) -> Self {
        Self::new(NetworkEffect::SlowStreams { bytes_per_second: bytes_per_second.max(1) })
    }

    /// Drops datagrams and beacons, but not streams. Models a firewall that passes TCP and drops UDP.
    pub fn no_datagrams() -> Self {
        Self::new(NetworkEffect::NoDatagrams)
    }

    /// Blocks streams, but not datagrams. No stream opens, and open streams stall silently.
    pub fn no_streams() -> Self {
        Self::new(NetworkEffect::NoStreams)
    }

    /// Refuses attempts to open a stream, as a host does where no process listens. Open streams continue.
    pub fn streams_refused() -> Self {
        Self::new(NetworkEffect::StreamsRefused)
    }

    /// Accepts each new stream and closes it, as a proxy does that cannot reach the other end. No stream is refused,
    /// also if the process there has ended. Open streams continue.
    #[doc(alias("proxy", "sidecar"))]
    pub fn streams_closed() -> Self {
        Self::new(NetworkEffect::StreamsClosed)
    }

    /// Lets hosts accept new streams, but not their processes, which never answer. Models a process
    /// without free file descriptors. Streams that are already open continue. When the rule ends,
    /// the process accepts all waiting streams.
    pub fn streams_unanswered() -> Self {
        Self::new(NetworkEffect::StreamsUnanswered)
    }

    /// Breaks the stream of this share of the frames, 0 to 1, instead of
    /// delivering them. Both ends find the stream closed.
    pub fn resets(share: f64) -> Self {
        Self::new(NetworkEffect::Resets(share.clamp(0.0, 1.0)))
    }

    /// Silently drops datagrams with more bytes than this. Models a path with a small MTU that reports no errors
    /// (RFC 2923 §2.1). Streams adapt to the MTU.
    #[doc(alias = "mtu")]
    pub fn largest_datagram(bytes: usize) -> Self {
        Self::new(NetworkEffect::LargestDatagram(bytes))
    }

    /// Narrows the rule to packets from these nodes.
    #[must_use]
    pub fn from(mut self, nodes: &[NodeIndex]) -> Self {
        self.links.from = Some(nodes.iter().copied().collect());
        self
    }

    /// Narrows the rule to packets to these nodes.
    #[must_use]
    pub fn to(mut self, nodes: &[NodeIndex]) -> Self {
        self.links.to = Some(nodes.iter().copied().collect());
        self
    }

    /// Narrows the rule to packets between the two sides, in both directions.
    #[must_use]
    pub fn between(mut self, one: &[NodeIndex], other: &[NodeIndex]) -> Self {
        self.links.both_ways = true;
        self.from(one).to(other)
    }

    pub(in crate::testkit) fn applies(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let NetworkRuleScope { from: senders, to: receivers, both_ways } = &self.links;
        let has = |nodes: &Option<BTreeSet<NodeIndex>>, node| nodes.as_ref().is_none_or(|nodes| nodes.contains(&node));
        has(senders, from) && has(receivers, to) || *both_ways && has(senders, to) && has(receivers, from)
    }
}
