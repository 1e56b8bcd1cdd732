//! The configuration of a table.

use std::fmt;
use std::time::Duration;

use crate::store::TableName;

/// Whether a table is replicated to all nodes or local to one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Scope {
    /// Every node of the cluster holds a full copy of the table.
    #[default]
    Replicated,
    /// Only this node holds the table. Its rows are never sent to other nodes and, unless the table is durable, are
    /// lost when the node stops. The table accepts writes before the node has joined a cluster.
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

/// The name and settings of a table, to pass to [`Cluster::table`](crate::Cluster::table).
///
/// To use the default settings, pass only the name: `cluster.table::<String, Lww<u32>>("cars")`.
///
/// The first call that opens a table on a node determines its settings. Later calls can pass only the name. A call with
/// different settings fails with [`TableError::Differs`](super::TableError::Differs).
///
/// A table is *unused* while it has no rows, handles, watches or indexes. These rules apply to an unused table:
///
/// - It does not count towards the limit of 1,024 tables. The node closes unused tables while opening others, at the
///   latest when it reaches the limit.
/// - Opening it with different settings or types succeeds, and replaces the settings. A type with [another
///   shape](crate::versions) is refused while another member has the table open.
/// - Opening it by name alone restores its settings: the node remembers them for the last 1,024 closed tables that had
///   custom settings. Older tables get the defaults. If your program uses more than 1,024 tables with custom settings,
///   pass the settings in every call, or keep a handle.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use std::time::Duration;
/// use unisono::{Lww, Table, TableConfig, table::Scope};
///
/// let config = TableConfig::new("sessions").ttl(Duration::from_secs(1_800)).quota(64 << 20);
/// let sessions: Table<u64, Lww<String>> = cluster.table(config)?;
/// sessions.insert(&1, &"harry".into())?;
/// assert!(sessions.expires_at(&1).is_some());
///
/// let scratch: Table<u64, Lww<String>> = cluster.table(TableConfig::new("scratch").local())?;
/// assert_eq!(scratch.scope(), Scope::Local);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a configuration has no effect until it is used"]
pub struct TableConfig {
    pub(crate) name: String,
    pub(crate) scope: Option<Scope>,
    pub(crate) quota: Option<u64>,
    pub(crate) ttl: Option<Duration>,
    pub(crate) has_no_ttl: bool,
    pub(crate) schema: Option<String>,
    pub(crate) is_durable: bool,
    pub(crate) accepted_types: Vec<String>,
}

impl TableConfig {
    /// The maximum length of a table name, in bytes. It leaves room for an internal suffix of up to 8 bytes.
    pub const MAX_NAME: usize = TableName::MAX_BYTES - 8;

    /// The maximum length of an encoded key in an [`Lww`](crate::Lww) table, in bytes.
    pub const MAX_KEY: usize = crate::store::MAX_KEY;

    /// The maximum length of an encoded key in tables other than `Lww` tables, in bytes. In a [`Set`](crate::Set), the
    /// limit applies to the key and one element together.
    pub const MAX_SHARED_KEY: usize = crate::values::MAX_REPLICA_SHARE_KEY_BYTES;

    /// The maximum length of an encoded value, in bytes.
    pub const MAX_VALUE: usize = crate::store::MAX_VALUE;

    /// Creates the configuration of a replicated table with no quota and no TTL.
    ///
    /// The name must be 1 to [`MAX_NAME`](Self::MAX_NAME) bytes long, must not start with `_` or `@`, and must not
    /// contain `|`. It is validated when the table is opened.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            scope: None,
            quota: None,
            ttl: None,
            has_no_ttl: false,
            schema: None,
            is_durable: false,
            accepted_types: Vec::new(),
        }
    }

    /// Returns the name of the table.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets whether the table is replicated to all nodes or local to this node. Default: [`Scope::Replicated`].
    pub fn scope(mut self, scope: Scope) -> Self {
        self.scope = Some(scope);
        self
    }

    /// Makes the table local to this node, so that it is not replicated. Shorthand for `scope(Scope::Local)`.
    pub fn local(self) -> Self {
        self.scope(Scope::Local)
    }

    /// Stores the table on the disk of each node that has a [data directory](crate::Builder::data_dir), so that it
    /// survives a full-cluster restart; see [`storage`](crate::storage).
    ///
    /// Opening the table with this setting on any one node permanently makes it durable on all nodes, including its
    /// existing rows. A [local](Self::local) table becomes durable on this node only.
    ///
    /// Writes fail with [`WriteError::NoDisk`](crate::error::WriteError::NoDisk) on a ready node that has never known a
    /// member with a data directory, except in a `TestCluster`.
    #[doc(alias("persistent", "disc_copies"))]
    pub fn durable(mut self) -> Self {
        self.is_durable = true;
        self
    }

    /// Sets the maximum size of the table, in bytes of encoded keys and values. Default: no limit.
    ///
    /// The quota limits only this node's writes: a write that would exceed it fails with
    /// [`StoreWriteError::Quota`](crate::error::StoreWriteError::Quota). Rows from other nodes are always accepted. So
    /// if several nodes write concurrently, the table can exceed the quota by the writes that are in flight.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::error::{StoreWriteError, WriteError};
    /// use unisono::{Lww, TableConfig};
    ///
    /// let notes = cluster.table::<u32, Lww<String>>(TableConfig::new("notes").quota(100))?;
    /// let result = notes.insert(&1, &"x".repeat(200));
    /// assert!(matches!(result, Err(WriteError::Store(StoreWriteError::Quota { .. }))));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn quota(mut self, bytes: u64) -> Self {
        self.quota = Some(bytes);
        self
    }

    /// Sets the default time to live (TTL): a row expires this long after its last write, unless that write specifies
    /// its own TTL. Default: rows do not expire.
    ///
    /// Only [`Lww`](crate::Lww) tables support this setting. Opening any other table with a TTL fails.
    ///
    /// Each node sets it for its own writes. While a live member has set a TTL, a node that has set neither `ttl` nor
    /// [`no_ttl`](Self::no_ttl) cannot write a row that never expires.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self.has_no_ttl = false;
        self
    }

    /// Declares that the rows which this node writes do not expire, even if other members have set a
    /// [TTL](Self::ttl).
    ///
    /// To add a TTL to a running cluster, first deploy `no_ttl`. To remove one, replace `ttl` with `no_ttl`.
    pub fn no_ttl(mut self) -> Self {
        self.ttl = None;
        self.has_no_ttl = true;
        self
    }

    /// Sets the schema identifier, which nodes compare to detect that they use different types for this table. Default:
    /// the Rust names of the key and value types.
    ///
    /// Change the identifier when the meaning of the encoded bytes changes. Set it if two programs use different names
    /// for the same type. A data directory stores the identifier, and [reports a change](crate::versions).
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.schema = Some(schema.into());
        self
    }

    /// Declares that the table's current types can read the rows that were written with the former types that `stored`
    /// names, for example after renaming a field. Rows are not converted, and nodes with the former types keep running.
    ///
    /// For a changed shape, `stored` is the text that [`TableError::TypesDiffer`](super::TableError::TypesDiffer)
    /// shows, such as `u32 -> Lww<Order>, shape 5c1e0f2a9b7d3e46`. It accepts only that shape, so the call can stay in
    /// the program. For a renamed type or a new [`schema`](Self::schema), which are only reported, `stored` is the text
    /// that [`Table::former_types`](crate::Table::former_types) returns, such as `u32 -> Lww<Order>, schema v1`.
    ///
    /// Call this method once for each such text, on the configuration with which the node first opens the table. See
    /// [changing types](crate::versions).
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
