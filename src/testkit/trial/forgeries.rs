//! An attacker without a key, which forges datagrams in the names of members.
//!
//! A cluster without a key believes them for a moment: it loses members and moves roles without a true cause. So the
//! attack is the last phase of a trial, and the cluster has to come back to where it was.

use std::time::Duration;

use super::super::rng::Rng;
use super::{BrokenInvariant, TrialRun};
use crate::crdt::{NodeNamePrecedence, RosterEntry};
use crate::id::{NodeId, ReplicaId};
use crate::membership::{Identity, MemberRecord, SwimState};
use crate::testkit::Simulation;
use crate::testkit::internals::Attacker;
use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, Stamp};

/// The variant numbers of messages between engines, as in `src/engine/protocol/message.rs`.
const ROSTER_MESSAGE_TAG: u32 = 2;
const MEMBER_UPDATE_MESSAGE_TAG: u32 = 3;
const LEAVE_MESSAGE_TAG: u32 = 8;

/// The share of trials that end with an attack, in percent.
const ATTACK_TRIAL_PERCENT: usize = 15;

/// How long a forgery may take to show its effect.
const FORGERY_EFFECT_DELAY: Duration = Duration::from_secs(3);

/// How long the cluster may take to recover. A forged process keeps an address for ten times the time of a suspicion.
const ATTACK_RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);

/// Sends one forged datagram to a random node, about a random node. Returns what it says.
pub(super) fn send_forged_datagram(simulation: &mut Simulation, rng: &mut Rng) -> String {
    let nodes = simulation.nodes();
    let [from, to, about] = [(); 3].map(|()| *rng.pick(&nodes));
    let attacker = Attacker::in_name_of(simulation, from);
    let invented = ReplicaId(rng.next());
    let (address, node) = (simulation.hosts[about.0].address, simulation.name(about));
    let replica = simulation.store(about).replica();
    let own = Identity { address, node: node.clone(), replica, boot: MAX_ACCEPTED_PEER_TIME_MS, renewal: 0 };
    let alive = |identity| {
        (MEMBER_UPDATE_MESSAGE_TAG, vec![MemberRecord { identity, incarnation: 0, state: SwimState::Alive }])
    };
    let name_right = NodeNamePrecedence::for_first_holder(invented, Stamp(0));
    let admitted = |node: NodeId| (ROSTER_MESSAGE_TAG, vec![(invented, RosterEntry { length: 1, node, name_right })]);
    let what = match rng.below(4) {
        0 => {
            Attacker::in_name_of(simulation, about).says(simulation, to, &LEAVE_MESSAGE_TAG);
            "the goodbye"
        }
        1 => {
            attacker.says(simulation, to, &alive(Identity { address: ([192, 0, 2, 1], 9).into(), ..own }));
            "a second address"
        }
        2 => {
            attacker.says(simulation, to, &alive(Identity { replica: invented, ..own }));
            "a later process at the address"
        }
        _ => {
            attacker.says(simulation, to, &admitted(node));
            "an earlier holder of the name"
        }
    };
    format!("{to:?} gets a forgery: {what} of {about:?}")
}

impl TrialRun {
    /// Attacks some of the clusters that are at rest, and requires that they recover.
    pub(super) fn attack_healed_cluster(&mut self) -> Result<(), BrokenInvariant> {
        let mut rng = Rng::new(self.simulation.seed() ^ 0x666f_7267_6564);
        if self.keys.is_some() || !rng.percent(ATTACK_TRIAL_PERCENT) {
            return Ok(());
        }
        // The invariants assume that all senders are honest.
        self.invariants.clear();
        let rows = self.values_on_all_nodes();
        for _ in 0..rng.between(1, 4) {
            let what = send_forged_datagram(&mut self.simulation, &mut rng);
            self.log.push(self.simulation.elapsed(), format_args!("{what}"));
            self.run_checking_invariants_for(Duration::from_millis(rng.next() % 500))?;
        }
        self.run_checking_invariants_for(FORGERY_EFFECT_DELAY)?;
        let name = "forged datagrams do no lasting harm";
        self.await_health(ATTACK_RECOVERY_TIMEOUT).map_err(|(_, why)| (name, why))?;
        if self.values_on_all_nodes() == rows { Ok(()) } else { Err((name, "the rows have changed".to_owned())) }
    }

    /// The value of each key on each node.
    fn values_on_all_nodes(&self) -> Vec<Option<Vec<u8>>> {
        let value = |node, key: &str| self.simulation.store(node).get(self.history.table(), key.as_bytes());
        let of = |node| self.history.keys().map(move |key| value(node, key).map(|value| value.to_vec()));
        self.simulation.nodes().into_iter().flat_map(of).collect()
    }
}
