//! A reader never sees a part of a write, nor a write that counts twice. This holds whatever is lost, in whatever order
//! the rest arrives, and when nodes restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use unisono::Cluster;
use unisono::testkit::TestCluster;
use unisono::testkit::{NetworkRule, RuleGuard};
use unisono::{
    Table,
    table::{Merge, Watch},
};

use crate::seeds::Seeds;
use crate::workloads::folds::UNTIL_FOLDED;
use crate::workloads::tables::{KEY, Prices, Sums, drain_values, nodes};

const NAMES: [&str; 3] = ["larry", "gary", "mary"];

type Names = Table<u8, Merge<crdts::GSet<u32>>>;

/// The writes in a sum. The n-th write adds 4^n, so a write that counts twice is visible.
fn writes_in_sum(sum: i64) -> BTreeSet<u32> {
    let count = |write: &u32| (sum >> (2 * write)) & 3;
    (0..31)
        .filter(|write| count(write) > 0)
        .inspect(|write| assert_eq!(count(write), 1, "{write} in {sum:#x}"))
        .collect()
}

/// The values that one node has seen so far.
struct Reader {
    sums: (Sums, Watch<u8, i64>, BTreeSet<u32>),
    names: (Names, Watch<u8, crdts::GSet<u32>>, BTreeSet<u32>),
    prices: (Prices, Watch<u8, Vec<u32>>),
}

impl Reader {
    fn new(node: &Cluster) -> Self {
        let (sums, names, prices): (Sums, Names, Prices) =
            (node.table("sums").unwrap(), node.table("names").unwrap(), node.table("prices").unwrap());
        let watches = (sums.watch(), names.watch(), prices.watch());
        Self {
            sums: (sums, watches.0, BTreeSet::new()),
            names: (names, watches.1, BTreeSet::new()),
            prices: (prices, watches.2),
        }
    }

    fn write(&self, write: u32, replaced: &mut BTreeMap<u32, BTreeSet<u32>>) {
        self.sums.0.add(&KEY, 4_i64.pow(write)).unwrap();
        self.names.0.update(&KEY, |names| names.insert(write)).unwrap();
        let known = self.prices.0.get(&KEY).unwrap_or_default();
        let before = known.iter().flat_map(|price| replaced[price].clone()).chain(known.iter().copied()).collect();
        replaced.insert(write, before);
        self.prices.0.insert(&KEY, &write).unwrap();
    }

    /// Added values must stay, and a price must not appear together with a price that it replaced.
    async fn check(&mut self, replaced: &BTreeMap<u32, BTreeSet<u32>>) {
        let (sums, watch, last) = &mut self.sums;
        for sum in drain_values(watch, sums.get(&KEY)).await {
            let now = writes_in_sum(sum);
            assert!(now.is_superset(last), "no set of whole writes: {last:?} and then {now:?}");
            *last = now;
        }
        let (names, watch, last) = &mut self.names;
        for names in drain_values(watch, names.get(&KEY)).await {
            let now = names.read();
            assert!(now.is_superset(last), "no set of whole writes: {last:?} and then {now:?}");
            *last = now;
        }
        let (prices, watch) = &mut self.prices;
        for prices in drain_values(watch, prices.get(&KEY)).await {
            let outdated = prices.iter().find(|price| prices.iter().any(|other| replaced[other].contains(price)));
            assert_eq!(outdated, None, "no set of whole writes makes {prices:?}");
        }
    }
}

/// Loss, reordering, and one more fault that `chance` draws.
fn inject_faults(cluster: &TestCluster, chance: u64) -> [RuleGuard; 3] {
    let drawn = match chance % 4 {
        0 => NetworkRule::duplication(0.3),
        1 => NetworkRule::resets(0.3),
        2 => NetworkRule::flips(0.1),
        _ => NetworkRule::no_streams(),
    };
    [NetworkRule::loss(0.3), NetworkRule::reordering(0.3, Duration::from_millis(300)), drawn]
        .map(|rule| cluster.network().add(rule))
}

#[test]
fn readers_only_see_whole_writes() {
    TestCluster::run_seeds(Seeds { quick: 5, long: 20 }.range(), write_and_check);
}

async fn write_and_check(cluster: TestCluster) {
    let mut readers = nodes(&cluster, NAMES).await.map(|node| Reader::new(&node));
    let (mut replaced, mut chance) = (BTreeMap::new(), cluster.seed());
    let mut rules = inject_faults(&cluster, chance);
    for write in 0..30 {
        chance = chance.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        let at = usize::try_from(chance >> 33).unwrap() % 3;
        if write % 6 == 5 {
            // A node restarts, and the share of its former process is folded later.
            rules.into_iter().for_each(RuleGuard::heal);
            cluster.assert_converged().await;
            cluster.crash(NAMES[at]);
            cluster.advance(Duration::from_secs(3)).await;
            readers[at] = Reader::new(&cluster.restart(NAMES[at]).await.unwrap());
            cluster.assert_converged().await;
            cluster.advance(Duration::from_secs(5)).await;
            rules = inject_faults(&cluster, chance >> 50);
        }
        readers[at].write(write, &mut replaced);
        for _ in 0..4 {
            cluster.advance(Duration::from_millis((chance >> 40) % 100)).await;
            for reader in &mut readers {
                reader.check(&replaced).await;
            }
        }
    }
    rules.into_iter().for_each(RuleGuard::heal);
    cluster.assert_converged().await;
    cluster.advance(UNTIL_FOLDED).await;
    for reader in &mut readers {
        reader.check(&replaced).await;
        assert_eq!(reader.sums.2, (0..30).collect());
    }
    // Nothing is left of replaced shares: at most one share per node, and one fold.
    let rows = |table| cluster.node(NAMES[0]).snapshot().table(table).unwrap().rows;
    assert_eq!([rows("prices"), rows("sums"), rows("names")], [1, 4, 3]);
}
