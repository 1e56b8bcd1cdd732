//! [`UndecodedMessages`]: the messages that this node could not decode lately, for the doctor.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::util::sync::IgnorePoison as _;
pub(crate) use crate::values::codec::message::DecodeCause;
use crate::values::codec::message::DecodeError;

/// How long the last failure is remembered.
const FAILURE_LIFETIME: Duration = Duration::from_secs(300);

/// Maximum number of pairs of subject and writer. Further ones are remembered when others have expired.
const MAX_FAILURES: usize = 64;

/// Values of one writer that did not decode.
#[derive(Clone)]
pub(crate) struct DecodeFailure {
    /// Such as `calls to the role gate`.
    pub(crate) subject: String,
    /// The name of its node.
    pub(crate) writer: String,
    /// Of the last value.
    pub(crate) error: DecodeError,
    pub(crate) count: u64,
}

/// By subject and writer, with the time of the last failure.
#[derive(Default)]
pub(crate) struct UndecodedMessages(Mutex<BTreeMap<(String, String), (DecodeFailure, Instant)>>);

impl UndecodedMessages {
    /// Returns whether the failure is the first of its subject and writer.
    pub(super) fn add(&self, mut failure: DecodeFailure) -> bool {
        let mut failures = self.0.lock().ignore_poison();
        failures.retain(|_, (_, last)| last.elapsed() < FAILURE_LIFETIME);
        let key = (failure.subject.clone(), failure.writer.clone());
        match failures.get(&key) {
            Some((earlier, _)) => failure.count += earlier.count,
            None if failures.len() >= MAX_FAILURES => return false,
            None => {}
        }
        failures.insert(key, (failure, Instant::now())).is_none()
    }

    pub(crate) fn recent(&self) -> Vec<DecodeFailure> {
        let failures = self.0.lock().ignore_poison();
        let recent = failures.values().filter(|(_, last)| last.elapsed() < FAILURE_LIFETIME);
        recent.map(|(failure, _)| failure.clone()).collect()
    }
}
