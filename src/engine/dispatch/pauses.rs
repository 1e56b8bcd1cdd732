//! A pause of this process: how the node notices it, and for how long it then holds its mailboxes.
//!
//! ```text
//!   pause ─▶ fetches from all members ─▶ the fence opens, except for each role that has another instance
//!                  ▲                                                          │
//!                  └──────────────── one of the two instances ends ◀──────────┘
//! ```
//!
//! The assigner keeps the older instance, whose memory lacks all that its successor has done. So a singleton resigns if
//! it finds that successor running. A successor that is only starting has done nothing yet, and holds no mailbox.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::{Engine, HOUSEKEEPING_INTERVAL};
use crate::id::ReplicaId;
use crate::roles::{Claim, ClaimState, RoleSpec, ShardName};
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// The engine is called at least once per [`HOUSEKEEPING_INTERVAL`]. A longer gap than this means that the process was
/// suspended.
const SUSPEND_DETECTION_THRESHOLD: Duration = HOUSEKEEPING_INTERVAL.saturating_add(Duration::from_millis(250));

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
    /// The view when the pause began.
    former_view: BTreeSet<ReplicaId>,
    /// The singletons that may resign, each with the members that had a claim when the pause began.
    singletons: BTreeMap<String, Vec<ReplicaId>>,
}

fn is_singleton(spec: &RoleSpec) -> bool {
    spec.count == 1 && ShardName::parse(&spec.name).is_none()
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
            // A pause before this node has caught up continues the earlier one.
            let (former_view, singletons) = match self.resumption.take().filter(|it| !it.has_caught_up) {
                Some(earlier) => (earlier.former_view, earlier.singletons),
                None => (self.view.member_set().clone(), self.claimants_of_local_singletons()),
            };
            self.resumption = Some(Resumption {
                give_up_at: self.cx.now.instant + self.cx.config.timing.longest_mailbox_hold(),
                has_caught_up: false,
                is_fetching: true,
                contested: BTreeSet::new(),
                former_view,
                singletons,
            });
        }
        self.publish_resumption();
    }

    fn claimants_of_local_singletons(&mut self) -> BTreeMap<String, Vec<ReplicaId>> {
        self.system.refresh(&self.cx);
        let singletons = self.placement.locally_running_roles().filter(|(.., spec)| is_singleton(spec));
        let claimants = |role| self.system.claims_on_role(role).map(|((_, holder), _)| *holder).collect();
        singletons.map(|(role, ..)| (role.to_owned(), claimants(role))).collect()
    }

    /// Call this before placement reads new claims: once this node agrees, the successor is stopped. Returns
    /// whether any was found replaced.
    pub(in crate::engine) fn resign_replaced_singletons(&mut self) -> bool {
        let Some(resumption) = self.resumption.as_mut().filter(|_| !is_broken(Rule::PausedSingletonStays)) else {
            return false;
        };
        if !self.system.has_unprocessed_changes() {
            return false;
        }
        self.system.refresh(&self.cx);
        let Resumption { singletons, former_view, contested, .. } = resumption;
        let mut replaced = Vec::new();
        for (role, claimants) in singletons.iter() {
            let claims = || self.system.claims_on_role(role).map(|((_, holder), claim)| (*holder, claim));
            let Some((_, own)) = claims().find(|(holder, _)| *holder == self.cx.own_id) else { continue };
            let is_successor = |(holder, claim): (ReplicaId, &Claim)| {
                claim.state == ClaimState::Running
                    && claim.token > own.token
                    && former_view.contains(&holder)
                    && !claimants.contains(&holder)
            };
            if claims().any(is_successor) {
                replaced.push(role.clone());
            }
        }
        for role in &replaced {
            singletons.remove(role);
            self.placement.resign(&mut self.cx, &mut self.system, &self.local, role);
        }
        contested.extend(replaced.iter().cloned());
        !replaced.is_empty()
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
            // The others go on, so their successors would be the ones that lack writes.
            resumption.singletons.retain(|role, _| resumption.contested.contains(role));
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
        let highest = self.system.seen_fencing_tokens().highest(&spec.name);
        let is_starting_successor = |claim: &Claim| claim.state == ClaimState::Starting && Some(claim.token) == highest;
        if is_singleton(spec) && !own.has_resigned() && !own.is_pinned_by_task() {
            let mut others = claims().filter(|(holder, claim)| *holder != self.cx.own_id && is_active(&claim.state));
            if others.next().is_some_and(|(_, claim)| is_starting_successor(claim)) && others.next().is_none() {
                return false;
            }
        }
        let is_superseded = spec.count == 1 && highest > Some(own.token);
        is_superseded || instances.count() > spec.count as usize
    }

    /// Call this at the end of each turn.
    pub(in crate::engine) fn renew_pause_fence(&self) {
        if self.resumption.as_ref().is_none_or(|resumption| resumption.has_caught_up) {
            self.cx.store.pause_fence().renew(self.is_hurt_by_pause().then(|| self.latest_next_input()));
        }
    }
}
