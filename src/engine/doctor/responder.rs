//! Answers the probes of another doctor. No probe causes more bytes in datagrams than it has.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::probe_io::{DOCTOR_PROBE_TIMEOUT, DoctorIo, MIN_DOCTOR_PROBE_BYTES, ReceivedDoctorMessage};
use super::recent_map::BoundedExpiringMap;
use crate::engine::StreamId;
use crate::engine::api::probe_report::NetworkPathProbeResults;
use crate::engine::protocol::probe::{DoctorMessage, DoctorProbeRequest, DoctorProbeResponse, StreamConnectResult};
use crate::time::Instant;

/// Maximum number of streams from other doctors, and of questions on each stream.
const MAX_INBOUND_DOCTOR_STREAMS: usize = 64;

/// How long a stream from another doctor stays open.
const INBOUND_DOCTOR_STREAM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a beacon of a doctor counts. A doctor sends several in this time.
const DOCTOR_BEACON_TTL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct DoctorProbeResponder {
    /// The length of the longest datagram that arrived with each nonce.
    longest_datagrams: BoundedExpiringMap<u64, u16>,
    /// The addresses in the beacons of doctors.
    beacons: BoundedExpiringMap<SocketAddr, ()>,
    inbound_streams: BTreeMap<StreamId, InboundDoctorStream>,
}

/// A stream that another doctor has opened.
#[derive(Debug)]
struct InboundDoctorStream {
    from: SocketAddr,
    since: Instant,
    questions: usize,
    callback_state: StreamConnectResult,
    /// The callback stream while it is being opened, its address, and the nonce of the question.
    pending_callback: Option<(StreamId, SocketAddr, u64)>,
}

impl DoctorProbeResponder {
    /// Notes the beacon of a doctor. A process that is no member gets an answer, which is shorter than a ping.
    pub(super) fn on_doctor_beacon(&mut self, io: &mut DoctorIo<'_>, address: SocketAddr) {
        let now = io.cx.now.instant;
        self.beacons.insert(now, address, ());
        let answers = !io.members.is_live_address(address) && io.members.should_respond_by_sampling(io.cx);
        if answers && io.transport.rate_limiter.allow_contact_ping(now) {
            io.send_datagram(address, &DoctorMessage::Pong(0), 0);
        }
    }

    pub(super) fn on_probe_datagram(
        &mut self,
        io: &mut DoctorIo<'_>,
        from: SocketAddr,
        received: &ReceivedDoctorMessage,
    ) {
        let now = io.cx.now.instant;
        match &received.probe {
            DoctorMessage::Ping(number) => io.send_datagram(from, &DoctorMessage::Pong(*number), 0),
            DoctorMessage::Question(question)
                if !received.is_foreign
                    && (MIN_DOCTOR_PROBE_BYTES..=NetworkPathProbeResults::MAX_PROBE_BYTES)
                        .contains(&received.length) =>
            {
                let length = u16::try_from(received.length).unwrap_or(u16::MAX);
                self.longest_datagrams.insert(
                    now,
                    question.number,
                    self.largest_probe_size_received(now, question).max(length),
                );
                let report = self.build_report(io, from, question, StreamConnectResult::Untried);
                io.send_datagram(from, &report, received.length);
            }
            _ => io.cx.stats.answers_withheld += 1,
        }
    }

    /// Takes an accepted stream over, or closes it if there are too many.
    pub(super) fn accept_probe_stream(&mut self, io: &mut DoctorIo<'_>, stream: StreamId, from: SocketAddr) {
        if self.inbound_streams.len() >= MAX_INBOUND_DOCTOR_STREAMS {
            return io.close_stream(stream);
        }
        let since = io.cx.now.instant;
        self.inbound_streams.insert(
            stream,
            InboundDoctorStream {
                from,
                since,
                questions: 0,
                callback_state: StreamConnectResult::Untried,
                pending_callback: None,
            },
        );
        io.register_stream_with_driver(stream);
    }

    pub(super) fn has_stream(&self, stream: StreamId) -> bool {
        self.inbound_streams.contains_key(&stream)
    }

    pub(super) fn on_probe_frame(
        &mut self,
        io: &mut DoctorIo<'_>,
        stream: StreamId,
        received: Option<ReceivedDoctorMessage>,
    ) {
        let Some(visit) = self.inbound_streams.get_mut(&stream) else { return };
        visit.questions += 1;
        let received = received.filter(|received| {
            received.length >= MIN_DOCTOR_PROBE_BYTES && visit.questions <= MAX_INBOUND_DOCTOR_STREAMS
        });
        let Some(ReceivedDoctorMessage { probe: DoctorMessage::Question(question), is_foreign, length, .. }) = received
        else {
            io.close_stream(stream);
            return self.remove_stream(io, stream);
        };
        let (from, to) = (visit.from, question.address);
        if is_foreign {
            io.send_frame(stream, to, &DoctorMessage::ClusterName(io.cx.config.cluster.clone()), 0);
            io.close_stream(stream);
            return self.remove_stream(io, stream);
        }
        if question.call_back {
            // Otherwise an unknown sender could scan the ports of other hosts from here.
            let may_dial = to.ip() == from.ip().to_canonical() || io.members.is_live_address(to);
            if may_dial || io.transport.can_contact_unverified_address(io.members, to) {
                io.send_datagram(to, &DoctorMessage::Callback(question.number), 0);
            }
            if may_dial && visit.callback_state == StreamConnectResult::Untried {
                (visit.callback_state, visit.pending_callback) =
                    (StreamConnectResult::Pending, Some((io.open_stream(to), to, question.number)));
            }
        }
        let back = visit.callback_state;
        let report = self.build_report(io, from, &question, back);
        io.send_frame(stream, to, &report, length);
    }

    /// Records the result of opening a stream. Returns whether it is a callback stream to a doctor.
    pub(super) fn on_callback_connect_result(
        &mut self,
        io: &mut DoctorIo<'_>,
        stream: StreamId,
        result: StreamConnectResult,
    ) -> bool {
        for visit in self.inbound_streams.values_mut() {
            let Some((_, to, number)) = visit.pending_callback.take_if(|(dialled, ..)| *dialled == stream) else {
                continue;
            };
            visit.callback_state = result;
            if result == StreamConnectResult::Opened {
                io.send_frame(stream, to, &DoctorMessage::Callback(number), 0);
                io.close_stream(stream);
            }
            return true;
        }
        false
    }

    pub(super) fn remove_stream(&mut self, io: &mut DoctorIo<'_>, stream: StreamId) {
        if let Some((back, ..)) = self.inbound_streams.remove(&stream).and_then(|visit| visit.pending_callback) {
            io.close_stream(back);
        }
    }

    pub(super) fn close_expired_streams(&mut self, io: &mut DoctorIo<'_>) {
        let old = self
            .inbound_streams
            .iter()
            .filter(|(_, visit)| io.cx.now.instant.since(visit.since) >= INBOUND_DOCTOR_STREAM_TIMEOUT);
        for stream in old.map(|(stream, _)| *stream).collect::<Vec<_>>() {
            io.close_stream(stream);
            self.remove_stream(io, stream);
        }
    }

    fn largest_probe_size_received(&self, now: Instant, question: &DoctorProbeRequest) -> u16 {
        self.longest_datagrams.get_if_newer_than(now, DOCTOR_PROBE_TIMEOUT, question.number).copied().unwrap_or(0)
    }

    fn build_report(
        &self,
        io: &DoctorIo<'_>,
        source: SocketAddr,
        question: &DoctorProbeRequest,
        stream: StreamConnectResult,
    ) -> DoctorMessage {
        let (now, own) = (io.cx.now, io.members.swim.identity());
        let holder = io.members.roster.replica_holding_node_name(&question.node);
        DoctorMessage::Report(DoctorProbeResponse {
            number: question.number,
            sent: question.sent,
            node: own.node.clone(),
            address: own.address,
            wall_ms: now.wall_ms,
            source,
            longest_datagram: self.largest_probe_size_received(now.instant, question),
            heard_beacon: self.beacons.get_if_newer_than(now.instant, DOCTOR_BEACON_TTL, question.address).is_some(),
            callback_stream: stream,
            name_holder: holder.and_then(|holder| io.members.address_of(holder)),
        })
    }
}
