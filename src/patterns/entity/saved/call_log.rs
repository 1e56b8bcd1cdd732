//! [`CallLog`]: the calls that an entity has carried out, and that their callers may still repeat.
//!
//! It is saved with the state (Lee et al., "Implementing Linearizability at Large Scale and Low Latency", 2015). What
//! it forgets, it forgets with a bound. So a call is either known to be new, or it is not carried out.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::protocol::CallId;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Stamp;
use crate::wire;

/// A longer reply is not remembered.
const MAX_REMEMBERED_REPLY_BYTES: usize = 4 << 10;
/// How far the clocks of members may differ, in milliseconds. Beyond that, calls fail as interrupted.
const CLOCK_TOLERANCE_MS: u64 = 10_000;

/// Data directories and backups have these fields in this order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct CallLog {
    callers: BTreeMap<ReplicaId, CallsOfCaller>,
    /// The calls of the forgotten callers were issued up to this time.
    forgotten_until: Stamp,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct CallsOfCaller {
    /// The calls with lower numbers are forgotten.
    floor: u64,
    last_issued: Stamp,
    last_deadline: Stamp,
    /// By the distance of the number from `floor`, so that each takes few bytes. `None` if the reply is not kept.
    replies: Vec<(u64, Option<Bytes>)>,
}

/// What the log says about a call.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum DedupLookup {
    New,
    Answered(Bytes),
    Forgotten,
}

impl CallsOfCaller {
    fn forget_below(&mut self, floor: u64) {
        let Some(rise) = floor.checked_sub(self.floor).filter(|rise| *rise > 0) else { return };
        self.replies.retain(|(distance, _)| *distance >= rise);
        for (distance, _) in &mut self.replies {
            *distance -= rise;
        }
        self.floor = floor;
    }

    fn is_expired(&self, now: Stamp) -> bool {
        is_past(self.last_deadline, 2, now)
    }
}

/// Whether `time` is before `now` by more than this many times the tolerance.
fn is_past(time: Stamp, tolerances: u64, now: Stamp) -> bool {
    now.as_millis() > time.as_millis().saturating_add(tolerances * CLOCK_TOLERANCE_MS)
}

impl CallLog {
    /// Bytes that are no log give one that knows no call from before `now`.
    pub(super) fn decode(bytes: &[u8], now: Stamp) -> Self {
        if bytes.is_empty() {
            return Self::default();
        }
        wire::decode(bytes).unwrap_or_else(|_| Self { callers: BTreeMap::new(), forgotten_until: now })
    }

    pub(super) fn forget_expired(&mut self, now: Stamp) {
        while let Some(caller) = self.callers.iter().find(|(_, calls)| calls.is_expired(now)).map(|(caller, _)| *caller)
        {
            self.forget_caller(caller);
        }
    }

    /// If it does not fit, it forgets what has expired, and then the oldest.
    pub(super) fn encode_within(&mut self, room: usize, now: Stamp) -> Bytes {
        let mut bytes = wire::encode(self);
        if bytes.len() > room {
            self.forget_expired(now);
            while wire::encoded_len(self) > room && self.shrink() {}
            bytes = wire::encode(self);
        }
        bytes.into()
    }

    pub(super) fn look_up(&self, call: &CallId, now: Stamp) -> DedupLookup {
        if is_broken(Rule::RepeatedCallRunsAgain) {
            return DedupLookup::New;
        }
        if let Some(calls) = self.callers.get(&call.caller) {
            let Some(distance) = call.number.checked_sub(calls.floor) else { return DedupLookup::Forgotten };
            if let Some((_, reply)) = calls.replies.iter().find(|(known, _)| *known == distance) {
                return reply.clone().map_or(DedupLookup::Forgotten, DedupLookup::Answered);
            }
        }
        // A bound from the future came with a backup or a wrong clock, and would refuse all calls.
        let is_forgotten = call.issued <= self.forgotten_until && !is_past(now, 1, self.forgotten_until);
        if is_forgotten || is_past(call.deadline, 1, now) { DedupLookup::Forgotten } else { DedupLookup::New }
    }

    /// Notes a call that was [new](DedupLookup::New).
    pub(super) fn record(&mut self, call: &CallId, reply: Option<&Bytes>) {
        let calls = self.callers.entry(call.caller).or_default();
        calls.forget_below(call.oldest_open.min(call.number));
        calls.last_issued = calls.last_issued.max(call.issued);
        calls.last_deadline = calls.last_deadline.max(call.deadline);
        let reply = reply.filter(|reply| reply.len() <= MAX_REMEMBERED_REPLY_BYTES).cloned();
        calls.replies.push((call.number.saturating_sub(calls.floor), reply));
    }

    /// Adds the calls of a concurrent version. If both have a call, the own reply stays.
    pub(super) fn merge(&mut self, other: Self) {
        self.forgotten_until = self.forgotten_until.max(other.forgotten_until);
        for (caller, mut theirs) in other.callers {
            let ours = self.callers.entry(caller).or_default();
            ours.forget_below(theirs.floor);
            theirs.forget_below(ours.floor);
            theirs.replies.retain(|(distance, _)| ours.replies.iter().all(|(known, _)| known != distance));
            ours.replies.extend(theirs.replies);
            ours.last_issued = ours.last_issued.max(theirs.last_issued);
            ours.last_deadline = ours.last_deadline.max(theirs.last_deadline);
        }
    }

    /// Whether no call in the log can be repeated any more.
    pub(super) fn is_expired(&self, now: Stamp) -> bool {
        self.callers.values().all(|calls| calls.is_expired(now))
    }

    /// Drops the older half of each caller's calls, or else the oldest caller. Returns whether there was anything.
    fn shrink(&mut self) -> bool {
        let mut has_shrunk = false;
        for calls in self.callers.values_mut().filter(|calls| !calls.replies.is_empty()) {
            calls.replies.sort_unstable_by_key(|(distance, _)| *distance);
            let (middle, _) = calls.replies[(calls.replies.len() - 1) / 2];
            calls.replies.retain(|(distance, _)| *distance > middle);
            calls.forget_below(calls.floor.saturating_add(middle).saturating_add(1));
            has_shrunk = true;
        }
        let oldest = self.callers.iter().min_by_key(|(_, calls)| calls.last_issued).map(|(caller, _)| *caller);
        if let Some(caller) = oldest.filter(|_| !has_shrunk) {
            self.forget_caller(caller);
        }
        oldest.is_some()
    }

    fn forget_caller(&mut self, caller: ReplicaId) {
        if let Some(calls) = self.callers.remove(&caller) {
            self.forgotten_until = self.forgotten_until.max(calls.last_issued);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: usize = 16 << 10;

    fn at(seconds: u64) -> Stamp {
        Stamp::from_millis(1_000 * seconds)
    }

    fn call(caller: u64, number: u64, oldest_open: u64, issued: u64) -> CallId {
        let caller = ReplicaId(caller);
        CallId { caller, number, oldest_open, issued: at(issued), deadline: at(issued + 5), is_repeat: false }
    }

    fn saved(mut log: CallLog, room: usize, now: u64) -> CallLog {
        let bytes = log.encode_within(room, at(now));
        assert!(bytes.len() <= room);
        CallLog::decode(&bytes, at(now))
    }

    #[test]
    fn a_reply_is_remembered_until_its_caller_has_moved_on() {
        let mut log = CallLog::default();
        let reply = Bytes::from_static(b"seven");
        log.record(&call(1, 7, 5, 100), Some(&reply));
        log.record(&call(1, 9, 6, 100), None);
        let mut log = saved(log, ROOM, 100);
        let recalled = [5, 6, 7, 8, 9].map(|number| log.look_up(&call(1, number, 5, 100), at(101)));
        assert_eq!(
            recalled,
            [
                DedupLookup::Forgotten,
                DedupLookup::New,
                DedupLookup::Answered(reply),
                DedupLookup::New,
                DedupLookup::Forgotten
            ]
        );
        assert_eq!(log.look_up(&call(2, 7, 7, 100), at(101)), DedupLookup::New);
        log.record(&call(1, 10, 10, 101), None);
        assert_eq!(log.look_up(&call(1, 7, 5, 100), at(101)), DedupLookup::Forgotten);
    }

    #[test]
    fn the_stored_form_stays() {
        let mut log = CallLog::default();
        let id = CallId { issued: Stamp(4), deadline: Stamp(5), ..call(1, 3, 2, 0) };
        log.record(&id, Some(&Bytes::from_static(&[9])));
        assert_eq!(*log.encode_within(ROOM, at(0)), [1, 1, 2, 4, 5, 1, 1, 1, 1, 9, 0]);
    }

    #[test]
    fn a_late_copy_of_a_call_is_refused_after_its_caller_is_forgotten() {
        let mut log = CallLog::default();
        log.record(&call(1, 7, 7, 100), Some(&Bytes::new()));
        assert!(!log.is_expired(at(125)) && log.is_expired(at(126)));
        log.forget_expired(at(200));
        let log = saved(log, ROOM, 200);
        assert!(log.callers.is_empty());
        assert_eq!(
            log.look_up(&call(1, 7, 7, 100), at(101)),
            DedupLookup::Forgotten,
            "on a host whose clock is behind"
        );
        assert_eq!(
            CallLog::default().look_up(&call(1, 7, 7, 100), at(200)),
            DedupLookup::Forgotten,
            "after a deletion"
        );
        assert_eq!(log.look_up(&call(1, 8, 8, 200), at(200)), DedupLookup::New);
        assert_eq!(
            log.look_up(&call(1, 8, 8, 50), at(50)),
            DedupLookup::New,
            "a backup from the future refuses nothing"
        );
    }

    #[test]
    fn a_full_log_forgets_expired_calls_first() {
        let mut log = CallLog::default();
        let reply = Bytes::from_static(&[7; 100]);
        log.record(&call(1, 0, 0, 100), Some(&reply));
        log.record(&call(2, 0, 0, 200), Some(&reply));
        assert_eq!(saved(log, 200, 200).look_up(&call(2, 0, 0, 200), at(200)), DedupLookup::Answered(reply));
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_full_log_takes_no_call_for_new_that_it_has_carried_out() {
        for callers in [1, 10, 1_000] {
            let calls: Vec<_> = (0..1_000).map(|number| call(number % callers, number, 0, 100)).collect();
            let mut log = CallLog::default();
            for call in &calls {
                log.record(call, Some(&Bytes::from_static(&[7; 100])));
            }
            let log = saved(log, 2_000, 100);
            assert!(calls.iter().all(|call| log.look_up(call, at(100)) != DedupLookup::New));
            assert_eq!(log.look_up(&call(0, 1_000, 0, 101), at(101)), DedupLookup::New);
            if callers < 1_000 {
                assert!(matches!(log.look_up(&calls[999], at(100)), DedupLookup::Answered(_)));
            }
        }
    }
}
