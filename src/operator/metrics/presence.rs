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
        add("unisono_presence_entries", "Entries that this node shows.", |it| it.visible as f64);
        add("unisono_presence_hidden", "Entries of members outside the view.", |it| it.hidden as f64);
        add("unisono_presence_tracked", "Entries that this node tracks.", |it| it.tracked as f64);
        add("unisono_presence_watchers", "Open watches on this node.", |it| it.watchers as f64);
        add("unisono_presence_bytes", "Bytes that count towards the quota.", |it| it.bytes as f64);
        add("unisono_presence_tombstones", "Removed entries that are still kept.", |it| it.tombstones as f64);
        add("unisono_presence_skipped_total", "Entries of another type that were left out.", |it| it.skipped as f64);
    }
}
