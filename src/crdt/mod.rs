//! Pure data types: dots, causal contexts, entries and the order that picks a winner, the roster. No time, no IO.
//!
//! Replicated state is a causal context (which writes are known) and, per key, one winning [`Entry`]. Joining two
//! states is commutative, associative and idempotent, so it does not matter in which order or how often deltas arrive.

pub(crate) mod codec;
mod context;
mod creation_time;
mod dot;
mod entry;
mod entry_meta;
mod record;
mod roster;

pub use context::{CausalContext, InfallibleMergeError};
pub(crate) use creation_time::{CreationTime, INITIAL_RANK_TIME, SHARED_RANK_TIME};
pub use dot::Dot;
pub(crate) use entry::EncodedEntry;
pub use entry::Entry;
pub use entry_meta::{EntryMeta, Rank};
pub use record::{Record, RowKey, Value};
pub use roster::{DepartureProof, NodeNamePrecedence, Roster, RosterEntry, SupersededReplica};
