//! Decides when a repair session is due, and with which peer.
//!
//! A mismatch between two digests is normal while rows are in flight. It is a reason for a session if it stays the same
//! over two digests, or if it lasts although other things keep changing.
//!
//! A node that lost a row differs from every other member, and both sides of each comparison see this. One session of
//! that node repairs it. So sessions start one after the other, and the side that knows more waits for the other.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::id::ReplicaId;
use crate::store::Digest;
use crate::time::Instant;

/// How many sessions a node pulls at once, with at most one per peer.
const MAX_CONCURRENT_REPAIR_PULLS: usize = 4;

/// A mismatch that lasts this long is a reason for a session even if the digests change all the time. Otherwise, under
/// a steady stream of writes by one author, a lost row of another would never be noticed. But then every peer differs,
/// only by rows that are in flight, and any peer has nearly all rows. So one such session per
/// [`CHANGING_MISMATCH_REPAIR_INTERVAL`] is enough.
const FORCE_REPAIR_AFTER_MISMATCH_AGE: Duration = Duration::from_secs(1);

/// The pause between sessions over mismatches that keep changing, with any peer. A row that is lost under a steady
/// stream of writes is missing for about this long.
const CHANGING_MISMATCH_REPAIR_INTERVAL: Duration = Duration::from_millis(250);

/// How many sessions in a row may start over a mismatch that stays the same; then one per
/// [`FORCE_REPAIR_AFTER_MISMATCH_AGE`].
const MAX_IMMEDIATE_REPAIR_ATTEMPTS: u32 = 3;

/// A mismatch starts anew if the two sides were not compared for this many times [`RepairScheduler::min_mismatch_age`].
/// At the busy pace of digests, they are compared again after twice that age.
const DIGEST_MISMATCH_EXPIRY_FACTOR: u32 = 5;

/// A side that knows more writes than the other waits this many times longer.
const REPAIR_DELAY_FACTOR_WHEN_AHEAD: u32 = 4;

/// The state that two nodes compare.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateDigests {
    /// The digest of contexts and tables.
    pub digest: Digest,
    /// The fingerprint of the roster.
    pub roster: u64,
}

/// What kind of session is due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RepairKind {
    /// Rosters differ: exchange them, then pull by contexts.
    Rosters,
    /// Contexts differ: pull the rows that the other side knows.
    Rows,
    /// Contexts are equal and tables are not: compare the tables bucket by bucket, ignoring contexts.
    Buckets,
}

#[derive(Debug)]
struct DigestMismatch {
    kind: RepairKind,
    own: StateDigests,
    times_seen: u32,
    since: Instant,
    /// Since when nothing changed on this side.
    unchanged_since: Instant,
    /// When the two sides were last compared.
    last_compared: Instant,
    /// Whether a session is due although the mismatch kept changing.
    is_changing: bool,
}

impl DigestMismatch {
    fn new(now: Instant, due: RepairKind, own: StateDigests) -> Self {
        Self { kind: due, own, times_seen: 0, since: now, unchanged_since: now, last_compared: now, is_changing: false }
    }
}

/// Decides which sessions to start.
#[derive(Debug, Default)]
pub struct RepairScheduler {
    /// A mismatch counts as lasting if two comparisons show it that are at least this far apart.
    min_mismatch_age: Duration,
    mismatches: BTreeMap<ReplicaId, DigestMismatch>,
    gaps_since: BTreeMap<ReplicaId, Instant>,
    pulling: BTreeMap<ReplicaId, Instant>,
    /// The peers from which nothing is pulled, each with the peer whose session has to end first.
    postponed: BTreeMap<ReplicaId, ReplicaId>,
    last_island_session: BTreeMap<ReplicaId, Instant>,
    /// When the last session over a mismatch that kept changing was started.
    last_changing_repair: Option<Instant>,
    attempts: BTreeMap<ReplicaId, RepairAttempts>,
}

/// A mismatch that stayed the same although sessions were started over it.
#[derive(Debug)]
struct RepairAttempts {
    kind: RepairKind,
    sides: [StateDigests; 2],
    count: u32,
    last: Instant,
}

impl RepairScheduler {
    /// Creates a scheduler. `apart` must be longer than a row is in flight, and shorter than the pause
    /// between digests after a change. Too short: when two digests cross, rows in flight are taken for lost.
    /// Too long: lost rows arrive late.
    pub fn new(apart: Duration) -> Self {
        Self { min_mismatch_age: apart, ..Self::default() }
    }

    /// Changes the age from which a mismatch counts as lasting.
    pub fn set_min_mismatch_age(&mut self, apart: Duration) {
        self.min_mismatch_age = apart;
    }

    /// Takes both sides of a comparison with `peer`, and whether this side knows more writes. Returns the session that
    /// is due with that peer now.
    pub fn compare_digests(
        &mut self,
        now: Instant,
        peer: ReplicaId,
        [own, theirs]: [StateDigests; 2],
        knows_more: bool,
    ) -> Option<RepairKind> {
        let due = if own == theirs {
            self.mismatches.remove(&peer);
            self.attempts.remove(&peer);
            return None;
        } else if own.roster != theirs.roster {
            RepairKind::Rosters
        } else if own.digest.context != theirs.digest.context || own.digest.departed != theirs.digest.departed {
            RepairKind::Rows
        } else {
            RepairKind::Buckets
        };
        let difference = self.mismatches.entry(peer).or_insert_with(|| DigestMismatch::new(now, due, own));
        // An old mismatch may be repaired by now, and the present one may be rows in flight.
        if difference.kind != due
            || now.since(difference.last_compared) > self.min_mismatch_age * DIGEST_MISMATCH_EXPIRY_FACTOR
        {
            *difference = DigestMismatch::new(now, due, own);
        }
        if difference.own != own {
            difference.own = own;
            difference.times_seen = 0;
            difference.unchanged_since = now;
        }
        difference.times_seen += 1;
        difference.last_compared = now;
        let waits = if knows_more && due == RepairKind::Rows {
            self.min_mismatch_age * REPAIR_DELAY_FACTOR_WHEN_AHEAD
        } else {
            self.min_mismatch_age
        };
        let stands = difference.times_seen >= 2 && now.since(difference.unchanged_since) >= waits;
        let rested = self.last_changing_repair.is_none_or(|last| now.since(last) >= CHANGING_MISMATCH_REPAIR_INTERVAL);
        let persists = now.since(difference.since) >= FORCE_REPAIR_AFTER_MISMATCH_AGE && rested;
        let ripe = (stands || persists)
            && self.can_pull_from(peer)
            && (due == RepairKind::Rosters || self.can_start_concurrent_pull(now))
            && self.try_record_attempt(now, peer, due, [own, theirs]);
        if let Some(difference) = self.mismatches.get_mut(&peer) {
            difference.is_changing = ripe && !stands;
        }
        if !ripe {
            return None;
        }
        let has_equal_contexts = own.digest.context == theirs.digest.context;
        if due == RepairKind::Rows && has_equal_contexts && self.is_turn_of_buckets(peer) {
            return Some(RepairKind::Buckets);
        }
        Some(due)
    }

    /// Whether sessions by contexts have changed nothing. Then every second one compares buckets: this node may know
    /// the dot of a departed author's row, and lack the row. No session by contexts brings that.
    fn is_turn_of_buckets(&self, peer: ReplicaId) -> bool {
        let count = self.attempts.get(&peer).map_or(0, |tried| tried.count);
        count > MAX_IMMEDIATE_REPAIR_ATTEMPTS && count.is_multiple_of(2)
    }

    /// Whether a session may start beside those in progress. These get time to bring the missing rows first, because
    /// the next session would most likely bring the same rows again.
    fn can_start_concurrent_pull(&self, now: Instant) -> bool {
        self.pulling.values().all(|since| now.since(*since) >= self.min_mismatch_age * 2)
    }

    /// Whether one more session may start over this mismatch. If a few sessions did not repair it (because a row is
    /// refused here, for example), the next will not either. Without a pause, the two sides would repeat the session
    /// endlessly.
    fn try_record_attempt(&mut self, now: Instant, peer: ReplicaId, due: RepairKind, sides: [StateDigests; 2]) -> bool {
        let times = match self.attempts.get(&peer).filter(|tried| tried.kind == due && tried.sides == sides) {
            Some(tried)
                if tried.count >= MAX_IMMEDIATE_REPAIR_ATTEMPTS
                    && now.since(tried.last) < FORCE_REPAIR_AFTER_MISMATCH_AGE =>
            {
                return false;
            }
            Some(tried) => tried.count.saturating_add(1),
            None => 1,
        };
        self.attempts.insert(peer, RepairAttempts { kind: due, sides, count: times, last: now });
        true
    }

    /// Takes the authors with gaps in the context, in order; returns those whose gap is older than `timeout`.
    pub fn authors_with_overdue_gaps(
        &mut self,
        now: Instant,
        authors: &[ReplicaId],
        timeout: Duration,
    ) -> Vec<ReplicaId> {
        self.gaps_since.retain(|author, _| authors.binary_search(author).is_ok());
        let mut old = Vec::new();
        for author in authors {
            let since = *self.gaps_since.entry(*author).or_insert(now);
            if now.since(since) >= timeout {
                old.push(*author);
            }
        }
        old
    }

    /// Since when an author has had a gap without interruption.
    pub fn gap_since(&self, author: ReplicaId) -> Option<Instant> {
        self.gaps_since.get(&author).copied()
    }

    /// When the oldest gap becomes older than `timeout`.
    pub fn next_gap_deadline(&self, timeout: Duration) -> Option<Instant> {
        self.gaps_since.values().min().map(|since| *since + timeout)
    }

    /// Whether a session with `peer` may start now.
    pub fn can_pull_from(&self, peer: ReplicaId) -> bool {
        self.pulling.len() < MAX_CONCURRENT_REPAIR_PULLS
            && !self.pulling.contains_key(&peer)
            && !self.postponed.contains_key(&peer)
    }

    /// Whether a session with a member outside the roster may start now: at most one a second, as it may
    /// change nothing. The second counts from the last session that started, not from the last call,
    /// because digests call this more often.
    pub fn try_start_non_roster_session(&mut self, now: Instant, peer: ReplicaId) -> bool {
        self.last_island_session.retain(|_, at| now.since(*at) < FORCE_REPAIR_AFTER_MISMATCH_AGE);
        let may = self.can_pull_from(peer) && !self.last_island_session.contains_key(&peer);
        if may {
            self.last_island_session.insert(peer, now);
        }
        may
    }

    /// Whether the session that is due with `peer` is over a mismatch that keeps changing.
    pub(crate) fn is_mismatch_changing(&self, peer: ReplicaId) -> bool {
        self.mismatches.get(&peer).is_some_and(|difference| difference.is_changing)
    }

    /// Notes that a session with `peer` was started. Returns whether it is over a mismatch that keeps changing.
    pub fn on_session_started(&mut self, now: Instant, peer: ReplicaId) -> bool {
        let restless = self.is_mismatch_changing(peer);
        if restless {
            self.last_changing_repair = Some(now);
        }
        self.pulling.insert(peer, now);
        restless
    }

    /// Notes that a session with `peer` has ended, successfully or not. The mismatch starts anew.
    pub fn on_session_ended(&mut self, peer: ReplicaId) {
        self.pulling.remove(&peer);
        self.mismatches.remove(&peer);
        self.gaps_since.clear();
        self.postponed.retain(|_, awaited| *awaited != peer);
    }

    /// Notes that a session with `peer` was ended, and starts no other before that with `awaited` is over.
    pub fn postpone_session(&mut self, peer: ReplicaId, awaited: ReplicaId) {
        self.on_session_ended(peer);
        self.postponed.insert(peer, awaited);
    }

    /// Forgets a peer that is gone.
    pub fn forget_peer(&mut self, peer: ReplicaId) {
        self.on_session_ended(peer);
        self.attempts.remove(&peer);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::store::{Store, StoreConfig, TableName};
    use crate::time::Now;

    const MS: Duration = Duration::from_millis(1);

    fn digests_with_roster(roster: u64) -> StateDigests {
        let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(1), 1)));
        StateDigests { digest: store.digest(), roster }
    }

    /// Compares every millisecond and ends each session at once; returns the number of sessions.
    fn count_sessions(
        scheduler: &mut RepairScheduler,
        from: u64,
        to: u64,
        sides: impl Fn(u64) -> [StateDigests; 2],
    ) -> usize {
        let peer = ReplicaId(2);
        let mut sessions = 0;
        for ms in from..to {
            let now = Instant::from_nanos(ms * 1_000_000);
            let [own, theirs] = sides(ms);
            if scheduler.compare_digests(now, peer, [own, theirs], false).is_some() {
                sessions += 1;
                scheduler.on_session_started(now, peer);
                scheduler.on_session_ended(peer);
            }
        }
        sessions
    }

    #[test]
    fn rows_of_departed_authors_that_no_session_brings_are_looked_for_in_buckets() {
        use RepairKind::{Buckets, Rows};

        let own = digests_with_roster(1);
        let theirs = StateDigests { digest: Digest { departed: 7, root: 7, ..own.digest }, ..own };
        let mut scheduler = RepairScheduler::new(MS);
        let mut kinds = Vec::new();
        for ms in 1..3_500 {
            if let Some(kind) = scheduler.compare_digests(Instant::ZERO + ms * MS, ReplicaId(2), [own, theirs], false) {
                kinds.push(kind);
                scheduler.on_session_ended(ReplicaId(2));
            }
        }
        assert_eq!(kinds, [Rows, Rows, Rows, Buckets, Rows, Buckets]);
    }

    #[test]
    fn sessions_that_change_nothing_become_rare() {
        let mut scheduler = RepairScheduler::new(MS);
        let same = |_| [digests_with_roster(1), digests_with_roster(2)];
        let at_once = count_sessions(&mut scheduler, 1, 500, same);
        assert_eq!(at_once, 3);
        let later = count_sessions(&mut scheduler, 500, 10_500, same);
        assert!((9..=10).contains(&later), "{later} in ten seconds");
    }

    /// Otherwise islands whose first meeting failed never meet again while digests come more often than once a second.
    #[test]
    fn islands_meet_once_a_second_however_often_digests_arrive() {
        let mut scheduler = RepairScheduler::default();
        let mut meets =
            |ms: u64| scheduler.try_start_non_roster_session(Instant::from_nanos(ms * 1_000_000), ReplicaId(2));
        let met: Vec<u64> = (0..5_000).step_by(300).filter(|ms| meets(*ms)).collect();
        assert_eq!(met, [0, 1_200, 2_400, 3_600, 4_800]);
    }

    #[test]
    fn changing_differences_cause_a_session_now_and_then() {
        let mut scheduler = RepairScheduler::new(25 * MS);
        let mut sessions = 0;
        for ms in 0..10_000 {
            let now = Instant::from_nanos(ms * 1_000_000);
            let peer = ReplicaId(2 + ms % 50);
            if scheduler
                .compare_digests(now, peer, [digests_with_roster(2 * ms), digests_with_roster(2 * ms + 1)], false)
                .is_some()
            {
                sessions += 1;
                scheduler.on_session_started(now, peer);
                scheduler.on_session_ended(peer);
            }
        }
        assert!((32..=36).contains(&sessions), "{sessions} with fifty peers in ten seconds of writes");
    }

    #[test]
    fn crossing_digests_do_not_count_twice() {
        let mut scheduler = RepairScheduler::new(Duration::from_millis(50));
        let mut compare = |ms: u64| {
            let now = Instant::from_nanos(ms * 1_000_000);
            scheduler.compare_digests(now, ReplicaId(2), [digests_with_roster(1), digests_with_roster(2)], false)
        };
        assert_eq!([compare(0), compare(2), compare(49)], [None; 3]);
        assert_eq!(compare(50), Some(RepairKind::Rosters));
    }

    #[test]
    fn sessions_that_change_something_start_at_once() {
        let mut scheduler = RepairScheduler::new(MS);
        let moving = |ms: u64| [digests_with_roster(1), digests_with_roster(2 + ms / 10)];
        assert_eq!(count_sessions(&mut scheduler, 1, 500, moving), 3 * 50, "the other side moves every 10 ms");
        let mut scheduler = RepairScheduler::new(MS);
        let same = |_| [digests_with_roster(1), digests_with_roster(2)];
        assert_eq!(count_sessions(&mut scheduler, 1, 100, same), 3);
        assert_eq!(count_sessions(&mut scheduler, 100, 101, |_| [digests_with_roster(2), digests_with_roster(2)]), 0);
        assert_eq!(count_sessions(&mut scheduler, 101, 200, same), 3, "equal in between: another difference");
    }

    /// The state of a node that holds this many rows.
    fn digests_with_rows(rows: u8) -> StateDigests {
        let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(1), 1)));
        store.open();
        let (now, lot) = (Now { instant: Instant::ZERO, wall_ms: 1_000 }, TableName::new("lot").unwrap());
        for row in 0..rows {
            store.put(now, &lot, &[row], b"").unwrap();
        }
        StateDigests { digest: store.digest(), roster: 1 }
    }

    #[test]
    fn a_lost_row_costs_one_session_of_the_node_that_lacks_it() {
        let at = |ms: u32| Instant::ZERO + MS * ms;
        let (few, many) = (digests_with_rows(0), digests_with_rows(1));
        let (mut lacks, mut knows) = (RepairScheduler::new(50 * MS), RepairScheduler::new(50 * MS));
        let mut started = Vec::new();
        for ms in [0, 1, 60, 61, 62] {
            for peer in 2..6 {
                if let Some(due) = lacks.compare_digests(at(ms), ReplicaId(peer), [few, many], false) {
                    lacks.on_session_started(at(ms), ReplicaId(peer));
                    started.push((ms, due));
                }
                assert_eq!(knows.compare_digests(at(ms), ReplicaId(peer), [many, few], true), None);
            }
        }
        assert_eq!(started, [(60, RepairKind::Rows)]);
        assert_eq!(
            lacks.compare_digests(at(200), ReplicaId(5), [few, many], false),
            Some(RepairKind::Rows),
            "the first may be stuck"
        );
        assert_eq!(
            knows.compare_digests(at(260), ReplicaId(5), [many, few], true),
            Some(RepairKind::Rows),
            "each may lack something"
        );
    }

    #[test]
    fn an_old_difference_does_not_count() {
        let mut scheduler = RepairScheduler::new(50 * MS);
        let mut compare = |ms: u32, theirs: u8| {
            scheduler.compare_digests(
                Instant::ZERO + MS * ms,
                ReplicaId(2),
                [digests_with_rows(0), digests_with_rows(theirs)],
                false,
            )
        };
        assert_eq!([compare(0, 1), compare(1_000, 2), compare(1_020, 2)], [None; 3], "a row under way, and another");
        assert_eq!(compare(1_060, 2), Some(RepairKind::Rows));
    }
}
