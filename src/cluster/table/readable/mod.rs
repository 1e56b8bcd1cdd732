//! Tables as JSON, for operators and tests, which do not have the types of the application.
//!
//! ```text
//!   Table::readable ─▶ codecs ─▶ JsonTable ─┬─ all rows at one instant    view.rs      snapshots, differences
//!                                           ├─ one key, a page, a search  pages.rs  ┐
//!                                           ├─ set, remove                edits.rs  ├─ the inspector
//!                                           └─ changes                    feed.rs   ┘
//! ```

#![cfg_attr(not(feature = "inspector"), allow(dead_code, reason = "only the inspector pages, edits and watches"))]

mod edits;
mod feed;
mod pages;
mod row;
mod view;

#[cfg(feature = "inspector")]
pub(crate) use edits::JsonEditError;
#[cfg(feature = "inspector")]
pub(crate) use feed::QueuedChange;
#[cfg(feature = "inspector")]
pub(crate) use pages::PageCursor;
pub use row::ReadableRow;
#[cfg(feature = "inspector")]
pub(crate) use row::escape_bytes;
pub(crate) use view::JsonTable;
