//! Removes what no replica needs any more.

pub(super) mod collect;
pub(super) mod compaction;
pub(super) mod confirmed_time;
pub(super) mod departed;
pub(super) mod expiry;
pub(super) mod grace;
