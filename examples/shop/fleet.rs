//! The processes of the shop: this program, started again as `shop node CLUSTER NAME DATA_DIR PORT [PEER]...`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use crate::Result;
use crate::client::{TOKEN, until};
use crate::data_dirs::DataDirs;
use crate::process::Process;

pub(crate) const NAMES: [&str; 3] = ["larry", "gary", "harry"];

/// Where a node listens.
#[derive(Clone, Copy)]
pub(crate) struct Node {
    pub(crate) name: &'static str,
    pub(crate) web: SocketAddr,
    pub(crate) inspector: SocketAddr,
    cluster: SocketAddr,
}

/// Dropping it kills the processes, and then removes their directories: the fields are in that order.
pub(crate) struct Fleet {
    running: Vec<(Node, Process)>,
    data_dirs: DataDirs,
    /// The executable of the nodes that start from now on. At first it is this program.
    pub(crate) program: PathBuf,
}

impl Fleet {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self { running: Vec::new(), data_dirs: DataDirs::create("shop")?, program: std::env::current_exe()? })
    }

    /// The nodes that were not ended, in the order of their starts.
    pub(crate) fn nodes(&self) -> Vec<Node> {
        self.running.iter().map(|(node, _)| *node).collect()
    }

    /// Starts a node, and blocks until it listens. Requests wait until it is ready. With `port` 0, its page gets a
    /// free port.
    pub(crate) fn start(&mut self, name: &'static str, port: u16) -> Result<Node> {
        let (cluster, port) = (format!("shop-{}", std::process::id()), port.to_string());
        let data_dir = self.data_dirs.of(name);
        let peers: Vec<_> = self.running.iter().map(|(node, _)| node.cluster.to_string()).collect();
        let mut args = vec!["node", &cluster, name, data_dir.to_str().ok_or("TMPDIR is not UTF-8")?, &port];
        args.extend(peers.iter().map(String::as_str));
        let started = Process::spawn_piped(Command::new(&self.program).args(args).env("UNISONO_TOKEN", &*TOKEN));
        let mut process = started.map_err(|why| format!("{} failed to start: {why}", self.program.display()))?;
        let line = process.read_line()?.ok_or_else(|| format!("{name} has not started"))?;
        let mut addresses = line.split(' ').map(|address| address.trim_start_matches("http://").parse());
        let mut next = || addresses.next().and_then(Result::ok).ok_or_else(|| format!("{name} printed {line:?}"));
        let node = Node { name, web: next()?, inspector: next()?, cluster: next()? };
        self.running.push((node, process));
        Ok(node)
    }

    /// Sends a signal, as in `kill -STOP`.
    pub(crate) fn signal(&self, name: &str, signal: &str) -> Result {
        Ok(self.running[self.index_of(name)?].1.signal(signal)?)
    }

    /// As `kill -9`.
    pub(crate) fn kill(&mut self, name: &str) -> Result {
        self.running.remove(self.index_of(name)?);
        Ok(())
    }

    /// Lets a node leave, by ending its input. Fails unless it exits with success.
    pub(crate) async fn stop(&mut self, name: &str) -> Result {
        let (_, mut process) = self.running.remove(self.index_of(name)?);
        drop(process.child.stdin.take());
        let status = until(async || Ok(process.child.try_wait()?.ok_or(format!("{name} is still running"))?)).await?;
        if status.success() { Ok(()) } else { Err(format!("{name} did not shut down gracefully: {status}").into()) }
    }

    /// Removes a node whose process has ended.
    pub(crate) fn take_ended(&mut self) -> Option<Node> {
        let index = self.running.iter_mut().position(|(_, process)| matches!(process.child.try_wait(), Ok(Some(_))))?;
        Some(self.running.remove(index).0)
    }

    fn index_of(&self, name: &str) -> Result<usize> {
        Ok(self
            .running
            .iter()
            .position(|(node, _)| node.name == name)
            .ok_or_else(|| format!("{name} is not running"))?)
    }
}
