//! The schemas that the application declares for its tables. The engine sends them to the other members.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::{Store, TableName, split_owner_key};
use crate::id::ReplicaId;
use crate::util::sync::IgnorePoison as _;

/// The owner table in which each member lists its open tables, with their schemas.
pub(crate) const SCHEMAS_TABLE: &str = "@tables";

/// The longest schema that is sent in full, in bytes. A longer one is truncated, and ends with a hash.
const MAX_SCHEMA_BYTES: usize = 256;

/// The declared schemas, and whether any of them is new to the engine.
#[derive(Debug, Default)]
pub(super) struct DeclaredSchemas(Mutex<(BTreeMap<String, String>, bool)>);

impl Store {
    /// Declares which schema the application uses for a table. A very long one is cut, and
    /// ends with a hash of the whole.
    #[doc(alias = "declare_schema")]
    pub fn declare(&self, table: &str, schema: &str) {
        let schema = match schema.char_indices().map(|(at, _)| at).take_while(|at| *at <= MAX_SCHEMA_BYTES - 20).last()
        {
            Some(cut) if schema.len() > MAX_SCHEMA_BYTES => {
                format!("{}... {:016x}", &schema[..cut], xxhash_rust::xxh3::xxh3_64(schema.as_bytes()))
            }
            _ => schema.to_owned(),
        };
        let mut schemas = self.schemas.0.lock().ignore_poison();
        schemas.0.insert(table.to_owned(), schema);
        schemas.1 = true;
    }

    /// The tables that each member has announced as open. This takes no lock that writers hold.
    pub(crate) fn declared_tables(&self) -> impl Iterator<Item = (ReplicaId, String)> + use<> {
        let rows = self.table(&TableName::system(SCHEMAS_TABLE)).snapshot().iter();
        let decoded = rows.filter_map(|(key, row)| {
            Some((split_owner_key(&key)?.0, postcard::from_bytes::<BTreeMap<String, String>>(&row).ok()?))
        });
        decoded.flat_map(|(member, tables)| tables.into_keys().map(move |table| (member, table)))
    }

    /// Whether a replica is in the roster, and not absent.
    pub(crate) fn is_present(&self, replica: ReplicaId) -> bool {
        self.lock().is_present(replica)
    }

    /// Removes the declaration of a table.
    pub(crate) fn remove_schema(&self, table: &str) {
        let mut schemas = self.schemas.0.lock().ignore_poison();
        schemas.1 |= schemas.0.remove(table).is_some();
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn declared_schemas(&self) -> BTreeMap<String, String> {
        self.schemas.0.lock().ignore_poison().0.clone()
    }

    /// All declarations, if any changed since the last call.
    #[doc(alias = "take_changed_schemas")]
    pub fn newly_declared(&self) -> Option<BTreeMap<String, String>> {
        let mut schemas = self.schemas.0.lock().ignore_poison();
        self.journaled_read(|| std::mem::take(&mut schemas.1).then(|| schemas.0.clone()))
    }

    /// Makes the next [`newly_declared`](Self::newly_declared) return all declarations again.
    pub fn declare_again(&self) {
        self.schemas.0.lock().ignore_poison().1 = true;
    }
}

#[cfg(test)]
mod tests {
    use crate::id::ReplicaId;
    use crate::store::{Store, StoreConfig};

    #[test]
    fn new_schemas_are_returned_once_and_long_ones_stay_distinct() {
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        assert_eq!(store.newly_declared(), None);
        let long = "é".repeat(300);
        for (table, schema) in [("a", "String -> Counter"), ("b", &long), ("c", &format!("{long}!"))] {
            store.declare(table, schema);
        }
        let declared = store.newly_declared().unwrap();
        assert_eq!(declared["a"], "String -> Counter");
        assert!(declared["b"].len() <= super::MAX_SCHEMA_BYTES && declared["b"] != declared["c"]);
        assert_eq!(store.newly_declared(), None);
        store.declare_again();
        assert_eq!(store.newly_declared().map(|all| all.len()), Some(3));
    }
}
