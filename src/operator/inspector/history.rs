//! What happened since the inspector began: events, requests, moves of roles, and loads. All of it is bounded.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::watch;

use super::role_moves::RoleMoveTracker;
use crate::cluster::handle::Cluster;
use crate::cluster::table::Lagged;
use crate::engine::{Event, EventLines, Status};
use crate::id::ReplicaId;
use crate::recording::StoryEntry;
use crate::signals::AllocationList;
use crate::util::sync::IgnorePoison as _;

/// Maximum number of events that are kept, and of load samples.
const MAX_INSPECTOR_HISTORY_EVENTS: usize = 1_000;
const MAX_LOAD_HISTORY_SAMPLES: usize = 300;

/// The pause between two load samples.
const LOAD_SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// If the next sample takes longer than this many milliseconds, the process was frozen, and the loads are unknown.
const MAX_LOAD_SAMPLE_GAP_MS: u64 = 4_000;

#[derive(Default)]
pub(super) struct InspectorHistory {
    events: VecDeque<Value>,
    lines: EventLines,
    /// The number of events so far, which is the id of the last one.
    count: u64,
    /// The last event of each member that is down, gone or stalled.
    pub(super) outages: BTreeMap<ReplicaId, (u64, Event)>,
    pub(super) moves: RoleMoveTracker,
    /// Each holds until the next one. An empty one begins a gap.
    pub(super) loads: VecDeque<(u64, AllocationList)>,
    /// When the loads were last read, even if they had not changed.
    sampled_at_ms: Option<u64>,
    /// Signals each event and each new status.
    pub(super) changed: watch::Sender<()>,
}

impl InspectorHistory {
    /// An empty history, and the future that fills it until the node ends or the history is dropped.
    pub(super) fn new_with_collector_task(cluster: Cluster) -> (Arc<Mutex<Self>>, impl Future<Output = ()> + Send) {
        let history = Arc::<Mutex<Self>>::default();
        let (weak, mut events, mut statuses) = (Arc::downgrade(&history), cluster.events(), cluster.watch_status());
        let mut requests = cluster.node.event_log.requests();
        let fill = async move {
            let mut samples = tokio::time::interval(LOAD_SAMPLE_INTERVAL);
            let now = || cluster.node.context.wall_ms();
            while let Some(history) = weak.upgrade() {
                tokio::select! {
                    // A request comes before its events, and the event that explains a status comes before it.
                    biased;
                    request = requests.recv() => history.lock().ignore_poison().record_request(now(), request),
                    event = events.next() => match event {
                        Some(event) => history.lock().ignore_poison().record_event(now(), event),
                        None => return history.lock().ignore_poison().record_status(now(), &cluster.status()),
                    },
                    Some(status) = statuses.next() => history.lock().ignore_poison().record_status(now(), &status),
                    _ = samples.tick() => history.lock().ignore_poison().record_load_sample(now(), cluster.allocation_list()),
                }
            }
        };
        (history, fill)
    }

    /// Returns the events after the event `id`, and advances `id` to the newest event.
    pub(super) fn events_after(&self, id: &mut u64) -> Vec<Value> {
        let new = usize::try_from(self.count.saturating_sub(std::mem::replace(id, self.count)))
            .unwrap_or(MAX_INSPECTOR_HISTORY_EVENTS);
        self.events.range(self.events.len().saturating_sub(new)..).cloned().collect()
    }

    fn push_line(&mut self, at_ms: u64, level: &str, text: &str, event: Option<&Event>) {
        self.count += 1;
        self.events.drain(..self.events.len().saturating_sub(MAX_INSPECTOR_HISTORY_EVENTS - 1));
        // serde refuses an event with a path that is not UTF-8.
        let data = serde_json::to_value(event).ok();
        self.events.push_back(json!({ "id": self.count, "at_ms": at_ms, "level": level, "text": text, "data": data }));
        self.changed.send_replace(());
    }

    fn record_request(&mut self, at_ms: u64, request: Result<StoryEntry, RecvError>) {
        let (level, text) = match request {
            Ok(StoryEntry { what, cause: Some(cause), .. }) => ("info", format!("{what} ({cause})")),
            Ok(StoryEntry { what, .. }) => ("info", what),
            Err(RecvError::Lagged(missed)) => ("warn", format!("the inspector missed {missed} requests")),
            // The collector holds the node, which holds the sender.
            Err(RecvError::Closed) => return,
        };
        self.push_line(at_ms, level, &text, None);
    }

    fn record_event(&mut self, at_ms: u64, event: Result<Event, Lagged>) {
        let (level, text) = match &event {
            // Lookups would push all other events out. `/api/discovery` has the last result.
            Ok(Event::LookedUp { .. }) => return,
            // The log keeps one reason at `info`, but an operator who looks for problems must see it.
            Ok(event @ Event::RoleUnplaced { .. }) => {
                ("warn".to_owned(), self.lines.line(at_ms, event).map(|line| line.to_string()))
            }
            Ok(event) => (
                event.describe().level.as_str().to_lowercase(),
                self.lines.line(at_ms, event).map(|line| line.to_string()),
            ),
            Err(Lagged { missed }) => ("warn".to_owned(), Some(format!("the inspector missed {missed} events"))),
        };
        let Some(text) = text else { return };
        let event = event.ok();
        self.push_line(at_ms, &level, &text, event.as_ref());
        if let Some(Event::Left { node, .. }) = &event {
            self.moves.attribute_moves_to_leave(at_ms, node);
        }
        match event {
            Some(
                ref fate @ (Event::Down { replica, .. } | Event::Left { replica, .. } | Event::Stalled { replica, .. }),
            ) => {
                self.outages.insert(replica, (self.count, fate.clone()));
            }
            Some(Event::Joined { replica, .. } | Event::Rejoined { replica, .. } | Event::Resumed { replica, .. }) => {
                self.outages.remove(&replica);
            }
            _ => {}
        }
    }

    fn record_status(&mut self, at_ms: u64, status: &Arc<Status>) {
        self.moves.record_moves_from_status(at_ms, status, |member| {
            self.outages.get(&member).map(|(_, fate)| fate.to_string())
        });
        let is_listed = |replica: &ReplicaId| status.members.iter().any(|member| member.replica == *replica);
        self.outages
            .retain(|replica, (id, _)| self.count - *id < MAX_INSPECTOR_HISTORY_EVENTS as u64 || is_listed(replica));
        self.changed.send_replace(());
    }

    fn record_load_sample(&mut self, at_ms: u64, loads: AllocationList) {
        let previous = self.sampled_at_ms.replace(at_ms);
        if let Some(previous) = previous.filter(|previous| at_ms.saturating_sub(*previous) > MAX_LOAD_SAMPLE_GAP_MS) {
            self.push_loads(previous + 1, AllocationList::new([]));
        }
        self.push_loads(at_ms, loads);
    }

    fn push_loads(&mut self, at_ms: u64, loads: AllocationList) {
        if self.loads.back().is_none_or(|(_, last)| *last != loads) {
            self.loads.drain(..self.loads.len().saturating_sub(MAX_LOAD_HISTORY_SAMPLES - 1));
            self.loads.push_back((at_ms, loads));
        }
    }
}
