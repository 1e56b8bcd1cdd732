//! A member that flaps: the others find it Down again and again, and each time it comes back.
//!
//! ```text
//!   found Down, and back ── once ─▶ stays ready
//!                        ── again within half a minute ─▶ unready for 1, 2, 4 … 60 s ── five quiet minutes ─▶ ready
//! ```
//!
//! Each time, the roles that it hosted start elsewhere. If it became a candidate at once, they would move each time. So
//! it declares itself unready for a while: other members are to build the roles. It stays in the view, shares the
//! tables and stays reachable. If no other member can build a role, the unready member builds it. So no role lacks a
//! host, however many members are unready.
//!
//! After a partition, each side has found the other Down, and each side comes back. Only
//! a member that was lost itself counts this as flapping, not the rest of the cluster. A
//! lost member held most of the others as Down, or none of them if it was suspended.
//!
//! If the packets of a member are late, the others find it Down again and again. It also finds them Down,
//! although it receives their packets. Alone in its view, it would start all roles a second time. So an
//! unready member is *late* if it receives packets from members that it holds as Down. A late member
//! builds no roles, and ends those that it runs. The others are alive, and their side runs the roles.

use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::timers::EngineTimer;
use crate::time::Instant;

/// If several members find this node Down within this time, it counts once.
const REJOIN_DEBOUNCE: Duration = Duration::from_secs(5);
/// A node that comes back twice within this time is flapping.
const FLAPPING_WINDOW: Duration = Duration::from_secs(30);
/// The first time for which a flapping node is unready. It doubles with each return.
const MIN_FLAPPING_BACKOFF: Duration = Duration::from_secs(1);
/// The longest time for which a flapping node is unready.
const MAX_FLAPPING_BACKOFF: Duration = Duration::from_secs(60);
/// After this time without a return, the next wait is [`MIN_FLAPPING_BACKOFF`] again.
const FLAPPING_BACKOFF_RESET_TIMEOUT: Duration = Duration::from_secs(300);

/// The recent returns of this node after others had found it Down.
#[derive(Debug, Default)]
pub(super) struct FlapDetector {
    /// When its last return began.
    last_rejoin_at: Option<Instant>,
    backoff: Option<Duration>,
    unready: bool,
    late: bool,
    any_down: DebouncedFlag,
    most_down: DebouncedFlag,
}

/// A flag that counts as set for [`REJOIN_DEBOUNCE`] after it was cleared.
#[derive(Debug, Default)]
struct DebouncedFlag {
    is_set: bool,
    until: Option<Instant>,
}

impl DebouncedFlag {
    fn set(&mut self, now: Instant, is: bool) {
        if self.is_set {
            self.until = Some(now);
        }
        self.is_set = is;
    }

    fn was_recently_set(&self, now: Instant) -> bool {
        self.is_set || self.until.is_some_and(|until| now.since(until) < REJOIN_DEBOUNCE)
    }
}

impl FlapDetector {
    /// Whether other members should build roles, if they can.
    pub(super) fn should_avoid_hosting_roles(&self) -> bool {
        self.unready
    }

    /// How long the present time of being unready lasts in all.
    pub(super) fn unready_wait(&self) -> Option<Duration> {
        self.backoff.filter(|_| self.unready)
    }

    /// Whether this node builds no roles because it answers too late.
    pub(super) fn is_responding_too_slowly(&self) -> bool {
        self.late
    }

    /// Records that this node was lost and came back. If it is flapping, returns how long it is unready from now on.
    fn record_rejoin(&mut self, now: Instant) -> Option<Duration> {
        let since = self.last_rejoin_at.map(|last| now.since(last));
        if since.is_some_and(|since| since < REJOIN_DEBOUNCE) {
            return None;
        }
        self.last_rejoin_at = Some(now);
        if since.is_none_or(|since| since > FLAPPING_BACKOFF_RESET_TIMEOUT) {
            self.backoff = None;
        }
        if since.is_none_or(|since| since > FLAPPING_WINDOW) {
            return None;
        }
        let wait = self.backoff.map_or(MIN_FLAPPING_BACKOFF, |wait| (wait * 2).min(MAX_FLAPPING_BACKOFF));
        self.backoff = Some(wait);
        Some(wait)
    }
}

impl LocalMember {
    pub(in crate::engine) fn unready_problem(&self) -> Option<Event> {
        self.flapping.unready_wait().map(|wait| Event::Unready { wait })
    }

    /// Determines whether this node is late, and declares it if that changes.
    pub(in crate::engine) fn update_slow_responder_flag(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
    ) {
        let late = self.flapping.unready && members.has_traffic_from_down_members(cx);
        if std::mem::replace(&mut self.flapping.late, late) != late && cx.is_ready() && !cx.is_leaving() {
            self.publish_member_info(cx, members, system);
        }
    }

    /// Updates whether any, and whether most, members are Down, after one went Down, came back or stopped counting.
    pub(in crate::engine) fn on_down_members_changed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
    ) {
        let now = cx.now.instant;
        let down = members.counted_down_members(cx).count();
        self.flapping.any_down.set(now, down > 0);
        self.flapping.most_down.set(now, down > members.counted_members(cx).count() - down);
        self.update_slow_responder_flag(cx, members, system);
    }

    /// Handles the return of this node after others had found it Down. By now it may hold them as alive again.
    pub(in crate::engine) fn on_self_rejoined(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
    ) {
        let now = cx.now.instant;
        if self.flapping.any_down.was_recently_set(now) && !self.flapping.most_down.was_recently_set(now) {
            return;
        }
        let wait = self.flapping.record_rejoin(now);
        if let Some(wait) = wait.filter(|_| cx.is_ready() && !cx.is_leaving()) {
            self.flapping.unready = true;
            cx.timers.set(EngineTimer::UnreadyTimeout, now + wait);
            self.update_slow_responder_flag(cx, members, system);
            self.publish_member_info(cx, members, system);
            cx.emit_event(Event::Unready { wait });
        }
    }

    /// Ends the time for which this node is unready, unless it is late.
    pub(in crate::engine) fn on_flapping_backoff_expired(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
    ) {
        if self.flapping.late {
            cx.timers.set(EngineTimer::UnreadyTimeout, cx.now.instant + MIN_FLAPPING_BACKOFF);
            return;
        }
        self.flapping.unready = false;
        if cx.is_ready() && !cx.is_leaving() {
            self.publish_member_info(cx, members, system);
            cx.emit_event(Event::Ready);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_returns_double_the_wait_until_a_quiet_time() {
        let mut flapping = FlapDetector::default();
        let mut at =
            |second| flapping.record_rejoin(Instant::ZERO + Duration::from_secs(second)).map(|wait| wait.as_secs());
        assert_eq!([at(100), at(102), at(104)], [None; 3], "one time, of which several tell");
        assert_eq!([at(120), at(145), at(170)], [Some(1), Some(2), Some(4)]);
        assert_eq!([at(300), at(310)], [None, Some(8)], "so much later is not flapping, and not forgotten");
        assert_eq!([320, 330, 340, 350].map(&mut at), [Some(16), Some(32), Some(60), Some(60)]);
        assert_eq!([at(700), at(710)], [None, Some(1)]);
    }
}
