//! The process of an application. It gets a line for each command, and answers with a line of numbers.

use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, anyhow, bail, ensure};
use unisono::security::Key;

use super::child::{KillOnDrop, check_interruption};
use super::counters::{disk_bytes, memory_bytes, resident_bytes};
use crate::sides::Side;
use crate::sides::unisono::KEY_VARIABLE;
use crate::{TIMEOUT, apps, now};

/// The error of an answer that has not come before its deadline.
#[derive(Debug)]
pub struct TimedOut;

impl std::fmt::Display for TimedOut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a node has not answered in time")
    }
}

pub struct Node {
    child: KillOnDrop,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Node {
    /// Returns when the application waits for commands.
    pub(super) fn launch(mut command: Command, app: &str, side: Side, directory: &Path, key: &Key) -> Result<Self> {
        command
            .arg0("versus")
            .args([apps::FLAG, app, &side.to_string()])
            .current_dir(directory)
            .env(KEY_VARIABLE, key.expose_base64());
        let mut child = KillOnDrop::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let (input, output) = child.0.stdin.take().zip(child.0.stdout.take()).context("no pipes")?;
        let mut node = Self { child, input, output: BufReader::new(output) };
        node.answer()?;
        Ok(node)
    }

    pub fn tell(&mut self, command: &str) -> Result<()> {
        self.input.write_all(format!("{command}\n").as_bytes()).context("a node has ended")
    }

    pub fn ask(&mut self, command: &str) -> Result<Vec<u64>> {
        self.tell(command)?;
        self.answer()
    }

    /// Asks for an answer with exactly `N` numbers.
    pub fn ask_for<const N: usize>(&mut self, command: &str) -> Result<[u64; N]> {
        self.ask(command)?.try_into().map_err(|numbers| anyhow!("{numbers:?} is no answer to {command:?}"))
    }

    pub fn answer(&mut self) -> Result<Vec<u64>> {
        self.answer_before(Instant::now() + TIMEOUT)
    }

    pub fn answer_before(&mut self, deadline: Instant) -> Result<Vec<u64>> {
        let mut pipe = libc::pollfd { fd: self.output.get_ref().as_raw_fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: `pipe` is one valid entry.
        while self.output.buffer().is_empty() && unsafe { libc::poll(&mut pipe, 1, 200) } <= 0 {
            check_interruption()?;
            ensure!(Instant::now() < deadline, TimedOut);
        }
        let mut line = String::new();
        ensure!(self.output.read_line(&mut line)? > 0, "a node has ended");
        if let Some(error) = line.strip_prefix(apps::ERROR_PREFIX) {
            bail!("{}", error.trim_end());
        }
        line.split_whitespace().map(|number| Ok(number.parse()?)).collect()
    }

    pub fn id(&self) -> u32 {
        self.child.0.id()
    }

    /// The most memory that was resident.
    pub fn peak_bytes(&self) -> Result<u64> {
        memory_bytes(self.id(), "VmHWM")
    }

    pub fn resident_bytes(&self) -> Result<u64> {
        resident_bytes(self.id())
    }

    /// The resident memory without the code, which processes share.
    pub fn private_bytes(&self) -> Result<u64> {
        memory_bytes(self.id(), "RssAnon")
    }

    pub fn disk_bytes(&self) -> Result<u64> {
        disk_bytes(self.id())
    }

    /// Sends SIGKILL, and returns when.
    pub fn kill(&mut self) -> Result<u64> {
        let at = now();
        self.child.0.kill()?;
        Ok(at)
    }
}
