//! Load shedding: an overloaded mailbox refuses the calls that would be answered too late.
//!
//! Otherwise it always begins a call whose time is nearly over, and works at full speed for no caller. It sheds only
//! after a call has expired in it, so a burst that fits is served whole. The order stays, and no cost is estimated.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::packet::UndeliveredReason;
use crate::util::sync::IgnorePoison as _;

/// After a call has expired, its mailbox sheds for this many times the timeout of that call.
const TIMEOUTS_OF_SHEDDING: u32 = 6;

/// An overload lasts if calls were shed for this long, and has ended after as long without any.
const LASTING_OVERLOAD: Duration = Duration::from_secs(30);

/// When a call has reached its mailbox, and how long its caller waits from then on.
#[derive(Clone, Copy)]
pub(crate) struct CallTime {
    pub(crate) arrived: Instant,
    pub(crate) timeout: Duration,
}

impl CallTime {
    pub(super) fn until(arrived: Instant, deadline: Instant) -> Self {
        Self { arrived, timeout: deadline.saturating_duration_since(arrived) }
    }

    pub(super) fn left(self, now: Instant) -> Duration {
        self.timeout.saturating_sub(now.saturating_duration_since(self.arrived))
    }
}

/// The state of one mailbox. Its parts are boxed because each entity has one, and few need them.
#[derive(Default)]
pub(crate) struct Shedder {
    expiry: Option<Box<Expiry>>,
    /// The call that was begun last, if it had little time left.
    late_start: Option<Box<CallTime>>,
}

struct Expiry {
    at: Instant,
    timeout: Duration,
}

impl Shedder {
    /// Takes a call whose caller no longer waits. Its cancellation may arrive just before its deadline.
    pub(crate) fn on_abandoned(&mut self, call: Option<CallTime>, now: Instant) {
        if let Some(call) = call.filter(|call| call.left(now) <= call.timeout / 16) {
            let timeout = self.expiry(now).map_or(call.timeout, |earlier| earlier.timeout.max(call.timeout));
            self.expiry = Some(Box::new(Expiry { at: now, timeout }));
        }
    }

    pub(crate) fn on_empty(&mut self) {
        *self = Self::default();
    }

    /// Whether to refuse the first message; otherwise it is begun now. Casts are spared, and so are callers with much
    /// more patience.
    pub(crate) fn refuses(&mut self, call: Option<CallTime>, now: Instant) -> bool {
        if let Some(ended_late) = self.late_start.take().filter(|begun| begun.left(now).is_zero()) {
            self.on_abandoned(Some(*ended_late), now);
        }
        let Some(call) = call.filter(|call| call.left(now) < call.timeout / 4) else { return false };
        if self.expiry(now).is_some_and(|expiry| call.timeout / 2 <= expiry.timeout) {
            return true;
        }
        self.late_start = Some(Box::new(call));
        false
    }

    /// Under overload, a call that is sent again would get in with little time left. The one that expired may be such a
    /// call, so its timeout looks shorter than it was.
    pub(super) fn refusal_when_full(&self, call: Option<CallTime>) -> UndeliveredReason {
        match call.and_then(|call| Some((call, self.expiry(call.arrived)?))) {
            Some((call, expiry)) if call.timeout / TIMEOUTS_OF_SHEDDING <= expiry.timeout => {
                UndeliveredReason::Overloaded
            }
            _ => UndeliveredReason::Full,
        }
    }

    fn expiry(&self, now: Instant) -> Option<&Expiry> {
        self.expiry
            .as_deref()
            .filter(|expiry| now.saturating_duration_since(expiry.at) / TIMEOUTS_OF_SHEDDING < expiry.timeout)
    }
}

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
