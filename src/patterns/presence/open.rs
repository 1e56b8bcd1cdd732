//! A presence that is open on a node, with groups and values as bytes: its writes, and the task that follows the view.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, RwLockReadGuard, Weak};
use std::time::Duration;

use serde::Serialize;

use super::config::PresenceConfig;
use super::index::{OwnerChange, PresenceIndex, PresenceIndexState};
use super::row::{FIRST_UNIQUE_NUMBER, MAX_GROUP_BYTES, PresenceId, encode_row_name};
use super::visibility::OwnerVisibility;
use crate::cluster::messaging::DecodeFailure;
use crate::cluster::node::Node;
use crate::cluster::table::{LossyReceiver, RowReader, ShapeGuard, TableContext, WriteError, lossy_channel};
use crate::driver::panic_guard::catch_panic;
use crate::driver::{NodeSpawner, WatchReceiver};
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::store::{StoreWriteError, StoredTable, TableName, encode_owner_row_key, thread_holds_store_lock};
use crate::time::Now;
use crate::values::RowError;
use crate::values::codec::message::DecodeError;

/// Maximum number of unread [`OwnerChange`]s.
const MAX_UNREAD_OWNER_CHANGES: usize = 16_384;

/// How many entries of each owner the doctor decodes.
const CHECKED_ENTRIES_PER_OWNER: usize = 64;

/// Decodes an entry as the type of the application.
pub(super) type EntryCheck = fn(&[u8]) -> Result<(), DecodeError>;

/// What all handles, guards and watches of one presence share. It does not keep the node alive.
pub(crate) struct OpenPresence {
    pub(super) config: PresenceConfig,
    pub(super) schema: String,
    pub(super) context: Arc<TableContext>,
    pub(super) index: Arc<PresenceIndex>,
    pub(super) reader: RowReader,
    /// Not set in a presence of the library.
    pub(super) check_entry: OnceLock<EntryCheck>,
    table: Arc<StoredTable>,
    statuses: WatchReceiver<Arc<Status>>,
    spawner: NodeSpawner,
    next_number: AtomicU64,
}

/// The sizes of one presence on this node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct PresenceSummary {
    pub(crate) name: String,
    /// Entries that this node shows, its own included.
    pub(crate) visible: usize,
    /// Entries of members outside the view.
    pub(crate) hidden: usize,
    /// Entries that this node tracks.
    pub(crate) tracked: usize,
    /// Groups with a visible or a hidden entry.
    pub(crate) groups: usize,
    pub(crate) watchers: usize,
    /// The bytes that count towards the quota.
    pub(crate) bytes: u64,
    pub(crate) quota: u64,
    pub(crate) tombstones: u64,
    /// How often a reader left out an entry that is not of its type.
    pub(crate) skipped: u64,
}

impl OpenPresence {
    /// Indexes the rows that the store has, and starts the task. The caller must not hold the store's lock.
    pub(super) fn attach(
        node: &Node,
        config: PresenceConfig,
        schema: String,
        table: &TableName,
        guard: Option<Arc<ShapeGuard>>,
    ) -> Arc<Self> {
        let store = &node.context.store;
        let statuses = node.status_receiver();
        let visibility = OwnerVisibility::new(config.linger_or_default(), statuses.get().node.clone());
        let index = Arc::new(PresenceIndex::new(Arc::downgrade(store), visibility));
        let table = store.table(table);
        store.watch_with_existing_rows(&table, Arc::clone(&index) as _);
        let mut reader = RowReader::new(&format!("@{}", config.name), node.spawner.clone());
        reader.shapes = guard;
        let presence = Arc::new(Self {
            reader,
            config,
            schema,
            context: Arc::clone(&node.context),
            index,
            check_entry: OnceLock::new(),
            table,
            statuses,
            spawner: node.spawner.clone(),
            next_number: AtomicU64::new(0),
        });
        presence.update_visibility();
        presence.spawner.spawn(Arc::clone(&presence).follow_status());
        presence
    }

    /// Shows and hides owners, and removes the rows that have lost, until the node ends.
    async fn follow_status(self: Arc<Self>) {
        let gone = self.context.node_gone_signal();
        let has_lost_rows = Arc::clone(&self.index.read().has_lost_rows);
        loop {
            let status = self.statuses.get();
            let expiry = self.update_visibility();
            tokio::select! {
                biased;
                _ = gone.wait_for(|gone| *gone) => return,
                next = self.statuses.wait_for(|next| !Arc::ptr_eq(next, &status)) => if next.is_none() { return },
                () = tokio::time::sleep(expiry.unwrap_or_default()), if expiry.is_some() => {}
                () = has_lost_rows.notified() => self.remove_lost_rows(),
            }
        }
    }

    /// Applies the newest status. Returns the time until the next lingering owner is hidden.
    fn update_visibility(&self) -> Option<Duration> {
        let mut state = self.index.write();
        // Read under the lock, so that no thread applies an older status or replica id after a newer one.
        let (status, own, now) = (self.statuses.get(), self.context.store.replica(), self.context.now().instant);
        let changed = state.visibility.update(status, own, now);
        state.on_visibility_changed(changed, own);
        state.visibility.next_expiry(now)
    }

    /// Applies the status that the caller may have seen, if the task has not done so yet.
    pub(super) fn catch_up(&self) {
        if !self.index.read().visibility.is_as_of(&self.statuses.get()) {
            self.update_visibility();
        }
    }

    /// The index, as of the newest status.
    pub(super) fn read(&self) -> RwLockReadGuard<'_, PresenceIndexState> {
        self.catch_up();
        self.index.read()
    }

    /// Adds an entry of this node to a group.
    pub(crate) fn track(self: &Arc<Self>, group: &[u8], value: &[u8]) -> Result<PresenceEntryGuard, WriteError> {
        self.add(self.next_number.fetch_add(1, Ordering::Relaxed), group, value)
    }

    /// Adds a unique entry of this node to a group. The receiver turns true when it has lost.
    pub(super) fn register(
        self: &Arc<Self>,
        group: &[u8],
        value: &[u8],
    ) -> Result<(PresenceEntryGuard, WatchReceiver<bool>), WriteError> {
        if thread_holds_store_lock() {
            return Err(StoreWriteError::Nested.into());
        }
        let stamp = self.context.store.tick(self.context.now_if_running()?);
        let (number, has_lost) = self.index.write().begin_registration(group, stamp);
        let guard = self.add(number, group, value).inspect_err(|_| self.index.write().forget_registration(number))?;
        Ok((guard, has_lost))
    }

    fn add(self: &Arc<Self>, number: u64, group: &[u8], value: &[u8]) -> Result<PresenceEntryGuard, WriteError> {
        if group.len() > MAX_GROUP_BYTES {
            return Err(RowError::KeyTooLong { bytes: group.len(), most: MAX_GROUP_BYTES }.into());
        }
        let name = encode_row_name(number, group);
        let now = self.admit_write(size_of::<u64>() + name.len() + value.len())?;
        self.context.store.put_own(now, self.table.name(), &name, value)?;
        Ok(PresenceEntryGuard { presence: Arc::clone(self), number, name })
    }

    fn remove_lost_rows(&self) {
        let names = std::mem::take(&mut self.index.write().lost_rows);
        names.iter().for_each(|name| self.remove(name));
    }

    /// Decodes some entries of each visible owner. This runs code of the application.
    pub(crate) fn decode_failures(&self) -> Vec<DecodeFailure> {
        let Some(check) = self.check_entry.get() else { return Vec::new() };
        let samples = self.read().samples_by_owner(CHECKED_ENTRIES_PER_OWNER);
        let mut failures = Vec::new();
        for (owner, values) in samples {
            let mut errors = values.iter().filter_map(|value| catch_panic(|| check(value)).ok()?.err());
            if let Some(error) = errors.next() {
                let subject = format!("entries of the presence {}", self.config.name);
                let writer = self.statuses.get().name_of(owner);
                failures.push(DecodeFailure { subject, writer, error, count: 1 + errors.count() as u64 });
            }
        }
        failures
    }

    /// The time for a write by which the presence grows by `growth` bytes, unless the write must be refused.
    fn admit_write(&self, growth: usize) -> Result<Now, WriteError> {
        let now = self.context.now_if_running()?;
        if let Some(guard) = &self.reader.shapes {
            guard.admit_write(&self.context.store, now, &Weak::new())?;
        }
        let (needed, bytes, quota) = (growth as u64, self.bytes(), self.config.quota_or_default());
        if needed > 0 && bytes + needed > quota {
            return Err(StoreWriteError::Quota { table: self.table.name().clone(), needed, bytes, quota }.into());
        }
        Ok(now)
    }

    fn remove(&self, name: &[u8]) {
        // This fails only if the node has ended or leaves. Then the members delete all its rows.
        if let Ok(now) = self.context.now_if_running() {
            let _ = self.context.store.remove_own(now, self.table.name(), name);
        }
    }

    fn bytes(&self) -> u64 {
        self.table.bytes()
    }

    /// Visits each replica that has an entry in a group, in the order of their ids. Allocates nothing.
    ///
    /// `visit` runs under a read lock for which the store waits: it must not block, and must use neither a table nor
    /// this presence.
    pub(crate) fn for_each_owner(&self, group: &[u8], visit: impl FnMut(ReplicaId)) {
        self.index.read().owners(group).for_each(visit);
    }

    /// The groups that have an entry, visible or not.
    pub(crate) fn groups(&self) -> Vec<Box<[u8]>> {
        self.index.read().groups.keys().cloned().collect()
    }

    /// The changes of the owners of all groups, from now on.
    pub(crate) fn owner_changes(&self) -> LossyReceiver<OwnerChange> {
        let (sender, receiver) = lossy_channel(MAX_UNREAD_OWNER_CHANGES, self.context.node_gone_signal());
        self.index.write().owner_watchers.push(sender);
        receiver
    }

    pub(crate) fn summary(&self) -> PresenceSummary {
        let (state, own) = (self.read(), self.context.store.replica());
        PresenceSummary {
            name: self.config.name.clone(),
            visible: state.entry_count(|owner| state.visibility.is_visible(owner)),
            hidden: state.entry_count(|owner| !state.visibility.is_visible(owner)),
            tracked: state.entry_count(|owner| owner == own),
            groups: state.group_count(),
            watchers: state.watcher_count(),
            bytes: self.bytes(),
            quota: self.config.quota_or_default(),
            tombstones: self.table.tombstones(),
            skipped: self.reader.undecodable_row_count(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.config.name
    }

    /// The bytes of its entries, and its quota.
    pub(crate) fn bytes_and_quota(&self) -> (u64, u64) {
        (self.bytes(), self.config.quota_or_default())
    }
}

/// An entry of this node. Dropping it removes the entry.
pub(crate) struct PresenceEntryGuard {
    pub(super) presence: Arc<OpenPresence>,
    number: u64,
    name: Box<[u8]>,
}

impl PresenceEntryGuard {
    pub(super) fn id(&self) -> PresenceId {
        PresenceId { replica: self.presence.context.store.replica(), number: self.number }
    }

    pub(super) fn update(&self, value: &[u8]) -> Result<(), WriteError> {
        let key = encode_owner_row_key(self.id().replica, &self.name);
        let former = self.presence.table.get(&key).map_or(value.len(), |former| former.len());
        let now = self.presence.admit_write(value.len().saturating_sub(former))?;
        // The row of a unique entry that has lost must not return.
        Ok(self.presence.context.store.replace_own(now, self.presence.table.name(), &self.name, value)?)
    }
}

impl Drop for PresenceEntryGuard {
    fn drop(&mut self) {
        if self.number >= FIRST_UNIQUE_NUMBER {
            self.presence.index.write().forget_registration(self.number);
        }
        if !thread_holds_store_lock() {
            return self.presence.remove(&self.name);
        }
        // Writes cannot nest, so a task removes the row when the present write is over.
        let presence = Arc::clone(&self.presence);
        let name = std::mem::take(&mut self.name);
        self.presence.spawner.spawn(async move { presence.remove(&name) });
    }
}
