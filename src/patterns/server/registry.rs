//! The servers of a node: those that are roles, by role; the others, by number.

use std::any::Any;
use std::sync::Arc;

use super::endpoint::SharedDistrServerState;
use super::node_servers::DistrServerRegistry;
use super::{DistrServer, ServerConfig, ServerLookupError, ServerState};
use crate::cluster::Table;
use crate::cluster::node::Node;
use crate::driver::WatchReceiver;
use crate::util::sync::IgnorePoison as _;

impl DistrServerRegistry {
    /// The state that a start of a role shares with its handles. It is the state of the last start, if a handle to that
    /// is still held and the configuration is the same.
    pub(super) fn register_role_server<S: DistrServer>(
        &self,
        role: &str,
        config: ServerConfig,
        table: Table<S::Key, S::Value>,
        gone: WatchReceiver<bool>,
    ) -> Arc<SharedDistrServerState<S>> {
        let mut roles = self.roles.lock().ignore_poison();
        let last = roles.get(role).and_then(|server| server.downcast::<SharedDistrServerState<S>>().ok());
        if let Some(shared) = last.filter(|shared| *shared.config() == config) {
            return shared;
        }
        let shared = SharedDistrServerState::new(config, table, Some(role.to_owned()), gone);
        let server: Arc<dyn Any + Send + Sync> = shared.clone();
        roles.insert(role, &server);
        shared
    }

    /// The server of a role that runs on this node.
    pub(super) fn find_role_server<S: DistrServer>(
        &self,
        role: &str,
    ) -> Result<Arc<SharedDistrServerState<S>>, ServerLookupError> {
        let not_here = || ServerLookupError::NotHere { role: role.to_owned() };
        let server = self.roles.lock().ignore_poison().get(role).ok_or_else(not_here)?;
        let other = |_| ServerLookupError::OtherServer { role: role.to_owned(), asked: std::any::type_name::<S>() };
        let shared = server.downcast::<SharedDistrServerState<S>>().map_err(other)?;
        match shared.lifecycle_state() {
            ServerState::Starting | ServerState::Running => Ok(shared),
            _ => Err(not_here()),
        }
    }
}

/// Counts a server that is not a role, until this is dropped.
pub(super) struct RunningDistrServerGuard(Arc<DistrServerRegistry>, u64);

impl RunningDistrServerGuard {
    pub(super) fn new(node: &Node, number: u64, table: &str) -> Self {
        let servers = DistrServerRegistry::of(node);
        servers.update_running_servers(|tables| drop(tables.insert(number, table.to_owned())));
        Self(servers, number)
    }
}

impl Drop for RunningDistrServerGuard {
    fn drop(&mut self) {
        self.0.update_running_servers(|tables| drop(tables.remove(&self.1)));
    }
}
