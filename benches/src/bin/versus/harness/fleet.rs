//! The nodes and servers of one side in one round.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use unisono::security::Key;

use super::child::Scratch;
use super::counters::{self, Cost, SystemCalls};
use super::{Lab, Node, Server};
use crate::sides::Side;
use crate::{TIMEOUT, apps};

pub struct Fleet {
    pub nodes: Vec<Node>,
    program: PathBuf,
    side: Side,
    app: &'static str,
    key: Key,
    servers: Vec<Server>,
    is_counting: bool,
    /// The library that all processes load first.
    preload: Option<PathBuf>,
    system_calls: Option<SystemCalls>,
    /// The working directory of all. It is the last field, so that it is removed after they have ended.
    directory: Scratch,
}

fn build_slow_sync(directory: &Path) -> Result<PathBuf> {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/slow_sync.rs");
    let library = directory.join("slow_sync.so");
    let status =
        Command::new("rustc").args(["--edition=2024", "--crate-type=cdylib", source, "-o"]).arg(&library).status()?;
    ensure!(status.success(), "rustc has failed on {source}");
    Ok(library)
}

impl Drop for Fleet {
    /// Kills all nodes before it waits for any. Otherwise the survivors would react to each death.
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(|node| drop(node.kill()));
    }
}

impl Fleet {
    /// Starts `count` processes of the application `app`, and the server if the side has one.
    pub fn launch(lab: &Lab, side: Side, app: &'static str, count: u64) -> Result<Self> {
        let (is_counting, key, directory) = (lab.is_counting, Key::generate()?, Scratch::create()?);
        let system_calls = if is_counting { SystemCalls::open().ok() } else { None };
        let (program, side) = match side {
            Side::Baseline => (lab.baseline.clone().context("no baseline")?, Side::Unisono),
            // Unlike the path of the program, this stays valid if the program is built again during a run.
            _ => (PathBuf::from("/proc/self/exe"), side),
        };
        let preload = lab.has_slow_syncs.then(|| build_slow_sync(&directory.0)).transpose()?;
        let (nodes, servers) = Default::default();
        let mut fleet = Self { nodes, program, side, app, key, servers, is_counting, preload, system_calls, directory };
        if side.has_server() {
            fleet.add_server()?;
        }
        (0..count).try_for_each(|_| fleet.add_node())?;
        Ok(fleet)
    }

    /// [`Self::launch`], [`Self::join_one_by_one`], and a wait until the nodes have converged.
    pub fn start(lab: &Lab, side: Side, app: &'static str, count: u64) -> Result<Self> {
        let mut fleet = Self::launch(lab, side, app, count)?;
        fleet.join_one_by_one()?;
        fleet.ask_all(&format!("converge {count}"))?;
        Ok(fleet)
    }

    pub fn add_node(&mut self) -> Result<()> {
        let mut command = Command::new(&self.program);
        command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
        self.nodes.push(Node::launch(command, self.app, self.side, &self.directory.0, &self.key)?);
        Ok(())
    }

    /// Returns its port.
    pub fn add_server(&mut self) -> Result<u16> {
        let syncs_each_write = self.servers.is_empty() && self.app.ends_with("-on-disk");
        let server = Server::start(self.side, &self.directory.0, syncs_each_write, self.preload.as_deref())?;
        let port = server.port;
        self.servers.push(server);
        Ok(port)
    }

    /// Starts the first node. Returns the port that the others need: its own, or that of the server.
    pub fn found(&mut self) -> Result<u64> {
        let command = self.servers.first().map_or("start".into(), |server| format!("start {}", server.port));
        let [port] = self.nodes[0].ask_for(&command)?;
        Ok(port)
    }

    /// Starts each node when the one before it is ready.
    pub fn join_one_by_one(&mut self) -> Result<()> {
        let command = format!("start {}", self.found()?);
        self.nodes[1..].iter_mut().try_for_each(|node| node.ask(&command).map(drop))
    }

    /// Gives all nodes a command at the same time, and returns their answers.
    pub fn ask_all(&mut self, command: &str) -> Result<Vec<Vec<u64>>> {
        self.nodes.iter_mut().try_for_each(|node| node.tell(command))?;
        let deadline = Instant::now() + TIMEOUT;
        self.nodes.iter_mut().map(|node| node.answer_before(deadline)).collect()
    }

    fn processes(&self) -> Vec<u32> {
        self.nodes.iter().map(Node::id).chain(self.servers.iter().map(Server::id)).collect()
    }

    pub fn sent_bytes(&mut self) -> Result<u64> {
        Ok(self.ask_all("sent-bytes")?.iter().flatten().sum())
    }

    pub fn disk_bytes(&self) -> Result<u64> {
        self.processes().into_iter().map(counters::disk_bytes).sum()
    }

    pub fn resident_bytes(&self) -> Result<u64> {
        self.processes().into_iter().map(counters::resident_bytes).sum()
    }

    /// Runs `work`, and divides what it costs all processes by `operations`.
    pub fn meter<T>(&mut self, operations: u64, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, Cost)> {
        let processes = self.processes();
        let processor = || processes.iter().copied().map(counters::processor_nanoseconds).sum::<Result<u64>>();
        let system_calls = |fleet: &Self| fleet.system_calls.as_ref().map(SystemCalls::read).transpose();
        // The question for allocations wakes the nodes, so it is outside of the other counts.
        let allocations = self.allocations()?;
        let before = (counters::context_switches(&processes)?, processor()?, system_calls(self)?);
        let result = work(self)?;
        let (calls, time, switches) = (system_calls(self)?, processor()?, counters::context_switches(&processes)?);
        let switches = switches.iter().map(|(thread, count)| count - before.0.get(thread).unwrap_or(&0)).sum();
        let each = |count: u64| count as f64 / operations as f64;
        let growth = |from: Option<u64>, to: Option<u64>| Some(each(to? - from?));
        let cost = Cost {
            wake_ups: each(switches),
            processor_nanoseconds: each(time - before.1),
            system_calls: growth(before.2, calls),
            allocations: growth(allocations, self.allocations()?),
        };
        Ok((result, cost))
    }

    /// `None` with a server, whose allocations are unknown.
    fn allocations(&mut self) -> Result<Option<u64>> {
        if !self.is_counting || !self.servers.is_empty() {
            return Ok(None);
        }
        Ok(Some(self.ask_all(apps::ALLOCATIONS)?.iter().flatten().sum()))
    }
}
