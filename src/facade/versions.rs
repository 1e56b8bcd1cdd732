//! Changing types: what you can change in rows, messages, saved states and jobs while the cluster runs.
//!
//! # Safe changes
//!
//! These changes need no preparation, and can be rolled back:
//!
//! | Change | Table rows | Messages, presence entries, saved states, jobs, [`Named`] rows |
//! |---|---|---|
//! | rename a type | yes | yes |
//! | add a variant, and use it once all nodes know it | at the end of the enum | anywhere |
//! | add a field as an `Option`, or with `#[serde(default)]` | at the end of the outermost struct of an `Lww` value | anywhere |
//! | reorder fields or variants | refused | yes |
//! | widen an integer, and use larger numbers once all nodes can | from 16 bits, with the same sign | yes |
//!
//! These take two deployments:
//!
//! | Change | First | Then |
//! |---|---|---|
//! | rename a field or variant | add the new name as a serde `alias` | rename it, with the old name as `alias` |
//! | remove a field, except from table rows | give it `#[serde(default)]` | remove it |
//!
//! A node ignores fields that it does not know, and its [doctor](crate::doctor) names them under `dropped_fields`.
//! [`Table::update`] and saved entities keep such fields in what is stored; `insert` replaces the whole row. **A call
//! to a saved entity fails with [`MessageError::NotUnderstood`] if its host would drop a value**: an unknown field that
//! is not `None`, zero, `false` or empty. So fill a new field of a call only once all hosts know it, and stop filling
//! one before you remove it.
//!
//! You cannot add a field to a tuple, to a type with `deny_unknown_fields`, or to a variant without braces: write
//! `Ping {}` instead of `Ping`. Do not rename a field in one deployment: after a rollback, a value with names may hold
//! both names, and fail to deserialize. A flattened map of `serde_json::Value` cannot take new `Uuid`, `Bytes` or
//! 128-bit fields, so serialize those as strings.
//!
//! # Refused changes
//!
//! Rows and keys hold no names. Instead, each table records the *shape* of its key and value: the names and order of
//! fields and variants, and the primitive types. So do the keys of entities and the groups of presences. A type that
//! would misread the data gets a [`TypeMismatch`], which names the first difference:
//!
//! ```text
//! the types of the table "orders" have changed: in the value, field 1 was `cents: u32`, and is `items: u32`; …
//! ```
//!
//! Opening the table fails, and so does an import. If the table was already open, its writes fail, its rows are hidden,
//! and [`wait_ready`](Cluster::wait_ready) and the readiness probe fail on the nodes that came later. You have three
//! remedies:
//!
//! - Undo the change.
//! - If the stored bytes still mean the same, as after renaming a field, pass the text in the error to
//!   [`TableConfig::accept_stored_types`]. Nodes with the former type keep running.
//! - Copy the rows to a new table. That is also the way to change the encoding to [`Named`], or the scope:
//!
//! ```no_run
//! mod v1 { #[derive(serde::Serialize, serde::Deserialize)] pub struct Order { pub cents: u32 } }
//! mod v2 { #[derive(serde::Serialize, serde::Deserialize)] pub struct Order { pub cents: i64 } }
//!
//! # async fn f(cluster: unisono::Cluster, timeout: std::time::Duration) -> Result<(), Box<dyn std::error::Error>> {
//! # use unisono::{Lww, TableConfig};
//! let old = cluster.table::<u32, Lww<v1::Order>>(TableConfig::new("orders").durable())?;
//! let new = cluster.table::<u32, Lww<v2::Order>>(TableConfig::new("orders-2").durable())?;
//! for (key, v1::Order { cents }) in old.iter() {
//!     if !new.contains_key(&key) {
//!         new.insert(&key, &v2::Order { cents: cents.into() })?;
//!     }
//!     old.remove(&key)?;
//! }
//! cluster.wait_durable(timeout).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Take a backup first. Run the migration on one node, after all nodes with disks have joined, while nothing else
//! writes to either table. It is safe to rerun after a crash, but does not preserve expiry times.
//!
//! ## What a shape does not show
//!
//! - A change of meaning, such as cents to euros, or two swapped newtypes of `u32` in a tuple. Set a
//!   [`schema`](TableConfig::schema), and change it with the meaning. Another schema or type name is reported by
//!   [`Event::SchemaDiffers`], [`Event::StoredTypesDiffer`] and [`Table::former_types`].
//! - What follows a validated value in a tuple or a tuple variant, such as the `u32` in `(Sku, u32)` if `Sku` has a
//!   `try_from`. The fields of a struct have no such gap.
//! - Parts of a type beyond 28 KiB of names, or nested more than 64 levels deep.
//! - Rows and backups that only 0.1 releases have handled, and the rows of an evicted member that returns after its
//!   table, which is not durable, was emptied and given another type.
//!
//! # Messages by position
//!
//! Messages are MessagePack with names. For less size and more speed, choose postcard's positional encoding with
//! [`RoleProtocol::NAMED`], [`NodeRef::positional`], [`Topic::positional`] or [`Presence::positional`]. Receivers
//! accept both. **A positional message has no guard: a node with another version of its type may misread it.** A
//! message that fits its size limit or round-trips only by position is sent that way, with one warning for each type.
//!
//! # Values that do not round-trip
//!
//! Some values do not survive serialization and deserialization unchanged:
//!
//! | Value | Positional encoding | Named encoding |
//! |---|---|---|
//! | serde's `tag`, `untagged` or `flatten`, `serde_json::Value`, a field omitted by `skip_serializing_if` | rejected | round-trips |
//! | a `u128` or `i128` under `tag`, `untagged` or `flatten` | rejected | rejected |
//! | structs, enums, lists, maps and options nested more than 256 levels deep | rejected | rejected |
//! | a value that its own `Deserialize` rejects | rejected | rejected |
//! | `Some(None)`, `Some(())` | round-trips | round-trips; becomes `None`, with a warning, in a `Named` row |
//! | `Some(Value::Null)` | rejected | the same as `Some(None)` |
//! | ambiguous variants of an untagged enum, such as `Name(String)` before `Ip(IpAddr)` | rejected | becomes the first matching variant, or is rejected |
//! | the scope id of a `SocketAddrV6` | is dropped | may be dropped |
//! | a field with `#[serde(skip)]` | becomes its default | becomes its default |
//! | an enum variant declared after a `#[serde(skip)]` variant | rejected | round-trips |
//!
//! "Rejected" means that the write or send fails with an error that names the offending field and the remedy. A
//! rejected write leaves the stored value unchanged.
//!
//! Senders do not verify that handler calls and replies, or topic messages without [`Topic::named`], can be
//! deserialized. **By position, a variant declared after a `#[serde(skip)]` variant silently arrives there as the next
//! variant**, so declare such variants last.
//!
//! If a node cannot deserialize a message, a caller gets [`MessageError::NotUnderstood`], and a subscriber gets
//! [`Missed::Undecodable`]. Such casts are dropped, and such presence entries are omitted. The receiving node's doctor
//! reports `undecodable_messages`.
//!
//! # Test a rolling upgrade
//!
//! Keep the old types in a test module. Start a `TestCluster` with the old setup, and replace its nodes one at a time:
//! call `leave`, and start the same name with the new setup. Check that each node's [`doctor`](Cluster::doctor) finds
//! nothing.
//!
#[cfg(doc)]
use crate::{
    Cluster, Event, Table, TableConfig,
    error::{MessageError, TypeMismatch},
    presence::Presence,
    role::{NodeRef, RoleProtocol},
    table::Named,
    topic::{Missed, Topic},
};
