//! The differences between the nodes of a test cluster, as readable text.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::TestCluster;
use super::look::{Look, lags, list};
use crate::crdt::Value;
use crate::engine::RoleStatus;
use crate::roles::ClaimState;
use crate::store::{RowKey, TableName};
use crate::typed::decode_key;

/// Maximum number of rows shown for each table. The others are counted.
const ROWS: usize = 5;

/// The differences between the running nodes: views, fingerprints, roles, and tables row by row. Print it to read them.
///
/// A row is shown as text if its bytes encode a text, and in hexadecimal otherwise.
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
    /// Returns the differences that keep the running nodes from being one converged cluster, or
    /// `None` if they are one. Ignores paused nodes.
    pub fn differences(&self) -> Option<Differences> {
        differences(&self.shared.with(|stage| stage.look()))
    }

    /// Waits until all running nodes are one converged cluster, for at most [`TestCluster::TIMEOUT`]. Unlike
    /// [`TestCluster::settle`], it does not accept the sides of a partition as separate clusters.
    ///
    /// # Panics
    ///
    /// If they have not converged by then. The message contains the [`Differences`].
    #[track_caller]
    pub fn assert_converged(&self) -> impl Future<Output = ()> + '_ {
        let asked = std::panic::Location::caller();
        async move {
            let together = self.wait(Self::TIMEOUT, |stage| vec![stage.look()]).await;
            if together.is_ok() {
                return;
            }
            let (seed, within) = (self.seed(), Self::TIMEOUT);
            let differences =
                self.differences().map_or_else(|| "nothing differs now".to_owned(), |all| all.to_string());
            panic!("{asked}: seed {seed}: not one converged cluster after {within:?} of virtual time\n{differences}");
        }
    }
}

fn differences(looks: &[Look]) -> Option<Differences> {
    let lags = lags(looks);
    if lags.is_empty() {
        return None;
    }
    let mut lines = vec!["in the way:".to_owned()];
    lines.extend(lags.iter().map(|lag| format!("  {lag}")));
    section(&mut lines, "views:", &groups(looks, |look| list(&Vec::from_iter(look.view()))), |view| match view {
        "" => "see no other node".to_owned(),
        view => format!("see {view}"),
    });
    section(&mut lines, "fingerprints:", &groups(looks, |look| look.status.fingerprint.clone()), str::to_owned);
    let roles: BTreeSet<&str> =
        looks.iter().flat_map(|look| &look.status.roles).map(|role| role.spec.name.as_str()).collect();
    for name in roles {
        let seen = groups(looks, |look| {
            let role = look.status.roles.iter().find(|role| role.spec.name == name);
            role.map_or_else(|| "not known".to_owned(), |role| hosts(role))
        });
        section(&mut lines, &format!("role {name:?}:"), &seen, str::to_owned);
    }
    let tables: BTreeSet<TableName> = looks.iter().flat_map(Look::tables).map(|(name, _)| name).collect();
    for name in &tables {
        lines.extend(table(looks, name));
    }
    Some(Differences { lines })
}

/// Groups the names of the nodes by a property.
fn groups(looks: &[Look], what: impl Fn(&Look) -> String) -> BTreeMap<String, Vec<&str>> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for look in looks {
        groups.entry(what(look)).or_default().push(&look.name);
    }
    groups
}

/// Adds a heading and the nodes of each group. Adds nothing if all nodes are in one group.
fn section(
    lines: &mut Vec<String>,
    heading: &str,
    groups: &BTreeMap<String, Vec<&str>>,
    show: impl Fn(&str) -> String,
) {
    if groups.len() < 2 {
        return;
    }
    lines.push(heading.to_owned());
    lines.extend(groups.iter().map(|(what, names)| format!("  {}: {}", list(names), show(what))));
}

fn hosts(role: &RoleStatus) -> String {
    let hosts: Vec<String> = role
        .hosts
        .iter()
        .map(|host| match &host.state {
            ClaimState::Failed { why, .. } => format!("failed on {} ({why})", host.node),
            state => format!("{} on {}", state.word(), host.node),
        })
        .collect();
    if hosts.is_empty() { "nowhere".to_owned() } else { list(&hosts) }
}

/// Describes the rows of one table that differ between nodes.
fn table(looks: &[Look], name: &TableName) -> Vec<String> {
    let copies: Vec<BTreeMap<RowKey, Value>> = looks.iter().map(|look| rows(look, name)).collect();
    let keys: BTreeSet<&RowKey> = copies.iter().flat_map(BTreeMap::keys).collect();
    let differs = |key: &&RowKey| copies.iter().any(|copy| copy.get(*key) != copies[0].get(*key));
    let differ: Vec<&RowKey> = keys.into_iter().filter(differs).collect();
    if differ.is_empty() {
        return Vec::new();
    }
    let counts: Vec<String> =
        looks.iter().zip(&copies).map(|(look, copy)| format!("{} at {}", copy.len(), look.name)).collect();
    let is_or_are =
        if differ.len() == 1 { "1 row differs".to_owned() } else { format!("{} rows differ", differ.len()) };
    let mut lines = vec![format!("table {:?}: {is_or_are}; rows: {}", name.as_str(), list(&counts))];
    for key in differ.iter().take(ROWS) {
        let mut held: BTreeMap<Option<&Value>, Vec<&str>> = BTreeMap::new();
        for (look, copy) in looks.iter().zip(&copies) {
            held.entry(copy.get(*key)).or_default().push(&look.name);
        }
        let held = held.iter().map(|(value, names)| {
            let value = value.map_or_else(|| "nothing".to_owned(), |value| shown(value));
            format!("{value} at {}", list(names))
        });
        lines.push(format!("  {}: {}", shown(key), held.collect::<Vec<_>>().join("; ")));
    }
    if differ.len() > ROWS {
        lines.push(format!("  and {} more", differ.len() - ROWS));
    }
    lines
}

/// The rows of a table. Checks first that the table exists, because access to a missing table creates it.
fn rows(look: &Look, name: &TableName) -> BTreeMap<RowKey, Value> {
    let there = look.store.tables().contains(name);
    if there { look.store.table(name).snapshot().iter().collect() } else { BTreeMap::new() }
}

/// Shows bytes as text if they encode one, and in hexadecimal otherwise.
fn shown(bytes: &[u8]) -> String {
    match decode_key::<String>(bytes) {
        Ok(text) if !text.chars().any(char::is_control) && !text.is_empty() => format!("{text:?}"),
        _ => {
            let digits: String = bytes.iter().take(32).map(|byte| format!("{byte:02x}")).collect();
            let more = if bytes.len() > 32 { "…" } else { "" };
            format!("0x{digits}{more}")
        }
    }
}
