//! Read access to the cluster for tests. It covers more than any node knows.

use std::collections::BTreeSet;

use super::Simulation;
use crate::engine::{Engine, Event, Liveness, Member, Phase, Reply, RequestId, Status};
use crate::id::NodeId;
use crate::testkit::host::{NodeIndex, NodeOptions};

impl Simulation {
    /// Returns a node's replies to commands such as [`Self::add_role`], each with its request id.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn replies(&self, node: NodeIndex) -> &[(RequestId, Reply)] {
        &self.hosts[node.0].replies
    }

    /// Returns all events that a node has reported since its host was added.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn events(&self, node: NodeIndex) -> &[Event] {
        &self.hosts[node.0].events
    }

    /// Returns the state machine that runs a node's cluster protocols, or `None` if the node is not running.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn engine(&self, node: NodeIndex) -> Option<&Engine> {
        self.hosts[node.0].engine.as_ref()
    }

    /// Returns the status that a node reports, or `None` if the node is not running.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn status(&self, node: NodeIndex) -> Option<&Status> {
        self.hosts[node.0].status.as_deref()
    }

    /// The configuration of a node, from its next start on.
    pub(crate) fn node_options(&self, node: NodeIndex) -> &NodeOptions {
        &self.hosts[node.0].options
    }

    /// Returns a node's name.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn name(&self, node: NodeIndex) -> NodeId {
        self.hosts[node.0].options.node.clone()
    }

    /// Returns all hosts, in the order in which they were added.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn nodes(&self) -> Vec<NodeIndex> {
        (0..self.hosts.len()).map(NodeIndex).collect()
    }

    /// Returns the names of the members that a node considers active. The list is empty if the node is not running or
    /// is in no view.
    pub fn view(&self, node: NodeIndex) -> Vec<NodeId> {
        let members = self.status(node).map(|status| status.members.as_slice()).unwrap_or_default();
        members.iter().filter(|member| member.in_view).map(|member| member.node.clone()).collect()
    }

    /// Returns the nodes that are actually running a task of the given role, regardless of what the nodes believe. A
    /// task counts from its start until it has exited.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn running(&self, role: &str) -> Vec<NodeIndex> {
        (0..self.hosts.len()).filter(|index| self.hosts[*index].tasks.contains(role)).map(NodeIndex).collect()
    }

    /// Returns the nodes that were declared replaced although they are still running: according to some node's member
    /// list, another process has taken over their name.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn ousted(&self) -> Vec<NodeIndex> {
        let running = || self.hosts.iter().filter_map(|host| host.engine.as_ref());
        let named = |engine: &Engine| -> Vec<_> {
            let admissions = engine.roster().iter().map(|(_, admission)| admission);
            admissions.filter_map(|admission| Some(admission.name_right.supersedes?.run)).collect()
        };
        let superseded: BTreeSet<_> = running().flat_map(named).collect();
        let is_ousted =
            |node: &NodeIndex| self.engine(*node).is_some_and(|engine| superseded.contains(&engine.replica()));
        self.nodes().into_iter().filter(is_ousted).collect()
    }

    /// How many replicas the roster of a node has, evicted ones included. 0 if the node does not run.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn roster_len(&self, node: NodeIndex) -> usize {
        self.engine(node).map_or(0, |engine| engine.roster().len())
    }

    /// A hash of the rows of fencing tokens that a node holds.
    pub(crate) fn fencing_tokens_digest(&self, node: NodeIndex) -> Option<u64> {
        self.engine(node).map(Engine::fencing_tokens_digest)
    }

    /// Number of fencing tokens given by all nodes together.
    pub(crate) fn issued_fencing_token_count(&self) -> u64 {
        self.tokens_issued
    }

    /// Returns the number of a node's open TCP connections.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn open_streams(&self, node: NodeIndex) -> usize {
        let ends = self.open_stream_ends(node.0, self.hosts[node.0].generation);
        ends.into_iter().filter(|end| self.is_stream_accepted(*end)).count()
    }

    /// Size of the first datagram or frame that a node sent above the limit, and the limit.
    pub(crate) fn first_oversized_packet(&self, node: NodeIndex) -> Option<(usize, usize)> {
        self.hosts[node.0].oversized
    }

    /// Returns all hosts whose node is running.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn alive(&self) -> Vec<NodeIndex> {
        (0..self.hosts.len()).filter(|index| self.hosts[*index].engine.is_some()).map(NodeIndex).collect()
    }

    /// Returns whether a node is [paused](Self::pause).
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn is_paused(&self, node: NodeIndex) -> bool {
        self.hosts[node.0].paused
    }

    /// Whether both hosts are up, their keys match, and no rule applies between them, except for separate broadcast
    /// domains.
    pub(crate) fn is_fault_free_between(&self, one: NodeIndex, other: NodeIndex) -> bool {
        self.hosts[one.0].is_powered
            && self.hosts[other.0].is_powered
            && self.network.is_fault_free_between(one, other)
            && self.can_handshake(one.0, other.0)
    }

    /// Returns whether all running nodes have converged: they see each other as alive, agree on the inputs to role
    /// placement, and hold equal tables.
    pub fn all_converged(&self) -> bool {
        let alive = self.alive();
        self.converged(&alive)
    }

    /// Returns whether the given nodes have converged: they see exactly each other, agree on the inputs to role
    /// placement, and hold equal tables.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn converged(&self, nodes: &[NodeIndex]) -> bool {
        let ready = |node: &NodeIndex| {
            let fine = |member: &Member| !member.in_view || member.liveness == Liveness::Alive;
            self.status(*node).is_some_and(|status| {
                status.agreed && status.phase != Phase::Joining && status.members.iter().all(fine)
            })
        };
        if !nodes.iter().all(ready) {
            return false;
        }
        let mut digests = nodes.iter().map(|node| self.store(*node).digest());
        let first = digests.next();
        let mut names: Vec<NodeId> = nodes.iter().map(|node| self.name(*node)).collect();
        names.sort();
        digests.all(|digest| Some(digest) == first) && nodes.iter().all(|node| self.view(*node) == names)
    }

    /// Describes a role that lacks an instance, although all roles would fit with it. The live nodes must be converged.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn needlessly_missing(&self) -> Option<String> {
        let oracle = crate::testkit::oracle::PlacementOracle::new(self, &self.alive())?;
        let hosts = oracle.hosts_by_role(self);
        oracle.input.roles.iter().find_map(|spec| {
            oracle
                .describe_wrong_instance_count(&hosts, spec)
                .or_else(|| oracle.describe_better_placement(&hosts, spec))
        })
    }
}
