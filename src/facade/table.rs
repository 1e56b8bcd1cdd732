//! Replicated tables: eventually consistent maps, with a full replica on every node.
//!
//! A [`Table`] maps keys to values of any serde-serializable types. Reads and writes are local and return immediately.
//! Tables are a delta-CRDT map: writes reach the other nodes asynchronously as deltas, usually within milliseconds.
//! Anti-entropy repair recovers lost deltas, and makes all replicas converge after a network partition.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::{Cluster, Lww};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let larry = Cluster::builder().name("doc-tables").port(0).node("larry").start().await?;
//! # larry.wait_ready(Duration::from_secs(10)).await?;
//! # let gary = Cluster::builder().name("doc-tables").port(0).peer(larry.address()).node("gary").start().await?;
//! # gary.wait_ready(Duration::from_secs(10)).await?;
//! # larry.wait_until(|_| larry.active_nodes().len() == 2, Duration::from_secs(10)).await?;
//! // `larry` and `gary` are the `Cluster` handles of two ready nodes.
//! let cars = larry.table::<String, Lww<u32>>("cars")?; // licence plate -> parking space
//! cars.insert("ABC 123", &417)?;
//!
//! let seen_by_gary = gary.table::<String, Lww<u32>>("cars")?;
//! assert_eq!(seen_by_gary.wait_exists("ABC 123", Duration::from_secs(10)).await?, 417);
//! # Ok(())
//! # }
//! ```
//!
//! # Choose how concurrent writes merge
//!
//! A table's second type parameter determines what happens when several nodes write to one key concurrently.
//!
//! | Value type | Result of concurrent writes |
//! |---|---|
//! | [`Lww<V>`](Lww) | last-writer-wins: the later insert wins, and the other is lost |
//! | [`Counter`] | all additions are summed |
//! | [`Set<T>`](Set), [`Bag<V>`](Bag) | add-wins: an insert wins over a concurrent removal |
//! | [`MultiValue<V>`](MultiValue) | all values are kept, until a write that has seen them replaces them |
//! | [`Merge<C>`](Merge) | your state-based CRDT `C` merges the values; `C` can come from [the `crdts` crate](#the-crate-crdts) |
//!
//! **`remove` only removes the writes that this node has seen** (observed-remove, add-wins), even in an `Lww` table. An
//! insert concurrent with a `remove` survives if it is newer than the removed value, even if the `remove` happened
//! later. For cache invalidation, see the [recipe](crate::recipes#a-cache).
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::{Cluster, Counter, Lww, TableConfig, member::ReplicateTo};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = Cluster::builder().name("doc-tables-2").port(0).start().await?;
//! # cluster.wait_ready(Duration::from_secs(10)).await?;
//! let passages = cluster.table::<String, Counter>("passages")?;
//! passages.add("gate-1", 1)?;
//! cluster.wait_replicated(ReplicateTo::All, Duration::from_secs(5)).await?; // all other members now have the write
//!
//! // Rows expire 30 minutes after they were written. The table is limited to 64 MiB.
//! let config = TableConfig::new("tickets").ttl(Duration::from_secs(30 * 60)).quota(64 << 20);
//! let tickets = cluster.table::<u64, Lww<String>>(config)?;
//! let by_plate = tickets.index(|_, plate| plate.clone());
//! tickets.insert(&7, &"ABC 123".into())?;
//! assert_eq!(by_plate.get(&"ABC 123".to_owned()).next(), Some((7, "ABC 123".to_owned())));
//! # Ok(())
//! # }
//! ```
//!
//! # The crate `crdts`
//!
//! `crdts` types are updated through operations, most of which need the writer's *actor* id. [`Table::apply`] supplies
//! the actor id, and applies the operation.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-tables-3").port(0).start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! use unisono::{ReplicaId, crdts::Orswot, table::Merge};
//!
//! let free = cluster.table::<String, Merge<Orswot<u32, ReplicaId>>>("free-spaces")?;
//! free.apply("deck-1", |spaces, actor| spaces.add_all([417, 418], spaces.read_ctx().derive_add_ctx(actor)))?;
//! free.apply("deck-1", |spaces, _| spaces.rm(417, spaces.contains(&417).derive_rm_ctx()))?;
//! assert_eq!(free.get("deck-1").unwrap().read().val, [418].into());
//! # Ok(())
//! # }
//! ```
//!
//! Each write to a `Merge` table replicates the whole value. A vector clock inside the value grows by about 11 bytes
//! for each process that writes the key, until the key is removed. If concurrent writes merge into a value larger than
//! 64 KiB, the value is still readable, but the next write must shrink it below 64 KiB.
//!
//! | `crdts` type | Stores | Often a better choice |
//! |---|---|---|
//! | `GSet` | the elements | [`Set`]: it replicates single elements, and supports removal |
//! | `Orswot` | a vector clock, and an actor id per element | [`Set`], unless several elements must change atomically |
//! | `GCounter`\*, `PNCounter`\*, `VClock` | one or two vector clocks | [`Counter`]: it compacts the contributions of exited processes |
//! | `MVReg` | a vector clock per concurrent value | [`MultiValue`]: it needs no vector clock |
//! | `LWWReg` | the value, and a version marker that you must keep unique | [`Lww`] |
//! | `Map` | a vector clock, and another per entry | a table with a composite key |
//! | `GList`\* | the elements, each with a position | |
//! | `MerkleReg`\* | every value ever written | [`MultiValue`] |
//! | `List`\* | unsupported in tables, because it has no state merge | `GList` |
//!
//! Types marked \* need the `crdts-all` feature.
//!
//! **Use `Table<(K, Field), MultiValue<V>>` instead of `Map<_, MVReg>`**, whose merge can resurrect an overwritten
//! value in `crdts` 7.3.2.
//!
//! # Read, watch and wait
//!
//! | To | Use |
//! |---|---|
//! | read a point-in-time snapshot of the whole table | [`Table::snapshot`], [`Table::iter`] |
//! | read in key order, or through a secondary index | [`Table::ordered`], [`Table::index`] |
//! | watch a table, a key or a key range for changes | [`Table::watch`], [`Table::watch_key`], [`Table::watch_range`] |
//! | watch the elements of a [`Set`] or a [`Bag`] | [`Table::watch_elements`], [`Table::watch_elements_of`] |
//! | wait for a key or a condition | [`Table::wait_exists`], [`Table::wait_until`] |
//! | see the writes that lost to a concurrent write | [`Table::conflicts`] |
//! | show rows as JSON in the inspector, the CLI and tests | [`Table::readable`] |
//!
//! For `retain`, insert-if-absent and a prefix scan, see the [table idioms](crate::recipes#table-idioms).
//!
//! # Caveats
//!
//! - **Unless [durable](crate::storage), a table lives only in memory**, and a full-cluster shutdown loses its rows.
//! - **Writes fail until the node is ready.** Call [`Cluster::wait_ready`] first.
//! - **[`Table::update`] is atomic only on the local node.** If several nodes increment one number, use a [`Counter`].
//! - **One node's writes to different keys can arrive out of order.** Keep values that belong together in one row.
//! - **Multi-row writes do not replicate atomically.** Another node may briefly see only some rows of a
//!   [`Table::insert_many`].
//! - **The function passed to [`Table::index`] must be pure (deterministic)**, or the index keeps removed rows.
//! - **A removed row can reappear when two clusters merge** that were bootstrapped separately or have evicted each
//!   other's nodes. A row that only one of two merging clusters still holds is kept. Durable tables record removals, to
//!   keep removed rows from reappearing. For non-durable tables, the members remember removed rows for ten days after
//!   a member's eviction, so that the member cannot resurrect them by rejoining.
//! - **A table refuses key and value types that would misread its rows.** You can append variants and fields; see
//!   [changing types](crate::versions). `Lww<V>` rows are invisible to `Lww<V, Named>`.
//! - **Keys, and the elements of a [`Set`] or a [`Bag`], are compared by their serialized bytes.** In keys and
//!   elements, use `BTreeSet` or `BTreeMap`: a `HashSet` or `HashMap` serializes in no fixed order, so it is
//!   rejected in a key or a set. In a bag it logs a warning, and `remove` may miss it.
//! - **A slow watcher misses changes, receives [`Lagged`] with the number missed**, and should then reread the table.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::cluster::{
    Change, Conflict, Conflicts, Index, Lagged, Ordered, ReadableRow, Rows, Scope, Table, TableConfig, TableSnapshot,
    Watch,
};
pub use crate::store::Origin;
pub use crate::values::{Bag, BorrowKey, Compact, Counter, Encoding, Lww, Merge, MultiValue, Named, Set, TableValue};
