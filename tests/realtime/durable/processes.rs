//! `kill -9` of all nodes under writes. Each node is this test program, started again. `UNISONO_ROUNDS` sets how often.
//!
//! A node takes steps 0, 1, 2 and so on in each round. A step puts two rows, and removes a row of an earlier step or of
//! another node's earlier round. Then it waits for the disk, and reports that it is done.

#![allow(clippy::disallowed_types, reason = "the moment of a kill is meant to differ from run to run")]

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use tokio::io::{AsyncBufReadExt, BufReader};
use unisono::config::FoundingConfig;

use super::*;
use crate::harness::process::Process;
use crate::reports::{next_report, report};
use crate::support::child::{rerun, test_name};
use crate::support::print_uncaptured;

/// In the environment of a child: its number, the first of three ports, and the directory.
const CHILD_ENV: &str = "DURABLE_TEST_CHILD";

const NODES: u16 = 3;
/// A node that is killed later than the others takes no more steps than this, so that the table stays small.
const MAX_STEPS: u32 = 60;

/// The round, the node that wrote it, and a number.
type Key = (u32, u16, u32);

/// What the test tells a node to do: the round, and the rows of earlier rounds that it may remove.
type Order = (u32, Vec<Key>);

#[derive(Debug, serde::Serialize, serde::Deserialize)]
enum Report {
    Joined,
    Rows(Vec<(Key, u64)>),
    /// Sent before the removal.
    Removing(Key),
    Durable {
        put: [Key; 2],
        removed: Key,
    },
}

fn value_of((round, node, number): Key) -> u64 {
    (u64::from(round) << 32) | (u64::from(node) << 16) | u64::from(number)
}

fn random_below(limit: u64) -> u64 {
    RandomState::new().hash_one(()) % limit
}

/// The child. It ends with its input.
async fn run_child((number, first_port, directory): (u16, u16, String)) {
    let mut founding = FoundingConfig::default();
    founding.wait = Duration::from_millis(100);
    let builder = node("durable-kill", directory.as_ref(), &format!("n{number}")).own_port(first_port + number);
    let peers = (0..NODES).filter(|other| *other != number).map(|other| format!("127.0.0.1:{}", first_port + other));
    let cluster = ready(peers.fold(builder.founding(founding), Builder::peer)).await;
    assert_eq!(cluster.storage().unwrap().set_aside, None);
    let table = cluster.table::<Key, Lww<u64>>(TableConfig::new("rows").durable()).unwrap();
    cluster.wait_until(|_| cluster.active_nodes().len() == usize::from(NODES), TIMEOUT).await.unwrap();
    report(&Report::Joined);
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    input.next_line().await.unwrap();
    cluster.wait_tables(TIMEOUT).await.unwrap();
    report(&Report::Rows(table.iter().collect()));

    let Some(line) = input.next_line().await.unwrap() else { return };
    let (round, mut removable): Order = serde_json::from_str(&line).unwrap();
    for step in 0..MAX_STEPS {
        let put = [0, 1].map(|half| (round, number, 2 * step + half));
        put.iter().for_each(|key| table.insert(key, &value_of(*key)).unwrap());
        let removed = removable.pop_if(|_| step % 4 > 0).unwrap_or((round, number, step));
        report(&Report::Removing(removed));
        table.remove(&removed).unwrap();
        cluster.wait_durable(TIMEOUT).await.unwrap();
        report(&Report::Durable { put, removed });
    }
    input.next_line().await.unwrap();
}

fn start_child(number: u16, directory: &Path) -> Process {
    let setup = serde_json::to_string(&(number, reserved_port(183), directory)).unwrap();
    Process::spawn_piped(rerun(&test_name()).env(CHILD_ENV, setup)).unwrap()
}

/// What the nodes have told the application.
#[derive(Default)]
struct History {
    /// The rows that are durable, and whose removal has not begun.
    present: BTreeSet<Key>,
    removing: BTreeSet<Key>,
    removed: BTreeSet<Key>,
    steps: u32,
}

impl History {
    fn note(&mut self, report: Report) {
        match report {
            Report::Removing(key) => {
                self.present.remove(&key);
                self.removing.insert(key);
            }
            Report::Durable { put, removed } => {
                self.present.extend(put.into_iter().filter(|key| !self.removing.contains(key)));
                self.removed.insert(removed);
                self.steps += 1;
            }
            other => panic!("{other:?}"),
        }
    }

    fn check(&self, round: u32, rows: Vec<(Key, u64)>) {
        assert!(rows.iter().all(|(key, value)| *value == value_of(*key)));
        let keys: BTreeSet<_> = rows.into_iter().map(|(key, _)| key).collect();
        let lost: Vec<_> = self.present.difference(&keys).collect();
        let returned: Vec<_> = self.removed.intersection(&keys).collect();
        assert!(lost.is_empty() && returned.is_empty(), "round {round}: lost {lost:?}, returned {returned:?}");
    }
}

/// Starts all nodes in random order, and checks the rows of each.
async fn start_and_check(directory: &Path, round: u32, history: &History) -> Vec<Process> {
    let (mut numbers, mut nodes) = (Vec::from_iter(0..NODES), Vec::new());
    numbers.sort_by_cached_key(|_| random_below(u64::MAX));
    for number in numbers {
        // Sometimes a node has founded the cluster before the next one starts.
        tokio::time::sleep(Duration::from_millis(if nodes.is_empty() { 0 } else { random_below(300) })).await;
        nodes.push(start_child(number, directory));
    }
    for node in &mut nodes {
        assert!(matches!(next_report(node), Some(Report::Joined)), "round {round}");
    }
    for node in &mut nodes {
        node.send_line("").unwrap();
    }
    for node in &mut nodes {
        let Some(Report::Rows(rows)) = next_report(node) else { panic!("round {round}: a node has ended") };
        history.check(round, rows);
    }
    nodes
}

#[tokio::test]
async fn killing_all_nodes_loses_no_durable_write() {
    if let Ok(setup) = std::env::var(CHILD_ENV) {
        return run_child(serde_json::from_str(&setup).unwrap()).await;
    }
    let rounds = std::env::var("UNISONO_ROUNDS").map_or(10, |rounds| rounds.parse().unwrap());
    let (directory, mut history) = (ScratchDir::new("durable-kill"), History::default());
    for round in 0..rounds {
        let mut nodes = start_and_check(&directory, round, &history).await;
        for (turn, node) in nodes.iter_mut().enumerate() {
            let removable = history.present.iter().copied().skip(turn).step_by(NODES.into());
            let order: Order = (round, removable.take(MAX_STEPS as usize).collect());
            node.send_line(&serde_json::to_string(&order).unwrap()).unwrap();
        }
        for _ in 0..2 + random_below(MAX_STEPS.into()) {
            history.note(next_report(&mut nodes[0]).unwrap());
        }
        tokio::time::sleep(Duration::from_millis(random_below(3))).await;
        for node in &mut nodes {
            node.child.kill().unwrap();
        }
        for mut node in nodes {
            while let Some(report) = next_report(&mut node) {
                history.note(report);
            }
            assert_eq!(node.child.wait().unwrap().code(), None, "the signal has ended it");
        }
    }
    drop(start_and_check(&directory, rounds, &history).await);
    assert!(history.steps >= rounds);
    let (puts, removals) = (2 * history.steps, history.removed.len());
    print_uncaptured(&format!("{rounds} times kill -9: {puts} durable puts and {removals} removals, all kept"));
}
