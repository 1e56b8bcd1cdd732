//! The metrics of the presences that are open on a node.

use super::data::Metrics;
use crate::cluster::handle::Cluster;
use crate::patterns::presence::PresenceSummary;

impl Metrics {
    pub(super) fn add_presence_metrics(&mut self, cluster: &Cluster) {
        let all = cluster.presence_summaries();
        let mut add = |name, help, value: fn(&PresenceSummary) -> f64| {
            self.add_by(name, help, "presence", all.iter().map(|presence| (presence.name.clone(), value(presence))));
        };
        add("unisono_presence_entries", "Presence entries that are visible on this node.", |it| it.visible as f64);
        add(
            "unisono_presence_hidden",
            "Presence entries that are hidden because their member is not in this node's view.",
            |it| it.hidden as f64,
        );
        add("unisono_presence_tracked", "Presence entries that this node itself registered.", |it| it.tracked as f64);
        add("unisono_presence_watchers", "Active presence watchers on this node.", |it| it.watchers as f64);
        add("unisono_presence_bytes", "Bytes used of the presence set's size quota.", |it| it.bytes as f64);
        add("unisono_presence_tombstones", "Tombstones: removed presence entries that are still retained.", |it| {
            it.tombstones as f64
        });
        add(
            "unisono_presence_skipped_total",
            "Times that a reader skipped a presence entry that it could not deserialize.",
            |it| it.skipped as f64,
        );
    }
}
