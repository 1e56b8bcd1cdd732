//! [`DistrServer`]: the trait that an application implements.

use std::error::Error;
use std::future::{Future, ready};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ServerConfig, ServerContext};
use crate::cluster::{Change, Lagged};
use crate::engine::CastDropReason;
use crate::values::TableValue;

/// The error type of a server's methods. Any error or string converts to it with `?` or `.into()`.
pub type ServerError = Box<dyn Error + Send + Sync>;

/// The result type of a server's methods. An error restarts the server.
///
/// If the error is, or has as a source, a [`WriteError`](crate::error::WriteError) about a size limit or the quota, it
/// fails only the current message. The server is then rebuilt at once, keeps its mailbox, and counts no failure.
///
/// For an error that concerns only the caller, return a [`Refusal`](super::Refusal), or make [`DistrServer::Reply`] a
/// `Result`.
pub type ServerResult<T = ()> = Result<T, ServerError>;

#[doc = include_str!("tutorial.md")]
#[doc(alias("GenServer", "actor"))]
pub trait DistrServer: Sized + Send + 'static {
    /// The request type. Use an enum for several kinds of calls.
    type Call: Send + 'static;
    /// The reply to a call.
    type Reply: Send + 'static;
    /// The type of casts (fire-and-forget messages). Use [`Infallible`](std::convert::Infallible) for a server that
    /// accepts no casts, so that none can be sent.
    type Cast: Send + 'static;
    /// The key type of the server's table.
    type Key: Serialize + DeserializeOwned + Send + 'static;
    /// The value type of the server's table, such as [`Lww<u32>`](crate::Lww).
    type Value: TableValue<Value: Send>;

    /// Whether messages carry names, so that their types can change in a rolling upgrade. See
    /// [`RoleProtocol::NAMED`](crate::role::RoleProtocol::NAMED).
    const NAMED: bool = true;

    /// Returns the server's configuration: its table, mailbox and restart policy.
    ///
    /// Called before any other method: once per server, or once per start of a role.
    fn config(&self) -> ServerConfig;

    /// Writes the initial rows of a new table.
    ///
    /// This method runs on the node that creates the table, and not at all if the cluster already has the table; see
    /// [When the table is new](#when-the-table-is-new) for the guarantees.
    ///
    /// If the node crashes, or hangs for [`stall_timeout`](crate::Config::stall_timeout), another server takes over.
    /// Rows that were already written remain.
    ///
    /// The cluster records that a table was created. Only this record matters, not whether the table has rows:
    ///
    /// - An in-memory table loses its record in a full-cluster shutdown, so this method runs again.
    /// - A [durable](ServerConfig::durable) table is stored with its record, so nodes may restart in any order. But a
    ///   node that lacks the record on its disk runs this method if it bootstraps a cluster alone. Set
    ///   `founding.join_only` on such a node.
    /// - A [local](crate::table::Scope::Local) table is created once per process, or once per data directory if it is
    ///   durable. The node need not be ready for that.
    ///
    /// For a replicated table, this method starts after [`Cluster::wait_tables`](crate::Cluster::wait_tables) returns.
    /// If that wait times out, the method starts anyway, and it is unlikely but possible that another server runs it
    /// too.
    ///
    /// When an isolated node joins, its duplicate initial rows are dropped only if `created` inserted them through
    /// `context.table()`. If `created` ran twice, a run that has replicated to several members counts as the first, and
    /// an isolated node's run as the second. If both runs of `created` were isolated, or both replicated, wall-clock
    /// time orders them; a host with an unset clock comes second. An isolated node's initial `Lww` rows never overwrite
    /// updates. But an isolated node's run of `created` can resurrect removed rows and replace unmodified initial rows.
    /// This happens if that run is concurrent with the cluster's run or precedes it, or if clock skew reverses the two
    /// runs' timestamps.
    ///
    /// # Errors
    ///
    /// An error or a panic restarts the server. The table then does not count as created, and this server or another
    /// one tries again.
    #[doc(alias = "on_table_created")]
    fn created(&mut self, context: &ServerContext<Self>) -> impl Future<Output = ServerResult> + Send {
        let _ = context;
        ready(Ok(()))
    }

    /// Initializes the server's in-memory state. Runs at every start and restart, before the first message.
    ///
    /// # Errors
    ///
    /// An error or a panic restarts the server.
    fn init(&mut self, context: &ServerContext<Self>) -> impl Future<Output = ServerResult> + Send {
        let _ = context;
        ready(Ok(()))
    }

    /// Handles a call and returns the reply.
    ///
    /// # Errors
    ///
    /// If this method returns an error or panics, the caller gets [`CallError::Failed`](super::CallError), and the
    /// server restarts. A [`Refusal`](super::Refusal) fails only this call.
    fn handle_call(
        &mut self,
        call: Self::Call,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult<Self::Reply>> + Send;

    /// Handles a cast (a fire-and-forget message). The default implementation drops the cast and counts it as dropped.
    ///
    /// # Errors
    ///
    /// An error or a panic restarts the server.
    fn handle_cast(
        &mut self,
        cast: Self::Cast,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult> + Send {
        drop(cast);
        context.cluster.node.router.count_dropped_casts(context.shared.name(), CastDropReason::NotUnderstood, 1);
        ready(Ok(()))
    }

    /// Handles a change to the server's table, made by any node. Called only if [`ServerConfig::changes`] is set.
    ///
    /// If the server falls more than 16,384 changes behind, it receives [`Lagged`] with the number of dropped changes,
    /// and should call [`load_rows`](ServerContext::load_rows). No older change follows.
    ///
    /// # Errors
    ///
    /// An error or a panic restarts the server.
    fn handle_change(
        &mut self,
        change: Result<Change<Self::Key, <Self::Value as TableValue>::Value>, Lagged>,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult> + Send {
        let _ = (change, context);
        ready(Ok(()))
    }

    /// Cleans up before the server stops. This method can still write to the table.
    ///
    /// It runs if `init` has finished and the server is asked to stop: by
    /// [`LocalServer::stop`](super::LocalServer::stop), by [`Cluster::leave`](crate::Cluster::leave), or because its
    /// role moves. It does not run after an error or a panic, or when the node crashes. Nor does it run before a
    /// server is rebuilt, or for a singleton's duplicate that has had no message. Its writes fail if another instance
    /// has replaced this one.
    fn terminate(self, context: &ServerContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = context;
        ready(())
    }
}
