//! Counts and times the calls of this node.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::endpoint::{Endpoint, EndpointKind};
use super::error::MessageError;
use crate::time::Histogram;
use crate::util::sync::IgnorePoison as _;

/// Maximum number of endpoints with a histogram of their own. They keep it, so that no counter falls.
const MAX_TIMED_ENDPOINTS: usize = 32;

/// The calls that have returned since the start. A call that is cancelled does not count.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallMetrics {
    /// The numbers of calls that were answered, timed out, were interrupted, and failed otherwise.
    pub(crate) results: [u64; 4],
    /// By the kind and the name of the endpoint.
    pub(crate) times: BTreeMap<EndpointKind, BTreeMap<String, Histogram>>,
    /// Of all other endpoints.
    pub(crate) other_times: Histogram,
}

impl CallMetrics {
    /// Names that do not exist get no histogram.
    fn add_time(&mut self, to: Endpoint<'_>, exists: bool, took: Duration) {
        if let Some(times) = self.times.get_mut(&to.kind).and_then(|by_name| by_name.get_mut(to.name)) {
            times.add(took);
        } else if exists && self.times.values().map(BTreeMap::len).sum::<usize>() < MAX_TIMED_ENDPOINTS {
            self.times.entry(to.kind).or_default().entry(to.name.to_owned()).or_default().add(took);
        } else {
            self.other_times.add(took);
        }
    }
}

/// Counts a call that has returned, in builds with metrics.
#[inline]
pub(super) fn count_call<'a>(
    counts: &Mutex<CallMetrics>,
    to: impl FnOnce() -> Endpoint<'a>,
    began: Instant,
    error: Option<&MessageError>,
) {
    if !cfg!(feature = "metrics-data") {
        return;
    }
    let took = began.elapsed();
    let endpoint = to();
    let is_unknown = matches!(
        error,
        Some(MessageError::NoSuchRole { .. } | MessageError::NoSuchHandler { .. } | MessageError::NoSuchNode { .. })
    );
    let mut counts = counts.lock().ignore_poison();
    counts.add_time(endpoint, !is_unknown, took);
    counts.results[match error {
        None => 0,
        Some(MessageError::Timeout { .. } | MessageError::AwaitsDisks { is_sent: true, .. }) => 1,
        Some(MessageError::Interrupted { .. }) => 2,
        Some(_) => 3,
    }] += 1;
}
