//! Suspects members, and declares them Down.

use std::time::Duration;

use super::Swim;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord, SwimState, raw_datagrams};
use crate::time::Instant;

impl Swim {
    /// Suspects a member. The member is notified at once.
    ///
    /// It has [`SwimTiming::suspicion`](crate::membership::SwimTiming::suspicion) to refute.
    pub fn suspect(&mut self, now: Instant, replica: ReplicaId) {
        let Some(held) =
            self.members.by_replica_id(replica).filter(|held| held.state == SwimState::Alive && !self.has_left)
        else {
            return;
        };
        self.runtime.now = now;
        let suspect = MemberRecord { state: SwimState::Suspect, ..held.clone() };
        self.runtime.start_suspicion(suspect.identity.clone(), suspect.incarnation, self.runtime.timing.suspicion);
        self.apply_to_foca(None, vec![suspect]);
    }

    /// Declares a member Down, on proof that it is gone. The caller pushes the returned record to all members; a few
    /// get it by gossip here. `None` if the member is unknown or already Down.
    pub fn declare_down(&mut self, now: Instant, replica: ReplicaId) -> Option<MemberRecord> {
        let held =
            self.members.by_replica_id(replica).filter(|held| held.state != SwimState::Down && !self.has_left)?;
        self.runtime.now = now;
        let down = MemberRecord { state: SwimState::Down, ..held.clone() };
        self.apply_to_foca(None, vec![down.clone()]);
        let _ = self.foca.gossip(&mut self.runtime);
        self.drain_foca_output();
        // If the proof is wrong, the member learns of it at once and comes back.
        self.send(&down.identity, raw_datagrams::encode_turn_undead(&self.own_record(), &down.identity));
        Some(down)
    }

    /// How long members take to answer a probe at present.
    pub fn round_trip_estimate(&self) -> Duration {
        self.runtime.round_trips.estimate()
    }

    /// The longest time that this node has recently waited for the answer to a probe, or still waits.
    pub fn longest_probe_wait(&self, now: Instant) -> Duration {
        self.runtime.round_trips.longest_wait(now)
    }

    /// The probes since the start.
    pub fn probe_stats(&self) -> super::Probes {
        let collector = &self.runtime;
        super::Probes {
            round_trips: collector.round_trips.histogram,
            failed: collector.probes_failed,
            health: collector.health.0,
        }
    }

    /// Extends the running suspicions to the current suspicion timeout, if they were shorter.
    pub fn extend_suspicions(&mut self) {
        self.runtime.extend_suspicions();
        self.down_confirmation.extend_suspicions(&self.runtime.timing);
    }

    /// When all members have been silent for so long that either all of them have failed, or this node is cut off.
    pub(super) fn all_members_silent_deadline(&self) -> Option<Instant> {
        (self.members.count_in_state(SwimState::Alive) > 0 && !self.has_left)
            .then(|| self.runtime.last_heard + self.runtime.timing.suspicion)
    }

    /// Suspects all members at once. With one probe after the other, a node that is cut off from a large cluster would
    /// need one period per member to find out that it is alone.
    pub(super) fn suspect_all_members(&mut self) {
        // The suspects answer soon or not at all. A member that joins now has its full time.
        self.runtime.last_heard = self.runtime.now;
        let is_alive = |record: &&MemberRecord| record.state == SwimState::Alive;
        let alive: Vec<ReplicaId> = self.members.iter().filter(is_alive).map(|held| held.identity.replica).collect();
        alive.into_iter().for_each(|replica| self.suspect(self.runtime.now, replica));
    }

    pub(super) fn announce_to(&mut self, to: Identity) {
        if !self.has_left && to.address != self.identity().address {
            let _ = self.foca.announce(to, &mut self.runtime);
            self.drain_foca_output();
        }
    }
}
