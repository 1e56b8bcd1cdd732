//! Reports nodes of other clusters, which this node ignores. Each
//! cluster is reported once in a while, however often its nodes send.

use std::net::SocketAddr;
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::transport::Transport;
use crate::wire;

/// Minimum time before the event is repeated.
pub(in crate::engine) const FOREIGN_CLUSTER_EVENT_INTERVAL: Duration = Duration::from_secs(3_600);

/// Maximum length of a cluster's name in bytes. A longer name is not reported.
const MAX_CLUSTER_NAME_BYTES: usize = 64;

impl Transport {
    /// Reports a node of another cluster, of whose name only the hash is known.
    pub(in crate::engine) fn on_foreign_cluster(&mut self, cx: &mut Context, address: SocketAddr, cluster: u64) {
        if cluster != cx.cluster_hash {
            self.emit_foreign_cluster_event(cx, address, cluster, None);
        }
    }

    /// Reports a node of another cluster that gave the name of its cluster on a stream.
    pub(in crate::engine) fn on_named_foreign_cluster(&mut self, cx: &mut Context, address: SocketAddr, name: &str) {
        let told = (name.len() <= MAX_CLUSTER_NAME_BYTES).then(|| name.to_owned());
        self.emit_foreign_cluster_event(cx, address, wire::cluster_name_hash(name), told);
    }

    fn emit_foreign_cluster_event(
        &mut self,
        cx: &mut Context,
        address: SocketAddr,
        cluster: u64,
        name: Option<String>,
    ) {
        if self.foreign_clusters.try_report(cx.now.instant, cluster, FOREIGN_CLUSTER_EVENT_INTERVAL) {
            cx.emit_event(Event::OtherCluster { address, name });
        }
    }
}
