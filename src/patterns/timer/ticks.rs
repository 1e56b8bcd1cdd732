//! [`Ticks`] and [`Tick`]: waiting for the slots of one timer, and recording them.

use std::fmt;
use std::time::Duration;

use crdts::CvRDT;

use super::error::TimerError;
use super::open_timers::OpenTimers;
use super::rows::{TimerKey, TimerProgress, TimerTable, make_room_for_timer, open_timer_table};
use super::schedule::Schedule;
use crate::cluster::node::Node;
use crate::cluster::role::RoleContext;
use crate::cluster::table::WaitError;
use crate::engine::Event;
use crate::roles::RoleSpec;
use crate::sabotage::{Rule, is_broken};
use crate::time::{Instant, WallTime};
use crate::util::log::log;
use crate::util::text::Escaped;

/// The longest sleep of a timer. The time of the cluster may be corrected, and rows of other instances may arrive.
const MAX_TIMER_SLEEP: Duration = Duration::from_secs(1);

/// A slot that is done, and further ahead than this, shows that the time went back: members differ by less.
const MAX_PROGRESS_AHEAD: Duration = Duration::from_secs(3);

/// The pause after a tick that was dropped without being done.
const TICK_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// An open [timer](crate::timer), which yields a [`Tick`] whenever a scheduled time is due. Created by
/// [`RoleContext::ticks`].
///
/// Dropping a `Ticks` does not erase the timer's stored progress.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use std::time::Duration;
/// use unisono::{RoleContext, RoleSpec, timer::Every};
///
/// let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
/// let reporter = move |context: RoleContext| {
///     let report = report.clone();
///     async move {
///         let mut ticks = context.ticks("report", Every::new(Duration::from_millis(50)))?;
///         while let Some(tick) = ticks.next().await {
///             report.send(tick.slot())?;
///             tick.done()?;
///         }
///         Ok(())
///     }
/// };
/// let cluster = builder.role_kind("reporter", reporter).role(RoleSpec::new("reporter")).start().await?;
///
/// let slot = reports.recv().await.ok_or("the role has stopped")?;
/// assert_eq!(slot.as_millis() % 50, 0);
/// assert_eq!(cluster.timers()[0].name, "report");
/// # Ok(()) }).unwrap();
/// ```
#[must_use = "a timer ticks only while `next` is awaited"]
pub struct Ticks {
    context: RoleContext,
    table: TimerTable,
    key: TimerKey,
    schedule: Box<dyn Schedule>,
    /// All that this instance knows of the row, and has done itself.
    progress: TimerProgress,
    /// No tick is returned before this instant.
    retry_at: Instant,
}

/// A timer's request to do the work for one *slot* (scheduled time). Call [`done`](Self::done) after the work.
///
/// If the tick is dropped instead, the slot stays pending: the timer ticks again after one second, with the latest slot
/// that is due by then.
#[derive(Debug)]
#[must_use = "the tick is delivered again until `done` is called"]
pub struct Tick<'a> {
    ticks: &'a mut Ticks,
    slot: WallTime,
    missed: u64,
}

/// What a timer does next.
enum TimerStep {
    Tick { slot: WallTime, missed: u64 },
    Sleep(Duration),
}

impl RoleContext {
    /// Opens a [timer](crate::timer) of this role. The name must have 1 to 128 bytes, and be unique within the role.
    /// [`Ticks`] has an example.
    ///
    /// A new timer starts with the first slot (scheduled time) after this call. An existing timer resumes after its
    /// last completed slot, even if the schedule has changed.
    ///
    /// A cluster stores up to 20,000 timers in the table `unisono.timers`, so do not use that table name. A removed
    /// role keeps its timers, and resumes them if it is added again. When the table is full, opening a new timer
    /// deletes the timers of roles and nodes that no longer exist.
    ///
    /// # Errors
    ///
    /// Returns [`TimerError::TooMany`] if the table is full and no timer can be deleted. Returns another [`TimerError`]
    /// if the name is invalid, the timer is already open, the schedule does not advance, or the table cannot be opened
    /// or written.
    #[doc(alias("timer", "reminder", "cron"))]
    pub fn ticks(&self, name: &str, schedule: impl Schedule) -> Result<Ticks, TimerError> {
        if !RoleSpec::is_valid_name(name) {
            return Err(TimerError::Name { bytes: name.len() });
        }
        let (node, table) = (&self.cluster().node, open_timer_table(self.cluster())?);
        let status = node.status();
        let key = TimerKey::new(&status, self.role(), name, self.spec().count);
        if !table.contains_key(&key) {
            make_room_for_timer(&table, &status)?;
        }
        if !OpenTimers::of(node).open(self.role(), name) {
            return Err(TimerError::InUse { role: key.role, name: key.name });
        }
        let progress = TimerProgress { started: Some(node.cluster_time()), finished: None };
        let (context, schedule) = (self.clone(), Box::new(schedule));
        let mut ticks = Ticks { context, table, key, schedule, progress, retry_at: Instant::ZERO };
        // A schedule that is refused leaves no row.
        ticks.oldest_owed_slot()?;
        ticks.sync_row()?;
        ticks.oldest_owed_slot()?;
        Ok(ticks)
    }
}

impl Ticks {
    /// Waits until a slot (scheduled time) is due, and returns a tick for the latest due slot.
    ///
    /// This method never returns a slot at or before one that this role instance knows to be done. While waiting, it
    /// wakes once per second. After a [process pause](crate::guide#paused-processes), it holds the ticks of a singleton
    /// role like that role's mailbox, because another instance may have done the slots meanwhile.
    ///
    /// Returns `None` once the role is asked to stop. After the schedule's last slot, the method waits for that
    /// request.
    ///
    /// Also returns `None`, and logs the reason, if the timer cannot continue because the schedule does not advance or
    /// the node has stopped. A role task that then returns counts as failed, and its next [`RoleContext::ticks`] call
    /// returns the error.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no tick.
    pub async fn next(&mut self) -> Option<Tick<'_>> {
        // Work that is slower than the period always finds a slot, and must not keep other tasks from running.
        tokio::task::coop::consume_budget().await;
        while !self.context.is_stopped() {
            match self.next_step() {
                // Checked after the row was read, because the process may be paused at any point.
                Ok(TimerStep::Tick { .. }) if self.may_lack_progress() => {
                    let gate = self.node().router.pause_gate();
                    tokio::select! {
                        biased;
                        () = self.context.stopped() => {}
                        () = gate.hold(Some(&self.key.role), std::future::ready(())) => {}
                    }
                }
                Ok(TimerStep::Tick { slot, missed }) => return Some(Tick { ticks: self, slot, missed }),
                Ok(TimerStep::Sleep(span)) => {
                    let _ = tokio::time::timeout(span.min(MAX_TIMER_SLEEP), self.context.stopped()).await;
                }
                Err(why) => {
                    let TimerKey { name, role, .. } = &self.key;
                    log!(warn, "the timer {name:?} of the role {role:?} stopped: {}", Escaped(&why));
                    break;
                }
            }
        }
        None
    }

    /// Deletes this timer's stored progress from the cluster. If the timer is opened again, it starts as a new timer.
    ///
    /// # Errors
    ///
    /// Returns [`TimerError::Write`] if the table write fails.
    pub fn remove(self) -> Result<(), TimerError> {
        self.table.remove(&self.key)?;
        Ok(())
    }

    fn node(&self) -> &Node {
        &self.context.cluster().node
    }

    /// Whether a successor may have done slots while this process was paused. A row with a node has no other writer.
    fn may_lack_progress(&self) -> bool {
        self.key.node.is_none() && !self.node().router.pause_gate().is_open(Some(&self.key.role))
    }

    fn next_step(&mut self) -> Result<TimerStep, TimerError> {
        self.sync_row()?;
        let Some(oldest) = self.oldest_owed_slot()? else { return Ok(TimerStep::Sleep(MAX_TIMER_SLEEP)) };
        let now = self.node().cluster_time();
        let wait = oldest.since(now).max(self.retry_at.since(self.node().context.now().instant));
        if !wait.is_zero() {
            return Ok(TimerStep::Sleep(wait));
        }
        let (slot, missed) = self.schedule.catch_up(oldest, now);
        Ok(TimerStep::Tick { slot: slot.clamp(oldest, now), missed })
    }

    /// Merges the row and the progress of this instance, in both directions. The count of a role can change while its
    /// instances run; the progress then goes to the row for the new count.
    fn sync_row(&mut self) -> Result<(), TimerError> {
        let status = self.node().status();
        self.key = TimerKey::new(&status, &self.key.role, &self.key.name, self.context.spec().count);
        let mut stored = self.table.get(&self.key).unwrap_or_default();
        let now = self.node().cluster_time();
        let is_ahead = |progress: TimerProgress| {
            progress.settled_until().since(now) > MAX_PROGRESS_AHEAD && !is_broken(Rule::TimerStaysAhead)
        };
        if is_ahead(self.progress) {
            self.progress = TimerProgress { started: Some(now), finished: None };
        }
        if is_ahead(stored) {
            // A merge would keep the later slot.
            self.table.remove(&self.key)?;
            let TimerKey { role, name, .. } = self.key.clone();
            self.node().emit_event(Event::TimerRewound { role, name, until: stored.settled_until() });
            stored = TimerProgress::default();
        }
        self.progress.merge(stored);
        if self.progress != stored {
            self.table.merge(&self.key, self.progress)?;
        }
        Ok(())
    }

    /// The first slot that is not done, whether or not it is due. Notes it for the metrics.
    fn oldest_owed_slot(&self) -> Result<Option<WallTime>, TimerError> {
        let after = self.progress.settled_until();
        let slot = self.schedule.next_after(after);
        if slot.is_some_and(|slot| slot <= after) {
            return Err(TimerError::NotAdvancing { name: self.key.name.clone(), after });
        }
        let slots = [slot, slot.and_then(|slot| self.schedule.next_after(slot))];
        OpenTimers::of(self.node()).set_owed_slots(&self.key.role, &self.key.name, slots);
        Ok(slot)
    }
}

impl Drop for Ticks {
    fn drop(&mut self) {
        OpenTimers::of(self.node()).close(&self.key.role, &self.key.name);
    }
}

impl fmt::Debug for Ticks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticks").field("role", &self.key.role).field("name", &self.key.name).finish_non_exhaustive()
    }
}

impl Tick<'_> {
    /// Returns this tick's scheduled time. The time is the same on all nodes, however late the tick is, so you can use
    /// it as an idempotency key.
    pub fn slot(&self) -> WallTime {
        self.slot
    }

    /// Returns how many scheduled times were skipped between the last completed tick and this one. If the schedule is a
    /// closure, the count is capped at 10,000.
    pub fn missed(&self) -> u64 {
        self.missed
    }

    /// Records this tick, and all earlier ones, as done.
    ///
    /// The record is a table write: this method returns immediately, and the write reaches the other nodes and the
    /// disks in the background.
    ///
    /// # Errors
    ///
    /// Returns [`TimerError::Write`] if the node has stopped. Another role instance then repeats the tick.
    pub fn done(mut self) -> Result<(), TimerError> {
        self.record()
    }

    /// Records this tick as [`done`](Self::done), and waits up to `timeout` until the record is on this node's disk.
    /// Does not wait on a node without a [data directory](crate::Builder::data_dir).
    ///
    /// # Errors
    ///
    /// Returns the errors of [`done`](Self::done), or [`TimerError::Disk`] if the wait fails. In the latter case the
    /// tick is still done, and the record is written once the disk works again.
    ///
    /// # Cancel safety
    ///
    /// The tick is recorded as done when the future is first polled. Dropping the future after that cancels only the
    /// wait for the disk.
    pub async fn done_durable(mut self, timeout: Duration) -> Result<(), TimerError> {
        self.record()?;
        match self.ticks.context.cluster().wait_durable(timeout).await {
            Ok(()) | Err(WaitError::NoDataDir) => Ok(()),
            Err(why) => Err(why.into()),
        }
    }

    fn record(&mut self) -> Result<(), TimerError> {
        self.ticks.progress.finished = Some(self.slot);
        self.ticks.sync_row()?;
        OpenTimers::of(self.ticks.node()).count_tick(self.missed);
        // For the metrics. The next wait reports a schedule that does not advance.
        let _ = self.ticks.oldest_owed_slot();
        Ok(())
    }
}

impl Drop for Tick<'_> {
    fn drop(&mut self) {
        let is_abandoned = self.ticks.progress.finished < Some(self.slot);
        OpenTimers::of(self.ticks.node()).set_abandoned(&self.ticks.key.role, &self.ticks.key.name, is_abandoned);
        if is_abandoned {
            self.ticks.retry_at = self.ticks.node().context.now().instant + TICK_RETRY_PAUSE;
        }
    }
}
