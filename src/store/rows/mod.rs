//! How rows lie in memory: tables of shards. Nothing here knows the state under the store's lock.

pub(super) mod batch_lock;
pub(super) mod changes;
pub(super) mod hash;
pub(super) mod read_cache;
pub(super) mod row;
pub(super) mod row_iter;
pub(super) mod shard;
pub(super) mod sweep;
pub(super) mod table;
