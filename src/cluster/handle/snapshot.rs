//! [`ClusterSnapshot`]: the data and the view of a node at one moment, to log, to compare in a test, or to print.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::cluster::table::{JsonTable, ReadableRow, TableContext, split_table_name_and_crdt_suffix};
use crate::engine::{RoleHost, RoleStatus, Status};
use crate::persistence::StorageStatus;
use crate::roles::ClaimState;
use crate::store::{Store, StoreStats, TableName};
use crate::util::text::Escaped;

/// # Snapshots
impl Cluster {
    /// Returns a snapshot of this node's status and a summary of its tables, to print, log or compare in a test.
    ///
    /// # Panics
    ///
    /// Panics if called inside a table's `update` closure or index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.table::<String, unisono::Lww<u32>>("cars")?.insert("ABC 123", &1)?;
    ///
    /// let snapshot = cluster.snapshot();
    /// assert_eq!(snapshot.table("cars").map(|table| table.rows), Some(1));
    /// println!("{snapshot}");
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn snapshot(&self) -> ClusterSnapshot {
        ClusterSnapshot::capture(&self.status(), &self.node.context, self.storage(), false)
    }

    /// Returns a [snapshot](Cluster::snapshot) that also contains every row of every table, so it may be large.
    ///
    /// [`ClusterSnapshot::rows`] returns the rows of [readable](crate::Table::readable) tables as JSON.
    ///
    /// # Panics
    ///
    /// Panics if called inside a table's `update` closure or index function.
    pub fn snapshot_with_rows(&self) -> ClusterSnapshot {
        ClusterSnapshot::capture(&self.status(), &self.node.context, self.storage(), true)
    }

    /// Returns hashes of all replicated data, in constant time. Nodes with equal data have equal digests.
    ///
    /// # Panics
    ///
    /// Panics if called inside a table's `update` closure or index function.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let before = cluster.digest();
    /// cluster.table::<String, unisono::Lww<u32>>("cars")?.insert("ABC 123", &1)?;
    /// assert_ne!(cluster.digest().root, before.root);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn digest(&self) -> Digests {
        Digests::from_store(&self.node.context.store)
    }
}

/// A node's status and a summary of its data at one moment, returned by [`Cluster::snapshot`].
///
/// The snapshots of two converged nodes differ at most in `status.node`, `status.replica`, `store`, `storage` and
/// `readable`; their `tables`, `digest.root` and `status.fingerprint` are equal.
///
/// The snapshot is not atomic: under concurrent writes, its fields may be from slightly different moments.
///
/// Print a snapshot with `{}` to read it, or serialize it, for example with `serde_json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterSnapshot {
    /// The members, the roles, and whether all members agree on them, as this node sees it.
    pub status: Status,
    /// The replicated tables that have rows, ordered by name.
    pub tables: Vec<TableSummary>,
    /// This node's local (unreplicated) tables that have rows, ordered by name.
    #[serde(default)]
    pub local_tables: Vec<TableSummary>,
    /// Hashes of all replicated data.
    pub digest: Digests,
    /// Statistics of this node's in-memory row store.
    pub store: StoreCounters,
    /// The state of this node's data directory, if it has one.
    #[serde(default)]
    pub storage: Option<StorageStatus>,
    /// The rows of the tables that [can be shown as JSON](crate::Table::readable), by table name and ordered by key.
    ///
    /// Only a [snapshot with rows](crate::Cluster::snapshot_with_rows) fills this field. Serialization skips it, so
    /// that the snapshot can be sent in a message.
    #[serde(skip)]
    pub readable: BTreeMap<String, Vec<ReadableRow>>,
}

/// The size and digest of one table in a [`ClusterSnapshot`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TableSummary {
    /// The table's name.
    pub name: String,
    /// The table's CRDT type: `lww`, or one of the multi-writer types `set`, `bag`, `counter`, `multi` and `merge`.
    pub form: String,
    /// The number of rows, excluding tombstones. A multi-writer value has one row per share (one writer's part).
    pub rows: usize,
    /// The size of the table's encoded keys and values, in bytes.
    pub bytes: u64,
    /// A hash of the table's rows, in hexadecimal. Equal digests mean equal rows, including tombstones.
    pub digest: String,
    /// The encoded keys and values, in hexadecimal. `None` except in a [snapshot with
    /// rows](crate::Cluster::snapshot_with_rows).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<BTreeMap<String, String>>,
    /// Whether the table is [durable](crate::TableConfig::durable).
    #[serde(default)]
    pub durable: bool,
}

/// The hashes that nodes compare to detect differences in their replicated data, in hexadecimal. Returned by
/// [`Cluster::digest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Digests {
    /// A hash of which writes of the current members this node has seen.
    pub context: String,
    /// A hash of all replicated rows, except the internal ones that `owners` covers.
    pub root: String,
    /// A hash of the internal rows that only one node may write: what each member publishes about itself and its role
    /// instances.
    pub owners: String,
    /// A hash of which writes of former members this node has seen.
    pub departed: String,
}

/// Statistics of a node's in-memory row store: its current size, and totals since the node started.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreCounters {
    /// The number of rows, including those of internal tables.
    pub rows: u64,
    /// The number of tombstones (markers of removed rows) that cannot be garbage-collected yet.
    pub tombstones: u64,
    /// The size of all keys and values, in bytes.
    pub bytes: u64,
    /// The number of tombstones garbage-collected since the node started.
    pub collected: u64,
    /// The number of rows that reappeared after they had been removed elsewhere, since the node started.
    pub resurrected: u64,
    /// The number of writes that were left to anti-entropy repair because the replication queue was full, since the
    /// node started.
    pub outbox_dropped: u64,
}

impl ClusterSnapshot {
    pub(super) fn capture(
        status: &Arc<Status>,
        local: &Arc<TableContext>,
        storage: Option<StorageStatus>,
        with_rows: bool,
    ) -> Self {
        Self {
            status: Status::clone(status),
            tables: TableSummary::all_from_store(&local.store, with_rows),
            local_tables: TableSummary::all_from_store(local.store.unsent(), with_rows),
            digest: Digests::from_store(&local.store),
            store: StoreCounters::from_store(&local.store),
            storage,
            readable: if with_rows { readable_rows(local, status) } else { BTreeMap::new() },
        }
    }

    /// Returns a table's rows as JSON, from the field [`readable`](Self::readable).
    ///
    /// **The slice is also empty if the table [cannot be shown as JSON](crate::Table::readable)**, or if the snapshot
    /// was taken without rows. In tests, `testkit::ConvergedState::rows` returns an error for rows that it cannot show.
    pub fn rows(&self, table: &str) -> &[ReadableRow] {
        self.readable.get(table).map_or(&[], Vec::as_slice)
    }

    /// Returns the summary of the replicated table with this name, or `None` if the snapshot has no such table.
    pub fn table(&self, name: &str) -> Option<&TableSummary> {
        self.tables.iter().find(|table| table.name == name)
    }

    /// Returns the names of the members in the view (the active members), in sorted order.
    pub fn view(&self) -> Vec<&str> {
        self.status.members.iter().filter(|member| member.in_view).map(|member| member.node.as_str()).collect()
    }
}

/// If several tables have one name, this takes the one whose types are known.
fn readable_rows(context: &Arc<TableContext>, status: &Arc<Status>) -> BTreeMap<String, Vec<ReadableRow>> {
    let mut tables = Vec::new();
    for store in [&context.store, context.store.unsent()] {
        let all =
            store.all_tables().into_iter().filter(|table| table.name().has_application_rows() && !table.is_empty());
        tables.extend(all.map(|table| JsonTable::new(context, store, table, Arc::clone(status))));
    }
    tables.sort_by_key(JsonTable::has_types);
    let rows = |table: &JsonTable| Some(table.all_rows()?.into_iter().map(|(_, row)| row).collect());
    tables.iter().filter_map(|table| Some((table.name().to_owned(), rows(table)?))).collect()
}

impl Digests {
    pub(super) fn from_store(store: &Store) -> Self {
        let digest = store.digest();
        Self {
            context: format_u64_as_hex(digest.context),
            root: format_u64_as_hex(digest.root),
            owners: format_u64_as_hex(digest.owners),
            departed: format_u64_as_hex(digest.departed),
        }
    }
}

impl StoreCounters {
    fn from_store(store: &Store) -> Self {
        let StoreStats { live: rows, tombstones, bytes, collected, resurrected, outbox_dropped, .. } = store.stats();
        Self { rows, tombstones, bytes, collected, resurrected, outbox_dropped }
    }
}

impl TableSummary {
    fn all_from_store(store: &Store, with_rows: bool) -> Vec<Self> {
        let digests = store.table_digests().into_iter().filter(|(name, _)| name.has_application_rows());
        let mut tables: Vec<_> =
            digests.map(|(name, digest)| Self::from_store(store, &name, digest, with_rows)).collect();
        tables.sort_by(|one, other| (&one.name, &one.form).cmp(&(&other.name, &other.form)));
        tables
    }

    fn from_store(store: &Store, name: &TableName, digest: u64, with_rows: bool) -> Self {
        let table = store.table(name);
        let content = with_rows.then(|| {
            let mut rows = BTreeMap::new();
            for (key, value) in store.consistent_snapshot(&table).iter() {
                rows.insert(format_bytes_as_hex(&key), format_bytes_as_hex(&value));
            }
            rows
        });
        let rows = content.as_ref().map_or_else(|| table.len(), BTreeMap::len);
        let (name, form) = split_table_name_and_crdt_suffix(name.as_str());
        let (durable, name, form) = (store.is_durable(name), name.to_owned(), form.to_owned());
        Self { name, form, rows, bytes: table.bytes(), digest: format_u64_as_hex(digest), content, durable }
    }
}

fn format_u64_as_hex(word: u64) -> String {
    format!("{word:016x}")
}

fn format_bytes_as_hex(bytes: &[u8]) -> String {
    const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digits = |byte: &u8| [byte >> 4, byte & 15].map(|digit| char::from(HEX_DIGITS[usize::from(digit)]));
    let mut text = String::with_capacity(2 * bytes.len());
    text.extend(bytes.iter().flat_map(digits));
    text
}

impl fmt::Display for ClusterSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = &self.status;
        let agreed = if status.agreed { "agreed" } else { "not agreed" };
        writeln!(
            f,
            "node {} ({}): {}, {agreed}",
            Escaped(&status.node),
            status.replica,
            lowercase_debug(&status.phase)
        )?;
        writeln!(f, "view of {}, fingerprint {}", self.view().len(), status.fingerprint)?;
        write_aligned_columns(
            f,
            ["member", "replica", "address", "liveness", "in view"],
            status.members.iter().map(|member| {
                let in_view = if member.in_view { "yes" } else { "no" };
                [
                    member.node.to_string(),
                    member.replica.to_string(),
                    member.address.to_string(),
                    lowercase_debug(&member.liveness),
                    in_view.to_owned(),
                ]
            }),
        )?;
        write_aligned_columns(
            f,
            ["role", "kind", "wanted", "assigned", "running", "hosts"],
            status.roles.iter().map(|role| {
                let numbers =
                    [role.wanted.to_string(), role.assigned.len().to_string(), role.running().count().to_string()];
                let [wanted, assigned, running] = numbers;
                [role.spec.name.clone(), role.spec.kind.clone(), wanted, assigned, running, format_role_hosts(role)]
            }),
        )?;
        write_aligned_columns(
            f,
            ["table", "form", "rows", "bytes", "digest"],
            self.tables
                .iter()
                .map(|table| table.display_cells(table.digest.clone()))
                .chain(self.local_tables.iter().map(|table| table.display_cells("local".to_owned()))),
        )?;
        for table in self.tables.iter().chain(&self.local_tables).filter(|it| !self.readable.contains_key(&it.name)) {
            for (key, value) in table.content.iter().flatten() {
                writeln!(f, "{} {key} = {value}", Escaped(&table.name))?;
            }
        }
        for (table, rows) in &self.readable {
            rows.iter().try_for_each(|row| writeln!(f, "{} {row}", Escaped(table)))?;
        }
        let Digests { context, root, owners, departed } = &self.digest;
        writeln!(f, "digests: context {context}, root {root}, owners {owners}, departed {departed}")?;
        let StoreCounters { rows, tombstones, bytes, collected, resurrected, outbox_dropped } = &self.store;
        writeln!(
            f,
            "store: {rows} rows, {tombstones} tombstones, {bytes} bytes; {collected} collected, {resurrected} \
             resurrected, {outbox_dropped} left to repair"
        )?;
        if let Some(StorageStatus { data_dir, file_bytes, backlog, lag, error, .. }) = &self.storage {
            let failure = error.as_ref().map_or_else(String::new, |why| format!("; commits are failing: {why}"));
            writeln!(
                f,
                "storage: {data_dir:?}, {file_bytes} bytes; {backlog} changes pending, lag {lag:.0?}{failure}"
            )?;
        }
        Ok(())
    }
}

impl TableSummary {
    fn display_cells(&self, digest: String) -> [String; 5] {
        let form = format!("{}{}", self.form, if self.durable { ", durable" } else { "" });
        [self.name.clone(), form, self.rows.to_string(), self.bytes.to_string(), digest]
    }
}

/// The hosts of a role with their states, and why there are fewer than it asks for.
fn format_role_hosts(role: &RoleStatus) -> String {
    let mut hosts: Vec<String> = role.hosts.iter().map(format_role_host).collect();
    let meant = role.meant.as_ref().map_or_else(String::new, |meant| format!("; did you mean {meant}?"));
    match (role.unplaced, role.missing()) {
        (Some(why), _) => hosts.push(format!("nowhere: {why}{meant}")),
        (None, 0) => {}
        (None, missing) => hosts.push(format!("{missing} more cannot be placed (eligible nodes: {})", role.candidates)),
    }
    hosts.join(", ")
}

fn format_role_host(host: &RoleHost) -> String {
    match &host.state {
        ClaimState::Failed { why, .. } => format!("{} failed ({why})", host.node),
        state => format!("{} {}", host.node, state.display_name()),
    }
}

/// A state without fields, in lower case.
fn lowercase_debug(item: &impl fmt::Debug) -> String {
    format!("{item:?}").to_lowercase()
}

/// Writes rows under a heading, each column as wide as its widest cell; nothing if there are no rows.
fn write_aligned_columns<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    heading: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> fmt::Result {
    write_aligned_lines(f, &heading, rows.map(Vec::from).collect())
}

fn write_aligned_lines(f: &mut fmt::Formatter<'_>, heading: &[&str], rows: Vec<Vec<String>>) -> fmt::Result {
    let mut lines: Vec<Vec<String>> = vec![heading.iter().map(ToString::to_string).collect()];
    lines.extend(rows.into_iter().map(|cells| cells.iter().map(|cell| Escaped(cell).to_string()).collect()));
    if lines.len() == 1 {
        return Ok(());
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..heading.len()).map(width).collect();
    for line in &lines {
        let cells = line.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect::<Vec<_>>();
        writeln!(f, "  {}", cells.join("  ").trim_end())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
