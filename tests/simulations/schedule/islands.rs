//! Groups that wrote separately and then meet: two islands, one cluster whose halves evicted each other, a node that
//! wrote before it joined, and a joiner that comes while the roster changes.
//!
//! Such groups cannot trust each other's contexts at first: each side collected tombstones that the other never
//! received. So the order is: unite the rosters, repair all buckets, and only then join the contexts. No live key may
//! be lost. A key whose removal was collected on one side may come back; the test counts those.

use unisono::internal::id::ReplicaId;

use super::Rng;
use super::counts::Counts;
use super::network::pull;
use super::profile::Profile;
use super::world::World;

impl World {
    /// Makes one cluster of all islands: unites the rosters, readmits evicted live replicas, and repairs every pair by
    /// buckets before any replica joins a context.
    fn merge_islands(&mut self) {
        let alive: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        let mut all = self.nodes[0].roster().clone();
        for node in &self.nodes {
            all.join(node.roster());
        }
        for id in alive {
            all.readmit(id);
        }
        for node in &mut self.nodes {
            node.set_roster(all.clone());
        }
        // First buckets between all pairs, also within an island. A node that joins the context of the other side
        // learns dots whose rows that side has collected, or deleted with their owners, and which the node may not have
        // yet. Repeat until nothing changes: buckets ignore tombstones where the live rows agree, and a third node may
        // bring a row that such a tombstone outranks.
        for _ in 0..5 {
            let sums = |world: &Self| -> Vec<_> { world.nodes.iter().map(|node| node.store.table_digests()).collect() };
            let before = sums(self);
            for a in 0..self.nodes.len() {
                for b in 0..a {
                    self.exchange_buckets(a, b);
                }
            }
            if sums(self) == before {
                break;
            }
        }
        // An ordinary pull brings the ignored tombstones, and with them the contexts.
        for a in 0..self.nodes.len() {
            for b in (0..self.nodes.len()).filter(|b| *b != a) {
                pull(&mut self.rng, self.wall_ms, &mut self.nodes, a, b);
            }
        }
    }

    /// Joiners complete their pull within their island.
    fn finish_joiners(&mut self) {
        for i in 0..self.nodes.len() {
            let Some(contact_node) = self.nodes[i].contact_node.and_then(|id| self.index_of(id)) else { continue };
            pull(&mut self.rng, self.wall_ms, &mut self.nodes, i, contact_node);
            self.nodes[i].become_ready();
        }
        self.net.sessions.clear();
    }

    /// The islands meet, continue as one cluster, and heal.
    fn merge_and_continue(&mut self) -> Result<Counts, String> {
        self.wait_for_all_expiries();
        self.finish_joiners();
        self.merge_islands();
        self.check("after uniting")?;
        let islands: Vec<_> = self.nodes.iter().map(|node| node.island).collect();
        for node in &mut self.nodes {
            node.island = 0;
        }
        self.run(1_000)?;
        // The checks must know which nodes came from islands.
        for (node, island) in self.nodes.iter_mut().zip(islands) {
            node.island = island;
        }
        self.heal_and_check()?;
        Ok(self.counts)
    }
}

/// Runs `scenario` with `seeds` seeds and adds up the counters.
fn run_seeds(seeds: u64, scenario: impl Fn(Rng) -> Result<Counts, String>) -> Counts {
    let mut total = Counts::default();
    for seed in 0..seeds {
        match scenario(Rng::new(seed)) {
            Ok(counts) => total = total + counts,
            Err(why) => panic!("seed {seed}: {why}"),
        }
    }
    total
}

#[test]
fn two_islands_merge_without_losing_a_key() {
    let total = run_seeds(200, |mut rng| {
        let profile = Profile::new(&mut rng);
        let sizes = [rng.between(2, 3), rng.between(2, 3)];
        let mut world = World::new(rng, profile, &sizes);
        world.run(3_000)?;
        world.merge_and_continue()
    });
    println!("{total:?}");
    assert!(total.collected > 1_000, "{total:?}");
    assert!(total.came_back > 0, "no removal was collected on one side only: this tests nothing");
}

#[test]
fn a_node_that_wrote_before_it_joined_keeps_what_it_wrote() {
    let total = run_seeds(200, |mut rng| {
        let profile = Profile::new(&mut rng);
        let mut world = World::new(rng, profile, &[3, 1]);
        world.run(2_000)?;
        let mine = world.nodes[3].live_rows();
        world.finish_joiners();
        world.merge_islands();
        for (place, value) in mine {
            let has = |i: usize| world.nodes[i].live_rows().get(&place) == Some(&value);
            if has(3) && !(0..3).all(has) {
                return Err(format!("{place:?} was written before its author joined, and the others lack it"));
            }
        }
        world.merge_and_continue()
    });
    println!("{total:?}");
}

/// During a long partition the halves evict each other, write, and collect tombstones.
#[test]
fn halves_that_evicted_each_other_take_each_other_back() {
    let total = run_seeds(200, |mut rng| {
        let mut profile = Profile::new(&mut rng);
        profile.most_nodes = 4;
        let mut world = World::new(rng, profile, &[4]);
        world.run(200)?;
        world.finish_joiners();
        world.net.clear();
        for node in &mut world.nodes {
            node.queue.clear();
        }
        let halves: [Vec<ReplicaId>; 2] = [0, 2].map(|i| vec![world.nodes[i].id, world.nodes[i + 1].id]);
        world.exchange_rosters();
        for (i, node) in world.nodes.iter_mut().enumerate() {
            node.island = i / 2;
            let others = &halves[1 - i / 2];
            node.change_roster(|roster| {
                for other in others {
                    roster.evict(*other);
                }
            });
        }
        world.run(2_000)?;
        world.merge_and_continue()
    });
    println!("{total:?}");
    assert!(total.came_back > 0, "nothing came back: this tests nothing");
}

/// While `contact_node` admits a joiner, another member evicts a dead node. A third member gets the two rosters only
/// later.
#[test]
fn a_joiner_comes_while_the_roster_changes_elsewhere() {
    let total = run_seeds(200, |mut rng| {
        let mut profile = Profile::new(&mut rng);
        profile.keys = 3;
        let mut world = World::new(rng, profile, &[4]);
        world.run(150)?;
        world.exchange_rosters();
        // Nodes 2 and 3 crash at the same time. Node 0 readmits node 2, node 1 readmits node 3, and neither knows of
        // the other admission yet.
        world.start(2, 0);
        world.start(3, 1);
        let fingerprints: Vec<_> = world.nodes.iter().map(|node| node.roster().fingerprint()).collect();
        assert!(fingerprints[0] != fingerprints[1] && fingerprints[2] != fingerprints[3]);
        world.run(2_000)?;
        world.heal_and_check()?;
        Ok(world.counts)
    });
    println!("{total:?}");
}
