//! One effect of the network on packets, and the nodes that it applies to.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;

use super::super::host::NodeIndex;

/// A simulated network fault, such as packet loss or delay. A rule applies to all nodes, unless you restrict it with
/// [`from`](Self::from), [`to`](Self::to) or [`between`](Self::between).
///
/// Rules compose: all rules that match a packet apply, in the order in which they were added.
///
/// # Examples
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

/// A distribution of packet delays on the simulated network.
#[derive(Clone, Copy, PartialEq, Debug)]
#[non_exhaustive]
pub enum Delay {
    /// The same delay for all packets.
    Fixed(Duration),
    /// A delay that is uniformly distributed between a minimum and a maximum.
    Uniform(Duration, Duration),
    /// An exponentially distributed delay: mostly short and occasionally long, as in queues.
    Exponential {
        /// The mean delay.
        mean: Duration,
    },
    /// Tail latency: one delay for most packets, and another for a fraction of them. Models garbage collection pauses
    /// or a radio link.
    Tail {
        /// The delay of most packets.
        usual: Duration,
        /// The delay of the late packets.
        late: Duration,
        /// The fraction of late packets, from 0 to 1.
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

    /// Drops the given fraction (0 to 1) of packets.
    ///
    /// UDP datagrams are lost. TCP frames are retransmitted: the first loss costs 200 ms, and each consecutive loss
    /// costs twice as much as the previous one.
    pub fn loss(share: f64) -> Self {
        Self::new(NetworkEffect::Loss(share.clamp(0.0, 1.0)))
    }

    /// Duplicates the given fraction (0 to 1) of UDP datagrams. Each copy has its own delay.
    pub fn duplication(share: f64) -> Self {
        Self::new(NetworkEffect::Duplication(share.clamp(0.0, 1.0)))
    }

    /// Delays the given fraction (0 to 1) of UDP datagrams by up to `by`, so that later datagrams overtake them.
    pub fn reordering(share: f64, by: Duration) -> Self {
        Self::new(NetworkEffect::Reordering { share: share.clamp(0.0, 1.0), by })
    }

    /// Delays all packets. TCP connections preserve their order; UDP datagrams can be reordered.
    pub fn delay(delay: Delay) -> Self {
        Self::new(NetworkEffect::Delay(delay))
    }

    /// Flips one to three bits in the given fraction (0 to 1) of UDP datagrams and TCP frames. Models corruption that
    /// the UDP and TCP checksums miss (Stone and Partridge, "When the CRC and TCP Checksum Disagree", 2000).
    #[doc(alias = "corruption")]
    pub fn flips(share: f64) -> Self {
        Self::new(NetworkEffect::Flips(share.clamp(0.0, 1.0)))
    }

    /// Silently drops all packets.
    #[doc(alias("partition", "blackhole"))]
    pub fn cut() -> Self {
        Self::new(NetworkEffect::Cut)
    }

    /// Actively rejects all packets, like a firewall: nothing is delivered, and TCP connection attempts are refused.
    pub fn rejection() -> Self {
        Self::new(NetworkEffect::Rejection)
    }

    /// Drops only the broadcasts (beacons) by which nodes discover each other. Models separate broadcast domains.
    pub fn no_broadcast() -> Self {
        Self::new(NetworkEffect::NoBroadcast)
    }

    /// Limits the bandwidth of the link between each pair of nodes.
    ///
    /// UDP datagrams queue only behind each other, and TCP connections get the remaining bandwidth. `queue` is the
    /// queue size in bytes. A datagram that does not fit into the queue is dropped; TCP data waits.
    #[doc(alias = "bandwidth_limit")]
    pub fn slow(bytes_per_second: u64, queue: usize) -> Self {
        Self::new(NetworkEffect::Slow { bytes_per_second: bytes_per_second.max(1), queue, is_fair: true })
    }

    /// As [`slow`](Self::slow), with streams that never back off: they starve all datagrams.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn congested(bytes_per_second: u64, queue: usize) -> Self {
        Self::new(NetworkEffect::Slow { bytes_per_second: bytes_per_second.max(1), queue, is_fair: false })
    }

    /// Limits the bandwidth of each TCP connection separately, without affecting UDP datagrams. Models a low-bandwidth
    /// link with fair queueing.
    pub fn slow_streams(bytes_per_second: u64) -> Self {
        Self::new(NetworkEffect::SlowStreams { bytes_per_second: bytes_per_second.max(1) })
    }

    /// Drops UDP datagrams and discovery beacons, but not TCP traffic. Models a firewall that allows only TCP.
    pub fn no_datagrams() -> Self {
        Self::new(NetworkEffect::NoDatagrams)
    }

    /// Blocks TCP, but not UDP. New connections cannot be opened, and existing connections stall silently.
    pub fn no_streams() -> Self {
        Self::new(NetworkEffect::NoStreams)
    }

    /// Refuses new TCP connections, like a host on which no process is listening. Existing connections are unaffected.
    pub fn streams_refused() -> Self {
        Self::new(NetworkEffect::StreamsRefused)
    }

    /// Accepts and then closes each new TCP connection, like a proxy that cannot reach its backend. No connection is
    /// refused, even if the target process has exited. Existing connections are unaffected.
    #[doc(alias("proxy", "sidecar"))]
    pub fn streams_closed() -> Self {
        Self::new(NetworkEffect::StreamsClosed)
    }

    /// Makes hosts accept new TCP connections that their processes never answer. Models a process that is out of file
    /// descriptors.
    ///
    /// Existing connections are unaffected. When the rule is removed, the process accepts all pending connections.
    pub fn streams_unanswered() -> Self {
        Self::new(NetworkEffect::StreamsUnanswered)
    }

    /// Resets the TCP connection instead of delivering a frame, for the given fraction (0 to 1) of frames. Both ends
    /// see the connection close.
    pub fn resets(share: f64) -> Self {
        Self::new(NetworkEffect::Resets(share.clamp(0.0, 1.0)))
    }

    /// Silently drops UDP datagrams larger than `bytes`. Models an MTU black hole (RFC 2923 §2.1). TCP connections
    /// adapt to the MTU.
    #[doc(alias = "mtu")]
    pub fn largest_datagram(bytes: usize) -> Self {
        Self::new(NetworkEffect::LargestDatagram(bytes))
    }

    /// Restricts the rule to packets from the given nodes.
    #[must_use]
    pub fn from(mut self, nodes: &[NodeIndex]) -> Self {
        self.links.from = Some(nodes.iter().copied().collect());
        self
    }

    /// Restricts the rule to packets to the given nodes.
    #[must_use]
    pub fn to(mut self, nodes: &[NodeIndex]) -> Self {
        self.links.to = Some(nodes.iter().copied().collect());
        self
    }

    /// Restricts the rule to packets between two groups of nodes, in both directions.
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
