//! What changes under the store's one lock: `StoreState` in `core`, and each of its parts.

pub(super) mod arena_handles;
pub(super) mod buckets;
pub(super) mod clock_jump_table;
pub(super) mod confirmations;
pub(super) mod core;
pub(super) mod creations;
pub(super) mod disk_log;
pub(super) mod durable;
pub(super) mod ended;
pub(super) mod journal_edit;
pub(super) mod outbox;
pub(super) mod pending_changes;
pub(super) mod published_time;
pub(super) mod retained_tombstones;
pub(super) mod row_groups;
pub(super) mod set_record;
pub(super) mod shape_wait;
pub(super) mod stability;
pub(super) mod write_lock;
