//! A pause of this process: how the node notices it, and for how long it then holds its mailboxes.
//!
//! ```text
//!   pause ─▶ fetches from all members ─▶ the fence opens, except for each role that has another instance
//!                  ▲                                                          │
//!                  └──────────────── one of the two instances ends ◀──────────┘
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use crate::engine::placement::role_handover_timeout;
use crate::engine::{Engine, HOUSEKEEPING_INTERVAL};
use crate::roles::{ClaimState, RoleSpec};
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The engine is called at least once per [`HOUSEKEEPING_INTERVAL`]. A longer gap than this means that the process was
/// suspended.
const SUSPEND_DETECTION_THRESHOLD: Duration = HOUSEKEEPING_INTERVAL.saturating_add(Duration::from_millis(250));

/// Mailboxes are held at most this many times as long as a start waits for the writes of the previous host.
const MAX_HOLD_FACTOR: u32 = 10;

/// The time from a pause until this node has caught up.
#[derive(Debug)]
pub(in crate::engine) struct Resumption {
    give_up_at: Instant,
    /// Whether a fetch has ended since the pause.
    has_caught_up: bool,
    /// Otherwise it waits for the end of an instance.
    is_fetching: bool,
    /// The roles that had another instance when the last fetch began or ended.
    contested: BTreeSet<String>,
}

impl Engine {
    /// Call this before the clock of the engine is set to `now`. Returns whether the process was suspended, and whether
    /// it was at least paused for so long that members may have found it Down.
    pub(in crate::engine) fn detect_pause(&self, now: Instant) -> (bool, bool) {
        let gap = now.since(self.cx.now.instant);
        let was_suspended = gap > SUSPEND_DETECTION_THRESHOLD;
        let may_be_long = gap > self.backoff.configured.membership.suspicion;
        (was_suspended, was_suspended || (may_be_long && now > self.latest_next_input()))
    }

    /// A later input shows a pause. The suspicion timeout may be far below [`SUSPEND_DETECTION_THRESHOLD`]. A node
    /// without peers can be idle for that long, but then misses no deadline.
    fn latest_next_input(&self) -> Instant {
        let now = self.cx.now.instant;
        let suspicion = self.backoff.configured.membership.suspicion;
        let suspended_at = now + SUSPEND_DETECTION_THRESHOLD;
        self.poll_timeout().map_or(suspended_at, |due| suspended_at.min((now + suspicion).max(due + suspicion / 2)))
    }

    pub(in crate::engine) fn on_process_paused(&mut self) {
        self.witnesses.on_process_paused();
        if self.is_hurt_by_pause() {
            self.cx.store.pause_fence().close();
            self.witnesses.fetch_anew(&self.cx);
            let give_up_at = self.cx.now.instant + role_handover_timeout(&self.cx).saturating_mul(MAX_HOLD_FACTOR);
            self.resumption =
                Some(Resumption { give_up_at, has_caught_up: false, is_fetching: true, contested: BTreeSet::new() });
        }
        self.publish_resumption();
    }

    /// In a large cluster, pauses come from overload, and a fetch by each paused member would add to it.
    fn is_hurt_by_pause(&self) -> bool {
        self.cx.is_ready()
            && !self.cx.has_announced_own_departure()
            && !self.members.live_roster_peers().is_empty()
            && (!self.members.is_large_cluster() || self.placement.locally_running_roles().next().is_some())
            && !is_broken(Rule::PausedServerGoesOn)
    }

    pub(in crate::engine) fn awaits_fetch_after_pause(&self) -> bool {
        self.resumption.as_ref().is_some_and(|resumption| resumption.is_fetching)
    }

    /// Takes the next step after a pause. Returns whether that is a new fetch.
    pub(in crate::engine) fn advance_resumption(&mut self, has_fetched: bool) -> bool {
        let Some(mut resumption) = self.resumption.take() else { return false };
        if self.cx.now.instant >= resumption.give_up_at || self.cx.has_announced_own_departure() {
            self.cx.store.pause_fence().hold_roles(BTreeSet::new());
            return false;
        }
        let mut is_new_fetch = false;
        if resumption.is_fetching && has_fetched {
            resumption.has_caught_up = true;
            resumption.is_fetching = false;
            resumption.contested.extend(self.contested_roles());
            self.cx.store.pause_fence().hold_roles(resumption.contested.clone());
        }
        if !resumption.is_fetching {
            if resumption.contested.is_empty() {
                return false;
            }
            let contested = self.contested_roles();
            if !contested.is_superset(&resumption.contested) {
                // The other instance has written until its end.
                self.witnesses.fetch_anew(&self.cx);
                resumption.contested = contested;
                resumption.is_fetching = true;
                is_new_fetch = true;
            }
        }
        self.resumption = Some(resumption);
        is_new_fetch
    }

    fn contested_roles(&mut self) -> BTreeSet<String> {
        self.system.refresh(&self.cx);
        let contested = self.placement.locally_running_roles().filter(|(.., spec)| self.is_contested(spec));
        contested.map(|(role, ..)| role.to_owned()).collect()
    }

    /// Whether another instance has taken the place of the local one, other than by a planned handover.
    fn is_contested(&self, spec: &RoleSpec) -> bool {
        let claims = || self.system.claims_on_role(&spec.name).map(|((_, holder), claim)| (*holder, claim));
        let is_active = |state: &ClaimState| {
            matches!(state, ClaimState::Starting | ClaimState::Running | ClaimState::Draining { .. })
        };
        let Some((_, own)) = claims().find(|(holder, own)| *holder == self.cx.own_id && is_active(&own.state)) else {
            return false;
        };
        let instances = claims().filter(|(holder, claim)| self.view.contains(*holder) && is_active(&claim.state));
        let is_superseded = spec.count == 1 && self.system.seen_fencing_tokens().highest(&spec.name) > Some(own.token);
        is_superseded || instances.count() > spec.count as usize
    }

    /// Call this at the end of each turn.
    pub(in crate::engine) fn renew_pause_fence(&self) {
        if self.resumption.as_ref().is_none_or(|resumption| resumption.has_caught_up) {
            self.cx.store.pause_fence().renew(self.is_hurt_by_pause().then(|| self.latest_next_input()));
        }
    }
}
