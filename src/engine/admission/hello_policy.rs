//! Decides which streams are accepted, and which nodes are admitted to the cluster.

use crate::crdt::DepartureProof;
use crate::engine::admission::name_succession::{NameAvailability, NameHolderLiveness, name_availability};
use crate::engine::context::Context;
use crate::engine::members::{FormerNameHolder, Members};
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{Hello, HelloRefusal, StreamPurpose};
use crate::engine::transport::stream_table::MAX_SERVED_REPAIR_SESSIONS;
use crate::membership::Identity;
use crate::wire::MAX_MEMBERS;

/// Why this node refuses the sender of `hello`. `None` if it accepts the hello, and also if the answer depends
/// on a check of the replica that holds the sender's name.
pub(in crate::engine) fn refusal_for_hello(
    net: &NetContext<'_>,
    hello: &Hello,
    name: &NameAvailability,
) -> Option<HelloRefusal> {
    let admits = matches!(hello.purpose, StreamPurpose::Join | StreamPurpose::Repair);
    if hello.cluster != net.cx.config.cluster {
        return Some(HelloRefusal::Cluster(net.cx.config.cluster.clone()));
    }
    if let Some(refusal) = net.transport.version_refusal_for(net.members, hello.common_versions).filter(|_| admits) {
        return Some(refusal);
    }
    if admits && !net.cx.has_joined_or_founded_cluster() && !net.cx.is_leaving() {
        return Some(HelloRefusal::NotFormed);
    }
    if let NameAvailability::Taken(name_holder) = name {
        return Some(HelloRefusal::NameTaken(name_holder.clone()));
    }
    let is_known = net.members.roster.is_admitted(hello.identity.replica);
    // A joining node that replaces a former replica of its node needs no free slot in the roster.
    let has_place = is_known || net.members.roster.replica_holding_node_name(&hello.identity.node).is_some();
    if hello.purpose == StreamPurpose::Join && !has_place && net.members.roster.member_count() >= MAX_MEMBERS {
        return Some(HelloRefusal::Full);
    }
    let is_busy = match hello.purpose {
        StreamPurpose::Join => {
            !net.members.can_contact_node(net.cx, &hello.identity) || *name == NameAvailability::HolderLeaving
        }
        StreamPurpose::LivenessProbe => net.cx.is_leaving(),
        StreamPurpose::Push | StreamPurpose::Messaging => !(net.cx.has_joined_or_founded_cluster() && is_known),
        StreamPurpose::Repair | StreamPurpose::Watch => false,
    };
    let is_full = || {
        !net.cx.has_joined_or_founded_cluster()
            || net.cx.has_announced_own_departure()
            || net.streams.served_session_count() >= MAX_SERVED_REPAIR_SESSIONS
    };
    (is_busy || admits && is_full()).then_some(HelloRefusal::Busy)
}

/// Whether a joining node that answered its welcome may still be admitted. Returns the proof that
/// the former holder of its name is gone.
pub(in crate::engine) fn check_joiner_still_admissible(
    cx: &Context,
    members: &Members,
    joiner: &Identity,
    proved: Option<FormerNameHolder>,
) -> Option<DepartureProof> {
    let looked = proved.map(|(run, proof)| (run, NameHolderLiveness::Gone(proof)));
    let NameAvailability::Free(proved) = name_availability(cx, members, joiner, looked) else { return None };
    members.can_contact_node(cx, joiner).then(|| proved.map_or(DepartureProof::Left, |(_, proof)| proof))
}
