//! Keeps processes out of the member list until they have answered from their addresses.
//!
//! ```text
//!   datagram of SWIM ─┬─ its sender has not answered ──────────▶ ping ─▶ answer ─▶ handled as if it arrived now
//!                     ├─ it names a process that has not ──────▶ ping ─▶ answer ─▶ in the member list
//!                     └─ the rest ─────────────────────────────────────────────────▶ handled
//! ```
//!
//! A member that is listed is probed, and gossiped to all others. So without this, one datagram with a forged source,
//! or with a list of addresses, would make all members send there.
//!
//! The list of a member that arrives on a stream with its host is taken over as it is. The operating system has checked
//! the addresses of both ends, and this node may have no path of its own to a member that others reach.
//!
//! A joining node gets such a list from its contact node. So it postpones the pings for a long list in a datagram. It
//! sends them if the first member that it asks does not welcome it at once, or as soon as it might found a cluster.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use ipnet::IpNet;

use super::address_validation::{ActionsAfterAddressValidation, JoinerDissemination};
use super::amplification_budget::AmplificationBudget;
use crate::engine::cluster_size::LARGE_CLUSTER_THRESHOLD;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::transport::Transport;
use crate::membership::{Identity, MemberRecord, SwimDatagram, SwimState};
use crate::wire::Malformed;

/// Maximum number of lists whose pings are postponed. A few members answer a beacon. The members of further lists are
/// pinged at once.
const MAX_POSTPONED_LISTS: usize = 8;

/// Processes that a datagram has named, and the bytes that it may still cause.
#[derive(Debug)]
pub(in crate::engine) struct PostponedList {
    records: Vec<MemberRecord>,
    budget: AmplificationBudget,
}

/// The subnets of the cluster. Without any, all addresses count as inside.
#[derive(Debug, Default)]
pub(in crate::engine) struct Subnets(pub(in crate::engine) Vec<IpNet>);

impl Subnets {
    fn contains(&self, ip: IpAddr) -> bool {
        self.0.is_empty() || self.0.iter().any(|net| net.contains(&ip))
    }

    /// Whether an address lies outside, although all live members are inside. They are if all nodes find each other by
    /// broadcast. If peers or a strategy connect several subnets, some member outside has already answered this node.
    fn excludes(&self, members: &Members, address: SocketAddr) -> bool {
        let is_inside = |(identity, liveness): (&Identity, SwimState)| {
            liveness == SwimState::Down || self.contains(identity.address.ip())
        };
        !self.contains(address.ip()) && members.swim.members().all(is_inside)
    }
}

/// Whether one process can receive at an address. A ping to a group would cause an answer of each host in it.
fn is_unicast(address: SocketAddr) -> bool {
    let is_group = address.ip().is_multicast() || matches!(address.ip(), IpAddr::V4(v4) if v4.is_broadcast());
    address.port() > 0 && !address.ip().is_unspecified() && !is_group
}

impl Transport {
    /// Whether a datagram may go to an address that only an unknown sender has named.
    pub(in crate::engine) fn can_contact_unverified_address(&self, members: &Members, address: SocketAddr) -> bool {
        let is_broadcast = |net: &IpNet| net.prefix_len() < 31 && net.broadcast() == address.ip();
        is_unicast(address) && !self.subnets.0.iter().any(is_broadcast) && !self.subnets.excludes(members, address)
    }

    /// Handles a datagram of SWIM.
    pub(in crate::engine) fn on_swim_datagram(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        bytes: &[u8],
    ) -> Result<(), Malformed> {
        let own = members.swim.identity().address;
        let mut datagram = SwimDatagram::decode(bytes)?;
        let source = datagram.source();
        if source.address != own
            && !cx.has_left_or_been_replaced()
            && !self.is_address_validated(cx, members, source.address)
        {
            if is_unicast(source.address) {
                let hears = Some((source.replica, Bytes::copy_from_slice(bytes)));
                self.defer_until_address_validated(
                    cx,
                    members,
                    source.address,
                    ActionsAfterAddressValidation {
                        deferred_datagram: hears,
                        ..ActionsAfterAddressValidation::default()
                    },
                );
            } else {
                cx.stats.answers_withheld += 1;
            }
            return Ok(());
        }
        let unproved = members
            .swim
            .take_unverified_records(&mut datagram, |address| self.is_address_validated(cx, members, address));
        let heard = members.swim.on_decoded_datagram(cx.now.instant, datagram).map_err(|_| Malformed);
        match &mut self.postponed_lists {
            Some(lists) if unproved.len() >= LARGE_CLUSTER_THRESHOLD && lists.len() < MAX_POSTPONED_LISTS => {
                lists.push(PostponedList { records: unproved, budget: self.budget.take_rest() });
            }
            _ => self.validate_records_of_swim(cx, members, unproved),
        }
        heard
    }

    /// Sends the postponed pings, and postpones no more. Returns whether there were any.
    pub(in crate::engine) fn send_postponed_pings(&mut self, cx: &mut Context, members: &Members) -> bool {
        let mut has_any = false;
        for PostponedList { mut records, budget } in self.postponed_lists.take().unwrap_or_default() {
            let unproved = self.take_unvalidated_member_records(cx, members, &mut records);
            has_any |= !unproved.is_empty();
            let present_budget = std::mem::replace(&mut self.budget, budget);
            self.validate_records_of_swim(cx, members, unproved);
            self.budget = present_budget;
        }
        has_any
    }

    fn validate_records_of_swim(&mut self, cx: &mut Context, members: &Members, records: Vec<MemberRecord>) {
        for record in records {
            let has_contact_node = members.is_joiner_announced_by_contact_node()
                && members.swim.member_at_address(record.identity.address).is_none();
            let spread = if has_contact_node { JoinerDissemination::BySender } else { JoinerDissemination::Gossip };
            self.validate_gossiped_member(cx, members, record, spread);
        }
    }

    /// Takes the records of processes that have not answered from their addresses out of a list.
    pub(in crate::engine) fn take_unvalidated_member_records(
        &self,
        cx: &Context,
        members: &Members,
        records: &mut Vec<MemberRecord>,
    ) -> Vec<MemberRecord> {
        let is_proved = |address| self.is_address_validated(cx, members, address);
        let is_unproved =
            |record: &mut MemberRecord| members.swim.has_unverified_address(&record.identity, record.state, is_proved);
        records.extract_if(.., is_unproved).collect()
    }

    /// Pings a process that a datagram names, and lists it after its answer.
    pub(in crate::engine) fn validate_gossiped_member(
        &mut self,
        cx: &mut Context,
        members: &Members,
        record: MemberRecord,
        spread: JoinerDissemination,
    ) {
        if self.subnets.excludes(members, record.identity.address) {
            cx.stats.answers_withheld += 1;
        } else {
            self.add_member_after_validation(cx, members, record, spread);
        }
    }

    /// Pings a joining node that is about to be welcomed. The pong usually arrives before its request for rows, so that
    /// one datagram can tell each member of both its admission and its address.
    pub(in crate::engine) fn validate_joiner_address(&mut self, cx: &mut Context, members: &Members, at: SocketAddr) {
        if members.is_large_cluster() && is_unicast(at) && !self.is_address_validated(cx, members, at) {
            self.defer_until_address_validated(cx, members, at, ActionsAfterAddressValidation::default());
        }
    }

    /// Pings a process, in whatever subnet, and lists it after its pong. For addresses that were named on a stream.
    pub(in crate::engine) fn add_member_after_validation(
        &mut self,
        cx: &mut Context,
        members: &Members,
        record: MemberRecord,
        spread: JoinerDissemination,
    ) {
        let address = record.identity.address;
        if record.state == SwimState::Down || cx.has_left_or_been_replaced() {
            return;
        }
        if !is_unicast(address) {
            cx.stats.answers_withheld += 1;
            return;
        }
        // The process answers, so a suspicion that others may have is over.
        let record = MemberRecord { state: SwimState::Alive, ..record };
        self.defer_until_address_validated(
            cx,
            members,
            address,
            ActionsAfterAddressValidation {
                member_to_add: Some((record, spread)),
                ..ActionsAfterAddressValidation::default()
            },
        );
    }
}
