//! The table of open streams, and the phases of each from its hello on.
//!
//! ```text
//!   opened here   Connecting ─▶ AwaitingWelcome ─▶ Idle (watch) | Pulling (join, repair) | Pushing | Messaging
//!   accepted      AwaitingHello ─▶ Idle (watch) | ReceivingPush | Messaging | AwaitingPull
//!                 AwaitingPull ─▶ AwaitingAdmission (join) ─▶ Serving
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::crdt::Roster;
use crate::engine::context::Context;
use crate::engine::members::FormerNameHolder;
use crate::engine::members::Members;
use crate::engine::protocol::message::{Hello, PullRequesterState, StreamMessage, StreamPurpose};
use crate::engine::protocol::roster_parts::RosterReassembler;
use crate::engine::transport::Transport;
use crate::engine::transport::unanswered_streams::UnansweredStreams;
use crate::engine::{Output, StreamId};
use crate::id::ReplicaId;
use crate::membership::Identity;
use crate::replication::{RepairRequester, RepairResponder};
use crate::time::Instant;

/// How many sessions a node serves at once. Each keeps a snapshot in memory, and no tombstones are collected meanwhile.
/// Further requests are refused as busy.
pub(in crate::engine) const MAX_SERVED_REPAIR_SESSIONS: usize = 16;

/// How long a welcomed requester keeps its session slot without sending `RepairRequester`, if another node needs the
/// slot.
const PULL_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(in crate::engine) struct Stream {
    pub(in crate::engine) purpose: StreamPurpose,
    /// Whether this node opened it.
    pub(in crate::engine) outgoing: bool,
    /// The other end: the expected replica if this node opened the stream,
    /// the replica that the hello names if it accepted the stream.
    pub(in crate::engine) peer: Option<ReplicaId>,
    pub(in crate::engine) address: SocketAddr,
    pub(in crate::engine) phase: StreamPhase,
    pub(in crate::engine) opened_at: Instant,
    pub(in crate::engine) last_activity_at: Instant,
    /// When the driver last reported the progress of a slow frame.
    pub(in crate::engine) slow_frame_at: Option<Instant>,
    pub(in crate::engine) slow_frame_reports: u32,
    pub(in crate::engine) mode: PullMode,
    /// Whether the other end was outside the roster when the session began.
    pub(in crate::engine) is_with_island: bool,
    /// Whether the session repairs a difference that keeps changing.
    pub(in crate::engine) has_changing_difference: bool,
    pub(in crate::engine) reassembler: RosterReassembler,
    /// The other end's evictions of Down members. They apply only after its rows.
    pub(in crate::engine) deferred_evictions: Roster,
}

/// What the requester of a session compares.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::engine) enum PullMode {
    Contexts,
    Buckets,
    /// A sample of the buckets. It proves nothing about the other rows, and runs beside other sessions.
    Audit,
}

impl Stream {
    /// A stream from or to this address, of which nothing more is known.
    pub(in crate::engine) fn new(now: Instant, address: SocketAddr, outgoing: bool, phase: StreamPhase) -> Self {
        Self {
            purpose: StreamPurpose::Watch,
            outgoing,
            peer: None,
            address,
            phase,
            opened_at: now,
            last_activity_at: now,
            slow_frame_at: None,
            slow_frame_reports: 0,
            mode: PullMode::Contexts,
            is_with_island: false,
            deferred_evictions: Roster::new(),
            has_changing_difference: false,
            reassembler: RosterReassembler::default(),
        }
    }

    pub(in crate::engine) fn is_slow_repair_pull(&self) -> bool {
        self.slow_frame_at.is_some()
            && self.purpose == StreamPurpose::Repair
            && self.mode != PullMode::Audit
            && matches!(self.phase, StreamPhase::Pulling(_))
    }
}

#[derive(Debug)]
pub(in crate::engine) enum StreamPhase {
    /// Being opened.
    Connecting,
    /// The hello was sent, and the welcome is due.
    AwaitingWelcome,
    /// Accepted, waiting for the hello.
    AwaitingHello,
    /// A watch stream at rest.
    Idle,
    /// Rows are coming in.
    Pulling(RepairRequester),
    /// The other end was welcomed, and its request is due. Holds its identity
    /// if it wants to be admitted, and the proof that its name is free.
    AwaitingPull(Option<Box<(Identity, Option<FormerNameHolder>)>>),
    /// A joining node has requested rows, and is about to be admitted together with others.
    AwaitingAdmission(Box<JoinRequest>),
    /// Rows are going out.
    Serving(Box<RepairResponder>),
    /// Rows that are written on this node go out.
    Pushing,
    /// Rows that are written at the other end come in.
    ReceivingPush,
    /// Application messages go out and come in.
    Messaging,
}

/// All streams, by number.
#[derive(Debug, Default)]
pub(in crate::engine) struct StreamTable {
    pub(in crate::engine) open: BTreeMap<StreamId, Stream>,
    pub(in crate::engine) unanswered: UnansweredStreams,
    opened: u64,
}

/// The fields of [`StreamMessage::Pull`] that decide what is served.
#[derive(Debug)]
pub(in crate::engine) struct PullRequest {
    pub(in crate::engine) roster_fingerprint: u64,
    pub(in crate::engine) have: PullRequesterState,
    pub(in crate::engine) pushing_authors: Vec<ReplicaId>,
}

/// A joining node, the proof that its name is free, and its request for rows.
#[derive(Debug)]
pub(in crate::engine) struct JoinRequest {
    pub(in crate::engine) joiner: (Identity, Option<FormerNameHolder>),
    pub(in crate::engine) pull: PullRequest,
}

impl StreamTable {
    pub(in crate::engine) fn next_id(&mut self) -> StreamId {
        self.opened += 1;
        StreamId(self.opened * 2)
    }

    pub(in crate::engine) fn served_session_count(&self) -> usize {
        let busy = |stream: &&Stream| {
            use StreamPhase::{AwaitingAdmission, AwaitingPull, Serving};
            matches!(stream.phase, AwaitingPull(_) | AwaitingAdmission(_) | Serving(_))
        };
        self.open.values().filter(busy).count()
    }

    /// Takes the requests of the joining nodes that wait for their admission.
    pub(in crate::engine) fn take_join_requests(&mut self) -> Vec<(StreamId, JoinRequest)> {
        let mut requests = Vec::new();
        for (stream, state) in &mut self.open {
            match std::mem::replace(&mut state.phase, StreamPhase::AwaitingPull(None)) {
                StreamPhase::AwaitingAdmission(request) => requests.push((*stream, *request)),
                other => state.phase = other,
            }
        }
        requests
    }

    pub(in crate::engine) fn find(&self, outgoing: bool, purpose: StreamPurpose, peer: ReplicaId) -> Option<StreamId> {
        let is =
            |stream: &Stream| stream.outgoing == outgoing && stream.purpose == purpose && stream.peer == Some(peer);
        self.open.iter().find(|(_, stream)| is(stream)).map(|(id, _)| *id)
    }
}

impl StreamTable {
    pub(in crate::engine) fn open_stream(
        &mut self,
        cx: &mut Context,
        members: &Members,
        peer: ReplicaId,
        address: SocketAddr,
        purpose: StreamPurpose,
    ) -> StreamId {
        let stream = self.next_id();
        let island = cx.has_joined_or_founded_cluster() && !members.roster.is_admitted(peer);
        if purpose == StreamPurpose::Join || (purpose == StreamPurpose::Repair && island) {
            self.unanswered.on_attempt(cx, members, peer, address);
        }
        let state = Stream::new(cx.now.instant, address, true, StreamPhase::Connecting);
        self.open.insert(stream, Stream { purpose, peer: Some(peer), is_with_island: island, ..state });
        cx.outputs.push_back(Output::Connect { stream, to: address });
        stream
    }

    pub(in crate::engine) fn on_accepted(&mut self, cx: &mut Context, stream: StreamId, from: SocketAddr) {
        cx.counters.streams_accepted += 1;
        self.open.insert(stream, Stream::new(cx.now.instant, from, false, StreamPhase::AwaitingHello));
    }

    pub(in crate::engine) fn on_connected(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &Transport,
        stream: StreamId,
    ) {
        cx.counters.streams_connected += 1;
        let hello = Hello {
            common_versions: transport.common_versions(members),
            cluster: cx.config.cluster.clone(),
            identity: members.swim.identity().clone(),
            purpose: StreamPurpose::Watch,
            roster_fingerprint: members.roster.fingerprint(),
            members_fingerprint: members.swim.member_list_fingerprint(),
        };
        let Some(state) = self.open.get_mut(&stream) else { return };
        state.phase = StreamPhase::AwaitingWelcome;
        state.last_activity_at = cx.now.instant;
        let hello = Hello { purpose: state.purpose, ..hello };
        let version = transport.versions.version_for(state.address);
        self.notify_driver_of_peer(cx, members, stream);
        transport.send_first_frame(cx, stream, version, StreamMessage::Hello(Box::new(hello)));
    }

    /// Tells the driver what a stream is for, before the other end may send anything long.
    pub(in crate::engine) fn notify_driver_of_peer(&self, cx: &mut Context, members: &Members, stream: StreamId) {
        let Some(state) = self.open.get(&stream) else { return };
        let member = state.peer.filter(|peer| members.roster.is_admitted(*peer));
        let long_frames = match state.purpose {
            StreamPurpose::Watch | StreamPurpose::LivenessProbe => false,
            StreamPurpose::Push => !state.outgoing,
            StreamPurpose::Join | StreamPurpose::Repair | StreamPurpose::Messaging => true,
        };
        cx.outputs.push_back(Output::Peer { stream, member, long_frames });
    }

    /// Tells the driver which streams that it accepted are those of members now. A watch stream can arrive before the
    /// news that its sender was admitted, and stays open for as long as both processes live.
    pub(in crate::engine) fn notify_driver_of_admissions(
        &self,
        cx: &mut Context,
        members: &Members,
        admitted: &[ReplicaId],
    ) {
        let is_theirs = |state: &Stream| !state.outgoing && state.peer.is_some_and(|peer| admitted.contains(&peer));
        for (stream, _) in self.open.iter().filter(|(_, state)| is_theirs(state)) {
            self.notify_driver_of_peer(cx, members, *stream);
        }
    }

    /// Frees a session slot if all are in use. The requester that has been silent for longest since its welcome
    /// loses its slot. Otherwise a few hellos without a request would keep all joining nodes out.
    pub(in crate::engine) fn reclaim_session_slot(&mut self, cx: &mut Context) {
        if self.served_session_count() < MAX_SERVED_REPAIR_SESSIONS {
            return;
        }
        let now = cx.now.instant;
        let is_silent = |state: &Stream| {
            matches!(state.phase, StreamPhase::AwaitingPull(_))
                && now.since(state.last_activity_at) >= PULL_REQUEST_TIMEOUT
        };
        let silent =
            self.open.iter().filter(|(_, state)| is_silent(state)).min_by_key(|(_, state)| state.last_activity_at);
        if let Some(stream) = silent.map(|(stream, _)| *stream) {
            cx.stats.streams_silent += 1;
            self.close(cx, stream);
        }
    }

    /// Closes a stream that only checked which process answers.
    pub(in crate::engine) fn close_probe_stream(&mut self, cx: &mut Context, stream: StreamId) {
        if self.open.remove(&stream).is_some() {
            cx.outputs.push_back(Output::Close { stream });
        }
    }

    pub(in crate::engine) fn is_open(&self, stream: StreamId) -> bool {
        self.open.contains_key(&stream)
    }

    pub(in crate::engine) fn close_watch_stream(&mut self, cx: &mut Context, target: ReplicaId) {
        self.close_outgoing(cx, StreamPurpose::Watch, target);
    }

    /// Closes a stream that this node opened and no longer needs.
    pub(in crate::engine) fn close_outgoing(&mut self, cx: &mut Context, purpose: StreamPurpose, target: ReplicaId) {
        if let Some(stream) = self.find(true, purpose, target) {
            self.open.remove(&stream);
            cx.outputs.push_back(Output::Close { stream });
        }
    }

    /// Closes a stream that is no longer needed; returns its state.
    pub(in crate::engine) fn close(&mut self, cx: &mut Context, stream: StreamId) -> Option<Stream> {
        let state = self.open.remove(&stream)?;
        cx.outputs.push_back(Output::Close { stream });
        Some(state)
    }

    /// The peer of a stream that carries messages. Also notes that the stream is active.
    pub(in crate::engine) fn touch_messaging_stream(&mut self, cx: &Context, stream: StreamId) -> Option<ReplicaId> {
        let now = cx.now.instant;
        let state = self.open.get_mut(&stream).filter(|state| matches!(state.phase, StreamPhase::Messaging))?;
        state.last_activity_at = now;
        state.peer
    }

    pub(in crate::engine) fn carries_messages(&self, stream: StreamId) -> bool {
        self.open
            .get(&stream)
            .is_some_and(|state| matches!(state.phase, StreamPhase::Messaging) && state.peer.is_some())
    }
}
