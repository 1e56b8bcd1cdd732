//! Snapshots of the nodes of a test cluster, and their comparison from outside.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::shared_simulation::TestClusterState;
use crate::cluster::Cluster;
use crate::engine::{Liveness, Phase, RoleStatus, Status};
use crate::roles::ClaimState;
use crate::store::{Digest, Store, TableName};
use crate::testkit::network::{NetworkPathState, TransportKind};

/// The snapshot of one node.
#[derive(Debug)]
pub(super) struct NodeSnapshot {
    pub(super) name: String,
    host: usize,
    cluster: String,
    pub(super) status: Arc<Status>,
    pub(super) digest: Digest,
    pub(super) store: Arc<Store>,
    pub(super) node: Cluster,
    busy_table: Option<String>,
}

impl NodeSnapshot {
    /// Of any node, also a real one. It has no place in the simulated network.
    pub(super) fn of(node: &Cluster) -> Self {
        let store = Arc::clone(&node.node.context.store);
        Self {
            name: node.node().to_string(),
            host: 0,
            cluster: String::new(),
            status: node.status(),
            digest: store.digest(),
            store,
            node: node.clone_non_owning(),
            busy_table: None,
        }
    }

    /// The names of the members in the node's view.
    pub(super) fn view(&self) -> BTreeSet<&str> {
        let members = self.status.members.iter().filter(|member| member.in_view);
        members.map(|member| member.node.as_str()).collect()
    }

    /// The digests of the application's tables. Beside a busy one also those of the system, since no digest matches.
    pub(super) fn table_digests(&self) -> Vec<(TableName, u64)> {
        let mut tables = self.store.table_digests();
        tables.retain(|(name, _)| match &self.busy_table {
            Some(busy) => name.as_str().split('|').next() != Some(busy),
            None => name.has_application_rows(),
        });
        tables.sort();
        tables
    }

    fn suspects(&self) -> Vec<&str> {
        let suspects = self.status.members.iter().filter(|member| member.liveness == Liveness::Suspect);
        suspects.map(|member| member.node.as_str()).collect()
    }
}

impl TestClusterState {
    /// Takes a snapshot of every node that runs and is not paused, by name.
    pub(super) fn snapshot_nodes(&self) -> Vec<NodeSnapshot> {
        let running = self.processes.iter().filter(|(_, place)| !self.simulation.is_paused(place.index));
        running
            .filter_map(|(_, place)| {
                let engine = self.simulation.engine(place.index)?;
                let status = self.simulation.hosts[place.index.0].status.clone();
                let store = Arc::clone(self.simulation.store(place.index));
                Some(NodeSnapshot {
                    name: self.simulation.name(place.index).to_string(),
                    host: place.index.0,
                    cluster: self.simulation.hosts[place.index.0].options.engine.cluster.clone(),
                    status: status.unwrap_or_else(|| Arc::new(engine.status())),
                    digest: store.digest(),
                    store,
                    node: place.node.clone(),
                    busy_table: self.busy_table.clone(),
                })
            })
            .collect()
    }

    /// Groups the nodes of one cluster that can reach each other, directly or through other nodes.
    pub(super) fn connected_components(&self, looks: Vec<NodeSnapshot>) -> Vec<Vec<NodeSnapshot>> {
        let mut components: Vec<Vec<NodeSnapshot>> = Vec::new();
        for look in looks {
            let (near, far): (Vec<_>, Vec<_>) = components.into_iter().partition(|component| {
                component.iter().any(|other| other.cluster == look.cluster && self.are_connected(other.host, look.host))
            });
            let mut joined: Vec<NodeSnapshot> = near.into_iter().flatten().chain([look]).collect();
            joined.sort_by(|one, other| one.name.cmp(&other.name));
            components = far;
            components.push(joined);
        }
        components
    }

    fn are_connected(&self, one: usize, other: usize) -> bool {
        let way = |carrier| {
            [self.simulation.path_state(carrier, one, other), self.simulation.path_state(carrier, other, one)]
        };
        [TransportKind::Datagrams, TransportKind::Streams]
            .into_iter()
            .all(|carrier| way(carrier) == [NetworkPathState::Open; 2])
    }
}

/// Describes what keeps these nodes from being one settled cluster: problems of single nodes first,
/// then differences. Empty if they are settled.
pub(super) fn convergence_blockers(looks: &[NodeSnapshot]) -> Vec<String> {
    let names: BTreeSet<&str> = looks.iter().map(|look| look.name.as_str()).collect();
    let mut lags: Vec<String> = looks.iter().flat_map(|look| node_convergence_blockers(look, &names)).collect();
    let Some((first, others)) = looks.split_first() else { return lags };
    for other in others {
        let both = format!("{} and {}", first.name, other.name);
        let tables = (first.table_digests(), other.table_digests());
        if first.status.fingerprint != other.status.fingerprint {
            lags.push(format!("{both} draw different pictures of members and roles"));
        } else if tables.0 != tables.1 {
            let differ = tables.0.iter().filter(|table| !tables.1.contains(table));
            let differ = differ.chain(tables.1.iter().filter(|table| !tables.0.contains(table)));
            let differ: BTreeSet<String> = differ.map(|(name, _)| format!("{:?}", name.as_str())).collect();
            let differ = differ.into_iter().collect::<Vec<_>>().join(", ");
            lags.push(format!("{both} hold different rows of {differ}"));
        } else if first.digest != other.digest && first.busy_table.is_none() {
            lags.push(format!("{both} do not know the same writes"));
        }
    }
    // Nodes with equal fingerprints agree on the roles, so one of them is enough.
    lags.extend(first.status.roles.iter().filter_map(|role| role_convergence_blocker(role)));
    lags
}

/// Describes the problems of one node, whose view should contain exactly these names.
fn node_convergence_blockers(look: &NodeSnapshot, names: &BTreeSet<&str>) -> Vec<String> {
    let (name, view) = (&look.name, look.view());
    if look.status.phase == Phase::Joining {
        return vec![format!("{name} has not joined yet")];
    }
    let mut lags = Vec::new();
    let missing: Vec<&str> = names.difference(&view).copied().collect();
    if !missing.is_empty() {
        lags.push(format!("{name} does not have {} in its view", format_name_list(&missing)));
    }
    let gone: Vec<&str> = view.difference(names).copied().collect();
    if !gone.is_empty() {
        lags.push(format!("{name} still has {} in its view, out of its reach or not running", format_name_list(&gone)));
    }
    let suspects = look.suspects();
    if !suspects.is_empty() {
        lags.push(format!("{name} suspects {}", format_name_list(&suspects)));
    }
    if lags.is_empty() && !look.status.agreed {
        lags.push(format!("{name} does not see all members agree yet"));
    }
    lags
}

/// Describes why a role does not run as often as it should. As in `Cluster::converged`, this does not wait for a role
/// that has failed on every node that tried it.
fn role_convergence_blocker(role: &RoleStatus) -> Option<String> {
    let name = &role.spec.name;
    let passes = |state: &ClaimState| !matches!(state, ClaimState::Running | ClaimState::Failed { .. });
    if let Some(host) = role.hosts.iter().find(|host| passes(&host.state)) {
        return Some(format!("the role {name:?} is {} on {}", host.state.display_name(), host.node));
    }
    let (running, assigned) = (role.running().count(), role.assigned.len());
    (running != assigned).then(|| format!("the role {name:?} runs {running} times instead of {assigned}"))
}

/// `larry`, `larry and gary`, `larry, gary and harry`.
pub(super) fn format_name_list(names: &[impl AsRef<str>]) -> String {
    match names {
        [] => String::new(),
        [one] => one.as_ref().to_owned(),
        [most @ .., last] => {
            let most: Vec<&str> = most.iter().map(AsRef::as_ref).collect();
            format!("{} and {}", most.join(", "), last.as_ref())
        }
    }
}
