//! The metrics of entity types and job queues. The metrics of roles count their shards.

use super::data::Metrics;
use crate::cluster::handle::Cluster;
use crate::patterns::entity::{EntityTypeSummary, SavedTypeSummary, entity_summaries};
use crate::patterns::job::{QueueSummary, queue_summaries};

/// Maximum number of entity types that have series.
const MAX_ENTITY_TYPES_WITH_METRICS: usize = 1_000;

impl Metrics {
    pub(super) fn add_entity_metrics(&mut self, cluster: &Cluster) {
        let types = entity_summaries(cluster);
        let mut add = |name, help, value: fn(&EntityTypeSummary) -> f64| {
            let values = types.iter().take(MAX_ENTITY_TYPES_WITH_METRICS).map(|it| (it.name.clone(), value(it)));
            self.add_by(name, help, "entity", values);
        };
        add("unisono_entities_active", "Entities on this node.", |it| it.active as f64);
        add("unisono_entities_starting", "Entities that have not asked for a call yet.", |it| it.starting as f64);
        add("unisono_entity_starts_total", "Entities that started on this node.", |it| it.starts as f64);
        add("unisono_entity_failures_total", "Entities that failed on this node.", |it| it.failures as f64);
        let mut add = |name, help, value: fn(&SavedTypeSummary) -> f64| {
            let shown = types.iter().take(MAX_ENTITY_TYPES_WITH_METRICS);
            self.add_by(
                name,
                help,
                "entity",
                shown.filter_map(|it| Some((it.name.clone(), value(it.saved.as_ref()?)))),
            );
        };
        add("unisono_entity_states", "Saved states in the cluster.", |it| it.states as f64);
        add("unisono_entity_kept_versions", "Versions that lost a conflict.", |it| it.kept_versions as f64);
        add("unisono_entity_saves_total", "Versions that this node wrote.", |it| it.saves as f64);
        let help = "Repeated calls that were answered from memory.";
        add("unisono_entity_repeated_calls_total", help, |it| it.repeated_calls as f64);
        add("unisono_entity_conflicts_total", "Conflicts that this node settled.", |it| it.conflicts as f64);
        add("unisono_entity_alarms", "Alarms that are set in the cluster.", |it| it.alarms as f64);
        add("unisono_entities_retrying", "Entities whose alarm or outbox has failed.", |it| it.retrying as f64);
    }

    pub(super) fn add_job_metrics(&mut self, cluster: &Cluster) {
        let queues = queue_summaries(cluster);
        let mut add = |name, help, value: fn(&QueueSummary) -> f64| {
            let values = queues.iter().take(MAX_ENTITY_TYPES_WITH_METRICS).map(|it| (it.name.clone(), value(it)));
            self.add_by(name, help, "queue", values);
        };
        add("unisono_jobs_waiting", "Jobs in the cluster that wait for an attempt.", |it| it.waiting as f64);
        add("unisono_jobs_running", "Jobs that run in the cluster.", |it| it.running as f64);
        add("unisono_jobs_failed", "Jobs in the cluster that have failed for good.", |it| it.failed as f64);
        add("unisono_jobs_suspect", "Jobs in the cluster that may end their processes.", |it| it.suspects as f64);
        add("unisono_jobs_longest_wait_seconds", "For how long the oldest waiting job has been due.", |it| {
            it.longest_wait_ms as f64 / 1_000.0
        });
        add("unisono_job_workers", "Nodes in the cluster that run the jobs.", |it| it.workers as f64);
        add("unisono_jobs_paused", "1 while the queue is paused.", |it| it.is_paused.into());
        add("unisono_job_refusals_total", "Jobs that this node asked for in vain.", |it| it.refusals as f64);
        add("unisono_job_successes_total", "Attempts that succeeded on this node.", |it| it.successes as f64);
        add("unisono_job_failures_total", "Attempts that failed on this node.", |it| it.failures as f64);
        add("unisono_job_rescues_total", "Attempts on this node after one whose host ended.", |it| it.rescues as f64);
    }
}
