//! [`LoadTracker`]: the load of a node, and the members ordered by their published loads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::least_requests::RequestsInFlight;
use super::monitor::HardwareMonitor;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::roles::ClaimState;
use crate::signals::{self, AllocationList, GaugeBoard, NodeLoad};
use crate::store::{ChangeSink, RowChange, Store, TableName};
use crate::util::sync::IgnorePoison as _;

/// The gauges and the monitor of a node, and its last allocation list.
pub(crate) struct LoadTracker {
    pub(crate) board: Arc<GaugeBoard>,
    pub(crate) monitor: Arc<HardwareMonitor>,
    pub(crate) requests: Arc<RequestsInFlight>,
    table: TableName,
    dirty: Arc<LoadDirtyFlag>,
    /// The last list, and the status that it was made from.
    cached_list: Mutex<Option<(Arc<Status>, AllocationList)>>,
    /// The number of random draws so far.
    draws: AtomicU64,
}

/// Set when a node has published its load since the last list was made.
#[derive(Default)]
struct LoadDirtyFlag(AtomicBool);

impl ChangeSink for LoadDirtyFlag {
    fn on_change(&self, _: &RowChange) -> bool {
        self.0.store(true, Ordering::Release);
        true
    }
}

impl LoadTracker {
    pub(crate) fn new(store: &Store, board: Arc<GaugeBoard>, monitor: Arc<HardwareMonitor>) -> Self {
        let table = TableName::new(signals::SIGNALS_TABLE).expect("the names of system tables are well formed");
        let told = Arc::<LoadDirtyFlag>::default();
        store.table(&table).watch(told.clone());
        Self {
            board,
            monitor,
            requests: Arc::default(),
            table,
            dirty: told,
            cached_list: Mutex::default(),
            draws: AtomicU64::default(),
        }
    }

    /// The members of a view, ordered by load. The list is made again only if the view or a load changed, so that a
    /// call for each piece of work is cheap even in a large cluster.
    pub(crate) fn members_ranked_by_load(&self, status: Arc<Status>, store: &Store) -> AllocationList {
        let mut ranked = self.cached_list.lock().ignore_poison();
        // The flag is cleared before the rows are read, so that no later change is missed.
        let told = self.dirty.0.swap(false, Ordering::AcqRel);
        if let Some((of, list)) = &*ranked
            && Arc::ptr_eq(of, &status)
            && !told
        {
            return list.clone();
        }
        let list = rank_by_load(&status, store, &self.table);
        *ranked = Some((status, list.clone()));
        list
    }

    /// A pseudorandom number that follows from the replica id, which is truly random. So equal simulated runs draw the
    /// same numbers.
    pub(crate) fn next_random(&self, replica: ReplicaId) -> u64 {
        let number = self.draws.fetch_add(1, Ordering::Relaxed);
        xxh3_64_with_seed(&number.to_le_bytes(), replica.0)
    }
}

fn rank_by_load(status: &Status, store: &Store, table: &TableName) -> AllocationList {
    let rows = store.owner_rows(table);
    let row_of = |replica: ReplicaId| {
        // Each member has one row in this table.
        let index = rows.binary_search_by(|(owner, name, _)| (*owner, name.as_slice()).cmp(&(replica, &[]))).ok()?;
        Some(&*rows[index].2)
    };
    let mut roles = BTreeMap::<ReplicaId, usize>::new();
    for host in status.roles.iter().flat_map(|role| &role.hosts) {
        let runs = !matches!(host.state, ClaimState::Stopped { .. } | ClaimState::Failed { .. });
        *roles.entry(host.replica).or_default() += usize::from(runs);
    }
    let members = status.members.iter().filter(|member| member.in_view);
    AllocationList::new(members.map(|member| {
        let roles = roles.get(&member.replica).map_or(0, |roles| u32::try_from(*roles).unwrap_or(u32::MAX));
        let load = NodeLoad::new(member.node.clone(), member.replica, member.address, row_of(member.replica), roles);
        let is_impaired = member.stalled || member.leaving;
        let is_only_cordoned = member.is_cordoned() && !is_impaired;
        NodeLoad { unavailable: is_impaired || is_only_cordoned, is_only_cordoned, ..load }
    }))
}
