//! Messages and entries whose types change in a rolling update.
//!
//! During an update, two versions of your program share the cluster. By default, fields are encoded by position, so one
//! new field makes a message unreadable for the other version. **Encode every type that may change with its field
//! names:**
//!
//! | For | Write |
//! |---|---|
//! | messages of a role, server or entity | [`const NAMED: bool = true;`](RoleProtocol::NAMED) in its protocol |
//! | a topic | [`cluster.topic::<T>(name)?.named()`](Topic::named) |
//! | a presence | [`cluster.presence::<G, V>(name)?.named()`](Presence::named) |
//! | a handler | [`cluster.on_node(node).named()`](NodeRef::named), or the same on [all nodes](AllNodes::named) |
//! | a state that is handed over | [`hand_over_named`](RoleContext::hand_over_named) and [`handed_over_as`](RoleContext::handed_over_as) |
//! | rows | [`Lww<T, Named>`](Named), in a new table |
//! | saved entities and jobs | nothing: they always use names |
//!
//! Keys, and the groups of a presence, never have names. Values with names are MessagePack, and are larger. Use `Bytes`
//! for binary data, because a `Vec<u8>` can double in size.
//!
//! # Safe changes
//!
//! | Change | First update | Next update |
//! |---|---|---|
//! | add a field | add it as an `Option`, or with `#[serde(default)]` | |
//! | reorder fields or variants; rename a Rust type | do it | |
//! | widen an integer | do it | send the larger numbers |
//! | remove a field | give it `#[serde(default)]` | remove it |
//! | rename a field or variant | add the new name as `alias` | rename it, with the old name as `alias` |
//! | add a variant | add it | send it |
//!
//! Do not rename a field in one step. After a rollback, the old program may store the value with both names, and the
//! new program can then no longer read it.
//!
//! You cannot add a field to a tuple, to a type with `deny_unknown_fields`, or to a variant without braces. So write
//! `Ping {}` instead of `Ping`.
//!
//! If the old type collects unknown fields in a flattened map of `serde_json::Value`, a new field must be one that JSON
//! can hold. With a `Uuid`, `Bytes` or a 128-bit integer, the old program cannot read the value. Write those as
//! strings.
//!
//! # From positions to names
//!
//! Turn names on in one update, and change fields in a later one. No message fails meanwhile, because readers accept
//! both encodings. First check that your values still fit the size limits and quotas, and contain no `Some(None)` or
//! `Some(())`.
//!
//! # What comes back
//!
//! Some values are not equal after they have been encoded and decoded:
//!
//! | Shape | By position | With names |
//! |---|---|---|
//! | `tag`, `untagged`, `flatten`, `serde_json::Value`, a field that `skip_serializing_if` leaves out | refused | equal |
//! | a `u128` or `i128` under `tag`, `untagged` or `flatten` | refused | refused |
//! | more than 256 levels of structs, enums, lists, maps and options | refused | refused |
//! | a value that its own `Deserialize` rejects | refused | refused |
//! | `Some(None)`, `Some(())` | equal | refused in a message; in a row, a state or a job it becomes `None`, with a warning |
//! | `Some(Value::Null)` | refused | becomes `None`, with a warning |
//! | variants of an untagged enum that look alike, such as `Name(String)` before `Ip(IpAddr)` | refused | becomes the first that fits, or is refused |
//! | the scope of a `SocketAddrV6` | is dropped | may be dropped |
//! | a field with `#[serde(skip)]` | becomes its default | becomes its default |
//! | a variant behind one with `#[serde(skip)]` | refused | equal |
//!
//! "Refused" means that the writer gets an error, which names the place in the value and the remedy. A stored value
//! stays as it was.
//!
//! The writer cannot decode the calls and answers of handlers, or the messages of topics without names. Those fail at
//! the reader instead. **There, by position, a variant behind a skipped one arrives as the next variant, without an
//! error.** Put skipped variants last, or use names.
//!
//! # When it goes wrong
//!
//! If a node cannot decode a message, a caller gets [`MessageError::NotUnderstood`], and a subscriber gets
//! [`Missed::Undecodable`]. A cast is dropped, and a presence entry is left out. The [doctor](crate::doctor) of that
//! node reports `undecodable_messages`.
//!
//! # Test an update
//!
//! Keep the former types in a module of your tests, and start nodes of both versions:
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
//!     // The first step of the update. Pass the set-up of the new version, with its roles and handlers.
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
