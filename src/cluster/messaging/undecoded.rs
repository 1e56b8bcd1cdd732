//! [`RecentByWriter`]: the messages that this node lately could not decode, or decoded only in part, for the doctor.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::util::sync::IgnorePoison as _;
pub(crate) use crate::values::codec::dropped_fields::DroppedFields;
pub(crate) use crate::values::codec::message::DecodeCause;
use crate::values::codec::message::DecodeError;

/// How long the last failure is remembered.
const FAILURE_LIFETIME: Duration = Duration::from_secs(300);

/// Maximum number of pairs of subject and writer. Further ones are remembered when others have expired.
const MAX_FAILURES: usize = 64;

/// Values of one writer that did not decode.
#[derive(Clone)]
pub(crate) struct DecodeFailure<E = DecodeError> {
    /// Such as `calls to the role gate`.
    pub(crate) subject: String,
    /// The name of its node.
    pub(crate) writer: String,
    pub(crate) error: E,
    pub(crate) count: u64,
}

/// A subject and a writer.
type Source = (String, String);

/// Each failure has the time at which it last occurred.
pub(crate) struct RecentByWriter<E>(Mutex<BTreeMap<Source, (DecodeFailure<E>, Instant)>>);

impl<E> Default for RecentByWriter<E> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<E: Clone> RecentByWriter<E> {
    /// Returns whether the failure is the first of its subject and writer.
    pub(super) fn add(&self, subject: String, writer: String, error: E, combine: fn(&mut E, E)) -> bool {
        let mut failures = self.0.lock().ignore_poison();
        failures.retain(|_, (_, last)| last.elapsed() < FAILURE_LIFETIME);
        let source = (subject, writer);
        if let Some((failure, last)) = failures.get_mut(&source) {
            combine(&mut failure.error, error);
            failure.count += 1;
            *last = Instant::now();
            return false;
        }
        let (subject, writer) = source.clone();
        let first = (DecodeFailure { subject, writer, error, count: 1 }, Instant::now());
        failures.len() < MAX_FAILURES && failures.insert(source, first).is_none()
    }

    pub(crate) fn recent(&self) -> Vec<DecodeFailure<E>> {
        let failures = self.0.lock().ignore_poison();
        let recent = failures.values().filter(|(_, last)| last.elapsed() < FAILURE_LIFETIME);
        recent.map(|(failure, _)| failure.clone()).collect()
    }
}
