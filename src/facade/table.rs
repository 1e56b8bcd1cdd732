//! Replicated tables: a full copy on every node.
//!
//! A [`Table`] maps keys to values of any types that serde can write. Reads and writes are local and return at once.
//! Writes reach the other nodes in the background, usually within milliseconds. After a network split, all copies
//! become equal again.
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
//! let cars = larry.table::<String, Lww<u32>>("cars")?; // the plate of each car, and its space
//! cars.insert("ABC 123", &417)?;
//!
//! let seen_by_gary = gary.table::<String, Lww<u32>>("cars")?;
//! assert_eq!(seen_by_gary.wait_exists("ABC 123", Duration::from_secs(10)).await?, 417);
//! # Ok(())
//! # }
//! ```
//!
//! # Choose what concurrent writes become
//!
//! The second type parameter of a table says what happens when several nodes write to one key at the same time.
//!
//! | Value | Concurrent writes |
//! |---|---|
//! | [`Lww<V>`](Lww) | the later write wins, and the other one is lost |
//! | [`Counter`] | all additions count |
//! | [`Set<T>`](Set), [`Bag<V>`](Bag) | an addition wins over a removal that did not see it |
//! | [`MultiValue<V>`](MultiValue) | all values stay, until a write that saw them replaces them |
//! | [`Merge<C>`](Merge) | your state-based CRDT `C` merges them; it can come from [the crate `crdts`](#the-crate-crdts) |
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
//! cluster.wait_replicated(ReplicateTo::All, Duration::from_secs(5)).await?; // all other members hold it now
//!
//! // Rows expire 30 minutes after they were written. The table takes at most 64 MiB.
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
//! Its types change by operations, and most need an *actor*. [`Table::apply`] supplies one, and applies the operation.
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
//! Each write sends the whole value. A clock grows by about 11 bytes with each process that writes the key, until the
//! key is removed. If concurrent writes merge to more than 64 KiB, the value can be read, but the next write must bring
//! it below that.
//!
//! | Type | Holds | Often better |
//! |---|---|---|
//! | `GSet` | the elements | [`Set`]: it sends one element, and can remove it |
//! | `Orswot` | a clock, and an actor for each element | [`Set`], unless several elements must change together |
//! | `GCounter`\*, `PNCounter`\*, `VClock` | one or two clocks | [`Counter`]: it folds the shares of ended processes |
//! | `MVReg` | a clock for each concurrent value | [`MultiValue`]: it needs no clock |
//! | `LWWReg` | the value, and a marker that you keep unique | [`Lww`] |
//! | `Map` | a clock, and another for each entry | a table with a composite key |
//! | `GList`\* | the elements, each with a position | |
//! | `MerkleReg`\* | every value that was ever written | [`MultiValue`] |
//! | `List`\* | cannot be merged, so no table takes it | `GList` |
//!
//! \* needs the feature `crdts-all`.
//!
//! **Do not use `Map<_, MVReg>`.** In `crdts` 7.3.2, its merge can bring an overwritten value back. Use
//! `Table<(K, Field), MultiValue<V>>` instead.
//!
//! # Read, watch and wait
//!
//! | To | Use |
//! |---|---|
//! | read the whole table as it was at one instant | [`Table::snapshot`], [`Table::iter`] |
//! | read in the order of the keys, or by a function of the row | [`Table::ordered`], [`Table::index`] |
//! | follow the changes of a table, a key or a range | [`Table::watch`], [`Table::watch_key`], [`Table::watch_range`] |
//! | follow the elements of a [`Set`] or a [`Bag`] | [`Table::watch_elements`], [`Table::watch_elements_of`] |
//! | wait for a key or a condition | [`Table::wait_exists`], [`Table::wait_until`] |
//! | see the writes that lost to a concurrent write | [`Table::conflicts`] |
//! | see rows as JSON in the inspector, the command and tests | [`Table::readable`] |
//!
//! # Rules that surprise
//!
//! - **Tables are only in memory, unless they are [durable](crate::storage).** When all nodes stop at once, the rows of
//!   the other tables are gone.
//! - **Writes fail until the node is ready.** Call [`Cluster::wait_ready`] first.
//! - **[`Table::update`] is atomic on its own node only.** If several nodes add to one number, use a [`Counter`].
//! - **A write of several rows reaches other nodes in parts.** Another node may briefly see only some rows of a
//!   [`Table::insert_many`].
//! - **A removed row can come back when two clusters merge** that started separately or have evicted each other. If
//!   only one of them still has the row, the merged cluster keeps it. Durable tables remember their removals. For other
//!   tables, each process remembers those that it has seen, for ten days after an eviction.
//! - **All nodes must use the same types for a table.** If they differ, both nodes report it
//!   ([`Event::SchemaDiffers`]), and no data is damaged. For types that change between versions of your program, use
//!   `Lww<V, Named>`: [`Named`] stores each field with its name.
//! - **Keys, and the elements of a [`Set`] or a [`Bag`], are compared by their bytes.** A `HashSet` or `HashMap` within
//!   one has no fixed order, so it is not found again. A write logs a warning. Use a `BTreeSet` or `BTreeMap`.
//! - **A slow watcher misses changes, and is told how many** ([`Lagged`]). It should then read the table again.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::{
    Change, Conflict, Conflicts, Index, Lagged, Ordered, ReadableRow, Rows, Scope, Table, TableConfig, TableSnapshot,
    Watch,
};
pub use crate::store::Origin;
pub use crate::typed::{Bag, BorrowKey, Compact, Counter, Encoding, Lww, Merge, MultiValue, Named, Set, TableValue};
