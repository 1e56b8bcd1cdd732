//! The elements of a `Set` or a `Bag`: an index over their rows, and the removal of redundant rows.

mod element_compaction;
pub(super) mod element_index;
pub(super) mod element_log;
mod elements_of_key;
