//! [`Finding`]: a problem and its remedy.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::engine::{Event, Uncompared};
use crate::util::text::Escaped;

/// A problem that the [doctor](crate::doctor) has found, and its remedy. The texts are meant for humans, and may change
/// in any release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
#[doc(alias = "diagnostic")]
pub struct Finding {
    /// The check that found the problem.
    pub check: Check,
    /// How serious the problem is.
    pub severity: Severity,
    /// A description of the problem, with node names and addresses. It has no trailing period.
    pub problem: String,
    /// How to fix the problem. The text has no trailing period.
    pub remedy: String,
    /// The other nodes that `problem` names.
    #[serde(skip)]
    peers: Uncompared<Vec<SocketAddr>>,
}

impl Finding {
    pub(super) fn about_peers(mut self, addresses: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.peers.0.extend(addresses);
        self
    }

    pub(super) fn is_about_peer(&self, address: SocketAddr) -> bool {
        self.peers.0.contains(&address)
    }
}

/// How serious a [`Finding`] is. Severities are ordered from least to most serious.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// The situation may be intentional, or a check could not be completed.
    Note,
    /// The cluster can work, but not as well or as safely as it should.
    Warning,
    /// Nodes cannot start, connect to each other, exchange data or store it, or a role is not running on any node.
    Error,
}

/// Identifies the [doctor](crate::doctor) check that produced a [`Finding`]. Each variant describes the problem that
/// its check detects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Check {
    /// This node's broadcast discovery beacons do not reach nodes that are otherwise reachable, or no other node was
    /// found.
    Broadcast,
    /// TCP works between two nodes, but UDP datagrams are blocked in one direction.
    UdpBlocked,
    /// A node responds, but TCP connections cannot be opened in one direction.
    ///
    /// If this node cannot connect to another node, connections in the reverse direction are not checked.
    TcpBlocked,
    /// A path MTU black hole: small packets get through, but large packets are silently dropped.
    ///
    /// An MTU of up to 1,372 bytes is measured; for a larger MTU, the finding reports the loss without a size or
    /// direction.
    PathMtu,
    /// Two processes use the same node name.
    DuplicateName,
    /// Another process has no cluster key in common with this node.
    ///
    /// The finding remains until 15 s after that process's last datagram.
    OtherKey,
    /// Another process belongs to a cluster with a different name.
    ///
    /// If that process has this node's cluster key, it cannot answer the doctor, so only its own doctor reports the
    /// name mismatch.
    OtherCluster,
    /// The clock skew between two nodes exceeds 500 ms plus half the round-trip time.
    Clock,
    /// This host has no address in the subnets that the [`net`](crate::Config::net) setting lists, or has such an
    /// address on several network interfaces.
    Subnet,
    /// A node cannot be reached at its advertised address.
    Advertise,
    /// Discovery returns hosts without a port, and no default port is configured.
    PortUnknown,
    /// A discovery strategy has failed three times in a row. If the doctor runs before the node starts, one failure is
    /// enough.
    DiscoveryStale,
    /// The Kubernetes API server rejects the service account, or the service account token is missing.
    Rbac,
    /// The AWS instance metadata service responds, but returns no IMDSv2 token, so preemption notices are missed; the
    /// hop limit may be too low. This check runs only after `Cluster::leave_when_taken` has been awaited.
    HopLimit,
    /// This node has a cluster key, but still accepts or exchanges unencrypted traffic.
    PlainTraffic,
    /// No node responds at a member's address, or at an address that discovery found.
    Unreachable,
    /// A setting prevents the node from starting, or a label has the name of a setting.
    Config,
    /// Some checks have no result, because a node answered too slowly or the cluster has too many members.
    ///
    /// The doctor needs ten answered rounds of test packets within 4 s to report other traffic as blocked, so a
    /// round-trip time above 300 ms can cause this finding.
    Incomplete,
    /// The last commit to the [data directory](crate::storage) failed, or a member is handing over its shards because
    /// its disk is failing.
    DiskFails,
    /// A change has been waiting for more than a second to be written to disk.
    DiskLags,
    /// The data directory contains a data file that the node quarantined, because the file was damaged or
    /// [too far out of date](crate::storage#stale-disks).
    DataSetAside,
    /// This node holds durable tables, but has no data directory.
    NoDataDir,
    /// A member's application has not responded for several seconds: its async runtime is blocked.
    Stalled,
    /// This node is flapping: it was repeatedly marked Down, so it temporarily accepts only roles that no other member
    /// can run.
    Unready,
    /// This node bootstrapped its own cluster before discovery completed, so it may have missed an existing one.
    Unconfirmed,
    /// This node bootstrapped a new cluster because a discovery lookup found no nodes, and no node has joined since.
    EmptyLookup,
    /// A role cannot be placed on any node.
    RoleUnplaced,
    /// A role has failed on a member, which is waiting to restart the role or has given up on it.
    RoleFails,
    /// A role has been starting on a member for at least 30 s.
    RoleStartSlow,
    /// A role has had too few or too many instances for at least 10 s.
    RoleCount,
    /// The members that this node can reach are not a majority, because nodes that were removed from the member list
    /// (evicted) still count towards the total.
    EvictedStillCount,
    /// The cluster uses a different role spec, shard count or `balance` setting than this node's configuration
    /// specifies.
    SettingDiffers,
    /// A live member uses different types for a table than this node does.
    ///
    /// This check also reports, with the severity `note`, rows that are hidden because they were stored with a
    /// different encoding than the table now uses.
    SchemaDiffers,
    /// A node seen in the last 150 s has no protocol version in common with this node, or a member runs a release
    /// older than 0.2.0.
    NoCommonProtocol,
    /// The cluster key file is unreadable or invalid.
    KeyFile,
    /// A timer on this node has not completed a tick, and the next tick has been due for 10 s.
    TimerOverdue,
    /// This node has reached its limit of active entities for an entity type.
    EntitiesFull,
    /// A presence collection on this node has used at least 90 % of its size quota.
    PresenceFull,
    /// The clocks of most members agree with each other, but differ from cluster time (`Cluster::now`) by more than
    /// 5 s.
    ClusterTime,
    /// The types of a table, an entity's key or a presence's group would misread the cluster's data, or a durable
    /// table was stored with types of other names.
    StoredTypesDiffer,
    /// Rows of a durable table fail to deserialize into the types that this node uses.
    UndecodableRows,
    /// Saved entities have states that lost a conflict, for example after a network partition. An operator has yet to
    /// review and discard these states.
    KeptVersions,
    /// Entities on this node have been starting for 3 s, or handling a single call for a minute. The finding lists up
    /// to five entity keys.
    EntitiesHang,
    /// A saved entity keeps retrying: its alarm (timer) handler is failing, or a queue is rejecting a job that the
    /// entity enqueued. The finding names one entity key.
    EntitiesRetry,
    /// Jobs have failed permanently (are dead-lettered), and have not been retried or discarded.
    JobsFailed,
    /// This node failed to deserialize a message from another node in the last five minutes, or cannot deserialize a
    /// presence entry. The finding names the type and both nodes.
    UndecodableMessages,
    /// In the last five minutes, this node ignored fields of a message or a job that its own type does not have. The
    /// finding names the fields. During a rolling upgrade, this may be intended.
    DroppedFields,
    /// The rows use more memory than remains free under the cgroup limit, so the node may be unable to restart: a
    /// restart briefly needs up to twice the rows' memory.
    MemoryLimit,
    /// After a full-cluster restart, this node, or saved entities, jobs or roles are waiting for missing nodes, whose
    /// disks may hold newer state.
    DisksAwaited,
    /// The minimum round-trip time to a node exceeds the probe timeout of the timing [preset](crate::config::Preset).
    RoundTrip,
    /// Two live members have different rows, and anti-entropy repair is not resolving the difference.
    TablesDiffer,
    /// A queue has suspected poison jobs: their workers keep crashing.
    JobsSuspect,
    /// A queue has waiting jobs, but no member has a handler for that queue.
    NoWorker,
    /// A mailbox on this node has been shedding load for 30 s, because it receives more calls than it can answer in
    /// time.
    MailboxOverload,
    /// Quorum is lost: too many voters are Down to run the roles, entities and queues that need a majority.
    MajorityLost,
    /// After a full-cluster restart, a node rejoined without its previous data directory, so state stored only there is
    /// missing.
    DiskReplaced,
    /// Some members count towards a majority although they have no data directory.
    UnwantedVoters,
    /// A role still runs with a spec that is no longer in any member's configuration, for example after a rollback.
    RoleUndeclared,
    /// A role that should be spread over zones has several instances in one zone, and none in another zone that has an
    /// eligible node.
    RoleZones,
    /// A server that [`Cluster::serve`](crate::Cluster::serve) started on this node has failed, and is restarting or
    /// has given up.
    ServerDown,
}

impl Check {
    pub(crate) fn finding(self, severity: Severity, problem: impl Into<String>, remedy: impl Into<String>) -> Finding {
        let [problem, remedy] = [problem.into(), remedy.into()].map(|text| Escaped(text).to_string());
        Finding { check: self, severity, problem, remedy, peers: Uncompared::default() }
    }

    pub(crate) fn finding_from_event(self, severity: Severity, event: &Event) -> Finding {
        let remedy = event.remedy().unwrap_or_else(|| "check this node's log".to_owned());
        self.finding(severity, event.problem(), remedy)
    }

    /// A finding from the text of an error, which says what to do after its last semicolon.
    pub(crate) fn finding_from_error(self, severity: Severity, text: &str) -> Finding {
        let (problem, remedy) = text.rsplit_once("; ").unwrap_or((text, "fix this setting"));
        self.finding(severity, problem, remedy)
    }
}

/// Formats the finding on one line: `severity (check): problem; remedy`.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}): {}; {}", self.severity, self.check, self.problem, self.remedy)
    }
}

/// Formats the severity as its JSON name, such as `warning`.
impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Formats the check as its JSON name, such as `udp_blocked`.
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_semicolon_in_an_event_does_not_move_text_between_problem_and_remedy() {
        let event = Event::KeyFileIgnored { why: "line 1; line 2".to_owned() };
        let finding = Check::KeyFile.finding_from_event(Severity::Warning, &event);
        assert!(finding.problem.ends_with(": line 1; line 2"), "{finding}");
        assert_eq!(Some(finding.remedy), event.remedy());
    }
}
