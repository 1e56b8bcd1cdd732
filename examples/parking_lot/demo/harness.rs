//! A harness for node processes: it starts them, sends them commands, and waits for conditions on their output.
//!
//! ```text
//!   larry ──stdout──▶ reader ─┐
//!   gary  ──stdout──▶ reader ─┼─▶ one queue of (node, time, line) ─▶ ObservedNode ─▶ wait_until(condition)
//!   harry ──stdout──▶ reader ─┘
//! ```
//!
//! No code here sleeps: a wait ends with the line that fulfils its condition, or with its timeout. The error of a
//! timeout shows what the nodes have printed instead. The processes are killed when the harness is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;

use super::line::{Line, ParkedCar};
use unisono::{Event, ReplicaId};

/// How long a command may take. `converged` ends after 10 s, and says why.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// The role that admits cars. All other roles are gates.
const ATTENDANT: &str = "attendant";

/// Why something that was expected did not happen.
pub(crate) type Failure = String;

/// What a node has printed since it was started.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedNode {
    /// It is ready: it may write.
    pub(crate) ready: bool,
    /// The address where it listens; `None` while its host has lost the address.
    pub(crate) address: Option<String>,
    /// The nodes with which it agreed last.
    pub(crate) view: BTreeSet<String>,
    /// The gates that run there now.
    pub(crate) gates: BTreeSet<String>,
    /// The attendant runs there now.
    pub(crate) runs_attendant: bool,
    /// The nodes that it found Down and has not seen since.
    pub(crate) down: BTreeSet<String>,
    /// How often it found each other node Down.
    pub(crate) downs: BTreeMap<String, usize>,
    /// The processes that it ever found Down.
    pub(crate) down_replicas: BTreeSet<ReplicaId>,
    /// The nodes that it ever suspected or found Down.
    pub(crate) accused: BTreeSet<String>,
    /// The cars inside, each with the time from its entry until this node saw it.
    pub(crate) cars: BTreeMap<String, Duration>,
    /// It reported more cars than spaces.
    pub(crate) overfull: bool,
    /// `Some` if another live node has the same name; true if this node keeps the name.
    pub(crate) keeps_name: Option<bool>,
    /// Its last answer to a command.
    pub(crate) answer: Option<Line>,
    /// Its output ended.
    pub(crate) ended: bool,
}

/// What all nodes have printed, by node.
pub(crate) type ObservedNodes = BTreeMap<String, ObservedNode>;

impl ObservedNode {
    fn on_line(&mut self, line: Line) {
        match line {
            Line::Ready { address, .. } => {
                self.ready = true;
                self.address = address.rsplit_once(':').map(|(ip, _)| ip.to_owned());
            }
            Line::Event { event } => self.on_event(event),
            Line::Entered { plate, entered_us, seen_us, .. } => {
                self.cars.insert(plate, Duration::from_micros(seen_us.saturating_sub(entered_us)));
            }
            Line::Exited { plate } => {
                self.cars.remove(&plate);
            }
            Line::Overfull { .. } => self.overfull = true,
            Line::Missed { .. } | Line::Gone { .. } => {}
            answer => self.answer = Some(answer),
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Converged { view } => self.view = view.iter().map(ToString::to_string).collect(),
            Event::RoleStarted { role, .. } if role == ATTENDANT => self.runs_attendant = true,
            Event::RoleStopped { role, .. } if role == ATTENDANT => self.runs_attendant = false,
            Event::RoleStarted { role, .. } => {
                self.gates.insert(role);
            }
            Event::RoleStopped { role, .. } => {
                self.gates.remove(&role);
            }
            Event::Down { node, replica, .. } => {
                self.down_replicas.insert(replica);
                self.accused.insert(node.to_string());
                *self.downs.entry(node.to_string()).or_default() += 1;
                self.down.insert(node.to_string());
            }
            Event::Suspected { node, .. } => {
                self.accused.insert(node.to_string());
            }
            Event::AddressLost { .. } => self.address = None,
            Event::AddressChanged { new, .. } => self.address = Some(new.ip().to_string()),
            Event::NameTaken { keeps, .. } => self.keeps_name = Some(keeps),
            Event::Joined { node, .. } | Event::Rejoined { node, .. } => {
                self.down.remove(node.as_str());
            }
            _ => {}
        }
    }
}

struct NodeProcess {
    process: Child,
    stdin: ChildStdin,
    generation: u64,
}

struct ReceivedLine {
    node: String,
    generation: u64,
    at: Instant,
    /// `None`: the output ended.
    line: Option<Result<Line, String>>,
}

/// Owns the node processes, and what each has printed.
pub(crate) struct ProcessHarness {
    processes: BTreeMap<String, NodeProcess>,
    seen: ObservedNodes,
    last_generation: u64,
    line_receiver: mpsc::UnboundedReceiver<ReceivedLine>,
    line_sender: mpsc::UnboundedSender<ReceivedLine>,
}

impl ProcessHarness {
    /// A harness without processes.
    pub(crate) fn new() -> Self {
        let (ears, heard) = mpsc::unbounded_channel();
        Self {
            processes: BTreeMap::new(),
            seen: BTreeMap::new(),
            last_generation: 0,
            line_receiver: heard,
            line_sender: ears,
        }
    }

    /// Starts a node. The command must make it print JSON lines.
    pub(crate) fn start(&mut self, node: &str, mut command: Command) -> Result<Instant, Failure> {
        let at = Instant::now();
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|why| format!("{node} cannot be started: {why}"))?;
        let (Some(stdin), Some(stdout)) = (process.stdin.take(), process.stdout.take()) else {
            return Err(format!("{node} has no pipes"));
        };
        self.last_generation += 1;
        let run = self.last_generation;
        self.seen.insert(node.to_owned(), ObservedNode::default());
        self.processes.insert(node.to_owned(), NodeProcess { process, stdin, generation: run });
        let (ears, node) = (self.line_sender.clone(), node.to_owned());
        tokio::spawn(async move {
            let mut lines = BufReader::new(stdout).lines();
            while let Ok(Some(text)) = lines.next_line().await {
                let line = serde_json::from_str(&text).map_err(|why| format!("{node} said {text:?}: {why}"));
                let _ = ears.send(ReceivedLine {
                    node: node.clone(),
                    generation: run,
                    at: Instant::now(),
                    line: Some(line),
                });
            }
            let _ = ears.send(ReceivedLine { node, generation: run, at: Instant::now(), line: None });
        });
        Ok(at)
    }

    /// What the nodes have printed, by node.
    pub(crate) fn observed(&self) -> &ObservedNodes {
        &self.seen
    }

    /// Waits for a condition. Returns the time when the line that fulfilled it was received. No node may end meanwhile,
    /// unless it has lost its name.
    pub(crate) async fn wait_until(
        &mut self,
        what: &str,
        timeout: Duration,
        condition: impl Fn(&ObservedNodes) -> bool,
    ) -> Result<Instant, Failure> {
        let give_up = tokio::time::Instant::now() + timeout;
        let mut at = Instant::now();
        while !condition(&self.seen) {
            if let Some((node, _)) = self.seen.iter().find(|(_, seen)| seen.ended && seen.keeps_name != Some(false)) {
                return Err(format!("{node} exited during the wait for: {what}"));
            }
            match tokio::time::timeout_at(give_up, self.line_receiver.recv()).await {
                Ok(Some(heard)) => at = self.on_line(heard)?,
                _ => return Err(format!("timed out after {timeout:?}: {what}; seen: {:#?}", self.seen)),
            }
        }
        Ok(at)
    }

    fn on_line(&mut self, heard: ReceivedLine) -> Result<Instant, Failure> {
        // The pipe of a killed process may still hold lines. They must not count for its successor.
        let is_current = self.processes.get(&heard.node).is_some_and(|actor| actor.generation == heard.generation);
        if let Some(seen) = self.seen.get_mut(&heard.node).filter(|_| is_current) {
            match heard.line {
                Some(line) => seen.on_line(line?),
                None => seen.ended = true,
            }
        }
        Ok(heard.at)
    }

    /// Types a command at a node and waits for its answer.
    pub(crate) async fn query(&mut self, node: &str, command: &str) -> Result<Line, Failure> {
        self.send_command(node, command).await?;
        self.wait_for_answer(node, command).await
    }

    /// Types a command at a node.
    pub(crate) async fn send_command(&mut self, node: &str, command: &str) -> Result<(), Failure> {
        let (Some(actor), Some(seen)) = (self.processes.get_mut(node), self.seen.get_mut(node)) else {
            return Err(format!("{node} was not started"));
        };
        seen.answer = None;
        actor.stdin.write_all(format!("{command}\n").as_bytes()).await.map_err(|why| format!("{node}: {why}"))
    }

    /// Waits for the answer to the command that was typed last at a node.
    pub(crate) async fn wait_for_answer(&mut self, node: &str, command: &str) -> Result<Line, Failure> {
        let answered = |seen: &ObservedNodes| seen[node].answer.is_some() || seen[node].ended;
        self.wait_until(&format!("{node} answers `{command}`"), ANSWER_TIMEOUT, answered).await?;
        let answer = self.seen.get_mut(node).and_then(|seen| seen.answer.take());
        answer.ok_or_else(|| format!("{node} exited instead of answering `{command}`"))
    }

    /// Types a command that must succeed.
    pub(crate) async fn execute(&mut self, node: &str, command: &str) -> Result<(), Failure> {
        match self.query(node, command).await? {
            Line::Done { .. } => Ok(()),
            other => Err(format!("{node} answered `{command}` with: {other}")),
        }
    }

    /// Waits until these nodes agree on their view, hold the same rows, and run each gate exactly once.
    pub(crate) async fn wait_settled(
        &mut self,
        what: &str,
        timeout: Duration,
        nodes: &[&str],
        gates: u32,
    ) -> Result<Instant, Failure> {
        self.wait_until(&format!("{what}: {nodes:?} agree"), timeout, |seen| all_agree_on_view(seen, nodes)).await?;
        for node in nodes {
            self.execute(node, "converged").await?;
        }
        let at = Instant::now();
        let once = format!("{what}: each of {gates} gates runs once on {nodes:?}");
        Ok(self.wait_until(&once, timeout, |seen| each_gate_runs_once(seen, nodes, gates)).await?.max(at))
    }

    /// Calls every gate from a node. All must answer. Returns the time of the slowest one.
    #[allow(dead_code, reason = "not every test calls")]
    pub(crate) async fn roll_call(&mut self, node: &str, gates: u32) -> Result<Duration, Failure> {
        match self.query(node, "roll").await? {
            Line::Roll { answered, slowest_us, .. } if answered == Vec::from_iter(1..=gates) => {
                Ok(Duration::from_micros(slowest_us))
            }
            other => Err(format!("{node} called all gates and said: {other}")),
        }
    }

    /// The cars inside, as a node answers.
    pub(crate) async fn parked_cars(&mut self, node: &str) -> Result<Vec<ParkedCar>, Failure> {
        match self.query(node, "lot").await? {
            Line::Lot { cars, .. } => Ok(cars),
            other => Err(format!("{node} was asked for its lot and said: {other}")),
        }
    }

    /// Kills a node with SIGKILL. Returns the time of the kill.
    pub(crate) async fn kill(&mut self, node: &str) -> Result<Instant, Failure> {
        let mut actor = self.processes.remove(node).ok_or_else(|| format!("{node} was not started"))?;
        self.seen.remove(node);
        let at = Instant::now();
        actor.process.kill().await.map_err(|why| format!("{node} cannot be killed: {why}"))?;
        Ok(at)
    }

    /// The process id of a node.
    pub(crate) fn pid(&self, node: &str) -> Result<u32, Failure> {
        let pid = self.processes.get(node).and_then(|actor| actor.process.id());
        pid.ok_or_else(|| format!("{node} is not running"))
    }

    /// Sends a signal to a node, as `kill -STOP` does. Returns the time of the signal.
    #[allow(dead_code, reason = "the demo only kills")]
    pub(crate) async fn signal(&self, node: &str, signal: &str) -> Result<Instant, Failure> {
        let pid = self.pid(node)?;
        let at = Instant::now();
        // The shell has `kill` built in; a small container lacks the program.
        let sent = Command::new("sh").args(["-c", &format!("kill -{signal} {pid}")]).status().await;
        match sent {
            Ok(status) if status.success() => Ok(at),
            result => Err(format!("{node} cannot be sent {signal}: {result:?}")),
        }
    }

    /// Tells a node to leave, and waits until its process has ended without an error.
    pub(crate) async fn leave(&mut self, node: &str) -> Result<(), Failure> {
        self.begin_leave(node).await?.wait_for_exit().await
    }

    /// Tells a node to leave. Its later output is ignored.
    pub(crate) async fn begin_leave(&mut self, node: &str) -> Result<LeavingProcess, Failure> {
        let mut actor = self.processes.remove(node).ok_or_else(|| format!("{node} was not started"))?;
        self.seen.remove(node);
        actor.stdin.write_all(b"leave\n").await.map_err(|why| format!("{node}: {why}"))?;
        Ok(LeavingProcess { node: node.to_owned(), process: actor.process, _stdin: actor.stdin })
    }

    /// Sends a node SIGTERM, as an orchestrator does, and waits until its process has ended without an error.
    #[allow(dead_code, reason = "the demo only kills")]
    pub(crate) async fn terminate(&mut self, node: &str) -> Result<(), Failure> {
        self.signal(node, "TERM").await?;
        self.wait_for_exit(node).await
    }

    /// Waits until the process of a node has ended without an error.
    pub(crate) async fn wait_for_exit(&mut self, node: &str) -> Result<(), Failure> {
        let actor = self.processes.remove(node).ok_or_else(|| format!("{node} was not started"))?;
        self.seen.remove(node);
        LeavingProcess { node: node.to_owned(), process: actor.process, _stdin: actor.stdin }.wait_for_exit().await
    }
}

/// A node that was told to leave.
pub(crate) struct LeavingProcess {
    node: String,
    process: Child,
    _stdin: ChildStdin,
}

impl LeavingProcess {
    /// Whether its process still runs.
    #[allow(dead_code, reason = "not every test looks")]
    pub(crate) fn is_running(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }

    /// Waits until its process has ended without an error.
    pub(crate) async fn wait_for_exit(mut self) -> Result<(), Failure> {
        let node = self.node;
        match tokio::time::timeout(Duration::from_secs(20), self.process.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(result) => Err(format!("{node} did not shut down gracefully: {result:?}")),
            Err(_) => Err(format!("{node} was told to leave and did not exit within 20 s")),
        }
    }
}

/// Whether each of these nodes last agreed on exactly this view.
pub(crate) fn all_agree_on_view(seen: &ObservedNodes, nodes: &[&str]) -> bool {
    let view: BTreeSet<String> = nodes.iter().map(|&node| node.to_owned()).collect();
    nodes.iter().all(|&node| seen.get(node).is_some_and(|seen| seen.ready && seen.view == view))
}

/// Whether each of these gates runs on exactly one of these nodes.
pub(crate) fn each_gate_runs_once(seen: &ObservedNodes, nodes: &[&str], gates: u32) -> bool {
    (1..=gates).all(|gate| {
        let role = format!("gate-{gate}");
        nodes.iter().filter(|&&node| seen.get(node).is_some_and(|seen| seen.gates.contains(&role))).count() == 1
    })
}

/// Whether each of these nodes has this car inside.
pub(crate) fn all_see_car(seen: &ObservedNodes, nodes: &[&str], plate: &str) -> bool {
    nodes.iter().all(|&node| seen.get(node).is_some_and(|seen| seen.cars.contains_key(plate)))
}
