//! The scheduler: one queue of events, one engine on each host, and one network between them.
//!
//! ```text
//!   Queue ── next ──▶ deliver ──▶ Engine::handle ──▶ carry out ─┬─▶ datagrams, streams ── Network ──▶ Queue
//!     ▲                                                         ├─▶ role tasks
//!     └──────────── deadlines, beacons ─────────────────────────┴─▶ status, events, replies
//! ```

#[cfg(feature = "internals")]
mod attacker;
mod bottleneck;
mod datagrams;
mod drive;
mod faults;
mod hosted_apps;
mod inspect;
mod keys;
mod lookups;
#[cfg(feature = "internals")]
mod process_clones;
mod queue;
mod status_hash;
mod streams;
mod tasks;
mod voters;
mod wiretap;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;

#[cfg(feature = "internals")]
pub use self::attacker::Attacker;
use self::queue::EventQueue;
use self::streams::{OneWayStreamPipe, SimulatedStreamEndpoint};
use self::tasks::FakeTaskStep;
#[cfg(feature = "internals")]
pub use self::wiretap::Captured;
use super::host::{NodeIndex, NodeOptions, SimulatedHost};
use super::network::{Network, NetworkPathState, TransportKind};
#[cfg(feature = "internals")]
use super::trace::{Trace, TraceRecorder, TraceStep};
use crate::engine::Input;
use crate::id::NodeId;
use crate::roles::InstanceId;
use crate::store::{Store, StoreWriteError, TableName};
use crate::time::{Instant, Now};

/// The error of [`Simulation::run_until`]: the condition did not become true in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}: the condition did not hold within {within:?} of virtual time; views: {views:?}")]
#[non_exhaustive]
pub struct Timeout {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// How long the simulation waited.
    pub within: Duration,
    /// The name and membership view of each running node when the wait timed out.
    pub views: Vec<(NodeId, Vec<NodeId>)>,
}

#[derive(Debug)]
pub(super) enum SimulationEvent {
    /// An input for this process of the host only.
    Input {
        host: usize,
        generation: u64,
        input: Input,
    },
    /// A packet for the host's address. The process that runs there on arrival receives it.
    Packet {
        host: usize,
        input: Input,
    },
    Wake {
        host: usize,
        generation: u64,
    },
    BeaconTimer {
        host: usize,
        generation: u64,
    },
    /// The lookup of this process may have a result.
    Lookup {
        host: usize,
        generation: u64,
    },
    /// A beacon reaches a host.
    BeaconArrival {
        host: usize,
        is_alone: bool,
        input: Input,
    },
    /// The next step of a simulated role task in this process.
    Task {
        host: usize,
        generation: u64,
        task: Box<(String, InstanceId, FakeTaskStep)>,
    },
    RetransmitTimeout {
        end: SimulatedStreamEndpoint,
        since: Instant,
    },
}

/// A deterministic simulation of a cluster's protocols, which a test advances step by step in virtual time.
///
/// Its nodes run no application. To test your own roles and tables, use [`TestCluster`](super::TestCluster). The
/// [`testkit`](crate::testkit) module has an example.
#[derive(Debug)]
pub struct Simulation {
    seed: u64,
    random: SmallRng,
    now: Instant,
    pub(super) hosts: Vec<SimulatedHost>,
    network: Network,
    /// The last known version of the network's rules.
    seen_rules_version: u64,
    queue: EventQueue,
    pipes: BTreeMap<SimulatedStreamEndpoint, OneWayStreamPipe>,
    /// Stream ends whose data cannot get through for now.
    blocked_streams: BTreeSet<SimulatedStreamEndpoint>,
    trace_hash: u64,
    status_hash: Option<u64>,
    /// How many fencing tokens the nodes gave to their tasks.
    tokens_issued: u64,
    #[cfg(feature = "internals")]
    recorder: Option<TraceRecorder>,
    #[cfg(feature = "internals")]
    datagram_counts: Option<Sent>,
    /// The number of bytes in datagrams to each address at which there is no host.
    bytes_to_unknown_addresses: BTreeMap<SocketAddr, u64>,
    /// The number of bytes in the frames that have reached the engines on each host.
    frame_bytes_received: BTreeMap<usize, u64>,
    /// Further addresses of hosts, such as virtual IPs.
    aliases: BTreeMap<SocketAddr, usize>,
    bottleneck: bottleneck::DatagramBottleneckQueue,
    wiretap: Option<wiretap::Wiretap>,
    voters: Option<voters::VoterLedger>,
}

/// The number of UDP datagrams sent and their total size in bytes, by message type, such as `"roster"`. Returned by
/// [`Simulation::take_account`].
#[cfg(feature = "internals")]
pub type Sent = BTreeMap<String, (u64, u64)>;

/// The wall clock at the start of every simulation.
pub(super) const SIMULATION_START_WALL_MS: u64 = 1_800_000_000_000;

impl Simulation {
    /// Creates a simulation without hosts.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            random: SmallRng::seed_from_u64(seed),
            now: Instant::ZERO,
            hosts: Vec::new(),
            network: Network::default(),
            seen_rules_version: 0,
            queue: EventQueue::default(),
            pipes: BTreeMap::new(),
            blocked_streams: BTreeSet::new(),
            trace_hash: seed,
            status_hash: None,
            tokens_issued: 0,
            #[cfg(feature = "internals")]
            recorder: None,
            #[cfg(feature = "internals")]
            datagram_counts: None,
            bytes_to_unknown_addresses: BTreeMap::new(),
            frame_bytes_received: BTreeMap::new(),
            aliases: BTreeMap::new(),
            bottleneck: bottleneck::DatagramBottleneckQueue::default(),
            wiretap: None,
            voters: None,
        }
    }

    /// Returns the random seed that determines the whole run.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Adds a host and starts a node on it. You can add hosts at any time.
    pub fn add(&mut self, options: NodeOptions) -> NodeIndex {
        let index = self.hosts.len();
        self.hosts.push(SimulatedHost::new(index, options));
        self.boot_process(index);
        NodeIndex(index)
    }

    /// Returns the simulated network, for injecting faults.
    pub fn network(&self) -> Network {
        self.network.clone()
    }

    /// Returns the virtual time since the simulation started.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn elapsed(&self) -> Duration {
        self.now.since(Instant::ZERO)
    }

    /// Returns a hash of all inputs that the nodes have received, with their times. Identical runs have equal hashes.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn trace_hash(&self) -> u64 {
        self.trace_hash
    }

    /// Starts recording the inputs of all nodes as a [`Trace`]. Call this method before you add the first node.
    ///
    /// Writes are recorded only if they are made with [`Self::put`] or [`Self::remove`].
    ///
    /// # Panics
    ///
    /// Panics if a node has already been added.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn record(&mut self) {
        assert!(self.hosts.is_empty(), "a trace begins before the first node");
        self.recorder = Some(TraceRecorder::new(self.seed));
    }

    /// Stops recording and returns the trace, or `None` if the simulation is not [recording](Self::record).
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn take_trace(&mut self) -> Option<Trace> {
        self.recorder.take().map(TraceRecorder::finish)
    }

    /// Adds a step of a node to the trace, if the simulation is recording.
    #[cfg(feature = "internals")]
    fn record_step(&mut self, node: NodeIndex, step: impl FnOnce() -> TraceStep) {
        let now = self.now_at(node);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_step(self.now, now, node.0, step);
        }
    }

    /// Starts counting the UDP datagrams that all nodes send, by message type. [`Self::take_account`] returns the
    /// counts.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn account(&mut self) {
        self.datagram_counts = Some(Sent::new());
    }

    /// Stops counting UDP datagrams, and returns the counts since [`Self::account`].
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn take_account(&mut self) -> Sent {
        self.datagram_counts.take().unwrap_or_default()
    }

    /// Returns a node's row store, for reading and writing as an application would.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn store(&self, node: NodeIndex) -> &Arc<Store> {
        &self.hosts[node.0].store
    }

    /// Writes a row on a node, as its application would.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Store::put`].
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn put(
        &mut self,
        node: NodeIndex,
        table: &TableName,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), StoreWriteError> {
        self.write(node, table, key, Some(value))
    }

    /// Removes a row on a node, as its application would.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Store::remove`].
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn remove(&mut self, node: NodeIndex, table: &TableName, key: &[u8]) -> Result<(), StoreWriteError> {
        self.write(node, table, key, None)
    }

    /// Writes a row with an empty value at a node. With a `ttl`, it expires after that time.
    pub(super) fn put_with_ttl(
        &mut self,
        node: NodeIndex,
        table: &TableName,
        key: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), StoreWriteError> {
        let now = self.now_at(node);
        #[cfg(feature = "internals")]
        if let Some(recorder) = &mut self.recorder {
            recorder.record_step(self.now, now, node.0, || TraceStep::PutFor {
                table: table.clone(),
                key: key.to_vec(),
                ttl,
            });
        }
        let store = &self.hosts[node.0].store;
        store.put_in_table(now, &store.table(table), key, &[], ttl)?;
        self.wrote(node);
        Ok(())
    }

    fn write(
        &mut self,
        node: NodeIndex,
        table: &TableName,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), StoreWriteError> {
        let now = self.now_at(node);
        #[cfg(feature = "internals")]
        if let Some(recorder) = &mut self.recorder {
            let write = || (table.clone(), key.to_vec(), value.map(<[u8]>::to_vec));
            recorder.record_step(self.now, now, node.0, || TraceStep::Write(write()));
        }
        let store = &self.hosts[node.0].store;
        match value {
            Some(value) => drop(store.put(now, table, key, value)?),
            None => drop(store.remove(now, table, key)?),
        }
        self.wrote(node);
        Ok(())
    }

    /// Notifies a node that its store has changed, so that it replicates the change. Call this method after you write
    /// to a [store](Self::store) directly.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn wrote(&mut self, node: NodeIndex) {
        self.schedule_input(node.0, Duration::ZERO, Input::StoreChanged);
    }

    /// Returns the current readings of a node's wall clock and monotonic clock. The monotonic clock counts from the
    /// start of the node's process.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn now_at(&self, node: NodeIndex) -> Now {
        let host = &self.hosts[node.0];
        let wall_ms = self.true_wall_ms().saturating_add_signed(host.options.skew_ms);
        Now { instant: Instant::ZERO + self.now.since(host.booted), wall_ms }
    }

    /// The time of a correct wall clock.
    pub(super) fn true_wall_ms(&self) -> u64 {
        SIMULATION_START_WALL_MS
            + u64::try_from(self.elapsed().as_millis()).unwrap_or(u64::MAX - SIMULATION_START_WALL_MS)
    }

    /// Runs the simulation for `span` of virtual time.
    pub fn run_for(&mut self, span: Duration) {
        self.run_to(self.now + span);
    }

    /// The time of the next event in the queue.
    pub(super) fn next_event_time(&self) -> Option<Instant> {
        self.queue.next_time()
    }

    /// Lets time pass until `end`.
    pub(super) fn run_to(&mut self, end: Instant) {
        while self.step(end).is_some() {}
        self.now = self.now.max(end);
    }

    /// Runs the simulation until `condition` returns `true`. Returns the virtual time that this took.
    ///
    /// # Errors
    ///
    /// Returns [`Timeout`], with the nodes' membership views, if the condition is still false after `within`.
    pub fn run_until(
        &mut self,
        within: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Result<Duration, Timeout> {
        let start = self.now;
        let end = start + within;
        loop {
            if condition(self) {
                return Ok(self.now.since(start));
            }
            if self.step(end).is_none() {
                let views = self.alive().into_iter().map(|node| (self.name(node), self.view(node))).collect();
                return Err(Timeout { seed: self.seed, within, views });
            }
        }
    }

    fn schedule(&mut self, after: Duration, happening: SimulationEvent) {
        self.queue.push(self.now + after, happening);
    }

    pub(super) fn schedule_input(&mut self, host: usize, after: Duration, input: Input) {
        let generation = self.hosts[host].generation;
        self.schedule(after, SimulationEvent::Input { host, generation, input });
    }

    /// Whether packets get from one host to another.
    pub(super) fn path_state(&self, carrier: TransportKind, from: usize, to: usize) -> NetworkPathState {
        if !self.hosts[from].is_powered || !self.hosts[to].is_powered {
            return NetworkPathState::Dropping;
        }
        self.network.path_state(carrier, NodeIndex(from), NodeIndex(to))
    }
}

#[cfg(test)]
mod address_tests;
#[cfg(test)]
mod founding_tests;
#[cfg(test)]
mod join_tests;
#[cfg(all(test, feature = "internals"))]
mod tests;
