//! Why an assignment gives a role to a node, or takes it away.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;

/// Why a role is assigned to a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PlacementReason {
    /// The node already hosts the role, and there is no reason to move the role.
    Incumbent,
    /// The role is being handed over to the node.
    Reserved,
    /// An instance had no node, and this node ranked best among those that can host the role.
    Placed,
    /// The instance is rebalanced from a node that runs more than its fair share of instances: the mean per node,
    /// rounded up, or 25 % more with `Balance::Sticky`.
    Shed {
        /// The node that hands over the instance.
        from: NodeId,
    },
    /// The instance is rebalanced from a node that runs at least two more instances, now that membership is stable.
    Evened {
        /// The node that hands over the instance.
        from: NodeId,
    },
    /// The instance moves from a zone that has at least two more instances of the role than this node's zone.
    Spread {
        /// The node in the fuller zone that hands over the instance.
        from: NodeId,
    },
    /// The instance moves to the node to make room for another role that can run nowhere else.
    #[doc(alias = "Displaced")]
    MadeWay {
        /// The node that the instance vacates.
        from: NodeId,
        /// The name of the role that needs the vacated node.
        role: String,
    },
    /// The node has a higher rendezvous hash for the role than a current host, and membership is stable.
    Outranks {
        /// The current host, which hands over the instance.
        from: NodeId,
    },
}

/// Why a node must stop hosting a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RemovalReason {
    /// The role has more instances than wanted, for example after a network partition heals, and this instance is one
    /// of the surplus.
    TooMany,
    /// Anti-affinity: a role that must not share a node with this role gets the node. Either its instance is older, or
    /// this role runs on every node and gives up one node so that the other role can run.
    #[doc(alias = "AntiAffinity")]
    Beside {
        /// The name of the conflicting role.
        role: String,
    },
    /// The node runs more than its fair share of instances: the mean per node, rounded up, or 25 % more with
    /// `Balance::Sticky`.
    Shed {
        /// The node that gets the role.
        to: NodeId,
    },
    /// Another node runs at least two fewer instances, and membership is stable.
    Evened {
        /// The node that gets the role.
        to: NodeId,
    },
    /// Another zone has at least two fewer instances of the role.
    Spread {
        /// The node that gets the role.
        to: NodeId,
    },
    /// The instance moves away to make room for another role that can run nowhere else.
    #[doc(alias = "Displaced")]
    MakesWay {
        /// The node that gets the role.
        to: NodeId,
        /// The name of the role that needs the vacated node.
        role: String,
    },
    /// Another node has a higher rendezvous hash for the role, and membership is stable.
    Outranked {
        /// The node that gets the role.
        to: NodeId,
    },
}
