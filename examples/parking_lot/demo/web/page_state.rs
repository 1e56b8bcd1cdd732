//! What the page shows. It comes from the output of the nodes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use serde::Serialize;
use unisono::Event;

use crate::demo::clock::now_us;
use crate::demo::line::{Line, ParkedCar};
use crate::demo::options::Options;
use crate::demo::script::ALL_NODES;

/// The number of log entries that the page shows.
const MAX_LOG_ENTRIES: usize = 40;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct PageState {
    gates: u32,
    pub(super) spaces: usize,
    pub(super) can_split: bool,
    pub(super) nodes: [Node; 3],
    /// The newest is the last.
    notes: VecDeque<LogEntry>,
    /// The time from the latest end of a node with roles until all of them ran again.
    takeover_ms: Option<u128>,
    /// The roles that lost their node, and when.
    #[serde(skip)]
    lost: BTreeMap<String, (&'static str, Instant)>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Node {
    name: &'static str,
    pub(super) state: State,
    is_cut_off: bool,
    pid: Option<u32>,
    inspector: Option<String>,
    roles: BTreeSet<String>,
    /// Its own copy of the table.
    cars: Vec<ParkedCar>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    #[default]
    Starting,
    Running,
    Leaving,
    Down,
}

#[derive(Clone, Debug, Serialize)]
struct LogEntry {
    number: u64,
    at_ms: u64,
    node: &'static str,
    text: String,
}

impl PageState {
    pub(super) fn new(options: &Options, can_split: bool) -> Self {
        let nodes = ALL_NODES.map(|name| Node { name, ..Node::default() });
        Self { gates: options.gates, spaces: options.spaces, can_split, nodes, ..Self::default() }
    }

    pub(super) fn on_process_started(&mut self, index: usize, pid: Option<u32>) {
        self.nodes[index] = Node { name: ALL_NODES[index], pid, ..Node::default() };
    }

    pub(super) fn on_process_ended(&mut self, index: usize, how: &str) {
        let down = Node { name: ALL_NODES[index], state: State::Down, ..Node::default() };
        let node = std::mem::replace(&mut self.nodes[index], down);
        self.lost.extend(node.roles.into_iter().map(|role| (role, (node.name, Instant::now()))));
        // Without any node, the next start is no takeover.
        if self.nodes.iter().all(|node| node.state == State::Down) {
            self.lost.clear();
        }
        self.log(index, how.to_owned());
    }

    pub(super) fn on_cut_off(&mut self, index: usize, is_cut_off: bool) {
        self.nodes[index].is_cut_off = is_cut_off;
        self.log(index, if is_cut_off { "was isolated" } else { "was reconnected" }.to_owned());
    }

    pub(super) fn on_line(&mut self, index: usize, line: Line) {
        let node = &mut self.nodes[index];
        match line {
            Line::Inspector { at } => node.inspector = Some(at),
            Line::Lot { cars, .. } => node.cars = cars,
            Line::Gone { .. } => (node.state, node.roles) = (State::Leaving, BTreeSet::new()),
            Line::Ready { .. } => {
                node.state = State::Running;
                self.log(index, "is ready".to_owned());
            }
            Line::Event { event: Event::RoleStarted { role, .. } } => self.on_role_started(index, role),
            Line::Event { event: Event::RoleStopped { role, .. } } => {
                node.roles.remove(&role);
                self.log(index, format!("stopped {role}"));
            }
            Line::Event { event: Event::Down { node, .. } } => self.log(index, format!("sees that {node} is down")),
            Line::Event { event: Event::Rejoined { node, .. } } => self.log(index, format!("sees {node} again")),
            Line::Event { event: Event::Unready { .. } } => self.log(index, line.to_string()),
            _ => {}
        }
    }

    fn on_role_started(&mut self, index: usize, role: String) {
        let text = match self.lost.remove(&role) {
            Some((from, since)) => {
                let ms = since.elapsed().as_millis();
                self.takeover_ms = self.lost.is_empty().then_some(ms);
                format!("took over {role} from {from} after {ms}\u{a0}ms")
            }
            None => format!("started {role}"),
        };
        self.nodes[index].roles.insert(role);
        self.log(index, text);
    }

    fn log(&mut self, index: usize, text: String) {
        let number = self.notes.back().map_or(1, |last| last.number + 1);
        self.notes.push_back(LogEntry { number, at_ms: now_us() / 1_000, node: ALL_NODES[index], text });
        if self.notes.len() > MAX_LOG_ENTRIES {
            self.notes.pop_front();
        }
    }
}
