//! A cluster that grows without faults. Then stricter rules hold than under faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use unisono::internal::engine::{Event, Timing};
use unisono::internal::id::ReplicaId;
use unisono::internal::roles::{Balance, RoleSpec};
use unisono::internal::testkit::Rng;
use unisono::testkit::{NodeIndex, Simulation};

use super::scenarios::options;
use crate::workloads::SECOND;

/// What must hold at every step.
#[derive(Default)]
struct FaultFreeChecker {
    roles: Vec<RoleSpec>,
    /// All fingerprints that each process ever had.
    shown: BTreeMap<ReplicaId, BTreeSet<String>>,
    /// For each node, the number of events checked so far, and when its view last changed.
    events: BTreeMap<NodeIndex, (usize, Duration)>,
}

impl FaultFreeChecker {
    fn check(&mut self, simulation: &Simulation) -> Result<(), String> {
        for role in &self.roles {
            let running = simulation.running(&role.name);
            if running.len() > role.count as usize {
                return Err(format!("{} instances of {:?}: {running:?}", running.len(), role.name));
            }
        }
        for node in simulation.alive() {
            self.check_stops_follow_settle_time(simulation, node)?;
            let Some(status) = simulation.status(node) else { continue };
            self.shown.entry(status.replica).or_default().insert(status.fingerprint.clone());
        }
        for node in simulation.alive() {
            let Some(status) = simulation.status(node).filter(|status| status.agreed) else { continue };
            for member in status.members.iter().filter(|member| member.in_view) {
                if !self.shown.get(&member.replica).is_some_and(|shown| shown.contains(&status.fingerprint)) {
                    return Err(format!("{node:?} agrees on a fingerprint that {} never had", member.node));
                }
            }
        }
        Ok(())
    }

    /// A node stops a task only if its view has been the same for the settle time.
    fn check_stops_follow_settle_time(&mut self, simulation: &Simulation, node: NodeIndex) -> Result<(), String> {
        let (seen, changed) = self.events.entry(node).or_default();
        let events = simulation.events(node);
        for event in &events[*seen..] {
            match event {
                Event::Joined { .. } | Event::Rejoined { .. } | Event::Down { .. } => *changed = simulation.elapsed(),
                Event::RoleStopped { role, .. } if simulation.elapsed() < *changed + Timing::lan().settle => {
                    return Err(format!("{role:?} was stopped at {node:?} without convergence"));
                }
                _ => {}
            }
        }
        *seen = events.len();
        Ok(())
    }
}

/// Nodes join one after the other, and take over some of the roles of the first one.
fn grow_without_faults(seed: u64) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let mut simulation = Simulation::new(seed);
    let mut roles = vec![RoleSpec::new("two").count(2)];
    roles.extend((0..8).map(|number| RoleSpec::new(format!("r{number}"))));
    let mut calm = FaultFreeChecker { roles: roles.clone(), ..FaultFreeChecker::default() };
    for number in 0..5 {
        // With `Sticky`, roles move only while nodes join.
        let options = options(&format!("n{number}")).balance(Balance::Sticky);
        simulation.add(roles.iter().fold(options, |options, role| options.role(role.clone())));
        let pause = Duration::from_millis(rng.between(100, 2_000) as u64);
        run_and_check(&mut simulation, &mut calm, pause + if number == 0 { SECOND } else { Duration::ZERO })?;
    }
    run_and_check(&mut simulation, &mut calm, 15 * SECOND)?;
    if !simulation.all_converged() {
        return Err("a calm cluster does not converge".to_owned());
    }
    for role in &roles {
        let running = simulation.running(&role.name).len();
        if running != role.count as usize {
            return Err(format!("{running} instances of {:?} in the end", role.name));
        }
    }
    Ok(())
}

/// One of four nodes is cut off, and a fifth joins before the others detect that. No node may agree on behalf of the
/// one that is cut off.
pub(crate) fn join_while_one_is_cut_off(seed: u64) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    let nodes: Vec<_> = (0..4).map(|number| simulation.add(options(&format!("n{number}")))).collect();
    let mut calm = FaultFreeChecker::default();
    run_and_check(&mut simulation, &mut calm, 5 * SECOND)?;
    simulation.network().cut(&nodes[3..], &nodes[..3]).keep();
    let fifth = simulation.add(options("n4"));
    simulation.network().cut(&nodes[3..], &[fifth]).keep();
    run_and_check(&mut simulation, &mut calm, 15 * SECOND)
}

fn run_and_check(simulation: &mut Simulation, calm: &mut FaultFreeChecker, span: Duration) -> Result<(), String> {
    let mut complaint = None;
    let _ = simulation.run_until(span, |simulation| {
        complaint = calm.check(simulation).err();
        complaint.is_some()
    });
    complaint.map_or(Ok(()), Err)
}

#[test]
fn a_cluster_grows_without_faults() {
    for seed in 0..20 {
        grow_without_faults(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    }
}
