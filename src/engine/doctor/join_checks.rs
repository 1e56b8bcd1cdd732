//! Finds out why a node that answers the pings of this node does not become a member, and reports it.
//!
//! ```text
//!   announced twice in vain ─▶ three rounds: a long and a short question, and the announcement again
//!     the reports ─┬─ give another address ─▶ it is pinged ─▶ no answer ─▶ CannotJoin: not reached there
//!                  ├─ miss the long question ─▶ Unanswered
//!                  └─ show another source than the advertised address ─▶ CannotJoin: this node is not reached
//! ```
//!
//! Questions go only to addresses that have answered a ping.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;

use super::probe_io::{DoctorIo, MIN_DOCTOR_PROBE_BYTES};
use crate::engine::protocol::probe::{DoctorMessage, DoctorProbeRequest, DoctorProbeResponse};
use crate::engine::transport::foreign_clusters::FOREIGN_CLUSTER_EVENT_INTERVAL;
use crate::engine::{Event, JoinObstacle};
use crate::id::ReplicaId;
use crate::time::{Instant, Throttle};
use crate::wire::MAX_PLAINTEXT_BYTES;

/// Maximum number of addresses that are watched.
const MAX_JOIN_CHECKS: usize = 64;

/// The time that an announcement or a round has for its answers. It is a little shorter than the interval of lookups
/// and of the housekeeping, which drive the check.
const JOIN_CHECK_ROUND_INTERVAL: Duration = Duration::from_millis(900);

/// The number of rounds, and how many of them must be answered. With fewer, the node is gone or the path is bad.
const JOIN_CHECK_ROUNDS: u32 = 3;
const MIN_ANSWERED_JOIN_CHECK_ROUNDS: u32 = 2;

/// Minimum pause between two checks of one process.
const JOIN_CHECK_PAUSE: Duration = Duration::from_secs(30);

/// An address is forgotten this long after its last pong. Lookups of a node in a cluster can be minutes apart.
const JOIN_CHECK_TTL: Duration = Duration::from_secs(300);

/// The addresses at which this node has announced itself, until the process there is a member.
#[derive(Debug, Default)]
pub(in crate::engine) struct JoinChecks {
    pending: BTreeMap<SocketAddr, PendingJoin>,
    event_throttle: Throttle<SocketAddr>,
}

#[derive(Debug)]
struct PendingJoin {
    /// The process that has answered the pings.
    replica: ReplicaId,
    last_pong_at: Instant,
    /// The earliest time of the next round, or of the result.
    next_step_at: Instant,
    check: Option<RunningJoinCheck>,
}

#[derive(Debug, Default)]
struct RunningJoinCheck {
    nonce: u64,
    rounds: u32,
    answered_rounds: u32,
    last_report: Option<DoctorProbeResponse>,
}

impl JoinChecks {
    /// `replica` has answered a ping to `address`, and this node has announced itself there.
    pub(in crate::engine) fn on_announced(&mut self, io: &mut DoctorIo<'_>, address: SocketAddr, replica: ReplicaId) {
        let now = io.cx.now.instant;
        let next_step_at = now + JOIN_CHECK_ROUND_INTERVAL;
        if io.members.is_live_replica(replica) {
            self.pending.remove(&address);
        } else if let Some(join) = self.pending.get_mut(&address).filter(|join| join.replica == replica) {
            join.last_pong_at = now;
            if join.check.is_none() && now >= join.next_step_at {
                join.next_step_at = next_step_at;
                let check = RunningJoinCheck { nonce: io.cx.random.random(), ..RunningJoinCheck::default() };
                join.check.insert(check).send_questions(io, address);
            }
        } else if self.pending.len() < MAX_JOIN_CHECKS || self.pending.contains_key(&address) {
            self.pending.insert(address, PendingJoin { replica, last_pong_at: now, next_step_at, check: None });
        }
    }

    /// Takes a report, if it answers a question of a check.
    pub(super) fn on_report(&mut self, io: &mut DoctorIo<'_>, report: &DoctorProbeResponse) {
        for (address, join) in &mut self.pending {
            let Some(check) = join.check.as_mut().filter(|check| check.nonce == report.number) else { continue };
            let last_sent = check.last_report.as_ref().map(|last| last.sent);
            if last_sent < Some(report.sent) && check.answered_rounds < check.rounds {
                check.answered_rounds += 1;
                // Only a datagram names this address, so it gets one ping, and only within the subnets.
                if report.address != *address
                    && report.address != io.members.swim.identity().address
                    && io.transport.can_contact_unverified_address(io.members, report.address)
                {
                    io.transport.contact_discovered_address(io.cx, io.members, report.address, false);
                }
            }
            if last_sent <= Some(report.sent) {
                check.last_report = Some(report.clone());
            }
        }
    }

    /// Runs the rounds that are due, and reports the results of checks that are over.
    pub(super) fn poll(&mut self, io: &mut DoctorIo<'_>) {
        let now = io.cx.now.instant;
        self.pending.retain(|_, join| {
            !io.members.is_live_replica(join.replica)
                && !io.cx.is_leaving()
                && now.since(join.last_pong_at) < JOIN_CHECK_TTL
        });
        for (address, join) in self.pending.iter_mut().filter(|(_, join)| now >= join.next_step_at) {
            if let Some(check) = join.check.take_if(|check| check.rounds == JOIN_CHECK_ROUNDS) {
                join.next_step_at = now + JOIN_CHECK_PAUSE;
                if let Some(event) = check.diagnose(io, *address)
                    && self.event_throttle.try_report(now, *address, FOREIGN_CLUSTER_EVENT_INTERVAL)
                {
                    io.cx.emit_event(event);
                }
            } else if let Some(check) = &mut join.check {
                join.next_step_at = now + JOIN_CHECK_ROUND_INTERVAL;
                // The announcements so far may just have been lost.
                io.members.swim.announce(now, *address);
                check.send_questions(io, *address);
            }
        }
    }
}

impl RunningJoinCheck {
    /// The long question has the length of an announcement. It goes first, so that both reports count it.
    fn send_questions(&mut self, io: &mut DoctorIo<'_>, to: SocketAddr) {
        self.rounds += 1;
        if !io.transport.has_answered_ping(io.cx, to) {
            return;
        }
        let own = io.members.swim.identity();
        let question = DoctorMessage::Question(DoctorProbeRequest {
            number: self.nonce,
            sent: io.cx.now.instant,
            node: own.node.clone(),
            address: own.address,
            call_back: false,
        });
        for length in [MAX_PLAINTEXT_BYTES, MIN_DOCTOR_PROBE_BYTES] {
            io.send_datagram(to, &question, length);
        }
    }

    fn diagnose(self, io: &DoctorIo<'_>, address: SocketAddr) -> Option<Event> {
        let report = self.last_report.filter(|_| self.answered_rounds >= MIN_ANSWERED_JOIN_CHECK_ROUNDS)?;
        let own = io.members.swim.identity().address;
        let seen_as = SocketAddr::new(report.source.ip().to_canonical(), report.source.port());
        let why = if report.address == own {
            JoinObstacle::SameAddress { advertised: own }
        } else if report.address != address && io.transport.is_address_validated(io.cx, io.members, report.address) {
            // The advertised address has a check of its own.
            return None;
        } else if usize::from(report.longest_datagram) < MAX_PLAINTEXT_BYTES {
            return Some(Event::Unanswered { address, answers: true });
        } else if report.address != address {
            JoinObstacle::PeerUnreachable { advertised: report.address }
        } else if seen_as != own {
            JoinObstacle::SelfUnreachable { advertised: own, seen_as }
        } else {
            JoinObstacle::Unknown
        };
        Some(Event::CannotJoin { address, why })
    }
}
