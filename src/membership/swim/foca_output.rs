//! Runs after each call of `foca`: turns its updates into changes, filters its datagrams, and notifies its suspects.

use bytes::Bytes;
use foca::Member;

use super::address_conflict::AddressConflictResolution;
use super::{Swim, SwimOutput};
use crate::id::ReplicaId;
use crate::membership::foca_runtime::QueuedSwimDatagram;
use crate::membership::observing_codec::SwimMessageKind;
use crate::membership::{Identity, MemberChange, SwimState, raw_datagrams};
use crate::sabotage::{Rule, is_broken};

impl Swim {
    /// Processes the output of the last call of `foca`: applied updates, queued datagrams and new suspects.
    pub(super) fn drain_foca_output(&mut self) {
        self.drain_foca_output_from(None);
    }

    /// Like [`Self::drain_foca_output`]. `sender` is the member that sent the applied records.
    pub(super) fn drain_foca_output_from(&mut self, sender: Option<ReplicaId>) {
        self.outrank_previous_identity();
        let mut changes = Vec::new();
        self.detect_own_identity_renewal(&mut changes);
        let Identity { address: own, replica, .. } = *self.identity();
        let applied = std::mem::take(&mut self.codec.observations().applied);
        let is_news = applied.iter().any(|member| !self.is_announced_by_contact_node(member));
        let gossips = self.gossip_gate.update(is_news, self.foca.updates_backlog());
        // Records with this node's own replica id at another address are about an address that this node has left.
        let is_other = |member: &Member<Identity>| member.id().address != own && member.id().replica != replica;
        for member in applied.into_iter().filter(is_other) {
            let held = self.members.by_address(member.id().address).filter(|held| held.state == SwimState::Down);
            if held.is_some_and(|held| held.identity.replica == member.id().replica) && is_broken(Rule::ForgetDown) {
                continue;
            }
            self.members.upsert(member.into(), &mut changes);
        }
        for change in &mut changes {
            if let MemberChange::Down { identity, reported_by: told_by } = change {
                *told_by = sender.filter(|_| !self.has_unanswered_ping(identity.replica));
            }
        }
        if self.members.count_in_state(SwimState::Down) > 0 && !self.has_left && self.announce_down_at.is_none() {
            self.announce_down_at = Some(self.runtime.now + self.runtime.timing.announce_down);
        }
        if !changes.is_empty() {
            self.responsive.clear();
        }
        self.down_confirmation.on_member_changes(self.runtime.now, &self.runtime.timing, &changes);
        self.outputs.extend(changes.into_iter().map(SwimOutput::Change));
        let mut queued = std::mem::take(&mut self.runtime.queued);
        // An unverified sender never gets more bytes than it sent, so the order matters. This node's own return goes
        // before the notice that the other node is Down, which the other node learns from the answer anyway. If two
        // nodes sent each other only that notice, neither would come back.
        queued.sort_by_key(|queued| queued.kind == SwimMessageKind::TurnUndead);
        for queued in queued {
            self.filter_and_send_datagram(queued);
        }
        if gossips {
            self.runtime.resume_gossip(self.runtime.timing.gossip_interval);
        }
        for (identity, incarnation) in std::mem::take(&mut self.runtime.new_suspects) {
            let held = self.members.by_address(identity.address);
            if held.is_some_and(|held| held.identity == identity && held.incarnation == incarnation) {
                self.notify_suspect(&identity);
                let again = self.runtime.now + self.runtime.timing.gossip_interval;
                self.suspects_to_notify.insert(identity.replica, (identity, again));
            }
        }
        self.refresh_own_fingerprint();
    }

    /// Raises this node's `boot` above that of a predecessor whose clock was ahead, and that other members still list
    /// at this node's address. No renewal would ever supersede it. If that process is alive and raises its own `boot`
    /// in turn, one of the two gives way in the end.
    fn outrank_previous_identity(&mut self) {
        let ahead = self.codec.observations().superseding_identity.take();
        let ahead = ahead.filter(|ahead| ahead.supersedes(self.identity()) && !self.has_left);
        let Some(rival) = ahead else { return };
        let Some(moved) = self.identity().with_boot_time_after(&rival) else { return };
        match self.address_conflict.resolve(self.runtime.now, &rival) {
            AddressConflictResolution::BumpBoot => {
                let _ = self.foca.change_identity(moved, &mut self.runtime);
            }
            AddressConflictResolution::GiveWay => {
                self.outputs.push_back(SwimOutput::AddressConflict { rival, keeps_address: false });
            }
            AddressConflictResolution::AlreadyReported => {}
        }
    }

    fn detect_own_identity_renewal(&mut self, changes: &mut Vec<MemberChange>) {
        let own = self.foca.identity();
        let mut seen = self.codec.observations();
        if seen.own != *own {
            seen.own = own.clone();
            seen.incarnation = 0;
            self.stats.renewals += 1;
            changes.push(MemberChange::Renewed(own.clone()));
            drop(seen);
            // `foca` would wait for a datagram before it probes again. If all members that it holds as alive are gone
            // by now, it would hold them as alive permanently. Applying no updates makes it check its list.
            let _ = self.foca.apply_many(std::iter::empty(), true, &mut self.runtime);
        }
    }

    /// The outbox filter. When a suspicion times out, `foca` tells the target that it is Down, without
    /// checking whether that was applied. A member that refuted in time would have to rejoin. So the notice
    /// goes only to members that this node holds as Down. A target that a later process at its address has
    /// superseded gets the record of that process instead.
    fn filter_and_send_datagram(&mut self, queued: QueuedSwimDatagram) {
        let held = self.members.by_address(queued.to.address);
        match queued.kind {
            SwimMessageKind::TurnUndead => {
                let newer = held.filter(|held| held.identity.supersedes(&queued.to)).cloned();
                let down = held.is_some_and(|held| held.identity == queued.to && held.state == SwimState::Down);
                #[cfg(test)]
                let down = down || self.unfiltered;
                if let Some(newer) = newer {
                    // This tells the target which process holds its address. A new process whose clock is behind its
                    // predecessor's learns by how much; after a notice it would renew in vain. For a former process
                    // that is gone, the answer does not matter.
                    self.send(&queued.to, raw_datagrams::encode_gossip(&self.own_record(), &queued.to, newer));
                    return;
                }
                if !down {
                    self.stats.turn_undead_dropped += 1;
                    return;
                }
            }
            // A ping to a suspect also tells it of the suspicion, so that it can refute (Lifeguard's buddy system).
            SwimMessageKind::Ping(_) if held.is_some_and(|held| held.identity == queued.to) => {
                self.notify_suspect(&queued.to);
            }
            _ => {}
        }
        self.outputs.push_back(SwimOutput::Send { to: queued.to.address, bytes: queued.bytes });
    }

    /// Notifies suspects again that have not refuted: the notice or the answer may have been lost.
    pub(super) fn renotify_suspects(&mut self) {
        let now = self.runtime.now;
        let members = &self.members;
        let is_suspect = |identity: &Identity| {
            let held = members.by_address(identity.address);
            held.is_some_and(|held| held.identity == *identity && held.state == SwimState::Suspect)
        };
        self.suspects_to_notify.retain(|_, (identity, _)| is_suspect(identity));
        let again = now + self.runtime.timing.gossip_interval;
        let mut due = Vec::new();
        for (identity, at) in self.suspects_to_notify.values_mut().filter(|(_, at)| *at <= now) {
            *at = again;
            due.push(identity.clone());
        }
        due.iter().for_each(|identity| self.notify_suspect(identity));
    }

    /// A suspect is notified directly, and again until it refutes the suspicion with a higher incarnation (Lifeguard).
    fn notify_suspect(&mut self, identity: &Identity) {
        let held = self.members.by_address(identity.address).filter(|held| held.state == SwimState::Suspect);
        if let Some(about) = held.cloned() {
            self.stats.suspects_told += 1;
            self.send(identity, raw_datagrams::encode_suspicion_ping(&self.own_record(), identity, about));
        }
    }

    pub(super) fn send(&mut self, to: &Identity, bytes: Option<Bytes>) {
        self.outputs.extend(bytes.map(|bytes| SwimOutput::Send { to: to.address, bytes }));
    }
}
