//! Announces this node to Down members, which heals partitions, and to the addresses of processes that have exited.
//!
//! `foca` announces only while it is connected. A node that lost all its peers, or two nodes that hold each other as
//! Down, would never meet again. An announcement is accepted by address. A receiver that holds the sender as Down
//! answers so, and both come back under a renewed identity.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rand::RngExt;

use super::Swim;
use crate::id::ReplicaId;
use crate::membership::{Identity, SwimState};
use crate::time::{Instant, exponential_backoff};

/// In the long run, all addresses of exited processes together get one announcement in this many periods.
const PERIODS_PER_ANNOUNCEMENT_TO_EXITED: u32 = 30;

/// What the caller knows of a process that is Down.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DownProcess {
    /// It may never have existed, so it gets no announcement. Otherwise one datagram with a forged source would make
    /// this node send to that source for as long as Down members are remembered.
    Unverified,
    /// It may be running on the other side of a partition.
    Unreachable,
    /// It has left, or was replaced. Only a new process at its address can answer.
    Exited,
}

/// For each exited process at an address: how many announcements it got, and when the next one is due.
pub(super) type ExitedProcessBackoffs = BTreeMap<(SocketAddr, ReplicaId), (usize, Instant)>;

impl Swim {
    /// Announces this node to one random unreachable member, and to at most one address of an exited process.
    pub(super) fn announce_to_down_members(&mut self, classify: impl Fn(ReplicaId) -> DownProcess) {
        let mut unreachable = Vec::new();
        let mut exited = Vec::new();
        for record in self.members.iter().filter(|record| record.state == SwimState::Down) {
            match classify(record.identity.replica) {
                DownProcess::Unverified => {}
                DownProcess::Unreachable => unreachable.push(&record.identity),
                DownProcess::Exited => exited.push(&record.identity),
            }
        }
        let random =
            (!unreachable.is_empty()).then(|| unreachable[self.rng.random_range(0..unreachable.len())].clone());

        let now = self.runtime.now;
        let period = self.runtime.timing.announce_down;
        let key = |identity: &Identity| (identity.address, identity.replica);
        let backoff = |identity: &Identity| self.exited_backoffs.get(&key(identity)).copied().unwrap_or((0, now));
        // The process that exited last goes first: it is the most likely to be restarted.
        let due = exited.iter().copied().filter(|identity| backoff(identity).1 <= now);
        let due = due.min_by_key(|identity| backoff(identity).0).map(|it| (it.clone(), backoff(it).0 + 1));
        self.exited_backoffs = exited.iter().map(|identity| (key(identity), backoff(identity))).collect();
        if let Some((identity, count)) = due {
            let addresses = u32::try_from(exited.len()).unwrap_or(u32::MAX);
            let longest = period.saturating_mul(PERIODS_PER_ANNOUNCEMENT_TO_EXITED).saturating_mul(addresses);
            self.exited_backoffs.insert(key(&identity), (count, now + exponential_backoff(period, longest, count)));
            self.announce_to(identity);
        }
        if let Some(identity) = random {
            self.announce_to(identity);
        }
    }
}
