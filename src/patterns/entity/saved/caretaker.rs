//! The work of a saved type that no call asks for: it settles conflicts, reports them, and removes deleted entities.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::behaviour::SavedEntity;
use super::call_log::CallLog;
use super::kept::KeptVersions;
use super::protocol::{Answer, Request, SavedProtocol};
use super::saved_type::{SavedCounters, SavedType, SavedTypes, states_table};
use crate::cluster::handle::Cluster;
use crate::cluster::table::TableError;
use crate::driver::panic_guard::catch_panic;
use crate::engine::{Event, Liveness, Status};
use crate::patterns::entity::EntityRef;
use crate::text::Escaped;
use crate::typed::decode_key;
use crate::typed::saved::{Saved, ranked_versions};

/// The pause between two rounds, and how long a round waits for one entity.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Finds the entity with an encoded key.
type Locate = fn(&Cluster, &str, &[u8]) -> Option<EntityRef<SavedProtocol>>;

struct Caretaker {
    cluster: Cluster,
    saved: Arc<SavedType>,
    locate: Locate,
    /// How many resolved conflicts and kept versions were reported.
    reported: (u64, u64),
}

/// Opens the tables of a type on a node that has just started, and starts its caretaker.
pub(crate) fn host_type<E: SavedEntity>(cluster: &Cluster, name: &str, is_durable: bool) {
    let saved = match open_tables::<E>(cluster, name, is_durable) {
        Ok(saved) => Arc::new(saved),
        Err(why) => {
            return tracing::error!("the saved entities of type {} cannot run here: {}", Escaped(name), Escaped(&why));
        }
    };
    SavedTypes::of(&cluster.node).add(Arc::clone(&saved));
    let locate: Locate = |cluster, name, key| cluster.entity(name, &decode_key::<E::Key>(key).ok()?).ok();
    let caretaker = Caretaker { cluster: cluster.clone_non_owning(), saved, locate, reported: (0, 0) };
    cluster.node.spawner.spawn(caretaker.run());
}

fn open_tables<E: SavedEntity>(cluster: &Cluster, name: &str, is_durable: bool) -> Result<SavedType, TableError> {
    let config = states_table(name);
    let states = cluster.table::<E::Key, Saved<E>>(if is_durable { config.durable() } else { config })?;
    let kept = KeptVersions::open(cluster, name, is_durable)?;
    Ok(SavedType { name: name.to_owned(), states: states.readable().into(), kept, counters: SavedCounters::default() })
}

impl Caretaker {
    async fn run(mut self) {
        let gone = self.cluster.node.context.node_gone_signal();
        while tokio::time::timeout(ROUND_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
            self.settle_keys().await;
            self.report_conflicts();
        }
    }

    /// Settles the keys of the shards on this node. A shard that does not answer is left for the next round.
    async fn settle_keys(&self) {
        let status = self.cluster.status();
        // A member that is Down may bring a version that only the row of a deleted entity can rule out.
        let may_remove = status.members.iter().all(|member| member.liveness != Liveness::Down);
        let mut silent_shards = BTreeSet::new();
        for key in self.saved.states.unsettled_keys() {
            tokio::task::coop::consume_budget().await;
            let Ok(Some(entity)) = catch_panic(|| (self.locate)(&self.cluster, &self.saved.name, &key)) else {
                continue;
            };
            if !runs_here(&status, entity.role())
                || silent_shards.contains(entity.role())
                || !self.is_due(&key, may_remove)
            {
                continue;
            }
            if !matches!(entity.call_within(Request::Settle, ROUND_INTERVAL).await, Ok(Answer::Reply(_))) {
                silent_shards.insert(entity.role().to_owned());
            }
        }
    }

    fn is_due(&self, key: &[u8], may_remove: bool) -> bool {
        let context = &self.cluster.node.context;
        let now = context.store.estimated(context.now());
        match ranked_versions(&self.saved.states.read(key)).as_deref() {
            Ok([only]) => may_remove && only.state.is_none() && CallLog::decode(&only.calls, now).is_expired(now),
            Ok([]) | Err(_) => false,
            Ok(_) => true,
        }
    }

    fn report_conflicts(&mut self) {
        let counters = &self.saved.counters;
        let counted = (counters.resolved.load(Ordering::Relaxed), counters.kept.load(Ordering::Relaxed));
        let reported = std::mem::replace(&mut self.reported, counted);
        if counted != reported {
            let entity = self.saved.name.clone();
            let event =
                Event::EntityConflicts { entity, resolved: counted.0 - reported.0, kept: counted.1 - reported.1 };
            self.cluster.node.emit_event(event);
        }
    }
}

fn runs_here(status: &Status, shard: &str) -> bool {
    status.role(shard).is_some_and(|role| role.running().any(|host| host.replica == status.replica))
}
