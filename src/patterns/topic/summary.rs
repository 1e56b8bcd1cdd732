//! The topics of a node as plain data, for the metrics and the inspector.

use serde::Serialize;

use super::hub::TopicHub;
use super::state::{TopicCounters, TopicEntry};
use crate::cluster::handle::Cluster;

/// One topic on this node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct TopicSummary {
    pub(crate) name: String,
    /// The subscribers on this node.
    pub(crate) subscribers: usize,
    /// The messages that the slowest of them has not read.
    pub(crate) unread: usize,
    /// The other nodes to which this node publishes.
    pub(crate) peers: usize,
    /// The bytes that wait for those nodes.
    pub(crate) backlog_bytes: usize,
}

fn summarize(name: &str, entry: &TopicEntry) -> TopicSummary {
    let log = entry.local.as_ref().map(|local| local.log.lock());
    TopicSummary {
        name: name.to_owned(),
        subscribers: log.as_ref().map_or(0, |log| log.subscribers()),
        unread: log.as_ref().map_or(0, |log| log.unread()),
        peers: entry.flows.len(),
        backlog_bytes: entry.flows.values().map(|flow| flow.backlog_bytes()).sum(),
    }
}

impl Cluster {
    /// The first `limit` topics by name that have subscribers here, or to whose subscribers this node publishes.
    pub(crate) fn topic_summaries(&self, limit: usize) -> Vec<TopicSummary> {
        TopicHub::of(self)
            .with_state(|state| state.topics.iter().take(limit).map(|(name, entry)| summarize(name, entry)).collect())
    }

    pub(crate) fn topic_counters(&self) -> TopicCounters {
        TopicHub::of(self).with_state(|state| state.counters)
    }
}
