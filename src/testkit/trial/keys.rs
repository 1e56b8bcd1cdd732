//! The keys of a trial: rotations, nodes with a wrong key, and an attacker that records and changes datagrams.
//!
//! No invariant allows for the attacker or for a rotation. A node with a wrong key counts as cut off. These faults have
//! their own random number generator, so that the other faults of a seed stay the same.

use std::collections::BTreeSet;

use super::super::rng::Rng;
use super::fault_rules::ActiveFaultRules;
use super::forgeries::send_forged_datagram;
use super::{Plan, TrialRun};
use crate::encryption::{Key, Mode};
use crate::testkit::{NetworkRule, NodeIndex, NodeOptions};
use crate::wire;

/// The share of trials with keys, in percent.
const ENCRYPTED_TRIAL_PERCENT: usize = 35;

/// Where the counter of a sealed datagram is.
const SEAL_COUNTER_BYTE_RANGE: std::ops::Range<usize> = 26..34;

/// The keys of a trial that has some.
#[derive(Debug)]
pub(super) struct TrialEncryptionKeys {
    rng: Rng,
    /// The percentage of steps with a step of the rotation, an attack, and a wrong key.
    percent: [usize; 3],
    /// The key that was removed, the one that all nodes had at the start of this rotation, and the next one.
    keys: [Key; 3],
    /// Whether nodes add the next key, or remove the present one.
    adds: bool,
    /// The nodes that have taken the present step of the rotation.
    done: BTreeSet<NodeIndex>,
    /// The node with a wrong key, and the cut that this amounts to.
    wrong_key_node: Option<NodeIndex>,
    pub(super) rules: ActiveFaultRules,
}

/// `None` without the feature `encryption`.
fn random_encryption_key(rng: &mut Rng) -> Option<Key> {
    Key::from_bytes(&std::array::from_fn(|_| rng.next().to_be_bytes()[0])).ok()
}

impl TrialEncryptionKeys {
    pub(super) fn from_seed(seed: u64, plan: Plan) -> Option<Self> {
        let mut rng = Rng::new(seed ^ 0x6b65_7973);
        let keys =
            [random_encryption_key(&mut rng)?, random_encryption_key(&mut rng)?, random_encryption_key(&mut rng)?];
        let wrong = if plan == Plan::Lossy { 0 } else { *rng.pick(&[0, 2, 6]) };
        let percent = [*rng.pick(&[0, 20, 80]), *rng.pick(&[0, 30, 100]), wrong];
        let (done, rules) = Default::default();
        rng.percent(ENCRYPTED_TRIAL_PERCENT).then_some(Self {
            rng,
            percent,
            keys,
            adds: true,
            done,
            wrong_key_node: None,
            rules,
        })
    }

    /// The keys that a node should hold now.
    fn expected_keys(&self, node: NodeIndex) -> Vec<Key> {
        let [_, present, next] = self.keys.clone();
        match (self.adds, self.done.contains(&node)) {
            (true, false) => vec![present],
            (false, true) => vec![next],
            _ if node.0.is_multiple_of(2) => vec![present, next],
            _ => vec![next, present],
        }
    }
}

impl TrialRun {
    /// Adds the keys to the options of the next node.
    pub(super) fn options_with_encryption_keys(&mut self, options: NodeOptions) -> NodeOptions {
        let Some(keys) = &self.keys else { return options };
        let new = NodeIndex(self.simulation.nodes().len());
        let options = options.keys(&keys.expected_keys(new), Mode::Require);
        if let Some(wrong) = keys.wrong_key_node {
            self.record_wrong_key_as_partition(wrong, &[new]);
        }
        options
    }

    pub(super) fn step_encryption_key_faults(&mut self) {
        let Some(keys) = &mut self.keys else { return };
        let [rotates, attacks, is_wrong] = keys.percent.map(|percent| keys.rng.percent(percent));
        let done = [
            rotates.then(|| self.step_key_rotation()),
            attacks.then(|| self.inject_attack_datagram()),
            is_wrong.then(|| self.toggle_wrong_encryption_key()),
        ];
        for what in done.into_iter().flatten().flatten() {
            self.log.push(self.simulation.elapsed(), format_args!("{what}"));
        }
    }

    /// Lets one node take its next step of the key rotation.
    fn step_key_rotation(&mut self) -> Option<String> {
        let keys = self.keys.as_mut()?;
        let left: Vec<_> = self.simulation.nodes().into_iter().filter(|node| !keys.done.contains(node)).collect();
        if left.is_empty() {
            if !keys.adds {
                keys.keys.rotate_left(1);
                keys.keys[2] = random_encryption_key(&mut keys.rng)?;
            }
            keys.adds = !keys.adds;
            keys.done.clear();
            return None;
        }
        let node = Some(*keys.rng.pick(&left)).filter(|node| !self.simulation.is_paused(*node))?;
        keys.done.insert(node);
        let held = (keys.wrong_key_node != Some(node)).then(|| keys.expected_keys(node))?;
        self.simulation.set_keys(node, &held, Mode::Require);
        Some(format!("{node:?} holds {held:?}"))
    }

    /// Gives one node a key that was removed or never used, or gives it the right ones again.
    fn toggle_wrong_encryption_key(&mut self) -> Option<String> {
        if let Some(node) = self.restore_correct_keys() {
            return Some(format!("{node:?} has the right keys again"));
        }
        let (keys, mut others) = (self.keys.as_mut()?, self.simulation.nodes());
        let node = others.remove(keys.rng.below(others.len()));
        keys.wrong_key_node = Some(node);
        self.simulation.set_keys(node, &keys.keys[..1], Mode::Require);
        self.record_wrong_key_as_partition(node, &others);
        self.update_fault_facts();
        Some(format!("{node:?} has a wrong key"))
    }

    /// Records a wrong key as a cut for the invariants. The network itself is not cut.
    fn record_wrong_key_as_partition(&mut self, node: NodeIndex, others: &[NodeIndex]) {
        if let Some(keys) = &mut self.keys {
            let cut = NetworkRule::cut().between(&[node], others);
            keys.rules.add(crate::testkit::Network::default().add(cut.clone()), cut, true);
        }
    }

    /// Gives the node with a wrong key the right keys again, and returns that node.
    pub(super) fn restore_correct_keys(&mut self) -> Option<NodeIndex> {
        let keys = self.keys.as_mut()?;
        let node = keys.wrong_key_node.take()?;
        keys.rules.clear();
        self.simulation.set_keys(node, &keys.expected_keys(node), Mode::Require);
        Some(node)
    }

    /// Sends a recorded datagram again, perhaps changed or between other addresses, or a plain forgery.
    fn inject_attack_datagram(&mut self) -> Option<String> {
        let (rng, simulation) = (&mut self.keys.as_mut()?.rng, &mut self.simulation);
        let captured = Some(simulation.captured()).filter(|captured| !captured.is_empty())?;
        let age = *rng.pick(&[4, 100, usize::MAX]);
        let mut datagram = rng.pick(&captured[captured.len().saturating_sub(age)..]).clone();
        let other = simulation.address(*rng.pick(&simulation.nodes()));
        let mut bytes = datagram.bytes.to_vec();
        let (at, attack) = (rng.between(10, bytes.len() - 1), rng.below(8));
        match attack {
            0 => return Some(send_forged_datagram(simulation, rng)),
            1 => datagram.to = other,
            2 => datagram.from = other,
            3 => std::mem::swap(&mut datagram.from, &mut datagram.to),
            4 => bytes[at] ^= 1 << rng.below(8),
            5 => bytes.truncate(at),
            6 => bytes.get_mut(SEAL_COUNTER_BYTE_RANGE)?.fill(0xff),
            _ => {}
        }
        datagram.bytes = wire::finish_datagram(bytes);
        let how = ["elsewhere", "with another source", "back", "changed", "cut", "with the last counter", "again"];
        let what = format!("a datagram is sent {}: {} to {}", how[attack - 1], datagram.from, datagram.to);
        simulation.inject(datagram);
        Some(what)
    }
}
