//! A new replica id for a running node, because another process uses the same one.
//!
//! ```text
//!   under the former id: the roster names the successor ─▶ streams end
//!   under the new id:    store ─▶ SWIM ─▶ replication ─▶ claims ─▶ roster
//! ```
//!
//! For the other members this is a restart at the same address, except that no row and no task is lost. Members that
//! receive the first message admit the new id at once. The others do so when they compare digests with this node.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::net_context::net;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::{Engine, Event, StreamId};
use crate::id::ReplicaId;
use crate::membership::TcpLivenessWatcher;

impl Engine {
    /// Takes a new replica id from a random number that the driver drew, if this node still needs one.
    pub(in crate::engine) fn on_random_number(&mut self, input: u64) {
        if !self.names.begin_replica_id_change(&self.cx) {
            return;
        }
        let old = self.cx.own_id;
        // The generators of two machines that were just cloned may return the same number, but their addresses differ.
        let address = self.members.swim.identity().address.to_string();
        let new = ReplicaId(xxh3_64_with_seed(address.as_bytes(), input)).marked(self.cx.config.founding.non_voting);
        let next = self.members.roster_delta_for_new_id(&self.cx, new);
        let told = DatagramMessage::RosterDelta(next.clone());
        net!(self).broadcast(&told, None);
        // The other ends know this node under its former id.
        let open: Vec<StreamId> = self.streams.open.keys().copied().collect();
        open.into_iter().for_each(|stream| self.abort_stream(stream, None));
        self.set_replica_id_in_subsystems(new);
        self.cx.emit_event(Event::ReplicaChanged { old, new });
        self.merge_and_broadcast_roster(None, &next);
        // Also if another copy has this node's name already, so that the roster has not changed.
        let (members, fingerprint) = (self.members.roster.member_set(), self.members.roster.fingerprint());
        self.cx.store.set_roster(&members, fingerprint);
        self.on_members_changed([old, new]);
        self.replication.speed_up_digests(&mut self.cx);
        for member in self.members.broadcast_targets(&mut self.cx, None) {
            if let Some(address) = self.members.address_of(member) {
                self.members.swim.announce(self.cx.now.instant, address);
            }
        }
    }

    /// Replaces the replica id in every part that has it.
    fn set_replica_id_in_subsystems(&mut self, new: ReplicaId) {
        let now = self.cx.now;
        let held = self.replication.on_replica_id_changed(now.instant);
        self.cx.store.take_new_id(now, new, held);
        self.cx.store.set_acked_writes(0);
        self.cx.own_id = new;
        self.cx.config.identity.replica = new;
        self.members.watchers = TcpLivenessWatcher::new(new);
        self.members.swim.change_replica_id(now.instant, new);
        self.placement.on_replica_id_changed(&self.cx, &mut self.system, &mut self.voters);
        self.queries.on_replica_id_changed(&self.cx);
        self.witnesses.on_replica_id_changed(&self.cx);
        self.cx.status.mark_urgent();
    }
}
