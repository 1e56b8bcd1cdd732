//! The messages that engines exchange, as bodies of datagrams and frames. They are encoded with
//! postcard. The envelope of a datagram and the first frame of a stream carry the protocol version.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::restart::DiskReport;
use super::witness::{GuardedReply, SeqRange, WitnessAnswer, WitnessQuery};
use crate::crdt::{CausalContext, Dot, Roster, codec};
use crate::id::{NodeId, ReplicaId};
use crate::membership::{Identity, MemberRecord};
use crate::replication::MAX_PUSHERS_IN_REPAIR_REQUEST;
use crate::roles::Balance;
use crate::store::RetainedTombstonesPart;
use crate::store::{BucketHashes, Digest, StabilityReport, TableName};
use crate::time::{Instant, Stamp};
use crate::wire::{self, Malformed, Versions};

/// Kinds of datagrams and of frames.
pub(in crate::engine) mod kind {
    /// foca's own bytes.
    pub(crate) const SWIM: u8 = 1;
    /// A sequence of rows.
    pub(crate) const ROWS: u8 = 2;
    /// A [`DatagramMessage`](super::DatagramMessage) in a datagram, a [`StreamMessage`](super::StreamMessage) in a
    /// frame.
    pub(crate) const MESSAGE: u8 = 3;
    /// A sequence of application messages; in frames only.
    pub(crate) const APP_MESSAGES: u8 = 4;
    /// Fingerprint reports, as rows, that the receiver passes on to all members; in datagrams only.
    pub(crate) const REPORTS: u8 = 5;
    /// A message of the doctor, in a datagram or in a frame.
    pub(crate) const DOCTOR: u8 = 6;
}

/// Small messages in datagrams. Each may be lost, duplicated or late.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum DatagramMessage {
    /// The state of the sender, as a question or as the answer to one.
    Digest(Box<DigestMessage>),
    /// The sender wrote rows that fit no datagram. The receiver has to fetch them. A dot of the receiver itself
    /// asks it to send its later rows again.
    RowOffer(Vec<Dot>),
    /// What changed in the roster.
    RosterDelta(Roster),
    /// Records of foca, for members that their watchers found dead and for joining nodes.
    MemberNews(Vec<MemberRecord>),
    /// The sender watches this member, and the member's address refused a connection.
    ConnectionRefused(ReplicaId),
    /// The sender asks another watcher to check this member.
    CheckMember(ReplicaId),
    /// The sender cannot send application messages to this member, although it is alive. Can the receiver reach it?
    RelayQuery(ReplicaId),
    /// The sender can reach this member, and relays application messages to it.
    RelayOffer(ReplicaId),
    /// The sender leaves the cluster gracefully.
    Leave,
    /// The sender is alive and has the receiver's name. It was refused for that, or has yielded the name.
    NameConflict {
        /// The replica that this message is for.
        to: ReplicaId,
        /// The sender.
        from: Box<Identity>,
    },
    /// Is `target` alive? Any other receiver relays the probe to `target`.
    LivenessProbe {
        /// The replica in question.
        target: ReplicaId,
        /// The replica that asks.
        requester: ReplicaId,
        /// When that replica began to ask, by its own clock.
        sent: Instant,
    },
    /// The answer to `LivenessProbe`: `target` is alive. Any receiver other than `requester` relays it there.
    LivenessAck {
        /// The replica in question.
        target: Box<Identity>,
        /// The replica that asked.
        requester: ReplicaId,
        /// The value of `sent` in the question.
        sent: Instant,
        /// Whether the replica in question stays; `false` if it is about to leave.
        stays: bool,
    },
    /// A contact ping: is there a node of this cluster? The sender knows only the address. The upper 32 bits are
    /// the nonce that the pong must repeat, the lower 32 bits are 0.
    Ping(u64),
    /// The answer to a ping. The upper 32 bits repeat its nonce. The lower 32 bits, unless they are 0, are a nonce
    /// of the sender, which the receiver must repeat in a pong of its own.
    Pong(u64),
    /// The sender admitted a joining node: what changed in the roster, and the record of the joining node.
    JoinerAdmitted(Roster, Box<MemberRecord>),
    /// The same for several joining nodes.
    JoinersAdmitted(Roster, Vec<MemberRecord>),
    /// Asks a member to confirm writes and terms.
    WitnessQuery(Box<WitnessQuery>),
    /// Its answer.
    WitnessAnswer(Box<WitnessAnswer>),
    /// `JoinersAdmitted` with the sender's token: see `transport/admission_tokens.rs`.
    JoinersValidated(Roster, Vec<MemberRecord>, u64),
    /// Asks for the receiver's token.
    TokenQuery {
        /// The answer must repeat it.
        nonce: u64,
    },
    /// Its answer.
    TokenAnswer {
        /// That of the query.
        nonce: u64,
        /// The token of the sender.
        token: u64,
    },
    /// A query for a copy, with replies to calls of the witness.
    GuardedReplies(Box<WitnessQuery>, Vec<GuardedReply>),
    /// A joining node asks for [`InheritedTimers`].
    InheritedTimersQuery,
    /// Its answer.
    InheritedTimers(Box<InheritedTimers>),
    /// A query for a copy of these writes only, with replies to calls of the witness.
    WritesQuery(Box<WitnessQuery>, Vec<SeqRange>, Vec<GuardedReply>),
}

/// So many replicas fit a datagram with their ages.
pub(in crate::engine) const MAX_AGES_PER_DATAGRAM: usize = 48;

/// How far the long timers of a member have run.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(in crate::engine) struct InheritedTimers {
    /// For how long members of the roster have been silent.
    #[serde(deserialize_with = "codec::bounded::<_, _, MAX_AGES_PER_DATAGRAM>")]
    pub(in crate::engine) silent: Vec<(ReplicaId, Duration)>,
    /// How long ago replicas were evicted.
    #[serde(deserialize_with = "codec::bounded::<_, _, MAX_AGES_PER_DATAGRAM>")]
    pub(in crate::engine) evicted: Vec<(ReplicaId, Duration)>,
    /// For how long the view has been a majority beside absent nodes.
    pub(in crate::engine) majority: Option<Duration>,
    /// For how much longer removals are noted.
    pub(in crate::engine) retained_tombstones: Option<Duration>,
}

/// The state of a node.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct DigestMessage {
    /// When it was sent, by the sender's monotonic clock. The answer repeats this time.
    pub(in crate::engine) sent: Instant,
    /// In an answer: the replica that asked, and `sent` of its question. Another
    /// process may listen at the address by now, with a clock that started anew.
    pub(in crate::engine) in_reply_to: Option<(ReplicaId, Instant)>,
    /// The time of day that the sender announces: see `replication/cluster_time.rs`.
    pub(in crate::engine) wall_ms: u64,
    /// Contexts and fingerprints of the sender's map.
    pub(in crate::engine) digest: Digest,
    /// How many writes the sender knows. If two nodes differ, the one that knows fewer lacks some.
    pub(in crate::engine) known_writes: u64,
    /// The fingerprint of the sender's roster.
    pub(in crate::engine) roster_fingerprint: u64,
    /// The fingerprint of the sender's member list.
    pub(in crate::engine) members_fingerprint: u64,
    /// How many of the receiver's writes the sender holds without a hole. `None`
    /// if the sender is leaving: the receiver must not rely on its copies.
    pub(in crate::engine) contiguous_seq_of_receiver: Option<u64>,
    /// Stable-time reports, if the asking node waits for stable time: the sender's own, and some that it passes on.
    pub(in crate::engine) reports: Vec<StabilityReport>,
    /// Digests of single tables, if asked for. They show which table differs.
    pub(in crate::engine) tables: Vec<(TableName, u64)>,
    /// Whether the question asks for `tables`.
    pub(in crate::engine) wants_table_digests: bool,
    /// The protocol versions that all members of the sender's cluster speak.
    pub(in crate::engine) common_versions: Versions,
}

/// Why a stream was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum StreamPurpose {
    /// To notice at once when the other end dies.
    Watch,
    /// To be admitted and pull everything.
    Join,
    /// To pull rows that are missing here.
    Repair,
    /// To push rows that are written here.
    Push,
    /// To carry application messages in both directions.
    Messaging,
    /// To check which process listens at the address, and that it answers.
    LivenessProbe,
}

/// The first frame on a stream, from the side that opened it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct Hello {
    /// The protocol versions that all members of the sender's cluster speak. Before it has a cluster, its own versions.
    pub(in crate::engine) common_versions: Versions,
    /// The name of the cluster.
    pub(in crate::engine) cluster: String,
    /// The node that opened the stream.
    pub(in crate::engine) identity: Identity,
    /// Why it opened the stream.
    pub(in crate::engine) purpose: StreamPurpose,
    /// The fingerprint of its roster; 0 before it has one.
    pub(in crate::engine) roster_fingerprint: u64,
    /// The fingerprint of its member list.
    pub(in crate::engine) members_fingerprint: u64,
}

/// Control messages in frames.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum StreamMessage {
    /// The first frame, from the side that opened the stream.
    Hello(Box<Hello>),
    /// Accepts a hello: identifies this end, and sends what differs from the hello.
    Welcome {
        /// The node that answers.
        identity: Box<Identity>,
        /// The roster, if it differs.
        roster: Option<Roster>,
        /// The member list, if it differs.
        members: Option<Vec<MemberRecord>>,
        /// The protocol versions that all members of its cluster speak.
        common_versions: Versions,
    },
    /// Refuses a hello.
    Refuse(HelloRefusal),
    /// Says what the requester has. The responder sends the missing rows, then `End`.
    Pull {
        /// The requester's roster, if it differs.
        roster: Option<Roster>,
        /// The requester's member list, if it differs.
        members: Option<Vec<MemberRecord>>,
        /// The fingerprint of the roster that the requester has now.
        roster_fingerprint: u64,
        /// The writes or buckets that the requester has.
        have: Box<PullRequesterState>,
        /// Authors that push rows to the requester. Their missing writes are already on the way.
        #[serde(deserialize_with = "codec::bounded::<_, _, MAX_PUSHERS_IN_REPAIR_REQUEST>")]
        pushing_authors: Vec<ReplicaId>,
    },
    /// The responder's roster, sent before the first row if the requester has a different
    /// one. Otherwise the requester would refuse rows of members that it does not know.
    /// Also each further part of a large roster: see `roster_parts.rs`.
    Roster(Roster),
    /// No more rows follow. Only now may the requester join the context.
    End {
        /// What the responder knew when the session began.
        context: CausalContext,
        /// The responder has collected tombstones up to this stamp. No new write may have a lower one.
        floor: Stamp,
    },
    /// Before the rows of an initial sync.
    RetainedTombstones(RetainedTombstonesPart),
    /// The responder's context, sent before the last row. This breaks a rule on purpose.
    #[cfg(feature = "sabotage")]
    EarlyContext(CausalContext),
}

/// What a requester has.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum PullRequesterState {
    /// These writes.
    Context(CausalContext),
    /// Buckets with these hashes; contexts are ignored.
    Buckets(BucketHashes),
    /// The same, of which the responder serves only a few: see `engine/replication/audits.rs`.
    Audit(BucketHashes),
}

/// Why a hello was refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum HelloRefusal {
    /// This node has no roster yet; ask again soon.
    NotFormed,
    /// Too many sessions; ask again or elsewhere.
    Busy,
    /// This node belongs to another cluster, with this name.
    Cluster(String),
    /// The sender has no protocol version in common with a member
    /// of this cluster. Names that member's versions and address.
    Protocol(Versions, SocketAddr),
    /// Another replica of the same node holds its name and is alive: this one.
    NameTaken(Box<Identity>),
    /// The cluster has the maximum number of members.
    Full,
    /// `NotFormed`, from a node with a data directory.
    Restarting(Box<DiskReport>),
}

/// A row of [`MEMBERS_TABLE`]: what a member declares about itself once it is ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct MemberInfo {
    /// Its name.
    pub(in crate::engine) node: NodeId,
    /// The kinds of roles that it can build, sorted.
    pub(in crate::engine) kinds: Vec<String>,
    /// Its labels.
    pub(in crate::engine) labels: Arc<BTreeMap<String, String>>,
    /// Whether it wants running roles to be moved for balance. Of
    /// all members' settings, the one that moves the least applies.
    pub(in crate::engine) balance: Balance,
    /// Whether the view has been stable for long enough to move roles for balance. Only the first member of the
    /// view declares this, and only while there are roles to move.
    pub(in crate::engine) allows_rebalance: bool,
    /// Whether other members should build the roles, as long as any of them can.
    pub(in crate::engine) unready: bool,
    /// Whether it is leaving. Its roles then have to move.
    pub(in crate::engine) is_leaving: bool,
    /// Whether it must not build any roles. Either its packets are late, so that it and the other members keep
    /// finding each other Down, or its application hangs.
    pub(in crate::engine) late: bool,
    /// Whether its application is stalled. Its roles then run elsewhere if possible.
    pub(in crate::engine) stalled: bool,
}

/// The name of the table of members' own declarations.
pub(in crate::engine) const MEMBERS_TABLE: &str = "@members";
/// The name of the owner row, in that table, that holds the id of the member's data directory.
pub(in crate::engine) const DIRECTORY_ROW_KEY: &[u8] = b"directory";
/// The name of the owner row, in that table, with the entity types that the member's disk holds up.
pub(in crate::engine) const FAILING_DISK_ROW_KEY: &[u8] = b"failing-disk";
/// The name of the table of claims.
pub(in crate::engine) const CLAIMS_TABLE: &str = "@claims";
/// The name of the table of reported fingerprints.
pub(in crate::engine) const PLACEMENT_AGREEMENT_TABLE: &str = "@agree";
/// The name of the table of role specs.
pub(in crate::engine) const ROLES_TABLE: &str = "_roles";
/// The name of the table of issued fencing tokens.
pub(in crate::engine) const FENCING_TOKENS_TABLE: &str = "_tokens";

/// Puts a control message into a frame.
pub(in crate::engine) fn encode_message_frame(control: &StreamMessage) -> Bytes {
    wire::finish_frame(wire::encode_append(wire::begin_frame(kind::MESSAGE), control))
}

/// What a frame holds.
#[derive(Debug)]
pub(in crate::engine) enum FrameBody<'a> {
    /// Rows, still encoded.
    Rows(&'a [u8]),
    /// A control message.
    Message(StreamMessage),
}

/// Splits a frame.
pub(in crate::engine) fn decode_frame(frame: &[u8]) -> Result<FrameBody<'_>, Malformed> {
    match wire::parse_frame(frame)? {
        (kind::ROWS, body) => Ok(FrameBody::Rows(body)),
        (kind::MESSAGE, body) => Ok(FrameBody::Message(wire::decode(body)?)),
        _ => Err(Malformed),
    }
}

/// The type of an encoded value, for [`decode_and_reencode`].
#[cfg(feature = "internals")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WireMessageKind {
    /// The body of a datagram.
    DatagramMessage,
    /// The body of a frame.
    StreamMessage,
    /// The row in which a member declares itself.
    MemberInfo,
    /// A message of the doctor.
    DoctorMessage,
}

/// Decodes a message between engines and encodes it again, to test that the encoding loses nothing. The message
/// types themselves are private to the engine. Returns the new bytes, and whether they decode to the same value.
#[cfg(feature = "internals")]
pub fn decode_and_reencode(what: WireMessageKind, bytes: &[u8]) -> Result<(Vec<u8>, bool), Malformed> {
    fn through<T: Serialize + serde::de::DeserializeOwned + PartialEq>(
        bytes: &[u8],
    ) -> Result<(Vec<u8>, bool), Malformed> {
        let value: T = wire::decode(bytes)?;
        let again = wire::encode(&value);
        let same = wire::decode(&again).is_ok_and(|decoded: T| decoded == value);
        Ok((again, same))
    }
    match what {
        WireMessageKind::DatagramMessage => through::<DatagramMessage>(bytes),
        WireMessageKind::StreamMessage => through::<StreamMessage>(bytes),
        WireMessageKind::MemberInfo => through::<MemberInfo>(bytes),
        WireMessageKind::DoctorMessage => through::<super::probe::DoctorMessage>(bytes),
    }
}
