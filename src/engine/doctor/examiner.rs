//! One probe report: rounds of probes to each address, until all have passed or the time is over.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::probe_io::{DOCTOR_PROBE_TIMEOUT, DoctorIo, MIN_DOCTOR_PROBE_BYTES, ReceivedDoctorMessage};
use crate::engine::StreamId;
use crate::engine::api::probe_report::{ExaminedAddressOrigin, NetworkPathProbeResults, ProbeReport};
use crate::engine::protocol::probe::{DoctorMessage, DoctorProbeRequest, DoctorProbeResponse, StreamConnectResult};
use crate::membership::SwimState;
use crate::time::Instant;

/// Maximum number of examined members, and of all examined addresses. Of more members, the doctor takes a random
/// sample, and says so in a finding.
const MAX_DOCTOR_PROBED_MEMBERS: usize = 32;
const MAX_DOCTOR_PROBED_ADDRESSES: usize = 64;

/// Maximum number of addresses that only a datagram or a member named, and of pings to each. They may be
/// forged.
const MAX_DOCTOR_UNVERIFIED_ADDRESSES: usize = 16;
const MAX_PINGS_PER_UNVERIFIED_ADDRESS: u32 = 2;

/// Minimum duration, in which other processes can answer beacons.
const MIN_DOCTOR_PROBE_REPORT_DURATION: Duration = Duration::from_millis(500);

/// No address is added later than this after the start, because a stream needs 2 s to time out.
const DOCTOR_NEW_ADDRESS_CUTOFF: Duration = Duration::from_millis(1_800);

/// Within these rounds, TCP repeats its attempt to connect by itself (after 1 s, RFC 6298).
const PROBE_ROUNDS_FOR_TCP_SYN_RETRY: u32 = 9;

/// The length of a frame that fills segments of TCP on Ethernet.
const FULL_SEGMENT_PROBE_FRAME_BYTES: usize = 4_000;

#[derive(Debug)]
pub(super) struct DoctorPathProber {
    began: Instant,
    round: u32,
    beacons: bool,
    skipped: usize,
    paths: BTreeMap<SocketAddr, DoctorProbedPath>,
    streams: BTreeMap<StreamId, OutboundDoctorStream>,
}

#[derive(Debug)]
struct DoctorProbedPath {
    nonce: u64,
    is_validated: bool,
    pings_sent: u32,
    /// When the latest answered datagram was sent.
    last_answered_sent_at: Option<Instant>,
    observations: NetworkPathProbeResults,
}

/// A stream to an examined address.
#[derive(Debug)]
struct OutboundDoctorStream {
    to: SocketAddr,
    /// Whether it is for the long frame, which may block it.
    is_long: bool,
    /// Whether its last question was answered.
    is_idle: bool,
}

impl DoctorPathProber {
    /// Begins with the members. If there are too many, Suspect and Down members get up to half of the slots first.
    pub(super) fn new(io: &mut DoctorIo<'_>, beacons: bool) -> Self {
        let listed = io.members.swim.members().filter(|(member, _)| io.members.roster.is_admitted(member.replica));
        let mut members: Vec<_> = listed.map(|(member, state)| (member.clone(), state == SwimState::Alive)).collect();
        members.shuffle(&mut io.cx.random);
        members.sort_by_key(|(_, is_alive)| *is_alive);
        let skipped = members.len().saturating_sub(MAX_DOCTOR_PROBED_MEMBERS);
        if skipped > 0 {
            members.drain(MAX_DOCTOR_PROBED_MEMBERS / 2..MAX_DOCTOR_PROBED_MEMBERS / 2 + skipped);
        }
        let (paths, lines) = Default::default();
        let mut examiner = Self { began: io.cx.now.instant, round: 0, beacons, skipped, paths, streams: lines };
        for (member, _) in members {
            examiner.add_address(io, member.address, ExaminedAddressOrigin::Member);
            examiner.paths.entry(member.address).and_modify(|path| path.observations.node = Some(member.node));
        }
        examiner
    }

    /// Adds an address to the probe report, unless [`DOCTOR_NEW_ADDRESS_CUTOFF`] has passed or the limits are reached.
    pub(super) fn add_address(&mut self, io: &mut DoctorIo<'_>, to: SocketAddr, lead: ExaminedAddressOrigin) {
        let has_room = self.paths.len() < MAX_DOCTOR_PROBED_ADDRESSES
            && io.cx.now.instant.since(self.began) <= DOCTOR_NEW_ADDRESS_CUTOFF;
        let confirmation =
            self.paths.values().filter(|path| path.observations.lead == ExaminedAddressOrigin::ReportedByPeer).count();
        let is_credible = lead > ExaminedAddressOrigin::ReportedByPeer
            || (confirmation < MAX_DOCTOR_UNVERIFIED_ADDRESSES
                && io.transport.can_contact_unverified_address(io.members, to));
        if let Some(path) = self.paths.get_mut(&to) {
            path.observations.lead = path.observations.lead.max(lead);
        } else if has_room && is_credible && to != io.members.swim.identity().address {
            let seen = NetworkPathProbeResults {
                lead,
                stream_out: StreamConnectResult::Pending,
                ..NetworkPathProbeResults::default()
            };
            let (number, is_proved) = (io.cx.random.random::<u64>() | 1, io.members.is_live_address(to));
            self.paths.insert(
                to,
                DoctorProbedPath {
                    nonce: number,
                    is_validated: is_proved,
                    pings_sent: 0,
                    last_answered_sent_at: None,
                    observations: seen,
                },
            );
            self.streams.insert(io.open_stream(to), OutboundDoctorStream { to, is_long: false, is_idle: false });
        }
    }

    /// Whether the probe report is over. With `listens`, it takes the whole time.
    pub(super) fn is_complete(&self, now: Instant, listens: bool) -> bool {
        let all_done = !listens && self.paths.values().all(|path| path.is_done(self.beacons));
        now.since(self.began) >= if all_done { MIN_DOCTOR_PROBE_REPORT_DURATION } else { DOCTOR_PROBE_TIMEOUT }
    }

    pub(super) fn finish(self, io: &mut DoctorIo<'_>) -> ProbeReport {
        self.streams.into_keys().for_each(|stream| io.close_stream(stream));
        let paths = self.paths.into_iter().map(|(address, path)| (address, path.observations)).collect();
        let probe_timeout = io.cx.config.timing.membership.probe_timeout;
        ProbeReport { paths, skipped: self.skipped, probe_timeout, refusals: Vec::new() }
    }

    pub(super) fn probe_all(&mut self, io: &mut DoctorIo<'_>) {
        for (to, path) in self.paths.iter_mut().filter(|(_, path)| !path.is_done(self.beacons)) {
            if path.is_validated {
                let question = path.next_probe_request(io, false);
                path.next_mtu_probe_sizes(self.round)
                    .into_iter()
                    .for_each(|length| io.send_datagram(*to, &question, length));
            } else if self.round.is_multiple_of(4)
                && (path.observations.lead > ExaminedAddressOrigin::ReportedByPeer
                    || path.pings_sent < MAX_PINGS_PER_UNVERIFIED_ADDRESS)
            {
                path.pings_sent += 1;
                io.send_datagram(*to, &DoctorMessage::Ping(path.nonce), 0);
            }
            for (stream, line) in self.streams.iter_mut().filter(|(_, line)| line.to == *to && line.is_idle) {
                line.is_idle = false;
                io.send_frame(*stream, *to, &path.next_probe_request(io, true), MIN_DOCTOR_PROBE_BYTES);
            }
        }
        self.round += 1;
    }

    pub(super) fn has_stream(&self, stream: StreamId) -> bool {
        self.streams.contains_key(&stream)
    }

    pub(super) fn on_stream_closed(&mut self, stream: StreamId) {
        let long = self.streams.remove(&stream).filter(|line| line.is_long);
        if let Some(path) = long.and_then(|line| self.paths.get_mut(&line.to)) {
            path.observations.long_frame_since = None;
        }
    }

    pub(super) fn on_connect_result(&mut self, io: &mut DoctorIo<'_>, stream: StreamId, result: StreamConnectResult) {
        let Some(line) = self.streams.get(&stream) else { return };
        let Some(path) = self.paths.get_mut(&line.to) else { return };
        if !line.is_long {
            path.observations.stream_out = result;
        }
        if result == StreamConnectResult::Opened {
            io.register_stream_with_driver(stream);
            io.send_frame(stream, line.to, &path.next_probe_request(io, !line.is_long), MIN_DOCTOR_PROBE_BYTES);
        } else {
            self.on_stream_closed(stream);
        }
    }

    pub(super) fn on_frame(&mut self, io: &mut DoctorIo<'_>, stream: StreamId, received: &ReceivedDoctorMessage) {
        let Some(line) = self.streams.get_mut(&stream) else { return };
        let to = line.to;
        let Some(path) = self.paths.get_mut(&to) else { return };
        match &received.probe {
            DoctorMessage::ClusterName(name) => {
                (path.observations.is_foreign, path.observations.cluster) =
                    (true, Some(name.chars().take(64).collect()));
            }
            DoctorMessage::Report(_) if line.is_long => {
                if received.length >= FULL_SEGMENT_PROBE_FRAME_BYTES {
                    (path.observations.long_frame_passed, path.observations.long_frame_since) = (true, None);
                } else if path.observations.long_frame_since.is_none() && !path.observations.long_frame_passed {
                    path.observations.long_frame_since = Some(path.observations.stream_rounds);
                    io.send_frame(stream, to, &path.next_probe_request(io, false), FULL_SEGMENT_PROBE_FRAME_BYTES);
                }
            }
            DoctorMessage::Report(report) if report.number == path.nonce && !line.is_idle => {
                line.is_idle = true;
                path.observations.stream_rounds += 1;
                path.observations.stream_back = report.callback_stream;
                // The source port of a stream says nothing.
                path.observations
                    .seen_as
                    .get_or_insert((report.source.ip(), io.members.swim.identity().address.port()).into());
                if path.observations.stream_rounds == 1 {
                    self.streams.insert(io.open_stream(to), OutboundDoctorStream { to, is_long: true, is_idle: false });
                }
                self.on_probe_report(io, to, received, report);
            }
            _ => {}
        }
    }

    /// Handles an answer. Its nonce identifies the path, because a host may answer from another address.
    pub(super) fn on_datagram(&mut self, io: &mut DoctorIo<'_>, number: u64, received: &ReceivedDoctorMessage) {
        let Some((&to, path)) = self.paths.iter_mut().find(|(_, path)| path.nonce == number) else { return };
        path.is_validated = true;
        path.observations.is_foreign |= received.is_foreign;
        path.observations.called_back |= matches!(received.probe, DoctorMessage::Callback(_));
        if let DoctorMessage::Report(report) = &received.probe {
            let has_failed = path.observations.stream_out == StreamConnectResult::Refused
                || self.round > PROBE_ROUNDS_FOR_TCP_SYN_RETRY;
            if path.last_answered_sent_at.is_none()
                && path.observations.stream_out != StreamConnectResult::Opened
                && has_failed
            {
                // The process may have started, or a cut may have healed, after the first attempt.
                self.streams.iter().filter(|(_, line)| line.to == to).for_each(|(stream, _)| io.close_stream(*stream));
                self.streams.retain(|_, line| line.to != to);
                self.streams.insert(io.open_stream(to), OutboundDoctorStream { to, is_long: false, is_idle: false });
                path.observations.stream_out = StreamConnectResult::Pending;
            }
            if path.last_answered_sent_at < Some(report.sent) {
                path.last_answered_sent_at = Some(report.sent);
                path.observations.datagram_rounds += 1;
            }
            path.observations.longest_back = path.observations.longest_back.max(received.length);
            path.observations.seen_as = Some(report.source);
            self.on_probe_report(io, to, received, report);
        }
    }

    fn on_probe_report(
        &mut self,
        io: &mut DoctorIo<'_>,
        to: SocketAddr,
        received: &ReceivedDoctorMessage,
        report: &DoctorProbeResponse,
    ) {
        let Some(DoctorProbedPath { observations: seen, is_validated: is_proved, .. }) = self.paths.get_mut(&to) else {
            return;
        };
        let is_first = seen.replica.replace(received.sender).is_none();
        (*is_proved, seen.node) = (true, Some(report.node.clone()));
        seen.is_alias = report.address != to;
        seen.has_same_address = report.address == io.members.swim.identity().address && received.sender != io.cx.own_id;
        seen.longest_out = seen.longest_out.max(report.longest_datagram.into());
        seen.heard_beacon |= report.heard_beacon;
        let round_trip = io.cx.now.instant.since(report.sent);
        if seen.clock.is_none_or(|(shortest, _)| round_trip < shortest) {
            let middle = io.cx.now.wall_ms.saturating_sub(crate::time::span::saturating_millis(round_trip / 2));
            seen.clock = Some((round_trip, report.wall_ms.wrapping_sub(middle).cast_signed()));
        }
        if is_first {
            if seen.is_alias {
                self.add_address(io, report.address, ExaminedAddressOrigin::Advertised);
            }
            report
                .name_holder
                .into_iter()
                .for_each(|name_holder| self.add_address(io, name_holder, ExaminedAddressOrigin::ReportedByPeer));
        }
    }
}

impl DoctorProbedPath {
    fn is_done(&self, beacons: bool) -> bool {
        self.observations.is_foreign || self.observations.is_alias || self.observations.has_passed_all_probes(beacons)
    }

    fn next_probe_request(&self, io: &DoctorIo<'_>, call_back: bool) -> DoctorMessage {
        let (own, sent) = (io.members.swim.identity(), io.cx.now.instant);
        DoctorMessage::Question(DoctorProbeRequest {
            number: self.nonce,
            sent,
            node: own.node.clone(),
            address: own.address,
            call_back,
        })
    }

    /// The lengths of the datagrams of a round: the shortest, the longest, and a step of a binary search for each
    /// direction. The search starts again above the longest that has passed, so a lost probe does not mislead it.
    fn next_mtu_probe_sizes(&self, round: u32) -> BTreeSet<usize> {
        let mut lengths = BTreeSet::from([MIN_DOCTOR_PROBE_BYTES]);
        if self.observations.longest_back < NetworkPathProbeResults::MAX_PROBE_BYTES {
            let passed = [self.observations.longest_out, self.observations.longest_back]
                .into_iter()
                .filter(|length| *length > 0);
            lengths.extend(
                passed.map(|length| NetworkPathProbeResults::MAX_PROBE_BYTES.min(length + (1_024 >> (round % 11)))),
            );
            lengths.insert(NetworkPathProbeResults::MAX_PROBE_BYTES);
        }
        lengths
    }
}
