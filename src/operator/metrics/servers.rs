//! The metrics of the servers that a node runs outside roles.

use super::data::Metrics;
use crate::cluster::node::Node;
use crate::patterns::server::DownServers;

impl Metrics {
    pub(super) fn add_server_metrics(&mut self, node: &Node) {
        let help = "Servers from `serve` that have failed, and do not run again yet.";
        self.add("unisono_servers_down", help, DownServers::of(node).all().len() as f64);
    }
}
