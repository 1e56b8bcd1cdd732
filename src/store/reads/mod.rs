//! Reads of more than one row.

pub(super) mod consistent_reads;
pub(super) mod scan;
