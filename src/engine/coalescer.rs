//! Processes changes in batches if there are many members or many roles.
//!
//! ```text
//!   input ─▶ its subsystem ─▶ change ─┬─ few members and roles, or the pause is over ─▶ process now
//!                                     └─ otherwise ─▶ process all changes together after the pause
//! ```
//!
//! The peers, the watch ring, the assignment input, the agreement and the status each read every
//! member when they are updated. If a thousand nodes join at once, each of them receives thousands of
//! changes within a second or two. If a thousand roles start, each node receives thousands of claims.
//!
//! While members join one after the other, there is no agreement: each joining node changes what the members have to
//! agree on, and most digests differ. So the pause grows with each joining node, and fingerprint reports and digests
//! wait until no member has joined for a while. Any other change ends this at once, because the roles of a dead member
//! must not wait.

use std::time::Duration;

use crate::time::Instant;

/// The settle time divided by this is the minimum pause. Changes that wait are also processed before each
/// deadline of the agreement, so that no deadline acts on outdated assignment input.
const SETTLE_TO_COALESCE_DELAY_DIVISOR: u32 = 10;

/// A small cluster that batches fewer roles than this pauses proportionally less. Its batches cost less, and each step
/// of a failover may wait for a pause.
const ROLES_FOR_FULL_COALESCE_DELAY: u32 = 256;

/// During a join burst, the pause grows by this for each joining node. Its limit is [`MAX_JOIN_COALESCE_DELAY`], or
/// [`MAX_JOIN_COALESCE_DELAY_PER_MEMBER`] times the number of members if that is more.
const COALESCE_DELAY_PER_JOIN: Duration = Duration::from_millis(10);
const MAX_JOIN_COALESCE_DELAY: Duration = Duration::from_millis(100);
const MAX_JOIN_COALESCE_DELAY_PER_MEMBER: Duration = Duration::from_millis(8);

/// The pause lasts at least this long for each role, if there are many: processing all of them takes longer then.
const MIN_COALESCE_DELAY_PER_ROLE: Duration = Duration::from_micros(5);

/// The minimum pause for each member of a large cluster: the member sets and the watch ring are computed again.
const MIN_COALESCE_DELAY_PER_MEMBER: Duration = Duration::from_micros(150);

/// From this many joining nodes on, fingerprint reports and digests wait. So a single joining node costs no time.
const MIN_JOINS_PER_BURST: u32 = 3;

/// A join burst ends when no member has joined for this many times the average interval between its joins, but
/// within [`MIN_JOIN_BURST_QUIET_PERIOD`] and [`MAX_JOIN_BURST_QUIET_PERIOD`]. How fast nodes join depends on the size
/// of the cluster, and on how many of them share a host.
const JOIN_BURST_QUIET_PERIOD_FACTOR: u32 = 4;
const MIN_JOIN_BURST_QUIET_PERIOD: Duration = Duration::from_millis(50);
const MAX_JOIN_BURST_QUIET_PERIOD: Duration = Duration::from_millis(300);

/// The quiet period is also at least this times the square of the number of members, up to
/// [`MAX_LONG_JOIN_BURST_QUIET_PERIOD`]. A burst that ends too early costs a round of reports, whose work grows with
/// that square. The work delays the next joining node, which ends the next burst.
const JOIN_BURST_QUIET_PERIOD_PER_PAIR: Duration = Duration::from_micros(12);
const MAX_LONG_JOIN_BURST_QUIET_PERIOD: Duration = Duration::from_secs(2);

/// Up to the same limit, the quiet period is at least this many times the lateness that probes allow for. A contact
/// node that waits for the processor admits its joining nodes in batches with long gaps.
const LATENESS_TO_QUIET_PERIOD_FACTOR: u32 = 3;

/// Reports and digests wait for at most this long, however many members still join. This is half of the time after
/// which missing roles start without agreement.
const MAX_JOIN_BURST_DURATION: Duration = Duration::from_secs(5);

/// While no role waits for agreement, a burst may last this long for each member, up to the second limit.
const MAX_JOIN_BURST_DURATION_PER_MEMBER: Duration = Duration::from_millis(75);
const MAX_LONG_JOIN_BURST_DURATION: Duration = Duration::from_secs(30);

/// After a burst has lasted for [`MAX_JOIN_BURST_DURATION`], no new one begins for at least this long.
/// Otherwise the next three joining nodes would again delay the reports and digests that are overdue.
const JOIN_BURST_COOLDOWN: Duration = Duration::from_millis(300);

/// After a burst, reports wait for the declarations of its joining nodes for at most this long for each member, up to
/// the second limit. A round of reports that begins without the last one has to be repeated.
const MAX_DECLARATION_WAIT_PER_MEMBER: Duration = Duration::from_millis(20);
const MAX_DECLARATION_WAIT: Duration = Duration::from_secs(8);

/// Decides whether changes are processed now or after a pause.
#[derive(Debug)]
pub(in crate::engine) struct ChangeCoalescer {
    is_pause_over: bool,
    /// Whether this turn has processed all roles, and they are many. The node acts on
    /// the results in the next turn, so that it can answer other nodes in between.
    is_turn_budget_spent: bool,
    last_processed_at: Option<Instant>,
    pause: Duration,
    /// The pause if no member joins.
    min_pause: Duration,
    settle: Duration,
    /// By how much members answer late.
    measured_lateness: Duration,
    /// By how much members are expected to answer late, also because many join.
    expected_lateness: Duration,
    size: MemberAndRoleCounts,
    join_burst: Option<JoinBurst>,
    /// When the last burst ended, unless an urgent change has happened since.
    join_burst_ended_at: Option<Instant>,
    /// Until then, no change waits for joining members.
    urgent_until: Instant,
    /// Whether a role does not run where it should.
    has_waiting_role: bool,
}

/// How many members and roles there are.
#[derive(Clone, Copy, Default, Debug)]
pub(in crate::engine) struct MemberAndRoleCounts {
    /// The number of members, or 0 if they are few.
    pub(in crate::engine) members: usize,
    /// The number of roles, or 0 if they are few.
    pub(in crate::engine) roles: usize,
}

impl MemberAndRoleCounts {
    fn base_pause(self, settle: Duration) -> Duration {
        let full = settle / SETTLE_TO_COALESCE_DELAY_DIVISOR;
        if self.members > 0 || self.roles == 0 {
            return full;
        }
        full.min(saturating_mul_duration(full, self.roles) / ROLES_FOR_FULL_COALESCE_DELAY)
    }
}

fn saturating_mul_duration(time: Duration, count: usize) -> Duration {
    time.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}

/// Members that join one after the other.
#[derive(Clone, Copy, Debug)]
struct JoinBurst {
    first: Instant,
    last: Instant,
    count: u32,
}

impl JoinBurst {
    /// When the quiet period after the last join is over, unless another member joins.
    fn quiet_period_ends_at(&self, limits: JoinBurstLimits) -> Instant {
        let distance = self.last.since(self.first).checked_div(self.count.saturating_sub(1));
        let rest = distance.map_or(MAX_JOIN_BURST_QUIET_PERIOD, |distance| distance * JOIN_BURST_QUIET_PERIOD_FACTOR);
        self.last + rest.clamp(MIN_JOIN_BURST_QUIET_PERIOD, MAX_JOIN_BURST_QUIET_PERIOD).max(limits.min_quiet_period)
    }

    /// When the burst ends, unless another member joins.
    fn ends_at(&self, limits: JoinBurstLimits) -> Instant {
        self.quiet_period_ends_at(limits).min(self.first + limits.max_duration)
    }
}

/// The limits of a burst that depend on the timers and on the size of the cluster.
#[derive(Clone, Copy, Debug)]
struct JoinBurstLimits {
    min_quiet_period: Duration,
    max_duration: Duration,
}

impl ChangeCoalescer {
    pub(in crate::engine) fn new() -> Self {
        Self {
            is_pause_over: true,
            is_turn_budget_spent: false,
            last_processed_at: None,
            pause: Duration::ZERO,
            min_pause: Duration::ZERO,
            settle: Duration::ZERO,
            measured_lateness: Duration::ZERO,
            expected_lateness: Duration::ZERO,
            size: MemberAndRoleCounts::default(),
            join_burst: None,
            join_burst_ended_at: None,
            urgent_until: Instant::ZERO,
            has_waiting_role: false,
        }
    }

    /// Waits longer while members answer late, so that an overloaded cluster does less work.
    ///
    /// `measured` lengthens every pause. `expected` lengthens the quiet period of a burst, and the pause of changes
    /// that are not urgent. It outlasts a burst, so the next one does not begin with short pauses.
    pub(in crate::engine) fn set_lateness(&mut self, measured: Duration, expected: Duration) {
        (self.measured_lateness, self.expected_lateness) = (measured, expected);
    }

    /// Whether to process changes now, or to wait for more of them.
    pub(in crate::engine) fn can_process_now(&self) -> bool {
        self.is_pause_over && !self.is_turn_budget_spent
    }

    /// Whether to report changes to the application now, or to wait for more of them.
    pub(in crate::engine) fn can_publish_now(&self) -> bool {
        self.is_pause_over
    }

    /// Records that changes were processed.
    pub(in crate::engine) fn mark_processed(&mut self, now: Instant) {
        self.last_processed_at = Some(now);
    }

    /// Records that roles were processed.
    pub(in crate::engine) fn mark_roles_processed(&mut self, now: Instant, are_many: bool) {
        self.mark_processed(now);
        self.is_turn_budget_spent = are_many;
    }

    /// Starts a turn. Its changes may be processed `at_once`, or after a pause.
    pub(in crate::engine) fn begin_engine_turn(
        &mut self,
        now: Instant,
        settle: Duration,
        size: MemberAndRoleCounts,
        at_once: bool,
    ) {
        let for_all = saturating_mul_duration(MIN_COALESCE_DELAY_PER_ROLE, size.roles)
            .max(saturating_mul_duration(MIN_COALESCE_DELAY_PER_MEMBER, size.members));
        (self.settle, self.size) = (settle, size);
        let limits = self.burst_limits();
        let over = self.join_burst.take_if(|joins| now >= joins.ends_at(limits));
        if let Some(joins) = over.filter(|joins| joins.count >= MIN_JOINS_PER_BURST) {
            self.join_burst_ended_at = Some(joins.ends_at(limits));
        }
        if over.is_some_and(|joins| joins.ends_at(limits) < joins.quiet_period_ends_at(limits)) {
            self.urgent_until = now + JOIN_BURST_COOLDOWN.max(settle.saturating_mul(2));
        }
        self.min_pause = for_all.max(size.base_pause(settle)).max(self.measured_lateness * 2);
        let others = self.join_burst.map_or(0, |joins| joins.count.saturating_sub(1));
        let longest = self.scale_delay_by_cluster_size(MAX_JOIN_COALESCE_DELAY, MAX_JOIN_COALESCE_DELAY_PER_MEMBER);
        self.pause = self.min_pause.max(COALESCE_DELAY_PER_JOIN.saturating_mul(others).min(longest));
        if self.urgent_until <= now {
            self.pause = self.pause.max(self.expected_lateness * 2);
        }
        if std::mem::take(&mut self.is_turn_budget_spent) {
            // Processing all roles took time. The pause starts only now; otherwise there would be none.
            self.last_processed_at = Some(now);
        }
        self.is_pause_over = at_once || self.has_pause_elapsed(now);
    }

    fn burst_limits(&self) -> JoinBurstLimits {
        let long = saturating_mul_duration(MAX_JOIN_BURST_DURATION_PER_MEMBER, self.size.members);
        let long = if self.has_waiting_role { Duration::ZERO } else { long.min(MAX_LONG_JOIN_BURST_DURATION) };
        let for_pairs = saturating_mul_duration(JOIN_BURST_QUIET_PERIOD_PER_PAIR, self.size.members.pow(2));
        let for_lateness = self.expected_lateness * LATENESS_TO_QUIET_PERIOD_FACTOR;
        let min_quiet_period = for_pairs.max(for_lateness).min(MAX_LONG_JOIN_BURST_QUIET_PERIOD).max(self.settle);
        JoinBurstLimits { min_quiet_period, max_duration: MAX_JOIN_BURST_DURATION.max(self.settle).max(long) }
    }

    /// Sets whether a role does not run where it should. Only a burst without such a role may be long.
    pub(in crate::engine) fn set_has_waiting_role(&mut self, has_waiting_role: bool) {
        self.has_waiting_role = has_waiting_role;
    }

    /// Whether the pause is over.
    fn has_pause_elapsed(&self, now: Instant) -> bool {
        self.last_processed_at.is_none_or(|last| now.since(last) >= self.pause)
    }

    /// When to process the changes that have to wait, if any have to.
    pub(in crate::engine) fn next_deadline(&self) -> Option<Instant> {
        let last = self.last_processed_at.filter(|_| !self.can_process_now())?;
        let end = last + self.pause;
        // The pause returns to its minimum when the join burst ends.
        Some(self.join_burst.map_or(end, |joins| joins.ends_at(self.burst_limits()).clamp(last + self.min_pause, end)))
    }

    /// Ends the current pause, so that waiting changes are processed now.
    pub(in crate::engine) fn skip_pause(&mut self) {
        (self.is_pause_over, self.is_turn_budget_spent) = (true, false);
    }

    /// This many members joined a large cluster.
    pub(in crate::engine) fn on_members_joined(&mut self, now: Instant, count: usize) {
        if self.urgent_until <= now {
            let joins = self.join_burst.get_or_insert(JoinBurst { first: now, last: now, count: 0 });
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            (joins.last, joins.count) = (now, joins.count.saturating_add(count));
        }
    }

    /// This node joined a large cluster itself. Reconstructs the burst from `inherited_timers`: how long before it each
    /// other member joined.
    pub(in crate::engine) fn init_join_burst(&mut self, now: Instant, mut inherited_timers: Vec<Duration>) {
        inherited_timers.sort_unstable();
        let JoinBurstLimits { min_quiet_period, max_duration } = self.burst_limits();
        let (mut count, mut first) = (1, Duration::ZERO);
        for age in inherited_timers.into_iter().take_while(|age| *age < max_duration) {
            if age - first > MAX_JOIN_BURST_QUIET_PERIOD.max(min_quiet_period) {
                break;
            }
            (count, first) = (count + 1, age);
        }
        self.join_burst = Some(JoinBurst { first: now - first, last: now, count });
    }

    /// Handles any change other than a join. It ends the join burst, and only the minimum pause applies to it and
    /// to its consequences.
    pub(in crate::engine) fn on_urgent_change(&mut self, now: Instant) {
        (self.join_burst, self.join_burst_ended_at) = (None, None);
        self.urgent_until = now + self.settle.saturating_mul(2);
        self.pause = self.min_pause;
        self.is_pause_over |= self.has_pause_elapsed(now);
    }

    /// `pause`, or `each` times the number of members of a large cluster if that is more.
    pub(in crate::engine) fn scale_delay_by_cluster_size(&self, pause: Duration, each: Duration) -> Duration {
        pause.max(saturating_mul_duration(each, self.size.members))
    }

    /// When the current join burst ends, unless another member joins. `None` if there is no burst.
    pub(in crate::engine) fn join_burst_end(&self, now: Instant) -> Option<Instant> {
        let joins = self.join_burst.filter(|joins| joins.count >= MIN_JOINS_PER_BURST)?;
        Some(joins.ends_at(self.burst_limits())).filter(|ends| now < *ends)
    }

    /// Until when the declarations of the joining nodes of the last burst are worth waiting for, if that is still to
    /// come.
    pub(in crate::engine) fn declaration_deadline(&self, now: Instant) -> Option<Instant> {
        let wait =
            saturating_mul_duration(MAX_DECLARATION_WAIT_PER_MEMBER, self.size.members).min(MAX_DECLARATION_WAIT);
        self.join_burst_ended_at.map(|ended_at| ended_at + wait).filter(|deadline| now < *deadline)
    }

    /// Whether there is a join burst, or the declarations of its joining nodes may still be on their way.
    pub(in crate::engine) fn are_many_joining(&self, now: Instant) -> bool {
        self.join_burst_end(now).or(self.declaration_deadline(now)).is_some()
    }

    /// How many members have joined in the current burst.
    pub(in crate::engine) fn joins_in_burst(&self) -> u32 {
        self.join_burst.map_or(0, |joins| joins.count)
    }
}

#[cfg(test)]
#[path = "coalescer_tests.rs"]
mod tests;
