//! Handles received frames, and streams that end.

use std::time::Duration;

use crate::engine::admission::name_succession::ReceivedHello;
use crate::engine::net_context::net;
use crate::engine::protocol::message::{FrameBody, HelloRefusal, StreamMessage, StreamPurpose, decode_frame};
use crate::engine::transport::stream_table::{PullMode, PullRequest, Stream, StreamPhase};
use crate::engine::{Engine, Output, StreamId};
use crate::id::ReplicaId;
use crate::wire::Malformed;

/// How long a stream that should be busy may be silent.
const STREAM_STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The same for a stream that sends rows over a thin link. The system takes more only when a third of its buffer is
/// free.
const SLOW_SENDER_STALL_TIMEOUT: Duration = Duration::from_secs(30);

impl Engine {
    pub(in crate::engine) fn on_frame_progress(&mut self, stream: StreamId) {
        let Some(state) = self.streams.open.get_mut(&stream) else { return };
        state.last_activity_at = self.cx.now.instant;
        state.slow_frame_at = Some(self.cx.now.instant);
        state.slow_frame_reports = state.slow_frame_reports.saturating_add(1);
        self.replication.end_redundant_transfers(&mut self.cx, &mut self.streams);
    }

    /// Closes streams on which data is due but nothing arrives.
    pub(in crate::engine) fn close_stalled_streams(&mut self) {
        let now = self.cx.now.instant;
        let is_due = |id: StreamId, state: &Stream| match state.phase {
            StreamPhase::Idle => false,
            StreamPhase::Pushing => state.peer.is_some_and(|peer| self.replication.pushing.has_unflushed_frames(peer)),
            StreamPhase::Messaging => {
                state.peer.is_some_and(|peer| self.messaging.queues.has_unflushed_frames(peer, id))
            }
            _ => true,
        };
        let hangs = |id: StreamId, state: &Stream| {
            let is_slow_sender = matches!(state.phase, StreamPhase::Serving(_)) && state.slow_frame_at.is_some();
            let timeout = if is_slow_sender { SLOW_SENDER_STALL_TIMEOUT } else { STREAM_STALL_TIMEOUT };
            is_due(id, state) && now.since(state.last_activity_at) > timeout
        };
        let timed_out = self.streams.open.iter().filter(|(id, state)| hangs(**id, state));
        let timed_out: Vec<_> = timed_out.map(|(id, _)| *id).collect();
        self.cx.stats.streams_silent += timed_out.len() as u64;
        for stream in timed_out {
            self.abort_stream(stream, None);
        }
    }

    /// How many repair sessions are open, as requester and as responder.
    #[cfg(feature = "internals")]
    pub(crate) fn active_repair_session_count(&self) -> usize {
        let is_session = |stream: &&Stream| matches!(stream.phase, StreamPhase::Pulling(_) | StreamPhase::Serving(_));
        self.streams.open.values().filter(is_session).count()
    }

    pub(in crate::engine) fn on_connect_failed(&mut self, stream: StreamId, refused: bool) {
        self.cx.counters.streams_failed += 1;
        if let Some(state) = self.streams.open.remove(&stream) {
            self.on_stream_lost(stream, &state, refused, None);
        }
    }

    pub(in crate::engine) fn on_stream_closed(&mut self, stream: StreamId) {
        let Some(state) = self.streams.open.remove(&stream) else { return };
        match (state.purpose, &state.phase, state.peer) {
            // A node answers each hello, if only with a refusal. So this one has not reached it, as behind a proxy,
            // and the link counts as broken. No message is written before the welcome.
            (StreamPurpose::Messaging, StreamPhase::AwaitingWelcome, Some(peer)) => {
                self.messaging.on_stream_ended(net!(self), peer, stream, true);
            }
            _ => self.on_stream_lost(stream, &state, false, None),
        }
    }

    /// Closes a stream from this side, as a failure.
    pub(in crate::engine) fn abort_stream(&mut self, stream: StreamId, refusal: Option<&HelloRefusal>) {
        if let Some(state) = self.streams.open.remove(&stream) {
            self.cx.outputs.push_back(Output::Close { stream });
            self.on_stream_lost(stream, &state, false, refusal);
        }
    }

    /// Notifies the part that uses a stream that the stream ended early.
    fn on_stream_lost(&mut self, stream: StreamId, state: &Stream, refused: bool, refusal: Option<&HelloRefusal>) {
        let now = self.cx.now.instant;
        if let (StreamPurpose::Messaging, Some(peer)) = (state.purpose, state.peer) {
            return self.messaging.on_stream_ended(
                net!(self),
                peer,
                stream,
                matches!(state.phase, StreamPhase::Connecting),
            );
        }
        let Some(peer) = state.peer.filter(|_| state.outgoing) else { return };
        match (state.purpose, &state.phase) {
            (StreamPurpose::Watch, StreamPhase::Idle) => self.members.watchers.on_stream_closed(now, peer),
            (StreamPurpose::Watch, _) => self.members.watchers.on_connect_failed(now, peer, refused),
            (StreamPurpose::Join, _) => {
                self.join.on_join_stream_lost(&mut self.cx, state, refusal);
                if refused {
                    self.join.on_connection_refused(peer);
                }
            }
            (StreamPurpose::Repair, _) if state.mode == PullMode::Audit => {}
            (StreamPurpose::Repair, _) => self.replication.scheduler.on_session_ended(peer),
            (StreamPurpose::Push, _) => self.replication.on_push_ended(&mut self.cx, &mut self.streams, peer),
            (StreamPurpose::LivenessProbe, _) => {
                self.names.on_probe_stream_failed(peer, refused, refusal);
                if refused {
                    self.leave.on_connection_refused(peer);
                }
            }
            (StreamPurpose::Messaging, _) => {}
        }
    }

    /// Closes the streams with a member that is Down or has moved. The watchers close this node's watch stream. A slow
    /// initial sync goes on until it stalls: it may fill the link so that probes are late, and would begin from
    /// nothing.
    pub(in crate::engine) fn close_streams_with(&mut self, peer: ReplicaId) {
        let stays = |stream: &Stream| match stream.purpose {
            StreamPurpose::Watch => stream.outgoing,
            StreamPurpose::Join => stream.slow_frame_at.is_some(),
            _ => false,
        };
        let with = |stream: &Stream| stream.peer == Some(peer) && !stays(stream);
        let streams: Vec<_> = self.streams.open.iter().filter(|(_, state)| with(state)).map(|(id, _)| *id).collect();
        for stream in streams {
            self.abort_stream(stream, None);
        }
        self.messaging.forget_broken_link(&mut self.cx, peer);
        self.messaging.replace_relay_for_all_peers(net!(self), peer);
    }

    pub(in crate::engine) fn on_frame(&mut self, stream: StreamId, bytes: &[u8]) {
        let Some(state) = self.streams.open.get_mut(&stream) else {
            self.cx.stats.late += 1;
            return;
        };
        state.last_activity_at = self.cx.now.instant;
        let is_part = state.reassembler.expects_part();
        let handled = if !is_part && matches!(state.phase, StreamPhase::AwaitingHello | StreamPhase::AwaitingWelcome) {
            self.on_first_frame(stream, bytes)
        } else {
            let Self { streams, system, view, replication, .. } = self;
            match (decode_frame(bytes), streams.open.get(&stream).map(|state| &state.phase)) {
                (Ok(FrameBody::Rows(rows)), Some(StreamPhase::Pulling(_))) if !is_part => {
                    let disk = self.recovered.as_ref().map(|recovered| &recovered.replicated);
                    replication.on_session_rows(net!(self), system, view, stream, rows, disk)
                }
                (Ok(FrameBody::Rows(rows)), Some(StreamPhase::ReceivingPush)) => {
                    replication.on_pushed_rows(net!(self), system, view, stream, rows)
                }
                (Ok(FrameBody::Message(control)), _) => self.on_stream_message(stream, control),
                _ => Err(Malformed),
            }
        };
        if handled.is_err() {
            self.cx.stats.malformed += 1;
            self.abort_stream(stream, None);
        }
    }

    /// Handles the first frame of the other side. This node may not speak its version.
    fn on_first_frame(&mut self, stream: StreamId, bytes: &[u8]) -> Result<(), Malformed> {
        let Some(state) = self.streams.open.get(&stream) else { return Ok(()) };
        let (outgoing, address) = (state.outgoing, state.address);
        if let Some(peer) = state.peer.filter(|_| outgoing) {
            self.streams.unanswered.on_answer(peer);
        }
        match (self.transport.decode_first_frame(&mut self.cx, address, outgoing, bytes)?, outgoing) {
            ((_, None), _) => {
                if !outgoing {
                    self.transport.send_versions_frame(&mut self.cx, stream);
                }
                self.abort_stream(stream, None);
            }
            ((front, Some(FrameBody::Message(StreamMessage::Hello(hello)))), false) => {
                // Answer in the highest version that both sides speak.
                let shared = self.cx.config.protocol.shared(front.versions);
                let version = shared.map_or(front.version, |shared| shared.high);
                self.on_hello(ReceivedHello { stream, hello: *hello, version }, None);
            }
            ((_, Some(FrameBody::Message(welcome @ StreamMessage::Welcome { .. }))), true) => {
                self.on_stream_message(stream, welcome)?;
            }
            ((_, Some(FrameBody::Message(StreamMessage::Refuse(refusal)))), true) => {
                self.on_hello_refused(stream, &refusal);
            }
            _ => return Err(Malformed),
        }
        Ok(())
    }

    /// Handles a welcome or a message of a session, once its roster is whole.
    fn on_stream_message(&mut self, stream: StreamId, control: StreamMessage) -> Result<(), Malformed> {
        let Some(state) = self.streams.open.get_mut(&stream) else { return Ok(()) };
        let Some(control) = state.reassembler.push_message(control)? else {
            // Only sessions have rosters, and their number is limited.
            return if matches!(state.purpose, StreamPurpose::Join | StreamPurpose::Repair) {
                Ok(())
            } else {
                Err(Malformed)
            };
        };
        match (control, &state.phase) {
            (
                StreamMessage::Welcome { identity, common_versions: spoken, roster, members },
                StreamPhase::AwaitingWelcome,
            ) => {
                self.transport.on_common_versions_reported(&self.cx, &self.members, identity.replica, spoken);
                self.on_welcome(stream, &identity, roster, members);
            }
            (StreamMessage::Roster(roster), StreamPhase::Pulling(_)) => {
                let member = state.peer.filter(|_| !state.is_with_island && self.members.is_large_cluster());
                self.replication.adopt_contact_node_time(&self.cx, &roster);
                self.merge_roster_of_session(stream, member, &roster);
            }
            (StreamMessage::End { context, floor }, StreamPhase::Pulling(_)) => {
                self.on_session_end(stream, &context, floor);
            }
            (StreamMessage::RetainedTombstones(part), StreamPhase::Pulling(_)) => {
                self.cx.store.adopt_retained_tombstones(self.cx.now, &part);
            }
            #[cfg(feature = "sabotage")]
            (StreamMessage::EarlyContext(context), StreamPhase::Pulling(_)) => self.cx.store.join_context(&context),
            (
                StreamMessage::Pull { roster, members, roster_fingerprint, have, pushing_authors },
                StreamPhase::AwaitingPull(_),
            ) => {
                if let Some(peer) = state.peer {
                    let members = members.map(|records| self.filter_trusted_member_records(stream, peer, records));
                    self.merge_peer_membership(stream, peer, roster, members);
                }
                self.on_pull_request(stream, PullRequest { roster_fingerprint, have: *have, pushing_authors });
            }
            _ => return Err(Malformed),
        }
        Ok(())
    }
}
