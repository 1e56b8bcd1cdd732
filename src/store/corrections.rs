//! Corrections of the time of a running store. Each is a gap of the [`Timeline`], so no ttl and no grace ends by it.

use std::sync::Arc;
use std::time::Duration;

use super::state::clock_jump_table::TIME_GAPS;
use super::state::core::{HashedTableKey, StoreState};
use super::{Store, TableName};
use crate::sabotage::{Rule, is_broken};
use crate::time::span::saturating_millis;
use crate::time::{MAX_CLOCK_DRIFT, Now, Stamp, TimeGap, Timeline, WallTime};
use crate::util::sync::IgnorePoison as _;

/// A smaller difference passes, or is slewed away, before it does harm.
pub const MIN_SKIP_MS: u64 = 2_000;

/// The start of the year 2150. A skip is permanent, and stamps end with the year 2200.
pub(super) const MAX_SKIP_END_MS: u64 = 5_680_281_600_000;

/// For how long after its start a skip is followed. An older one may come from an island with a wrong clock.
const FOLLOW_SKIP_WITHIN_MS: u64 = 10_000;

/// For so long at most, the members that made a skip are taken to have run after it.
const MAX_MISSED_SKIP_AGE_MS: u64 = 3_600_000;

impl StoreState {
    pub(super) fn stamp_time_ms(&self, now: Now) -> u64 {
        self.clock.estimated_cluster_time(now).as_millis()
    }

    pub(super) fn set_stamp_time(&mut self, now: Now, time_ms: u64) {
        self.set_clock_offset_ms(now, time_ms.wrapping_sub(now.wall_ms).cast_signed());
    }

    pub(super) fn set_clock_offset_ms(&mut self, now: Now, offset_ms: i64) {
        self.clock.set_offset_ms(now, offset_ms);
        self.published_time.publish(now, self.clock.estimated_cluster_time(now));
    }

    /// The stamp time above all stamps that were drawn or seen, if a skip is needed to reach it.
    fn time_above_stamps(&self, now: Now) -> Option<u64> {
        let end_ms = self.clock.last_plus_max_drift().as_millis();
        let needs_skip = (self.stamp_time_ms(now) + MIN_SKIP_MS..MAX_SKIP_END_MS).contains(&end_ms);
        (needs_skip && !is_broken(Rule::StampsStayAhead)).then_some(end_ms)
    }

    /// If this node has missed a skip, the stamp time that its makers would have now. They may all have ended, and
    /// nothing that they wrote with a delay or a ttl would then come due.
    fn time_after_missed_skip(&self, now: Now) -> Option<u64> {
        let time_ms = self.stamp_time_ms(now);
        let ahead = self.gaps.timeline.gaps_after(time_ms + MIN_SKIP_MS);
        let skip = ahead.iter().rfind(|gap| !gap.is_outage && gap.start_ms <= time_ms)?;
        let end_ms = skip.end_ms + (time_ms - skip.start_ms).min(MAX_MISSED_SKIP_AGE_MS);
        (end_ms < MAX_SKIP_END_MS && !is_broken(Rule::StampsStayAhead)).then_some(end_ms)
    }

    fn time_to_catch_up_with(&self, now: Now) -> Option<u64> {
        self.time_above_stamps(now).or_else(|| self.time_after_missed_skip(now))
    }
}

impl Store {
    /// The known gaps. This does not take the store's lock.
    pub(crate) fn timeline(&self) -> Arc<Timeline> {
        Arc::clone(&self.timeline.lock().ignore_poison())
    }

    /// The time of day of the cluster.
    pub(crate) fn time_of_day(&self, now: Now) -> WallTime {
        let core = self.lock();
        core.gaps.timeline.time_of_day(core.clock.estimated_cluster_time(now))
    }

    /// By how much stamps are ahead of the time of day.
    pub(crate) fn lead(&self, now: Now) -> Stamp {
        let core = self.lock();
        Stamp::from_millis(core.gaps.timeline.lead_ms(core.stamp_time_ms(now)))
    }

    /// Sets the time of day, for all members.
    pub(crate) fn correct_time_of_day(&self, now: Now, time_of_day_ms: u64) {
        let mut core = self.lock();
        let time_ms = core.stamp_time_ms(now);
        if time_of_day_ms < time_ms + MIN_SKIP_MS {
            self.skip_to(&mut core, now, time_ms, Some(time_ms.saturating_sub(time_of_day_ms)));
        } else if time_of_day_ms < MAX_SKIP_END_MS {
            self.skip_to(&mut core, now, time_of_day_ms, Some(0));
        }
    }

    /// Whether a disk, an island or a missed skip has brought stamps that are ahead of stamp time.
    pub(crate) fn are_stamps_ahead(&self, now: Now) -> bool {
        self.lock().time_to_catch_up_with(now).is_some()
    }

    /// Moves stamp time above stamps that are ahead, for all members. The time of day stays.
    pub(crate) fn catch_up_with_stamps(&self, now: Now) {
        self.skip_past_stamps(&mut self.lock(), now, None);
    }

    /// `lead_ms` is the present lead, if it is not that of the timeline.
    pub(super) fn skip_past_stamps(&self, core: &mut StoreState, now: Now, lead_ms: Option<u64>) {
        let Some(end_ms) = core.time_to_catch_up_with(now) else { return };
        let time_ms = core.stamp_time_ms(now);
        let lead_ms = lead_ms.unwrap_or_else(|| core.gaps.timeline.lead_ms(time_ms));
        self.skip_to(core, now, end_ms, Some(lead_ms + end_ms - time_ms));
    }

    /// Makes this the lead again, if the gaps of a disk have brought another one.
    pub(super) fn keep_lead(&self, core: &mut StoreState, now: Now, lead_ms: u64) {
        let time_ms = core.stamp_time_ms(now);
        if core.gaps.timeline.lead_ms(time_ms) != lead_ms {
            self.skip_to(core, now, time_ms, Some(lead_ms));
        }
    }

    /// Skips to the later stamp time that other members keep.
    pub(crate) fn skip_time(&self, now: Now, length_ms: u64) {
        let mut core = self.lock();
        let end_ms = core.stamp_time_ms(now).saturating_add(length_ms);
        self.skip_to(&mut core, now, end_ms, None);
    }

    /// By how much the other members are ahead, while this replica waits to step to their time. That step will count as
    /// elapsed time, so a delay that begins now has to be as much longer.
    pub(crate) fn time_lag(&self) -> Duration {
        self.lock().time_lag
    }

    pub(crate) fn set_time_lag(&self, lag: Duration) {
        self.lock().time_lag = lag;
    }

    /// Takes a skip that another member has just made. Returns whether there was one.
    pub(crate) fn follow_skip(&self, now: Now) -> bool {
        let mut core = self.lock();
        let time_ms = core.stamp_time_ms(now);
        let drift_ms = saturating_millis(MAX_CLOCK_DRIFT);
        let recent = time_ms.saturating_sub(FOLLOW_SKIP_WITHIN_MS)..time_ms + drift_ms;
        let is_due = |gap: &&TimeGap| !gap.is_outage && recent.contains(&gap.start_ms) && gap.end_ms < MAX_SKIP_END_MS;
        let Some(&skip) = core.gaps.timeline.gaps_after(time_ms + drift_ms).iter().rfind(is_due) else { return false };
        let delay_ms = time_ms.saturating_sub(skip.start_ms);
        // A late follower leaves the rest to the median. The others would follow a skip of its own.
        core.set_stamp_time(now, skip.end_ms + delay_ms.min(drift_ms));
        true
    }

    fn skip_to(&self, core: &mut StoreState, now: Now, end_ms: u64, lead_ms: Option<u64>) {
        self.record_gap(core, now, TimeGap { start_ms: core.stamp_time_ms(now), end_ms, is_outage: false, lead_ms });
        core.set_stamp_time(now, end_ms);
    }

    /// Only the engine calls this, so no row needs to wake it.
    pub(super) fn record_gap(&self, core: &mut StoreState, now: Now, gap: TimeGap) {
        let table = self.table(&TableName::system(TIME_GAPS));
        let value = postcard::to_stdvec(&gap).expect("numbers can be encoded");
        let key = xxhash_rust::xxh3::xxh3_64(&value).to_be_bytes();
        let mut rows = Vec::from_iter(core.put(now, HashedTableKey::new(&table, &key), &value).1);
        while let Some(key) = core.gaps.surplus_key() {
            rows.extend(core.remove(now, HashedTableKey::new(&table, &key)).1);
        }
        for row in rows {
            core.outbox.push(row);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::id::ReplicaId;
    use crate::store::StoreConfig;
    use crate::time::Instant;

    fn at_ms(ms: u64) -> Now {
        Now::new(Instant::ZERO + Duration::from_millis(ms), 1_000_000 + ms)
    }

    fn open_store(id: u64) -> Store {
        let store = Store::new(StoreConfig::new(ReplicaId(id), 0));
        store.open();
        store
    }

    #[test]
    fn following_a_skip_causes_no_other() {
        for delay_ms in [0, 400, 600, 2_400] {
            let [first, follower] = [1, 2].map(open_store);
            first.skip_time(at_ms(0), 3_000);
            follower.merge(at_ms(delay_ms), first.take_outbox(1).rows);
            assert!(follower.follow_skip(at_ms(delay_ms)));
            assert!(!follower.follow_skip(at_ms(delay_ms)));
            assert!(follower.take_outbox(1).rows.is_empty(), "{delay_ms} ms late");
        }
    }

    #[test]
    fn many_corrections_keep_the_long_gaps_and_the_last_lead() {
        let store = open_store(1);
        store.skip_time(at_ms(0), 1_000_000);
        store.correct_time_of_day(at_ms(1), 1_500_001);
        for ms in 2..400 {
            store.skip_time(at_ms(ms), MIN_SKIP_MS);
        }
        assert_eq!(store.timeline().gaps_after(0).len(), 256);
        assert!(store.timeline().is_skipped(1_500_000));
        assert_eq!(store.lead(at_ms(400)), Stamp::from_millis(500_000));
    }
}
