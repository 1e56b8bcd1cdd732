//! The hello on a stream: each end identifies itself, and the accepting end welcomes or refuses the other.

use crate::crdt::Roster;
use crate::engine::admission::hello_policy;
use crate::engine::admission::name_succession::{
    NameAvailability, NameHolderCheckResult, ReceivedHello, name_availability,
};
use crate::engine::members::FormerNameHolder;
use crate::engine::net_context::net;
use crate::engine::protocol::message::{Hello, HelloRefusal, StreamMessage, StreamPurpose};
use crate::engine::protocol::restart::DiskReport;
use crate::engine::transport::stream_table::{Stream, StreamPhase};
use crate::engine::{Engine, StreamId};
use crate::membership::{Identity, MemberRecord};

impl Engine {
    /// Handles a hello. If a joining node wants a name that is in use,
    /// it waits until the replica that holds the name was checked.
    pub(in crate::engine) fn on_hello(&mut self, received_hello: ReceivedHello, looked: Option<NameHolderCheckResult>) {
        let ReceivedHello { stream, hello, version } = &received_hello;
        let (stream, version) = (*stream, *version);
        if hello.cluster != self.cx.config.cluster {
            self.transport.on_named_foreign_cluster(&mut self.cx, hello.identity.address, &hello.cluster);
        } else if self.members.is_duplicate_of_self(&hello.identity) {
            self.names.on_duplicate_id_detected();
        }
        if matches!(hello.purpose, StreamPurpose::Join | StreamPurpose::Repair) {
            self.streams.reclaim_session_slot(&mut self.cx);
        }
        let joins = hello.purpose == StreamPurpose::Join && self.cx.has_joined_or_founded_cluster();
        let name = if joins {
            name_availability(&self.cx, &self.members, &hello.identity, looked)
        } else {
            NameAvailability::Free(None)
        };
        let refusal = hello_policy::refusal_for_hello(&*net!(self), hello, &name);
        // A stream that a member opened before its goodbye may arrive after it, with the casts that it passes on.
        let takes_messages =
            || self.cx.has_joined_or_founded_cluster() && self.members.accepts_messages_from(hello.identity.replica);
        let refusal = refusal.filter(|why| {
            !(*why == HelloRefusal::Busy && hello.purpose == StreamPurpose::Messaging && takes_messages())
        });
        if hello.purpose == StreamPurpose::Join && refusal == Some(HelloRefusal::NotFormed) {
            self.join.on_join_request(&self.cx, &self.members, hello.identity.replica);
        }
        let refusal = match (refusal, name) {
            (Some(HelloRefusal::NotFormed), _) => self.refusal_before_cluster(hello),
            (Some(refusal), _) => refusal,
            (None, NameAvailability::NeedsCheck(run)) if self.names.can_queue_joiner(run) => {
                return self.names.queue_joiner_for_holder_check(net!(self), run, received_hello);
            }
            (None, NameAvailability::NeedsCheck(_)) => HelloRefusal::Busy,
            (None, NameAvailability::Free(proved)) => return self.accept_hello(received_hello, proved),
            (None, NameAvailability::Taken(_) | NameAvailability::HolderLeaving) => {
                return self.accept_hello(received_hello, None);
            }
        };
        self.cx.stats.hellos_refused += 1;
        self.transport.send_first_frame(&mut self.cx, stream, version, StreamMessage::Refuse(refusal));
        self.streams.close(&mut self.cx, stream);
    }

    fn refusal_before_cluster(&self, hello: &Hello) -> HelloRefusal {
        match self.recovered.as_ref().filter(|_| hello.purpose == StreamPurpose::Join) {
            Some(disk) => HelloRefusal::Restarting(Box::new(self.restart.report(&self.cx, &self.members, disk))),
            None => HelloRefusal::NotFormed,
        }
    }

    /// Accepts the other side, and sends a welcome.
    fn accept_hello(
        &mut self,
        ReceivedHello { stream, hello, version }: ReceivedHello,
        proved: Option<FormerNameHolder>,
    ) {
        let peer = hello.identity.replica;
        // One such stream from each peer is enough. The peer may not have closed the former one yet.
        if matches!(hello.purpose, StreamPurpose::Push | StreamPurpose::Messaging)
            && let Some(former) = self.streams.find(false, hello.purpose, peer)
        {
            self.abort_stream(former, None);
        }
        if hello.purpose == StreamPurpose::Join {
            self.transport.validate_joiner_address(&mut self.cx, &self.members, hello.identity.address);
        }
        let Some(state) = self.streams.open.get_mut(&stream) else { return };
        state.peer = Some(peer);
        state.purpose = hello.purpose;
        state.phase = match hello.purpose {
            StreamPurpose::Join => StreamPhase::AwaitingPull(Some(Box::new((hello.identity, proved)))),
            StreamPurpose::Repair => StreamPhase::AwaitingPull(None),
            StreamPurpose::Watch | StreamPurpose::LivenessProbe => StreamPhase::Idle,
            StreamPurpose::Push => StreamPhase::ReceivingPush,
            StreamPurpose::Messaging => StreamPhase::Messaging,
        };
        let admits = matches!(hello.purpose, StreamPurpose::Join | StreamPurpose::Repair);
        let Self { cx, members, transport, streams, messaging, .. } = self;
        let welcome = StreamMessage::Welcome {
            identity: Box::new(members.swim.identity().clone()),
            common_versions: transport.common_versions(members),
            roster: (admits && hello.roster_fingerprint != members.roster.fingerprint())
                .then(|| members.roster.clone()),
            members: (admits && hello.members_fingerprint != members.swim.member_list_fingerprint())
                .then(|| members.records_to_share()),
        };
        streams.notify_driver_of_peer(cx, members, stream);
        transport.send_first_frame(cx, stream, version, welcome);
        if hello.purpose == StreamPurpose::Messaging {
            messaging.on_stream_accepted(net!(self), peer, stream);
        }
    }

    /// Handles a welcome, which identifies the other end.
    pub(in crate::engine) fn on_welcome(
        &mut self,
        stream: StreamId,
        identity: &Identity,
        roster: Option<Roster>,
        members: Option<Vec<MemberRecord>>,
    ) {
        let now = self.cx.now.instant;
        let peer = identity.replica;
        let Some(state) = self.streams.open.get_mut(&stream) else { return };
        match (state.purpose, state.peer) {
            (StreamPurpose::LivenessProbe, Some(run)) if run == self.cx.own_id => {
                self.streams.close(&mut self.cx, stream);
                if self.members.is_duplicate_of_self(identity) {
                    self.names.on_duplicate_id_detected();
                }
                return;
            }
            (StreamPurpose::LivenessProbe, Some(run)) => return self.names.on_probe_stream_welcome(run, peer),
            (_, expected) if expected == Some(peer) => {}
            (StreamPurpose::Watch, Some(target)) => {
                self.streams.close(&mut self.cx, stream);
                return self.members.watchers.on_peer_identified(now, target, identity);
            }
            _ => {
                self.cx.stats.misdirected += 1;
                return self.abort_stream(stream, None);
            }
        }
        match state.purpose {
            StreamPurpose::Watch | StreamPurpose::LivenessProbe => {
                state.phase = StreamPhase::Idle;
                self.members.watchers.on_stream_opened(now, peer);
            }
            StreamPurpose::Push => {
                state.phase = StreamPhase::Pushing;
                self.replication.on_push_welcome(&mut self.cx, &mut self.streams, peer);
            }
            StreamPurpose::Messaging => {
                state.phase = StreamPhase::Messaging;
                self.messaging.on_stream_welcome(net!(self), peer, stream);
            }
            StreamPurpose::Join => {
                self.join.on_welcome(&mut self.cx, &mut self.streams, peer);
                self.restart.on_welcome(&mut self.cx);
                self.replication.adopt_contact_node_time(&self.cx, roster.as_ref().unwrap_or(&self.members.roster));
                self.on_session_welcome(stream, peer, roster, members);
            }
            StreamPurpose::Repair => self.on_session_welcome(stream, peer, roster, members),
        }
    }

    /// Handles a refusal by the other end.
    pub(in crate::engine) fn on_hello_refused(&mut self, stream: StreamId, refusal: &HelloRefusal) {
        let Some(&Stream { address, peer, purpose, .. }) = self.streams.open.get(&stream) else { return };
        let asked = peer.filter(|_| purpose == StreamPurpose::Join);
        match refusal {
            HelloRefusal::Cluster(name) => self.transport.on_named_foreign_cluster(&mut self.cx, address, name),
            HelloRefusal::Protocol(theirs, address) => {
                self.transport.on_refused_for_version(&mut self.cx, *address, *theirs);
            }
            HelloRefusal::NameTaken(name_holder) => {
                self.names.on_refused_for_name(net!(self), name_holder);
            }
            HelloRefusal::Full => self.names.cluster_full_at = Some(self.cx.now.instant),
            HelloRefusal::NotFormed => self.restart.on_answer(&self.cx, asked, None),
            HelloRefusal::Restarting(report) => {
                self.restart.on_answer(&self.cx, asked, Some(DiskReport::clone(report)));
            }
            HelloRefusal::Busy => {}
        }
        self.abort_stream(stream, Some(refusal));
    }
}
