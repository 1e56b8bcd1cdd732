//! Counts and times the calls of this node.

use std::sync::Mutex;

use tokio::time::Instant;

use super::error::MessageError;
use crate::sync::IgnorePoison as _;
use crate::time::Histogram;

/// The calls that have returned since the start. A call that is cancelled does not count.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallMetrics {
    /// The numbers of calls that were answered, timed out, were interrupted, and failed otherwise.
    pub(crate) results: [u64; 4],
    pub(crate) times: Histogram,
}

/// Awaits a call. It is measured only in builds with metrics.
pub(super) async fn measure_call<R>(
    counts: &Mutex<CallMetrics>,
    call: impl Future<Output = Result<R, MessageError>>,
) -> Result<R, MessageError> {
    let began = cfg!(feature = "metrics-data").then(Instant::now);
    let result = call.await;
    if let Some(took) = began.map(|began| began.elapsed()) {
        let mut counts = counts.lock().ignore_poison();
        counts.times.add(took);
        counts.results[match result {
            Ok(_) => 0,
            Err(MessageError::Timeout { .. }) => 1,
            Err(MessageError::Interrupted { .. }) => 2,
            Err(_) => 3,
        }] += 1;
    }
    result
}
