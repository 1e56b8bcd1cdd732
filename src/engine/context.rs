//! State that every part of the engine uses and no part owns.

mod held_outputs;
mod member_rows;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::engine::EngineCounters;
use crate::engine::api::config::EngineConfig;
use crate::engine::api::event::Event;
use crate::engine::api::input::{RequestId, StreamId};
use crate::engine::api::output::{Output, Reply};
use crate::engine::api::stats::EngineStats;
use crate::engine::api::status::StatusPublisher;
use crate::engine::coalescer::ChangeCoalescer;
use crate::engine::founding::FoundingState;
use crate::engine::timers::Timers;
use crate::id::{NodeId, ReplicaId};
use crate::store::Store;
use crate::time::Now;
use crate::wire::{self, Envelope};

/// The minimum of [`Context::contact_ping_interval`], whatever the timers say.
const MIN_CONTACT_PING_INTERVAL: Duration = Duration::from_millis(50);

/// The current time, the node's settings and store, its timers, and the queue of outputs.
pub(in crate::engine) struct Context {
    /// The time of the input that is being handled.
    pub(in crate::engine) now: Now,
    pub(in crate::engine) own_id: ReplicaId,
    /// The hash of the cluster's name. Every envelope carries it.
    pub(in crate::engine) cluster_hash: u64,
    pub(in crate::engine) config: EngineConfig,
    pub(in crate::engine) store: Arc<Store>,
    /// The only source of randomness, seeded from the configuration.
    pub(in crate::engine) random: SmallRng,
    pub(in crate::engine) timers: Timers,
    /// What the driver has to do, in this order.
    pub(in crate::engine) outputs: VecDeque<Output>,
    pub(in crate::engine) held: held_outputs::HeldOutputs,
    pub(in crate::engine) stats: EngineStats,
    pub(in crate::engine) counters: EngineCounters,
    pub(in crate::engine) status: StatusPublisher,
    pub(in crate::engine) coalescer: ChangeCoalescer,
    pub(in crate::engine) founding: FoundingState,
    pub(in crate::engine) departure: OwnDepartureState,
    /// The members outside the view whose data directories run under other names. Read it with `counts_member`.
    withdrawn: BTreeSet<ReplicaId>,
}

/// How far this node has left the cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::engine) enum OwnDepartureState {
    /// It stays.
    None,
    /// It hands over its roles and rows, and still serves the other members.
    Leaving,
    /// It has evicted itself from the roster.
    Goodbye,
    /// It has left or was replaced, and sends nothing more.
    Gone,
}

impl Context {
    pub(in crate::engine) fn new(now: Now, mut config: EngineConfig, store: Arc<Store>) -> Self {
        config.add_flags();
        config.withhold_kinds_if_non_voting();
        Self {
            now,
            own_id: config.identity.replica,
            cluster_hash: wire::cluster_name_hash(&config.cluster),
            random: SmallRng::seed_from_u64(config.seed),
            timers: Timers::default(),
            outputs: VecDeque::new(),
            held: Default::default(),
            stats: EngineStats::default(),
            counters: EngineCounters::default(),
            status: StatusPublisher::default(),
            coalescer: ChangeCoalescer::new(),
            founding: FoundingState::new(now.instant, &config),
            departure: OwnDepartureState::None,
            withdrawn: BTreeSet::new(),
            config,
            store,
        }
    }

    /// Whether a member counts for any decision that asks all members, or most. A Down member whose vote was withdrawn
    /// does not. It may be the original of a copied disk, so it still holds back the collection of removed rows.
    pub(in crate::engine) fn counts_member(&self, member: ReplicaId) -> bool {
        !self.withdrawn.contains(&member)
    }

    /// Returns whether that is a change.
    pub(in crate::engine) fn set_withdrawn_members(&mut self, members: BTreeSet<ReplicaId>) -> bool {
        std::mem::replace(&mut self.withdrawn, members) != self.withdrawn
    }

    /// Whether this node belongs to a cluster, possibly a cluster of one.
    pub(in crate::engine) fn has_joined_or_founded_cluster(&self) -> bool {
        self.store.is_open()
    }

    /// Sets the nodes whose disks this node needs to become ready. The errors of calls take them from the status.
    pub(in crate::engine) fn set_awaited_disks(&mut self, nodes: Vec<NodeId>) {
        self.status.dirty |= self.founding.awaited_disks != nodes;
        self.founding.awaited_disks = nodes;
    }

    /// Whether this node belongs to a cluster, may run roles, and its application may write.
    pub(in crate::engine) fn is_ready(&self) -> bool {
        self.store.is_ready()
    }

    /// Whether this node is leaving or has left.
    pub(in crate::engine) fn is_leaving(&self) -> bool {
        self.departure > OwnDepartureState::None
    }

    /// Whether this node has evicted itself. Before that, it still serves
    /// its rows, because it waits until other members have fetched them.
    pub(in crate::engine) fn has_announced_own_departure(&self) -> bool {
        self.departure >= OwnDepartureState::Goodbye
    }

    /// Whether this node has left or was replaced. It then sends nothing more.
    pub(in crate::engine) fn has_left_or_been_replaced(&self) -> bool {
        self.departure == OwnDepartureState::Gone
    }

    /// The pause between two pings to an address at which this node looks for a cluster.
    pub(in crate::engine) fn contact_ping_interval(&self) -> Duration {
        self.config.timing.alone_after.0.max(MIN_CONTACT_PING_INTERVAL)
    }

    /// Reports an event to the application, once the status shows its cause.
    pub(in crate::engine) fn emit_event(&mut self, event: Event) {
        self.counters.count_event(self.now.instant, &event);
        self.output_after_status(Output::Event(event));
    }

    /// Sends a datagram, and counts it.
    pub(in crate::engine) fn transmit_datagram(&mut self, to: SocketAddr, bytes: Bytes) {
        self.stats.count_sent_datagram(&bytes);
        self.counters.sent.add(&bytes);
        self.outputs.push_back(Output::Datagram { to, bytes });
    }

    /// Sends frames on a stream, and counts them.
    pub(in crate::engine) fn transmit_frames(&mut self, stream: StreamId, frames: impl IntoIterator<Item = Bytes>) {
        for bytes in frames {
            self.stats.stream_bytes += bytes.len() as u64;
            self.outputs.push_back(Output::Frame { stream, bytes });
        }
    }

    /// Answers a command.
    pub(in crate::engine) fn reply_to_command(&mut self, request: RequestId, reply: Reply) {
        self.outputs.push_back(Output::Reply { request, reply });
    }

    /// Answers a command with a reply that says something about members or roles, which the status must show first.
    pub(in crate::engine) fn reply_after_status(&mut self, request: RequestId, reply: Reply) {
        self.status.dirty |= self.status.lacks_suspicion;
        self.output_after_status(Output::Reply { request, reply });
    }

    pub(in crate::engine) fn new_wire_envelope(&self, kind: u8) -> Envelope {
        Envelope { kind, cluster: self.cluster_hash, sender: self.own_id }
    }
}
