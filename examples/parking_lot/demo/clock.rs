//! The times that the demo measures with.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::lot::{Car, Lot};

/// A car that comes to a gate now, with a call from this node.
pub(crate) fn arriving_car(lot: &Lot, gate: u32) -> Car {
    Car::new(gate, lot.cluster().node().to_string(), now_us())
}

/// Microseconds since the Unix epoch.
pub(crate) fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    as_micros(since)
}

/// A span in microseconds.
pub(crate) fn as_micros(span: Duration) -> u64 {
    u64::try_from(span.as_micros()).unwrap_or(u64::MAX)
}
