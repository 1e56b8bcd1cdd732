//! Keeps new instance ids and fencing tokens above all earlier ones of the same role.

use std::time::Duration;

use super::RoleSupervisor;
use crate::roles::issued_tokens::{MAX_FENCING_TOKEN_STAMP, is_plausible_fencing_token};
use crate::roles::{AffectedRoles, FencingToken, InstanceId, PlacementInput};
use crate::sabotage::{Rule, is_broken};
use crate::time::{Now, Stamp};

/// The age at which the clock alone is above a token, whatever its correction. Younger tokens are remembered.
pub(crate) const FENCING_TOKEN_RETENTION: Duration = Duration::from_secs(3_600);

/// The highest stamps of at least this many roles are kept before old entries are pruned.
pub(super) const MIN_ROLES_BEFORE_STAMP_PRUNING: usize = 64;

/// The highest stamps seen of a role.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HighestSeenRoleStamps {
    started: Stamp,
    token: Stamp,
}

impl RoleSupervisor {
    /// Records a token and its instance, so that later ones of this node are above both.
    ///
    /// [`Self::reconcile`] does this for the claims in its input. Call this for the claims of owners outside the
    /// view, whose tasks may still run, and for the tokens of ended instances.
    pub fn observe_fencing_token(&mut self, role: &str, token: FencingToken, started: InstanceId) {
        let highest = match self.highest_stamps.get_mut(role) {
            Some(highest) => highest,
            None => self.highest_stamps.entry(role.to_owned()).or_default(),
        };
        if token.stamp <= MAX_FENCING_TOKEN_STAMP {
            highest.token = highest.token.max(token.stamp);
        }
        if started.stamp <= MAX_FENCING_TOKEN_STAMP {
            highest.started = highest.started.max(started.stamp);
        }
    }

    /// Returns the id of a new instance, younger than all known ones of the role, and its token.
    pub(super) fn issue_instance_id(&mut self, role: &str, stamp: Stamp) -> (InstanceId, FencingToken) {
        let seen = self.highest_stamps.get(role).map(|highest| highest.started);
        let started = InstanceId { stamp: stamp_above(stamp, seen), replica: self.own };
        let token = self.issue_fencing_token(role, stamp);
        self.observe_fencing_token(role, token, started);
        (started, token)
    }

    /// Returns a token above every known token of the role.
    pub(super) fn issue_fencing_token(&mut self, role: &str, stamp: Stamp) -> FencingToken {
        let seen = self.highest_stamps.get(role).map(|highest| highest.token);
        let stamp = stamp_above(stamp, seen);
        if is_broken(Rule::TokenNotAbove) {
            return FencingToken { stamp: seen.unwrap_or(stamp), replica: self.own };
        }
        assert!(seen.is_none_or(|seen| stamp > seen), "the fencing tokens of {role} are exhausted");
        self.highest_stamps.entry(role.to_owned()).or_default().token = stamp;
        FencingToken { stamp, replica: self.own }
    }

    pub(super) fn observe_claimed_tokens(&mut self, now: Now, input: &PlacementInput<'_>, affected: &AffectedRoles) {
        for holding in input
            .claims_on_affected_roles(affected)
            .iter()
            .filter(|it| is_plausible_fencing_token(now, it.claim.token, it.claim.started))
        {
            self.observe_fencing_token(&holding.role, holding.claim.token, holding.claim.started);
        }
        // The entries are checked only when their number has doubled, so the cost per change is very small.
        if self.highest_stamps.len() < self.prune_threshold {
            return;
        }
        let memory_ms = u64::try_from(FENCING_TOKEN_RETENTION.as_millis()).unwrap_or(u64::MAX);
        let young = now.wall_ms.saturating_sub(memory_ms);
        self.highest_stamps.retain(|role, highest| highest.token.as_millis() >= young || input.spec(role).is_some());
        self.prune_threshold = (2 * self.highest_stamps.len()).max(MIN_ROLES_BEFORE_STAMP_PRUNING);
    }
}

/// Returns a stamp above `seen`. The clock alone is above it, unless a received stamp was too far ahead to advance the
/// clock (`HybridClock::observe`).
fn stamp_above(stamp: Stamp, seen: Option<Stamp>) -> Stamp {
    seen.map_or(stamp, |seen| stamp.max(seen.next()))
}
