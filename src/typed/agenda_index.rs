//! [`AgendaIndex`]: the keys of a table of saved states that have work, by shard, lane and time.
//!
//! It follows the rows, on every node that has the table open. So a takeover reads no state, and an operator's write or
//! a version that arrives late needs no rule of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::agenda::{Due, Lane};
use super::saved::VersionHead;
use super::share::ReplicaShareRows;
use super::shares_snapshot::ReplicaShareSnapshot;
use crate::time::{Timeline, WallTime};

/// The row of a deleted entity stays this long. By then it has forgotten the calls with the default timeout.
pub(crate) const DELETED_ROW_RETENTION: Duration = Duration::from_secs(26);

/// When a key is due in each of [`Lane::ALL`].
pub(super) type LaneTimes = [Option<WallTime>; Lane::ALL.len()];

#[derive(Default)]
pub(crate) struct AgendaIndex {
    /// Zero until it is known.
    shards: u32,
    timeline: Arc<Timeline>,
    queues: BTreeMap<(Lane, u32), LaneQueue>,
    lengths: [usize; Lane::ALL.len()],
    /// Woken once, by any alarm that is set for a time.
    alarm_waiter: Option<Waker>,
    /// Woken by each change of their keys.
    key_watchers: BTreeMap<Arc<[u8]>, Waker>,
    /// To be woken when the lock of this index is released.
    woken: Vec<Waker>,
}

#[derive(Default)]
struct LaneQueue {
    /// A key shares its bytes with the index of the rows.
    keys: BTreeSet<(WallTime, Arc<[u8]>)>,
    /// Woken by a key that is due before this time.
    waiter: Option<(WallTime, Waker)>,
}

/// The first key of a lane.
pub(crate) enum NextDue {
    Now(Arc<[u8]>),
    At(WallTime),
    Never,
}

impl AgendaIndex {
    pub(super) fn times_of(&self, live: &ReplicaShareRows) -> LaneTimes {
        let mut times = LaneTimes::default();
        let mut set = |lane: Lane, due: Due| times[lane as usize] = due.time(&self.timeline);
        if live.len() > 1 {
            set(Lane::Conflict, Due::AT_ONCE);
        } else if let Some(Ok(head)) = live.first_key_value().map(|(key, value)| VersionHead::decode(key, value)) {
            if let Some(alarm) = &head.agenda.alarm {
                set(Lane::Alarm, alarm.due);
            }
            if let Some(delivery) = &head.agenda.delivery {
                set(Lane::Delivery, delivery.due);
            } else if head.is_deleted {
                set(Lane::Removal, Due::after(head.written, DELETED_ROW_RETENTION));
            }
            if head.agenda.failed_chore().is_some() {
                set(Lane::Failed, Due::after(head.written, Duration::ZERO));
            }
        }
        times
    }

    pub(crate) fn shard_of(&self, key: &[u8]) -> u32 {
        shard_of_hash(xxh3_64(key), self.shards)
    }

    pub(super) fn update(&mut self, key: &Arc<[u8]>, old: LaneTimes, new: LaneTimes) {
        self.woken.extend(self.key_watchers.get(key).cloned());
        if old == new {
            return;
        }
        let shard = self.shard_of(key);
        for lane in Lane::ALL.into_iter().filter(|lane| old[*lane as usize] != new[*lane as usize]) {
            let queue = self.queues.entry((lane, shard)).or_default();
            if let Some(time) = old[lane as usize] {
                self.lengths[lane as usize] -= usize::from(queue.keys.remove(&(time, Arc::clone(key))));
            }
            if let Some(time) = new[lane as usize] {
                self.lengths[lane as usize] += usize::from(queue.keys.insert((time, Arc::clone(key))));
                self.woken.extend(queue.waiter.take_if(|(until, _)| time < *until).map(|(_, waker)| waker));
                self.woken.extend(self.alarm_waiter.take_if(|_| lane == Lane::Alarm && time > WallTime::default()));
            }
        }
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
                self.update(&key, LaneTimes::default(), self.times_of(&shares.live));
            }
        }
    }

    pub(super) fn take_woken(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.woken)
    }

    /// The first key that is not `taken`. Unless it is due, `waker` is woken when an earlier one is added.
    pub(crate) fn next_due(
        &mut self,
        place: (Lane, u32),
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

    pub(crate) fn len(&self, lane: Lane) -> usize {
        self.lengths[lane as usize]
    }

    /// The first keys of all shards that are due at `from` or later.
    pub(crate) fn first_keys(&self, lane: Lane, from: WallTime, most: usize) -> Vec<(WallTime, Arc<[u8]>)> {
        let mut keys = Vec::new();
        for queue in self.queues_of(lane) {
            keys.extend(queue.keys.range((from, Arc::default())..).take(most).cloned());
        }
        keys.sort_unstable();
        keys.truncate(most);
        keys
    }

    /// The keys of all shards that are due before a time.
    pub(crate) fn keys_before(&self, lane: Lane, time: WallTime) -> impl Iterator<Item = &Arc<[u8]>> {
        self.queues_of(lane).flat_map(move |queue| queue.keys.range(..(time, Arc::default()))).map(|(_, key)| key)
    }

    /// The keys of one shard that are due at `from` or later, in order.
    pub(crate) fn keys_from(&self, place: (Lane, u32), from: WallTime) -> impl Iterator<Item = &(WallTime, Arc<[u8]>)> {
        self.queues.get(&place).into_iter().flat_map(move |queue| queue.keys.range((from, Arc::default())..))
    }

    pub(crate) fn contains(&self, place: (Lane, u32), entry: &(WallTime, Arc<[u8]>)) -> bool {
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

    fn queues_of(&self, lane: Lane) -> impl Iterator<Item = &LaneQueue> {
        self.queues.range((lane, 0)..=(lane, u32::MAX)).map(|(_, queue)| queue)
    }
}

/// The shard of a key, from the xxh3 of its encoding. All nodes and all versions must compute the same.
pub(crate) fn shard_of_hash(hash: u64, shards: u32) -> u32 {
    hash.checked_rem(shards.into()).and_then(|index| index.try_into().ok()).unwrap_or(0)
}
