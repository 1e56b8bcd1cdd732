//! Why an assignment gives a role to a node, or takes it away.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;

/// Why a node should host a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PlacementReason {
    /// It has the role already, and there is no reason to move it.
    Incumbent,
    /// The role is being handed over to it.
    Reserved,
    /// An instance was missing, and this was the best node that could take it.
    Placed,
    /// Another node had too many instances.
    Shed {
        /// The other node.
        from: NodeId,
    },
    /// Another node had at least two instances more, and the cluster is calm.
    Evened {
        /// The other node.
        from: NodeId,
    },
    /// Another zone had at least two instances more than the zone of this node.
    Spread {
        /// The node in that zone.
        from: NodeId,
    },
    /// It made room for a role that can run nowhere else.
    #[doc(alias = "Displaced")]
    MadeWay {
        /// The node that it left.
        from: NodeId,
        /// The role that it made room for.
        role: String,
    },
    /// It has a higher rendezvous hash for the role than a host, and the cluster is calm.
    Outranks {
        /// That host.
        from: NodeId,
    },
}

/// Why a node must give a role up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RemovalReason {
    /// There are more instances than wanted, and others have priority.
    TooMany,
    /// A role that must be kept apart from this one gets the node: it is older, or this role yields to it.
    #[doc(alias = "AntiAffinity")]
    Beside {
        /// The other role.
        role: String,
    },
    /// The node has too many instances.
    Shed {
        /// The node that gets the role.
        to: NodeId,
    },
    /// Another node has at least two instances fewer, and the cluster is calm.
    Evened {
        /// The node that gets the role.
        to: NodeId,
    },
    /// Another zone has at least two instances fewer.
    Spread {
        /// The node that gets the role.
        to: NodeId,
    },
    /// It makes room for a role that can run nowhere else.
    #[doc(alias = "Displaced")]
    MakesWay {
        /// The node that gets the role.
        to: NodeId,
        /// The role that it makes room for.
        role: String,
    },
    /// Another node has a higher rendezvous hash for the role, and the cluster is calm.
    Outranked {
        /// The node that gets the role.
        to: NodeId,
    },
}
