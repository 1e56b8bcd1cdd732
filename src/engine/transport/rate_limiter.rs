//! Limits how many datagrams of a sender are handled, and how many unknown addresses are contacted.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::protocol::message::kind;
use crate::id::ReplicaId;
use crate::time::{Instant, TokenBucket, TokenBucketRate};
use crate::wire::MAX_MEMBERS;

/// How many datagrams of rows a member may send per second, and in a burst. It sends at most 4,000 per second
/// with its own rows (`replication/push.rs`). Each takes about 10 µs, so 150,000 per second fill the socket,
/// and probes are lost.
const ROW_DATAGRAM_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 20_000, burst: 4_000 };

/// The rate for rows in a cluster of more than 256 members, where each forwards all rows to a few others.
const FORWARDED_ROW_DATAGRAM_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 200_000, burst: 50_000 };

/// The rate for probes and gossip of SWIM. With the shortest timers (preset `local`), one member gets from
/// another at most 25 rounds of gossip, 25 notices of a suspicion, 7 probes and 7 answers per second: 64, a
/// sixtieth of this.
const SWIM_DATAGRAM_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 4_000, burst: 4_000 };

/// The rate for digests. Each is answered, which takes about 10 µs. So a flood takes up to a fifth of one
/// processor, and a burst holds up probes for 5 ms. Without this limit, 92,000 digests per second take the
/// whole processor, and the node is suspected.
///
/// One member gets from another at most 40 per second: a question and an answer every 50 ms. While a caller waits or a
/// member leaves: 100. An application that awaits the replication of each write asks once per round trip: on one host,
/// up to 10,000 times.
const DIGEST_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 20_000, burst: 500 };

/// The rate for all other messages. In the largest cluster (4,096 members), one member gets from another at
/// most, per second:
///
/// - 1,750 messages for half a second from a member that leaves a cluster of 256: the roster in 33 parts, every 20 ms.
/// - 8,192 messages once, if all members start within a second: the successor on the ring gets the admission of each,
///   and its record.
const OTHER_MESSAGE_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 20_000, burst: 20_000 };

/// How many entries of the roster the datagrams of all members together may change. Each change makes the node examine
/// rows and roles again: 20,000 per second took the whole processor, and 1,024 at once could lose a probe.
const ROSTER_CHANGE_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 256, burst: 256 };

/// How many datagrams all non-members together may send. Those that have answered this node lately have a share of
/// their own, equally large. A thousand nodes that join at once get through within a second or two.
const NON_MEMBER_DATAGRAM_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 2_000, burst: 4_000 };

/// How many unknown addresses from discovery may be contacted. If discovery finds a thousand at once, the first of them
/// report the others. The limit is low because beacons can be forged.
const CONTACT_PING_RATE_LIMIT: TokenBucketRate = TokenBucketRate { per_second: 64, burst: 64 };

/// What a datagram of a member carries. Each has a limit of its own: if a flood of digests kept out the answers to
/// probes, its sender would be found Down.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::engine) enum TrafficClass {
    /// Probes and gossip of SWIM.
    Membership,
    /// Rows.
    Rows,
    /// Rows, where members pass them on.
    ForwardedRows,
    /// Digests.
    Digests,
    /// All other messages.
    Messages,
}

impl TrafficClass {
    const ALL: [Self; 5] = [Self::Membership, Self::Rows, Self::ForwardedRows, Self::Digests, Self::Messages];

    /// What a datagram carries. This decodes nothing, so that a flood costs little.
    pub(in crate::engine) fn classify(kind: u8, body: &[u8], members_forward: bool) -> Self {
        match kind {
            kind::SWIM => Self::Membership,
            kind::ROWS if members_forward => Self::ForwardedRows,
            kind::ROWS | kind::REPORTS => Self::Rows,
            // `Digest` is the first variant of `DatagramMessage`.
            kind::MESSAGE if body.first() == Some(&0) => Self::Digests,
            _ => Self::Messages,
        }
    }

    fn rate(self) -> TokenBucketRate {
        match self {
            Self::Membership => SWIM_DATAGRAM_RATE_LIMIT,
            Self::Rows => ROW_DATAGRAM_RATE_LIMIT,
            Self::ForwardedRows => FORWARDED_ROW_DATAGRAM_RATE_LIMIT,
            Self::Digests => DIGEST_RATE_LIMIT,
            Self::Messages => OTHER_MESSAGE_RATE_LIMIT,
        }
    }
}

/// Protects this node from floods, and other nodes from floods that an attacker could trigger here.
#[derive(Debug)]
pub(in crate::engine) struct RateLimiter {
    /// By sender, and whether the datagrams come from its known address. Otherwise a flood that only names a member
    /// would keep out what the member itself sends.
    members: BTreeMap<(ReplicaId, bool), [TokenBucket; TrafficClass::ALL.len()]>,
    /// Of non-members: those that have not answered this node lately, and those that have.
    non_members: [TokenBucket; 2],
    contact_pings: TokenBucket,
    roster_changes: TokenBucket,
    /// Probes of doctors: from other addresses, and from those of members.
    probes: [TokenBucket; 2],
}

impl RateLimiter {
    pub(in crate::engine) fn new(now: Instant) -> Self {
        let (non_members, contact_pings) = (
            [TokenBucket::new_full(now, NON_MEMBER_DATAGRAM_RATE_LIMIT); 2],
            TokenBucket::new_full(now, CONTACT_PING_RATE_LIMIT),
        );
        let roster_changes = TokenBucket::new_full(now, ROSTER_CHANGE_RATE_LIMIT);
        Self { members: BTreeMap::new(), non_members, contact_pings, roster_changes, probes: non_members }
    }

    /// Whether one more probe of a doctor is answered. Probes take no share of other traffic.
    pub(in crate::engine) fn allow_doctor_probe(&mut self, now: Instant, of_member: bool) -> bool {
        self.probes[usize::from(of_member)].try_take(now, NON_MEMBER_DATAGRAM_RATE_LIMIT, 1)
    }

    /// Whether a datagram of a non-member is to be handled. `has_answered`: a process at its address has answered this
    /// node lately. It is about to join, so a flood with forged sources must not keep it out.
    pub(in crate::engine) fn allow_non_member_datagram(&mut self, now: Instant, has_answered: bool) -> bool {
        self.non_members[usize::from(has_answered)].try_take(now, NON_MEMBER_DATAGRAM_RATE_LIMIT, 1)
    }

    /// Whether a datagram of a member is to be handled. `at_home`: it comes from the known address of that member.
    pub(in crate::engine) fn allow_member_datagram(
        &mut self,
        now: Instant,
        sender: ReplicaId,
        at_home: bool,
        traffic: TrafficClass,
    ) -> bool {
        let key = (sender, at_home);
        if self.members.len() >= MAX_MEMBERS && !self.members.contains_key(&key) {
            // Buckets that have filled up again can be dropped without effect.
            let is_in_use = |bucket: &TokenBucket| now.since(bucket.last_refill()) < Duration::from_secs(1);
            self.members.retain(|_, buckets| buckets.iter().any(is_in_use));
        }
        let full = || TrafficClass::ALL.map(|each| TokenBucket::new_full(now, each.rate()));
        self.members.entry(key).or_insert_with(full)[traffic as usize].try_take(now, traffic.rate(), 1)
    }

    /// Whether a datagram may change this many entries of the roster now.
    pub(in crate::engine) fn allow_roster_change(&mut self, now: Instant, entries: usize) -> bool {
        (0..entries).all(|_| self.roster_changes.try_take(now, ROSTER_CHANGE_RATE_LIMIT, 1))
    }

    /// Whether one more unknown address may be contacted now.
    pub(in crate::engine) fn allow_contact_ping(&mut self, now: Instant) -> bool {
        self.contact_pings.try_take(now, CONTACT_PING_RATE_LIMIT, 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_leads_to_a_limited_number_of_contacts_at_once() {
        let mut rate_limiter = RateLimiter::new(Instant::ZERO);
        assert_eq!(
            (0..1_000).filter(|_| rate_limiter.allow_contact_ping(Instant::ZERO)).count() as u64,
            CONTACT_PING_RATE_LIMIT.burst
        );
        let later = Instant::ZERO + Duration::from_millis(500);
        assert_eq!(
            (0..1_000).filter(|_| rate_limiter.allow_contact_ping(later)).count() as u64,
            CONTACT_PING_RATE_LIMIT.per_second / 2
        );
    }

    #[test]
    fn a_member_may_send_exactly_as_many_at_once_as_is_stated() {
        let mut rate_limiter = RateLimiter::new(Instant::ZERO);
        for traffic in TrafficClass::ALL {
            let mut send = || rate_limiter.allow_member_datagram(Instant::ZERO, ReplicaId(3), true, traffic);
            let most = traffic.rate().burst;
            let taken = (0..most - 1).filter(|_| send()).count() as u64;
            assert_eq!((taken, send(), send()), (most - 1, true, false), "{traffic:?}");
        }
    }

    #[test]
    fn a_flood_of_messages_is_cut_and_keeps_nothing_else_out() {
        let (gary, start) = (ReplicaId(3), Instant::ZERO);
        let mut rate_limiter = RateLimiter::new(start);
        let taken = (0..920_000_u32).filter(|number| {
            let now = start + Duration::from_secs(10) * *number / 920_000;
            rate_limiter.allow_member_datagram(now, gary, true, TrafficClass::Messages)
        });
        let most = OTHER_MESSAGE_RATE_LIMIT.burst + 10 * OTHER_MESSAGE_RATE_LIMIT.per_second;
        let taken = taken.count() as u64;
        assert!((most * 9 / 10..=most).contains(&taken), "{taken}");
        let end = start + Duration::from_secs(10);
        assert!(
            rate_limiter.allow_member_datagram(end, gary, true, TrafficClass::Membership),
            "its answers to probes get through"
        );
        assert!(
            rate_limiter.allow_member_datagram(end, gary, false, TrafficClass::Messages),
            "the flood came from another address"
        );
        assert!(rate_limiter.allow_member_datagram(end, ReplicaId(4), true, TrafficClass::Messages), "another member");
    }

    #[test]
    fn non_members_share_one_limit_and_those_that_answered_another() {
        let mut rate_limiter = RateLimiter::new(Instant::ZERO);
        for has_answered in [false, true] {
            let flood =
                (0..10_000_u32).filter(|_| rate_limiter.allow_non_member_datagram(Instant::ZERO, has_answered)).count();
            assert_eq!(flood as u64, NON_MEMBER_DATAGRAM_RATE_LIMIT.burst);
        }
        assert!(rate_limiter.allow_member_datagram(Instant::ZERO, ReplicaId(3), true, TrafficClass::Messages));
        let later = Instant::ZERO + Duration::from_secs(1);
        assert!(rate_limiter.allow_non_member_datagram(later, false));
    }
}
