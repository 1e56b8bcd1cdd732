//! The work of a saved type on each node that has registered it: it keeps the agenda in order, and reports conflicts.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::behaviour::SavedEntity;
use super::saved_type::{SavedType, SavedTypes};
use crate::cluster::handle::Cluster;
use crate::engine::Event;
use crate::patterns::entity::EntitySpec;
use crate::text::Escaped;

const ROUND_INTERVAL: Duration = Duration::from_secs(1);

struct Caretaker {
    cluster: Cluster,
    saved: Arc<SavedType>,
    /// How many resolved conflicts and kept versions were reported.
    reported: (u64, u64),
}

/// Opens the tables of a type on a node that has just started, and starts its caretaker.
pub(crate) fn host_type<E: SavedEntity>(cluster: &Cluster, spec: &EntitySpec, is_durable: bool) {
    let name = &spec.name;
    let saved = match SavedType::open::<E>(cluster, spec, is_durable) {
        Ok(saved) => Arc::new(saved),
        Err(why) => {
            return tracing::error!("the saved entities of type {} cannot run here: {}", Escaped(name), Escaped(&why));
        }
    };
    SavedTypes::of(&cluster.node).add(Arc::clone(&saved));
    let caretaker = Caretaker { cluster: cluster.clone_non_owning(), saved, reported: (0, 0) };
    cluster.node.spawner.spawn(caretaker.run());
}

impl Caretaker {
    async fn run(mut self) {
        let gone = self.cluster.node.context.node_gone_signal();
        while tokio::time::timeout(ROUND_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
            self.saved.configure_agenda(&self.cluster);
            self.report_conflicts();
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
