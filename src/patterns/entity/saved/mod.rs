//! Saved entities: the library keeps their state, and answers a call only when that state is safe.
//!
//! ```text
//!   SavedRef ─ call, with its id ─▶ task ─ new state, answer ─▶ Draft ─▶ saver ─ version ─▶ table
//!      ▲                                                                   │ asks the witnesses
//!      └───────────── answer, or "repeat" ◀────────────────────────────────┘
//! ```
//!
//! The task goes on with the next call while the saver waits, so one version serves all calls of a round trip. A shard
//! takes calls only within a term, which begins with a takeover. `src/patterns/entity/saved/DESIGN.md` has the rules.
//!
//! A version also has pending effects: its alarm, and the jobs that it has enqueued. The `scheduler` of a shard gives
//! each key that is due a worker, which asks the entity to do that work.

mod behaviour;
mod call_log;
mod draft;
mod due_key;
mod due_work;
mod housekeeping;
mod kept;
mod protocol;
mod reads;
mod saved_ref;
mod saved_type;
mod saver;
mod scheduler;
mod state;
mod task;
mod terms;
mod turn;
mod wakeup;

pub(crate) use behaviour::AppState;
pub use behaviour::{AppStateError, SavedContext, SavedEntity, merge_versions};
pub(crate) use housekeeping::host_type;
pub use kept::KeptVersion;
pub use reads::SavedStateError;
pub use saved_ref::{EntityKey, SavedRef};
pub(crate) use saved_type::{SavedReport, SavedType, SavedTypes, states_table};
pub(crate) use saver::MAX_GRANT_AGE;
pub(crate) use scheduler::{AlarmWork, run_alarms};
pub(crate) use task::run_saved_shard;
pub(crate) use terms::SavedShard;
pub(crate) use wakeup::Wakeup;
