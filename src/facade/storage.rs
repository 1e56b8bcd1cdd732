//! Durable tables: rows that outlast a stop of all nodes.
//!
//! A node with a [data directory](Builder::data_dir) keeps a copy of each [durable](TableConfig::durable) table on its
//! disk. Reads and writes still use memory, and never wait for the disk. This needs the feature `storage`, and that
//! feature needs Rust 1.90: `cargo add --path ../unisono --features storage`.
//!
//! ```no_run
//! # async fn f(timeout: std::time::Duration) -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::{Cluster, Lww, TableConfig};
//!
//! let cluster = Cluster::builder().data_dir("/var/lib/shop").start().await?;
//! cluster.wait_ready(timeout).await?;
//! let settings = cluster.table::<String, Lww<u32>>(TableConfig::new("settings").durable())?;
//! settings.insert("limit", &100)?; // in memory now, on the disk within about 10 ms
//! cluster.wait_durable(timeout).await?; // all that this node wrote is on its disk
//! # Ok(())
//! # }
//! ```
//!
//! # What is promised
//!
//! - **When [`Cluster::wait_durable`] returns `Ok`, this node's disk has every earlier write of this node** to a
//!   durable table, removals included, and all that the node had received. These writes outlast a kill or a power cut
//!   of all nodes. They are visible again once a node with that disk, or with a copy of them, has joined.
//! - **Without that call, a crash of all nodes loses the last writes**: on a healthy disk, those of about 10 ms.
//!   [`Cluster::leave`] waits for the disk.
//! - **Each node writes to its own disk, in its own time.** `wait_durable` says nothing about other disks.
//!   [`Cluster::wait_replicated`] waits until other nodes hold a write in memory; their disks follow.
//! - **A disk holds the state of one instant.** It never has a part of a commit.
//!
//! | Stored | Not stored |
//! |---|---|
//! | durable tables of every value type, with the expiry of their rows; also [local](TableConfig::local) ones | all other tables |
//! | that the durable table of a [server](ServerConfig::durable) was created | quota and ttl of a table: pass them at each start |
//! | the type names and the schema of a table, to compare them at the next start | the fields and variants of those types |
//! | roles that were added, changed or removed at run time, and fencing tokens | where roles ran; calls, casts and handed-over states |
//! | the addresses of members, and the list of their disks | the cluster key |
//!
//! A table is durable on all nodes as soon as one node says so, and stays durable. Nodes without a directory can be
//! members, and so can nodes of a release without this feature. They hold durable tables in memory.
//!
//! # What a restart does
//!
//! 1. [`Builder::start`] locks the directory, and reads and verifies its file.
//! 2. The node looks for members, also at the stored addresses. If it had members and finds none within 3 s, it founds
//!    a cluster. Of nodes that start together, one with a recent disk founds it.
//! 3. The node pulls the rows of the cluster and merges its own into them. Then it is ready.
//!
//! Nodes may start in any order, and the result is the merge of all their disks. A row that was removed on either side
//! stays removed, of two values the later one wins, and no counter counts twice. Rows whose ttl has ended expire.
//!
//! # Limits
//!
//! - **The first node to start shows its own disk.** If that one is old, readers see old rows until a newer disk has
//!   joined. While a disk joins, a removed row may be visible for a moment. To wait for more disks, set
//!   `min_nodes` in [`Settings::founding`]. Saved entities and jobs [wait by themselves](crate::guide#one-history).
//! - **A node without a disk that founds a cluster alone has empty tables**, and runs [`DistrServer::created`] again.
//!   Set `join_only` on such a node.
//! - **A disk is stale once the cluster has run for ten days without it.** A node that joins with such a file sets it
//!   aside, unless it has [`adopt_stale`](Builder::adopt_stale). The time in which all nodes were off does not count.
//! - **A founder that boots with its clock ahead expires rows early**, as after a longer stop.
//! - **A copy of a directory is [refused](Event::DirectoryCopied) only if it joins while its original runs.** Start a
//!   copy with [`detach`](Builder::detach).
//! - **A removed row can come back from an old disk** if durable rows of more than 4,096 ended processes exist, or
//!   while a node of release 0.1.0 is a member.
//! - **A row that was written before its table was durable on all disks** can come back from an old disk after its
//!   removal. The removal of a durable counter leaves a small row for ten days.
//! - **All rows must still fit into memory.**
//! - **The files are not encrypted**, also with a [cluster key](crate::security). On Unix, only their owner can read
//!   them.
//!
//! # Changing types
//!
//! Rows are bytes, and are never converted. If a node opens a table with other type names or another
//! [`schema`](TableConfig::schema) than its disk has for the rows, it emits [`Event::StoredTypesDiffer`], and the
//! doctor has a finding. The table still opens: a program that must not go on checks [`Table::former_types`].
//!
//! | Change | Old rows | Noticed |
//! |---|---|---|
//! | another type, as `u32` to `i64` | may read as wrong values: 100 as 50 | yes |
//! | another form, as `Lww<V>` to `Lww<V, Named>` | are hidden | yes |
//! | a new field | usually do not decode | by the doctor, if they do not decode |
//! | variants or fields in another order, a variant before others, a field of another type or unit | may read as wrong values | **only if `schema` changes too** |
//! | another name or scope of the table | are hidden | no |
//!
//! So set a `schema`, and change it whenever the meaning of the bytes changes. A node compares only with its own disk.
//! A disk that is new, is of release 0.1.1, or belongs to a node that never opened the table adopts the first types. So
//! do not change types and upgrade from that release in one step.
//!
//! If the new types read the old bytes correctly, as after a rename, say so with [`TableConfig::accept_stored_types`].
//! Otherwise keep the old type under its name, and move the rows to a new table:
//!
//! ```no_run
//! # mod v1 { #[derive(serde::Serialize, serde::Deserialize)] pub struct Order { pub cents: u32 } }
//! # mod v2 { #[derive(serde::Serialize, serde::Deserialize)] pub struct Order { pub cents: u32, pub note: String } }
//! # async fn f(cluster: unisono::Cluster, timeout: std::time::Duration) -> Result<(), Box<dyn std::error::Error>> {
//! # use unisono::{Lww, TableConfig};
//! let old = cluster.table::<u32, Lww<v1::Order>>(TableConfig::new("orders").durable())?;
//! let new = cluster.table::<u32, Lww<v2::Order>>(TableConfig::new("orders-2").durable())?;
//! for (key, v1::Order { cents }) in old.iter() {
//!     if !new.contains_key(&key) {
//!         new.insert(&key, &v2::Order { cents, note: String::new() })?;
//!     }
//!     old.remove(&key)?;
//! }
//! cluster.wait_durable(timeout).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Run this on one node, when all disks have joined and no other code writes either table. It can be repeated, also
//! after a crash. It does not copy the expiry of rows. Take an [export](Cluster::export) first: the former program
//! finds its table empty afterwards.
//!
//! # Bad disks
//!
//! | The disk or directory | The node |
//! |---|---|
//! | is full, or fails a write or a sync | emits [`Event::StorageFailed`] and serves from memory; `wait_durable` fails. It tries again at least every 5 s, writes what the disk lacks, and emits [`Event::StorageResumed`] |
//! | is full, and rows are removed | resumes, if the changed pages fit into its reserve: a quarter of the data file, at most 64 MiB |
//! | cannot sync a directory, as CIFS | works, and logs one warning |
//! | is slow, or hangs | goes on; [`StorageStatus::lag`] grows, and `wait_durable` times out |
//! | has a damaged or stale file | renames the file, emits [`Event::DataSetAside`], and takes its rows from the members. The file is a finding until it is deleted |
//! | is in use, of another cluster or of a newer format, or cannot be written | does not start, and leaves the rows untouched: [`StorageError`](crate::error::StorageError) |
//!
//! [`Cluster::storage`] returns the state of the disk, and the [doctor](crate::doctor) checks it. In the repository,
//! `docs/storage.md` is the page for operators, and `docs/backup.md` describes [`Cluster::export`],
//! [`Cluster::restore`] and [`Cluster::import`], which need no data directory.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::Event, patterns::*};

pub use crate::backup::{RestoreCounts, RestoreReport};
pub use crate::engine::SetAsideReason;
pub use crate::persistence::{StorageConfig, StorageStatus};
pub use crate::{backup::BackupSummary, backup::check_backup, backup::save_backup, store::ImportCounts};
