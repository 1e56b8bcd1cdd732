//! Presence: entries that live as long as their guard and their node.
//!
//! ```text
//!   Presence::track ─▶ owner row in `@NAME|live` ─▶ store of each node ─▶ PresenceIndex ─▶ list, watchers of the group
//!                                                   Status ─▶ task ─────▶ which owners are visible
//! ```
//!
//! The store replicates owner rows, deletes them with their owner, and moves them to a new replica id. So nothing here
//! is renewed or sent. A change reaches the watchers under the store's lock, as that of a table does.

mod config;
mod error;
mod group;
mod index;
mod open;
mod registration;
mod registry;
mod row;
mod typed;
mod visibility;

pub use config::PresenceConfig;
pub use error::PresenceError;
pub(crate) use index::OwnerChange;
#[cfg(feature = "metrics-data")]
pub(crate) use open::PresenceSummary;
pub(crate) use open::{OpenPresence, PresenceEntryGuard};
pub use registration::{Registered, Registration};
pub use row::PresenceId;
pub use typed::{Presence, Tracked};
