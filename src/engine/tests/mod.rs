//! Scenarios for a single engine that a whole cluster would
//! rarely show, and the parts of an engine for their own tests.

mod address_validation;
mod admission_tokens;
mod amplification;
mod declarations;
mod down_causes;
mod drop_counters;
mod duplicate_id;
mod extreme_values;
mod hubs;
mod join_checks;
mod key_refusals;
mod large_cluster;
mod mass_start;
mod member_lists;
mod members;
mod name_conflicts;
mod name_succession;
mod postponed_pings;
mod push;
mod sessions;
mod versions;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

pub(super) use self::declarations::engine_with_gary_in_view;
use super::admission::NameOwnership;
use super::members::Members;
use super::messaging::Messaging;
use super::placement::{
    LocalMember, PlacementController, RoleRegistry, RoleReporter, SystemTable, SystemTables, View, Voters,
};
use super::protocol::message::{
    DatagramMessage, DigestMessage, PullRequesterState, StreamMessage, StreamPurpose, encode_message_frame, kind,
};
use super::replication::Replication;
use super::transport::Transport;
use super::transport::stream_table::{Stream, StreamPhase, StreamTable};
use super::*;
use crate::crdt::{CausalContext, DepartureProof, Dot, Entry};
use crate::id::NodeId;
use crate::membership::{self, Identity, MemberRecord};
use crate::store::{Row, StoreConfig, TableName};
use crate::time::Stamp;
use crate::wire::{self, Envelope, Versions};

pub(super) const OWN: ReplicaId = ReplicaId(1);
pub(super) const PEER: ReplicaId = ReplicaId(2);
pub(super) const OUTSIDER: ReplicaId = ReplicaId(3);
pub(super) const NOW: Now = Now { instant: Instant::ZERO, wall_ms: 1_000_000 };

/// The time `millis` milliseconds after [`NOW`].
pub(super) fn now_plus_millis(millis: u64) -> Now {
    Now { instant: NOW.instant + Duration::from_millis(millis), wall_ms: NOW.wall_ms + millis }
}

pub(super) fn identity(name: &str, replica: ReplicaId, port: u16) -> Identity {
    let address = ([127, 0, 0, 1], port).into();
    Identity { address, node: NodeId::new(name).unwrap(), replica, boot: 7, renewal: 0 }
}

/// The node under test.
pub(super) fn larry() -> Identity {
    identity("larry", OWN, 4_871)
}

/// Another member of its cluster.
pub(super) fn gary() -> Identity {
    identity("gary", PEER, 4_872)
}

pub(super) fn alive_record(identity: Identity) -> MemberRecord {
    MemberRecord { identity, incarnation: 0, state: membership::SwimState::Alive }
}

fn config() -> EngineConfig {
    EngineConfig::new("parking", larry(), Timing::local(), 1)
}

pub(super) fn store() -> Arc<Store> {
    Arc::new(Store::new(StoreConfig::new(OWN, 1)))
}

/// Larry's engine, with gary in its roster.
pub(super) fn engine(formed: bool) -> Engine {
    let mut engine = Engine::new(NOW, config(), store());
    engine.admit_to_roster(&larry(), DepartureProof::Left);
    engine.admit_to_roster(&gary(), DepartureProof::Left);
    if formed {
        engine.become_member(false);
    }
    engine.cx.take_outputs();
    engine
}

/// The parts of larry's engine, which is ready and holds gary as
/// alive. A test of a part also needs the parts that it borrows.
pub(super) struct EngineParts {
    pub(super) cx: Context,
    pub(super) members: Members,
    pub(super) transport: Transport,
    pub(super) streams: StreamTable,
    pub(super) system: SystemTables,
    pub(super) view: View,
    pub(super) voters: Voters,
    pub(super) local: LocalMember,
    pub(super) registry: RoleRegistry,
    pub(super) reporter: RoleReporter,
    pub(super) placement: PlacementController,
    pub(super) replication: Replication,
    pub(super) messaging: Messaging,
    pub(super) names: NameOwnership,
}

pub(super) fn engine_parts() -> EngineParts {
    let config = config();
    let mut members = Members::new(&config);
    members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    let replication = Replication::new(NOW.instant, &config);
    let registry = RoleRegistry::new(&config);
    let placement = PlacementController::new(&config);
    let cx = Context::new(NOW, config, store());
    cx.store.open();
    for identity in [larry(), gary()] {
        let admission = members.admission_delta(&cx, &identity, DepartureProof::Left);
        let (_, news) = members.merge_roster(&cx, &admission);
        cx.store.change_roster(&news.unwrap().members, &[], members.roster.fingerprint());
    }
    members.rebuild_derived_sets();
    EngineParts {
        transport: Transport::new(NOW.instant, cx.config.protocol),
        streams: StreamTable::default(),
        messaging: Messaging::default(),
        names: NameOwnership::default(),
        cx,
        members,
        system: SystemTables::new(),
        view: View::default(),
        voters: Voters::default(),
        local: LocalMember::default(),
        registry,
        reporter: RoleReporter::default(),
        placement,
        replication,
    }
}

impl Context {
    /// Takes the outputs since the last call, even those that wait for a status.
    pub(super) fn take_outputs(&mut self) -> Vec<Output> {
        self.held.on_roles_processed(false);
        self.release_processed_outputs();
        self.outputs.drain(..).collect()
    }
}

/// A digest that differs from that of any node.
pub(super) fn digest_message() -> DigestMessage {
    DigestMessage {
        sent: NOW.instant,
        in_reply_to: None,
        wall_ms: NOW.wall_ms,
        digest: store().digest(),
        known_writes: 0,
        roster_fingerprint: 0,
        members_fingerprint: 0,
        contiguous_seq_of_receiver: Some(0),
        reports: Vec::new(),
        tables: Vec::new(),
        wants_table_digests: false,
        common_versions: Versions::OURS,
    }
}

pub(super) fn row(table: &str, author: ReplicaId, key: &[u8]) -> Row {
    let stamp = Stamp::from_millis(NOW.wall_ms);
    let dot = Dot { replica: author, seq: 1 };
    let entry =
        Entry { dot, stamp, rank_time: stamp, rank_author: author, expires: None, value: Some(b"value"[..].into()) };
    Row { table: TableName::new(table).unwrap(), key: key.into(), entry, replaced_seqs: Vec::new() }
}

/// Adds a stream with gary, in this phase.
pub(super) fn insert_stream(streams: &mut StreamTable, outgoing: bool, phase: StreamPhase) -> StreamId {
    let id = StreamId(if outgoing { 100 } else { 101 });
    let state = Stream::new(NOW.instant, gary().address, outgoing, phase);
    streams.open.insert(id, Stream { purpose: StreamPurpose::Repair, peer: Some(PEER), ..state });
    id
}

pub(super) fn first_frame(control: &StreamMessage) -> Bytes {
    wire::finish_datagram(wire::encode_append(wire::begin_datagram(kind::MESSAGE), control))
}

fn datagram(from: &Identity, message: &DatagramMessage) -> Bytes {
    let envelope = Envelope { kind: kind::MESSAGE, cluster: wire::cluster_name_hash("parking"), sender: from.replica };
    wire::finish_datagram(wire::encode_append(envelope.begin_datagram(), message))
}

/// Opens a join stream of this node and sends its hello.
fn say_hello(engine: &mut Engine, node: &Identity) -> StreamId {
    let stream = StreamId(node.replica.0 * 2 + 1);
    engine.handle(engine.cx.now, Input::Accepted { stream, from: node.address });
    engine.handle(
        engine.cx.now,
        Input::Frame { stream, bytes: sessions::hello_frame(node.clone(), StreamPurpose::Join) },
    );
    stream
}

fn request_rows(engine: &mut Engine, stream: StreamId) {
    let have = Box::new(PullRequesterState::Context(CausalContext::default()));
    let pull =
        StreamMessage::Pull { roster: None, members: None, roster_fingerprint: 0, have, pushing_authors: Vec::new() };
    engine.handle(engine.cx.now, Input::Frame { stream, bytes: encode_message_frame(&pull) });
}
