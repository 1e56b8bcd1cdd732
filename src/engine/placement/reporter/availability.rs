//! Measures the availability of each role from the claims of the
//! view: how long more instances ran than wanted, and how long fewer.
//!
//! ```text
//!   claims ─┬▶ instances > count ─▶ overlap ─▶ ended, or lasts for long ─▶ Event::RoleOverlap
//!           └▶ running < placed ──▶ gap ─────▶ ended, or lasts for long ─▶ Event::RoleGap
//! ```
//!
//! A gap or overlap begins when this node can see it: a host is missing from the moment
//! at which it is found Down. There is one exception. The two sides of a partition
//! learn of their overlap only when they meet, and the claims show when it began.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::view::View;
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, Claim, ClaimState, ClaimWithHolder, InstanceId, RoleSpec};
use crate::time::{Instant, Stamp};

/// A gap or overlap that lasts this long is reported before it ends.
const ROLE_GAP_OR_OVERLAP_REPORT_DELAY: Duration = Duration::from_secs(10);

/// An overlap that begins again within this time had not ended. Members that come back after a partition may flicker.
const ROLE_OVERLAP_END_DEBOUNCE: Duration = Duration::from_secs(1);

/// The state of each role that has a spec.
#[derive(Debug, Default)]
pub(super) struct RoleAvailabilityTracker {
    roles: BTreeMap<String, RoleAvailabilityState>,
    /// Roles with a gap or overlap that lasts or ended a moment ago.
    with_gap_or_overlap: BTreeSet<String>,
    /// Roles in a handover. Their state may change with time alone.
    in_handover: BTreeSet<String>,
}

/// What the assignment input says about one role.
pub(super) struct RoleObservation<'a> {
    pub(super) role: &'a str,
    /// How many instances are asked for.
    pub(super) count: usize,
    /// For how many of them there is a place.
    pub(super) placed: usize,
    /// Whether its partition policy keeps it from this side of a partition.
    pub(super) is_blocked_by_policy: bool,
    /// The claims on it.
    pub(super) claims: &'a [ClaimWithHolder],
}

impl<'a> RoleObservation<'a> {
    fn from_input(input: &'a RoleAssignmentInput, spec: &'a RoleSpec) -> Self {
        let claims = input.claims_of(&spec.name);
        let mut hosts = input.assignment().hosts(&spec.name).len();
        // On every node, the instance of a joining node does not replace that of a node that has just died.
        if spec.is_on_every_node() {
            hosts = hosts.min(claims.len().max(1));
        }
        Self {
            role: &spec.name,
            count: spec.count as usize,
            placed: hosts,
            is_blocked_by_policy: input.is_blocked_by_partition_policy(spec),
            claims,
        }
    }
}

#[derive(Debug, Default)]
struct RoleAvailabilityState {
    /// How many instances there may be: the count. If the count was
    /// lowered, the former count, until enough instances have ended.
    allowed_instances: usize,
    /// The peak number of assigned instances that ran at the same time. An instance that never ran is not missing.
    peak_running: usize,
    /// Holders that yield to a successor, which runs first.
    handovers: BTreeMap<ReplicaId, TrackedRoleHandover>,
    overlap: Option<RoleGapOrOverlap>,
    gap: Option<RoleGapOrOverlap>,
}

/// Make before break: the old instance ends when its successor runs.
#[derive(Debug)]
struct TrackedRoleHandover {
    started: InstanceId,
    to: ReplicaId,
    /// When this node first saw that the old instance is ending or has
    /// ended. The successor runs by then, though its claim may arrive later.
    ending_since: Option<Instant>,
}

/// A gap or an overlap.
#[derive(Debug)]
struct RoleGapOrOverlap {
    /// When it was first seen.
    first_seen_at: Instant,
    /// For how long it had lasted by then.
    age_when_first_seen: Duration,
    /// The highest number of instances in an overlap, or of missing instances in a gap.
    peak_count: usize,
    is_reported: bool,
    /// When it ended, unless it begins again.
    ended: Option<Instant>,
}

impl RoleGapOrOverlap {
    fn new(seen: Instant, before: Duration) -> Self {
        Self { first_seen_at: seen, age_when_first_seen: before, peak_count: 0, is_reported: false, ended: None }
    }

    fn duration(&self, now: Instant) -> Duration {
        self.ended.unwrap_or(now).since(self.first_seen_at) + self.age_when_first_seen
    }
}

/// The time, the view and the limits with which the roles are observed.
pub(super) struct RoleAvailabilityCheckParams<'a> {
    pub(super) now: Instant,
    /// The members of the view.
    pub(super) view: &'a BTreeSet<ReplicaId>,
    /// A shorter overlap is ignored: rows that arrive in another order than they were written look like one.
    pub(super) min_overlap: Duration,
    /// The time by the clock of the cluster, which also stamps the start of instances.
    pub(super) stamp: &'a mut dyn FnMut() -> Stamp,
}

impl RoleAvailabilityTracker {
    /// Checks the affected roles, and those in a handover. Returns events for gaps and overlaps that ended. `see`
    /// returns an observation for each given role that has a spec.
    pub(super) fn observe_roles<'a>(
        &mut self,
        moment: &mut RoleAvailabilityCheckParams<'_>,
        affected: &AffectedRoles,
        see: impl FnOnce(&AffectedRoles) -> Vec<RoleObservation<'a>>,
    ) -> Vec<Event> {
        let mut told = Vec::new();
        let mut affected = affected.clone();
        affected.merge(&AffectedRoles::Roles(std::mem::take(&mut self.in_handover)));
        let mut former = affected.remove_matching(&mut self.roles);
        for seen in see(&affected) {
            let fresh = RoleAvailabilityState { allowed_instances: seen.count, ..RoleAvailabilityState::default() };
            let (name, mut watched) = former.remove_entry(seen.role).unwrap_or_else(|| (seen.role.to_owned(), fresh));
            watched.track_handovers(moment, &seen);
            told.extend(watched.track_overlap(moment, &seen));
            told.extend(watched.track_gap(moment.now, &seen));
            if !watched.handovers.is_empty() {
                self.in_handover.insert(name.clone());
            }
            if watched.has_gap_or_overlap() {
                self.with_gap_or_overlap.insert(name.clone());
            }
            self.roles.insert(name, watched);
        }
        told
    }

    /// Returns events for gaps and overlaps that have lasted for long, once for
    /// each, and for overlaps that have ended for good. Call this periodically.
    pub(super) fn poll_delayed_events(&mut self, now: Instant, shortest: Duration) -> Vec<Event> {
        let (mut told, roles) = (Vec::new(), &mut self.roles);
        self.with_gap_or_overlap.retain(|role| {
            let Some(watched) = roles.get_mut(role) else { return false };
            told.extend(watched.take_ended_overlap(role, now, shortest));
            let lasts = |span: &&mut RoleGapOrOverlap| {
                !span.is_reported && span.ended.is_none() && span.duration(now) >= ROLE_GAP_OR_OVERLAP_REPORT_DELAY
            };
            if let Some(span) = watched.overlap.as_mut().filter(lasts) {
                span.is_reported = true;
                told.push(role_overlap_event(role, span, now, false));
            }
            if let Some(span) = watched.gap.as_mut().filter(lasts) {
                span.is_reported = true;
                told.push(role_gap_event(role, span, now, false));
            }
            watched.has_gap_or_overlap()
        });
        told
    }

    /// The gaps and overlaps that were reported, and are not over.
    pub(super) fn lasting_gaps_and_overlaps(&self, now: Instant) -> impl Iterator<Item = Event> {
        let lasts = |span: &&RoleGapOrOverlap| span.is_reported && span.ended.is_none();
        let watched = self.with_gap_or_overlap.iter().filter_map(|role| self.roles.get_key_value(role));
        watched.flat_map(move |(role, RoleAvailabilityState { overlap, gap, .. })| {
            let overlap = overlap.as_ref().filter(lasts).map(|span| role_overlap_event(role, span, now, false));
            overlap.into_iter().chain(gap.as_ref().filter(lasts).map(|span| role_gap_event(role, span, now, false)))
        })
    }
}

impl RoleAvailabilityState {
    fn has_gap_or_overlap(&self) -> bool {
        self.overlap.is_some() || self.gap.is_some()
    }

    /// Records which instances yield to which successors.
    fn track_handovers(&mut self, moment: &RoleAvailabilityCheckParams<'_>, seen: &RoleObservation<'_>) {
        for ClaimWithHolder { holder, claim, .. } in seen.claims {
            if let ClaimState::Yielding { to } = claim.state {
                self.handovers.insert(*holder, TrackedRoleHandover { started: claim.started, to, ending_since: None });
            }
        }
        let now = moment.now;
        self.handovers.retain(|holder, yielding| {
            let claim = find_claim_by_holder(seen.claims, *holder);
            if !moment.view.contains(holder) || claim.is_some_and(|claim| claim.started != yielding.started) {
                return false;
            }
            match claim.map(|claim| &claim.state) {
                Some(ClaimState::Yielding { .. }) => true,
                Some(ClaimState::Draining { to: None }) => {
                    yielding.ending_since.get_or_insert(now);
                    true
                }
                // The handover was cancelled, or the old instance ended too soon.
                Some(_) => false,
                None => now.since(*yielding.ending_since.get_or_insert(now)) < moment.min_overlap,
            }
        });
    }

    /// The start of each instance. An instance that hands over and its successor count as one.
    fn instance_start_times(&self, claims: &[ClaimWithHolder]) -> Vec<InstanceId> {
        let counts = |ClaimWithHolder { holder, claim, .. }: &&ClaimWithHolder| {
            let handed = claim.successor().is_some_and(|to| has_successor_taken_over_role(claims, claim, to));
            claim.is_occupying_node() && !handed && !self.handovers.contains_key(holder)
        };
        claims.iter().filter(counts).map(|holding| holding.claim.started).collect()
    }

    /// How many instances serve the role.
    fn running_count(&self, claims: &[ClaimWithHolder]) -> usize {
        let answers = |h: &&ClaimWithHolder| matches!(h.claim.state, ClaimState::Running | ClaimState::Yielding { .. });
        let late = |yielding: &&TrackedRoleHandover| {
            let claim = find_claim_by_holder(claims, yielding.to);
            yielding.ending_since.is_some()
                && claim.is_none_or(|claim| matches!(claim.state, ClaimState::Starting | ClaimState::Backoff))
        };
        claims.iter().filter(answers).count() + self.handovers.values().filter(late).count()
    }

    fn track_overlap(
        &mut self,
        moment: &mut RoleAvailabilityCheckParams<'_>,
        seen: &RoleObservation<'_>,
    ) -> Option<Event> {
        let mut starts = self.instance_start_times(seen.claims);
        if seen.count > self.allowed_instances || starts.len() <= seen.count {
            self.allowed_instances = seen.count;
        }
        let now = moment.now;
        let told = self.take_ended_overlap(seen.role, now, moment.min_overlap);
        if starts.len() <= self.allowed_instances {
            if let Some(span) = &mut self.overlap {
                span.ended.get_or_insert(now);
            }
            return told;
        }
        let allowed = self.allowed_instances;
        let span = self.overlap.get_or_insert_with(|| {
            // The overlap began with the first instance above the allowed number.
            starts.sort_unstable();
            let began = starts[allowed].stamp.as_millis();
            let before = Duration::from_millis((moment.stamp)().as_millis().saturating_sub(began));
            RoleGapOrOverlap::new(now, before)
        });
        span.peak_count = span.peak_count.max(starts.len());
        span.ended = None;
        told
    }

    /// Returns the event for an overlap that ended long enough ago.
    fn take_ended_overlap(&mut self, role: &str, now: Instant, shortest: Duration) -> Option<Event> {
        let is_over =
            |span: &mut RoleGapOrOverlap| span.ended.is_some_and(|ended| now.since(ended) >= ROLE_OVERLAP_END_DEBOUNCE);
        let over = self.overlap.take_if(is_over)?;
        let real = over.is_reported || over.duration(now) >= shortest;
        real.then(|| role_overlap_event(role, &over, now, true))
    }

    fn track_gap(&mut self, now: Instant, seen: &RoleObservation<'_>) -> Option<Event> {
        // The role must not run on this side, so nothing is missing. When
        // more members come into view, nothing has been missing before.
        if seen.is_blocked_by_policy {
            (self.peak_running, self.gap) = (0, None);
            return None;
        }
        // A role without any place is reported elsewhere.
        if seen.placed == 0 {
            return None;
        }
        let running = self.running_count(seen.claims);
        let wanted = self.peak_running.min(seen.placed);
        if running < wanted {
            let span = self.gap.get_or_insert(RoleGapOrOverlap::new(now, Duration::ZERO));
            span.peak_count = span.peak_count.max(wanted - running);
            return None;
        }
        self.peak_running = self.peak_running.max(running).min(seen.placed);
        self.gap.take().map(|over| role_gap_event(seen.role, &over, now, true))
    }
}

fn role_overlap_event(role: &str, span: &RoleGapOrOverlap, now: Instant, over: bool) -> Event {
    let instances = u32::try_from(span.peak_count).unwrap_or(u32::MAX);
    Event::RoleOverlap { role: role.to_owned(), instances, lasted: span.duration(now), over }
}

fn role_gap_event(role: &str, span: &RoleGapOrOverlap, now: Instant, over: bool) -> Event {
    let missing = u32::try_from(span.peak_count).unwrap_or(u32::MAX);
    Event::RoleGap { role: role.to_owned(), missing, lasted: span.duration(now), over }
}

fn find_claim_by_holder(claims: &[ClaimWithHolder], holder: ReplicaId) -> Option<&Claim> {
    claims.iter().find(|holding| holding.holder == holder).map(|holding| &holding.claim)
}

fn has_successor_taken_over_role(claims: &[ClaimWithHolder], former: &Claim, to: ReplicaId) -> bool {
    claims
        .iter()
        .any(|other| other.holder == to && other.claim.is_occupying_node() && other.claim.started > former.started)
}

impl RoleReporter {
    /// Measures the availability of the affected roles.
    pub(super) fn track_availability(
        &mut self,
        cx: &mut Context,
        view: &View,
        input: &RoleAssignmentInput,
        affected: &AffectedRoles,
    ) {
        let shortest = min_role_overlap_to_report(cx);
        let store = &cx.store;
        let now = cx.now;
        let stamp = &mut || store.estimated(now);
        let mut moment =
            RoleAvailabilityCheckParams { now: now.instant, view: view.member_set(), min_overlap: shortest, stamp };
        let see = |affected: &AffectedRoles| {
            let specs = affected.matching_entries(&input.roles, |spec| &spec.name);
            specs.into_iter().map(|spec| RoleObservation::from_input(input, spec)).collect()
        };
        let told = self.availability.observe_roles(&mut moment, affected, see);
        told.into_iter().for_each(|event| cx.emit_event(event));
    }

    /// Reports gaps and overlaps that have lasted for long, and overlaps that have ended.
    pub(in crate::engine) fn emit_delayed_availability_events(&mut self, cx: &mut Context) {
        if !cx.is_leaving() {
            let told = self.availability.poll_delayed_events(cx.now.instant, min_role_overlap_to_report(cx));
            told.into_iter().for_each(|event| cx.emit_event(event));
        }
    }
}

fn min_role_overlap_to_report(cx: &Context) -> Duration {
    cx.config.timing.settle + cx.config.timing.digest_busy
}

#[cfg(test)]
#[path = "availability_tests.rs"]
mod tests;
