//! What a witness waits for because of its own disk.

use std::net::SocketAddr;
use std::time::Duration;

use super::knowledge::first_pause;
use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::net_context::NetContext;
use crate::engine::placement::View;
use crate::engine::timers::EngineTimer;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// For how long after a start of all nodes a takeover waits for stored addresses. They include those of former members,
/// so a longer wait would often be in vain.
const MAX_ADDRESS_WAIT: Duration = Duration::from_secs(10);

/// For how long a joining node waits for a commit of this node's disk. After that it saves anyway, and `DiskListLags`
/// is emitted.
const MAX_LISTING_WAIT: Duration = Duration::from_secs(1);

/// For how long after its start a node holds up takeovers until it can share the context of its disk.
const MAX_PAST_CONTEXT_WAIT: Duration = Duration::from_secs(3);

/// The wait until the context has the writes that only the disk knew. A takeover fetches the context, and without these
/// writes it would take a removed row from an older disk for a new one.
#[derive(Debug, Default)]
pub(super) struct PastContextWait {
    until: Instant,
}

impl PastContextWait {
    pub(super) fn new(cx: &Context) -> Self {
        Self { until: cx.now.instant + MAX_PAST_CONTEXT_WAIT }
    }

    /// Returns whether the wait goes on.
    pub(super) fn poll(&self, cx: &mut Context) -> bool {
        let now = cx.now.instant;
        if now >= self.until || is_broken(Rule::TakeoverBeforePastContext) {
            return false;
        }
        cx.store.join_past_context();
        let is_waiting = cx.store.has_past_of_former_member();
        if is_waiting {
            cx.timers.set_if_earlier(EngineTimer::Witnesses, now + first_pause(cx));
        }
        is_waiting
    }
}

/// The members that a disk without a complete list names by their addresses.
#[derive(Debug, Default)]
pub(super) struct AwaitedAddresses {
    addresses: Vec<SocketAddr>,
    until: Instant,
}

impl AwaitedAddresses {
    pub(super) fn new(cx: &Context, addresses: Vec<SocketAddr>) -> Self {
        let bound = MAX_ADDRESS_WAIT.min(cx.config.founding.wait_for_disks);
        Self { addresses, until: cx.now.instant + bound.saturating_sub(cx.store.age_of_cluster(cx.now)) }
    }

    /// Returns whether the wait goes on.
    pub(super) fn poll(&mut self, net: &NetContext<'_>, view: &View) -> bool {
        let is_awaited = |address: &SocketAddr| {
            net.cx.now.instant < self.until
                && !view.members().any(|member| net.members.address_of(member) == Some(*address))
        };
        self.addresses.retain(is_awaited);
        !self.addresses.is_empty()
    }
}

/// The wait until the disk of this node has the joining nodes of the list.
#[derive(Debug, Default)]
pub(super) struct ListingWait {
    /// The number of commits before the one that is awaited.
    commits: Option<u64>,
    /// `None` once that commit is given up.
    until: Option<Instant>,
}

impl ListingWait {
    /// Returns whether the wait goes on.
    pub(super) fn poll(&mut self, cx: &mut Context) -> bool {
        let now = cx.now.instant;
        let commits = cx.store.commits_if_joiner_is_unstored().filter(|_| !is_broken(Rule::NewcomerSavesUnlisted));
        if commits != self.commits {
            self.commits = commits;
            self.until = commits.map(|_| now + MAX_LISTING_WAIT);
        }
        if self.until.take_if(|until| *until <= now).is_some() {
            cx.emit_event(Event::DiskListLags { waited: MAX_LISTING_WAIT });
        }
        if let Some(until) = self.until {
            cx.timers.set_if_earlier(EngineTimer::Witnesses, until);
        }
        self.until.is_some()
    }
}
