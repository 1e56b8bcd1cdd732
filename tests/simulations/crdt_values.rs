//! Random trials of the types of `crdts` against a model, with splits, restarts, disks, restores and removed keys.
//!
//! The model is the set of the operations that a node has seen. It is a part of the value, so it travels and is removed
//! with it. Each type must read as those operations say, at each step.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::Cursor;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::crdts::merkle_reg::MerkleReg;
use unisono::crdts::{CmRDT, CvRDT, GCounter, GList, GSet, LWWReg, MVReg, Map, Orswot, PNCounter, VClock};
use unisono::internal::testkit::Rng;
use unisono::table::Merge;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Cluster, ReplicaId, Table, TableConfig};

use crate::seeds::{Seeds, run_all};
use crate::workloads::LONG;
use crate::workloads::backups::export;
use crate::workloads::durable::start;

const NODES: [&str; 3] = ["larry", "gary", "harry"];
const STEPS: u32 = 40;

/// Adds its number to each type, and removes an earlier one from those that can.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Operation {
    number: u32,
    removed: Option<u32>,
    /// The concurrent values of the registers, by the model.
    overwritten: BTreeSet<u32>,
}

#[derive(Default, Serialize, Deserialize)]
struct AllTypes {
    model: GSet<Operation>,
    set: Orswot<u32, ReplicaId>,
    map: Map<u32, Orswot<u32, ReplicaId>, ReplicaId>,
    clock: VClock<ReplicaId>,
    count: GCounter<ReplicaId>,
    balance: PNCounter<ReplicaId>,
    register: MVReg<u32, ReplicaId>,
    merkle: MerkleReg<[u8; 4]>,
    latest: LWWReg<u32, u32>,
    list: GList<u32>,
}

impl CvRDT for AllTypes {
    type Validation = Infallible;

    fn validate_merge(&self, _: &Self) -> Result<(), Infallible> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.model.merge(other.model);
        self.set.merge(other.set);
        self.map.merge(other.map);
        self.clock.merge(other.clock);
        self.count.merge(other.count);
        self.balance.merge(other.balance);
        self.register.merge(other.register);
        self.merkle.merge(other.merkle);
        self.latest.merge(other.latest);
        self.list.merge(other.list);
    }
}

impl CmRDT for AllTypes {
    type Op = (Operation, ReplicaId);
    type Validation = Infallible;

    fn validate_op(&self, _: &Self::Op) -> Result<(), Infallible> {
        Ok(())
    }

    fn apply(&mut self, (operation, actor): Self::Op) {
        let Self { model, set, map, clock, count, balance, register, merkle, latest, list } = self;
        let number = operation.number;
        set.apply(set.add(number, set.read_ctx().derive_add_ctx(actor)));
        map.apply(
            map.update(number % 2, map.read_ctx().derive_add_ctx(actor), |set, context| set.add(number, context)),
        );
        clock.apply(clock.inc(actor));
        count.apply(count.inc(actor));
        balance.apply(balance.inc(actor));
        register.apply(register.write(number, register.read_ctx().derive_add_ctx(actor)));
        merkle.apply(merkle.write(number.to_be_bytes(), merkle.read().hashes()));
        latest.update(number, number);
        list.apply(list.insert_after(list.last(), number));
        if let Some(removed) = operation.removed {
            set.apply(set.rm(removed, set.contains(&removed).derive_rm_ctx()));
            let context = map.read_ctx().derive_add_ctx(actor);
            map.apply(
                map.update(removed % 2, context, |set, _| set.rm(removed, set.contains(&removed).derive_rm_ctx())),
            );
            balance.apply(balance.dec(actor));
        }
        model.insert(operation);
    }
}

impl AllTypes {
    fn numbers(&self) -> BTreeSet<u32> {
        self.model.read().iter().map(|operation| operation.number).collect()
    }

    fn concurrent_numbers(&self) -> BTreeSet<u32> {
        &self.numbers() - &self.model.read().into_iter().flat_map(|operation| operation.overwritten).collect()
    }

    fn assert_matches_model(&self) {
        let all = self.numbers();
        let removed: Vec<_> = self.model.read().iter().filter_map(|operation| operation.removed).collect();
        let kept = &all - &removed.iter().copied().collect();
        assert_eq!(BTreeSet::from_iter(self.set.read().val), kept, "the set differs from the model");
        assert_eq!(BTreeSet::from_iter(self.map.values().flat_map(|set| set.val.read().val)), kept);
        assert_eq!(self.clock.iter().map(|dot| dot.counter).sum::<u64>(), all.len() as u64);
        assert_eq!(self.count.read(), all.len().into());
        assert_eq!(self.balance.read(), (all.len() - removed.len()).into());
        let concurrent = self.concurrent_numbers();
        assert_eq!(BTreeSet::from_iter(self.register.read().val), concurrent);
        assert_eq!(
            BTreeSet::from_iter(self.merkle.read().values().map(|bytes| u32::from_be_bytes(*bytes))),
            concurrent
        );
        assert_eq!(self.latest.val, all.last().copied().unwrap_or(0));
        assert_eq!(self.list.read::<BTreeSet<_>>(), all.iter().collect());
    }
}

fn values(node: &Cluster, is_durable: bool) -> Table<u8, Merge<AllTypes>> {
    let config = TableConfig::new("values");
    node.table(if is_durable { config.durable() } else { config }).unwrap()
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, |cluster| async move {
        let mut rng = Rng::new(seed);
        let is_durable = rng.percent(50);
        let read = |name: &str| values(&cluster.node(name), is_durable).get(&0).unwrap_or_default();
        for name in NODES {
            start(&cluster, name).await;
        }
        let mut split = None;
        let loss = rng.percent(30).then(|| cluster.network().add(NetworkRule::loss(0.05)));
        let mut backup = None;
        // The operations that no removal, restore or lost memory has reached.
        let mut owed = BTreeSet::new();
        for number in 1..=STEPS {
            let name = *rng.pick(&NODES);
            let node = cluster.node(name);
            let table = values(&node, is_durable);
            let seen = read(name).numbers();
            let step = rng.below(20);
            if crate::seeds::is_single_seed() {
                println!("{:?}: operation {number} is step {step} on {name}, which has {seen:?}", cluster.elapsed());
            }
            match step {
                0 | 1 => split = Some(cluster.partition(&[&[name]])),
                2 | 3 => split = None,
                4 | 5 => {
                    table.remove(&0).unwrap();
                    owed = &owed - &seen;
                }
                6 => {
                    node.wait_durable(LONG).await.unwrap();
                    if !is_durable {
                        let others = NODES.into_iter().filter(|other| *other != name);
                        owed = &owed & &others.flat_map(|other| read(other).numbers()).collect();
                    }
                    cluster.restart(name).await.unwrap().wait_ready(LONG).await.unwrap();
                }
                7 => table.update(&0, |_| ()).unwrap(),
                8 => match backup.take() {
                    None => backup = Some(export(&node).await),
                    Some(backup) => {
                        node.restore(Cursor::new(backup), &[]).await.unwrap();
                        owed.clear();
                        // It wins over each write with an earlier stamp, and clocks differ a little.
                        cluster.advance(Duration::from_millis(5)).await;
                    }
                },
                _ => {
                    let removed = seen.into_iter().nth(rng.below(20));
                    let operation =
                        |value: &AllTypes| Operation { number, removed, overwritten: value.concurrent_numbers() };
                    table.apply(&0, |value, actor| (operation(value), actor)).unwrap();
                    owed.insert(number);
                }
            }
            cluster.advance(Duration::from_millis(*rng.pick(&[0, 1, 50, 2_000]))).await;
            read(rng.pick::<&str>(&NODES)).assert_matches_model();
        }
        drop((split, loss));
        cluster.assert_converged().await;
        for value in NODES.map(read) {
            value.assert_matches_model();
            assert_eq!(owed.difference(&value.numbers()).next(), None, "an operation is lost");
        }
    });
}

#[test]
fn the_types_of_crdts_read_as_their_operations_say() {
    run_all(Seeds { quick: 40, long: 2_000 }, run_trial);
}
