//! Membership changes that come from discovery, from other members and from joining nodes.

use std::net::SocketAddr;

use rand::RngExt;

use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::transport::address_validation::JoinerDissemination;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord, SwimState};

/// One in this many reports of a live member's address causes an announcement: discovery reports it often.
const REANNOUNCE_TO_MEMBER_ONE_IN_N: u32 = 4;

/// Discovery reports an address at which a member may listen. It counts also while other members live, or the two sides
/// of a netsplit may never meet again.
pub(in crate::engine) fn on_address_discovered(net: &mut NetContext<'_>, address: SocketAddr) {
    net.transport.known_addresses.insert(net.cx.now.instant, address);
    contact_address_from_discovery(net, address, REANNOUNCE_TO_MEMBER_ONE_IN_N, false);
    net.transport.note_named_by_strategy(net.cx.now.instant, address);
}

/// Contacts an address that discovery or a beacon (`calls`) named. If a live member listens there, at most one
/// in `seldom` invocations announces this node to it, at random.
fn contact_address_from_discovery(net: &mut NetContext<'_>, address: SocketAddr, seldom: u32, calls: bool) {
    // A process that was killed and restarted at once is still taken for its former self, so an announcement to a
    // live member is useful. In a large cluster, a few members are enough to send it.
    if address == net.members.swim.identity().address {
        return;
    }
    if !net.members.is_live_address(address) {
        // All members hear a beacon, and the joining node repeats it while it is alone. So in a large cluster, a few
        // answers are enough.
        let few_answer = calls && net.members.is_large_cluster();
        let answers = !few_answer
            || net.transport.is_discovered_address(address)
            || net.members.should_respond_by_sampling(net.cx);
        if answers && net.transport.rate_limiter.allow_contact_ping(net.cx.now.instant) {
            net.transport.contact_discovered_address(net.cx, net.members, address, calls);
        }
    } else if net.members.should_respond_by_sampling(net.cx) && net.cx.random.random_ratio(1, seldom) {
        net.members.swim.announce(net.cx.now.instant, address);
    }
}

/// A beacon names a replica at an address. If that replica is known there as alive, its
/// digests already say everything.
pub(in crate::engine) fn on_beacon(net: &mut NetContext<'_>, address: SocketAddr, replica: ReplicaId) {
    let held = net.members.swim.member(replica);
    if held.is_none_or(|(identity, liveness)| identity.address != address || liveness != SwimState::Alive) {
        contact_address_from_discovery(net, address, 1, true);
    }
}

/// News of a member that its watchers found dead, or of a joining node. One of the watchers sends it, or the contact
/// node. In a large cluster, members forward it if it is new to them, unless it `reaches_all` of them anyway.
pub(in crate::engine) fn on_member_joined_or_died_news(
    net: &mut NetContext<'_>,
    sender: ReplicaId,
    mut records: Vec<MemberRecord>,
    reaches_all: bool,
) {
    let before = net.members.swim.member_list_fingerprint();
    let unproved = net.transport.take_unvalidated_member_records(net.cx, net.members, &mut records);
    let spread = choose_joiner_dissemination(net.members, reaches_all);
    let records = net.members.swim.apply_pushed_records(
        net.cx.now.instant,
        sender,
        records,
        spread == JoinerDissemination::BySender,
    );
    // News of a death comes only from watchers that have proof of it.
    let is_dead = |record: &&MemberRecord| {
        record.state == SwimState::Down && net.members.swim.member_record(record.identity.replica) == Some(record)
    };
    let dead = records.iter().filter(is_dead).map(|record| record.identity.replica).collect();
    net.members.mark_dead(dead);
    if net.members.swim.member_list_fingerprint() != before && spread == JoinerDissemination::ByThisNode {
        net.broadcast(&DatagramMessage::MemberNews(records), Some(sender));
    }
    // Any sender can name a member as its source, so news in a datagram proves no address.
    for record in unproved {
        net.transport.validate_gossiped_member(net.cx, net.members, record, spread);
    }
}

/// A contact node says that these joining nodes have answered it from their addresses. That counts if the token is
/// known.
pub(in crate::engine) fn on_validated_joiners(
    net: &mut NetContext<'_>,
    contact_node: ReplicaId,
    mut records: Vec<MemberRecord>,
    token: u64,
) {
    if net.transport.admission_tokens.is_known(token) {
        let is_in_reach = |record: &mut MemberRecord| {
            record.state == SwimState::Alive
                && net.transport.can_contact_unverified_address(net.members, record.identity.address)
        };
        let trusted = records.extract_if(.., is_in_reach).collect();
        net.members.swim.apply_pushed_records(net.cx.now.instant, contact_node, trusted, true);
    } else {
        net.transport.request_admission_token(net.cx, net.members, contact_node);
    }
    if !records.is_empty() {
        on_member_joined_or_died_news(net, contact_node, records, true);
    }
}

/// How a joining node that is named in news becomes known to the other members.
fn choose_joiner_dissemination(members: &Members, reaches_all: bool) -> JoinerDissemination {
    if !reaches_all && !members.uses_direct_broadcast() {
        JoinerDissemination::ByThisNode
    } else if members.is_joiner_announced_by_contact_node() {
        JoinerDissemination::BySender
    } else {
        JoinerDissemination::Gossip
    }
}

/// Marks a joining node that this node admitted as alive. Returns its record, unless it is no longer alive. The
/// caller broadcasts the record, because gossip alone reaches the last members some rounds later.
///
/// A joining node can name any address in its hello. Until that address is validated, its record is not broadcast.
pub(in crate::engine) fn mark_joiner_alive(net: &mut NetContext<'_>, joiner: &Identity) -> Option<MemberRecord> {
    let heard = MemberRecord { identity: joiner.clone(), incarnation: 0, state: SwimState::Alive };
    let record = net.members.swim.member_record(joiner.replica).cloned().unwrap_or(heard);
    if record.state != SwimState::Alive || joiner.replica == net.cx.own_id {
        return None;
    }
    if !net.transport.is_address_validated(net.cx, net.members, record.identity.address) {
        net.transport.add_member_after_validation(net.cx, net.members, record, JoinerDissemination::ByThisNode);
        return None;
    }
    net.members.swim.apply_records(net.cx.now.instant, vec![record.clone()]);
    Some(record)
}

/// Adds a process to the member list after it has answered a ping at its address.
pub(in crate::engine) fn on_address_validated(
    net: &mut NetContext<'_>,
    record: MemberRecord,
    spread: JoinerDissemination,
) {
    // The pong is first-hand evidence, whichever member named the process.
    let joiner = record.identity.replica;
    let records = net.members.swim.apply_pushed_records(
        net.cx.now.instant,
        joiner,
        vec![record],
        spread == JoinerDissemination::BySender,
    );
    if spread == JoinerDissemination::ByThisNode {
        net.broadcast(&DatagramMessage::MemberNews(records), Some(joiner));
    }
}
