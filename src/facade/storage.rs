//! Durable tables and backups: rows that outlast a stop of all nodes.
//!
//! A node with a [data directory](Builder::data_dir) keeps a copy of each [durable](TableConfig::durable) table on its
//! disk. Reads and writes still use memory, so all rows must fit there. You need Rust 1.90 and the feature `storage`:
//! `cargo add --path ../unisono --features storage`.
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
//! - **When [`Cluster::wait_durable`] returns `Ok`, this node's disk has every write to a durable table that the node
//!   had made or received before**, including removals. These writes outlast a power cut of all nodes. To also outlast
//!   the loss of this disk, call [`Cluster::wait_replicated`].
//! - **Without `wait_durable`, a crash of all nodes loses the last writes**: on a healthy disk, those of about 10 ms,
//!   or of the [commit interval](#commit-interval). [`Cluster::leave`] waits for the disk.
//! - **A disk always holds the state of one instant.**
//! - **After a restart, the tables are the merge of all disks.** A removed row stays removed, the later of two values
//!   wins, and no counter counts twice.
//!
//! The disk also stores [saved entities](crate::entity), [jobs](crate::job), fencing tokens, and roles that were
//! changed at run time. It does not store the quota and ttl settings of a table, so pass them at each start.
//!
//! # Restart a whole cluster
//!
//! Give each node its own directory, on a disk that honours `fsync`. On macOS it must be a local disk: a commit needs
//! `F_FULLFSYNC`, which most network volumes refuse. This program is one of three nodes:
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use unisono::{Cluster, Counter, TableConfig, config::FoundingConfig};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let stop = unisono::shutdown_signal()?;
//!     let node = std::env::args().nth(1).ok_or("pass the name of this node")?;
//!
//!     let mut founding = FoundingConfig::default();
//!     founding.min_nodes = 3;
//!     founding.wait_for_disks = Duration::from_secs(5 * 60);
//!     let builder = Cluster::builder()
//!         .name("shop") // for several hosts, add their subnet: .net("10.20.0.0/16")
//!         .node(&node)
//!         .data_dir(format!("data/{node}")) // created if it is missing
//!         .founding(founding);
//!     let cluster = builder.start().await?;
//!     cluster.wait_ready(Duration::from_secs(10 * 60)).await?; // time for you to start the other nodes
//!
//!     let starts = cluster.table::<String, Counter>(TableConfig::new("starts").durable())?;
//!     starts.add(&node, 1)?;
//!     println!("starts of {node}: {:?}", starts.get(&node)); // one more after each restart
//!
//!     let ended = tokio::select! {
//!         () = stop => Ok(()),
//!         ended = cluster.wait_ended() => ended, // `Ok` after a drain; an error if the node has ended by itself
//!     };
//!     cluster.leave().await?; // writes the last changes to the disk
//!     Ok(ended?)
//! }
//! ```
//!
//! 1. **Stop the nodes** with Ctrl-C or SIGTERM, together or one by one. If a node reports [`Event::StorageFailed`],
//!    repair its disk first, because its latest writes are only in memory.
//! 2. **Start all nodes, in any order**, each with its former directory and the same cluster name. They remember each
//!    other's addresses. Do the same after a power cut.
//! 3. **Wait until [`Cluster::wait_ready`] returns.** The three disks are then merged, and the roles start again.
//!    Tables that are not durable are empty.
//!
//! Three settings keep the first node from working with old or missing data:
//!
//! | Setting | Effect | Without it |
//! |---|---|---|
//! | [`min_nodes`](crate::config::FoundingConfig::min_nodes) | No node is ready until this many have joined and merged their disks. | The first node is ready after about 3 s. It shows its own rows, which may be old, until the others join. |
//! | [`wait_for_disks`](crate::config::FoundingConfig::wait_for_disks) | Saved entities and jobs wait this long for a missing disk. Meanwhile, calls fail with `AwaitsDisks`, which names the missing nodes. | They go on after 10 s. The states on a disk that arrives later are [conflicts](crate::entity). |
//! | [`join_only`](crate::config::FoundingConfig::join_only) | The node never founds a cluster. Set it on nodes with an empty disk, except at the very first start. Make those without one [non-voting](crate::guide#non-voting-members), which implies it. | Such a node can start alone with empty tables, and runs [`DistrServer::created`] again. |
//!
//! Roles, entities and jobs with the policy [`Majority`](crate::role::PartitionPolicy::Majority) wait for most of the
//! disks, without a time limit. If all nodes left at once, they wait for all disks.
//!
//! **If a node is gone for good**, start a replacement with its name and an empty directory. Or lower `min_nodes`, and
//! call [`Cluster::forget`] with its name.
//!
//! # Rules that surprise
//!
//! - **One node makes a table durable for all nodes**, and that cannot be undone. Nodes without a directory hold the
//!   table in memory.
//! - **Data files and backups are not encrypted**, even with a [cluster key](crate::security).
//! - **A removed row may be visible for a moment while an old disk joins.** It can come back for good if it was written
//!   before its table was durable on all disks, or if the durable tables hold rows from more than 4,096 ended
//!   processes.
//! - **Stop the node before you take a snapshot of its machine's memory.** After a reset to such a snapshot, it numbers
//!   new writes like those that it has lost. The cluster notices that and keeps both. But a durable row can be
//!   deleted if the other write with its number was overwritten before the machine is back.
//! - **A ttl keeps running while all nodes are off.** If the first node starts with its clock ahead, rows expire early.
//!
//! # Backups
//!
//! Backups need no data directory. In a program, call [`Cluster::export`], [`Cluster::restore`] or [`Cluster::import`].
//! In a terminal, use the command `unisono`, which talks to the inspector of a running node. That inspector needs
//! `show_rows` for an export, and `allow_changes` for the other commands.
//!
//! ```sh
//! cargo install --path ../unisono --features cli
//! unisono export shop.backup                  # all replicated tables at one instant; no local tables, no roles
//! unisono restore shop.backup --dry-run       # prints what a restore would add, change and remove
//! unisono restore shop.backup --table cars    # restores one table, and does not ask first
//! unisono import shop.backup
//!
//! set -o pipefail                             # so that a failed export fails the pipe
//! unisono export - | gzip >shop.backup.gz     # not in Windows PowerShell, whose > and | damage a backup
//! gunzip <shop.backup.gz | unisono restore -
//! ```
//!
//! **Restore to undo a mistake.** A restore makes tables equal to the backup, so what was written to them since the
//! export is lost. Stop your writers first: a concurrent write can win, and brings back all that its node had added to
//! a counter. Rows that only an absent node holds are not removed, so restore again when that node is back.
//!
//! **Import to get lost rows back.** An import keeps the newer rows and removes no key, but it can bring removed rows
//! back. Start all nodes first, because an imported row can win over a newer one that only a stopped or evicted node
//! holds.
//!
//! Both check the whole backup first, so a damaged one changes nothing. If either is interrupted, run it again.
//!
//! # Changing types
//!
//! Stored rows are never converted. If a node opens a table with other type names or another
//! [`schema`](TableConfig::schema) than its own disk has stored, it emits [`Event::StoredTypesDiffer`]. The table still
//! opens, so check [`Table::former_types`] if your program must not go on.
//!
//! | Change | The old rows | Is it reported? |
//! |---|---|---|
//! | another type, such as `u32` to `i64` | may read as wrong values | yes |
//! | `Lww<V>` to `Lww<V, Named>` | are hidden | yes |
//! | a new field | usually do not decode | by the [doctor](crate::doctor), if they do not decode |
//! | another order of fields or variants, or another type of a field | may read as wrong values | **only if `schema` changes too** |
//! | another name or scope of the table | are hidden | no |
//!
//! So set a `schema`, and change it whenever the meaning of the bytes changes. If you have only renamed a type, use
//! [`TableConfig::accept_stored_types`]. Otherwise keep the old type under its name, and move the rows to a new table:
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
//! Take a backup first. Run this code on one node, when all disks have joined and no other code writes either table.
//! You can repeat it after a crash. It does not copy the expiry of rows.
//!
//! # Operate the disks
//!
//! Keep at least as much space free as the data file `rows.redb` takes. The file shrinks by itself after rows are
//! removed. [`Cluster::storage`] returns the state of the disk, and [troubleshooting](crate::troubleshooting) has the
//! remedies for these cases:
//!
//! | Case | What the node does |
//! |---|---|
//! | The disk is full or fails. | It emits [`Event::StorageFailed`], serves from memory, and keeps trying to write. `wait_durable` fails meanwhile. |
//! | The disk is slow. | It goes on, and `wait_durable` may time out. |
//! | The data file is damaged. | It renames the file, emits [`Event::DataSetAside`], and gets the rows from the members. Rows that only this disk held are lost. |
//! | The directory is in use, not writable, or of another cluster. | It does not start, and leaves the rows untouched. |
//!
//! ## Commit interval
//!
//! A node commits 5 ms after each change, and each commit copies whole pages. To write far fewer bytes under a steady
//! load, set [`commit_interval`](StorageConfig::commit_interval) to at most 1 s. **If all processes are killed or lose
//! power, the writes of that interval are lost, including acknowledged saves and jobs.** If one node crashes, that
//! applies to its local tables, and to writes that have reached no other member.
//!
//! These never wait for the interval:
//!
//! - `wait_durable` and `leave`;
//! - fencing tokens, the disk list and other system rows;
//! - entity types and queues with `wait_for_disk`, also on their witnesses, and those that the node does not declare;
//! - a backlog of 1,024 rows or 512 KiB.
//!
//! ## Stale disks
//!
//! A disk is set aside if the cluster ran for ten days without it. The time in which all nodes were off does not count.
//! When its node joins, it renames the data file to `stale-N.redb`, emits [`Event::DataSetAside`], and gets the rows
//! from the members. It keeps its local tables.
//!
//! If you need rows that only the stale file holds:
//!
//! 1. Keep another node running, or take a backup.
//! 2. Stop the node. Move `rows.redb` away, and rename `stale-N.redb` to `rows.redb`.
//! 3. Start the node once with [`adopt_stale`](Builder::adopt_stale). Removed rows may come back, and counters can
//!    count twice.
//!
//! ## Move or copy a directory
//!
//! Stop the node first, because a copy from a running node may be damaged. The host, address and name of the node may
//! change, but the name of the cluster may not. To replace a disk while other nodes run, start the node with an empty
//! directory.
//!
//! If the node had crashed, it replaces its former name as a voter once its side is a majority with both names counted.
//!
//! To experiment with a copy, start it with [`detach`](Builder::detach), at an address that no member has had, and
//! without peers or broadcast. **Otherwise the copy joins the real cluster.** It is refused only while its original is
//! running and reachable.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::Event, patterns::*};

pub use crate::backup::{RestoreCounts, RestoreReport};
pub use crate::engine::SetAsideReason;
pub use crate::persistence::{StorageConfig, StorageStatus};
pub use crate::{backup::BackupSummary, backup::check_backup, backup::save_backup, store::ImportCounts};
