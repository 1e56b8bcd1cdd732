//! The differences between the nodes of a test cluster, as readable text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::TestCluster;
use super::node_snapshot::{NodeSnapshot, convergence_blockers, format_name_list};
use crate::cluster::JsonTable;
use crate::crdt::Value;
use crate::engine::RoleStatus;
use crate::roles::ClaimState;
use crate::store::{RowKey, TableName};
use crate::util::text::Escaped;
use crate::values::decode_key;

/// Maximum number of rows shown for each table. The others are counted.
const MAX_DIFFERING_ROWS_SHOWN: usize = 5;

/// A report of how the running nodes differ in their views, fingerprints (hashes of the inputs to role placement),
/// roles and table rows. Returned by [`TestCluster::differences`]; print it with `Display`.
///
/// A table's rows are shown as JSON if any node has called [`Table::readable`](crate::Table::readable) on it. Other
/// rows are shown as text if their bytes encode a string, and in hexadecimal otherwise.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Differences {
    lines: Vec<String>,
}

impl fmt::Display for Differences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines.join("\n"))
    }
}

impl TestCluster {
    /// Returns a report of how the running nodes differ, or `None` if they form one converged cluster. Ignores paused
    /// nodes.
    pub fn differences(&self) -> Option<Differences> {
        let looks = self.shared.with_state(|stage| stage.snapshot_nodes());
        let lags = convergence_blockers(&looks);
        if lags.is_empty() {
            return None;
        }
        let mut lines = vec!["in the way:".to_owned()];
        lines.extend(lags.iter().map(|lag| format!("  {lag}")));
        lines.extend(describe_node_differences(&looks));
        Some(Differences { lines })
    }

    /// The lines of the [`Differences`], without the reasons that a [`StateError`](super::StateError) has too.
    pub(super) fn describe_differences(&self) -> Vec<String> {
        describe_node_differences(&self.shared.with_state(|stage| stage.snapshot_nodes()))
    }
}

fn describe_node_differences(looks: &[NodeSnapshot]) -> Vec<String> {
    let mut lines = Vec::new();
    append_report_section(
        &mut lines,
        "views:",
        &group_nodes_by(looks, |look| format_name_list(&Vec::from_iter(look.view()))),
        |view| match view {
            "" => "see no other node".to_owned(),
            view => format!("see {view}"),
        },
    );
    append_report_section(
        &mut lines,
        "fingerprints:",
        &group_nodes_by(looks, |look| look.status.fingerprint.clone()),
        str::to_owned,
    );
    let roles: BTreeSet<&str> =
        looks.iter().flat_map(|look| &look.status.roles).map(|role| role.spec.name.as_str()).collect();
    for name in roles {
        let seen = group_nodes_by(looks, |look| {
            let role = look.status.roles.iter().find(|role| role.spec.name == name);
            role.map_or_else(|| "not known".to_owned(), |role| describe_role_hosts(role))
        });
        append_report_section(&mut lines, &format!("role {name:?}:"), &seen, str::to_owned);
    }
    let tables: BTreeSet<TableName> =
        looks.iter().flat_map(NodeSnapshot::table_digests).map(|(name, _)| name).collect();
    for name in &tables {
        lines.extend(describe_table_differences(looks, name));
    }
    lines
}

/// Groups the names of the nodes by a property.
fn group_nodes_by(looks: &[NodeSnapshot], what: impl Fn(&NodeSnapshot) -> String) -> BTreeMap<String, Vec<&str>> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for look in looks {
        groups.entry(what(look)).or_default().push(&look.name);
    }
    groups
}

/// Adds a heading and the nodes of each group. Adds nothing if all nodes are in one group.
fn append_report_section(
    lines: &mut Vec<String>,
    heading: &str,
    groups: &BTreeMap<String, Vec<&str>>,
    show: impl Fn(&str) -> String,
) {
    if groups.len() < 2 {
        return;
    }
    lines.push(heading.to_owned());
    lines.extend(groups.iter().map(|(what, names)| format!("  {}: {}", format_name_list(names), show(what))));
}

fn describe_role_hosts(role: &RoleStatus) -> String {
    let hosts: Vec<String> = role
        .hosts
        .iter()
        .map(|host| match &host.state {
            ClaimState::Failed { why, .. } => format!("failed on {} ({why})", host.node),
            state => format!("{} on {}", state.display_name(), host.node),
        })
        .collect();
    if hosts.is_empty() { "nowhere".to_owned() } else { format_name_list(&hosts) }
}

/// Describes the rows of one table that differ between nodes. If all values are equal as JSON, the shares that make
/// them up may still differ.
fn describe_table_differences(looks: &[NodeSnapshot], name: &TableName) -> Vec<String> {
    let readable = describe_rows(looks, name, &readable_rows(looks, name), |(_, key)| key.clone(), String::clone);
    if !readable.is_empty() {
        return readable;
    }
    let copies: Vec<BTreeMap<RowKey, Value>> = looks.iter().map(|look| table_rows(look, name)).collect();
    describe_rows(looks, name, &copies, |key| format_bytes(key), |value| format_bytes(value))
}

/// For each node, the JSON of the values by the bytes and the text of their keys. Uses the types of any node.
fn readable_rows(looks: &[NodeSnapshot], name: &TableName) -> Vec<BTreeMap<(Vec<u8>, String), String>> {
    let tables: Vec<_> = looks.iter().map(|look| look.node.json_table(name)).collect();
    let Some(best) = tables.iter().flatten().max_by_key(|table| table.has_types()) else { return Vec::new() };
    let rows_of = |table: &Option<JsonTable>| {
        let rows = table.clone().and_then(|table| table.with_types_of(best).all_rows()).into_iter().flatten();
        let texts = rows.map(|(key, row)| {
            let text = if row.is_key_encoded { format_bytes(&key) } else { Escaped(row.key_text()).to_string() };
            ((key, text), Escaped(row.value_text()).to_string())
        });
        texts.collect()
    };
    tables.iter().map(rows_of).collect()
}

fn describe_rows<K: Ord, V: Ord>(
    looks: &[NodeSnapshot],
    name: &TableName,
    copies: &[BTreeMap<K, V>],
    format_key: impl Fn(&K) -> String,
    format_value: impl Fn(&V) -> String,
) -> Vec<String> {
    let keys: BTreeSet<&K> = copies.iter().flat_map(BTreeMap::keys).collect();
    let differs = |key: &&K| copies.iter().any(|copy| copy.get(*key) != copies[0].get(*key));
    let differ: Vec<&K> = keys.into_iter().filter(differs).collect();
    if differ.is_empty() {
        return Vec::new();
    }
    let counts: Vec<String> =
        looks.iter().zip(copies).map(|(look, copy)| format!("{} at {}", copy.len(), look.name)).collect();
    let is_or_are =
        if differ.len() == 1 { "1 row differs".to_owned() } else { format!("{} rows differ", differ.len()) };
    let mut lines = vec![format!("table {:?}: {is_or_are}; rows: {}", name.as_str(), format_name_list(&counts))];
    for key in differ.iter().take(MAX_DIFFERING_ROWS_SHOWN) {
        let mut held: BTreeMap<Option<&V>, Vec<&str>> = BTreeMap::new();
        for (look, copy) in looks.iter().zip(copies) {
            held.entry(copy.get(*key)).or_default().push(&look.name);
        }
        let held = held.iter().map(|(value, names)| {
            let value = value.map_or_else(|| "nothing".to_owned(), &format_value);
            format!("{value} at {}", format_name_list(names))
        });
        lines.push(format!("  {}: {}", format_key(key), held.collect::<Vec<_>>().join("; ")));
    }
    if differ.len() > MAX_DIFFERING_ROWS_SHOWN {
        lines.push(format!("  and {} more", differ.len() - MAX_DIFFERING_ROWS_SHOWN));
    }
    lines
}

/// The rows of a table. Checks first that the table exists, because access to a missing table creates it.
fn table_rows(look: &NodeSnapshot, name: &TableName) -> BTreeMap<RowKey, Value> {
    let there = look.store.tables().contains(name);
    if there { look.store.table(name).snapshot().iter().collect() } else { BTreeMap::new() }
}

/// Shows bytes as text if they encode one, and in hexadecimal otherwise.
fn format_bytes(bytes: &[u8]) -> String {
    match decode_key::<String>(bytes) {
        Ok(text) if !text.chars().any(char::is_control) && !text.is_empty() => format!("{text:?}"),
        _ => {
            let digits: String = bytes.iter().take(32).map(|byte| format!("{byte:02x}")).collect();
            let more = if bytes.len() > 32 { "…" } else { "" };
            format!("0x{digits}{more}")
        }
    }
}
