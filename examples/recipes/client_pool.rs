use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;

use futures_util::{Stream, StreamExt, stream};
use tower::discover::Change;
use unisono::presence::Presence;
use unisono::{Cluster, NodeId};

/// By service name: a server's address, and whether it is ready. A server keeps the guard of `track`, and updates it.
pub type Endpoints = Presence<String, (SocketAddr, bool)>;

/// The servers that should get requests, by node.
pub fn usable(cluster: &Cluster, endpoints: &Endpoints) -> BTreeMap<NodeId, SocketAddr> {
    let status = cluster.status();
    let ready = endpoints.list("api").into_iter().filter(|(_, (_, is_ready))| *is_ready);
    let with_node = ready.filter_map(|(entry, (address, _))| {
        let member = status.members.iter().find(|member| member.replica == entry.replica)?; // it may have left
        (!member.stalled && !member.leaving).then(|| (member.node.clone(), address))
    });
    with_node.collect()
}

/// Follows the usable servers, for `tower::balance::p2c::Balance`.
pub fn discover<S>(
    cluster: Cluster,
    endpoints: Endpoints,
    connect: impl Fn(SocketAddr) -> S,
) -> impl Stream<Item = Result<Change<SocketAddr, S>, Infallible>> {
    // Each item, even a lag, only says that it is time to read the list again.
    let hints = stream::select(endpoints.watch("api").1.map(drop), cluster.watch_status().map(drop));
    let mut known = Vec::new();
    hints.flat_map(move |()| {
        let current: Vec<_> = usable(&cluster, &endpoints).into_values().collect();
        let removed = known.iter().filter(|it| !current.contains(it)).map(|it| Change::Remove(*it));
        let added = current.iter().filter(|it| !known.contains(*it)).map(|it| Change::Insert(*it, connect(*it)));
        let changes: Vec<_> = removed.chain(added).map(Ok).collect();
        known = current;
        stream::iter(changes)
    })
}
