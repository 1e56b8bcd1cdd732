//! Shows a job runner that loses no job while its processes are killed.
//!
//! ```text
//! cargo run --example job_runner                      # 300 jobs
//! cargo run --example job_runner -- 1000 --seed 7     # 1000 jobs, and the faults of seed 7
//! ```
//!
//! It starts a cluster of three processes and submits jobs. Meanwhile it kills nodes, lets others leave, starts new
//! ones in their place, and pauses the scheduler until another one takes over. It prints each fault with its time, and
//! at the end how many jobs are done. It fails if a job was lost, or a result was written twice.
//!
//! ```text
//!   this process ── jobs 1 to 33 ──▶ any node ─▶ table `jobs`       a copy on every node
//!                                                  ▲      │
//!                      role scheduler, on one node ┘      ▼
//!                        │  gives each job to a      role worker, on every node
//!                        │  worker                        │
//!   ledger ◀── results ──┴── table `results` ◀────────────┘
//! ```
//!
//! - **No accepted job is lost**, unless three nodes die at once. Its tables are not durable, so a node accepts jobs
//!   only when two other nodes hold them. Jobs that were not accepted may be lost. Submit them again: a job is
//!   identified by its number.
//! - **Each job is done at least once.** When its worker dies, another one does it again.
//! - **Each result is written exactly once.** The cluster alone cannot promise this: it prefers availability, and may
//!   run two schedulers during a partition or after a pause. The [`ledger`] refuses the one with the lower fencing
//!   token.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

mod ledger;
mod node;
#[path = "../support/process.rs"]
mod process;
mod scheduler;

use std::error::Error;
use std::sync::LazyLock;
use std::time::Duration;

use ledger::Ledger;
use process::Process;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Each wait takes milliseconds, or seconds on a busy host.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The number of faults.
const FAULT_ROUNDS: usize = 9;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (mut jobs, mut seed) = (300, std::process::id());
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "node" => return node::run(args).await.map_err(|why| why.to_string().into()),
            "--seed" => seed = args.next().ok_or("--seed needs a number")?.parse()?,
            number => jobs = number.parse()?,
        }
    }
    log(&format!("{jobs} jobs; --seed {seed} repeats the faults"));
    let (address, ledger) = ledger::serve().await?;
    Runner { address, ledger, nodes: Vec::new(), started: 0, seed }.run(jobs).await
}

/// Prints a line with the time since the first one.
fn log(what: &str) {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:5.2} s  {what}", BEGAN.elapsed().as_secs_f32());
}

/// Submits the jobs, and injects faults.
struct Runner {
    /// The address of the ledger.
    address: String,
    ledger: watch::Receiver<Ledger>,
    nodes: Vec<NodeProcess>,
    started: u32,
    seed: u32,
}

impl Runner {
    async fn run(&mut self, jobs: usize) -> Result<(), Box<dyn Error>> {
        for _ in 0..3 {
            self.start_node()?;
        }
        for round in 0..FAULT_ROUNDS {
            let to = self.random_below_three();
            self.nodes[to].submit(1 + jobs * round / FAULT_ROUNDS, jobs * (round + 1) / FAULT_ROUNDS)?;
            self.inject_fault().await?;
        }
        // If it takes too long, the last line says how many are missing.
        let _ = timeout(TIMEOUT, self.ledger.wait_for(|ledger| ledger.results.len() == jobs)).await;
        // A second write of a result may come late, so the nodes leave first. The last node has no successor.
        for node in self.nodes.drain(1..) {
            log(&format!("{} leaves", node.name));
            node.leave()?;
        }
        let Ledger { results, duplicate_writes: twice, .. } = &*self.ledger.borrow();
        log(&format!("{} of {jobs} jobs are done; {twice} results were written twice", results.len()));
        if (results.len(), *twice) == (jobs, 0) { Ok(()) } else { Err("jobs were lost or written twice".into()) }
    }

    /// Pauses the scheduler's process until another node takes over, or replaces a node that is killed or leaves.
    async fn inject_fault(&mut self) -> Result<(), Box<dyn Error>> {
        let (victim, fault) = (self.random_below_three(), self.random_below_three());
        let victim = if fault == 0 { self.wait_for_scheduler().await? } else { victim };
        let node = self.nodes.remove(victim);
        log(&format!("{} {}", node.name, ["is paused", "is killed", "leaves"][fault]));
        match fault {
            0 => {
                node.process.signal("-STOP")?;
                let next = self.wait_for_scheduler().await;
                node.process.signal("-CONT")?;
                log(&format!("{} resumes, and there are two schedulers", node.name));
                self.nodes.push(node);
                return next.map(drop);
            }
            1 => drop(node), // SIGKILL
            _ => node.leave()?,
        }
        self.start_node()
    }

    /// Waits until the scheduler on one of the nodes has the ledger, and returns the index of that node.
    async fn wait_for_scheduler(&mut self) -> Result<usize, Box<dyn Error>> {
        let place = |ledger: &Ledger| self.nodes.iter().position(|node| node.name == ledger.scheduler);
        let ledger = timeout(TIMEOUT, self.ledger.wait_for(|ledger| place(ledger).is_some())).await??;
        place(&ledger).ok_or_else(|| "no node runs the scheduler".into())
    }

    /// Starts one more node, and waits until it has joined.
    fn start_node(&mut self) -> Result<(), Box<dyn Error>> {
        self.started += 1;
        let (name, cluster) = (format!("node-{}", self.started), format!("jobs-{}", std::process::id()));
        let mut args = vec!["node", &name, &cluster, &self.address];
        args.extend(self.nodes.iter().map(|node| node.address.as_str()));
        let mut process = Process::start(&args)?;
        let address = process.read_line()?.ok_or_else(|| format!("{name} has not joined"))?;
        self.nodes.push(NodeProcess { name, address, process });
        Ok(())
    }

    /// 0, 1 or 2, from a linear congruential generator on `seed`.
    fn random_below_three(&mut self) -> usize {
        self.seed = self.seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (self.seed >> 16) as usize % 3
    }
}

/// This program, started as a [`node`].
struct NodeProcess {
    name: String,
    address: String,
    process: Process,
}

impl NodeProcess {
    /// Submits jobs, and waits until the node has accepted them.
    fn submit(&mut self, first: usize, last: usize) -> Result<(), Box<dyn Error>> {
        self.process.send_line(&format!("{first} {last}"))?;
        self.process.read_line()?.ok_or_else(|| format!("{} has not accepted jobs", self.name))?;
        Ok(())
    }

    /// Lets the node leave: `wait` ends its input.
    fn leave(mut self) -> Result<(), Box<dyn Error>> {
        let status = self.process.child.wait()?;
        if status.success() { Ok(()) } else { Err(format!("{} has not left cleanly: {status}", self.name).into()) }
    }
}
