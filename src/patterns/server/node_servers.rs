//! The servers of one node.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;

use super::weak_map::WeakMap;
use crate::cluster::Cluster;
use crate::cluster::node::{Aborted, Extension, LeaveFuture, LeaveLimits, Node};
use crate::driver::{WatchReceiver, WatchSender};
use crate::patterns::disk_health::{DISK_CHECK_INTERVAL, DiskHealth};
use crate::roles::server_disk_waiter;
use crate::util::sync::IgnorePoison as _;

/// How long to wait until aborted tasks are dropped, which happens at their next `await`.
const SERVER_TASK_ABORT_TIMEOUT: Duration = Duration::from_millis(100);

/// The servers of a node, and the state that they share.
pub(super) struct DistrServerRegistry {
    /// Turns true when the servers that still run are aborted.
    abort: WatchSender<bool>,
    /// The tables of the running servers that are not roles, by the number of the server.
    tables: Mutex<BTreeMap<u64, String>>,
    /// The number of entries in `tables`.
    running: WatchSender<usize>,
    /// The servers that were aborted when all were asked to end.
    aborted: Mutex<Vec<Aborted>>,
    /// The id of the next server.
    next_id: AtomicU64,
    /// The servers that are roles, by role. Each is a `SharedDistrServerState` of its type.
    pub(super) roles: Mutex<WeakMap<dyn Any + Send + Sync>>,
    /// A lock per table: one server of this node at a time tries to create it.
    creation_locks: Mutex<WeakMap<tokio::sync::Mutex<()>>>,
    /// The role kinds whose servers have waited for the disk of this node.
    disk_kinds: Mutex<BTreeSet<String>>,
}

impl Extension for DistrServerRegistry {
    fn before_leave(self: Arc<Self>, limits: LeaveLimits) -> Option<LeaveFuture> {
        let grace = limits.stop_grace.min(limits.deadline / 3);
        Some(Box::pin(async move { self.wait_for_all(grace).await }))
    }
}

impl DistrServerRegistry {
    pub(super) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_insert_with(|| Self {
            abort: WatchSender::new(false),
            tables: Mutex::default(),
            running: WatchSender::new(0),
            aborted: Mutex::default(),
            next_id: AtomicU64::new(0),
            roles: Mutex::default(),
            creation_locks: Mutex::default(),
            disk_kinds: Mutex::default(),
        })
    }

    /// Waits for the servers that are not roles, which end when the node leaves. Aborts those that still run after
    /// `grace`. Returns the aborted servers when no server is left, or when the rest cannot be aborted.
    async fn wait_for_all(&self, grace: Duration) -> Vec<Aborted> {
        let running = self.running.subscribe();
        let ended = || running.wait_for(|running| *running == 0);
        let mut stuck = Vec::new();
        if tokio::time::timeout(grace, ended()).await.is_err() {
            self.abort.set(true);
            if tokio::time::timeout(SERVER_TASK_ABORT_TIMEOUT, ended()).await.is_err() {
                // These tasks never reach an `await`, at which they could be dropped.
                for table in self.tables.lock().ignore_poison().values() {
                    stuck.push(Aborted::Server { table: table.clone(), after: grace });
                }
            }
        }
        // Any of several concurrent leaves may be the one that gives the result.
        [self.aborted.lock().ignore_poison().clone(), stuck].concat()
    }

    /// Notes a server that did not end in time when all were asked to end.
    pub(super) fn record_aborted(&self, table: String, after: Duration) {
        self.aborted.lock().ignore_poison().push(Aborted::Server { table, after });
    }

    /// Turns true when the servers that still run are aborted.
    pub(super) fn abort_signal(&self) -> WatchReceiver<bool> {
        self.abort.subscribe()
    }

    /// A number that no other server of this node has.
    pub(super) fn next_server_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn update_running_servers(&self, change: impl FnOnce(&mut BTreeMap<u64, String>)) {
        let mut tables = self.tables.lock().ignore_poison();
        change(&mut tables);
        self.running.set(tables.len());
    }

    /// From now on, servers of this kind move away while the disk fails.
    pub(super) fn watch_disk_for(&self, cluster: &Cluster, kind: &str) {
        if !self.disk_kinds.lock().ignore_poison().insert(kind.to_owned()) {
            return;
        }
        let (handle, waiter) = (cluster.clone_non_owning(), server_disk_waiter(kind));
        cluster.node.spawner.spawn(async move {
            let (gone, mut health) = (handle.node.context.node_gone_signal(), DiskHealth::default());
            while tokio::time::timeout(DISK_CHECK_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
                health.check(&handle, &waiter).await;
            }
        });
    }

    /// Waits until no other server of this node is trying to create the table.
    pub(super) async fn lock_table_creation(&self, table: &str) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.creation_locks.lock().ignore_poison();
            turns.get(table).unwrap_or_else(|| {
                let turn = Arc::<tokio::sync::Mutex<()>>::default();
                turns.insert(table, &turn);
                turn
            })
        };
        turn.lock_owned().await
    }
}
