//! How often a role that keeps failing may stop healthy instances that it is kept apart from.
//!
//! The fault may be that of one host, so the first displacement is immediate. It may also be that of a database, and
//! then no other node helps. So each further one waits for a delay that doubles, while the role tries again on the node
//! that it has freed.
//!
//! The planner has no clock. Each node counts the displacements from the claims that it sees, and a node that gives the
//! role up within the delay says so in its claim.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::roles::{AffectedRoles, InstanceId, PlacementInput};
use crate::time::{Instant, exponential_backoff};

const FIRST_DELAY: Duration = Duration::from_secs(30);
const MAX_DELAY: Duration = Duration::from_secs(300);

/// The roles that were given up lately.
#[derive(Clone, Debug, Default)]
pub(super) struct DisplacementBackoff(BTreeMap<String, Displacements>);

#[derive(Clone, Copy, Debug)]
struct Displacements {
    /// The youngest failed instance that was examined.
    last_failure: InstanceId,
    count: usize,
    next_at: Instant,
}

impl Displacements {
    fn is_recent(&self, now: Instant) -> bool {
        now < self.next_at + MAX_DELAY
    }
}

impl DisplacementBackoff {
    /// Counts a displacement for each role that was given up, has no free node, and need not wait.
    pub(super) fn observe(&mut self, now: Instant, input: &PlacementInput<'_>, affected: &AffectedRoles) {
        for claims in input.claims_on_affected_roles(affected).chunk_by(|one, next| one.role == next.role) {
            let role = &claims[0].role;
            let failed = claims.iter().filter(|holding| holding.claim.has_failed());
            let Some(last_failure) = failed.map(|holding| holding.claim.started).max() else { continue };
            let known = self.0.get(role).copied();
            if known.is_some_and(|known| known.last_failure >= last_failure)
                || claims.iter().any(|holding| holding.claim.delays_displacement())
            {
                continue;
            }
            let (mut count, mut next_at) =
                known.filter(|known| known.is_recent(now)).map_or((0, now), |known| (known.count, known.next_at));
            if input.is_kept_apart(role) && !input.has_free_host(role) {
                count += 1;
                next_at = now + exponential_backoff(FIRST_DELAY, MAX_DELAY, count);
            }
            self.0.insert(role.clone(), Displacements { last_failure, count, next_at });
            if known.is_none() && self.0.len().is_power_of_two() {
                self.0.retain(|_, displacements| displacements.is_recent(now));
            }
        }
    }

    /// Until when a role must not displace others; `None` if it may now.
    pub(super) fn delay_end(&self, now: Instant, role: &str) -> Option<Instant> {
        self.0.get(role).map(|displacements| displacements.next_at).filter(|next_at| *next_at > now)
    }
}
