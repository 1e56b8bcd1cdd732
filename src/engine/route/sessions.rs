//! The effects of repair sessions on roster, membership and joining.

use crate::crdt::{CausalContext, Roster};
use crate::engine::members::LARGE_CLUSTER;
use crate::engine::message::{Have, Purpose};
use crate::engine::replication::sessions::PullEnd;
use crate::engine::table::StreamPhase;
use crate::engine::transport::contact::Spread;
use crate::engine::{Engine, StreamId};
use crate::id::ReplicaId;
use crate::membership::MemberRecord;
use crate::time::Stamp;

impl Engine {
    /// After the responder's welcome: merges its roster and member list, and sends what this node has.
    pub(in crate::engine) fn session_welcomed(
        &mut self,
        stream: StreamId,
        peer: ReplicaId,
        roster: Option<Roster>,
        members: Option<Vec<MemberRecord>>,
    ) {
        let theirs = roster.as_ref().map(Roster::fingerprint);
        let tells_members = members.is_some();
        self.meet(peer, roster, members);
        let Self { cx, members, streams, replication, .. } = self;
        replication.begin_pull(cx, members, streams, stream, peer, theirs, tells_members);
    }

    /// Merges the roster and the member list of the other side
    /// of a session. Each is `None` if both sides have the same.
    pub(in crate::engine) fn meet(
        &mut self,
        peer: ReplicaId,
        roster: Option<Roster>,
        mut members: Option<Vec<MemberRecord>>,
    ) {
        let now = self.cx.now.instant;
        if self.cx.formed() {
            if let Some(records) = members.as_mut().filter(|_| !self.members.roster.is_admitted(peer)) {
                // A stranger speaks only for itself and for its roster. Other processes have to answer first.
                let is_vouched = |run| run == peer || roster.as_ref().is_some_and(|roster| roster.get(run).is_some());
                let mut others = records.extract_if(.., |record| !is_vouched(record.identity.replica)).collect();
                for record in self.transport.take_unproved(&self.cx, &self.members, &mut others) {
                    self.transport.verify(&mut self.cx, &self.members, record, Spread::Gossip);
                }
                records.append(&mut others);
            }
            self.members.swim.exchanged(now, peer, members);
        } else {
            self.members.swim.joined(now, peer, members);
        }
        if let Some(roster) = roster {
            // Only what another island brings is news to the other members. If each node that is behind told all of
            // them what it catches up on, a large cluster under load would fall further behind.
            let own = &self.members.roster;
            let is_known_to_others =
                roster.len_members() > LARGE_CLUSTER + 1 && (own.is_admitted(peer) || own.len() == 1);
            self.take_roster(is_known_to_others.then_some(peer), &roster);
        }
    }

    /// Ends a session after its last row.
    pub(in crate::engine) fn session_end(&mut self, stream: StreamId, context: &CausalContext, floor: Stamp) {
        let ended = self.replication.end_pull(&mut self.cx, &mut self.streams, stream, context, floor);
        let Some(PullEnd { peer, purpose, id_is_copied, all_taken, compared_buckets }) = ended else { return };
        if id_is_copied {
            self.names.id_is_copied();
        }
        match purpose {
            Purpose::Join if !all_taken => {
                self.cx.store.start_over();
                self.join.join_failed(&mut self.cx, peer, None);
            }
            Purpose::Join => self.become_ready(),
            Purpose::Repair | Purpose::Watch | Purpose::Push | Purpose::Messaging | Purpose::Knock => {
                self.replication.scheduler.ended(peer);
                self.replication.ask_digest(&mut self.cx, &self.members, &mut self.transport, peer, false);
            }
        }
        // A row of a bucket may win although its dot was known. All other rows of sessions are noted as they arrive.
        if compared_buckets {
            self.roles.reread();
        }
        self.replication.schedule_holes(&mut self.cx, &self.members);
    }

    /// Starts to serve a requester that has said what it has. A newcomer is admitted only now, after it
    /// answered a welcome: its hello may have outlived its process. A node outside the roster is not served.
    /// Stable time does not wait for it, so tombstones that it lacks could be collected while it pulls.
    pub(in crate::engine) fn session_asked(
        &mut self,
        stream: StreamId,
        knows: u64,
        have: &Have,
        expected: &[ReplicaId],
    ) -> bool {
        let Some(state) = self.streams.open.get_mut(&stream) else { return false };
        let peer = state.peer;
        if let StreamPhase::Asked(Some(newcomer)) = std::mem::replace(&mut state.phase, StreamPhase::Asked(None)) {
            let (newcomer, proved) = *newcomer;
            let Some(proof) = self.members.admits(&self.cx, &newcomer, proved) else {
                self.cx.stats.hellos_refused += 1;
                self.drop_stream(stream, None);
                return true;
            };
            self.sponsor(&newcomer, proof);
        }
        let is_admitted = peer.is_some_and(|peer| self.members.roster.is_admitted(peer));
        if self.cx.said_goodbye() || !is_admitted {
            self.cx.stats.outside_roster += u64::from(!is_admitted);
            self.drop_stream(stream, None);
            return true;
        }
        let Self { cx, members, streams, replication, .. } = self;
        replication.serve(cx, members, streams, stream, knows, have, expected)
    }
}
