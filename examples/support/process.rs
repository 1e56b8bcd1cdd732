//! A child process of an example or a test. A command is a line of its input, an answer a line of its output.
//!
//! All calls block. Make them in `main`, which runs on no worker of tokio, and not in a spawned task.

#![allow(dead_code, reason = "no program uses all of it")]

use std::io::{BufRead, BufReader, Error, ErrorKind, Lines, Result, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

/// A child process. It is killed when this is dropped.
pub(crate) struct Process {
    pub(crate) child: Child,
    /// Set by `spawn_piped`. Take it to read on another thread.
    pub(crate) output: Option<Lines<BufReader<ChildStdout>>>,
}

impl Process {
    /// Starts a process with the input and output that the command sets.
    pub(crate) fn spawn(command: &mut Command) -> Result<Self> {
        Ok(Self { child: command.spawn()?, output: None })
    }

    /// Starts a process with pipes for `send_line` and `read_line`.
    pub(crate) fn spawn_piped(command: &mut Command) -> Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = child.stdout.take().map(|pipe| BufReader::new(pipe).lines());
        Ok(Self { child, output })
    }

    pub(crate) fn send_line(&mut self, line: &str) -> Result<()> {
        self.child.stdin.as_mut().ok_or(ErrorKind::BrokenPipe)?.write_all(format!("{line}\n").as_bytes())
    }

    /// The next line; `None` at the end of the output.
    pub(crate) fn read_line(&mut self) -> Result<Option<String>> {
        self.output.as_mut().ok_or(ErrorKind::BrokenPipe)?.next().transpose()
    }

    /// Sends a signal, as in `kill -STOP`.
    pub(crate) fn signal(&self, signal: &str) -> Result<()> {
        let sent = Command::new("sh").args(["-c", &format!("kill {signal} {}", self.child.id())]).status()?;
        if sent.success() { Ok(()) } else { Err(Error::other(format!("kill {signal}: {sent}"))) }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
