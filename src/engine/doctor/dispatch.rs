//! Takes the inputs that are for the doctor, before the other parts see them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::examiner::DoctorPathProber;
use super::join_checks::JoinChecks;
use super::probe_io::{DOCTOR_PROBE_ROUND_INTERVAL, DoctorIo, ReceivedDoctorMessage};
use super::recent_map::{BoundedExpiringMap, DOCTOR_PEER_PRESENCE_TTL};
use super::responder::DoctorProbeResponder;
use super::round_trips::DoctorRoundTripMeter;
use crate::engine::api::probe_report::ExaminedAddressOrigin;
use crate::engine::protocol::probe::{DoctorMessage, DoctorProbeResponse, StreamConnectResult};
use crate::engine::transport::stream_table::StreamPhase;
use crate::engine::{Command, Input, Reply, RequestId, StreamId};
use crate::time::Instant;
use crate::wire::DIAGNOSTIC_BEACON_CLUSTER_HASH;

#[derive(Debug, Default)]
pub(in crate::engine) struct NetworkDoctor {
    /// Whether this process is no node, and only examines.
    pub(in crate::engine) is_standalone: bool,
    /// When the next round is due.
    pub(in crate::engine) next_round_at: Option<Instant>,
    pub(in crate::engine) join_checks: JoinChecks,
    /// The addresses that were found lately, and at which no member lives.
    candidate_addresses: BoundedExpiringMap<SocketAddr, ExaminedAddressOrigin>,
    /// All requests share one probe report.
    requests: BTreeSet<RequestId>,
    examiner: Option<DoctorPathProber>,
    responder: DoctorProbeResponder,
    round_trips: DoctorRoundTripMeter,
}

impl NetworkDoctor {
    /// Handles an input as far as it concerns the doctor. Returns whether it concerns no other part.
    pub(in crate::engine) fn try_consume_input(&mut self, io: &mut DoctorIo<'_>, input: &Input) -> bool {
        match *input {
            Input::Datagram { from, ref bytes } => {
                let Some(received) = io.decode_probe(bytes) else { return false };
                self.on_probe_datagram(io, from, &received);
                return true;
            }
            Input::ForeignBeacon { address, cluster: DIAGNOSTIC_BEACON_CLUSTER_HASH } => {
                if !self.is_standalone {
                    self.responder.on_doctor_beacon(io, address);
                }
                return true;
            }
            Input::Frame { stream, ref bytes } => return self.try_consume_frame(io, stream, bytes),
            Input::Connected { stream } => {
                return self.try_consume_connect_result(io, stream, StreamConnectResult::Opened);
            }
            Input::ConnectFailed { stream, refused } => {
                let result = if refused { StreamConnectResult::Refused } else { StreamConnectResult::Silent };
                return self.try_consume_connect_result(io, stream, result);
            }
            Input::Closed { stream } => {
                self.examiner.iter_mut().for_each(|examiner| examiner.on_stream_closed(stream));
                self.responder.remove_stream(io, stream);
            }
            Input::Discovered { address } => self.on_address_found(io, address, ExaminedAddressOrigin::Discovered),
            // The last beacon of a member may arrive after its goodbye.
            Input::Beacon { replica, .. } if io.members.leavers.contains_key(&replica) => {}
            Input::Beacon { address, .. } => self.on_address_found(io, address, ExaminedAddressOrigin::Advertised),
            Input::ForeignBeacon { address, .. } => {
                self.on_address_found(io, address, ExaminedAddressOrigin::ReportedByPeer);
            }
            Input::Command(ref command) => self.on_command(io, command),
            Input::Deadline => {
                self.join_checks.poll(io);
                self.run_probe_round(io);
            }
            _ => {}
        }
        false
    }

    fn on_command(&mut self, io: &mut DoctorIo<'_>, command: &Command) {
        let now = io.cx.now.instant;
        match *command {
            Command::Examine { request, beacons } => {
                self.requests.insert(request);
                let examiner = self.examiner.get_or_insert_with(|| DoctorPathProber::new(io, beacons));
                self.candidate_addresses
                    .iter_newer_than(now, DOCTOR_PEER_PRESENCE_TTL)
                    .for_each(|(address, lead)| examiner.add_address(io, address, *lead));
            }
            Command::RoundTrip { request, from, to } => self.round_trips.start_measurement(io, request, from, to),
            Command::Forget { request } => {
                self.requests.remove(&request);
                self.round_trips.0.remove(&request);
                return;
            }
            _ => return,
        }
        self.next_round_at.get_or_insert(now);
    }

    fn run_probe_round(&mut self, io: &mut DoctorIo<'_>) {
        let now = io.cx.now.instant;
        self.responder.close_expired_streams(io);
        if self.next_round_at.is_none_or(|due| now < due) {
            return;
        }
        let is_over =
            |examiner: &mut DoctorPathProber| self.requests.is_empty() || examiner.is_complete(now, self.is_standalone);
        if let Some(examiner) = self.examiner.take_if(is_over) {
            let reply = Reply::Examined(Box::new(examiner.finish(io)));
            std::mem::take(&mut self.requests)
                .into_iter()
                .for_each(|request| io.cx.reply_to_command(request, reply.clone()));
        }
        self.examiner.iter_mut().for_each(|examiner| examiner.probe_all(io));
        self.round_trips.poll_measurements(io);
        self.next_round_at =
            (self.examiner.is_some() || !self.round_trips.0.is_empty()).then(|| now + DOCTOR_PROBE_ROUND_INTERVAL);
    }

    fn on_address_found(&mut self, io: &mut DoctorIo<'_>, address: SocketAddr, lead: ExaminedAddressOrigin) {
        let there = io.members.swim.member_at_address(address);
        if there.is_none_or(|(process, _)| !io.members.live_roster_peers().contains(&process.replica)) {
            // The sender of a beacon may have ended when the next probe report begins.
            self.candidate_addresses.insert(
                io.cx.now.instant,
                address,
                if lead == ExaminedAddressOrigin::Advertised { ExaminedAddressOrigin::ReportedByPeer } else { lead },
            );
            self.examiner.iter_mut().for_each(|examiner| examiner.add_address(io, address, lead));
        }
    }

    fn on_probe_datagram(&mut self, io: &mut DoctorIo<'_>, from: SocketAddr, received: &ReceivedDoctorMessage) {
        let is_proved = io.members.is_live_address(from);
        if let DoctorMessage::Report(report) = &received.probe {
            self.join_checks.on_report(io, report);
        }
        match received.probe {
            DoctorMessage::Pong(0) => {
                self.examiner.iter_mut().for_each(|it| it.add_address(io, from, ExaminedAddressOrigin::ReportedByPeer));
            }
            DoctorMessage::Pong(number)
            | DoctorMessage::Callback(number)
            | DoctorMessage::Report(DoctorProbeResponse { number, .. }) => {
                self.examiner.iter_mut().for_each(|examiner| examiner.on_datagram(io, number, received));
            }
            _ if self.is_standalone => {}
            _ if !io.transport.rate_limiter.allow_doctor_probe(io.cx.now.instant, is_proved) => {
                io.cx.stats.over_rate += 1;
            }
            DoctorMessage::RoundTrip(trip, leg)
                if !received.is_foreign && io.members.roster.is_admitted(received.sender) =>
            {
                self.round_trips.on_measurement_message(io, trip, leg);
            }
            _ => self.responder.on_probe_datagram(io, from, received),
        }
    }

    fn try_consume_connect_result(
        &mut self,
        io: &mut DoctorIo<'_>,
        stream: StreamId,
        result: StreamConnectResult,
    ) -> bool {
        let Some(examiner) = self.examiner.as_mut().filter(|examiner| examiner.has_stream(stream)) else {
            return self.responder.on_callback_connect_result(io, stream, result);
        };
        examiner.on_connect_result(io, stream, result);
        true
    }

    fn try_consume_frame(&mut self, io: &mut DoctorIo<'_>, stream: StreamId, bytes: &[u8]) -> bool {
        let received = io.decode_probe(bytes);
        if let Some(examiner) = self.examiner.as_mut().filter(|examiner| examiner.has_stream(stream)) {
            received.iter().for_each(|received| examiner.on_frame(io, stream, received));
            return true;
        }
        if !self.responder.has_stream(stream) {
            let state = received.as_ref().and_then(|_| io.streams.open.get(&stream));
            let first = state.filter(|state| matches!(state.phase, StreamPhase::AwaitingHello));
            let Some(from) = first.map(|state| state.address) else { return false };
            io.streams.open.remove(&stream);
            self.responder.accept_probe_stream(io, stream, from);
        }
        self.responder.on_probe_frame(io, stream, received.filter(|_| !io.cx.has_left_or_been_replaced()));
        true
    }
}
