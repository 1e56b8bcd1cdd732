//! The work of a saved type on each node that has registered it: it keeps the pending effects in order, reports
//! conflicts, and tells the engine when the disk holds the type up.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::behaviour::SavedEntity;
use super::saved_type::{SavedType, SavedTypes, states_table};
use crate::cluster::handle::Cluster;
use crate::cluster::role::DiskUse;
use crate::cluster::table::TableError;
use crate::engine::Event;
use crate::patterns::disk_health::{DISK_CHECK_INTERVAL, DiskHealth};
use crate::patterns::entity::EntitySpec;
use crate::util::log::log;
use crate::util::text::Escaped;

struct TypeHousekeeping {
    cluster: Cluster,
    saved: Arc<SavedType>,
    /// How many resolved conflicts and kept versions were reported.
    reported: (u64, u64),
    disk_health: DiskHealth,
}

/// Opens the tables of a type on a node that has just started, and starts its housekeeping.
pub(crate) fn host_type<E: SavedEntity>(cluster: &Cluster, spec: &EntitySpec, disk: DiskUse) {
    host_opened_type(cluster, spec, disk, SavedType::open::<E>(cluster, spec, disk));
}

fn host_opened_type(cluster: &Cluster, spec: &EntitySpec, disk: DiskUse, opened: Result<SavedType, TableError>) {
    let name = &spec.name;
    let saved = match opened {
        Ok(saved) => Arc::new(saved),
        Err(why) => {
            return log!(
                error,
                "the saved entities of type {} cannot run on this node: {}",
                Escaped(name),
                Escaped(&why)
            );
        }
    };
    if disk != DiskUse::NoDataDir && !saved.waits_for_disk {
        cluster.node.context.store.allow_deferred_saves(states_table(name).name());
    }
    SavedTypes::of(&cluster.node).add(Arc::clone(&saved));
    let batching = Arc::clone(&saved);
    let handle = cluster.clone_non_owning();
    cluster.node.spawner.spawn(async move { batching.batches.run(&handle).await });
    let housekeeping = TypeHousekeeping {
        cluster: cluster.clone_non_owning(),
        saved,
        reported: (0, 0),
        disk_health: DiskHealth::default(),
    };
    cluster.node.spawner.spawn(housekeeping.run());
}

impl TypeHousekeeping {
    async fn run(mut self) {
        let gone = self.cluster.node.context.node_gone_signal();
        while tokio::time::timeout(DISK_CHECK_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
            self.saved.configure_pending_effects(&self.cluster);
            self.report_conflicts();
            if self.saved.waits_for_disk {
                let is_overdue = self.disk_health.check(&self.cluster, &self.saved.name).await;
                self.saved.is_disk_overdue.store(is_overdue, Ordering::Relaxed);
            }
        }
    }

    fn report_conflicts(&mut self) {
        let counters = &self.saved.counters;
        let counted = (counters.resolved.load(Ordering::Relaxed), counters.kept.load(Ordering::Relaxed));
        let reported = std::mem::replace(&mut self.reported, counted);
        if counted != reported {
            let entity = self.saved.name.to_string();
            let event =
                Event::EntityConflicts { entity, resolved: counted.0 - reported.0, kept: counted.1 - reported.1 };
            self.cluster.node.emit_event(event);
        }
    }
}
