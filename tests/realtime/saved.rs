//! Saved entities on three processes, which are stopped, killed and restarted under load, one or all at once. Each node
//! is this test program, started again. `UNISONO_ROUNDS` sets how often. The example `transfers` runs beside the
//! deposits.

#![allow(clippy::disallowed_types, reason = "the moment of a fault is meant to differ from run to run")]

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use unisono::Cluster;
use unisono::config::Preset;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;

use crate::harness::process::Process;
use crate::reports::{parse_report, report};
use crate::support::child::{rerun, test_name};
use crate::support::ports::reserved_port;
use crate::support::print_uncaptured;
use crate::support::scratch::ScratchDir;
use crate::transfer_workload::{
    self as transfers, Account, MAX_BALANCE, account_spec, payment, sum_at_rest, transfer_spec,
};

/// In the environment of a child: its number, the first of three ports, and the directory.
const CHILD_ENV: &str = "SAVED_TEST_CHILD";
const TIMEOUT: Duration = Duration::from_secs(60);
const NODES: u16 = 3;
const ACCOUNTS: u32 = 8;
const BALANCES: [u64; 3] = [10_000, 10_000, MAX_BALANCE];

/// The number of deposits of each process.
#[derive(Default, Serialize, Deserialize)]
struct Deposits(BTreeMap<u32, u64>);

impl SavedEntity for Deposits {
    type Key = u32;
    /// The process that deposits.
    type Call = u32;
    /// Its deposits, and those of all.
    type Reply = (u64, u64);

    async fn call(&mut self, process: u32, _: &mut SavedContext<Self>) -> Result<(u64, u64), RoleError> {
        *self.0.entry(process).or_default() += 1;
        Ok((self.0[&process], self.0.values().sum()))
    }
}

#[derive(Debug, Serialize, Deserialize)]
enum Report {
    /// The size of the view, and the number of kept versions.
    View(usize, usize),
    /// An account, and its balance after an acknowledged deposit.
    Deposit(u32, u64),
    Payment,
    /// Of the accounts with transfers, if they are at rest.
    Sum(Option<u64>),
    Fault(String),
}

fn random_below(limit: u64) -> u64 {
    RandomState::new().hash_one(()) % limit
}

/// No call may fail, and each must raise the count of this process by one.
async fn deposit_for_ever(cluster: Cluster, key: u32) {
    let account = cluster.saved_entity::<Deposits>("deposits", &key).unwrap();
    for expected in 1.. {
        match account.call_within(std::process::id(), TIMEOUT).await {
            Ok((own, balance)) if own == expected => report(&Report::Deposit(key, balance)),
            other => return report(&Report::Fault(format!("deposit {expected} at account {key}: {other:?}"))),
        }
        tokio::time::sleep(Duration::from_millis(random_below(10))).await;
    }
}

async fn pay_for_ever(cluster: Cluster) {
    let any_account = || usize::try_from(random_below(BALANCES.len() as u64)).unwrap();
    loop {
        let payer = transfers::account(&cluster, any_account());
        if payer.call(payment(any_account(), 1 + random_below(99))).await == Ok(transfers::Reply::Yes) {
            report(&Report::Payment);
        }
        tokio::time::sleep(Duration::from_millis(random_below(50))).await;
    }
}

/// The child. The line `open` fills the accounts, and `rest` ends its payments. It ends with its input.
async fn run_child((number, first_port, directory): (u16, u16, String)) {
    let mut builder = Cluster::builder().name("saved-faults").node(format!("n{number}")).preset(Preset::Lan);
    builder = builder.bind("127.0.0.1").port(0).own_port(first_port + number);
    for other in (0..NODES).filter(|other| *other != number) {
        builder = builder.peer(format!("127.0.0.1:{}", first_port + other));
    }
    builder = builder.data_dir(Path::new(&directory).join(number.to_string()));
    builder = builder.saved_entity::<Account>(account_spec()).job_queue(transfer_spec(), transfers::transfer);
    let cluster = builder.saved_entity::<Deposits>(EntitySpec::new("deposits").shards(6)).start().await.unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    cluster.wait_until(|_| cluster.active_nodes().len() == usize::from(NODES), TIMEOUT).await.unwrap();
    for key in 0..ACCOUNTS {
        tokio::spawn(deposit_for_ever(cluster.clone(), key));
    }
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    let payments = tokio::spawn(pay_for_ever(cluster.clone()));
    loop {
        match tokio::time::timeout(Duration::from_millis(50), input.next_line()).await {
            Ok(Ok(Some(line))) if line == "open" => {
                for (number, balance) in BALANCES.into_iter().enumerate().rev() {
                    transfers::deposit(&cluster, number, balance).await;
                }
            }
            Ok(Ok(Some(_))) => payments.abort(),
            Ok(_) => return,
            Err(_) => {}
        }
        report(&Report::Sum(sum_at_rest(&cluster)));
        report(&Report::View(
            cluster.active_nodes().len(),
            cluster.kept_versions::<Deposits>("deposits").unwrap().len(),
        ));
    }
}

/// What the nodes have reported.
#[derive(Default)]
struct History {
    /// Each account and balance that was acknowledged.
    balances: std::collections::BTreeSet<(u32, u64)>,
    /// The number of deposits of each node at each account.
    deposits: BTreeMap<(u16, u32), u64>,
    views: BTreeMap<u16, usize>,
    payments: usize,
    sums: BTreeMap<u16, Option<u64>>,
    faults: Vec<String>,
}

impl History {
    fn note(&mut self, node: u16, report: Report) {
        match report {
            Report::View(size, 0) => drop(self.views.insert(node, size)),
            Report::View(_, kept) => self.faults.push(format!("{kept} versions have lost a conflict")),
            Report::Deposit(key, balance) => {
                *self.deposits.entry((node, key)).or_default() += 1;
                if !self.balances.insert((key, balance)) {
                    self.faults.push(format!("account {key} has reached {balance} twice, so a deposit was lost"));
                }
            }
            Report::Payment => self.payments += 1,
            Report::Sum(sum) => drop(self.sums.insert(node, sum)),
            Report::Fault(fault) => self.faults.push(format!("n{node}: {fault}")),
        }
    }
}

struct Fleet {
    children: BTreeMap<u16, Process>,
    directory: ScratchDir,
    history: Arc<Mutex<History>>,
}

impl Fleet {
    fn start(&mut self, node: u16) {
        let directory: &Path = &self.directory;
        let setup = serde_json::to_string(&(node, reserved_port(215), directory)).unwrap();
        let mut child = Process::spawn_piped(rerun(&test_name()).env(CHILD_ENV, setup)).unwrap();
        let lines = child.output.take().unwrap();
        let history = Arc::clone(&self.history);
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                if let Some(report) = parse_report(&line) {
                    history.lock().unwrap().note(node, report);
                }
            }
        });
        self.children.insert(node, child);
    }

    /// Kills all nodes at once, and starts them again from any one on.
    async fn kill_and_restart_all(&mut self) {
        for process in self.children.values_mut() {
            process.child.kill().unwrap();
        }
        self.children.clear();
        let first = u16::try_from(random_below(NODES.into())).unwrap();
        for node in first..first + NODES {
            self.start(node % NODES);
            tokio::time::sleep(Duration::from_millis(random_below(500))).await;
        }
    }

    /// Ends the payments, and waits until each node has the sum of the beginning.
    async fn await_sum(&mut self) {
        for child in self.children.values_mut() {
            child.send_line("rest").unwrap();
        }
        self.history.lock().unwrap().sums.clear();
        let sums = || Vec::from_iter(self.history.lock().unwrap().sums.values().copied());
        let began = std::time::Instant::now();
        while sums() != vec![Some(BALANCES.iter().sum()); NODES.into()] {
            assert!(began.elapsed() < 3 * TIMEOUT, "the sums are {:?}", sums());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until these nodes see just each other, and each has made further deposits at each account.
    async fn await_service(&self, nodes: &[u16]) {
        let before = self.history.lock().unwrap().deposits.clone();
        self.history.lock().unwrap().views.clear();
        let has_served = || {
            let history = self.history.lock().unwrap();
            assert_eq!(history.faults, [""; 0]);
            let has_grown = |at| history.deposits.get(&at).copied() > Some(before.get(&at).map_or(0, |it| it + 1));
            let serves = |node: &u16| (0..ACCOUNTS).all(|key| has_grown((*node, key)));
            nodes.iter().all(|node| history.views.get(node) == Some(&nodes.len()) && serves(node))
        };
        let began = std::time::Instant::now();
        while !has_served() {
            assert!(began.elapsed() < 2 * TIMEOUT, "{nodes:?} do not serve");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_deposit_is_lost_or_doubled_by_stops_kills_and_restarts() {
    if let Ok(child) = std::env::var(CHILD_ENV) {
        run_child(serde_json::from_str(&child).unwrap()).await;
        std::process::exit(0);
    }
    let rounds = std::env::var("UNISONO_ROUNDS").map_or(4, |rounds| rounds.parse().unwrap());
    let directory = ScratchDir::new("saved-faults");
    let mut fleet = Fleet { directory, children: BTreeMap::new(), history: Arc::default() };
    let all = Vec::from_iter(0..NODES);
    for node in &all {
        fleet.start(*node);
    }
    fleet.children.get_mut(&0).unwrap().send_line("open").unwrap();
    fleet.await_service(&all).await;
    for round in 0..rounds {
        let victim = u16::try_from(random_below(NODES.into())).unwrap();
        let others: Vec<_> = all.iter().copied().filter(|node| *node != victim).collect();
        let is_killed = round % 2 == 1;
        tokio::time::sleep(Duration::from_millis(random_below(200))).await;
        if is_killed {
            drop(fleet.children.remove(&victim).unwrap());
        } else {
            fleet.children[&victim].signal("-STOP").unwrap();
        }
        // Half of the faults last until the others have taken over, and half end at any moment before.
        if round % 4 < 2 {
            fleet.await_service(&others).await;
        } else {
            tokio::time::sleep(Duration::from_millis(random_below(if is_killed { 100 } else { 4_000 }))).await;
        }
        if is_killed {
            fleet.start(victim);
        } else {
            fleet.children[&victim].signal("-CONT").unwrap();
        }
        fleet.await_service(&all).await;
        if is_killed {
            fleet.kill_and_restart_all().await;
            fleet.await_service(&all).await;
        }
    }
    fleet.await_sum().await;
    let payments = fleet.history.lock().unwrap().payments;
    assert!(payments > 0);
    let deposits = fleet.history.lock().unwrap().balances.len();
    print_uncaptured(&format!("{rounds} rounds, {deposits} acknowledged deposits, {payments} transfers"));
}
