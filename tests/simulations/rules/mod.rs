//! Scenarios for single rules of the protocol, where random trials would take too long to find an error. The canaries
//! run those that are no tests here.

mod departed;
pub(crate) mod fault_free;
mod instance_counts;
pub(crate) mod placement;
pub(crate) mod scenarios;
mod tokens;
