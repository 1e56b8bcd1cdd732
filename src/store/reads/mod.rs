//! Reads of more than one row.

mod catch_up;
pub(super) mod consistent_reads;
pub(super) mod scan;
