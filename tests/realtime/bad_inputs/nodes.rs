//! The cluster under attack, and what "without lasting effect" means.

use std::fmt;
use std::time::Instant;

use unisono::config::Preset;
use unisono::internal::encryption::KeySet;
use unisono::internal::engine::{EngineStats, Liveness};
use unisono::security::Key;
use unisono::{Builder, Cluster, Lww, RoleSpec, Table};

use super::{POLL_INTERVAL, TIMEOUT};
use crate::workloads::idle;

/// Indexes in [`Nodes::all`]. larry receives the inputs. They are sent in the name of harry, and are about gary.
pub(super) const LARRY: usize = 0;
pub(super) const GARY: usize = 1;
pub(super) const HARRY: usize = 2;
pub(super) const NAMES: [&str; 3] = ["larry", "gary", "harry"];

/// A role with one instance.
pub(super) const GATE: &str = "gate";

pub(super) struct Nodes {
    pub(super) all: Vec<Cluster>,
    /// The name of the cluster. It is random, because another test may get a port that this one has used.
    pub(super) name: String,
    pub(super) key: Option<Key>,
    /// The number of the last input, for messages.
    pub(super) input: u8,
    /// The table `cars` has the rows `0..written`, each with its key as its value.
    written: u64,
}

impl fmt::Display for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "input {}, {}", self.input, if self.key.is_some() { "keyed" } else { "plain" })
    }
}

fn cars(node: &Cluster) -> Table<u64, Lww<u64>> {
    node.table("cars").unwrap()
}

impl Nodes {
    /// Three nodes that have written a row each.
    pub(super) async fn start(key: Option<Key>) -> Self {
        let name = format!("bad-{}", Key::generate().unwrap().id());
        let mut nodes = Self { all: Vec::new(), name, key, input: 0, written: 0 };
        for name in NAMES {
            nodes.all.push(nodes.join(nodes.builder(name)).await);
        }
        nodes.write_and_replicate().await;
        nodes.wait_converged().await;
        nodes
    }

    pub(super) fn keys(&self) -> KeySet {
        self.key.iter().fold(KeySet::empty(&self.name), |none, key| none.with_keys(vec![key.clone()]).unwrap())
    }

    /// A node of this cluster, without peers.
    pub(super) fn builder(&self, node: &str) -> Builder {
        let builder = Cluster::builder().name(&self.name).node(node).port(0).preset(Preset::Lan);
        self.key.iter().cloned().fold(builder, Builder::key).role_kind(GATE, idle).role(RoleSpec::new(GATE))
    }

    /// Starts a node whose only peer is the first one.
    pub(super) async fn join(&self, builder: Builder) -> Cluster {
        let node = self.all.iter().take(1).map(Cluster::address).fold(builder, Builder::peer).start().await.unwrap();
        node.wait_ready(TIMEOUT).await.unwrap_or_else(|why| panic!("{self}: {why}"));
        node
    }

    /// Lets a node leave, and starts another process with its name.
    pub(super) async fn restart(&mut self, node: usize) {
        self.all.remove(node).leave().await.unwrap();
        let next = self.join(self.builder(NAMES[node])).await;
        self.all.insert(node, next);
        self.wait_converged().await;
    }

    /// The counters of larry.
    pub(super) async fn stats(&self) -> EngineStats {
        self.all[LARRY].stats().await.unwrap_or_else(|why| panic!("{self}: {why}"))
    }

    /// Waits for a condition. No node may end meanwhile.
    pub(super) async fn wait_until(&self, what: &str, mut holds: impl AsyncFnMut() -> bool) {
        let began = Instant::now();
        loop {
            self.all.iter().for_each(|node| assert_eq!(node.ended(), None, "{self}: {node:?}"));
            if holds().await {
                return;
            }
            let state =
                || self.all.iter().map(|node| format!("{:.1500}\n", node.snapshot().to_string())).collect::<String>();
            assert!(began.elapsed() < TIMEOUT, "{self}: expected that {what}\n{}", state());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a condition holds on all nodes at once.
    pub(super) async fn wait_until_all(&self, what: &str, holds: impl Fn(&Cluster) -> bool) {
        self.wait_until(what, async || self.all.iter().all(&holds)).await;
    }

    /// Each node writes a row. All nodes must then hold exactly the rows that were written so far.
    pub(super) async fn write_and_replicate(&mut self) {
        for node in &self.all {
            cars(node).insert(&self.written, &self.written).unwrap_or_else(|why| panic!("{self}: {why}"));
            self.written += 1;
        }
        self.wait_until_all("old and new rows are everywhere", |node| self.has_rows(node)).await;
    }

    fn has_rows(&self, node: &Cluster) -> bool {
        let cars = cars(node);
        cars.len() as u64 == self.written && (0..self.written).all(|row| cars.get(&row) == Some(row))
    }

    /// Waits until exactly these processes are the live members, with equal data, and the role runs once.
    pub(super) async fn wait_converged(&self) {
        let agrees = |node: &Cluster| {
            let status = node.status();
            let live = || status.members.iter().filter(|member| member.liveness != Liveness::Down);
            let is_in_view = |other: &Cluster| {
                let expected = (other.node(), other.replica(), other.address(), true);
                live().any(|member| (&member.node, member.replica, member.address, member.in_view) == expected)
            };
            status.agreed
                && live().count() == self.all.len()
                && self.all.iter().all(is_in_view)
                && node.digest() == self.all[0].digest()
                && self.has_rows(node)
                && status.role(GATE).is_some_and(|role| role.running().count() == 1)
        };
        self.wait_until_all("views, rows and roles agree", agrees).await;
    }

    /// The view is the same, earlier rows are intact, new ones get through, a joining node joins, and all converge.
    pub(super) async fn assert_healthy(&mut self) {
        self.write_and_replicate().await;
        self.wait_converged().await;
        self.all.push(self.join(self.builder("barry")).await);
        self.write_and_replicate().await;
        for node in &self.all {
            node.wait_converged(TIMEOUT).await.unwrap_or_else(|why| panic!("{self}: {why}"));
        }
        self.wait_converged().await;
    }
}
