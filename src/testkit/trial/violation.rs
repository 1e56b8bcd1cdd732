//! The report of an invariant that did not hold, with the details to find the cause.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use super::{BrokenInvariant, Plan, Trial, TrialRun};
use crate::id::ReplicaId;

/// The error of a failed [`Trial`]: an invariant was violated.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("seed {seed}, {nodes} nodes, plan {}: at {at:?} \"{invariant}\" did not hold: {why}", plan.name())]
#[non_exhaustive]
pub struct Violation {
    /// The seed that reproduces the trial.
    pub seed: u64,
    /// The initial number of nodes.
    pub nodes: usize,
    /// The kind of faults that the trial injected.
    pub plan: Plan,
    /// The name of the first violated invariant.
    pub invariant: String,
    /// A description of the violation.
    pub why: String,
    /// The virtual time of the violation.
    pub at: Duration,
    /// The trial's last actions before the violation.
    pub last: Vec<String>,
    /// The state of every node, as text.
    pub scene: Vec<String>,
}

impl Violation {
    pub(super) fn new(trial: &Trial, trial_run: &TrialRun, (invariant, why): BrokenInvariant) -> Self {
        Self {
            seed: trial.seed,
            nodes: trial.nodes,
            plan: trial_run.profile.plan,
            invariant: invariant.to_owned(),
            why,
            at: trial_run.simulation.elapsed(),
            last: trial_run.log.lines(),
            scene: describe_nodes(trial_run),
        }
    }

    /// Returns a multi-line report with the violation, the trial's last actions and every node's state.
    #[doc(alias = "report")]
    pub fn story(&self) -> String {
        let lines = |lines: &[String]| lines.iter().map(|line| format!("  {line}\n")).collect::<String>();
        format!("{self}\nwhat was done last:\n{}what the nodes see:\n{}", lines(&self.last), lines(&self.scene))
    }
}

fn describe_nodes(trial_run: &TrialRun) -> Vec<String> {
    let simulation = &trial_run.simulation;
    let mut lines = Vec::new();
    for node in simulation.nodes() {
        let Some(status) = simulation.status(node) else {
            lines.push(format!("{node:?} does not run"));
            continue;
        };
        let members = status.members.iter().map(|member| {
            let view = if member.in_view { "in view " } else { "" };
            format!("{}#{} {view}{:?}", member.node, short_replica_id(member.replica), member.liveness)
        });
        let members: Vec<String> = members.collect();
        let still = if simulation.is_paused(node) { ", stands still" } else { "" };
        lines.push(format!(
            "{node:?} {:?}, agreed: {}{still}, {}: {}",
            status.phase,
            status.agreed,
            status.fingerprint,
            members.join(", ")
        ));
        lines.push(format!("    {:?} {:?}", simulation.store(node).digest(), simulation.store(node).stats()));
        if let Some(engine) = simulation.engine(node) {
            lines.push(format!("    {:?}", engine.stats()));
        }
        let events = simulation.events(node);
        lines.extend(events[events.len().saturating_sub(6)..].iter().map(|event| format!("    {event:?}")));
    }
    let roles = simulation.alive().first().and_then(|node| simulation.status(*node)).map(|status| &status.roles);
    for role in roles.into_iter().flatten() {
        lines.push(format!("{:?} runs on {:?}", role.spec.name, simulation.running(&role.spec.name)));
    }
    lines
}

fn short_replica_id(replica: ReplicaId) -> String {
    format!("{:016x}", replica.0)[..6].to_owned()
}

/// The last actions of a trial.
#[derive(Debug, Default)]
pub(super) struct TrialActionLog(VecDeque<(Duration, String)>);

impl TrialActionLog {
    const MAX_LINES: usize = 40;

    pub(super) fn push(&mut self, at: Duration, what: fmt::Arguments<'_>) {
        if self.0.len() == Self::MAX_LINES {
            self.0.pop_front();
        }
        self.0.push_back((at, what.to_string()));
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.0.iter().map(|(at, what)| format!("{at:>12.3?} {what}")).collect()
    }
}
