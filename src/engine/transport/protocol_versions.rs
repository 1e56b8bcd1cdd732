//! The protocol versions of other nodes, and the version in which this node writes to each of them.
//!
//! This node writes in the lowest version that it shares with the receiver, as far as it knows. A process that a
//! rollback starts at the same address can then read the first datagram. The front of each datagram names the versions
//! of its sender, and can always be read. The answer to an unreadable datagram is only such a front. So two nodes with
//! a common version find it, and two nodes without one both learn that.
//!
//! A node is admitted only if it has a version in common with all members. Otherwise two members could not read each
//! other's messages. They would hold each other as Down, and could share neither roles nor tables. (If two members
//! admit two joining nodes at the same moment, a pair without a common version can slip through. These two then report
//! it.)

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::{FrameBody, HelloRefusal, StreamMessage, kind};
use crate::engine::transport::Transport;
use crate::engine::{Event, NotReady, Output, StreamId};
use crate::id::ReplicaId;
use crate::time::{Instant, Throttle};
use crate::wire::{self, MAX_MEMBERS, Malformed, Versions, WirePreamble};

/// Minimum time before an address is sent the versions of this node again.
const VERSION_REPLY_INTERVAL: Duration = Duration::from_secs(60);

/// Minimum time before the event is repeated.
const VERSION_MISMATCH_EVENT_INTERVAL: Duration = Duration::from_secs(3_600);

/// How long the doctor reports a node without a common version. Such a node may answer only once in
/// [`VERSION_REPLY_INTERVAL`].
const VERSION_MISMATCH_TTL: Duration = Duration::from_secs(150);

/// Maximum number of such nodes that the doctor reports.
const MAX_VERSION_MISMATCHES: usize = 64;

/// How long a node counts as kept out after it was refused for its versions.
const VERSION_REFUSAL_TTL: Duration = Duration::from_secs(3);

/// How many addresses without a member are remembered in addition to the members. Others get the lowest version.
const MAX_NON_MEMBER_VERSION_ENTRIES: usize = 256;

/// The known protocol versions of other nodes.
#[derive(Debug)]
pub(in crate::engine) struct PeerProtocolVersions {
    own: Versions,
    /// By address, because a process sends to addresses and receives from them.
    by_address: BTreeMap<SocketAddr, Versions>,
    /// Whether any node has lately used other versions than this node.
    mixed: bool,
    /// The versions that all members have in common, as a member last
    /// reported. That member may know members that this node does not know.
    reported_common: Versions,
    reply_throttle: Throttle<SocketAddr>,
    event_throttle: Throttle<SocketAddr>,
    /// The nodes without a common version, and when each was last met.
    mismatches: BTreeMap<SocketAddr, (Versions, Instant)>,
    /// The member whose versions kept this node out of the cluster, and when.
    last_refusal: Option<(SocketAddr, Versions, Instant)>,
}

impl PeerProtocolVersions {
    pub(in crate::engine) fn new(own: Versions) -> Self {
        Self {
            own,
            by_address: BTreeMap::new(),
            mixed: false,
            reported_common: own,
            reply_throttle: Throttle::default(),
            event_throttle: Throttle::default(),
            mismatches: BTreeMap::new(),
            last_refusal: None,
        }
    }

    /// The version in which to write to an address.
    pub(in crate::engine) fn version_for(&self, to: SocketAddr) -> u8 {
        if !self.mixed {
            return self.own.low;
        }
        let shared = self.by_address.get(&to).and_then(|theirs| self.own.shared(*theirs));
        shared.map_or(self.own.low, |shared| shared.low)
    }

    /// The versions that the node at an address speaks, if it has sent anything.
    pub(in crate::engine) fn versions_spoken_at_address(&self, address: SocketAddr) -> Option<Versions> {
        self.by_address.get(&address).copied()
    }

    /// The nodes without a common version that were met lately, unless they were updated since.
    pub(in crate::engine) fn recent_mismatches(&self, now: Instant) -> impl Iterator<Item = Event> {
        self.mismatches.iter().filter_map(move |(&address, &(theirs, at))| {
            let is_updated = self.by_address.get(&address).is_some_and(|last| self.own.shared(*last).is_some());
            let lasts = !is_updated && now.since(at) < VERSION_MISMATCH_TTL;
            lasts.then_some(Event::NoCommonProtocol { address, theirs, ours: self.own })
        })
    }

    /// Records the versions of a node.
    pub(in crate::engine) fn record(&mut self, from: SocketAddr, versions: Versions) {
        if self.by_address.len() < MAX_MEMBERS + MAX_NON_MEMBER_VERSION_ENTRIES || self.by_address.contains_key(&from) {
            self.by_address.insert(from, versions);
            self.mixed |= versions != self.own;
        }
    }

    /// Completes a datagram for the node at an address.
    pub(in crate::engine) fn encode_datagram_for_peer(&self, to: SocketAddr, datagram: Vec<u8>) -> bytes::Bytes {
        wire::finish_datagram_in_version(self.version_for(to), self.own, datagram)
    }

    /// A datagram with only the versions of this node. Nodes of every version can read it.
    fn versions_only_datagram(&self) -> bytes::Bytes {
        self.encode_datagram_in_version(self.own.low, wire::begin_datagram(wire::DATAGRAM_KIND_VERSIONS))
    }

    /// Completes a datagram in a version.
    pub(in crate::engine) fn encode_datagram_in_version(&self, version: u8, datagram: Vec<u8>) -> bytes::Bytes {
        wire::finish_datagram_in_version(version, self.own, datagram)
    }
}

impl Transport {
    /// Whether this node can read a datagram with this front.
    pub(in crate::engine) fn can_read_version(&self, front: WirePreamble) -> bool {
        front.kind != wire::DATAGRAM_KIND_VERSIONS && self.versions.own.has(front.version)
    }

    fn on_version_mismatch(&mut self, cx: &mut Context, from: SocketAddr, front: WirePreamble) {
        self.versions.record(from, front.versions);
        if self.versions.own.shared(front.versions).is_none() {
            self.emit_no_common_protocol(cx, from, front.versions);
        }
    }

    fn emit_no_common_protocol(&mut self, cx: &mut Context, address: SocketAddr, theirs: Versions) {
        let (now, mismatches) = (cx.now.instant, &mut self.versions.mismatches);
        mismatches.retain(|known, (_, at)| *known != address && now.since(*at) < VERSION_MISMATCH_TTL);
        if mismatches.len() < MAX_VERSION_MISMATCHES {
            mismatches.insert(address, (theirs, now));
        }
        if self.versions.event_throttle.try_report(cx.now.instant, address, VERSION_MISMATCH_EVENT_INTERVAL) {
            let ours = self.versions.own;
            cx.emit_event(Event::NoCommonProtocol { address, theirs, ours });
        }
    }

    /// Forgets the versions of nodes that are not members, once there are many of them.
    pub(in crate::engine) fn prune_peer_versions(&mut self, members: &Members) {
        if self.versions.by_address.len() > members.live_roster_peers().len() + MAX_NON_MEMBER_VERSION_ENTRIES {
            let swim = &members.swim;
            self.versions.by_address.retain(|address, _| swim.member_at_address(*address).is_some());
        }
        let own = self.versions.own;
        self.versions.mixed = self.versions.mixed && self.versions.by_address.values().any(|theirs| *theirs != own);
    }

    /// The versions that this node and all live members have in common, as far as is known. There may be none if the
    /// sides of a partition were updated without each other. The result is then the versions of this node alone.
    pub(in crate::engine) fn common_versions(&self, members: &Members) -> Versions {
        let own = self.versions.own;
        if !self.versions.mixed && self.versions.reported_common == own {
            // This is almost always the case, and every digest needs the result.
            return own;
        }
        let of = |member| self.versions.by_address.get(&members.address_of(member)?);
        // Other members may know the versions of a member from which this node has received nothing yet.
        let each = members
            .live_roster_peers()
            .iter()
            .map(|member| of(*member).copied().unwrap_or(self.versions.reported_common));
        each.filter(|theirs| *theirs != own).try_fold(own, Versions::shared).unwrap_or(own)
    }

    /// Records the versions that all members of a cluster speak, as one of them
    /// reports. Once this node has a cluster, only reports of its members count.
    pub(in crate::engine) fn on_common_versions_reported(
        &mut self,
        cx: &Context,
        members: &Members,
        member: ReplicaId,
        spoken: Versions,
    ) {
        if !cx.has_joined_or_founded_cluster() || members.roster.is_admitted(member) {
            self.versions.reported_common = spoken;
        }
    }

    /// Returns a refusal if a node must not be admitted here because of the versions that its cluster speaks.
    pub(in crate::engine) fn version_refusal_for(&self, members: &Members, spoken: Versions) -> Option<HelloRefusal> {
        let all = self.common_versions(members);
        if all.shared(spoken).is_some() {
            return None;
        }
        let addresses = members.live_roster_peers().iter().filter_map(|member| members.address_of(*member));
        let ranges = addresses.filter_map(|address| Some((address, *self.versions.by_address.get(&address)?)));
        let blocker = ranges.into_iter().find(|(_, theirs)| theirs.shared(spoken).is_none());
        let (address, theirs) = blocker.unwrap_or_else(|| (members.swim.identity().address, all));
        Some(HelloRefusal::Protocol(theirs, address))
    }

    /// Reports that this cluster cannot merge with that of the sender, which speaks the
    /// versions `spoken`. Only nodes without a version in common with the other side report it.
    /// The report names a member of the other side that this node knows, or else the sender.
    pub(in crate::engine) fn report_incompatible_island(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: ReplicaId,
        spoken: Versions,
    ) {
        let own = self.versions.own;
        if own.shared(spoken).is_some() {
            return;
        }
        let known = members.swim.members().filter_map(|(identity, _)| {
            let address = identity.address;
            Some((address, *self.versions.by_address.get(&address)?))
        });
        let blocker = known.into_iter().find(|(_, theirs)| own.shared(*theirs).is_none());
        let blocker = blocker.or_else(|| Some((members.address_of(sender)?, spoken)));
        blocker.into_iter().for_each(|(address, theirs)| self.emit_no_common_protocol(cx, address, theirs));
    }

    /// Handles a refusal: a member and this node have no version in common.
    pub(in crate::engine) fn on_refused_for_version(
        &mut self,
        cx: &mut Context,
        address: SocketAddr,
        theirs: Versions,
    ) {
        self.versions.last_refusal = Some((address, theirs, cx.now.instant));
        self.emit_no_common_protocol(cx, address, theirs);
    }

    /// Why this node is not ready, if its versions are the reason.
    pub(in crate::engine) fn version_refusal_reason(&self, cx: &Context) -> Option<NotReady> {
        let (address, theirs, at) = self.versions.last_refusal?;
        let ours = self.versions.own;
        let is_kept_out = !cx.has_joined_or_founded_cluster() && cx.now.instant.since(at) < VERSION_REFUSAL_TTL;
        is_kept_out.then_some(NotReady::NoCommonProtocol { address, theirs, ours })
    }

    /// Sends this side's first frame on a stream. Nodes of every version can read its front.
    pub(in crate::engine) fn send_first_frame(
        &self,
        cx: &mut Context,
        stream: StreamId,
        version: u8,
        control: StreamMessage,
    ) {
        let first = |control: &StreamMessage| {
            self.versions
                .encode_datagram_in_version(version, wire::encode_append(wire::begin_datagram(kind::MESSAGE), control))
        };
        cx.transmit_frames(stream, control.into_frames(first));
    }

    /// Reads the first frame of the other side; `None` if it is of a version that this node does not speak.
    pub(in crate::engine) fn decode_first_frame<'a>(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        outgoing: bool,
        bytes: &'a [u8],
    ) -> Result<(WirePreamble, Option<FrameBody<'a>>), Malformed> {
        let (front, body) = wire::verify_first_frame(bytes)?;
        if !self.can_read_version(front) {
            cx.stats.other_protocol += 1;
            // The port of an accepted stream does not identify the node.
            if outgoing {
                self.on_version_mismatch(cx, from, front);
            }
            return Ok((front, None));
        }
        if outgoing {
            self.versions.record(from, front.versions);
        }
        if front.kind == kind::MESSAGE {
            Ok((front, Some(FrameBody::Message(wire::decode(body)?))))
        } else {
            Err(Malformed)
        }
    }

    /// Answers an unreadable datagram with the versions of this node, unless the datagram is such an answer
    /// itself. Returns whether it is a beacon of a node that has a version in common with this one. Then the
    /// caller pings that node, and the ping names the versions, too.
    pub(in crate::engine) fn on_unsupported_version_datagram(
        &mut self,
        cx: &mut Context,
        members: &Members,
        from: SocketAddr,
        front: WirePreamble,
    ) -> bool {
        cx.stats.other_protocol += 1;
        self.on_version_mismatch(cx, from, front);
        if front.kind == wire::DATAGRAM_KIND_BEACON && self.versions.own.shared(front.versions).is_some() {
            return true;
        }
        if front.kind != wire::DATAGRAM_KIND_VERSIONS
            && self.versions.reply_throttle.try_report(cx.now.instant, from, VERSION_REPLY_INTERVAL)
        {
            // The answer is as long as the shortest possible datagram.
            let answer = self.versions.versions_only_datagram();
            self.transmit(cx, members, from, answer, false);
        }
        false
    }

    /// Answers a stream in an unreadable version with the versions of this node, and nothing else.
    pub(in crate::engine) fn send_versions_frame(&self, cx: &mut Context, stream: StreamId) {
        let bytes = self.versions.versions_only_datagram();
        cx.outputs.push_back(Output::Frame { stream, bytes });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{EngineParts, engine_parts, now_plus_millis};

    #[test]
    fn unknown_nodes_get_the_lowest_version_others_the_lowest_shared() {
        let address = |port| SocketAddr::from(([10, 0, 0, 1], port));
        let mut versions = PeerProtocolVersions::new(Versions { low: 2, high: 5 });
        versions.record(address(1), Versions { low: 1, high: 3 });
        versions.record(address(2), Versions { low: 4, high: 9 });
        versions.record(address(3), Versions { low: 6, high: 9 });
        assert_eq!([1, 2, 3, 4].map(|port| versions.version_for(address(port))), [2, 4, 2, 2]);
        (0..u16::MAX).for_each(|port| versions.record(address(port), Versions::OURS));
        assert_eq!(versions.by_address.len(), MAX_MEMBERS + MAX_NON_MEMBER_VERSION_ENTRIES);
    }

    /// Whether this is the answer to a node that cannot be read: only the versions of this node.
    fn is_versions_reply(bytes: &[u8]) -> bool {
        wire::verify_datagram(bytes)
            .is_ok_and(|(front, rest)| front.kind == wire::DATAGRAM_KIND_VERSIONS && rest.is_empty())
    }

    #[test]
    fn unreadable_datagrams_get_one_short_answer_per_minute() {
        let EngineParts { mut cx, members, mut transport, .. } = engine_parts();
        let (from, theirs) = (SocketAddr::from(([127, 0, 0, 1], 4_880)), Versions { low: 7, high: 9 });
        let asked = wire::finish_datagram_in_version(8, theirs, wire::begin_datagram(kind::MESSAGE));
        let (front, _) = wire::verify_datagram(&asked).unwrap();
        for (second, answers, events) in [(0, 1, 1), (1, 0, 0), (59, 0, 0), (60, 1, 0)] {
            cx.now = now_plus_millis(1_000 * second);
            transport.budget.begin_inbound_datagram(from, asked.len());
            transport.on_unsupported_version_datagram(&mut cx, &members, from, front);
            let throttle = cx.take_outputs();
            let answer = |output: &Output| match output {
                Output::Datagram { to, bytes } => *to == from && is_versions_reply(bytes) && bytes.len() <= asked.len(),
                _ => false,
            };
            let told = Event::NoCommonProtocol { address: from, theirs, ours: Versions::OURS };
            let told =
                throttle.iter().filter(|output| matches!(output, Output::Event(event) if *event == told)).count();
            let answered = throttle.iter().filter(|output| answer(output)).count();
            assert_eq!((answered, told, throttle.len()), (answers, events, answers + events), "after {second} s");
        }
        // An answer is not answered. Otherwise two nodes would answer each other endlessly.
        let answer = wire::finish_datagram_in_version(7, theirs, wire::begin_datagram(wire::DATAGRAM_KIND_VERSIONS));
        let other = ([127, 0, 0, 1], 4_881).into();
        transport.budget.begin_inbound_datagram(other, answer.len());
        transport.on_unsupported_version_datagram(&mut cx, &members, other, wire::verify_datagram(&answer).unwrap().0);
        assert!(!cx.take_outputs().iter().any(|output| matches!(output, Output::Datagram { .. })));
        assert_eq!(cx.stats.other_protocol, 5);
    }
}
