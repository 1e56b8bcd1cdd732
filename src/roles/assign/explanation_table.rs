//! Prints an explanation as a table.

use std::fmt;

use super::eligibility::Obstacle;
use super::explain::{Explanation, PolicyBlock, RankedCandidate};
use super::reasons::{PlacementReason, RemovalReason};
use super::{Balance, ClaimState, PartitionPolicy};
use crate::util::text::Escaped;

impl fmt::Display for PlacementReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Incumbent => write!(f, "already hosts the role and keeps it"),
            Self::Reserved => write!(f, "the role is being handed over to this node"),
            Self::Placed => write!(f, "the best-ranked node for an unassigned instance"),
            Self::Evened { from } => write!(f, "rebalanced from {from}, which runs at least two more instances"),
            Self::Outranks { from } => write!(f, "takes over from {from}, which has a lower rendezvous hash"),
            Self::Shed { from } => write!(f, "rebalanced from {from}, which runs more than its fair share"),
            Self::Spread { from } => write!(f, "takes over from {from}, whose zone has more instances of the role"),
            Self::MadeWay { from, role } => write!(f, "takes over from {from}, so that the role {role} can run there"),
        }
    }
}

impl fmt::Display for RemovalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany => write!(f, "releases the role: more instances are running than wanted"),
            Self::Beside { role } => {
                write!(f, "releases the role: it must not share a node with the role {role} (anti-affinity)")
            }
            Self::Evened { to } => write!(f, "hands the role over to {to}, which runs at least two fewer instances"),
            Self::Outranked { to } => write!(f, "hands the role over to {to}, which has a higher rendezvous hash"),
            Self::Shed { to } => write!(f, "hands the role over to {to}: this node runs more than its fair share"),
            Self::Spread { to } => {
                write!(f, "hands the role over to {to}: its own zone has more instances of the role")
            }
            Self::MakesWay { to, role } => {
                write!(f, "hands the role over to {to}, so that the role {role} can run here")
            }
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kind => write!(f, "has not registered the role kind"),
            Self::Leaves => write!(f, "is leaving the cluster"),
            Self::Unready => write!(f, "is flapping (went Down too often) and temporarily accepts no roles"),
            Self::Label { label, wanted, has: Some(has) } => {
                write!(f, "has the label {label} = {has}, but the role requires {wanted}")
            }
            Self::Label { label, wanted, has: None } => write!(f, "lacks the required label {label} = {wanted}"),
            Self::Failed { why, until } => {
                write!(f, "the role failed here ({why}), so the node is excluded until {until}")
            }
            Self::Beside { role } => write!(f, "excluded by anti-affinity with {role}"),
            Self::Disk => write!(f, "has a disk that is failing or hanging"),
            Self::NonVoting => write!(f, "is a non-voting member"),
            Self::SameNode => write!(f, "another process with the same node name hosts the role"),
        }
    }
}

impl fmt::Display for PolicyBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { policy, nodes, roster } = self;
        match policy {
            PartitionPolicy::Overlap => write!(f, "{nodes} nodes are in view"),
            PartitionPolicy::Majority => write!(f, "{nodes} of {roster} nodes are in view, which is not a majority"),
            PartitionPolicy::Quorum(least) => {
                write!(f, "{nodes} nodes are in view, fewer than the role's quorum of {least}")
            }
        }
    }
}

impl RankedCandidate {
    /// Why it has the role, or why not.
    pub(crate) fn reason_text(&self, full: bool) -> String {
        if let Some(chosen) = &self.placement {
            return chosen.to_string();
        }
        if self.waits {
            return "gets the role once a conflicting role (anti-affinity) has stopped on this node".to_owned();
        }
        if let Some(given_up) = &self.removal {
            return given_up.to_string();
        }
        self.obstacle.as_ref().map_or_else(
            || {
                if full {
                    "not needed: all wanted instances are assigned".to_owned()
                } else {
                    "is eligible for the role".to_owned()
                }
            },
            Obstacle::to_string,
        )
    }

    fn claim_text(&self) -> String {
        let Some(claim) = &self.claim else { return "-".to_owned() };
        let pinned = if claim.pinned { ", pinned" } else { "" };
        match claim.state {
            // The reason column shows the cause and the end of the exclusion.
            ClaimState::Failed { .. } => claim.state.display_name().to_owned(),
            _ => format!("{}{pinned}, {}", claim.state.display_name(), claim.token),
        }
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { spec, fingerprint, view, roster, wanted, assigned, cap, balance, uneven, .. } = self;
        let state = if self.converged { "converged" } else { "not converged" };
        let asked = if spec.is_on_every_node() { "one on every node".to_owned() } else { spec.count.to_string() };
        let (name, kind) = (Escaped(&spec.name), Escaped(&spec.kind));
        writeln!(f, "role {name} ({kind}): {asked} asked for, {wanted} can run, {assigned} assigned")?;
        if let Some(policy_block) = &self.policy_block {
            writeln!(f, "held back: {policy_block}")?;
        }
        let names: Vec<&str> = view.iter().map(|node| node.as_str()).collect();
        let of = if (1..view.len()).contains(roster) { format!(", {roster} voting") } else { format!(" of {roster}") };
        writeln!(f, "view {fingerprint}, {state}, {} nodes{of}: {}", view.len(), Escaped(names.join(" ")))?;
        let state = match (balance, uneven) {
            (Balance::Even | Balance::Rendezvous, true) => {
                ", roles are rebalanced once membership has been stable for a while"
            }
            (Balance::Rendezvous, false) => ", the nodes with the highest rendezvous hash for the role are chosen",
            _ => "",
        };
        writeln!(f, "balance {balance}{state}")?;
        let mut lines = vec![["", "node", "hosts", "load", "busy", "zone", "claim", "reason"].map(str::to_owned)];
        for one in &self.candidates {
            let zone = match (&spec.spread_over, &one.zone) {
                (None, _) => "-".to_owned(),
                (Some(_), zone) => format!("{} ({})", zone.as_deref().unwrap_or("none"), one.in_zone),
            };
            let mark = if one.placement.is_some() { "*" } else { "" };
            let cells = [
                mark.to_owned(),
                if one.is_cordoned { format!("{} (cordoned)", one.node) } else { one.node.to_string() },
                format!("{}/{cap}", one.hosted),
                one.load.to_string(),
                one.busy.to_string(),
                zone,
                one.claim_text(),
                one.reason_text(assigned >= wanted),
            ];
            lines.push(cells.map(|cell| Escaped(cell).to_string()));
        }
        let wide = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or_default();
        let widths: Vec<usize> = (0..7).map(wide).collect();
        for line in &lines {
            for (cell, width) in line.iter().zip(&widths) {
                write!(f, "{cell:width$}  ")?;
            }
            writeln!(f, "{}", line[7])?;
        }
        Ok(())
    }
}
