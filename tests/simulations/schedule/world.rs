//! A cluster under a hostile schedule. The seed determines each step.
//!
//! ```text
//!   seed ─▶ Profile (number of nodes and keys, chances) ─▶ step, step, step … ─▶ heal ─▶ check
//! ```
//!
//! This has the simplest form of what the engine does around the store: it refuses messages of non-members, admits a
//! joiner at one contact node, lets it write after one complete pull, and spreads rosters and reports in packets that
//! may be lost or late.

use std::collections::BTreeMap;

use unisono::NodeId;
use unisono::internal::crdt::{NodeNamePrecedence, Roster, Value};
use unisono::internal::id::ReplicaId;
use unisono::internal::sabotage::{Rule, is_broken};
use unisono::internal::store::{OutboxBatch, RowUpdate, TableName};
use unisono::internal::time::Stamp;

use super::Rng;
use super::counts::Counts;
use super::network::{Body, Network, Packet, Progress, Session};
use super::oracle::{Oracle, Write};
use super::profile::{Action, Profile};
use super::replica::Replica;

/// The cluster and all its writes.
pub(crate) struct World {
    pub(crate) rng: Rng,
    pub(crate) profile: Profile,
    pub(crate) wall_ms: u64,
    pub(crate) nodes: Vec<Replica>,
    pub(crate) net: Network,
    pub(crate) oracle: Oracle,
    pub(crate) counts: Counts,
    boot: u64,
    values: u64,
}

/// The longest time to live of a row.
const MAX_TTL_MS: usize = 300;

/// The table of the owner rows.
pub(crate) fn claims() -> TableName {
    TableName::new("@claims").expect("a table name")
}

impl World {
    /// A cluster of islands with these sizes. Each island starts separately.
    pub(crate) fn new(mut rng: Rng, profile: Profile, islands: &[usize]) -> Self {
        let mut nodes = Vec::new();
        for (island, &size) in islands.iter().enumerate() {
            let mut roster = Roster::default();
            let ids: Vec<_> = (0..size).map(|_| ReplicaId(rng.next())).collect();
            for (i, id) in ids.iter().enumerate() {
                roster.admit(*id, node_id(nodes.len() + i), name_right(nodes.len() + i, 0));
            }
            for id in ids {
                let mut replica = Replica::new(id, roster.clone(), profile.skew(&mut rng));
                replica.island = island;
                replica.store.open();
                nodes.push(replica);
            }
        }
        let mut oracle = Oracle::default();
        oracle.authors_may_go_back = is_broken(Rule::ReuseId);
        Self {
            rng,
            profile,
            wall_ms: 1_700_000_000_000,
            nodes,
            net: Network::default(),
            oracle,
            counts: Counts::default(),
            boot: 1,
            values: 0,
        }
    }

    pub(crate) fn run(&mut self, steps: usize) -> Result<(), String> {
        for t in 0..steps {
            self.wall_ms += self.rng.below(3) as u64;
            let action = self.profile.draw_action(&mut self.rng, t);
            self.step(action)?;
            let fingerprint = self.nodes[0].roster().fingerprint();
            self.counts.differing_rosters +=
                usize::from(self.nodes.iter().any(|node| node.roster().fingerprint() != fingerprint));
        }
        Ok(())
    }

    fn step(&mut self, action: Action) -> Result<(), String> {
        let i = self.rng.below(self.nodes.len());
        if self.rng.percent(20) {
            self.expire(i);
        }
        match action {
            Action::Write if self.nodes[i].is_ready() => self.write(i)?,
            Action::Write => {}
            Action::Flush => self.flush(i),
            Action::Deliver => {
                for _ in 0..self.rng.between(1, 8) {
                    if let Some(packet) = self.net.deliver_random(&mut self.rng, self.profile.again_percent) {
                        self.deliver(packet);
                    }
                }
            }
            Action::Lose => self.net.lose(&mut self.rng),
            Action::OpenSession => self.open_session(i),
            Action::StepSession => self.step_session(),
            Action::Interrupt => {
                if let Some(ends) = self.net.random_session(&mut self.rng) {
                    self.net.sessions.remove(&ends);
                    self.counts.interrupted += 1;
                }
            }
            Action::Report => self.send_reports(i),
            Action::Gossip => self.gossip(i),
            Action::Collect => self.collect(i),
            Action::Crash => self.crash(i),
            Action::Join => self.join(i),
            Action::Wait => self.wall_ms += self.rng.below(40) as u64,
        }
        Ok(())
    }

    /// Another node of the same island.
    fn peer(&mut self, i: usize) -> Option<usize> {
        let island = self.nodes[i].island;
        let peers: Vec<_> = (0..self.nodes.len()).filter(|&j| j != i && self.nodes[j].island == island).collect();
        (!peers.is_empty()).then(|| *self.rng.pick(&peers))
    }

    pub(crate) fn index_of(&self, id: ReplicaId) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == id)
    }

    pub(crate) fn write(&mut self, i: usize) -> Result<(), String> {
        let k = self.rng.below(self.profile.keys);
        let (table, key) = (if k.is_multiple_of(3) { "doors" } else { "cars" }, format!("key-{k}"));
        match self.rng.below(100) {
            0..10 => self.write_owner_row(i),
            10..45 => self.put(i, table, key.as_bytes())?,
            45..55 => self.put_with_ttl(i, table, key.as_bytes())?,
            55..90 => self.remove(i, table, key.as_bytes())?,
            _ => self.update(i, table, key.as_bytes())?,
        }
        Ok(())
    }

    fn value(&mut self) -> Vec<u8> {
        self.values += 1;
        self.values.to_string().into_bytes()
    }

    pub(crate) fn put(&mut self, i: usize, table: &str, key: &[u8]) -> Result<(), String> {
        let (value, name) = (self.value(), name(table));
        let node = &self.nodes[i];
        let observed = node.store.get(&name, key);
        node.store.put(node.now(self.wall_ms), &name, key, &value).map_err(|e| e.to_string())?;
        self.take_outbox(i, observed)
    }

    /// Puts a row that expires.
    fn put_with_ttl(&mut self, i: usize, table: &str, key: &[u8]) -> Result<(), String> {
        let (value, name, ttl) = (self.value(), name(table), self.rng.below(MAX_TTL_MS));
        let node = &self.nodes[i];
        let observed = node.store.get(&name, key);
        let ttl = Some(std::time::Duration::from_millis(ttl as u64));
        let (now, table) = (node.now(self.wall_ms), node.store.table(&name));
        node.store.put_in_table(now, &table, key, &value, ttl).map_err(|e| e.to_string())?;
        self.take_outbox(i, observed)
    }

    /// Removes the expired rows of node `i`, sometimes late.
    fn expire(&mut self, i: usize) {
        self.counts.expired += self.nodes[i].store.expire(self.nodes[i].now(self.wall_ms));
    }

    /// Waits until all rows with a ttl have expired by every clock.
    pub(crate) fn wait_for_all_expiries(&mut self) {
        self.wall_ms += (MAX_TTL_MS + 2 * self.profile.skew_ms + 1) as u64;
        (0..self.nodes.len()).for_each(|i| self.expire(i));
    }

    pub(crate) fn remove(&mut self, i: usize, table: &str, key: &[u8]) -> Result<(), String> {
        let node = &self.nodes[i];
        let removed = node.store.remove(node.now(self.wall_ms), &name(table), key).map_err(|e| e.to_string())?;
        self.take_outbox(i, removed)
    }

    fn update(&mut self, i: usize, table: &str, key: &[u8]) -> Result<(), String> {
        let (value, dice) = (self.value(), self.rng.below(3));
        let node = &self.nodes[i];
        let now = node.now(self.wall_ms);
        let observed = node.store.update(now, &name(table), key, |old| {
            let update = match dice {
                0 => RowUpdate::Keep,
                1 => RowUpdate::Remove,
                _ => RowUpdate::Put(value),
            };
            (update, old.cloned())
        });
        self.take_outbox(i, observed.map_err(|e| e.to_string())?)
    }

    /// Owner rows stay in the outbox until the next ordinary write, so that they are coalesced.
    fn write_owner_row(&mut self, i: usize) {
        let own = [b"load".as_slice(), b"gate"][self.rng.below(2)];
        let value = self.value();
        let node = &self.nodes[i];
        let now = node.now(self.wall_ms);
        if self.rng.percent(20) {
            node.store.remove_own(now, &claims(), own).expect("an open store");
            self.oracle.record_owner_row(node.id, own, None);
        } else {
            node.store.put_own(now, &claims(), own, &value).expect("an open store");
            self.oracle.record_owner_row(node.id, own, Some(value));
        }
    }

    /// Passes new writes to the oracle and to the queue of rows to send.
    fn take_outbox(&mut self, i: usize, observed: Option<Value>) -> Result<(), String> {
        let OutboxBatch { rows, .. } = self.nodes[i].store.take_outbox(usize::MAX);
        for row in &rows {
            if row.table.as_str().starts_with('@') {
                continue;
            }
            self.counts.writes += 1;
            self.oracle.record(Write {
                place: (row.table.as_str().to_owned(), row.key.to_vec()),
                dot: row.entry.dot,
                stamp: row.entry.stamp.0,
                rank_time: row.entry.rank_time.0,
                ends: row.entry.expires.is_some(),
                value: row.entry.value.as_ref().map(|value| value.to_vec()),
                observed: observed.as_ref().map(|value| value.to_vec()),
            })?;
        }
        self.nodes[i].queue.extend(rows);
        Ok(())
    }

    fn flush(&mut self, i: usize) {
        if self.nodes[i].queue.is_empty() {
            return;
        }
        let batch = self.rng.between(1, self.nodes[i].queue.len().min(4));
        let rows: Vec<_> = self.nodes[i].queue.drain(..batch).collect();
        let from = self.nodes[i].id;
        for to in self.nodes[i].members().clone() {
            if to != from && self.rng.percent(self.profile.send_percent) {
                let packet = Packet { from, to, body: Body::Rows(rows.clone()) };
                self.net.send(&mut self.rng, packet, self.profile.late_percent);
            }
        }
    }

    pub(crate) fn deliver(&mut self, packet: Packet) {
        let Packet { from, to, body } = packet;
        let Some(i) = self.index_of(to) else { return };
        // A replica accepts a roster from any sender. Otherwise it could not learn of a joiner.
        if !self.nodes[i].accepts_sender(from) && !matches!(body, Body::Roster(_)) {
            self.counts.refused += 1;
            return;
        }
        match body {
            Body::Rows(_) if !self.nodes[i].is_ready() => {
                self.counts.refused += 1;
            }
            Body::Rows(rows) => {
                let merged = self.nodes[i].store.merge(self.nodes[i].now(self.wall_ms), rows);
                if self.rng.percent(self.profile.forward_percent) {
                    self.nodes[i].queue.extend(merged.new_rows);
                }
            }
            Body::Reports(reports, contexts) => {
                for report in reports {
                    self.nodes[i].store.observe_report(report);
                }
                self.nodes[i].on_contexts(contexts);
            }
            Body::Roster(roster) => self.nodes[i].change_roster(|ours| {
                ours.join(&roster);
            }),
        }
    }

    fn open_session(&mut self, i: usize) {
        let contact_node = self.nodes[i].contact_node.and_then(|contact_node| self.index_of(contact_node));
        let Some(j) = contact_node.or_else(|| self.peer(i)) else { return };
        let have = self.nodes[i].store.context();
        self.net.sessions.entry((self.nodes[i].id, self.nodes[j].id)).or_insert_with(|| Session::new(have));
    }

    fn step_session(&mut self) {
        let Some(ends) = self.net.random_session(&mut self.rng) else { return };
        let (Some(a), Some(b)) = (self.index_of(ends.0), self.index_of(ends.1)) else { return };
        let session = self.net.sessions.get_mut(&ends).expect("it was just picked");
        let [requester, responder] = self.nodes.get_disjoint_mut([a, b]).expect("two replicas");
        match session.step(&mut self.rng, self.wall_ms, requester, responder) {
            Progress::Going => return,
            Progress::Refused => self.counts.refused += 1,
            Progress::Complete if self.nodes[a].contact_node == Some(ends.1) => self.nodes[a].become_ready(),
            Progress::Complete => {}
        }
        self.net.sessions.remove(&ends);
    }

    /// Sends the replica's own promises and those of others to all known members of the island.
    fn send_reports(&mut self, i: usize) {
        let node = &self.nodes[i];
        let mut reports = vec![node.store.report(node.now(self.wall_ms))];
        reports.extend(node.store.reports());
        let (from, body) = (node.id, Body::Reports(reports, node.contexts_to_send()));
        for to in self.nodes[i].members().clone() {
            if to != from && self.rng.percent(self.profile.send_percent) {
                let packet = Packet { from, to, body: body.clone() };
                self.net.send(&mut self.rng, packet, 1);
            }
        }
    }

    fn gossip(&mut self, i: usize) {
        let Some(j) = self.peer(i) else { return };
        let body = Body::Roster(self.nodes[i].roster().clone());
        let packet = Packet { from: self.nodes[i].id, to: self.nodes[j].id, body };
        self.net.send(&mut self.rng, packet, 5);
    }

    pub(crate) fn collect(&mut self, i: usize) {
        self.counts.collected += self.nodes[i].store.collect(self.nodes[i].now(self.wall_ms));
    }

    /// Node `i` crashes and restarts without its state, if another member can admit it and no joiner becomes an orphan.
    ///
    /// A joiner is an orphan when no other replica knows of it: the others may collect tombstones without it, so it
    /// could only return as an island. Other tests cover that.
    fn crash(&mut self, i: usize) {
        let ready = |j: &usize| *j != i && self.nodes[*j].is_ready() && self.nodes[*j].island == self.nodes[i].island;
        let others: Vec<_> = (0..self.nodes.len()).filter(ready).collect();
        let witnessed = |j: &usize| others.iter().any(|w| w != j && self.nodes[*w].accepts_sender(self.nodes[*j].id));
        if others.is_empty() || (others.len() > 1 && !others.iter().all(witnessed)) {
            return;
        }
        self.counts.crashes += 1;
        let gone = self.nodes[i].id;
        let contact_node = *self.rng.pick(&others);
        self.start(i, contact_node);
        // A joiner that this node was admitting has parts of its state and no promise. It starts
        // again at another contact node.
        for j in 0..self.nodes.len() {
            if j != i && self.nodes[j].contact_node == Some(gone) {
                let contact_node = *self.rng.pick(&others);
                self.start(j, contact_node);
            }
        }
    }

    /// Adds a new node. Its contact node is in the same island.
    fn join(&mut self, contact_node: usize) {
        if self.nodes.len() < self.profile.most_nodes && self.nodes[contact_node].is_ready() {
            self.start(self.nodes.len(), contact_node);
        }
    }

    /// Starts node `i`, again or for the first time. `contact_node` admits it.
    pub(crate) fn start(&mut self, i: usize, contact_node: usize) {
        let old = self.nodes.get(i).map(|node| node.id);
        let reused = old.filter(|_| is_broken(Rule::ReuseId));
        let id = reused.unwrap_or_else(|| ReplicaId(self.rng.next()));
        self.boot += 1;
        let (boot, evict) = (self.boot, self.rng.percent(50));
        self.nodes[contact_node].change_roster(|roster| {
            roster.admit(id, node_id(i), name_right(i, boot));
            // The new process supersedes the old one, which is enough. An operator may evict the old one anyway.
            if let Some(old) = old.filter(|old| evict && *old != id) {
                roster.evict(old);
            }
        });
        let skew_ms = self.profile.skew(&mut self.rng);
        let mut replica = Replica::new(id, self.nodes[contact_node].roster().clone(), skew_ms);
        replica.island = self.nodes[contact_node].island;
        replica.contact_node = Some(self.nodes[contact_node].id);
        match old {
            None => self.nodes.push(replica),
            Some(old) => {
                self.net.close_sessions_of(old);
                self.nodes[i] = replica;
            }
        }
        self.open_session(i);
    }

    /// The number of tombstones at each replica.
    pub(crate) fn tombstones(&self) -> BTreeMap<ReplicaId, u64> {
        self.nodes.iter().map(|node| (node.id, node.store.stats().tombstones)).collect()
    }
}

fn name(table: &str) -> TableName {
    TableName::new(table).expect("a table name")
}

/// The right of a process to the name of its node. Here the later process always has it, because names are
/// a task of the engine.
fn name_right(node: usize, boot: u64) -> NodeNamePrecedence {
    let turn = u32::try_from(boot).unwrap();
    NodeNamePrecedence { began: (Stamp(1), ReplicaId(node as u64)), turn, admitted: Stamp(boot), supersedes: None }
}

pub(crate) fn node_id(i: usize) -> NodeId {
    NodeId::new(format!("node-{i}")).expect("a node name")
}
