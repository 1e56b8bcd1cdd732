//! Least-request balancing: this node counts its own requests to each member, which are never out of date.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::id::ReplicaId;
use crate::signals::NodeLoad;
use crate::util::sync::IgnorePoison as _;

/// A failed request counts for as long as one that runs into the default timeout of a call.
const FAILURE_PENALTY: Duration = Duration::from_secs(5);

/// A guard for one in-flight request, returned by
/// [`Cluster::allocate_least_requests`](crate::Cluster::allocate_least_requests).
///
/// The guard dereferences to the chosen member's [`NodeLoad`]. The request counts against that member until the guard
/// is dropped.
#[derive(Debug)]
#[must_use = "the request counts only until this guard is dropped"]
pub struct Allocation {
    load: NodeLoad,
    requests: Arc<RequestsInFlight>,
    has_failed: bool,
}

impl Allocation {
    /// Marks the request as failed, so that it counts against the member for another 5 s.
    ///
    /// Without this penalty, a member that fails quickly would look idle, and attract most requests.
    pub fn fail(mut self) {
        self.has_failed = true;
    }
}

impl Deref for Allocation {
    type Target = NodeLoad;

    fn deref(&self) -> &NodeLoad {
        &self.load
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        let mut counts = self.requests.0.lock().ignore_poison();
        if self.has_failed {
            counts.failures.push_back((Instant::now() + FAILURE_PENALTY, self.load.replica));
        } else {
            counts.release(self.load.replica);
        }
    }
}

/// The allocations of one node.
#[derive(Debug, Default)]
pub(crate) struct RequestsInFlight(Mutex<RequestCounts>);

#[derive(Debug, Default)]
struct RequestCounts {
    /// Live allocations and recent failures. No count is 0.
    by_member: BTreeMap<ReplicaId, usize>,
    /// When each failure stops counting, the earliest first.
    failures: VecDeque<(Instant, ReplicaId)>,
}

impl RequestCounts {
    fn of(&self, member: &NodeLoad) -> usize {
        self.by_member.get(&member.replica).copied().unwrap_or_default()
    }

    fn release(&mut self, member: ReplicaId) {
        let count = self.by_member.get_mut(&member).expect("each request was counted");
        *count -= 1;
        if *count == 0 {
            self.by_member.remove(&member);
        }
    }

    fn expire_failures(&mut self) {
        while let Some(&(until, member)) = self.failures.front()
            && until <= Instant::now()
        {
            self.failures.pop_front();
            self.release(member);
        }
    }
}

impl RequestsInFlight {
    /// Chooses the member with the fewest requests. The random number `draw` breaks ties: by their scores, which are
    /// equal for all callers, every caller would choose the same member.
    pub(crate) fn allocate(self: &Arc<Self>, members: &[NodeLoad], draw: u64) -> Option<Allocation> {
        let mut counts = self.0.lock().ignore_poison();
        counts.expire_failures();
        let fewest = members.iter().map(|member| counts.of(member)).min()?;
        let mut tied = members.iter().filter(|member| counts.of(member) == fewest);
        let index = usize::try_from(draw % tied.clone().count() as u64).ok()?;
        let load = tied.nth(index)?.clone();
        *counts.by_member.entry(load.replica).or_default() += 1;
        Some(Allocation { load, requests: Arc::clone(self), has_failed: false })
    }
}
