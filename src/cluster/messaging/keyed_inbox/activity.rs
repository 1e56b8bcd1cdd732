//! What the receivers of a shard do now, for operators, and the end of one at their request.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::KeyedInbox;
use super::queue::{KeyQueue, KeyQueuePhase};
use crate::cluster::messaging::message_key::MessageKey;
use crate::time::span::saturating_millis;

/// The routes of the inspector, and the nodes of all releases, have these names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReceiverState {
    /// Other starts, or a shard that is suspended, hold it back.
    WaitingToStart,
    Starting,
    Idle,
    InACall,
    Ending,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct KeyActivity {
    pub(crate) state: ReceiverState,
    /// How long it has not asked for a message.
    pub(crate) busy_ms: Option<u64>,
    /// The messages in its queue, with calls whose callers have given up.
    pub(crate) waiting: usize,
    pub(crate) calls_per_minute: u32,
}

impl KeyActivity {
    pub(crate) fn is_busy_for(&self, least: Duration) -> bool {
        self.busy_ms.is_some_and(|millis| Duration::from_millis(millis) >= least)
    }
}

impl KeyedInbox {
    /// `None` if the key has no receiver, and waits for none.
    pub(crate) fn activity_of(&self, key: &MessageKey) -> Option<KeyActivity> {
        self.lock().queues.get(key).map(|queue| self.activity(queue, Instant::now()))
    }

    /// Visits all keys. The shard takes no message meanwhile.
    pub(crate) fn for_each_activity(&self, mut visit: impl FnMut(&MessageKey, KeyActivity)) {
        let now = Instant::now();
        for (key, queue) in &self.lock().queues {
            visit(key, self.activity(queue, now));
        }
    }

    /// Asks the receiver of a key to end, and tells its watchdog whether it has been busy for `stuck_after`. Returns
    /// what the receiver did; `None` if there is none.
    pub(crate) fn end_receiver(&self, key: &MessageKey, stuck_after: Duration) -> Option<KeyActivity> {
        let mut state = self.lock();
        let queue = state.queues.get_mut(key).filter(|queue| queue.generation > 0)?;
        let activity = self.activity(queue, Instant::now());
        queue.ask_to_end();
        queue.is_aborted = true;
        if let Some(watchdog) = queue.until_ended.take() {
            // An error means that its task is ending already.
            let _ = watchdog.send(activity.is_busy_for(stuck_after));
        }
        Some(activity)
    }

    fn activity(&self, queue: &KeyQueue, now: Instant) -> KeyActivity {
        let state = match (queue.busy_since, queue.phase) {
            _ if queue.generation == 0 => ReceiverState::WaitingToStart,
            (Some(_), _) if queue.until_started.is_some() => ReceiverState::Starting,
            (Some(_), _) => ReceiverState::InACall,
            (None, KeyQueuePhase::Ending) => ReceiverState::Ending,
            (None, _) => ReceiverState::Idle,
        };
        KeyActivity {
            state,
            busy_ms: queue.busy_since.map(|since| saturating_millis(now.saturating_duration_since(since))),
            waiting: queue.calls.len(),
            calls_per_minute: queue.recent_calls.in_last_minute(now.saturating_duration_since(self.attached)),
        }
    }
}
