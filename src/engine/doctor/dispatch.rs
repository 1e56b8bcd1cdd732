//! Takes the inputs that are for the doctor, before the other parts see them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::answers::Answers;
use super::examine::Examiner;
use super::post::{Letter, Post, ROUND};
use super::recent::{LATELY, Recent};
use super::trips::Trips;
use crate::engine::api::examination::Lead;
use crate::engine::protocol::probe::{Connection, Probe, Report};
use crate::engine::table::StreamPhase;
use crate::engine::{Command, Input, Reply, RequestId, StreamId};
use crate::time::Instant;
use crate::wire::DOCTOR_CLUSTER;

#[derive(Debug, Default)]
pub(in crate::engine) struct Doctor {
    /// Whether this process is no node, and only examines.
    pub(in crate::engine) is_visitor: bool,
    /// When the next round is due.
    pub(in crate::engine) next_round: Option<Instant>,
    /// The addresses that were found lately, and at which no member lives.
    leads: Recent<SocketAddr, Lead>,
    /// All requests share one examination.
    requests: BTreeSet<RequestId>,
    examiner: Option<Examiner>,
    answers: Answers,
    trips: Trips,
}

impl Doctor {
    /// Looks at an input. Returns whether it was only for the doctor.
    pub(in crate::engine) fn consumes(&mut self, post: &mut Post<'_>, input: &Input) -> bool {
        match *input {
            Input::Datagram { from, ref bytes } => {
                let Some(letter) = post.read_probe(bytes) else { return false };
                self.take_letter(post, from, &letter);
                return true;
            }
            Input::ForeignBeacon { address, cluster: DOCTOR_CLUSTER } => {
                if !self.is_visitor {
                    self.answers.answer_beacon(post, address);
                }
                return true;
            }
            Input::Frame { stream, ref bytes } => return self.consumes_frame(post, stream, bytes),
            Input::Connected { stream } => return self.consumes_dial(post, stream, Connection::Opened),
            Input::ConnectFailed { stream, refused } => {
                let result = if refused { Connection::Refused } else { Connection::Silent };
                return self.consumes_dial(post, stream, result);
            }
            Input::Closed { stream } => {
                self.examiner.iter_mut().for_each(|examiner| examiner.line_ended(stream));
                self.answers.end_visit(post, stream);
            }
            Input::Discovered { address } => self.note_lead(post, address, Lead::Discovered),
            Input::Beacon { address, .. } => self.note_lead(post, address, Lead::Advertised),
            Input::ForeignBeacon { address, .. } => self.note_lead(post, address, Lead::Hearsay),
            Input::Command(ref command) => self.take_request(post, command),
            Input::Deadline => self.run_round(post),
            _ => {}
        }
        false
    }

    fn take_request(&mut self, post: &mut Post<'_>, command: &Command) {
        let now = post.cx.now.instant;
        match *command {
            Command::Examine { request, beacons } => {
                self.requests.insert(request);
                let examiner = self.examiner.get_or_insert_with(|| Examiner::new(post, beacons));
                self.leads.within(now, LATELY).for_each(|(address, lead)| examiner.follow_lead(post, address, *lead));
            }
            Command::RoundTrip { request, from, to } => self.trips.begin_trip(post, request, from, to),
            Command::Forget { request } => {
                self.requests.remove(&request);
                self.trips.0.remove(&request);
                return;
            }
            _ => return,
        }
        self.next_round.get_or_insert(now);
    }

    fn run_round(&mut self, post: &mut Post<'_>) {
        let now = post.cx.now.instant;
        self.answers.end_old_visits(post);
        if self.next_round.is_none_or(|due| now < due) {
            return;
        }
        let is_over = |examiner: &mut Examiner| self.requests.is_empty() || examiner.is_complete(now, self.is_visitor);
        if let Some(examiner) = self.examiner.take_if(is_over) {
            let reply = Reply::Examined(Box::new(examiner.conclude(post)));
            std::mem::take(&mut self.requests).into_iter().for_each(|request| post.cx.reply(request, reply.clone()));
        }
        self.examiner.iter_mut().for_each(|examiner| examiner.probe_all(post));
        self.trips.repeat_trips(post);
        self.next_round = (self.examiner.is_some() || !self.trips.0.is_empty()).then(|| now + ROUND);
    }

    fn note_lead(&mut self, post: &mut Post<'_>, address: SocketAddr, lead: Lead) {
        let there = post.members.swim.at(address);
        if there.is_none_or(|(process, _)| !post.members.live().contains(&process.replica)) {
            // The sender of a beacon may have ended when the next examination begins.
            self.leads.note(post.cx.now.instant, address, if lead == Lead::Advertised { Lead::Hearsay } else { lead });
            self.examiner.iter_mut().for_each(|examiner| examiner.follow_lead(post, address, lead));
        }
    }

    fn take_letter(&mut self, post: &mut Post<'_>, from: SocketAddr, letter: &Letter) {
        let is_proved = post.members.is_live_address(from);
        match letter.probe {
            Probe::Here(0) => self.examiner.iter_mut().for_each(|it| it.follow_lead(post, from, Lead::Hearsay)),
            Probe::Here(number) | Probe::Callback(number) | Probe::Report(Report { number, .. }) => {
                self.examiner.iter_mut().for_each(|examiner| examiner.note_datagram(post, number, letter));
            }
            _ if self.is_visitor => {}
            _ if !post.transport.rate_limiter.admits_probe(post.cx.now.instant, is_proved) => {
                post.cx.stats.over_rate += 1;
            }
            Probe::Trip(trip, leg) if !letter.is_foreign && post.members.roster.is_admitted(letter.sender) => {
                self.trips.leg_arrived(post, trip, leg);
            }
            _ => self.answers.answer_datagram(post, from, letter),
        }
    }

    fn consumes_dial(&mut self, post: &mut Post<'_>, stream: StreamId, result: Connection) -> bool {
        let Some(examiner) = self.examiner.as_mut().filter(|examiner| examiner.has_line(stream)) else {
            return self.answers.dialled_back(post, stream, result);
        };
        examiner.line_dialled(post, stream, result);
        true
    }

    fn consumes_frame(&mut self, post: &mut Post<'_>, stream: StreamId, bytes: &[u8]) -> bool {
        let letter = post.read_probe(bytes);
        if let Some(examiner) = self.examiner.as_mut().filter(|examiner| examiner.has_line(stream)) {
            letter.iter().for_each(|letter| examiner.note_frame(post, stream, letter));
            return true;
        }
        if !self.answers.is_visit(stream) {
            let state = letter.as_ref().and_then(|_| post.streams.open.get(&stream));
            let first = state.filter(|state| matches!(state.phase, StreamPhase::Greeted));
            let Some(from) = first.map(|state| state.address) else { return false };
            post.streams.open.remove(&stream);
            self.answers.begin_visit(post, stream, from);
        }
        self.answers.answer_frame(post, stream, letter.filter(|_| !post.cx.is_gone()));
        true
    }
}
