//! [`EntityTypeSummary`]: an entity type in numbers, for the metrics and the inspector.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use serde::Serialize;

use super::hosted::HostedEntityTypes;
use super::saved::SavedTypes;
use crate::cluster::handle::Cluster;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::roles::ShardName;

/// An entity type of the cluster, and its entities on this node.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct EntityTypeSummary {
    pub(crate) name: String,
    /// The number of its shards, of those that run on any node, and of those that run on this node.
    pub(crate) shards: usize,
    pub(crate) shards_running: usize,
    pub(crate) shards_here: usize,
    /// The entities on this node, with those that are starting or wait for their start.
    pub(crate) active: usize,
    pub(crate) starting: usize,
    /// Counted on this node since its start.
    pub(crate) starts: u64,
    pub(crate) failures: u64,
    /// Set if this node has registered the type as saved.
    pub(crate) saved: Option<SavedTypeSummary>,
}

/// The states of a saved type in the cluster, and what this node has counted since its start.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SavedTypeSummary {
    pub(crate) states: usize,
    pub(crate) kept_versions: usize,
    pub(crate) saves: u64,
    pub(crate) repeated_calls: u64,
    pub(crate) conflicts: u64,
    pub(crate) alarms: usize,
    /// The entities whose alarm, or whose delivery of jobs, has failed and is tried again.
    pub(crate) retrying: usize,
}

fn saved_summary(cluster: &Cluster, name: &str) -> Option<SavedTypeSummary> {
    let saved = SavedTypes::of(&cluster.node).get(name)?;
    let counters = &saved.counters;
    Some(SavedTypeSummary {
        states: saved.states.len(),
        kept_versions: saved.kept.len(),
        alarms: saved.states.count_keys_with(WorkKind::Alarm),
        retrying: saved.failure_count(),
        saves: counters.saves.load(Ordering::Relaxed),
        repeated_calls: counters.repeats.load(Ordering::Relaxed),
        conflicts: counters.resolved.load(Ordering::Relaxed) + counters.kept.load(Ordering::Relaxed),
    })
}

/// One entry for each entity type that has roles, also if this node does not host it, except the job queues of this
/// node. Ordered by name.
pub(crate) fn entity_summaries(cluster: &Cluster) -> Vec<EntityTypeSummary> {
    let status = cluster.status();
    let saved_types = SavedTypes::of(&cluster.node);
    let is_queue = |entity: &str| saved_types.get(entity).is_some_and(|saved| saved.is_queue);
    let mut types = BTreeMap::<&str, EntityTypeSummary>::new();
    for role in &status.roles {
        let Some(ShardName { entity, .. }) = ShardName::parse(&role.spec.name) else { continue };
        if is_queue(entity) {
            continue;
        }
        let summary = types.entry(entity).or_default();
        summary.shards += 1;
        summary.shards_running += usize::from(role.running().next().is_some());
        summary.shards_here += usize::from(role.running().any(|host| host.replica == status.replica));
    }
    let hosted = HostedEntityTypes::of(&cluster.node);
    let complete = |(name, mut summary): (&str, EntityTypeSummary)| {
        name.clone_into(&mut summary.name);
        summary.saved = saved_summary(cluster, name);
        if let Some(here) = hosted.get(name) {
            [summary.active, summary.starting] =
                [&here.active, &here.starting].map(|(permits, all)| all - permits.available_permits());
            [summary.starts, summary.failures] = [&here.starts, &here.failures].map(|it| it.load(Ordering::Relaxed));
        }
        summary
    };
    types.into_iter().map(complete).collect()
}
