//! Entities by key: tasks that start with their first call, in shards that are ordinary roles.
//!
//! ```text
//!   EntityRef ─ hash of the key ─▶ role of the shard ─▶ KeyedInbox ─▶ EntityMailbox ─▶ task of the entity
//!                                                          │ key is due                     ▲
//!                                                          └──────▶ task of the shard ──────┘ starts, awaits
//! ```
//!
//! A plain entity has no row. Placement, fencing tokens, retries of calls and the wait for the writes of the previous
//! host are those of roles. [`saved`] adds a state that the library keeps.

mod context;
mod entity_ref;
mod hosted;
pub(crate) mod inspection;
mod live_keys;
pub(crate) mod saved;
mod shard;
mod spec;
mod staleness;
#[cfg(feature = "metrics-data")]
mod summary;
mod watchdog;

pub use context::{EntityContext, EntityMailbox};
pub use entity_ref::EntityRef;
pub(crate) use hosted::{HostedEntityType, HostedEntityTypes, guard_keys};
#[cfg(feature = "inspector")]
pub(crate) use live_keys::hosts_of_type;
pub(crate) use live_keys::{LIVE_KEYS_HANDLER, list_live_keys};
pub(crate) use shard::run_plain_shard;
pub use spec::EntitySpec;
#[cfg(feature = "metrics-data")]
pub(crate) use summary::{EntityTypeSummary, SavedTypeSummary, entity_summaries};
