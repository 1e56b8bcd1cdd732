//! Answers the probes of another doctor. No probe causes more bytes in datagrams than it has.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::post::{Letter, PATIENCE, Post, SHORT};
use super::recent::Recent;
use crate::engine::StreamId;
use crate::engine::api::examination::Observed;
use crate::engine::protocol::probe::{Connection, Probe, Question, Report};
use crate::time::Instant;

/// Maximum number of streams of other doctors, and of questions on each.
const MOST: usize = 64;

/// How long such a stream stays open.
const VISIT: Duration = Duration::from_secs(10);

/// How long a beacon of a doctor counts. A doctor sends several in this time.
const BEACON: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Answers {
    /// The longest datagram with each number.
    longest: Recent<u64, u16>,
    /// The addresses in the beacons of doctors.
    beacons: Recent<SocketAddr, ()>,
    visits: BTreeMap<StreamId, Visit>,
}

/// A stream that another doctor has opened.
#[derive(Debug)]
struct Visit {
    from: SocketAddr,
    since: Instant,
    questions: usize,
    back: Connection,
    /// The stream back while it is being opened, its address, and the number of the question.
    dialled: Option<(StreamId, SocketAddr, u64)>,
}

impl Answers {
    /// Notes the beacon of a doctor. A process that is no member gets an answer, which is shorter than a ping.
    pub(super) fn answer_beacon(&mut self, post: &mut Post<'_>, address: SocketAddr) {
        let now = post.cx.now.instant;
        self.beacons.note(now, address, ());
        let answers = !post.members.is_live_address(address) && post.members.looks_after_one(post.cx);
        if answers && post.transport.rate_limiter.may_greet(now) {
            post.probe_datagram(address, &Probe::Here(0), 0);
        }
    }

    pub(super) fn answer_datagram(&mut self, post: &mut Post<'_>, from: SocketAddr, letter: &Letter) {
        let now = post.cx.now.instant;
        match &letter.probe {
            Probe::Knock(number) => post.probe_datagram(from, &Probe::Here(*number), 0),
            Probe::Question(question) if !letter.is_foreign && (SHORT..=Observed::LONGEST).contains(&letter.length) => {
                let length = u16::try_from(letter.length).unwrap_or(u16::MAX);
                self.longest.note(now, question.number, self.longest_of(now, question).max(length));
                let report = self.report_on(post, from, question, Connection::Untried);
                post.probe_datagram(from, &report, letter.length);
            }
            _ => post.cx.stats.answers_withheld += 1,
        }
    }

    /// Takes an accepted stream over, or closes it if there are too many.
    pub(super) fn begin_visit(&mut self, post: &mut Post<'_>, stream: StreamId, from: SocketAddr) {
        if self.visits.len() >= MOST {
            return post.hang_up(stream);
        }
        let since = post.cx.now.instant;
        self.visits.insert(stream, Visit { from, since, questions: 0, back: Connection::Untried, dialled: None });
        post.pick_up(stream);
    }

    pub(super) fn is_visit(&self, stream: StreamId) -> bool {
        self.visits.contains_key(&stream)
    }

    pub(super) fn answer_frame(&mut self, post: &mut Post<'_>, stream: StreamId, letter: Option<Letter>) {
        let Some(visit) = self.visits.get_mut(&stream) else { return };
        visit.questions += 1;
        let letter = letter.filter(|letter| letter.length >= SHORT && visit.questions <= MOST);
        let Some(Letter { probe: Probe::Question(question), is_foreign, length, .. }) = letter else {
            post.hang_up(stream);
            return self.end_visit(post, stream);
        };
        let (from, to) = (visit.from, question.address);
        if is_foreign {
            post.probe_frame(stream, to, &Probe::Cluster(post.cx.config.cluster.clone()), 0);
            post.hang_up(stream);
            return self.end_visit(post, stream);
        }
        if question.call_back {
            // Otherwise a stranger could scan the ports of other hosts from here.
            let may_dial = to.ip() == from.ip().to_canonical() || post.members.is_live_address(to);
            if may_dial || post.transport.may_try(post.members, to) {
                post.probe_datagram(to, &Probe::Callback(question.number), 0);
            }
            if may_dial && visit.back == Connection::Untried {
                (visit.back, visit.dialled) = (Connection::Pending, Some((post.dial(to), to, question.number)));
            }
        }
        let back = visit.back;
        let report = self.report_on(post, from, &question, back);
        post.probe_frame(stream, to, &report, length);
    }

    /// Notes the result of opening a stream. Returns whether that is a stream back to a doctor.
    pub(super) fn dialled_back(&mut self, post: &mut Post<'_>, stream: StreamId, result: Connection) -> bool {
        for visit in self.visits.values_mut() {
            let Some((_, to, number)) = visit.dialled.take_if(|(dialled, ..)| *dialled == stream) else { continue };
            visit.back = result;
            if result == Connection::Opened {
                post.probe_frame(stream, to, &Probe::Callback(number), 0);
                post.hang_up(stream);
            }
            return true;
        }
        false
    }

    pub(super) fn end_visit(&mut self, post: &mut Post<'_>, stream: StreamId) {
        if let Some((back, ..)) = self.visits.remove(&stream).and_then(|visit| visit.dialled) {
            post.hang_up(back);
        }
    }

    pub(super) fn end_old_visits(&mut self, post: &mut Post<'_>) {
        let old = self.visits.iter().filter(|(_, visit)| post.cx.now.instant.since(visit.since) >= VISIT);
        for stream in old.map(|(stream, _)| *stream).collect::<Vec<_>>() {
            post.hang_up(stream);
            self.end_visit(post, stream);
        }
    }

    fn longest_of(&self, now: Instant, question: &Question) -> u16 {
        self.longest.get(now, PATIENCE, question.number).copied().unwrap_or(0)
    }

    fn report_on(&self, post: &Post<'_>, source: SocketAddr, question: &Question, stream: Connection) -> Probe {
        let (now, own) = (post.cx.now, post.members.swim.identity());
        let holder = post.members.roster.holder_of(&question.node);
        Probe::Report(Report {
            number: question.number,
            sent: question.sent,
            node: own.node.clone(),
            address: own.address,
            wall_ms: now.wall_ms,
            source,
            longest: self.longest_of(now.instant, question),
            heard_beacon: self.beacons.get(now.instant, BEACON, question.address).is_some(),
            stream,
            namesake: holder.and_then(|holder| post.members.address_of(holder)),
        })
    }
}
