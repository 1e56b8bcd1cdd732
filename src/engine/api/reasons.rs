//! The reasons in events: why a role stopped, why a member was evicted, and why a node cannot be joined.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::util::text::Escaped;

/// Why a role stopped on a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StopReason {
    /// The role's task stopped on request, because the role moved, changed or was removed, or because the node is
    /// leaving.
    Asked,
    /// The role's task exited without being asked to stop. The task is restarted according to its
    /// [`Restarts`](crate::role::Restarts) policy.
    Failed {
        /// The error that the task returned, or its panic message prefixed with `panicked: `. If the task returned
        /// `Ok`, the message says so.
        message: String,
    },
}

/// Formats the reason as a clause about the role, without a final period.
impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asked => f.write_str("it was asked to stop"),
            Self::Failed { message } => Escaped(message).fmt(f),
        }
    }
}

/// Why a member was evicted, that is, removed from the cluster's list of members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EvictionReason {
    /// The member is this node, which is leaving the cluster.
    Leaves,
    /// The member announced that it is leaving the cluster.
    Left,
    /// Another process is listening on the member's address, so the member's process has exited.
    Replaced,
    /// An operator removed the Down member with [`Cluster::forget`](crate::Cluster::forget).
    Forgotten,
    /// The member was Down for longer than [`TimingConfig::evict_after`](crate::config::TimingConfig::evict_after).
    DownTooLong,
    /// The member was Down, and was evicted early to free memory: too many tombstones were being retained for its
    /// return.
    Quota,
}

/// Formats the reason as a clause about the member, without a final period.
impl fmt::Display for EvictionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leaves => "it is leaving the cluster",
            Self::Left => "it left the cluster",
            Self::Replaced => "another process is now listening on its address",
            Self::Forgotten => "an operator removed it with `forget`",
            Self::DownTooLong => "it was Down for too long",
            Self::Quota => "it was Down, and the tombstones retained for its return exceeded the quota",
        })
    }
}

/// Why this node cannot join a node that answers it; see [`Event::CannotJoin`](crate::Event::CannotJoin).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JoinObstacle {
    /// This node cannot reach the other node at the address that the other node advertises.
    PeerUnreachable {
        /// The address that the other node advertises.
        advertised: SocketAddr,
    },
    /// The other node cannot reach this node at the address that this node advertises.
    SelfUnreachable {
        /// The address that this node advertises.
        advertised: SocketAddr,
        /// The source address of this node's datagrams, as the other node sees it.
        seen_as: SocketAddr,
    },
    /// Both nodes advertise the same address.
    SameAddress {
        /// The address that both nodes advertise.
        advertised: SocketAddr,
    },
    /// UDP datagrams reach the other node, but TCP connections to it get no answer.
    StreamsUnanswered {
        /// The TCP port of the other node.
        port: u16,
    },
    /// The other node does not answer this node's join announcements, although network probes find no fault.
    Unknown,
}

impl JoinObstacle {
    /// A clause about the other node.
    pub(super) fn problem(self) -> String {
        match self {
            Self::PeerUnreachable { advertised } => {
                format!("it advertises {advertised}, but nothing answers at that address")
            }
            Self::SelfUnreachable { advertised, seen_as } => {
                format!("it sees this node as {seen_as}, and cannot reach this node's advertised address {advertised}")
            }
            Self::SameAddress { advertised } => format!("it advertises the same address as this node, {advertised}"),
            Self::StreamsUnanswered { .. } => {
                "its UDP datagrams arrive, but TCP connections to it get no answer".to_owned()
            }
            Self::Unknown => "it does not answer this node's join announcements".to_owned(),
        }
    }

    pub(super) fn remedy(self) -> String {
        match self {
            Self::PeerUnreachable { .. } => {
                "set `advertise` on that node to a reachable address, or open that port".to_owned()
            }
            Self::SelfUnreachable { seen_as, .. } => {
                format!("set `advertise` to an address at which this node is reachable, probably {}", seen_as.ip())
            }
            Self::SameAddress { .. } => "give each node its own address in `advertise`".to_owned(),
            Self::StreamsUnanswered { port } => {
                format!("open TCP port {port} to that node, or check whether its process is out of file descriptors")
            }
            Self::Unknown => "run `unisono doctor` on both nodes".to_owned(),
        }
    }
}

/// Formats the obstacle as `problem; remedy`, without a final period.
impl fmt::Display for JoinObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.problem(), self.remedy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Event;
    use crate::id::ReplicaId;

    // The decoder of all events is slow to compile.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn reasons_in_json_are_words_for_programs() {
        let stopped = |why| Event::RoleStopped { role: "gate".to_owned(), why };
        let message = StopReason::Asked.to_string();
        let (asked, failed) = (stopped(StopReason::Asked), stopped(StopReason::Failed { message }));
        let evicted = Event::Evicted { replica: ReplicaId(7), why: EvictionReason::DownTooLong };
        for (event, why) in [
            (asked, r#""why":"asked""#),
            (failed, r#""why":{"failed":{"message":"it was asked to stop"}}"#),
            (evicted, r#""why":"down_too_long""#),
        ] {
            let json = serde_json::to_string(&event).unwrap();
            assert!(json.contains(why), "{json}");
            assert_eq!(serde_json::from_str::<Event>(&json).unwrap(), event, "{json}");
        }
    }
}
