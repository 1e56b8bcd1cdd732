//! [`DeclaredTtls`]: which other members have opened a table with a TTL.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use xxhash_rust::xxh3::xxh3_64;

use crate::id::ReplicaId;
use crate::store::{SCHEMAS_TABLE, Store, StoredTable, TableName, thread_holds_store_lock};
use crate::util::sync::IgnorePoison as _;

/// No table's name begins so. It sorts behind the usual names, which therefore stay if the declarations are cut.
const TTL_PREFIX: char = '|';

/// A TTL is declared as a table of this name. It is short, since all must fit into a row.
pub(super) fn ttl_declaration(table: &str) -> String {
    format!("{TTL_PREFIX}{:010x}", xxh3_64(table.as_bytes()) >> 24)
}

/// All tables of a node share it, so that each change of the declarations is decoded once.
pub(super) struct DeclaredTtls {
    declarations: Arc<StoredTable>,
    /// With the digest of `declarations`.
    members_by_table: Mutex<(u64, BTreeMap<String, Vec<ReplicaId>>)>,
}

/// For a table whose own configuration says nothing about a TTL.
pub(super) struct TtlCheck {
    all: Arc<DeclaredTtls>,
    /// The digest at which no member declared one.
    undeclared_at: AtomicU64,
}

impl DeclaredTtls {
    pub(super) fn new(store: &Store) -> Arc<Self> {
        let declarations = store.table(&TableName::system(SCHEMAS_TABLE));
        Arc::new(Self { declarations, members_by_table: Mutex::default() })
    }

    pub(super) fn new_check(self: &Arc<Self>) -> TtlCheck {
        TtlCheck { all: Arc::clone(self), undeclared_at: AtomicU64::new(0) }
    }

    fn members_with_ttl(&self, store: &Store, table: &str, digest: u64) -> Vec<ReplicaId> {
        let (decoded_at, members) = &mut *self.members_by_table.lock().ignore_poison();
        if std::mem::replace(decoded_at, digest) != digest {
            members.clear();
            for (member, declared) in store.declared_tables().filter(|(member, _)| *member != store.replica()) {
                if declared.starts_with(TTL_PREFIX) {
                    members.entry(declared).or_default().push(member);
                }
            }
        }
        members.get(&ttl_declaration(table)).cloned().unwrap_or_default()
    }
}

impl TtlCheck {
    /// Whether a live member has the table open with a TTL.
    #[inline]
    pub(super) fn is_declared(&self, store: &Store, table: &str) -> bool {
        let digest = self.all.declarations.digest();
        digest != self.undeclared_at.load(Ordering::Relaxed) && self.look_up(store, table, digest)
    }

    #[cold]
    fn look_up(&self, store: &Store, table: &str, digest: u64) -> bool {
        let members = self.all.members_with_ttl(store, table, digest);
        if members.is_empty() {
            self.undeclared_at.store(digest, Ordering::Relaxed);
        }
        // A nested write fails anyway.
        !thread_holds_store_lock() && members.into_iter().any(|member| store.is_present(member))
    }
}
