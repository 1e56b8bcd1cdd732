//! A member that watchers have proved dead gets a last ping before it is Down.
//!
//! Refused connections are the proof, and a firewall refuses them too. So each node pings the member twice within about
//! two round trips, and drops the proof if the member answers. Only the ack counts: other packets of a killed process
//! may still be on their way.

use std::time::Duration;

use foca::{Header, Message};

use super::{Swim, SwimOutput};
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberChange, MemberRecord, SwimState, raw_datagrams};
use crate::time::Instant;

/// The time that a live member gets to answer each ping, beyond a round trip.
const TIME_TO_ANSWER: Duration = Duration::from_millis(2);

/// The check of a proof that a member is dead.
#[derive(Debug)]
pub(super) struct DeathProofCheck {
    down: MemberRecord,
    /// `None` if the proof is that of this node.
    reporter: Option<ReplicaId>,
    pings_left: u8,
    due: Instant,
}

impl Swim {
    /// Pings a live member that this node has proved dead. [`SwimOutput::ProvedDead`] follows, unless it answers.
    pub fn check_own_death_proof(&mut self, now: Instant, replica: ReplicaId) {
        if let Some(held) = self.members.by_replica_id(replica).filter(|held| held.state != SwimState::Down) {
            self.begin_death_proof_check(now, MemberRecord { state: SwimState::Down, ..held.clone() }, None);
        }
    }

    /// The same for the pushed records that say that a live member is dead. Removes them from the list.
    pub fn check_pushed_death_proofs(&mut self, now: Instant, reporter: ReplicaId, records: &mut Vec<MemberRecord>) {
        for record in std::mem::take(records) {
            if record.state == SwimState::Down && self.is_considered_live(&record.identity) {
                self.begin_death_proof_check(now, record, Some(reporter));
            } else {
                records.push(record);
            }
        }
    }

    fn begin_death_proof_check(&mut self, now: Instant, down: MemberRecord, reporter: Option<ReplicaId>) {
        if self.has_left {
            return;
        }
        let replica = down.identity.replica;
        self.death_proofs.entry(replica).or_insert(DeathProofCheck { down, reporter, pings_left: 2, due: now });
        self.poll_death_proof_checks(now);
    }

    pub(super) fn next_death_proof_deadline(&self) -> Option<Instant> {
        self.death_proofs.values().map(|check| check.due).min()
    }

    pub(super) fn poll_death_proof_checks(&mut self, now: Instant) {
        let pause = (self.round_trip_estimate() + TIME_TO_ANSWER).min(self.runtime.timing.probe_timeout / 2);
        for (replica, mut check) in std::mem::take(&mut self.death_proofs) {
            if !self.is_considered_live(&check.down.identity) {
                continue;
            }
            if check.due <= now {
                if check.pings_left == 0 {
                    self.outputs.push_back(SwimOutput::ProvedDead { down: check.down, reporter: check.reporter });
                    continue;
                }
                check.pings_left -= 1;
                check.due = now + pause;
                let member = &check.down.identity;
                self.send(member, raw_datagrams::encode_ping(&self.own_record(), member));
            }
            self.death_proofs.insert(replica, check);
        }
    }

    /// Pings outside of probes have the number 0.
    pub(super) fn drop_death_proof_if_answered(&mut self, header: &Header<Identity>) {
        if header.message == Message::Ack(0) && self.death_proofs.remove(&header.src.replica).is_some() {
            self.outputs.push_back(SwimOutput::Change(MemberChange::Refuted(header.src.clone())));
        }
    }
}
