//! The task that starts and kills the process of one node, and applies its output to the state of the page.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use unisono::security::Key;

use super::page_state::PageState;
use crate::demo::line::Line;
use crate::demo::netsplit;
use crate::demo::script::ALL_NODES;

/// How often a node is asked for its state, even if it prints no news.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// After this many intervals without output, a node counts as not responding. A deadline would also expire while this
/// process is frozen.
const MAX_SILENT_INTERVALS: u32 = 6;

/// `Start` does nothing for a running process, and the others nothing for a dead one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SupervisorCommand {
    Start,
    Kill,
    CutOff(bool),
    /// Send this many cars at once.
    Rush(usize),
    /// Kill the process, and take no more commands.
    End,
}

pub(super) struct ProcessSupervisor {
    /// The index of the node in [`ALL_NODES`] and in the state of the page.
    pub(super) index: usize,
    pub(super) program: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) key: Option<Key>,
    /// The token of the node's inspector.
    pub(super) token: String,
    pub(super) board: watch::Sender<PageState>,
    pub(super) commands: mpsc::Receiver<SupervisorCommand>,
    /// Where the last inspector listened. The next one tries the same address, so that an open page finds it.
    pub(super) address: Option<String>,
}

impl ProcessSupervisor {
    pub(super) async fn supervise(mut self) {
        while let Some(order) = self.commands.recv().await {
            let last = if order == SupervisorCommand::Start { self.run_process().await } else { Ok(Some(order)) };
            match last {
                Ok(Some(SupervisorCommand::End)) => return,
                Ok(_) => {}
                Err(why) => {
                    eprintln!("{}: {why}", ALL_NODES[self.index]);
                    self.board.send_modify(|board| board.on_process_ended(self.index, &format!("failed: {why}")));
                }
            }
        }
    }

    /// Runs one process. Returns the command that ended it, if any.
    async fn run_process(&mut self) -> io::Result<Option<SupervisorCommand>> {
        let address = self.address.take();
        let mut command = Command::new(&self.program);
        netsplit::give_key(&mut command, self.key.as_ref());
        // A node leaves when its input ends, so none is left even if this process gets SIGKILL.
        let mut process = command
            .args(["node", ALL_NODES[self.index], "--inspector", address.as_deref().unwrap_or("127.0.0.1:0")])
            .args(&self.arguments)
            .env("UNISONO_TOKEN", &self.token)
            .env_remove("UNISONO_METRICS_TOKEN")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        self.board.send_modify(|board| board.on_process_started(self.index, process.id()));
        let order = self.read_output(&mut process).await;
        let how = if order.is_some() { "was killed" } else { "exited" };
        self.board.send_modify(|board| board.on_process_ended(self.index, how));
        // An error means that it has ended already.
        let _ = process.kill().await;
        Ok(order)
    }

    /// Reads the output until it ends, or until a command to kill comes.
    async fn read_output(&mut self, process: &mut Child) -> Option<SupervisorCommand> {
        let (stdin, stdout) = (process.stdin.as_mut()?, process.stdout.as_mut()?);
        let mut lines = BufReader::new(stdout).lines();
        let mut polls = tokio::time::interval(POLL_INTERVAL);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The node answers these commands in their order. A `rush` is not listed, since its answer may come later.
        let mut unanswered = VecDeque::new();
        let (mut is_stale, mut silent_intervals) = (false, 0);
        loop {
            tokio::select! {
                text = lines.next_line() => {
                    let Ok(line) = serde_json::from_str(&text.ok()??) else { continue };
                    silent_intervals = 0;
                    let mut answered = None;
                    match &line {
                        Line::Inspector { at } => self.address = at.strip_prefix("http://").map(str::to_owned),
                        Line::Lot { .. } | Line::Members { .. } | Line::Done { .. } | Line::Refused { .. } => {
                            answered = unanswered.pop_front();
                        }
                        _ => is_stale = true,
                    }
                    self.board.send_modify(|board| board.on_line(self.index, line, answered));
                }
                _ = polls.tick() => {
                    is_stale = true;
                    silent_intervals += 1;
                    if silent_intervals == MAX_SILENT_INTERVALS {
                        self.board.send_modify(|board| board.on_silence(self.index));
                    }
                }
                order = self.commands.recv() => match order.unwrap_or(SupervisorCommand::End) {
                    SupervisorCommand::Start => {}
                    SupervisorCommand::Rush(cars) => {
                        stdin.write_all(format!("rush {cars}\n").as_bytes()).await.ok()?;
                        self.board.send_modify(|board| board.log(self.index, format!("was told to send {cars} cars")));
                    }
                    SupervisorCommand::CutOff(is_cut_off) => {
                        let command = if is_cut_off { "split" } else { "heal" };
                        unanswered.push_back(command);
                        stdin.write_all(format!("{command}\n").as_bytes()).await.ok()?;
                    }
                    order => return Some(order),
                },
            }
            // One poll at a time, so that polls do not fill the pipe.
            if is_stale && unanswered.is_empty() {
                is_stale = false;
                unanswered.extend(["lot", "members"]);
                stdin.write_all(b"lot\nmembers\n").await.ok()?;
            }
        }
    }
}
