//! The work of a saved type on each node that has registered it: it keeps the pending effects in order, reports
//! conflicts, and tells the engine when the disk holds the type up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::behaviour::SavedEntity;
use super::saved_type::{SavedType, SavedTypes, states_table};
use crate::cluster::handle::Cluster;
use crate::cluster::role::DiskUse;
use crate::cluster::table::TableError;
use crate::engine::Event;
use crate::patterns::entity::EntitySpec;
use crate::util::log::log;
use crate::util::text::Escaped;

const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// A disk that is this far behind counts as failing.
const MAX_DISK_LAG: Duration = Duration::from_secs(4);

/// After how many rounds in a row a disk counts as failing, and as working again.
const ROUNDS_UNTIL_DISK_FAILS: u32 = 2;
const ROUNDS_UNTIL_DISK_WORKS: u32 = 10;

struct TypeHousekeeping {
    cluster: Cluster,
    saved: Arc<SavedType>,
    /// How many resolved conflicts and kept versions were reported.
    reported: (u64, u64),
    /// What the engine knows of the disk, and how many rounds in a row have found the opposite.
    disk_works: bool,
    contrary_rounds: u32,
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
        disk_works: true,
        contrary_rounds: 0,
    };
    cluster.node.spawner.spawn(housekeeping.run());
}

impl TypeHousekeeping {
    async fn run(mut self) {
        let gone = self.cluster.node.context.node_gone_signal();
        while tokio::time::timeout(ROUND_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
            self.saved.configure_pending_effects(&self.cluster);
            self.report_conflicts();
            if self.saved.waits_for_disk {
                self.report_disk_health().await;
            }
        }
    }

    async fn report_disk_health(&mut self) {
        // Without its shards, a host waits for one commit at a time. A call may wait for two.
        let max_lag = if self.disk_works { MAX_DISK_LAG } else { MAX_DISK_LAG / 2 };
        let works = self.cluster.storage().is_none_or(|disk| disk.error.is_none() && disk.lag < max_lag);
        // The engine has known of the failure for a round.
        self.saved.is_disk_overdue.store(!self.disk_works && !works, Ordering::Relaxed);
        self.contrary_rounds = if works == self.disk_works { 0 } else { self.contrary_rounds + 1 };
        if self.contrary_rounds < if works { ROUNDS_UNTIL_DISK_WORKS } else { ROUNDS_UNTIL_DISK_FAILS } {
            return;
        }
        self.disk_works = works;
        self.contrary_rounds = 0;
        self.cluster.set_disk_health(&self.saved.name, works).await;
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
