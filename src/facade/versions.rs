//! Schema evolution: changing message and value types in a rolling upgrade.
//!
//! During a rolling upgrade, two versions of your program share the cluster. The default encoding is positional, so
//! adding one field makes a message unreadable for the other version. **For every type that may change, use the
//! self-describing named encoding:**
//!
//! | For | Enable the named encoding with |
//! |---|---|
//! | messages to a role, server or entity | [`const NAMED: bool = true;`](RoleProtocol::NAMED) in its protocol |
//! | a topic | [`cluster.topic::<T>(name)?.named()`](Topic::named) |
//! | presence entries | [`cluster.presence::<G, V>(name)?.named()`](Presence::named) |
//! | calls to a handler | [`cluster.on_node(node).named()`](NodeRef::named) or [`cluster.on_all_nodes().named()`](AllNodes::named) |
//! | a role's handover state | [`hand_over_named`](RoleContext::hand_over_named) and [`handed_over_as`](RoleContext::handed_over_as) |
//! | table rows | [`Lww<T, Named>`](Named), **in a [new table](crate::storage#changing-types)**, because existing positional rows would become invisible |
//! | saved entities and jobs | nothing: they always use it |
//!
//! Keys and presence groups always use the positional encoding. The named encoding is MessagePack with field names, and
//! is larger. Use `Bytes` for binary data, because a `Vec<u8>` can double in size.
//!
//! # Safe changes
//!
//! | Change | First deployment | Second deployment |
//! |---|---|---|
//! | add a field | add it as an `Option`, or with `#[serde(default)]` | |
//! | reorder fields or variants; rename a Rust type | make the change directly | |
//! | widen an integer | change the type | start sending larger numbers |
//! | remove a field | give it `#[serde(default)]` | remove it |
//! | rename a field or variant | add the new name as a serde `alias` | rename it, with the old name as `alias` |
//! | add a variant | add the variant | start sending it |
//!
//! Do not rename a field in a single deployment. If you roll back a single-deployment rename, the old program may store
//! a value with both the old and new field names, which the new program cannot deserialize.
//!
//! You cannot add a field to a tuple, to a type with `deny_unknown_fields`, or to an enum variant without braces. To
//! keep a variant extensible, write `Ping {}` instead of `Ping`.
//!
//! If the old type collects unknown fields in a flattened map of `serde_json::Value`, it fails to deserialize new
//! fields that JSON cannot represent, so serialize new `Uuid`, `Bytes` and 128-bit integer fields as strings.
//!
//! # Switch from positional to named encoding
//!
//! Enable the named encoding in one deployment, and change fields in a later deployment. No message fails during the
//! switch, because receivers accept both encodings. **Table rows cannot switch encoding in place:
//! [migrate them to a new table](crate::storage#changing-types).** Before switching, check that your values still fit
//! the size limits and quotas, and contain no `Some(None)` or `Some(())`.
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
//! | `Some(None)`, `Some(())` | round-trips | rejected in a message; becomes `None`, with a warning, in a row, saved entity or job |
//! | `Some(Value::Null)` | rejected | becomes `None`, with a warning |
//! | ambiguous variants of an untagged enum, such as `Name(String)` before `Ip(IpAddr)` | rejected | becomes the first matching variant, or is rejected |
//! | the scope id of a `SocketAddrV6` | is dropped | may be dropped |
//! | a field with `#[serde(skip)]` | becomes its default | becomes its default |
//! | an enum variant declared after a `#[serde(skip)]` variant | rejected | round-trips |
//!
//! "Rejected" means that the write or send fails with an error that names the offending field and the remedy. A
//! rejected write leaves the stored value unchanged.
//!
//! Senders do not verify that handler calls and replies, or positionally encoded topic messages, can be deserialized;
//! bad values fail at the receiver instead. **In positionally encoded handler and topic messages, a variant declared
//! after a `#[serde(skip)]` variant silently arrives as the next variant.** Declare `#[serde(skip)]` variants last, or
//! use the named encoding.
//!
//! # Deserialization failures
//!
//! If a node cannot deserialize a message, a caller gets [`MessageError::NotUnderstood`], and a subscriber gets
//! [`Missed::Undecodable`]. Undeserializable casts (one-way messages) are dropped, and undeserializable presence
//! entries are omitted. The receiving node's [doctor](crate::doctor) reports `undecodable_messages`.
//!
//! # Test a rolling upgrade
//!
//! Keep the old types in a test module, and start nodes of both versions:
//!
//! ```
//! # #[cfg(feature = "testkit")] {
//! use unisono::testkit::TestCluster;
//!
//! mod v1 {
//!     #[derive(serde::Serialize, serde::Deserialize)]
//!     pub struct User {
//!         pub name: String,
//!     }
//! }
//!
//! mod v2 {
//!     #[derive(serde::Serialize, serde::Deserialize)]
//!     pub struct User {
//!         pub name: String,
//!         #[serde(default)]
//!         pub away: Option<u32>,
//!     }
//! }
//!
//! TestCluster::run(1, |cluster| async move {
//!     let [old, replaced] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
//!     cluster.settle().await.unwrap();
//!     let old_users = old.presence::<(), v1::User>("online").unwrap().named();
//!     let _ann = old_users.track(&(), &v1::User { name: "Ann".into() }).unwrap();
//!
//!     // Upgrade the first node. Pass the new version's builder setup, with its roles and handlers.
//!     replaced.leave().await.unwrap();
//!     let new = cluster.start("gary", |builder| builder).await.unwrap();
//!     cluster.settle().await.unwrap();
//!     let new_users = new.presence::<(), v2::User>("online").unwrap().named();
//!     let _bob = new_users.track(&(), &v2::User { name: "Bob".into(), away: Some(5) }).unwrap();
//!     cluster.settle().await.unwrap();
//!
//!     assert_eq!(old_users.list(&()).len(), 2);
//!     assert_eq!(new_users.list(&()).len(), 2);
//!     for node in [old, new] {
//!         assert_eq!(node.doctor().await.unwrap(), []);
//!     }
//! });
//! # }
//! ```

#[cfg(doc)]
use crate::{
    RoleContext,
    error::MessageError,
    presence::Presence,
    role::{AllNodes, NodeRef, RoleProtocol},
    table::Named,
    topic::{Missed, Topic},
};
