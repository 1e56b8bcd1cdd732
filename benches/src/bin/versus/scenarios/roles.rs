//! Many roles on three nodes: how long until all run, after the start and after a kill.
//!
//! The killed process is the one with the most roles.

use anyhow::{Context, Result};

use super::grouped;
use crate::harness::{Fleet, Lab};
use crate::now;
use crate::row::{Figure, Scenario, Unit};
use crate::sides::Side;

pub fn all() -> Vec<Scenario> {
    let scenario = |roles: u64| {
        let name = |what| format!("{} roles: {what}", grouped(roles));
        Scenario::new(format!("roles-{roles}"), move |lab, side| start_and_kill(lab, side, lab.size(roles)))
            .row(name("start of 3 nodes, until converged"), Unit::Nanoseconds, &[])
            .row(name("failover, from a node's SIGKILL until all have answered a call"), Unit::Nanoseconds, &[])
            .row(name("`Cluster::roles`"), Unit::Nanoseconds, &[])
    };
    vec![scenario(20), scenario(1_000), scenario(10_000).rounds(1)]
}

/// Kills the node with the most roles.
fn start_and_kill(lab: &Lab, side: Side, roles: u64) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::launch(lab, side, "roles", 3)?;
    fleet.ask_all(&format!("declare {roles}"))?;
    let began = now();
    fleet.join_one_by_one()?;
    fleet.ask_all("converge 3")?;
    let (converged, lists) = (now() - began, fleet.ask_all("list")?);
    let mut busiest = fleet.nodes.remove((0..lists.len()).max_by_key(|at| lists[*at][1]).context("no node")?);
    let killed = busiest.kill()?;
    let [answered] = fleet.nodes[0].ask_for("call-each 2")?;
    Ok([converged, answered - killed, lists[0][0]].map(Figure::from).into())
}
