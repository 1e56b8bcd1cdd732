//! A joining node inherits how far the long timers of a member have run. Otherwise none of them would end in a cluster
//! whose processes are all replaced sooner.
//!
//! The ages are durations, and travel in a datagram: clocks jump, and rows return from islands.

use std::cmp::Reverse;
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{SystemTables, Voters};
use crate::engine::protocol::message::{DatagramMessage, InheritedTimers, MAX_AGES_PER_DATAGRAM};
use crate::engine::replication::Replication;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::GRACE;
use crate::time::Stopwatch;

/// So many queries go to one member, before the next one is asked.
const QUERIES_PER_MEMBER: usize = 4;

#[derive(Debug, Default)]
pub(super) struct InheritedTimersQuery {
    sent: usize,
    is_answered: bool,
}

impl Replication {
    /// Asks the oldest member, until one has answered. Call this once a second.
    pub(in crate::engine) fn request_inherited_timers(&mut self, net: &mut NetContext<'_>, system: &SystemTables) {
        if self.inherited_timers_query.is_answered {
            return;
        }
        let mut peers: Vec<_> = net.members.live_roster_peers().iter().copied().collect();
        peers.retain(|peer| system.has_features_row(*peer));
        if peers.is_empty() {
            return;
        }
        peers.sort_by_key(|peer| net.members.roster.get(*peer).map(|entry| entry.name_right.admitted));
        net.send_to_member(
            peers[self.inherited_timers_query.sent / QUERIES_PER_MEMBER % peers.len()],
            &DatagramMessage::InheritedTimersQuery,
        );
        self.inherited_timers_query.sent += 1;
    }

    pub(in crate::engine) fn on_inherited_timers_query(
        &self,
        net: &mut NetContext<'_>,
        voters: &Voters,
        sender: ReplicaId,
    ) {
        let now = net.cx.now.instant;
        let silent = net.members.silent_since.keys().map(|member| (*member, net.members.silence_of(*member, now)));
        let silent = oldest(silent.collect(), MAX_AGES_PER_DATAGRAM);
        let inherited_timers = InheritedTimers {
            evicted: oldest(self.roster_pruner.eviction_ages(now), MAX_AGES_PER_DATAGRAM - silent.len()),
            silent,
            majority: voters.majority_age(now),
            retained_tombstones: net.cx.store.retained_tombstones_span(net.cx.now),
        };
        net.send_to_member(sender, &DatagramMessage::InheritedTimers(Box::new(inherited_timers)));
    }

    pub(in crate::engine) fn on_inherited_timers(
        &mut self,
        cx: &Context,
        members: &mut Members,
        voters: &mut Voters,
        inherited_timers: &InheritedTimers,
    ) {
        if self.inherited_timers_query.sent == 0
            || std::mem::replace(&mut self.inherited_timers_query.is_answered, true)
        {
            return;
        }
        if let Some(span) = inherited_timers.retained_tombstones {
            cx.store.note_removals_for(cx.now, span.min(GRACE));
        }
        if is_broken(Rule::AgesBeginAnew) {
            return;
        }
        let now = cx.now.instant;
        for (member, age) in &inherited_timers.silent {
            if members.swim.last_heard_from(*member).is_none() {
                members.inherit_silence(*member, Stopwatch::resume(now, *age));
            }
        }
        for (replica, age) in &inherited_timers.evicted {
            self.roster_pruner.inherit_eviction_age(*replica, Stopwatch::resume(now, *age));
        }
        if let Some(age) = inherited_timers.majority {
            voters.inherit_majority_age(now, age);
        }
    }
}

/// The others are passed on by a later generation, with less than their true age.
fn oldest(mut inherited_timers: Vec<(ReplicaId, Duration)>, count: usize) -> Vec<(ReplicaId, Duration)> {
    inherited_timers.sort_by_key(|(_, age)| Reverse(*age));
    inherited_timers.truncate(count);
    inherited_timers
}
