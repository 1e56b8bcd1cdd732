//! Saved entities: the library keeps their state, and answers a call only when that state is safe.
//!
//! ```text
//!   SavedRef ─ call, with its id ─▶ task ─ new state, answer ─▶ Draft ─▶ saver ─ version ─▶ table
//!      ▲                                                                   │ asks the witnesses
//!      └───────────── answer, or "repeat" ◀────────────────────────────────┘
//! ```
//!
//! The task goes on with the next call while the saver waits, so one version serves all calls of a round trip. A shard
//! takes calls only within a term, which begins with a takeover. `docs/saved-entities.md` has the rules.

mod behaviour;
mod call_log;
mod caretaker;
mod draft;
mod kept;
mod protocol;
mod saved_ref;
mod saved_type;
mod saver;
mod task;
mod terms;

pub use behaviour::{SavedContext, SavedEntity, merge_versions};
pub(crate) use caretaker::host_type;
pub use kept::KeptVersion;
pub use saved_ref::{EntityKey, SavedRef};
pub(crate) use saved_type::SavedTypes;
pub(crate) use task::run_saved_shard;
