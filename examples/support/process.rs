//! This program, started again as a child process. A command is a line of its input, an answer a line of its output.
//!
//! All calls block. Make them in `main`, which runs on no worker of tokio, and not in a spawned task.

#![allow(dead_code, reason = "no example uses all of it")]

use std::io::{BufRead, BufReader, Error, ErrorKind, Lines, Result, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// A child process. It is killed when this is dropped.
pub(crate) struct Process {
    pub(crate) child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    pub(crate) fn start(args: &[&str]) -> Result<Self> {
        Self::start_program(&std::env::current_exe()?, args)
    }

    /// Starts another executable, such as another version of this program.
    pub(crate) fn start_program(program: &Path, args: &[&str]) -> Result<Self> {
        let mut command = Command::new(program);
        let mut child = command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().ok_or(ErrorKind::BrokenPipe)?).lines();
        Ok(Self { child, output })
    }

    pub(crate) fn send_line(&mut self, line: &str) -> Result<()> {
        self.child.stdin.as_mut().ok_or(ErrorKind::BrokenPipe)?.write_all(format!("{line}\n").as_bytes())
    }

    /// The next line; `None` at the end of the output.
    pub(crate) fn read_line(&mut self) -> Result<Option<String>> {
        self.output.next().transpose()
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
