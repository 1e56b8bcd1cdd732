//! Which of Azure's scheduled events will take this machine away:
//! <https://learn.microsoft.com/azure/virtual-machines/linux/scheduled-events>.
//!
//! An event is `Scheduled` up to a week ahead. It is `Started` from its time or its approval on, and stays listed for
//! minutes after the machine runs again. So only the earlier answers show whether a started event is still to come.

use std::collections::BTreeMap;
use std::time::SystemTime;

use serde::Deserialize;

use crate::util::log::log;

/// One answer of the service.
#[derive(Deserialize)]
pub(super) struct AzureScheduledEvents {
    #[serde(default, rename = "Events")]
    events: Vec<AzureScheduledEvent>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct AzureScheduledEvent {
    pub(super) event_id: String,
    pub(super) event_type: String,
    event_status: String,
    resources: Vec<String>,
    not_before: String,
}

impl AzureScheduledEvent {
    fn has_started(&self) -> bool {
        self.event_status == "Started"
    }

    /// Whether the machine stops, and does not start again by itself.
    fn is_final(&self) -> bool {
        matches!(self.event_type.as_str(), "Preempt" | "Terminate")
    }

    fn stops_machine(&self) -> bool {
        self.is_final() || matches!(self.event_type.as_str(), "Reboot" | "Redeploy")
    }

    /// An event without a valid time may begin at any moment.
    fn begins_at(&self, now: SystemTime) -> SystemTime {
        httpdate::parse_http_date(&self.not_before).ok().filter(|_| !self.has_started()).unwrap_or(now)
    }
}

/// Follows the events of one machine from answer to answer.
#[derive(Default)]
pub(super) struct ScheduledEventTracker {
    /// For each event id of the last answer, whether the event is still to come. `None` before the first answer.
    is_upcoming: Option<BTreeMap<String, bool>>,
}

impl ScheduledEventTracker {
    pub(super) fn has_answer(&self) -> bool {
        self.is_upcoming.is_some()
    }

    /// Logs the new events of `machine`. Returns the earliest event that will stop it, and its time.
    pub(super) fn on_answer(
        &mut self,
        answer: AzureScheduledEvents,
        machine: &str,
        now: SystemTime,
    ) -> Option<(AzureScheduledEvent, SystemTime)> {
        let before = self.is_upcoming.take();
        let is_upcoming = self.is_upcoming.insert(BTreeMap::new());
        let mut events = answer.events;
        events.retain(|event| event.resources.iter().any(|name| name.eq_ignore_ascii_case(machine)));
        events.retain(|event| {
            let was_upcoming = before.as_ref().and_then(|before| before.get(&event.event_id)).copied();
            // An event that was never seen as scheduled reports a recovery. But no process outlives a final event, so
            // one that appears between two answers was approved by another process.
            let upcoming = !event.has_started() || was_upcoming.unwrap_or(before.is_some() && event.is_final());
            if was_upcoming.is_none() {
                log_new_event(event, upcoming);
            }
            is_upcoming.insert(event.event_id.clone(), upcoming);
            upcoming && event.stops_machine()
        });
        let event = events.into_iter().min_by_key(|event| event.begins_at(now))?;
        let at = event.begins_at(now);
        Some((event, at))
    }
}

fn log_new_event(event: &AzureScheduledEvent, is_upcoming: bool) {
    let (why, not_before) = (format!("Azure: {}", event.event_type), &event.not_before);
    if !is_upcoming {
        log!(info, why, "ignoring a scheduled event that has already happened to this machine");
    } else if event.stops_machine() {
        log!(info, why, not_before, "this machine will be stopped");
    } else {
        log!(info, why, not_before, "this machine will be frozen for several seconds, and may be declared Down");
    }
}
