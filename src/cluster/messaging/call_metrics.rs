//! Counts and times the calls of this node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::time::Instant;

use super::endpoint::{Endpoint, EndpointKind};
use super::error::MessageError;
use crate::sync::IgnorePoison as _;
use crate::time::Histogram;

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
    fn times_of(&mut self, to: Endpoint<'_>, exists: bool) -> &mut Histogram {
        let has_room = self.times.values().map(BTreeMap::len).sum::<usize>() < MAX_TIMED_ENDPOINTS;
        let by_name = self.times.entry(to.kind).or_default();
        if exists && has_room && !by_name.contains_key(to.name) {
            by_name.insert(to.name.to_owned(), Histogram::default());
        }
        by_name.get_mut(to.name).unwrap_or(&mut self.other_times)
    }
}

/// Awaits a call. It is measured only in builds with metrics.
pub(super) async fn measure_call<'a, R>(
    counts: &Mutex<CallMetrics>,
    to: impl FnOnce() -> Endpoint<'a>,
    call: impl Future<Output = Result<R, MessageError>>,
) -> Result<R, MessageError> {
    let began = cfg!(feature = "metrics-data").then(Instant::now);
    let result = call.await;
    if let Some(took) = began.map(|began| began.elapsed()) {
        let is_unknown = matches!(
            result,
            Err(MessageError::NoSuchRole { .. } | MessageError::NoSuchHandler { .. } | MessageError::NoSuchNode { .. })
        );
        let mut counts = counts.lock().ignore_poison();
        counts.times_of(to(), !is_unknown).add(took);
        counts.results[match result {
            Ok(_) => 0,
            Err(MessageError::Timeout { .. }) => 1,
            Err(MessageError::Interrupted { .. }) => 2,
            Err(_) => 3,
        }] += 1;
    }
    result
}
