//! The configuration of a table.

use std::fmt;
use std::time::Duration;

use crate::store::TableName;

/// Which nodes hold a copy of a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Scope {
    /// Every node of the cluster.
    #[default]
    Replicated,
    /// Only this node. The table is never sent to other nodes and, unless it is durable, ends with this node. It can be
    /// written before the node has joined.
    Local,
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Replicated => "replicated",
            Self::Local => "local",
        })
    }
}

/// The name and the settings of a table.
///
/// If you need only the defaults, pass the name alone: `cluster.table::<String, Lww<u32>>("cars")`.
///
/// The first call that opens a table on a node decides its settings. Later calls can omit them and pass only the name.
/// A call with different settings fails with [`TableError::Differs`](super::TableError::Differs).
///
/// A table is *unused* while it has no rows, no handle, no watch and no index. For an unused table these rules hold:
///
/// - It does not count towards the limit of 1,024 tables. The node closes it when it opens other tables, at the latest
///   when it needs the room.
/// - A call with different settings or types succeeds, and decides the settings anew.
/// - A call that omits the settings still gets them: the node remembers the settings of the last 1,024 closed tables
///   that had any. Older ones are forgotten, and such a call gets the defaults. So if your program uses more than 1,024
///   names with settings, pass the settings in every call, or keep a handle.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = unisono::Cluster::builder().name("doc-table-config").port(0).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// use std::time::Duration;
/// use unisono::{Lww, Table, TableConfig};
///
/// let config = TableConfig::new("sessions").ttl(Duration::from_secs(1_800)).quota(64 << 20);
/// let sessions: Table<u64, Lww<String>> = cluster.table(config)?;
/// let scratch: Table<u64, Lww<String>> = cluster.table(TableConfig::new("scratch").local())?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a configuration has no effect until it is used"]
pub struct TableConfig {
    pub(crate) name: String,
    pub(crate) scope: Option<Scope>,
    pub(crate) quota: Option<u64>,
    pub(crate) ttl: Option<Duration>,
    pub(crate) schema: Option<String>,
    pub(crate) is_durable: bool,
    pub(crate) accepted_types: Vec<String>,
}

impl TableConfig {
    /// Maximum length of a name in bytes. The cluster appends up to 8 bytes to it.
    pub const MAX_NAME: usize = TableName::MAX_BYTES - 8;

    /// Maximum length of an encoded key of an [`Lww`](crate::Lww) table, in bytes.
    pub const MAX_KEY: usize = crate::store::MAX_KEY;

    /// The same for all other tables. In a [`Set`](crate::Set), the key and one element count together.
    pub const MAX_SHARED_KEY: usize = crate::values::MAX_REPLICA_SHARE_KEY_BYTES;

    /// Maximum length of an encoded value, in bytes.
    pub const MAX_VALUE: usize = crate::store::MAX_VALUE;

    /// A replicated table without a quota, whose rows stay until they are removed.
    ///
    /// The name has 1 to [`MAX_NAME`](Self::MAX_NAME) bytes, does not begin with `_` or `@`, and does not contain `|`.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            scope: None,
            quota: None,
            ttl: None,
            schema: None,
            is_durable: false,
            accepted_types: Vec::new(),
        }
    }

    /// The name of the table.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets which nodes hold a copy. Default: [`Scope::Replicated`].
    pub fn scope(mut self, scope: Scope) -> Self {
        self.scope = Some(scope);
        self
    }

    /// Keeps the table on this node only; the same as `scope(Scope::Local)`.
    pub fn local(self) -> Self {
        self.scope(Scope::Local)
    }

    /// Keeps the table on the disk of each node that has a [data directory](crate::Builder::data_dir), so that it
    /// outlasts a stop of all nodes; see [`storage`](crate::storage).
    ///
    /// One such call on any node makes the table durable on all nodes, with the rows that it has, and permanently.
    /// A [local](Self::local) table becomes durable on this node only.
    #[doc(alias("persistent", "disc_copies"))]
    pub fn durable(mut self) -> Self {
        self.is_durable = true;
        self
    }

    /// Sets the maximum size of the table, in bytes of encoded keys and values. Default: no limit.
    ///
    /// The quota limits only the writes of this node: a write beyond it fails with
    /// [`StoreWriteError::Quota`](crate::error::StoreWriteError::Quota). Rows from other nodes are always accepted. So
    /// if several nodes write at the same time, the table can exceed the quota by the writes that are in flight.
    pub fn quota(mut self, bytes: u64) -> Self {
        self.quota = Some(bytes);
        self
    }

    /// Sets how long a row stays after it was last put, unless the put has its own ttl. Default: until it is removed.
    ///
    /// Only tables of [`Lww`](crate::Lww) rows can have a ttl; other tables refuse it.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Sets the text by which nodes compare the types of this table. Default: the names of the types in this program.
    ///
    /// Change it when the meaning of the bytes changes. Set it if two programs use different names for the same type.
    /// A data directory stores it, and [reports a change](crate::storage#changing-types).
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.schema = Some(schema.into());
        self
    }

    /// Declares that the present types read the durable rows that were stored with these types, as after a type was
    /// renamed. The disk then stores the present types, and no change is reported. No row is converted.
    ///
    /// `stored` is the text of [`Table::former_types`](crate::Table::former_types), such as `u32 -> Lww<Order>` or
    /// `u32 -> Lww<Order>, schema v1`. Call this once for each former text, where the node first opens the table. See
    /// [changing types](crate::storage#changing-types).
    pub fn accept_stored_types(mut self, stored: impl Into<String>) -> Self {
        self.accepted_types.push(stored.into());
        self
    }
}

impl<S: Into<String>> From<S> for TableConfig {
    fn from(name: S) -> Self {
        Self::new(name)
    }
}
