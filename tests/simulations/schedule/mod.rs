//! The replicated map under hostile schedules.
//!
//! ```text
//!   profile ──▶ world ──────────▶ heal ──▶ check                 variants: which rule is broken, and does a check fail
//!                │  ▲               │        ▲
//!      replica ◀─┘  └─ network      └────────┴── oracle          islands: groups that wrote before they met
//! ```
//!
//! The seed determines the whole run. A cluster of a few replicas with a few keys writes, sends, loses, repeats and
//! reorders packets, is interrupted, and loses processes with their state. Then the faults end, and all replicas must
//! hold the rows that the oracle computes from all writes. Bucket repair must never be needed unless islands met,
//! because it would hide a broken rule.

#![allow(clippy::print_stdout, reason = "what a sweep found is for people to read")]

mod counts;
mod heal;
mod islands;
mod network;
mod oracle;
mod profile;
mod replica;
pub(crate) mod variants;
mod world;

// The source of random numbers. The fuzz target `schedule` replaces it by one that reads bytes.
use unisono::internal::testkit::Rng;
