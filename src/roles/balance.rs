//! Whether running roles are moved to balance the number of roles per node.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The rebalancing strategy: whether the cluster moves running roles to even out the nodes' instance counts. Set it
/// with [`Config::balance`](crate::Config::balance).
///
/// A *new* instance goes to the least busy eligible node, except with [`Rendezvous`](Self::Rendezvous). No strategy
/// prevents necessary moves: a role always moves if its node leaves, can no longer run it, or hosts a role that
/// anti-affinity excludes.
///
/// One strategy applies to the whole cluster: the first in the order `Off`, `Sticky`, `Even`, `Rendezvous` that any
/// member of the view is configured with. So rebalancing stops when the first node restarts with `Off`, and resumes
/// when the last node has restarted with `Even`. A node whose own setting is overridden reports
/// [`Event::BalanceDiffers`](crate::Event::BalanceDiffers).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[doc(alias = "rebalancing")]
pub enum Balance {
    /// Running roles are never rebalanced. They move neither between nodes, nor between zones, nor to make room for a
    /// role that can run nowhere else. When other nodes join, the first node keeps the roles that it started.
    Off,
    /// Roles move only away from a node that runs about 25 % more instances than the mean.
    ///
    /// A node hands over roles only if it hosts more than ⌈1.25 · mean⌉ instances, and only if the new host then has at
    /// least a quarter fewer than the old host had. Above ⌈1.25 · mean⌉ + 1, a node hands over roles whenever that
    /// makes the counts more even. These moves start immediately, even while members join or leave.
    Sticky,
    /// Roles are rebalanced until equally loaded nodes run the same number of instances, give or take one.
    ///
    /// A role moves to a node that hosts at least two fewer instances and is not busier, until no such move remains.
    /// Then, among equally loaded nodes that can run the same roles, no node hosts two more instances than another.
    ///
    /// Roles move only while membership is stable: for [`Balance::CALM`], no node in the view has joined, failed, left
    /// or changed what it can run. At most a tenth of all instances ([`Balance::at_once`]), and one per role, move at a
    /// time. Each instance moves at most once a minute. A move counts towards the tenth until the new instance is up,
    /// or has been starting for a minute. A move delays the moves of the role's other instances by at most five
    /// minutes; see [rebalancing](crate::role#placement-and-rebalancing).
    #[default]
    Even,
    /// Rendezvous hashing alone places each role, regardless of load.
    ///
    /// A role runs on the first eligible nodes in the [`rendezvous_ranking`](crate::role::rendezvous_ranking) of its
    /// name, regardless of earlier placements. Spreading over zones takes precedence over the ranking, and a node whose
    /// application hangs gets no new instance. Roles with anti-affinity (`apart_from`) can block each other, so their
    /// placement also depends on earlier placements.
    ///
    /// Running roles move under the same conditions as with [`Even`](Self::Even), so the last move can happen over a
    /// minute after a node joins. Each time that a role returns to a node and fails there again, the time for which
    /// that node may not host the role doubles, up to an hour.
    Rendezvous,
}

impl Balance {
    /// How long membership must be stable, with no member joining or leaving, before [`Balance::Even`] moves roles.
    #[doc(alias = "rebalance_delay")]
    pub const CALM: std::time::Duration = std::time::Duration::from_secs(10);

    /// Returns the maximum number of instances that [`Balance::Even`] moves at a time: a tenth of all `instances`, but
    /// at least one.
    ///
    /// # Examples
    ///
    /// ```
    /// assert_eq!([4, 30, 500].map(unisono::role::Balance::at_once), [1, 3, 50]);
    /// ```
    #[doc(alias = "max_concurrent_moves")]
    pub fn at_once(instances: usize) -> usize {
        (instances / 10).max(1)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Sticky => "sticky",
            Self::Even => "even",
            Self::Rendezvous => "rendezvous",
        }
    }
}

impl fmt::Display for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Balance {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found =
            [Self::Off, Self::Sticky, Self::Even, Self::Rendezvous].into_iter().find(|balance| balance.name() == text);
        found.ok_or("unknown balance mode; use `rendezvous`, `even`, `sticky` or `off`")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_round_trip_and_off_is_the_lowest() {
        let all = [Balance::Off, Balance::Sticky, Balance::Even, Balance::Rendezvous];
        assert!(all.is_sorted());
        for balance in all {
            assert_eq!(balance.to_string().parse(), Ok(balance));
            assert_eq!(serde_json::to_string(&balance).unwrap(), format!("\"{balance}\""));
        }
        assert!("on".parse::<Balance>().is_err());
        assert_eq!(Balance::default(), Balance::Even);
    }
}
