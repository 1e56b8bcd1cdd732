//! The engine: one state machine for production and for simulation. All subsystems meet here.
//!
//! ```text
//!   Input ──▶ handle(now, input)
//!               │  dispatch: datagrams, streams, deadlines, commands
//!               ▼
//!   membership ─▶ roster ─▶ view ─▶ assignment input ─▶ fingerprint ─▶ agreement ─▶ supervisor    ┐
//!        │                            ▲                                                 │         │ one turn,
//!        │                            │ system tables                                   ▼ claims  │ repeated until
//!        └────▶ datagrams      store ─┴─◀─────────────────────────────────────────── own rows     ┘ nothing changes
//!                                │ outbox ─▶ deltas
//!               ┌────────────────┘
//!   Output ◀── poll_output()      poll_timeout() ──▶ when to call handle(now, Input::Deadline)
//! ```
//!
//! The calling order: `handle` one input, drain `poll_output`, sleep until `poll_timeout`
//! or the next input. The engine has no socket, no clock and no thread, and its only source
//! of randomness is the seed. The same inputs at the same times give the same outputs.
//!
//! [`Engine`] owns the state of all parts. A part imports and borrows only the parts before it in this order: context,
//! members, transport, placement, replication, witnesses, messaging, admission, lifecycle, queries, doctor.
//! `NetContext` lends the first three, with the streams, as one value. The methods of a type stand in the part that
//! defines it, but many fields are open to the whole engine: later parts and `dispatch` read them and write them. The
//! sets that `Members` derives are private. `dispatch` passes inputs, and the results of each part, to the parts that
//! they concern. No part has a method on the whole engine.

mod admission;
mod api;
mod backoff;
mod cluster_size;
mod coalescer;
mod context;
mod dispatch;
mod doctor;
mod encryption;
mod founding;
mod lifecycle;
mod members;
mod messaging;
mod net_context;
mod placement;
mod protocol;
mod queries;
mod replication;
mod timers;
mod transport;
mod witnesses;

use std::sync::Arc;

pub(crate) use api::app_message::REPLY_SEND_TIMEOUT;
pub use api::app_message::{AppMessage, Arrived, MAX_APP_MESSAGE, MessageEvent, Unsent};
pub use api::awaited_writes::AwaitedWrites;
pub use api::blocker::{Blocker, MemberLag, NotReady, RoleLag};
pub use api::cast_drops::{CastDropReason, CastDrops};
pub(crate) use api::config::EngineSettings;
pub use api::config::{EngineConfig, Timing};
pub use api::disk::{DiskInput, DiskSummary, SetAsideReason};
pub use api::engine_metrics::{DatagramCounts, EngineCounters, EngineMetrics, MemberMetrics};
pub use api::event::Event;
pub(crate) use api::event_text::{AWAITED_DISKS_REMEDY, format_node_name_list};
pub use api::founding::{FoundingConfig, LookupProgress};
pub use api::import::ImportBatch;
pub(crate) use api::input::FRAME_PROGRESS_INTERVAL;
pub use api::input::{AppHealth, Command, Input, ReplicateTo, RequestId, StreamId};
pub use api::output::{Denial, Output, Reply, Unsaved};
pub use api::probe_report::ProbeReport;
pub(crate) use api::probe_report::{ExaminedAddressOrigin, NetworkPathProbeResults};
pub use api::reasons::{EvictionReason, JoinObstacle, StopReason};
pub(crate) use api::shard_events::EventLines;
pub use api::stats::EngineStats;
pub(crate) use api::status::{AwaitedDisks, QueueHost, Uncompared};
pub use api::status::{Liveness, Member, MemberKeys, Phase, RoleHost, RoleStatus, Status, Unplaced};
pub(crate) use api::witness::MemberSets;
pub use api::witness::{ConfirmationRequest, PendingReply, Quorum, Verdict, WitnessGoal};
pub(crate) use dispatch::doctor::DoctorOnlyEngine;
pub use encryption::EngineEncryptionLayer;
#[cfg(feature = "internals")]
pub use messaging::delivery::split_app_messages;
pub(crate) use placement::describe_spec_differences;
pub use protocol::features::Features;
#[cfg(feature = "internals")]
pub use protocol::message::{WireMessageKind, decode_and_reencode};
pub(crate) use protocol::probe::StreamConnectResult;
#[cfg(feature = "internals")]
pub use protocol::traffic_labels::datagram_traffic_label;
pub use protocol::witness::Term;

pub use crate::roles::{RoleReport, RoleStart};

use crate::id::ReplicaId;
use crate::store::Store;
use crate::time::{Instant, Now};
use admission::member_changes;
use coalescer::MemberAndRoleCounts;
use context::Context;
use net_context::net;
use placement::{cluster_state, parts};
use timers::EngineTimer;

/// Application tests do not need this type: it is the low-level state machine of one node.
///
/// An engine implements membership, replication, convergence and role placement, and performs no I/O. A driver passes
/// it each [`Input`] and executes each [`Output`]. To test an application, use the test kit's `TestCluster`.
pub struct Engine {
    cx: Context,
    backoff: backoff::TimerBackoff,
    members: members::Members,
    replication: replication::Replication,
    witnesses: witnesses::Witnesses,
    streams: transport::stream_table::StreamTable,
    join: lifecycle::join::JoinState,
    /// The content of the data directory, until the node is ready.
    recovered: Option<lifecycle::recovered::RecoveredState>,
    bootstrap_barrier: Option<lifecycle::bootstrap_barrier::BootstrapBarrier>,
    restart: lifecycle::restart::Restart,
    /// Set from a pause of the process until this node has caught up.
    resumption: Option<dispatch::pauses::Resumption>,
    confirmation: lifecycle::confirmation::FoundingConfirmation,
    system: placement::SystemTables,
    view: placement::View,
    voters: placement::Voters,
    local: placement::LocalMember,
    registry: placement::RoleRegistry,
    reporter: placement::RoleReporter,
    placement: placement::PlacementController,
    queries: queries::Queries,
    lasting_problems: queries::lasting_problems::LastingProblems,
    leave: lifecycle::leave::LeaveState,
    names: admission::NameOwnership,
    transport: transport::Transport,
    messaging: messaging::Messaging,
    doctor: doctor::NetworkDoctor,
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine")
            .field("identity", self.members.swim.identity())
            .field("now", &self.cx.now)
            .finish_non_exhaustive()
    }
}

impl Engine {
    /// Creates the engine of a node that knows no other node yet. `store` must be new
    /// and made for the same replica, and nothing may write to it before this call.
    pub fn new(now: Now, mut config: EngineConfig, store: Arc<Store>) -> Self {
        // A host clock may show any year. Peers refuse an identity from a later century.
        config.identity.boot = config.identity.boot.min(crate::time::MAX_STARTUP_WALL_CLOCK_MS);
        let own = config.identity.replica;
        assert_eq!(store.replica(), own, "a store belongs to one replica");
        // So that a later step of the wall clock is noticed.
        store.unsent().set_clock_offset_ms(now, 0);
        let mut engine = Self {
            backoff: backoff::TimerBackoff::new(config.timing.clone()),
            members: members::Members::new(&config),
            replication: replication::Replication::new(now.instant, &config),
            witnesses: witnesses::Witnesses::default(),
            streams: transport::stream_table::StreamTable::default(),
            join: lifecycle::join::JoinState::default(),
            recovered: None,
            bootstrap_barrier: None,
            restart: Default::default(),
            resumption: None,
            lasting_problems: Default::default(),
            confirmation: Default::default(),
            system: placement::SystemTables::new(),
            view: placement::View::default(),
            voters: placement::Voters::default(),
            local: placement::LocalMember::default(),
            registry: placement::RoleRegistry::new(&config),
            reporter: placement::RoleReporter::default(),
            placement: placement::PlacementController::new(&config),
            queries: queries::Queries::default(),
            leave: lifecycle::leave::LeaveState::default(),
            names: admission::NameOwnership::default(),
            transport: transport::Transport::new(now.instant, config.protocol),
            messaging: messaging::Messaging::default(),
            doctor: doctor::NetworkDoctor::default(),
            cx: Context::new(now, config, store),
        };
        engine.join.begin_joining(&mut engine.cx);
        engine.cx.timers.set(EngineTimer::Housekeeping, now.instant + HOUSEKEEPING_INTERVAL);
        engine.cx.timers.set(EngineTimer::Digest, now.instant + engine.cx.config.timing.digest_idle);
        engine.process_pending_changes();
        engine
    }

    /// Handles one input. Drain [`Self::poll_output`] afterwards.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.dispatch_input(now, input);
        // An input that takes no turn may emit events too.
        self.release_held_outputs();
    }

    fn dispatch_input(&mut self, now: Now, input: Input) {
        let stepped = now.stepped_ms(self.cx.now);
        let (stood_still, may_have_been_down) = self.detect_pause(now.instant);
        self.cx.now = now;
        if stood_still && !self.cx.has_joined_or_founded_cluster() {
            self.join.restart_joining(&mut self.cx, &mut self.streams);
        }
        if may_have_been_down {
            self.on_process_paused();
        }
        if let Some(stepped) = stepped {
            self.replication.on_wall_clock_step(&mut self.cx, &self.members, stepped);
        }
        // The doctor filters out its own probes, as it does in a `DoctorOnlyEngine`, where nothing else of the engine
        // runs.
        if self.offer_input_to_doctor(&input) {
            return;
        }
        let messaging_peer = match input {
            Input::Frame { stream, .. } | Input::Flushed { stream } => {
                self.streams.touch_messaging_stream(&self.cx, stream)
            }
            _ => None,
        };
        // All saves that are queued share one turn, and one query.
        if let Input::Command(command @ Command::AskWitnesses { goal: WitnessGoal::Copy(_), .. }) = input {
            return self.on_command(command);
        }
        // Application messages change nothing that a turn processes, so they take none.
        if messaging_peer.is_none() && !matches!(input, Input::Messaging(_)) {
            self.begin_turn(&input);
        }
        match input {
            Input::Datagram { from, bytes } => {
                if !self.on_datagram(from, &bytes) {
                    return;
                }
            }
            Input::Discovered { address } => member_changes::on_address_discovered(net!(self), address),
            Input::Beacon { address, replica } => {
                self.join.on_peer_contact(&self.cx);
                self.replication.pending.record_beacon_sender(replica);
                member_changes::on_beacon(net!(self), address, replica);
            }
            Input::ForeignBeacon { address, cluster } => {
                self.transport.on_foreign_cluster(&mut self.cx, address, cluster);
            }
            Input::Accepted { stream, from } => self.streams.on_accepted(&mut self.cx, stream, from),
            Input::Connected { stream } => {
                self.streams.on_connected(&mut self.cx, &self.members, &self.transport, stream);
            }
            Input::ConnectFailed { stream, refused } => self.on_connect_failed(stream, refused),
            Input::Frame { stream, bytes } => match messaging_peer {
                Some(peer) => return self.messaging.on_frame(net!(self), peer, stream, &bytes),
                None => self.on_frame(stream, &bytes),
            },
            Input::Flushed { stream } => match messaging_peer {
                Some(peer) => return self.messaging.on_frame_flushed(&mut self.cx, peer, stream),
                None => self.replication.on_stream_flushed(&mut self.cx, &mut self.streams, stream),
            },
            Input::FrameProgress { stream } => self.on_frame_progress(stream),
            Input::Messaging(messages) => return self.messaging.send_messages(net!(self), messages),
            Input::Closed { stream } => self.on_stream_closed(stream),
            Input::Unreachable { to } => self.members.on_address_unreachable(&mut self.cx, to),
            Input::Moved { address } => self.members.on_own_address_changed(&mut self.cx, address),
            Input::StoreChanged => {}
            Input::Deadline => self.on_deadline(),
            Input::Role(report) => {
                if let RoleReport::Stopped { role, aborted_after: Some(after), .. } = &report {
                    self.leave.record_aborted_role(role, *after);
                }
                self.placement.on_role_task_report(&mut self.cx, report);
            }
            Input::Command(command) => self.on_command(command),
            Input::Application(app_health) => {
                self.local.on_application_health_changed(&mut self.cx, &self.members, &mut self.system, app_health);
            }
            Input::RandomNumber(number) => self.on_random_number(number),
            Input::KeyRefused { address, keys } => self.transport.on_key_refused(&mut self.cx, address, keys),
            Input::Disk(input) => self.on_disk_input(input),
            Input::Lookups(progress) => self.cx.founding.on_lookup_progress(progress),
        }
        self.update_timer_backoff();
        self.process_pending_changes();
    }

    /// Whether a stream carries only application messages.
    pub(crate) fn carries_only_messages(&self, stream: StreamId) -> bool {
        self.streams.carries_messages(stream)
    }

    /// Returns the next output. The driver carries out all outputs in order.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.outputs.pop_front()
    }

    /// Returns when the engine next needs an [`Input::Deadline`], unless another input arrives first.
    pub fn poll_timeout(&self) -> Option<Instant> {
        [
            self.cx.timers.next_deadline(),
            self.members.swim.poll_timeout(),
            self.members.watchers.poll_timeout(),
            self.placement.poll_timeout(&self.voters),
            self.doctor.next_round_at,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Sets the board whose signals this node publishes. The default board stays empty.
    pub fn set_board(&mut self, board: Arc<crate::signals::GaugeBoard>) {
        self.local.set_gauge_board(board);
    }

    /// Sets the subnets of the cluster. While all live members are in them, an
    /// address outside is not contacted only because a datagram names it.
    pub fn set_subnets(&mut self, nets: Vec<ipnet::IpNet>) {
        self.transport.subnets.0 = nets;
    }

    /// Limits the size of datagrams with rows (envelope included) and of session frames, so that tests
    /// see many small pieces. A row that fits no datagram is pushed over a stream. Each frame carries
    /// at least one row, so it may exceed `frame_bytes`. Values above the default have no effect.
    #[cfg(feature = "testkit")]
    pub fn set_packing(&mut self, datagram_bytes: usize, frame_bytes: usize) {
        self.replication.packing = replication::deltas::RowPackingByteLimits::capped_at(datagram_bytes, frame_bytes);
    }

    /// Returns the node's replica id.
    pub fn replica(&self) -> ReplicaId {
        self.cx.own_id
    }

    /// The time, the configuration and the subnets. Before the first input, they are enough to make an equal engine.
    pub(crate) fn construction_parameters(&self) -> (Now, EngineConfig, Vec<ipnet::IpNet>) {
        (self.cx.now, self.cx.config.clone(), self.transport.subnets.0.clone())
    }

    /// The outputs that were not polled yet.
    pub(crate) fn pending_outputs(&self) -> &std::collections::VecDeque<Output> {
        &self.cx.outputs
    }

    pub(crate) fn store(&self) -> &Arc<Store> {
        &self.cx.store
    }

    /// Runs the subsystems until none of them has a change left to process.
    fn process_pending_changes(&mut self) {
        self.replication.follow_skip(&self.cx);
        loop {
            let moved = self.drain_membership_outputs()
                | self.send_locally_written_rows()
                | self.reconcile_placement()
                | self.poll_witnesses()
                | self.poll_name_holder_checks();
            if !moved {
                break;
            }
        }
        self.transport.budget.end_inbound_datagram();
        let replies = self.witnesses.take_confirmed_replies();
        self.messaging.send_messages(net!(self), replies);
        self.schedule_row_expiry();
        self.names.request_new_id_if_due(&mut self.cx);
        // Publish the status before the answers: a caller that learns of convergence must not read an older status.
        self.publish_status();
        self.advance_leave();
        let Self { placement, replication, messaging, names, queries, .. } = self;
        queries.answer_convergence_waiters(net!(self), placement, cluster_state!(self), replication, messaging, names);
        self.publish_status();
        self.end_turn();
        self.renew_pause_fence();
    }

    /// Returns whether a row was written or an action requested.
    fn reconcile_placement(&mut self) -> bool {
        self.resign_replaced_singletons() | self.placement.reconcile(&mut self.cx, &mut self.members, parts!(self))
    }

    /// Returns whether the other parts have new work.
    fn poll_witnesses(&mut self) -> bool {
        let needs = witnesses::RoleNeeds {
            awaits_absent_writes: self.placement.awaits_absent_writes() || self.awaits_fetch_after_pause(),
            has_shards: crate::roles::has_shards(&self.placement.assignment_input().roles),
        };
        let Self { system, view, voters, replication, .. } = self;
        let progress = self.witnesses.poll(net!(self), system, view, voters, replication, needs);
        if progress.has_fetched {
            self.placement.on_absent_writes_fetched(system);
            voters.on_disk_lists_fetched(system);
        }
        self.advance_resumption(progress.has_fetched) || progress.has_new_work
    }

    /// Sends the rows that were written on this node; returns whether there were any.
    fn send_locally_written_rows(&mut self) -> bool {
        self.replication.drain_outbox(net!(self), &mut self.system, &self.view)
    }

    /// Sets the timer for the next row that expires.
    fn schedule_row_expiry(&mut self) {
        match self.cx.store.next_expiry(self.cx.now) {
            Some(at) => self.cx.timers.set(EngineTimer::RowExpiry, at),
            None => self.cx.timers.stop(EngineTimer::RowExpiry),
        }
    }

    /// Starts a turn. The effects of an input are processed at once if it is a command, or if the cluster is small and
    /// has few roles. Otherwise they may wait for a pause. So may a change of one of many roles while the view is not
    /// converged, which is the case for each change of a series but the first. A node that joins cannot know yet
    /// whether the cluster is small, and would open watch streams to each member that answers early.
    fn begin_turn(&mut self, input: &Input) {
        let roles = self.placement.role_count_if_batched();
        let are_many = self.members.is_large_cluster();
        let at_once = match input {
            Input::Command(Command::AddRole { .. } | Command::RemoveRole { .. }) => {
                roles.is_none() || self.placement.is_converged()
            }
            Input::Command(_) => true,
            Input::Role(_) => roles.is_none(),
            _ => !are_many && roles.is_none() && self.cx.has_joined_or_founded_cluster(),
        };
        let size = MemberAndRoleCounts {
            members: if are_many { self.members.live_peers_incl_unadmitted().len() } else { 0 },
            roles: roles.unwrap_or(0),
        };
        self.cx.coalescer.begin_engine_turn(self.cx.now.instant, self.cx.config.timing.settle, size, at_once);
    }

    /// Ends a turn: if changes have to wait, sets the timer for the end of the pause.
    fn end_turn(&mut self) {
        if let Some(next) = self.cx.coalescer.next_deadline().filter(|_| self.has_unprocessed_changes()) {
            self.cx.timers.set(EngineTimer::CoalescedChanges, next);
        }
    }

    /// Whether a change is not processed everywhere yet.
    fn has_unprocessed_changes(&self) -> bool {
        self.members.stale || self.system.has_unprocessed_changes() || self.cx.status.dirty
    }
}

/// The interval of the housekeeping.
const HOUSEKEEPING_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

#[cfg(test)]
mod tests;
