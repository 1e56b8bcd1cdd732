//! The simulator's own count of voters, against which it checks each start of a role that needs a majority.
//!
//! It reads neither rosters nor rows of absent nodes. A process *knows* a voter once both were in a view that agreed,
//! or once a member of such a view knew it. A voter stops counting only for the reasons that the guide lists: it
//! leaves, an operator forgets it, another process takes its name, its directory moves, or a side with a majority
//! evicts it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Simulation;
use crate::engine::{Command, Engine, Event, EvictionReason, Input, Output, Status};
use crate::id::{NodeId, ReplicaId};
use crate::roles::PartitionPolicy;

#[derive(Debug, Default)]
pub(super) struct VoterLedger {
    /// The voters that each process knows.
    known: BTreeMap<ReplicaId, BTreeSet<NodeId>>,
    /// The processes that have voted in a view that agreed.
    names: BTreeMap<ReplicaId, NodeId>,
    /// The latest process with each name.
    holders: BTreeMap<NodeId, ReplicaId>,
    leavers: BTreeSet<ReplicaId>,
    first_start_without_majority: Option<String>,
}

impl VoterLedger {
    pub(super) fn on_boot(&mut self, node: &NodeId, process: ReplicaId) {
        self.holders.insert(node.clone(), process);
    }

    pub(super) fn on_input(&mut self, process: ReplicaId, input: &Input) {
        match input {
            Input::Command(Command::Leave { .. }) => {
                self.leavers.insert(process);
                self.strike_process(process);
            }
            Input::Command(Command::Evict { node, .. }) => self.strike(node),
            _ => {}
        }
    }

    pub(super) fn on_output(&mut self, now: Duration, process: ReplicaId, engine: &Engine, output: &Output) {
        match output {
            Output::Status(status) => self.on_status(status),
            Output::Event(Event::Evicted { replica, why: EvictionReason::Replaced })
                if self.names.get(replica).is_some_and(|node| self.holders.get(node) != Some(replica)) =>
            {
                self.strike_process(*replica);
            }
            // The eviction need not be followed by an agreed status: another voter may have just fallen silent.
            Output::Event(Event::Evicted { replica, why: EvictionReason::DownTooLong | EvictionReason::Quota })
                if self.minority_of(process, engine).is_none() =>
            {
                self.strike_process(*replica);
            }
            Output::StartRole(start) if start.spec.partition == PartitionPolicy::Majority => {
                self.check_start(now, process, engine, &start.spec.name);
            }
            _ => {}
        }
    }

    fn on_status(&mut self, status: &Status) {
        for member in status.members.iter().filter(|member| member.non_voting) {
            self.strike(&member.node);
        }
        if !status.agreed {
            return;
        }
        let (mut known, mut present) = (BTreeSet::new(), BTreeSet::new());
        for member in status.members.iter().filter(|member| member.in_view) {
            known.extend(self.known.get(&member.replica).into_iter().flatten().cloned());
            if !member.non_voting && !self.leavers.contains(&member.replica) {
                self.names.insert(member.replica, member.node.clone());
                present.insert(member.node.clone());
            }
        }
        known.extend(present.iter().cloned());
        let is_evicted = |node: &&NodeId| status.members.iter().all(|member| member.node != **node);
        let has_majority = 2 * present.len() > known.len();
        let evicted: Vec<NodeId> = known.iter().filter(|node| has_majority && is_evicted(node)).cloned().collect();
        self.known.insert(status.replica, known);
        for node in &evicted {
            self.strike(node);
        }
    }

    fn check_start(&mut self, now: Duration, process: ReplicaId, engine: &Engine, role: &str) {
        // A task may restart after a failure until its side has agreed to stop it.
        if engine.assignment().1.is_blocked_by_partition_policy(role) {
            return;
        }
        if let Some(minority) = self.minority_of(process, engine) {
            self.first_start_without_majority
                .get_or_insert(format!("at {now:?}, {process} started {role:?} with {minority}"));
        }
    }

    /// Describes the view of a process, if it has at most half of the voters that the process knows.
    fn minority_of(&self, process: ReplicaId, engine: &Engine) -> Option<String> {
        let voters = engine.placement_input().candidates.iter().filter(|candidate| candidate.is_voter);
        let present: BTreeSet<&NodeId> = voters.map(|candidate| &candidate.node).collect();
        let mut known = present.clone();
        known.extend(self.known.get(&process).into_iter().flatten());
        (2 * present.len() <= known.len()).then(|| format!("only {present:?} of the voters {known:?}"))
    }

    fn strike_process(&mut self, process: ReplicaId) {
        if let Some(node) = self.names.get(&process).cloned() {
            self.strike(&node);
        }
    }

    fn strike(&mut self, node: &NodeId) {
        for known in self.known.values_mut() {
            known.remove(node);
        }
    }
}

impl Simulation {
    /// Begins to count voters, for [`Self::start_without_majority`].
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn count_voters(&mut self) {
        self.voters.get_or_insert_default();
    }

    /// Describes the first start of a role that needs a majority, on a node whose view had none.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn start_without_majority(&self) -> Option<&str> {
        self.voters.as_ref()?.first_start_without_majority.as_deref()
    }
}
