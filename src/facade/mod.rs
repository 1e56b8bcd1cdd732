//! The public modules: what an application names, by subject. They hold documentation and re-exports, and no code.

pub mod choosing;
pub mod config;
pub mod doctor;
pub mod embedding;
pub mod entity;
pub mod error;
pub mod glossary;
pub mod guide;
#[cfg(feature = "inspector")]
pub mod inspector;
pub mod internal;
pub mod job;
pub mod load;
pub mod member;
#[cfg(feature = "metrics-data")]
pub mod metrics;
pub mod migrating;
// Its code blocks are fragments, which would fail as doctests.
#[cfg(all(doc, not(doctest)))]
pub mod operations;
pub mod presence;
pub mod recipes;
pub mod recorder;
pub mod role;
pub mod security;
pub mod server;
pub mod storage;
pub mod table;
pub mod timer;
pub mod topic;
pub mod traces;
pub mod troubleshooting;
pub mod tutorial;
pub mod versions;
