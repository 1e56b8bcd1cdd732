//! Records facts for the invariants during a trial: which nodes left, since when the cluster is undisturbed, and
//! whether there are islands.

use super::fault_rules::ActiveFaultRules;
use super::{BrokenInvariant, TrialRun};
use crate::crdt::Dot;
use crate::engine::{Event, Liveness, Reply, RequestId};
use crate::testkit::NodeIndex;

impl TrialRun {
    /// Checks the nodes that have left as asked: the rows that they handed over must still exist.
    pub(super) fn check_departed_nodes(&mut self) -> Result<(), BrokenInvariant> {
        let gone = self.nemesis.take_departed_nodes(&self.simulation);
        for leaver in &gone {
            self.facts.leaving.retain(|node| *node != leaver.node);
            let lost = self.mark_lost_writes();
            let mut replies = self.simulation.replies(leaver.node).iter().skip(leaver.replies);
            let reply = replies.find(|(request, _)| *request == RequestId(0)).map(|(_, reply)| reply.clone());
            self.log.push(self.simulation.elapsed(), format_args!("{:?} left: {reply:?}, lost {lost:?}", leaver.node));
            if let Some(role) = self.simulation.cut_off(leaver.node) {
                let why = format!("{:?} says {reply:?}, and its task of {role:?} still ran", leaver.node);
                return Err(("a node that leaves cuts no work off", why));
            }
            let own = self.simulation.store(leaver.node).replica();
            // The node that took over its rows may have ended meanwhile.
            let others_stayed = self.nemesis.ended_at < leaver.since && gone.len() == 1;
            self.nemesis.ended_at = self.simulation.elapsed();
            if others_stayed && reply == Some(Reply::Left) && lost.iter().any(|dot| dot.replica == own) {
                let why = format!("{:?} ({own}) left in order and these of its writes are lost: {lost:?}", leaver.node);
                return Err(("an orderly leave leaves nothing behind", why));
            }
            let whole = self.facts.healthy_since.is_some_and(|since| since < leaver.since);
            let whole = whole && !self.transport_faults.was_active_since(leaver.since);
            let heirs = self.running_nodes_not_leaving().iter().any(|node| leaver.successors.contains(node));
            if others_stayed && whole && heirs && reply != Some(Reply::Left) {
                let why = format!("{:?} ({own}) left a whole cluster and says {reply:?}", leaver.node);
                return Err(("a node leaves a whole cluster in order", why));
            }
        }
        Ok(())
    }

    pub(super) fn update_fault_facts(&mut self) {
        let now = self.simulation.elapsed();
        self.transport_faults.update_last_active(now);
        let still: Vec<NodeIndex> =
            self.simulation.nodes().into_iter().filter(|node| self.simulation.is_paused(*node)).collect();
        self.facts.healthy_since = match self.facts.healthy_since {
            _ if self.active_fault_rules().any(ActiveFaultRules::has_severe_rule) || !still.is_empty() => None,
            None => self.simulation.all_converged().then_some(now),
            since => since,
        };
        self.update_healthy_pairs();
        self.record_fault_affected_pairs();
        self.facts.last_paused.extend(still.into_iter().map(|node| (node, now)));
    }

    /// All rules of the network that are in force.
    fn active_fault_rules(&self) -> impl Iterator<Item = &ActiveFaultRules> {
        [&self.nemesis.rules, &self.transport_faults.rules].into_iter().chain(self.keys.iter().map(|keys| &keys.rules))
    }

    /// Updates the undisturbed pairs of nodes, see
    /// [`TrialGroundTruth::healthy_pairs`](super::TrialGroundTruth::healthy_pairs).
    fn update_healthy_pairs(&mut self) {
        let nodes = self.simulation.nodes();
        let holds = |one: NodeIndex, other: NodeIndex| {
            let replica = self.simulation.store(other).replica();
            let status = self.simulation.engine(one).and_then(|_| self.simulation.status(one));
            let members = status.map(|status| status.members.as_slice()).unwrap_or_default();
            members.iter().any(|member| member.replica == replica && member.liveness == Liveness::Alive)
        };
        let mut whole = std::mem::take(&mut self.facts.healthy_pairs);
        let now = self.simulation.elapsed();
        let check = self.profile.timing.membership.probe_timeout;
        for (at, one) in nodes.iter().enumerate() {
            for other in &nodes[at + 1..] {
                let (pair, ends) = ((*one, *other), [*one, *other]);
                let still = ends.iter().any(|node| self.simulation.is_paused(*node));
                let harsh = self.active_fault_rules().any(|rules| rules.has_severe_rule_between(*one, *other));
                if still || harsh {
                    whole.remove(&pair);
                    self.facts.undisturbed_since.remove(&pair);
                } else if now.saturating_sub(*self.facts.undisturbed_since.entry(pair).or_insert(now)) >= check
                    && holds(*one, *other)
                    && holds(*other, *one)
                {
                    whole.insert(pair);
                }
            }
        }
        self.facts.pairs_healthy_since_tick.retain(|pair| whole.contains(pair));
        self.facts.healthy_pairs = whole;
    }

    /// Records which nodes are disturbed, see
    /// [`TrialGroundTruth::had_fault_between_nodes_since`](super::TrialGroundTruth::had_fault_between_nodes_since).
    fn record_fault_affected_pairs(&mut self) {
        let (simulation, now) = (&self.simulation, self.simulation.elapsed());
        let nodes = simulation.nodes();
        for (at, one) in nodes.iter().enumerate() {
            let is_hindered = |other: &&NodeIndex| {
                simulation.is_paused(*one)
                    || simulation.is_paused(**other)
                    || !simulation.is_fault_free_between(*one, **other)
            };
            self.facts
                .last_disturbed
                .extend(nodes[at + 1..].iter().filter(is_hindered).map(|other| ((*one, *other), now)));
        }
    }

    pub(super) fn read_events(&mut self, node: NodeIndex) {
        let events = self.simulation.events(node);
        let from = self.events.insert(node, events.len()).unwrap_or_default();
        for event in &events[from..] {
            if let Event::Evicted { replica, .. } = event
                && self.facts.plan.can_evict_live_members()
            {
                let is_evicted = |other: &NodeIndex| self.simulation.store(*other).replica() == *replica;
                self.facts.has_evicted_live_member |= self.running_nodes_not_leaving().iter().any(is_evicted);
            }
        }
        if events[from..].contains(&Event::Ready) {
            self.detect_separate_clusters(node);
        }
    }

    /// Detects islands: a node became ready while another one is ready, and neither knows the other. From now on, one
    /// island may still hold rows that another has removed.
    fn detect_separate_clusters(&mut self, node: NodeIndex) {
        let apart = |one: NodeIndex, other: NodeIndex| {
            let engine = self.simulation.engine(one).filter(|_| self.simulation.store(one).is_open());
            engine.is_some_and(|engine| !engine.roster().is_admitted(self.simulation.store(other).replica()))
        };
        if self.simulation.engine(node).is_some_and(|engine| engine.remembered() == 1) {
            self.facts.founded.push((node, self.simulation.elapsed()));
        }
        let alive = self.simulation.alive();
        self.facts.islands |= alive.into_iter().any(|other| other != node && apart(node, other) && apart(other, node));
    }

    pub(super) fn mark_lost_writes(&mut self) -> Vec<Dot> {
        let alive = self.simulation.alive();
        let stores = alive.iter().map(|node| self.simulation.store(*node));
        // Leave out joining nodes: if its initial sync breaks off, a joining node forgets all rows and begins again.
        let others: Vec<_> = stores.filter(|store| store.is_open()).collect();
        self.history.mark_lost_writes(&others)
    }
}
