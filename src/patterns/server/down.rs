//! [`DownServers`]: the servers of a node that have failed, and do not run again yet. Roles report their own failures.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::cluster::node::{Extension, Node};
use crate::engine::Event;
use crate::util::sync::IgnorePoison as _;

/// The last failure of each, by the number of the server.
#[derive(Default)]
pub(crate) struct DownServers(Mutex<BTreeMap<u64, DownServer>>);

#[derive(Clone)]
pub(crate) struct DownServer {
    pub(crate) table: String,
    why: String,
    /// Otherwise it has given up.
    pub(crate) restarts: bool,
}

impl Extension for DownServers {}

impl DownServer {
    pub(crate) fn event(&self) -> Event {
        let Self { table, why, restarts } = self.clone();
        Event::ServerDown { table, why, restarts }
    }
}

impl DownServers {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    pub(crate) fn all(&self) -> Vec<DownServer> {
        self.0.lock().ignore_poison().values().cloned().collect()
    }

    pub(super) fn report(node: &Node, number: u64, table: &str, why: &str, restarts: bool) {
        let server = DownServer { table: table.to_owned(), why: why.to_owned(), restarts };
        let event = server.event();
        Self::of(node).0.lock().ignore_poison().insert(number, server);
        node.emit_event(event);
    }

    /// The server runs again, or was stopped.
    pub(super) fn remove(&self, number: u64) {
        self.0.lock().ignore_poison().remove(&number);
    }

    /// A new server takes the place of those with its table that have given up.
    pub(super) fn remove_given_up(&self, table: &str) {
        self.0.lock().ignore_poison().retain(|_, server| server.restarts || server.table != table);
    }
}
