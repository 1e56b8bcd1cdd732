//! [`Finding`]: a problem and its remedy.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::engine::Event;
use crate::util::text::Escaped;

/// A problem that the [doctor](crate::doctor) has found. The texts are for people, and may change in any version.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
#[doc(alias = "diagnostic")]
pub struct Finding {
    /// The check that found it.
    pub check: Check,
    /// How much it matters.
    pub severity: Severity,
    /// What is wrong, with names and addresses. Without a period at its end.
    pub problem: String,
    /// What to do. Without a period at its end.
    pub remedy: String,
}

/// How much a [`Finding`] matters. The order is from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// It may be intended, or a check was not completed.
    Note,
    /// The cluster can work, but not as well or as safely as it should.
    Warning,
    /// Nodes cannot start, meet, exchange data or store it, or a role runs nowhere.
    Error,
}

/// A check of the [doctor](crate::doctor).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Check {
    /// Beacons of this node do not reach nodes that answer otherwise, or no other node was found.
    Broadcast,
    /// Streams pass, and datagrams in one direction do not.
    UdpBlocked,
    /// A node answers, and streams cannot be opened in one direction.
    ///
    /// If no stream can be opened to a node, streams from that node are not checked.
    TcpBlocked,
    /// Short packets pass, and long ones are lost without an error.
    ///
    /// The MTU is measured up to 1,372 bytes. The loss of longer packets is found too, but without their size and
    /// direction.
    PathMtu,
    /// Two processes have one node name.
    DuplicateName,
    /// A process shares no key with this node.
    ///
    /// It is reported until 15 s after its last datagram.
    OtherKey,
    /// A process belongs to a cluster with another name.
    ///
    /// A node with the same key and another cluster name cannot answer. Its own doctor names that cause.
    OtherCluster,
    /// Two wall clocks differ by more than 500 ms plus half of the round trip.
    Clock,
    /// This host has no address in [`net`](crate::Config::net), or has one on several interfaces.
    Subnet,
    /// A node cannot be reached at the address that it advertises.
    Advertise,
    /// Discovery finds hosts, and their port is not known.
    PortUnknown,
    /// A strategy has failed three times in a row. Before the start, once is enough.
    DiscoveryStale,
    /// The API server of Kubernetes refuses the service account, or its token is missing.
    Rbac,
    /// The metadata service of AWS answers, but not with a token. Checked once `Cluster::leave_when_taken` was awaited.
    HopLimit,
    /// This node has a key, and accepts or exchanges plain traffic.
    PlainTraffic,
    /// No node answers at the address of a member, or at one that discovery has found.
    Unreachable,
    /// A setting keeps the node from starting.
    Config,
    /// Some checks have no result: a node answered too slowly, or there are too many members.
    ///
    /// A probe counts as blocked only if ten rounds of other probes were answered within 4 s. So a round trip above 300
    /// ms can cause this finding.
    Incomplete,
    /// The last commit to the [data directory](crate::storage) has failed, or a member gives shards away because
    /// of its disk.
    DiskFails,
    /// A change has waited for the disk for more than a second.
    DiskLags,
    /// The data directory holds a damaged or stale data file that was set aside.
    DataSetAside,
    /// This node holds durable tables, and has no data directory.
    NoDataDir,
    /// The application of a member is blocked.
    Stalled,
    /// This node takes no roles for a while, because it was found Down repeatedly.
    Unready,
    /// This node may have missed a running cluster.
    Unconfirmed,
    /// This node founded a cluster because a lookup named no node, and no node has joined since.
    EmptyLookup,
    /// A role has no place.
    RoleUnplaced,
    /// A role has failed on a member, which waits to restart it or has given it up.
    RoleFails,
    /// A role has been starting on a member for 30 s.
    RoleStartSlow,
    /// A role has had too few or too many instances for 10 s.
    RoleCount,
    /// Evicted nodes keep this side from having a majority.
    EvictedStillCount,
    /// A role, a number of shards or the balance in the configuration of this node is not in force.
    SettingDiffers,
    /// A live member uses other types for a table.
    SchemaDiffers,
    /// A node that was met in the last 150 s has no protocol version in common with this one.
    NoCommonProtocol,
    /// The key file cannot be used.
    KeyFile,
    /// A timer on this node has not finished a slot, and the next one has been due for 10 s.
    TimerOverdue,
    /// This node hosts as many entities of a type as it may.
    EntitiesFull,
    /// A presence on this node holds nine tenths of its quota.
    PresenceFull,
    /// The clocks of most members agree, and differ from the time of the cluster by more than 5 s.
    ClusterTime,
    /// This node uses other types for a durable table than its disk has for the rows.
    StoredTypesDiffer,
    /// Rows of a durable table do not decode as the types that this node uses.
    UndecodableRows,
    /// Versions of saved entities have lost a conflict, and no one has dismissed them.
    KeptVersions,
    /// Entities on this node have been starting for 3 s, or in one call for a minute. It names up to five keys.
    EntitiesHang,
    /// The alarm of an entity fails, or a queue does not take the job that it has saved. The finding names one key.
    EntitiesRetry,
    /// Jobs have failed for good, and no one has retried or discarded them.
    JobsFailed,
    /// This node could not decode a message of another node in the last five minutes, or cannot decode an entry of a
    /// presence. The finding names the type and both nodes.
    UndecodableMessages,
    /// The rows take more memory than the limit of the cgroup leaves free, so the node may not be able to start again.
    MemoryLimit,
    /// After a stop of all, saved entities, jobs or roles wait for the disks of nodes that have not come back.
    DisksAwaited,
    /// The shortest round trip to a node is longer than the timers of the [preset](crate::config::Preset) allow.
    RoundTrip,
    /// The rows of two live members differ, and repairs do not end that.
    TablesDiffer,
    /// A queue has jobs that may end their processes.
    JobsSuspect,
    /// A queue has jobs, and no member has its handler.
    NoWorker,
    /// A mailbox on this node has refused calls for 30 s, because it gets more than it can answer in time.
    MailboxOverload,
    /// Too many voters are Down for what needs a majority.
    MajorityLost,
    /// After a stop of all, a node has come back without the disk that was awaited.
    DiskReplaced,
    /// Members vote that have no disk, or are set not to vote.
    UnwantedVoters,
    /// The spec of a role is from a configuration that no member has any more.
    RoleUndeclared,
}

impl Check {
    pub(crate) fn finding(self, severity: Severity, problem: impl Into<String>, remedy: impl Into<String>) -> Finding {
        let [problem, remedy] = [problem.into(), remedy.into()].map(|text| Escaped(text).to_string());
        Finding { check: self, severity, problem, remedy }
    }

    pub(crate) fn finding_from_event(self, severity: Severity, event: &Event) -> Finding {
        let remedy = event.remedy().unwrap_or_else(|| "check this node's log".to_owned());
        self.finding(severity, event.problem(), remedy)
    }

    /// A finding from the text of an error, which says what to do after its last semicolon.
    pub(crate) fn finding_from_error(self, severity: Severity, text: &str) -> Finding {
        let (problem, remedy) = text.rsplit_once("; ").unwrap_or((text, "correct this setting"));
        self.finding(severity, problem, remedy)
    }
}

/// One line: `severity (check): problem; remedy`.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}): {}; {}", self.severity, self.check, self.problem, self.remedy)
    }
}

/// The same word as in JSON.
impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The same word as in JSON.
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
