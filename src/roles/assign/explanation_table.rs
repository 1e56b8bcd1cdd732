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
            Self::Incumbent => write!(f, "has it and keeps it"),
            Self::Reserved => write!(f, "the role is being handed over to it"),
            Self::Placed => write!(f, "the best place for a missing instance"),
            Self::Evened { from } => write!(f, "relieves {from}, which has two more or above"),
            Self::Outranks { from } => write!(f, "instead of {from}, which has a lower hash"),
            Self::Shed { from } => write!(f, "relieves {from}, which has too much"),
            Self::Spread { from } => write!(f, "instead of {from}, whose zone has more of them"),
            Self::MadeWay { from, role } => write!(f, "instead of {from}, where it makes way for {role}"),
        }
    }
}

impl fmt::Display for RemovalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooMany => write!(f, "gives it up: there are more than wanted"),
            Self::Beside { role } => write!(f, "gives it up: must not be beside {role}, which is older"),
            Self::Evened { to } => write!(f, "gives it to {to}, which has two fewer or less"),
            Self::Outranked { to } => write!(f, "gives it to {to}, which has a higher hash"),
            Self::Shed { to } => write!(f, "gives it to {to}: has too much"),
            Self::Spread { to } => write!(f, "gives it to {to}: its zone has more of them"),
            Self::MakesWay { to, role } => write!(f, "gives it to {to}: makes way for {role}"),
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kind => write!(f, "cannot build the kind"),
            Self::Leaves => write!(f, "leaves the cluster"),
            Self::Unready => write!(f, "came back too often and waits"),
            Self::Label { label, wanted, has: Some(has) } => write!(f, "has {label} = {has}, not {wanted}"),
            Self::Label { label, wanted, has: None } => write!(f, "has no label {label} = {wanted}"),
            Self::Failed { why, until } => write!(f, "failed ({why}), is not asked until {until}"),
            Self::Beside { role } => write!(f, "must not be beside {role}"),
            Self::Disk => write!(f, "has a disk that fails or hangs"),
            Self::NonVoting => write!(f, "is a non-voting member"),
            Self::SameNode => write!(f, "another run of the node has it"),
        }
    }
}

impl fmt::Display for PolicyBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { policy, nodes, roster } = self;
        match policy {
            PartitionPolicy::Overlap => write!(f, "{nodes} nodes are in view"),
            PartitionPolicy::Majority => write!(f, "{nodes} nodes of {roster} are in view, and no majority"),
            PartitionPolicy::Quorum(least) => write!(f, "{nodes} nodes are in view, fewer than its quorum of {least}"),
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
            return "has it next, once a role that must not be beside it has gone".to_owned();
        }
        if let Some(given_up) = &self.removal {
            return given_up.to_string();
        }
        self.obstacle.as_ref().map_or_else(
            || if full { "as many run as are wanted".to_owned() } else { "could take it".to_owned() },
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
            (Balance::Even | Balance::Rendezvous, true) => ", roles move once no node has come or gone for a while",
            (Balance::Rendezvous, false) => ", the highest hashes of role and node decide",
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
                one.node.to_string(),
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
