//! The process of a node. It gets a line for each command, and answers with a line of numbers.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Nanoseconds on a clock that all processes share.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

/// Kills its process when it is dropped.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub struct Process {
    child: KillOnDrop,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Process {
    /// Starts three nodes, and waits until they have converged.
    pub fn start_cluster(has_entities: bool) -> Result<[Self; 3]> {
        let kind = if has_entities { "entities" } else { "plain" };
        let mut first = Self::start(&[kind])?;
        let port = first.answer()?[0].to_string();
        let mut nodes = [first, Self::start(&[kind, &port])?, Self::start(&[kind, &port])?];
        nodes[1..].iter_mut().try_for_each(|node| node.answer().map(drop))?;
        nodes.iter_mut().try_for_each(|node| node.ask("converge").map(drop))?;
        Ok(nodes)
    }

    fn start(arguments: &[&str]) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        let mut child = command.arg("node").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).ok_or("no pipes")?;
        Ok(Self { child: KillOnDrop(child), input, output: BufReader::new(output) })
    }

    pub fn ask(&mut self, command: &str) -> Result<Vec<u64>> {
        self.input.write_all(format!("{command}\n").as_bytes())?;
        self.answer()
    }

    pub fn answer(&mut self) -> Result<Vec<u64>> {
        let mut line = String::new();
        if self.output.read_line(&mut line)? == 0 {
            return Err("a node has ended".into());
        }
        line.split_whitespace().map(|number| Ok(number.parse()?)).collect()
    }

    pub fn id(&self) -> u32 {
        self.child.0.id()
    }

    /// Sends SIGKILL, and returns when.
    pub fn kill(&mut self) -> Result<u64> {
        let at = now();
        self.child.0.kill()?;
        Ok(at)
    }

    pub fn resident_bytes(&self) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or("no VmRSS")?;
        Ok(line.trim_end_matches("kB").trim().parse::<u64>()? * 1_024)
    }
}
