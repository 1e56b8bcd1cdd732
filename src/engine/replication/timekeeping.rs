//! Keeps the time of the cluster: follows the other members, and corrects it when most clocks agree on another time.
//!
//! ```text
//!   median of the members' stamp times ── near ─▶ slew        far for 3 s ─▶ step
//!   stamps ahead of stamp time ────────── for 5 s ─▶ skip; the time of day stays
//!   most hosts' clocks differ alike ───── for 30 s ─▶ the member with the lowest id corrects the time of day
//! ```
//!
//! A member whose clock differs from the time of day says so in an owner row. With right clocks there is no such row.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Replication;
use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::id::ReplicaId;
use crate::roles::Electorate;
use crate::sabotage::{Rule, is_broken};
use crate::store::MIN_SKIP_MS;
use crate::time::span::saturating_millis;
use crate::time::{Instant, MAX_CLOCK_DRIFT, Now, is_clock_set};
use crate::wire;

/// The name of the owner row, in the table of members.
const CLOCK_VOTE_ROW_KEY: &[u8] = b"clock";

/// A smaller error is slewed away within minutes.
const MIN_CORRECTION_MS: u64 = 5_000;

/// Clocks agree if they differ by at most this.
const MAX_VOTE_SPREAD_MS: u64 = 2_000;

/// Meanwhile a skip reaches all members, and a node that was away gets the gaps that it has missed.
const STEP_DELAY: Duration = Duration::from_secs(3);

/// A larger lag extends no delay. It may be a skip whose gap has not arrived yet, and that gap would extend it again.
const MAX_TIME_LAG_MS: u64 = 60_000;

/// Longer than [`STEP_DELAY`]: if this node's own time is behind, it steps instead.
const CATCH_UP_DELAY: Duration = Duration::from_secs(5);

/// Meanwhile nodes that start together have joined.
const CORRECTION_DELAY: Duration = Duration::from_secs(30);

/// What a member says whose clock differs from the time of day.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct ClockVote {
    /// Its clock minus the time of day.
    error_ms: i64,
    /// The stamp time of the vote. A later gap voids it.
    at_ms: u64,
}

/// Since when a condition has held.
#[derive(Debug, Default)]
struct Debounce(Option<Instant>);

impl Debounce {
    /// Returns whether the condition has held for `delay`, and then begins anew.
    fn is_due(&mut self, now: Instant, holds: bool, delay: Duration) -> bool {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.take_if(|since| now.since(*since) >= delay).is_some()
    }
}

#[derive(Debug, Default)]
pub(super) struct Timekeeping {
    step: Debounce,
    catch_up: Debounce,
    correction: Debounce,
    own_vote: Option<ClockVote>,
    /// When a digest last showed that this node is behind.
    lag_seen_at: Option<Instant>,
    /// The last reading of the time of day.
    last_reading: Option<Now>,
}

impl Replication {
    /// Follows the median of the times that the members announce.
    pub(in crate::engine) fn update_clock_offset(&mut self, cx: &Context) {
        let time_ms = cx.store.estimated(cx.now).as_millis();
        let timeline = cx.store.timeline();
        self.peers.time.set_lead_ms(timeline.lead_ms(time_ms));
        let counts = |offset_ms| is_clock_set(cx.now.wall_ms.saturating_add_signed(offset_ms));
        let next = self.peers.time_after_following_median(cx.now.instant, counts);
        let change_ms = next.offset_ms().saturating_sub(self.peers.time.offset_ms());
        let is_far = change_ms.unsigned_abs() >= MIN_SKIP_MS;
        if self.timekeeping.step.is_due(cx.now.instant, is_far, STEP_DELAY) {
            // If this node has shared the time of those members, it was suspended, and the difference has passed.
            let is_skip = timeline.is_skipped(time_ms) || !self.peers.has_shared_time_with(next.offset_ms());
            if change_ms > 0 && is_skip && can_correct_time(cx) {
                cx.store.skip_time(cx.now, change_ms.unsigned_abs());
            }
            self.peers.time = next;
            cx.store.set_time_lag(Duration::ZERO);
        } else if !is_far {
            self.peers.time = next;
            if self.timekeeping.lag_seen_at.take_if(|at| cx.now.instant.since(*at) >= STEP_DELAY).is_some() {
                cx.store.set_time_lag(Duration::ZERO);
            }
        }
        cx.store.set_clock_offset_ms(cx.now, self.peers.time.offset_ms());
    }

    /// Takes the time in any digest of a member. However late that digest is, the member has reached this time.
    pub(super) fn note_time_lag(&mut self, cx: &Context, member: ReplicaId, announced_ms: u64) {
        let lag_ms = announced_ms.saturating_sub(cx.now.wall_ms.saturating_add_signed(self.peers.time.offset_ms()));
        let has_shared_time = || self.peers.get(member).is_some_and(|peer| peer.has_shared_time);
        if (MIN_SKIP_MS..=MAX_TIME_LAG_MS).contains(&lag_ms) && has_shared_time() {
            self.timekeeping.lag_seen_at = Some(cx.now.instant);
            cx.store.set_time_lag(Duration::from_millis(lag_ms));
        }
    }

    /// Takes a skip that has arrived from another member.
    pub(in crate::engine) fn follow_skip(&mut self, cx: &Context) {
        if cx.has_joined_or_founded_cluster() && cx.store.follow_skip(cx.now) {
            self.adopt_time_of_store(cx);
        }
    }

    /// Call this after the store has moved its own time.
    pub(in crate::engine) fn adopt_time_of_store(&mut self, cx: &Context) {
        let offset_ms = cx.store.estimated(cx.now).as_millis().wrapping_sub(cx.now.wall_ms).cast_signed();
        self.peers.on_time_skipped(offset_ms);
        cx.store.set_time_lag(Duration::ZERO);
    }

    /// The host's clock was set. Local tables, and a node without members, have no other clock to wait for.
    pub(in crate::engine) fn on_wall_clock_step(&mut self, cx: &mut Context, members: &Members, stepped_ms: i64) {
        self.peers.on_wall_clock_step(stepped_ms);
        self.update_clock_offset(cx);
        if is_clock_set(cx.now.wall_ms) {
            cx.store.unsent().correct_time_of_day(cx.now, cx.now.wall_ms);
        }
        if members.counted_members(cx).count() == 1 && own_clock_error_ms(cx).is_some() && can_correct_time(cx) {
            self.timekeeping.report_step(cx);
            cx.store.correct_time_of_day(cx.now, cx.now.wall_ms);
            self.adopt_time_of_store(cx);
        }
    }

    /// Call this once a second.
    pub(in crate::engine) fn keep_time(&mut self, cx: &mut Context, members: &Members) {
        self.update_clock_offset(cx);
        if !can_correct_time(cx) {
            return;
        }
        let now = cx.now;
        let is_steady = self.timekeeping.step.0.is_none();
        let is_behind = is_steady && cx.store.are_stamps_ahead(now);
        if self.timekeeping.catch_up.is_due(now.instant, is_behind, CATCH_UP_DELAY) {
            cx.store.catch_up_with_stamps(now);
            self.adopt_time_of_store(cx);
        }
        self.timekeeping.vote(cx);
        let is_first = members.live_roster_peers().first().is_none_or(|peer| cx.own_id < *peer);
        let error_ms = if is_first && is_steady { agreed_clock_error_ms(cx, members) } else { None };
        if self.timekeeping.correction.is_due(now.instant, error_ms.is_some(), CORRECTION_DELAY) {
            let right_ms = cx.store.time_of_day(now).as_millis().saturating_add_signed(error_ms.unwrap_or(0));
            cx.store.correct_time_of_day(now, right_ms);
            self.adopt_time_of_store(cx);
        }
        self.timekeeping.report_step(cx);
    }
}

impl Timekeeping {
    fn vote(&mut self, cx: &Context) {
        let Some(error_ms) = own_clock_error_ms(cx) else {
            if self.own_vote.take().is_some() {
                cx.set_member_row(CLOCK_VOTE_ROW_KEY, None);
            }
            return;
        };
        let is_current = |vote: ClockVote| {
            vote.is_valid(cx) && vote.error_ms.abs_diff(error_ms) < saturating_millis(MAX_CLOCK_DRIFT) / 2
        };
        if !self.own_vote.is_some_and(is_current) {
            let vote = ClockVote { error_ms, at_ms: cx.store.estimated(cx.now).as_millis() };
            cx.set_member_row(CLOCK_VOTE_ROW_KEY, Some(&wire::encode(&vote)));
            self.own_vote = Some(vote);
        }
    }

    fn report_step(&mut self, cx: &mut Context) {
        let reading = Now::new(cx.now.instant, cx.store.time_of_day(cx.now).as_millis());
        let stepped_ms = self.last_reading.replace(reading).and_then(|last| reading.stepped_ms(last)).unwrap_or(0);
        if stepped_ms.unsigned_abs() >= MIN_SKIP_MS {
            let before = Now::new(reading.instant, reading.wall_ms.saturating_add_signed(-stepped_ms));
            cx.emit_event(Event::TimeCorrected { from: before.wall_time(), to: reading.wall_time() });
        }
    }
}

impl ClockVote {
    fn is_valid(self, cx: &Context) -> bool {
        let time_ms = cx.store.estimated(cx.now).as_millis();
        cx.store.timeline().gaps_after(self.at_ms).first().is_none_or(|gap| gap.end_ms > time_ms)
    }
}

/// The problem of a cluster whose time differs from the clocks of most members.
pub(in crate::engine) fn wrong_time_problem(cx: &Context, members: &Members) -> Option<Event> {
    let error_ms = agreed_clock_error_ms(cx, members)?;
    let from = cx.store.time_of_day(cx.now);
    let to = crate::time::WallTime::from_millis(from.as_millis().saturating_add_signed(error_ms));
    Some(Event::TimeCorrected { from, to })
}

fn can_correct_time(cx: &Context) -> bool {
    cx.has_joined_or_founded_cluster() && !cx.is_leaving()
}

/// The host's clock minus the time of day, if that calls for a correction.
fn own_clock_error_ms(cx: &Context) -> Option<i64> {
    let error_ms = cx.now.wall_ms.wrapping_sub(cx.store.time_of_day(cx.now).as_millis()).cast_signed();
    let is_wrong = error_ms.unsigned_abs() > MIN_CORRECTION_MS && !is_broken(Rule::TimeNeverCorrected);
    (is_wrong && is_clock_set(cx.now.wall_ms)).then_some(error_ms)
}

/// The error on which more than half of the members agree. Silent members count, so the smaller side of a split keeps
/// the time.
fn agreed_clock_error_ms(cx: &Context, members: &Members) -> Option<i64> {
    let mut errors = Vec::new();
    for (member, row) in cx.member_rows(CLOCK_VOTE_ROW_KEY) {
        let Ok(vote) = wire::decode::<ClockVote>(&row) else { continue };
        if vote.is_valid(cx) && (member == cx.own_id || members.live_roster_peers().contains(&member)) {
            errors.push(vote.error_ms);
        }
    }
    errors.sort_unstable();
    let voters = members.counted_members(cx).filter(|member| !members.known_dead.contains(member)).count();
    let majority = Electorate::Voters(voters).quorum();
    let agreeing =
        errors.windows(majority).find(|votes| votes[0].abs_diff(votes[majority - 1]) <= MAX_VOTE_SPREAD_MS)?;
    Some(agreeing[majority / 2])
}
