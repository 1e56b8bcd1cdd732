//! The pause that the API server has asked for. An error of `kube` lacks the headers, so the client records it here.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::util::sync::IgnorePoison as _;

/// The longest pause, so that a wrong header does not stop discovery permanently.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(600);

/// When the next request may be sent. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct RetryAfter(Arc<Mutex<Option<Instant>>>);

impl RetryAfter {
    /// Takes the value of a `Retry-After` header. The API server gives it in seconds, never as a date.
    pub(super) fn record(&self, header: &str) {
        if let Ok(seconds) = header.parse() {
            *self.0.lock().ignore_poison() = Some(Instant::now() + Duration::from_secs(seconds).min(MAX_RETRY_AFTER));
        }
    }

    pub(super) fn remaining(&self) -> Option<Duration> {
        self.0.lock().ignore_poison().and_then(|until| until.checked_duration_since(Instant::now()))
    }
}
