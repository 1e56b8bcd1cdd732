//! What the test programs of this package share. It is compiled once for all of them.

#![allow(clippy::unwrap_used, clippy::print_stdout, missing_docs, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

pub mod support;
#[cfg(feature = "testkit")]
pub mod workloads;
