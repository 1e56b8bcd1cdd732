//! The manual for a repository browser: the crate pages as Markdown, and a reference that is made from the code.

#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../support/generated.rs"]
mod generated;
mod items;
mod links;
mod markdown;
mod metrics;
mod pages;
mod reference;
mod settings;
mod snippets;
mod source;
