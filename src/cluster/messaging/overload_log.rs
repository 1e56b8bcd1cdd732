//! [`OverloadLog`]: which mailboxes of a node keep refusing calls, for the doctor.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::util::sync::IgnorePoison as _;

/// An overload lasts if calls were shed for this long, and has ended after as long without any.
const LASTING_OVERLOAD: Duration = Duration::from_secs(30);

/// For each mailbox of a node, when it has shed the first and the last call of its present overload.
#[derive(Clone, Default)]
pub(crate) struct OverloadLog(Arc<Mutex<BTreeMap<String, (Instant, Instant)>>>);

impl OverloadLog {
    pub(crate) fn note(&self, mailbox: &str) {
        let now = Instant::now();
        let mut overloads = self.0.lock().ignore_poison();
        match overloads.get_mut(mailbox) {
            Some((_, last)) if now - *last < LASTING_OVERLOAD => *last = now,
            _ => {
                overloads.retain(|_, (_, last)| now - *last < LASTING_OVERLOAD);
                overloads.insert(mailbox.to_owned(), (now, now));
            }
        }
    }

    pub(crate) fn lasting(&self) -> Vec<String> {
        let is_lasting =
            |(first, last): (Instant, Instant)| last - first >= LASTING_OVERLOAD && last.elapsed() < LASTING_OVERLOAD;
        self.0
            .lock()
            .ignore_poison()
            .iter()
            .filter(|(_, times)| is_lasting(**times))
            .map(|(name, _)| name.clone())
            .collect()
    }
}
