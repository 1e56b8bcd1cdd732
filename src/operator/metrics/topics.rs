//! The metrics of topics. They have no label for the topic, because applications make a topic for each user or room.

use super::data::Metrics;
use crate::cluster::handle::Cluster;

impl Metrics {
    pub(super) fn add_topic_metrics(&mut self, cluster: &Cluster) {
        let (topics, counters) = (cluster.topic_summaries(usize::MAX), cluster.topic_counters());
        let subscribed = topics.iter().filter(|topic| topic.subscribers > 0).count();
        let subscribers: usize = topics.iter().map(|topic| topic.subscribers).sum();
        let unread: usize = topics.iter().map(|topic| topic.unread).sum();
        let gauges = [
            ("unisono_topics", "Topics that have subscribers on this node.", subscribed),
            ("unisono_topic_subscribers", "Topic subscribers on this node.", subscribers),
            (
                "unisono_topic_unread_messages",
                "Topic messages that a subscriber on this node has not read yet.",
                unread,
            ),
            (
                "unisono_topic_backlog_bytes",
                "Bytes of topic messages queued for delivery to other nodes.",
                counters.backlog_bytes,
            ),
        ];
        gauges.into_iter().for_each(|(name, help, value)| self.add(name, help, value as f64));
        let totals = [
            ("unisono_topic_published_total", "Topic messages that this node published.", counters.published),
            ("unisono_topic_received_total", "Topic messages received from other nodes.", counters.received),
            (
                "unisono_topic_missed_total",
                "Times that a subscriber was told that it missed topic messages.",
                counters.missed,
            ),
            ("unisono_topic_retransmissions_total", "Topic packets that were retransmitted.", counters.retransmitted),
        ];
        totals.into_iter().for_each(|(name, help, value)| self.add(name, help, value as f64));
        let copies = [("taken", counters.copies_taken as f64), ("refused", counters.copies_refused as f64)];
        self.add_by(
            "unisono_topic_copies_total",
            "Published messages, counted once per destination node, that its send queue accepted or rejected.",
            "outcome",
            copies,
        );
    }
}
