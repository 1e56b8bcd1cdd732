//! The presences, topics, entity types, job queues and timers of a node, as JSON.

use serde_json::{Value, json};

use crate::cluster::handle::Cluster;
use crate::patterns::entity::entity_summaries;
use crate::patterns::job::queue_summaries;
use crate::patterns::timer::TimerStatus;

/// Maximum number of topics, and of timers, in a state. An application may have one for each user.
const MAX_LISTED: usize = 200;

/// The names of the lists in the state, with their content.
pub(super) fn application_lists(cluster: &Cluster) -> [(&'static str, Value); 5] {
    [
        ("presences", json!(cluster.presence_summaries())),
        ("topics", json!(cluster.topic_summaries(MAX_LISTED))),
        ("entities", json!(entity_summaries(cluster))),
        ("queues", json!(queue_summaries(cluster))),
        ("timers", cluster.timer_summary(MAX_LISTED).into_iter().map(timer_json).collect()),
    ]
}

fn timer_json(TimerStatus { role, name, node, last_slot }: TimerStatus) -> Value {
    json!({ "role": role, "name": name, "node": node, "last_slot_at_ms": last_slot.map(|slot| slot.as_millis()) })
}
