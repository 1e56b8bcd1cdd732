//! Values that several replicas write at once. Each replica has its own row, a share, and a read merges them.

pub(crate) mod backup_shares;
mod fold;
mod folding;
mod folds_of_key;
pub(super) mod lineage;
mod removal_record;
pub(crate) mod restored_shares;
pub(super) mod runs;
pub(super) mod share;
pub(super) mod share_index;
mod share_rows;
pub(super) mod shares_snapshot;
