//! [`PendingEffectsIndex`]: the keys of a table of saved states that have work, by shard, kind of work and time.
//!
//! It follows the rows, on every node that has the table open. So a takeover reads no state, and an operator's write or
//! a version that arrives late needs no rule of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use crate::roles::shard_of_hash;
use crate::time::{Timeline, WallTime};
use crate::values::entity_state::pending_effects::Due;
use crate::values::entity_state::saved::VersionHead;
use crate::values::{ReplicaShareRows, ReplicaShareSnapshot, SecondaryIndex};

/// The row of a deleted entity stays this long. By then it has forgotten the calls with the default timeout.
pub(crate) const DELETED_ROW_RETENTION: Duration = Duration::from_secs(26);

/// A kind of work on keys. Each has its own order and its own limit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum WorkKind {
    Alarm,
    Delivery,
    /// The key has several versions. It has no other work until they are settled.
    Conflict,
    /// The entity is deleted, and still has a row.
    Removal,
    /// An alarm or a delivery has failed. This is no work, but a list for operators.
    Failed,
    /// The alarms of the jobs that may end their processes. This is only a list too.
    Suspect,
}

impl WorkKind {
    const ALL: [Self; 6] = [Self::Alarm, Self::Delivery, Self::Conflict, Self::Removal, Self::Failed, Self::Suspect];
}

/// When a key is due for each of [`WorkKind::ALL`].
type DueTimes = [Option<WallTime>; WorkKind::ALL.len()];

#[derive(Default)]
pub(crate) struct PendingEffectsIndex {
    /// Zero until it is known.
    shards: u32,
    timeline: Arc<Timeline>,
    queues: BTreeMap<(WorkKind, u32), WorkQueue>,
    lengths: [usize; WorkKind::ALL.len()],
    times_before_change: DueTimes,
    /// Woken once, by any alarm that is set for a time.
    alarm_waiter: Option<Waker>,
    /// Woken by each change of their keys.
    key_watchers: BTreeMap<Arc<[u8]>, Waker>,
    /// To be woken when the lock of this index is released.
    woken: Vec<Waker>,
}

#[derive(Default)]
struct WorkQueue {
    /// A key shares its bytes with the index of the rows.
    keys: BTreeSet<(WallTime, Arc<[u8]>)>,
    /// Woken by a key that is due before this time.
    waiter: Option<(WallTime, Waker)>,
}

/// The first key that has work of one kind.
pub(crate) enum NextDue {
    Now(Arc<[u8]>),
    At(WallTime),
    Never,
}

impl SecondaryIndex for PendingEffectsIndex {
    fn before_change(&mut self, live: &ReplicaShareRows) {
        let has_any_work = self.lengths != [0; WorkKind::ALL.len()];
        self.times_before_change = if has_any_work { self.times_of(live) } else { DueTimes::default() };
    }

    fn after_change(&mut self, key: &Arc<[u8]>, live: &ReplicaShareRows) {
        if let Some(waker) = self.key_watchers.get(key) {
            self.woken.push(waker.clone());
        }
        let before = std::mem::take(&mut self.times_before_change);
        let after = self.times_of(live);
        for kind in WorkKind::ALL {
            if before[kind as usize].is_some() || after[kind as usize].is_some() {
                self.reschedule(key, kind, before[kind as usize], after[kind as usize]);
            }
        }
    }

    fn take_woken(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.woken)
    }
}

impl PendingEffectsIndex {
    fn reschedule(&mut self, key: &Arc<[u8]>, kind: WorkKind, before: Option<WallTime>, after: Option<WallTime>) {
        let queue = self.queues.entry((kind, self.shard_of(key))).or_default();
        if before != after {
            if before.is_some_and(|time| queue.keys.remove(&(time, Arc::clone(key)))) {
                self.lengths[kind as usize] -= 1;
            }
            if after.is_some_and(|time| queue.keys.insert((time, Arc::clone(key)))) {
                self.lengths[kind as usize] += 1;
            }
        }
        let Some(time) = after else { return };
        if let Some((_, waker)) = queue.waiter.take_if(|(until, _)| time < *until) {
            self.woken.push(waker);
        }
        if let Some(waker) = self.alarm_waiter.take_if(|_| kind == WorkKind::Alarm && time > WallTime::default()) {
            self.woken.push(waker);
        }
    }

    fn times_of(&self, live: &ReplicaShareRows) -> DueTimes {
        let mut times = DueTimes::default();
        let mut set = |kind: WorkKind, due: Due| times[kind as usize] = due.time(&self.timeline);
        if live.len() > 1 {
            set(WorkKind::Conflict, Due::AT_ONCE);
        } else if let Some(Ok(head)) = live.first_key_value().map(|(key, value)| VersionHead::decode(key, value)) {
            if let Some(alarm) = &head.pending_effects.alarm {
                set(WorkKind::Alarm, alarm.due);
                if alarm.is_suspect() {
                    set(WorkKind::Suspect, alarm.due);
                }
            }
            if let Some(delivery) = &head.pending_effects.delivery {
                set(WorkKind::Delivery, delivery.due);
            } else if head.is_deleted {
                set(WorkKind::Removal, Due::after(head.written, DELETED_ROW_RETENTION));
            }
            if head.pending_effects.failed_work().is_some() {
                set(WorkKind::Failed, Due::after(head.written, Duration::ZERO));
            }
        }
        times
    }

    pub(crate) fn shard_of(&self, key: &[u8]) -> u32 {
        shard_of_hash(xxh3_64(key), self.shards)
    }

    /// Orders all keys anew, if the number of shards or the timeline has changed.
    pub(super) fn configure(&mut self, shards: u32, timeline: Arc<Timeline>, rows: &ReplicaShareSnapshot) {
        if self.shards == shards && self.timeline.gaps_after(0) == timeline.gaps_after(0) {
            return;
        }
        let key_watchers = std::mem::take(&mut self.key_watchers);
        let former = std::mem::replace(self, Self { shards, timeline, key_watchers, ..Self::default() });
        self.woken.extend(former.alarm_waiter);
        for queue in former.queues.into_values() {
            self.woken.extend(queue.waiter.map(|(_, waker)| waker));
            for (_, key) in queue.keys {
                let Some(shares) = rows.all_crdt_shares_of_key(&key) else { continue };
                self.after_change(&key, &shares.live);
            }
        }
    }

    /// The first key that is not `taken`. Unless it is due, `waker` is woken when an earlier one is added.
    pub(crate) fn next_due(
        &mut self,
        place: (WorkKind, u32),
        now: WallTime,
        taken: &BTreeSet<Arc<[u8]>>,
        waker: &Waker,
    ) -> NextDue {
        let queue = self.queues.entry(place).or_default();
        let time = match queue.keys.iter().find(|(_, key)| !taken.contains(key)) {
            Some((time, key)) if *time <= now => return NextDue::Now(Arc::clone(key)),
            first => first.map(|(time, _)| *time),
        };
        queue.waiter = Some((time.unwrap_or(WallTime::from_millis(u64::MAX)), waker.clone()));
        time.map_or(NextDue::Never, NextDue::At)
    }

    pub(crate) fn len(&self, kind: WorkKind) -> usize {
        self.lengths[kind as usize]
    }

    /// The first keys of all shards that are due at `from` or later.
    pub(crate) fn first_keys(&self, kind: WorkKind, from: WallTime, most: usize) -> Vec<(WallTime, Arc<[u8]>)> {
        let mut keys = Vec::new();
        for queue in self.queues_of(kind) {
            keys.extend(queue.keys.range((from, Arc::default())..).take(most).cloned());
        }
        keys.sort_unstable();
        keys.truncate(most);
        keys
    }

    /// The keys of all shards that are due before a time.
    pub(crate) fn keys_before(&self, kind: WorkKind, time: WallTime) -> impl Iterator<Item = &Arc<[u8]>> {
        self.queues_of(kind).flat_map(move |queue| queue.keys.range(..(time, Arc::default()))).map(|(_, key)| key)
    }

    /// The keys of one shard that are due at `from` or later, in order.
    pub(crate) fn keys_from(
        &self,
        place: (WorkKind, u32),
        from: WallTime,
    ) -> impl Iterator<Item = &(WallTime, Arc<[u8]>)> {
        self.queues.get(&place).into_iter().flat_map(move |queue| queue.keys.range((from, Arc::default())..))
    }

    pub(crate) fn contains(&self, place: (WorkKind, u32), entry: &(WallTime, Arc<[u8]>)) -> bool {
        self.queues.get(&place).is_some_and(|queue| queue.keys.contains(entry))
    }

    pub(crate) fn wake_at_next_alarm(&mut self, waker: Waker) {
        self.alarm_waiter = Some(waker);
    }

    /// A key has one watcher at most.
    pub(crate) fn watch_key(&mut self, key: Arc<[u8]>, waker: Waker) {
        self.key_watchers.insert(key, waker);
    }

    pub(crate) fn unwatch_key(&mut self, key: &[u8]) {
        self.key_watchers.remove(key);
    }

    fn queues_of(&self, kind: WorkKind) -> impl Iterator<Item = &WorkQueue> {
        self.queues.range((kind, 0)..=(kind, u32::MAX)).map(|(_, queue)| queue)
    }
}
