//! The time across a stop: where stamp time goes on, and for how long the cluster ran without a disk.

use std::time::Duration;

use crate::crdt::Record;
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::corrections::{MAX_SKIP_END_MS, MIN_SKIP_MS};
use crate::store::disk::loaded_rows::LoadedRows;
use crate::store::state::core::StoreState;
use crate::store::state::disk_log::Checkpoint;
use crate::time::{Now, Stamp, TimeGap, is_clock_set};

/// A shorter stop counts as running time: the checkpoint of an idle node is that old anyway.
const MIN_OUTAGE_MS: u64 = 3_600_000;

impl Store {
    /// The age of a disk, if the cluster whose rows this store has pulled ran on without it for more than the grace.
    pub(crate) fn age_if_stale(&self, now: Now, disk: &Checkpoint) -> Option<Duration> {
        let core = self.lock();
        let time = core.clock.estimated_cluster_time(now);
        let missed_since = self.oldest_system_stamp()?.max(disk.stamp);
        // A node that never knew another one has no cluster that could have moved on.
        let is_stale = missed_since < core.start_of_grace(time) && !disk.addresses.is_empty();
        is_stale.then(|| time.as_millis() - disk.stamp.as_millis()).map(Duration::from_millis)
    }

    /// Since when the cluster is known to exist; `None` for an empty store.
    pub(in crate::store) fn oldest_system_stamp(&self) -> Option<Stamp> {
        let tables = self.all_tables().into_iter().filter(|table| table.name().is_system());
        tables.flat_map(|table| table.snapshot().into_filter_map(|row| Some(row.meta().stamp))).min()
    }

    /// Sets the time of a store without members from the highest stamp of its disk, and from its present time, which
    /// is the clock of this host or the median of several.
    pub(in crate::store) fn resume_time_alone(&self, core: &mut StoreState, now: Now, stopped: Stamp) {
        let clock_ms = core.stamp_time_ms(now);
        let stopped_ms = stopped.as_millis();
        let lead_ms = core.gaps.timeline.lead_ms(stopped_ms);
        if stopped_ms >= MAX_SKIP_END_MS || is_broken(Rule::BootClockDecides) {
            return;
        }
        if clock_ms + MIN_SKIP_MS >= stopped_ms {
            // The clock has reached the stamps, so no lead is needed any more.
            let time_ms = clock_ms.max(stopped_ms);
            core.set_stamp_time(now, time_ms);
            self.record_stop(core, now, stopped, time_ms, (lead_ms > 0).then_some(0));
        } else if is_clock_set(clock_ms) {
            // A clock that is nearer to the stamps than to their time of day suggests that the lead was the error.
            let lead_ms = if stopped_ms - clock_ms < lead_ms / 2 { 0 } else { lead_ms };
            core.set_stamp_time(now, clock_ms + lead_ms);
            self.record_stop(core, now, stopped, clock_ms + lead_ms, None);
            self.skip_past_stamps(core, now, Some(lead_ms));
        } else {
            core.set_stamp_time(now, stopped_ms);
        }
    }

    /// Keeps the rows whose stamps are of a clock that was set, and whose expiries are of one that was not. Release
    /// 0.1.1 wrote such rows after a boot without a clock. Their ttls begin again at `resumed`.
    pub(in crate::store) fn resume_unset_ttls(
        &self,
        core: &mut StoreState,
        now: Now,
        rows: &LoadedRows,
        resumed: Stamp,
    ) {
        if !is_clock_set(core.stamp_time_ms(now)) {
            return;
        }
        let mut last_written = None;
        let entries = rows.runs().flat_map(|(_, records)| records).map(Record::meta);
        for entry in entries.filter(|entry| entry.expires.is_some() && !entry.is_tombstone) {
            let is_unset = |end: Stamp| !is_clock_set(end.as_millis());
            if is_clock_set(entry.stamp.as_millis()) && entry.expiry(&core.gaps.timeline).is_some_and(is_unset) {
                last_written = last_written.max(Some(entry.stamp));
            }
        }
        let Some(last_written) = last_written else { return };
        // Only a gap that ends after a write extends its row.
        let end_ms = resumed.as_millis().max(last_written.as_millis() + 1);
        if end_ms < MAX_SKIP_END_MS {
            self.record_gap(core, now, TimeGap::resumption(end_ms));
        }
    }

    /// Notes that no node ran between `stopped` and `end_ms`.
    pub(in crate::store) fn record_stop(
        &self,
        core: &mut StoreState,
        now: Now,
        stopped: Stamp,
        end_ms: u64,
        lead_ms: Option<u64>,
    ) {
        // The difference between a clock that was not set and one that is says nothing about the length of the stop.
        let is_outage = is_clock_set(stopped.as_millis()) == is_clock_set(end_ms);
        let gap = TimeGap { start_ms: stopped.as_millis(), end_ms, is_outage, lead_ms };
        if (gap.length_ms() > MIN_OUTAGE_MS || lead_ms.is_some()) && !is_broken(Rule::OutageCountsAsRunning) {
            self.record_gap(core, now, gap);
        }
    }
}
