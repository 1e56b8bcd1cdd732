//! Durable tables and backups: rows that survive a full-cluster shutdown.
//!
//! A node with a [data directory](Builder::data_dir) keeps a copy of each [durable table](TableConfig::durable) on
//! disk. Reads and writes still use memory, so all rows must fit in RAM. Durable tables need Rust 1.90 and the
//! `storage` feature: `cargo add --path ../unisono --features storage`.
//!
//! ```no_run
//! # async fn f(timeout: std::time::Duration) -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::{Cluster, Lww, TableConfig};
//!
//! let cluster = Cluster::builder().name("shop").data_dir("/var/lib/shop").start().await?;
//! cluster.wait_ready(timeout).await?;
//! let settings = cluster.table::<String, Lww<u32>>(TableConfig::new("settings").durable())?;
//! settings.insert("limit", &100)?; // in memory now, on disk after the next commit
//! cluster.wait_durable(timeout).await?; // all of this node's writes are now on its disk
//! # Ok(())
//! # }
//! ```
//!
//! # Durability guarantees
//!
//! - **When [`Cluster::wait_durable`] returns `Ok`, this node's disk has every durable-table write that the node made
//!   or received before the call**, including removals. Writes on disk survive a cluster-wide power loss. To also
//!   survive the loss of this node's disk, call [`Cluster::wait_replicated`].
//! - **Without `wait_durable`, a crash of all nodes loses the most recent writes**: on a healthy disk, about the last
//!   10 ms, or the last [commit interval](#commit-interval). [`Cluster::leave`] waits until writes are on disk.
//! - **A disk always holds a consistent point-in-time snapshot.**
//! - **After a restart, the tables contain the merged data of all disks.** When disks merge, removed rows stay removed,
//!   the later write wins, and no counter increment is counted twice.
//!
//! The disk also stores [saved entities](crate::entity), [jobs](crate::job), fencing tokens, and roles that were
//! changed at run time. **A change of a saved entity or a job is acknowledged only after its host has committed it.** A
//! table's quota and TTL settings are not stored, so pass them at every start.
//!
//! # Restart a whole cluster
//!
//! Give each node its own data directory, on a disk that honours `fsync`. On macOS the disk must be local: a commit
//! needs `F_FULLFSYNC`, which most network volumes reject. Set [`min_nodes`](crate::config::FoundingConfig::min_nodes)
//! to a majority of the nodes, and give `wait_ready` enough time for the others to start.
//!
//! 1. **Stop the nodes** with Ctrl-C or SIGTERM, together or one by one. If a node reports [`Event::StorageFailed`],
//!    repair its disk first, because its latest writes are only in memory.
//! 2. **Start all nodes, in any order**, each with its previous data directory and the same cluster name. The nodes
//!    remember each other's addresses. Restart the same way after a power loss.
//! 3. **Wait until [`Cluster::wait_ready`] returns**: the stored data of the started nodes is then merged, and the
//!    roles restart. Non-durable tables are empty.
//!
//! Any disk may hold the newest data, so each data directory lists the others (the *disk list*). A node that finds no
//! running cluster is not ready until a quorum of these disks has started, and at least
//! [`min_nodes`](crate::config::FoundingConfig::min_nodes) nodes. Meanwhile, `wait_ready`, the log, `/ready` and the
//! doctor name the missing nodes.
//!
//! | How the cluster stopped | Who must restart |
//! |---|---|
//! | All nodes lost power or crashed. | a majority of the nodes |
//! | The nodes stopped one after another. | the last node to stop, which needs no other |
//! | All nodes shut down gracefully at once. | every node |
//! | A node had seen others Down, for example in a partition. | a majority of those that it had not seen Down |
//!
//! A quorum need not include the newest disk: for example, nodes that had crashed earlier can form a majority. So saved
//! entities and jobs wait another 10 s for the remaining disks, and calls fail with `AwaitsDisks`. **Changes that only
//! a later disk holds are missing until it rejoins**; such entity states become [conflicts](crate::entity#conflicts).
//! The guide has [stricter choices](crate::guide#avoiding-divergent-histories).
//!
//! **If a node is permanently lost**, do one of these. Each works before the cluster is ready:
//!
//! - Start a replacement with the same name and an empty data directory. The members report [`Event::DiskReplaced`].
//! - Run `unisono forget NAME` on a waiting node, or call [`Cluster::forget`]. Lower `min_nodes` if too few remain.
//! - Restart a waiting node with [`wait_for_disks`](crate::config::FoundingConfig::wait_for_disks), which limits the
//!   whole wait.
//!
//! # Caveats
//!
//! - **Declaring a table durable on one node makes it durable on all nodes**, irreversibly. Nodes without a data
//!   directory hold the table in memory only. If no member has ever had one, writes fail with [`WriteError::NoDisk`].
//! - **Data files and backups are not encrypted**, even with a [cluster key](crate::security).
//! - **A removed row may reappear briefly while a node with an outdated disk joins.** A removed row can reappear
//!   permanently if it was written before its table was durable on all disks, or if the durable tables hold rows
//!   written by more than 4,096 exited processes.
//! - **Stop the node before you take a memory snapshot of its virtual machine.** A node restored from a VM memory
//!   snapshot reuses write sequence numbers; the cluster detects two writes with the same number, and keeps both. But
//!   if a VM rollback gives two writes the same sequence number, and one is overwritten before the node rejoins, the
//!   other can be lost, even in a durable table.
//! - **TTLs keep running while all nodes are off.** The median of the restarting hosts' clocks decides for how long. If
//!   a node needs no other disk, and its clock is ahead, rows expire early.
//!
//! # Backups
//!
//! Backups need no data directory. From code, call [`Cluster::export`], [`Cluster::restore`] or [`Cluster::import`].
//! The `unisono` CLI uses a running node's inspector. Enable the inspector's `show_rows` setting for an export, and
//! `allow_changes` for a restore or import.
//!
//! ```sh
//! cargo install --path ../unisono --features cli
//! unisono export shop.backup                  # a snapshot of all replicated tables; no local tables, no roles
//! unisono restore shop.backup --dry-run       # prints what a restore would add, change and remove
//! unisono restore shop.backup --table cars    # restores one table, without asking for confirmation
//! unisono import shop.backup
//!
//! set -o pipefail                             # so that a failed export fails the pipe
//! unisono export - | gzip >shop.backup.gz     # not in Windows PowerShell, whose > and | corrupt a backup
//! gunzip <shop.backup.gz | unisono restore -
//! ```
//!
//! **To undo a mistake, restore a backup.** A restore resets tables to the backup's contents, so their writes since the
//! export are lost. Stop your writers first: a concurrent write can override the restore, and a concurrent counter
//! increment adds to the restored count. A restore does not remove rows that only an offline node holds, so restore
//! again after that node rejoins.
//!
//! **To recover lost rows, import a backup.** An import keeps rows that are newer than the backup and removes no key,
//! but can resurrect removed rows. Start all nodes before an import, because an imported row can override a newer row
//! that only a stopped or evicted node holds.
//!
//! Restore and import verify the whole backup first, so a corrupt backup changes nothing. Rerun an interrupted restore
//! or import.
//!
//! # Operate the disks
//!
//! Keep free disk space of at least the size of the data file `rows.redb`, plus 16 MiB for its write-ahead log,
//! `rows.log`. The data file shrinks automatically after rows are removed. [`Cluster::storage`] returns the disk's
//! status, and [troubleshooting](crate::troubleshooting) has remedies for these problems:
//!
//! | Problem | What the node does |
//! |---|---|
//! | The disk is full or failing. | Emits [`Event::StorageFailed`], serves from memory, and keeps retrying. `wait_durable` fails meanwhile. Saved entities and jobs move to other hosts with data directories, or else their calls fail. |
//! | A tool deletes or replaces the data file of a running node. | Fails the next commit, emits [`Event::StorageFailed`], quarantines the other file unchanged, and writes its rows to a new file at that path. |
//! | The disk is slow. | Keeps running; `wait_durable` may time out. Saved entities and jobs wait for the disk, and move to other hosts if it stays 4 s behind for 2 s. |
//! | The data file is corrupt. | Quarantines (renames) the file, emits [`Event::DataSetAside`], and resyncs from the other members. Rows that only this disk held are lost. Until it has resynced, it bootstraps no cluster without another disk, also after a restart; to start empty, remove the quarantined file and restart the node. |
//! | The data directory is in use, not writable, or belongs to another cluster. | Refuses to start, and leaves the stored rows untouched. |
//!
//! ## Commit interval
//!
//! By default, a node commits to disk 5 ms after each change, and each commit writes at least one page. To reduce
//! write amplification under steady load, set [`commit_interval`](StorageConfig::commit_interval), up to 1 s. **If all
//! processes are killed or lose power, the writes of the last commit interval are lost, including acknowledged entity
//! changes and jobs.** A single node's crash loses only the last interval's unreplicated writes, including those to
//! local tables.
//!
//! ## Stale disks
//!
//! A disk is stale, and its data file is quarantined, if the cluster ran for ten days without it. Full-cluster downtime
//! does not make a disk stale. When a node joins with a stale disk, it renames the data file to `stale-N.redb`, emits
//! [`Event::DataSetAside`], and resyncs from the other members. Local (unreplicated) tables survive the quarantine.
//!
//! If you need rows that only the stale file holds:
//!
//! 1. To preserve the current rows, keep another node running, or take a backup.
//! 2. Stop the node. Move `rows.redb` away, and rename `stale-N.redb` to `rows.redb`.
//! 3. Start the node once with [`adopt_stale`](Builder::adopt_stale), which merges the stale file, but may resurrect
//!    removed rows and double-count counter increments.
//!
//! ## Move or copy a directory
//!
//! Stop the node first, because a copy taken from a running node may be corrupt. Copy the whole directory: after a
//! crash, only `rows.log` has the last commits. The node's host, address and name may change, but the cluster name must
//! not. To replace a disk while other nodes run, start the node with an empty data directory.
//!
//! If a crashed node restarts from its data directory under a new name, its old name remains a Down member until it is
//! evicted, after an hour or by `unisono forget`. [`Cluster::forget`] says when it loses its vote.
//!
//! To experiment with a copied data directory, start a node on it with [`detach`](Builder::detach), at an address that
//! no member has ever used, and without peers or broadcast discovery; **otherwise that node joins the real cluster.**
//! The cluster rejects a copied data directory only while the original node is running and reachable.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::Event, patterns::*};

pub use crate::backup::{RestoreCounts, RestoreReport};
pub use crate::engine::SetAsideReason;
pub use crate::persistence::{StorageConfig, StorageStatus};
pub use crate::{backup::BackupSummary, backup::check_backup, backup::save_backup, store::ImportCounts};
