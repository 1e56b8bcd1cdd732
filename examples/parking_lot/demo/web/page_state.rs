//! What the page shows. It comes from the output of the nodes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use serde::Serialize;
use unisono::{Event, member::Liveness, role::PartitionPolicy};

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
    /// In a partition, only a side with a majority admits cars.
    needs_majority: bool,
    pub(super) nodes: [Node; 3],
    /// The newest is the last.
    notes: VecDeque<LogEntry>,
    /// The time from the latest end of a node with roles until all of them ran again.
    takeover_ms: Option<u128>,
    /// The roles that lost their node, and when. Cleared when a node starts, resumes or changes sides: a role that was
    /// waiting for that does not measure a failover.
    #[serde(skip)]
    orphaned_roles: BTreeMap<String, (&'static str, Instant)>,
    /// The number of cars whose last replica died with its node.
    lost_cars: usize,
    /// The cars that one node has seen exit, and that another node still lists.
    #[serde(skip)]
    exited_cars: BTreeSet<ParkedCar>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Node {
    name: &'static str,
    pub(super) state: State,
    link: Link,
    /// It is not responding, so the other fields may be outdated.
    is_silent: bool,
    pid: Option<u32>,
    inspector: Option<String>,
    roles: BTreeSet<String>,
    /// Its own copy of the table.
    cars: BTreeSet<ParkedCar>,
    /// The members of its view that it considers alive.
    #[serde(skip)]
    peers: BTreeSet<String>,
}

impl Node {
    /// Whether it is running and responding, and has the shared key.
    fn is_reachable(&self) -> bool {
        self.state == State::Running && !self.is_silent && self.link != Link::Isolated
    }

    fn is_connected(&self) -> bool {
        self.is_reachable() && self.link == Link::Connected
    }

    fn is_in_contact_with(&self, other: &Self) -> bool {
        let sees = |node: &Self, peer: &Self| node.link != Link::Isolated && node.peers.contains(peer.name);
        sees(self, other) && sees(other, self)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "snake_case")]
enum Link {
    #[default]
    Connected,
    Isolated,
    /// It has the shared key again, and is not yet in contact with all reachable nodes.
    Reconnecting,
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
        let needs_majority = options.partition == PartitionPolicy::Majority;
        Self { gates: options.gates, spaces: options.spaces, can_split, needs_majority, nodes, ..Self::default() }
    }

    pub(super) fn on_process_started(&mut self, index: usize, pid: Option<u32>) {
        self.nodes[index] = Node { name: ALL_NODES[index], pid, ..Node::default() };
        self.orphaned_roles.clear();
    }

    pub(super) fn on_process_ended(&mut self, index: usize, how: &str) {
        let down = Node { name: ALL_NODES[index], state: State::Down, ..Node::default() };
        let node = std::mem::replace(&mut self.nodes[index], down);
        if node.is_connected() {
            let runs = |role: &String| self.nodes.iter().any(|it| it.is_connected() && it.roles.contains(role));
            let orphans = node.roles.iter().filter(|role| !runs(role));
            self.orphaned_roles.extend(orphans.map(|role| (role.clone(), (node.name, Instant::now()))));
        }
        let lost = self.count_unreplicated_cars(&node);
        self.lost_cars += lost;
        let text = match lost {
            0 => how.to_owned(),
            1 => format!("{how}; 1 car is lost, because no other node had it"),
            _ => format!("{how}; {lost} cars are lost, because no other node had them"),
        };
        self.log(index, text);
    }

    fn count_unreplicated_cars(&self, ended: &Node) -> usize {
        // The attendant replicates a car before it admits it, even if the peer has not listed that car yet.
        if self.nodes.iter().any(|other| other.is_in_contact_with(ended)) {
            return 0;
        }
        let is_listed = |car| self.nodes.iter().any(|other| other.cars.contains(car));
        ended.cars.difference(&self.exited_cars).filter(|car| !is_listed(*car)).count()
    }

    pub(super) fn on_silence(&mut self, index: usize) {
        if self.nodes[index].state != State::Leaving {
            self.nodes[index].is_silent = true;
            self.log(index, "is not responding".to_owned());
        }
    }

    /// `answered` is the command that the line answers, if any.
    pub(super) fn on_line(&mut self, index: usize, line: Line, answered: Option<&str>) {
        if std::mem::take(&mut self.nodes[index].is_silent) {
            self.orphaned_roles.clear();
            self.log(index, "is responding again".to_owned());
        }
        let node = &mut self.nodes[index];
        match line {
            Line::Inspector { at } => node.inspector = Some(at),
            Line::Lot { cars, .. } => self.on_cars(index, BTreeSet::from_iter(cars)),
            Line::Members { members } => {
                let alive = members.iter().filter(|member| member.in_view && member.liveness == Liveness::Alive);
                node.peers = alive.map(|member| member.node.to_string()).collect();
                self.check_reconnected(index);
            }
            Line::Done { .. } => match (answered, node.link) {
                (Some("split"), Link::Connected | Link::Reconnecting) => {
                    self.set_link(index, Link::Isolated, "was isolated");
                }
                (Some("heal"), Link::Isolated) => self.set_link(index, Link::Reconnecting, "is no longer isolated"),
                _ => {}
            },
            Line::Refused { why } if matches!(answered, Some("split" | "heal")) => {
                self.log(index, format!("could not change its key: {why}"));
            }
            Line::Rush { admitted, refused, unsure, .. } => {
                let unknown = if unsure.is_empty() { String::new() } else { format!(", {} unknown", unsure.len()) };
                self.log(index, format!("sent its cars: {admitted} admitted, {refused} refused{unknown}"));
            }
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

    fn on_cars(&mut self, index: usize, cars: BTreeSet<ParkedCar>) {
        let former = std::mem::replace(&mut self.nodes[index].cars, cars);
        let cars = &self.nodes[index].cars;
        self.exited_cars.extend(former.difference(cars).cloned());
        let has_reentered = |car: &ParkedCar| cars.contains(car) && !former.contains(car);
        self.exited_cars.retain(|car| !has_reentered(car) && self.nodes.iter().any(|node| node.cars.contains(car)));
    }

    fn set_link(&mut self, index: usize, link: Link, text: &str) {
        self.nodes[index].link = link;
        self.orphaned_roles.clear();
        self.log(index, text.to_owned());
    }

    fn check_reconnected(&mut self, index: usize) {
        let node = &self.nodes[index];
        let others: Vec<_> = self.nodes.iter().filter(|it| it.name != node.name && it.is_reachable()).collect();
        if node.link != Link::Reconnecting || !others.iter().all(|other| other.is_in_contact_with(node)) {
            return;
        }
        if others.is_empty() {
            self.nodes[index].link = Link::Connected;
        } else {
            self.set_link(index, Link::Connected, "has reconnected");
        }
    }

    fn on_role_started(&mut self, index: usize, role: String) {
        // An isolated node starts roles for its own side.
        let orphan = if self.nodes[index].link == Link::Connected { self.orphaned_roles.remove(&role) } else { None };
        let text = match orphan {
            Some((from, since)) => {
                let ms = since.elapsed().as_millis();
                self.takeover_ms = self.orphaned_roles.is_empty().then_some(ms);
                format!("took over {role} from {from} after {ms}\u{a0}ms")
            }
            None => format!("started {role}"),
        };
        self.nodes[index].roles.insert(role);
        self.log(index, text);
    }

    pub(super) fn log(&mut self, index: usize, text: String) {
        let number = self.notes.back().map_or(1, |last| last.number + 1);
        self.notes.push_back(LogEntry { number, at_ms: now_us() / 1_000, node: ALL_NODES[index], text });
        if self.notes.len() > MAX_LOG_ENTRIES {
            self.notes.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARRY: usize = 0;
    const GARY: usize = 1;
    const HARRY: usize = 2;

    fn three_connected_nodes() -> PageState {
        let mut state = PageState::default();
        for index in [LARRY, GARY, HARRY] {
            start(&mut state, index);
            see(&mut state, index, &ALL_NODES);
        }
        state
    }

    fn start(state: &mut PageState, index: usize) {
        state.on_process_started(index, None);
        state.on_line(index, Line::Ready { node: String::new(), address: String::new() }, None);
    }

    fn see(state: &mut PageState, index: usize, peers: &[&str]) {
        state.nodes[index].peers = peers.iter().map(ToString::to_string).collect();
        state.check_reconnected(index);
    }

    fn confirm(state: &mut PageState, index: usize, command: &str) {
        state.on_line(index, Line::Done { what: String::new() }, Some(command));
    }

    fn list(state: &mut PageState, index: usize, plates: &[&str]) {
        let cars = plates.iter().map(|&plate| ParkedCar { plate: plate.to_owned(), gate: 1, by: String::new() });
        state.on_line(index, Line::Lot { cars: cars.collect(), spaces: 100 }, Some("lot"));
    }

    fn start_gate(state: &mut PageState, index: usize) -> &str {
        state.on_role_started(index, "gate-1".to_owned());
        last_note(state)
    }

    fn last_note(state: &PageState) -> &str {
        &state.notes.back().unwrap().text
    }

    #[test]
    fn a_failover_counts_on_the_side_of_the_killed_node_only() {
        let mut state = three_connected_nodes();
        start_gate(&mut state, LARRY);
        confirm(&mut state, HARRY, "split");
        state.on_process_ended(LARRY, "was killed");
        assert_eq!(start_gate(&mut state, HARRY), "started gate-1");
        assert!(start_gate(&mut state, GARY).starts_with("took over gate-1 from larry"));
    }

    #[test]
    fn a_role_that_waits_for_a_node_to_start_is_no_failover() {
        let mut state = three_connected_nodes();
        start_gate(&mut state, LARRY);
        state.on_process_ended(GARY, "was killed");
        state.on_process_ended(LARRY, "was killed");
        start(&mut state, GARY);
        assert_eq!(start_gate(&mut state, HARRY), "started gate-1");
        assert_eq!(state.takeover_ms, None);
    }

    #[test]
    fn a_car_is_lost_with_its_last_replica_unless_it_has_exited() {
        let mut state = three_connected_nodes();
        for index in [LARRY, GARY, HARRY] {
            list(&mut state, index, &["shared", "exits"]);
        }
        confirm(&mut state, HARRY, "split");
        list(&mut state, HARRY, &["shared", "exits", "isolated"]);
        list(&mut state, GARY, &["shared"]);
        list(&mut state, LARRY, &["shared", "not yet listed by gary"]);
        let lost = [LARRY, HARRY, GARY].map(|index| {
            state.on_process_ended(index, "was killed");
            state.lost_cars
        });
        assert_eq!(lost, [0, 1, 2]);
    }

    #[test]
    fn a_node_has_reconnected_once_it_and_the_others_see_each_other() {
        let mut state = three_connected_nodes();
        confirm(&mut state, HARRY, "split");
        see(&mut state, LARRY, &["larry", "gary"]);
        confirm(&mut state, HARRY, "heal");
        see(&mut state, HARRY, &ALL_NODES);
        assert_eq!(state.nodes[HARRY].link, Link::Reconnecting);
        see(&mut state, LARRY, &ALL_NODES);
        see(&mut state, HARRY, &ALL_NODES);
        assert_eq!(last_note(&state), "has reconnected");
    }
}
