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
        add("unisono_entities_active", "Active entities on this node.", |it| it.active as f64);
        add(
            "unisono_entities_starting",
            "Entities on this node that are still starting and not yet receiving calls.",
            |it| it.starting as f64,
        );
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
        add("unisono_entity_states", "Number of saved entities in the cluster.", |it| it.states as f64);
        add(
            "unisono_entity_kept_versions",
            "Conflicting versions of saved entities, retained for an operator to review.",
            |it| it.kept_versions as f64,
        );
        add("unisono_entity_saves_total", "Entity state versions that this node saved.", |it| it.saves as f64);
        let help = "Retried idempotent calls that were answered with the stored reply instead of running again.";
        add("unisono_entity_repeated_calls_total", help, |it| it.repeated_calls as f64);
        add(
            "unisono_entity_conflicts_total",
            "Conflicts between saved entity versions that this node handled.",
            |it| it.conflicts as f64,
        );
        add("unisono_entity_alarms", "Entity alarms that are scheduled in the cluster.", |it| it.alarms as f64);
        add(
            "unisono_entities_retrying",
            "Entities whose alarm or outbox delivery failed and is being retried.",
            |it| it.retrying as f64,
        );
    }

    pub(super) fn add_job_metrics(&mut self, cluster: &Cluster) {
        let queues = queue_summaries(cluster);
        let mut add = |name, help, value: fn(&QueueSummary) -> f64| {
            let values = queues.iter().take(MAX_ENTITY_TYPES_WITH_METRICS).map(|it| (it.name.clone(), value(it)));
            self.add_by(name, help, "queue", values);
        };
        add("unisono_jobs_waiting", "Jobs in the cluster that are waiting to run.", |it| it.waiting as f64);
        add("unisono_jobs_running", "Jobs that are running in the cluster.", |it| it.running as f64);
        add("unisono_jobs_failed", "Dead-lettered jobs in the cluster: jobs that failed permanently.", |it| {
            it.failed as f64
        });
        add("unisono_jobs_suspect", "Suspected poison jobs in the cluster: their workers keep crashing.", |it| {
            it.suspects as f64
        });
        add("unisono_jobs_longest_wait_seconds", "How long the oldest waiting job has been due.", |it| {
            it.longest_wait_ms as f64 / 1_000.0
        });
        add("unisono_job_workers", "Worker nodes in the cluster that run the queue's jobs.", |it| it.workers as f64);
        add("unisono_jobs_paused", "1 while the queue is paused.", |it| it.is_paused.into());
        add("unisono_job_refusals_total", "Times that this node's worker asked for a job and got none.", |it| {
            it.refusals as f64
        });
        add("unisono_job_successes_total", "Job attempts that succeeded on this node.", |it| it.successes as f64);
        add("unisono_job_failures_total", "Job attempts that failed on this node.", |it| it.failures as f64);
        add(
            "unisono_job_rescues_total",
            "Job attempts on this node that retried a job after its previous worker was lost.",
            |it| it.rescues as f64,
        );
    }
}
