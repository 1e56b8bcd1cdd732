//! [`ConvergedState`]: members, placement and rows as one value.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::node_snapshot::NodeSnapshot;
use super::state_error::StateError;
use super::table_state::{TableState, capture_tables};
use crate::roles::ShardName;
use crate::util::suggest::closest_name;
use crate::util::text::Escaped;
use crate::values::TableValue;

/// What all nodes of a cluster agree on, when nothing is left to move. See
/// [the tutorial](super::TestCluster#assert-the-converged-state).
///
/// It is sorted, and has no ids or times of the library. `==`, `Display` and `Serialize` cover:
///
/// - the names of the members;
/// - for each role, its number of instances, with the shards of an entity type as one role; or its nodes, with
///   [`Balance::Rendezvous`](crate::role::Balance::Rendezvous), since only then are they the same in each run;
/// - the rows of the application's replicated tables, and the states of saved entities.
///
/// Text needs tables that are [readable](crate::Table::readable) on some node. For any other table with rows, `Display`
/// says so and shows bytes, `==` compares them, and `Serialize` fails. [`rows`](Self::rows) works without that.
#[derive(Clone)]
pub struct ConvergedState {
    members: Vec<String>,
    hosts: BTreeMap<String, Vec<String>>,
    is_placed_by_hash: bool,
    counts_shards: bool,
    tables: BTreeMap<String, TableState>,
}

/// The parts that are compared and printed.
#[derive(PartialEq, Serialize)]
#[serde(rename = "ConvergedState")]
struct Summary<'a> {
    members: &'a [String],
    roles: BTreeMap<&'a str, Placement<'a>>,
    tables: BTreeMap<&'a String, &'a TableState>,
}

#[derive(PartialEq, Serialize)]
#[serde(untagged)]
enum Placement<'a> {
    Count(usize),
    Nodes(&'a [String]),
}

impl ConvergedState {
    /// The nodes agree, and there is at least one.
    pub(super) fn capture(nodes: &[NodeSnapshot], is_placed_by_hash: bool) -> Self {
        let mut hosts = BTreeMap::new();
        for role in &nodes[0].status.roles {
            hosts.insert(role.spec.name.clone(), role.running().map(|host| host.node.to_string()).collect());
        }
        let members = nodes[0].view().into_iter().map(str::to_owned).collect();
        Self { members, hosts, is_placed_by_hash, counts_shards: false, tables: capture_tables(nodes) }
    }

    /// The short form: `==`, `Display` and `Serialize` have only the number of shards of each entity type and queue,
    /// even with [`Balance::Rendezvous`](crate::role::Balance::Rendezvous). Other roles keep their nodes.
    #[must_use]
    pub fn collapse_shards(mut self) -> Self {
        self.counts_shards = true;
        self
    }

    /// The names of the members, in order.
    pub fn members(&self) -> &[String] {
        &self.members
    }

    /// The nodes on which a role runs, in order. `None` if the cluster has no such role.
    pub fn hosts(&self, role: &str) -> Option<&[String]> {
        self.hosts.get(role).map(Vec::as_slice)
    }

    /// The number of instances of each role. The shards of the entity type `NAME` count as `entity:NAME`.
    pub fn instances(&self) -> BTreeMap<&str, usize> {
        let mut instances = BTreeMap::new();
        for (role, hosts) in &self.hosts {
            *instances.entry(ShardName::parse(role).map_or(&**role, |shard| shard.kind)).or_default() += hosts.len();
        }
        instances
    }

    /// The number of instances on each of the [`members`](Self::members), of all roles together.
    pub fn instances_by_member(&self) -> Vec<usize> {
        let count_on = |member| self.hosts.values().filter(|hosts| hosts.contains(member)).count();
        self.members.iter().map(count_on).collect()
    }

    /// The rows of a table, with the types of [`Cluster::table`](crate::Cluster::table).
    ///
    /// # Errors
    ///
    /// [`StateError::Table`] if a row has other types, or if the table has no rows and no node has it open.
    pub fn rows<K: DeserializeOwned + Ord, T: TableValue>(
        &self,
        table: &str,
    ) -> Result<BTreeMap<K, T::Value>, StateError> {
        self.read(table, TableState::decode::<K, T>)
    }

    /// The rows of a table as `key = value` in JSON, ordered by key. The states of saved entities are `entity:NAME`.
    ///
    /// # Errors
    ///
    /// As [`rows`](Self::rows), and if the table is not [readable](crate::Table::readable).
    pub fn rows_as_text(&self, table: &str) -> Result<Vec<String>, StateError> {
        self.read(table, |rows| Ok(rows.json.as_ref()?.iter().map(|(key, value)| format!("{key} = {value}")).collect()))
    }

    fn read<R>(&self, table: &str, read: impl FnOnce(&TableState) -> Result<R, String>) -> Result<R, StateError> {
        let unknown = || match closest_name(table, self.tables.keys().map(String::as_str)) {
            Some(meant) => format!("there is none; did you mean {meant:?}?"),
            None => "no replicated table of the application with that name has rows or is open".to_owned(),
        };
        let rows = self.tables.get(table).ok_or_else(unknown).and_then(read);
        rows.map_err(|why| StateError::Table { table: table.to_owned(), why })
    }

    fn summary(&self) -> Summary<'_> {
        let instances = self.instances();
        let mut roles = BTreeMap::new();
        for (role, nodes) in &self.hosts {
            let shard_kind = ShardName::parse(role).map(|shard| shard.kind);
            if self.is_placed_by_hash && !(self.counts_shards && shard_kind.is_some()) {
                roles.insert(role.as_str(), Placement::Nodes(nodes));
            } else {
                let name = shard_kind.unwrap_or(role);
                roles.insert(name, Placement::Count(instances[name]));
            }
        }
        let tables = self.tables.iter().filter(|(_, table)| !table.is_empty()).collect();
        Summary { members: &self.members, roles, tables }
    }
}

impl PartialEq for ConvergedState {
    fn eq(&self, other: &Self) -> bool {
        self.summary() == other.summary()
    }
}

impl Serialize for ConvergedState {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.summary().serialize(serializer)
    }
}

impl fmt::Display for ConvergedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { members, roles, tables } = self.summary();
        write!(f, "members: {}", Escaped(members.join(", ")))?;
        for (role, placement) in roles {
            match placement {
                Placement::Count(count) => write!(f, "\nrole {}: {count}", Escaped(role))?,
                Placement::Nodes([]) => write!(f, "\nrole {}: nowhere", Escaped(role))?,
                Placement::Nodes(nodes) => write!(f, "\nrole {}: {}", Escaped(role), Escaped(nodes.join(", ")))?,
            }
        }
        for (table, rows) in tables {
            write!(f, "\ntable {}:", Escaped(table))?;
            let encoded = |error: StateError| [vec![error.to_string()], rows.encoded_rows_as_text()].concat();
            for line in self.rows_as_text(table).unwrap_or_else(encoded) {
                write!(f, "\n  {}", Escaped(line))?;
            }
        }
        Ok(())
    }
}

/// As `Display`, so that a failed `assert_eq!` is readable.
impl fmt::Debug for ConvergedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{self}")
    }
}
