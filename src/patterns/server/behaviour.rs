//! [`DistrServer`]: the trait that an application implements.

use std::error::Error;
use std::future::{Future, ready};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{ServerConfig, ServerContext};
use crate::cluster::{Change, Lagged};
use crate::engine::CastDropReason;
use crate::values::TableValue;

/// Why a server cannot continue. Any error and any text converts to it with `?` or `.into()`.
pub type ServerError = Box<dyn Error + Send + Sync>;

/// The result of the methods of a server. An error ends this start of the server, and the server is started again. For
/// errors that only concern the caller, return a [`Refusal`](super::Refusal), or let [`DistrServer::Reply`] be a
/// `Result`.
pub type ServerResult<T = ()> = Result<T, ServerError>;

#[doc = include_str!("tutorial.md")]
#[doc(alias("GenServer", "actor"))]
pub trait DistrServer: Sized + Send + 'static {
    /// A call; an enum, if there are several kinds of calls.
    type Call: Send + 'static;
    /// The answer to a call.
    type Reply: Send + 'static;
    /// A cast: a message without an answer. With [`Infallible`](std::convert::Infallible), the server takes no casts,
    /// and none can be sent.
    type Cast: Send + 'static;
    /// The keys of the table.
    type Key: Serialize + DeserializeOwned + Send + 'static;
    /// The value type of the table, such as [`Lww<u32>`](crate::Lww).
    type Value: TableValue<Value: Send>;

    /// Its [`RoleProtocol::NAMED`](crate::role::RoleProtocol::NAMED).
    const NAMED: bool = false;

    /// The table of this server, and how the server is run. Called once for each server, and for each start of a role,
    /// before anything else.
    fn config(&self) -> ServerConfig;

    /// Writes the first rows of a new table.
    ///
    /// It runs on the node that creates the table, and not at all if the cluster has the table already; see [When the
    /// table is new](#when-the-table-is-new) for what is promised. An error or a panic ends this start. The table is
    /// then not created, and this server or another one tries again.
    ///
    /// Another server also takes over if the node crashes, or hangs for the stall timeout. The rows that were already
    /// written stay.
    ///
    /// The cluster records that a table was created. Only this record counts, not whether the table has rows:
    ///
    /// - The record of a table in memory is gone when all nodes have stopped, so this method runs again.
    /// - A [durable](ServerConfig::durable) table is stored with its record, so nodes may restart in any order. But a
    ///   node without the record on its disk runs this method if it founds a cluster alone. Give such a node
    ///   `founding.join_only`.
    /// - A [local](crate::table::Scope::Local) table is created once in each process, or once for each data directory
    ///   if it is durable. The node need not be ready for that.
    ///
    /// For a replicated table, this method begins after [`Cluster::wait_tables`](crate::Cluster::wait_tables). If that
    /// times out, it begins all the same, and it is unlikely but possible that another server runs it too.
    #[doc(alias = "on_table_created")]
    fn created(&mut self, context: &ServerContext<Self>) -> impl Future<Output = ServerResult> + Send {
        let _ = context;
        ready(Ok(()))
    }

    /// Prepares the state that is not in the table. It runs at each start, before the first message.
    fn init(&mut self, context: &ServerContext<Self>) -> impl Future<Output = ServerResult> + Send {
        let _ = context;
        ready(Ok(()))
    }

    /// Answers a call. If this returns an error or panics, the caller gets [`CallError::Failed`](super::CallError),
    /// and the server is started again. A [`Refusal`](super::Refusal) fails only this call.
    fn handle_call(
        &mut self,
        call: Self::Call,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult<Self::Reply>> + Send;

    /// Processes a cast. By default, the cast is dropped and counted.
    fn handle_cast(
        &mut self,
        cast: Self::Cast,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult> + Send {
        drop(cast);
        context.cluster.node.router.count_dropped_casts(context.shared.name(), CastDropReason::NotUnderstood, 1);
        ready(Ok(()))
    }

    /// Processes a change of the table, made by any node. Called only if [`ServerConfig::changes`] is set. [`Lagged`]
    /// says how many changes were dropped, because this server was more than 16,384 behind: read the whole table again.
    fn handle_change(
        &mut self,
        change: Result<Change<Self::Key, <Self::Value as TableValue>::Value>, Lagged>,
        context: &ServerContext<Self>,
    ) -> impl Future<Output = ServerResult> + Send {
        let _ = (change, context);
        ready(Ok(()))
    }

    /// Cleans up. It can still write to the table.
    ///
    /// It runs when the server is asked to end and `init` has ended: by
    /// [`LocalServer::stop`](super::LocalServer::stop), by [`Cluster::leave`](crate::Cluster::leave), or because its
    /// role moves. It does not run after an error or a panic, nor when the node crashes.
    fn terminate(self, context: &ServerContext<Self>) -> impl Future<Output = ()> + Send {
        let _ = context;
        ready(())
    }
}
