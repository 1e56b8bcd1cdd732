//! Messages and entries whose types change in a rolling update.
//!
//! During an update, two versions of your program share the cluster. By default a message has no field names, so one
//! new field breaks it in both directions. **Give names to every type that may change:**
//!
//! | For | Write |
//! |---|---|
//! | calls, replies and casts of a role, a server or an entity | [`const NAMED: bool = true;`](RoleProtocol::NAMED) in its protocol |
//! | a topic | [`cluster.topic::<T>(name)?.named()`](Topic::named) |
//! | a presence | [`cluster.presence::<G, V>(name)?.named()`](Presence::named) |
//! | a handler | [`cluster.on_node(node).named()`](NodeRef::named), or the same on [all nodes](AllNodes::named) |
//! | a state that is handed over | [`hand_over_named`](RoleContext::hand_over_named) and [`handed_over_as`](RoleContext::handed_over_as) |
//! | rows | [`Lww<T, Named>`](Named), in a new table |
//! | saved entities and jobs | nothing: their states, calls and replies always have names |
//!
//! Keys, and the groups of a presence, never have names. A value with names is MessagePack, and is larger: a `Vec<u8>`
//! takes up to twice its length, and `Bytes` does not.
//!
//! # What comes back
//!
//! With names, a value may use `#[serde(tag)]`, `untagged`, `flatten` and `serde_json::Value`, also around ids,
//! addresses and times. These shapes do not come back equal:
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
//!
//! The writer gets the error, with the path in the value and the remedy, and the former value stays. A warning is
//! logged once for each type and path.
//!
//! To find this out, the writer decodes the value. For calls, replies and topics it does so only the first time that a
//! thread sends a combination of variants and options, unless the value has `flatten`, or an address or a time under
//! `tag` or `untagged`. A handler's call and answer, and a topic without names, need no `Deserialize` on the sending
//! side, so there it is [the reader that reports](#when-it-goes-wrong) a failure.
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
//! A rename in one step does not outlast a rollback. The former program finds its field missing. If it changes that
//! field, or has a default such as a time or a number above zero, the stored value gets both names. The new program
//! then no longer reads it, and the doctor reports that.
//!
//! The elements of a tuple have no names, and `deny_unknown_fields` forbids new fields. A variant without braces can
//! get no field, so write `Ping {}`. A presence has the name of its type in its schema, so a new name is reported until
//! the update is over.
//!
//! # From positions to names
//!
//! Add the word in one update, and change fields in a later one. First check that the values hold no `Some(None)` or
//! `Some(())`, and that they fit the limits of size and the quota of a presence also with names.
//!
//! Then no message fails, because readers take both encodings, and a reply has the encoding of its call. Nodes of
//! release 0.1.1 and earlier read no names. They are called by position; and while one is in the view, casts, topics,
//! presence and handed-over states go by position too, unless the value needs names. Presence entries are then written
//! again, which a watch reports as an update. In a rollback to such a release, casts that already wait in a mailbox
//! keep their names, and a released successor drops them.
//!
//! A successor reads a handed-over state with your code. So let all nodes use `handed_over_as` first, which also reads
//! what you have encoded with postcard.
//!
//! # When it goes wrong
//!
//! A caller gets [`MessageError::NotUnderstood`], a subscriber gets [`Missed::Undecodable`], a cast is dropped, and an
//! entry is left out. The [doctor](crate::doctor) of the reading node then has the finding `undecodable_messages`, with
//! the type, both nodes and the remedy.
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
