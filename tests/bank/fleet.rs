//! Up to four processes of `node.rs` on loopback. Each has the addresses of all others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::process::Process;
use crate::support::ports::reserved_port;
use crate::support::scratch::ScratchDir;

pub(crate) const ACCOUNTS: u64 = 48;
const MAX_NODES: u16 = 4;
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn this_build() -> PathBuf {
    env!("CARGO_BIN_EXE_bank_node").into()
}

pub(crate) struct Fleet {
    /// The executable of the nodes that start from now on.
    pub(crate) program: PathBuf,
    /// This node has no disk, and does not vote.
    pub(crate) web_node: Option<usize>,
    nodes: BTreeMap<usize, Process>,
    directory: ScratchDir,
    ports: Vec<u16>,
    environment: &'static [(&'static str, &'static str)],
}

fn is_met_in_time(mut holds: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !holds() {
        if began.elapsed() >= TIMEOUT {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

impl Fleet {
    /// It uses four reserved ports from this number on.
    pub(crate) fn new(first_port: u16, environment: &'static [(&'static str, &'static str)]) -> Self {
        let ports = (first_port..first_port + MAX_NODES).map(reserved_port).collect();
        let directory = ScratchDir::new(&format!("bank-{first_port}"));
        Self { program: this_build(), web_node: None, nodes: BTreeMap::new(), directory, ports, environment }
    }

    /// Starts a node that need not become ready.
    pub(crate) fn spawn(&mut self, node: usize) {
        let peers: Vec<_> = self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let mut command = Command::new(&self.program);
        command.envs(self.environment.iter().copied());
        command.envs([("UNISONO_BIND", "127.0.0.1"), ("UNISONO_PORT", "0"), ("UNISONO_PRESET", "lan")]);
        command.env("UNISONO_CLUSTER", "bank");
        command.env("UNISONO_NODE", format!("n{node}")).env("UNISONO_OWN_PORT", self.ports[node].to_string());
        command.env("UNISONO_PEERS", peers.join(",")).env("BANK_RECEIPTS", self.directory.join("receipts"));
        if self.web_node == Some(node) {
            command.env("UNISONO_FOUNDING_NON_VOTING", "true");
        } else {
            command.env("UNISONO_STORAGE_DATA_DIR", self.directory.join(node.to_string()));
        }
        self.nodes.insert(node, Process::spawn_piped(&mut command).unwrap());
    }

    /// Starts a node, and waits until it is ready.
    pub(crate) fn start(&mut self, node: usize) {
        self.spawn(node);
        self.await_state(node, |state| state["is_ready"] == true);
    }

    /// Starts nodes together, and waits until they see all that run.
    pub(crate) fn start_all(&mut self, nodes: &[usize]) {
        for node in nodes {
            self.spawn(*node);
        }
        let running = self.nodes.len();
        for node in nodes {
            self.await_state(*node, |state| state["view"] == running);
        }
    }

    /// Lets a node leave.
    pub(crate) fn stop(&mut self, node: usize) {
        let mut node = self.nodes.remove(&node).unwrap();
        drop(node.child.stdin.take());
        assert!(node.child.wait().unwrap().success());
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.nodes.remove(&node).unwrap();
    }

    pub(crate) fn signal(&self, nodes: &[usize], signal: &str) {
        let processes = nodes.iter().map(|node| self.nodes[node].child.id().to_string());
        assert!(Command::new("kill").arg(signal).args(processes).status().unwrap().success());
    }

    fn send(&mut self, node: usize, line: &str) {
        self.nodes.get_mut(&node).unwrap().send_line(line).unwrap();
    }

    fn receive(&mut self, node: usize) -> Value {
        let line = self.nodes.get_mut(&node).unwrap().read_line().unwrap().unwrap_or_default();
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("n{node} answers {line:?}"))
    }

    pub(crate) fn ask(&mut self, node: usize, line: &str) -> Value {
        self.send(node, line);
        self.receive(node)
    }

    pub(crate) fn await_state(&mut self, node: usize, holds: impl Fn(&Value) -> bool) {
        if !is_met_in_time(|| holds(&self.ask(node, "state"))) {
            let running: Vec<_> = self.nodes.keys().copied().collect();
            let reports: Vec<_> =
                running.into_iter().map(|it| [self.ask(it, "state"), self.ask(it, "doctor")]).collect();
            panic!("n{node} does not get into the state; the nodes report {}", serde_json::json!(reports));
        }
    }

    /// Waits until the disk of a node has all rows of the cluster, and so the whole list of disks. A deposit waits only
    /// for the disks of the accounts' hosts.
    pub(crate) fn persist(&mut self, node: usize) {
        assert_eq!(self.ask(node, "persist"), Value::Null);
    }

    /// Makes a deposit at each account. All must succeed.
    pub(crate) fn deposit(&mut self, node: usize) {
        self.deposit_while(node, |_| {});
    }

    pub(crate) fn deposit_while(&mut self, node: usize, meanwhile: impl FnOnce(&mut Self)) {
        self.send(node, &format!("deposit 1 {}", TIMEOUT.as_millis()));
        meanwhile(self);
        let answer = self.receive(node);
        assert_eq!(answer["acknowledged"], ACCOUNTS, "{answer}");
    }

    /// The sum of all balances.
    pub(crate) fn total(&mut self, node: usize) -> u64 {
        let answer = self.ask(node, &format!("deposit 0 {}", TIMEOUT.as_millis()));
        assert_eq!(answer["acknowledged"], ACCOUNTS, "{answer}");
        answer["total"].as_u64().unwrap()
    }

    pub(crate) fn draw_ticket(&mut self, node: usize) -> u64 {
        self.ask(node, "ticket").as_u64().unwrap()
    }

    /// Waits until one of these nodes hosts the ticket server.
    pub(crate) fn await_ticket_host(&mut self, nodes: &[usize]) -> usize {
        let mut host = None;
        is_met_in_time(|| {
            host = nodes.iter().copied().find(|node| self.ask(*node, "hosts_tickets") == true);
            host.is_some()
        });
        host.expect("a node hosts the ticket server")
    }

    /// Kills the host of the ticket server while callers on it draw tickets, and starts it again. Requires that no
    /// acknowledged number is given out again.
    pub(crate) fn kill_ticket_host(&mut self) {
        let nodes: Vec<_> = self.nodes.keys().copied().collect();
        self.draw_ticket(nodes[0]);
        let host = self.await_ticket_host(&nodes);
        let path = self.directory.join("receipts");
        std::fs::write(&path, "").unwrap();
        let drawn = || std::fs::read_to_string(&path).unwrap();
        self.ask(host, "draw");
        assert!(is_met_in_time(|| drawn().lines().count() >= 100), "no tickets are drawn");
        self.kill(host);
        let highest = drawn().lines().map(|number| number.parse::<u64>().unwrap()).max().unwrap();
        self.start_all(&[host]);
        self.await_state(host, |state| state["is_ready"] == true);
        let next = self.draw_ticket(host);
        assert!(next > highest, "a call is lost: ticket {next} follows {highest}");
    }

    /// Requires that each account has this many deposits, and each deposit one receipt.
    pub(crate) fn audit(&mut self, rounds: u64) {
        assert_eq!(self.total(0), rounds * ACCOUNTS);
        let path = self.directory.join("receipts");
        let read = || std::fs::read_to_string(&path).unwrap_or_default();
        let expected = usize::try_from(rounds * ACCOUNTS).unwrap();
        assert!(is_met_in_time(|| BTreeSet::from_iter(read().lines()).len() >= expected), "a job is lost");
        self.await_state(0, |state| state["jobs"] == 0);
        assert_eq!(read().lines().count(), expected, "a job has run twice");
        assert_eq!(self.ask(0, "state")["kept"], 0);
    }
}
