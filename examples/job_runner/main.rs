//! Shows a job queue that loses no job while its processes are killed.
//!
//! ```text
//! cargo run --example job_runner                      # 300 jobs
//! cargo run --example job_runner -- 1000 --seed 7     # 1000 jobs, and the faults of seed 7
//! ```
//!
//! It starts a cluster of three processes and submits jobs. Meanwhile it kills nodes, lets others leave, starts new
//! ones in their place, and pauses some. It prints each fault with its time, and fails if a job was lost. A job whose
//! node is killed or paused runs again on another one, so some results are written twice.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for a terminal")]

mod node;
#[path = "../support/process.rs"]
mod process;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use process::Process;
use tokio::time::Instant;

/// The number of faults.
const FAULT_ROUNDS: usize = 9;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let mut jobs = 300;
    let mut seed = std::process::id();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "node" => return node::run(args).await.map_err(|why| why.to_string().into()),
            "--seed" => seed = args.next().ok_or("--seed needs a number")?.parse()?,
            number => jobs = number.parse()?,
        }
    }
    log(&format!("{jobs} jobs; --seed {seed} reproduces the faults"));
    let results = std::env::temp_dir().join(format!("job-results-{}", std::process::id()));
    std::fs::File::create_new(&results)?;
    let outcome = Runner { results: results.clone(), nodes: Vec::new(), started: 0, seed }.run(jobs);
    let lines = std::fs::read_to_string(&results)?;
    std::fs::remove_file(results)?;
    outcome?;
    let done = BTreeSet::from_iter(lines.lines()).len();
    log(&format!("{done} of {jobs} jobs are done; {} ran again after a fault", lines.lines().count() - done));
    if done == jobs { Ok(()) } else { Err("jobs were lost".into()) }
}

/// Prints a line with the time since the first one.
fn log(what: &str) {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:5.2} s  {what}", BEGAN.elapsed().as_secs_f32());
}

/// Submits the jobs, and injects faults.
struct Runner {
    results: PathBuf,
    nodes: Vec<NodeProcess>,
    started: u32,
    seed: u32,
}

/// This program, started as a [`node`].
struct NodeProcess {
    name: String,
    address: String,
    process: Process,
}

impl Runner {
    fn run(mut self, jobs: usize) -> Result<(), Box<dyn Error>> {
        for _ in 0..3 {
            self.start_node()?;
        }
        for round in 0..FAULT_ROUNDS {
            let submit = format!("{} {}", 1 + jobs * round / FAULT_ROUNDS, jobs * (round + 1) / FAULT_ROUNDS);
            let place = self.random_below_three();
            let mut victim = self.nodes.remove(place);
            // Only Unix has a signal that pauses a process. Elsewhere it is killed instead.
            let fault = match self.random_below_three() {
                0 if !cfg!(unix) => 1,
                fault => fault,
            };
            log(&format!("{} {}", victim.name, ["is frozen", "is killed", "leaves"][fault]));
            match fault {
                0 => victim.process.signal("-STOP")?,
                1 => victim.process.child.kill()?,
                // `wait` ends its input.
                _ if victim.process.child.wait()?.success() => {}
                _ => return Err(format!("{} did not shut down gracefully", victim.name).into()),
            }
            self.nodes[0].ask(&submit)?;
            if fault == 0 {
                victim.process.signal("-CONT")?;
                // One fault at a time: it must have caught up before the next.
                victim.ask("finish")?;
                self.nodes.push(victim);
            } else {
                self.start_node()?;
            }
        }
        self.nodes[0].ask("finish")
    }

    /// Starts one more node, and waits until it has joined.
    fn start_node(&mut self) -> Result<(), Box<dyn Error>> {
        self.started += 1;
        let name = format!("node-{}", self.started);
        let cluster = format!("jobs-{}", std::process::id());
        let mut args = vec!["node", &name, &cluster, self.results.to_str().ok_or("the path is not UTF-8")?];
        args.extend(self.nodes.iter().map(|node| node.address.as_str()));
        let mut process = Process::spawn_piped(Command::new(std::env::current_exe()?).args(args))?;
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

impl NodeProcess {
    /// Sends a line, and waits until the node has carried it out.
    fn ask(&mut self, line: &str) -> Result<(), Box<dyn Error>> {
        self.process.send_line(line)?;
        self.process.read_line()?.ok_or_else(|| format!("{} has exited", self.name))?;
        Ok(())
    }
}
