//! The faults end. All replicas exchange rosters, rows and reports, and then must be equal.

use std::collections::BTreeSet;

use super::network::{Body, Packet, pull};
use super::world::{World, claims};

impl World {
    /// Ends the faults, and checks that the replicas become equal, stay equal when delayed packets arrive, and collect
    /// their tombstones.
    pub(crate) fn heal_and_check(&mut self) -> Result<(), String> {
        self.wait_for_all_expiries();
        self.exchange_rosters();
        self.synchronise();
        self.repair_buckets();
        self.check("after repair")?;
        while let Some(packet) = self.net.deliver_random(&mut self.rng, 0) {
            self.deliver(packet);
        }
        self.check("after late packets")?;
        // A late roster may name a process that died together with its contact node.
        self.exchange_rosters();
        self.settle_reports();
        let collected = self.counts.collected;
        for i in 0..self.nodes.len() {
            self.collect(i);
        }
        self.counts.collected = collected;
        // If clocks differ by hours, stable time follows the slowest promise.
        if self.profile.skew_ms < 1_000 && self.tombstones().values().any(|count| *count > 0) {
            return Err(format!("tombstones stay although all is quiet: {:?}", self.nodes[0].store.reports()));
        }
        self.check("after the last collection")
    }

    /// Delivers the rosters to all replicas, and completes the initial syncs of joiners.
    pub(crate) fn exchange_rosters(&mut self) {
        let mut all = self.nodes[0].roster().clone();
        for node in &self.nodes {
            all.join(node.roster());
        }
        for node in &mut self.nodes {
            node.set_roster(all.clone());
        }
        self.net.sessions.clear();
        for i in 0..self.nodes.len() {
            let Some(contact_node) = self.nodes[i].contact_node else { continue };
            let j = self.index_of(contact_node).expect("a joiner without contact node was restarted");
            pull(&mut self.rng, self.wall_ms, &mut self.nodes, i, j);
            self.nodes[i].become_ready();
        }
    }

    /// Runs complete sessions between all pairs until nothing changes.
    pub(crate) fn synchronise(&mut self) {
        for _ in 0..10 {
            let before: Vec<_> = self.nodes.iter().map(|node| node.store.digest()).collect();
            for a in 0..self.nodes.len() {
                for b in (0..self.nodes.len()).filter(|b| *b != a) {
                    pull(&mut self.rng, self.wall_ms, &mut self.nodes, a, b);
                }
            }
            if self.nodes.iter().map(|node| node.store.digest()).eq(before) {
                return;
            }
        }
        panic!("sessions never come to rest");
    }

    /// Repairs by buckets where contexts are equal and rows are not.
    fn repair_buckets(&mut self) {
        for a in 0..self.nodes.len() {
            for b in 0..a {
                let (one, other) = (self.nodes[a].store.digest(), self.nodes[b].store.digest());
                if one.context == other.context && (one.root, one.owners) != (other.root, other.owners) {
                    self.counts.bucket_repairs += 1;
                    self.exchange_buckets(a, b);
                }
            }
        }
    }

    /// Repairs all buckets in both directions. It joins no contexts.
    pub(crate) fn exchange_buckets(&mut self, a: usize, b: usize) {
        let (one, other) = (&self.nodes[a], &self.nodes[b]);
        let hashes = (one.store.bucket_hashes(), other.store.bucket_hashes());
        let mut for_one = other.store.snapshot_for_bucket_repair(&hashes.0);
        let mut for_other = one.store.snapshot_for_bucket_repair(&hashes.1);
        while let Some(rows) = for_one.next_rows(200) {
            one.store.merge_buckets(one.now(self.wall_ms), rows);
        }
        while let Some(rows) = for_other.next_rows(200) {
            other.store.merge_buckets(other.now(self.wall_ms), rows);
        }
    }

    /// Delivers the promises of all replicas to all, until they cover all writes.
    pub(crate) fn settle_reports(&mut self) {
        for _ in 0..3 {
            self.wall_ms += 1_000;
            for from in 0..self.nodes.len() {
                let report = self.nodes[from].store.report(self.nodes[from].now(self.wall_ms));
                for to in 0..self.nodes.len() {
                    let contexts = self.nodes[from].contexts_to_send();
                    let (from, to) = (self.nodes[from].id, self.nodes[to].id);
                    self.deliver(Packet { from, to, body: Body::Reports(vec![report], contexts) });
                }
            }
        }
    }

    /// Checks that all replicas are equal, and equal to the oracle.
    pub(crate) fn check(&mut self, when: &str) -> Result<(), String> {
        let islands = self.nodes.iter().any(|node| node.island > 0);
        let first = &self.nodes[0];
        let (live, digest) = (first.live_rows(), first.store.digest());
        for node in &self.nodes {
            let who = node.id;
            if node.live_rows() != live {
                return Err(format!("{when}: {who} and {} hold different maps", first.id));
            }
            if let Some(dot) = self.oracle.dots().find(|dot| node.store.knows(*dot) != first.store.knows(*dot)) {
                return Err(format!("{when}: {who} and {} disagree on knowing {dot:?}", first.id));
            }
            let (ours, theirs) = (node.owner_rows(&claims()), first.owner_rows(&claims()));
            if ours != theirs {
                return Err(format!("{when}: {who} has the owner rows {ours:?}, {} has {theirs:?}", first.id));
            }
            if node.store.digest() != digest {
                return Err(format!("{when}: {who} has {:?}, {} has {digest:?}", node.store.digest(), first.id));
            }
            let resurrected = node.store.stats().resurrected;
            if resurrected > 0 && !islands {
                return Err(format!("{when}: {resurrected} rows came back at {who}"));
            }
        }
        if self.counts.bucket_repairs > 0 && !islands {
            return Err(format!("{when}: bucket repair was needed {} times", self.counts.bucket_repairs));
        }
        self.check_owner_rows(when)?;
        let expected = self.oracle.winners(|dot| first.store.knows(dot));
        for (place, value) in &expected {
            if live.get(place) != Some(value) {
                return Err(format!("{when}: {place:?} is {:?}, must be {value:?}", live.get(place)));
            }
        }
        let came_back = live.keys().filter(|place| !expected.contains_key(*place)).count();
        self.counts.came_back = self.counts.came_back.max(came_back);
        if came_back > 0 && !islands {
            return Err(format!("{when}: {came_back} removed keys are there"));
        }
        Ok(())
    }

    fn check_owner_rows(&self, when: &str) -> Result<(), String> {
        let alive: BTreeSet<_> = self.nodes.iter().map(|node| node.id).collect();
        let expected = self.oracle.owner_rows(&alive);
        for node in &self.nodes {
            let rows = node.owner_rows(&claims());
            if rows != expected {
                return Err(format!("{when}: owner rows at {}: {rows:?}, must be {expected:?}", node.id));
            }
        }
        Ok(())
    }
}
