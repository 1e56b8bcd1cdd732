//! The output of a node: one JSON object per line for scripts (`--json`), or a sentence for people.

use std::fmt;

use serde::{Deserialize, Serialize};
use unisono::{
    Event, Member,
    doctor::Finding,
    member::{ClusterSnapshot, Liveness},
    recorder::Story,
    role::{Explanation, Move},
    security::{KeyId, MemberKeys},
};

/// One line.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "line", rename_all = "snake_case")]
pub(crate) enum Line {
    /// The node is ready: it may write.
    Ready { node: String, address: String },
    /// Something happened in the cluster.
    Event {
        #[serde(flatten)]
        event: Event,
    },
    /// A car is inside now, according to this node's copy of the table.
    Entered { plate: String, gate: u32, by: String, entered_us: u64, seen_us: u64 },
    /// A car is no longer inside.
    Exited { plate: String },
    /// There are more cars than spaces, because both sides of a split network admitted cars.
    Overfull { cars: usize, spaces: usize },
    /// This node read its events too slowly and missed some. Its tables are complete, but its output is not.
    Missed { lines: u64 },
    /// The answer to a command that succeeded, such as `enter` and `exit`.
    Done { what: String },
    /// The answer to a command that failed.
    Refused { why: String },
    /// The answer to `lot`.
    Lot { cars: Vec<ParkedCar>, spaces: usize },
    /// The answer to `gates`, with the nodes that run the attendant.
    Gates { gates: Vec<GateHosts>, attendant: Vec<String> },
    /// The answer to `roll`: the gates that answered, those that did not and why, and how long the slowest took.
    Roll { answered: Vec<u32>, missing: Vec<(u32, String)>, slowest_us: u64 },
    /// The answer to `cars-at`.
    CarsAt { node: String, cars: usize },
    /// The answer to `rush`: how many cars came in and how many stay outside; the reason for each car with an unknown
    /// outcome; the median and the longest wait for an answer.
    Rush { admitted: usize, refused: usize, unsure: Vec<String>, median_us: u64, slowest_us: u64 },
    /// The answer to `explain`.
    Explained { explanation: Box<Explanation> },
    /// The answer to `what-if`.
    Moves { moves: Vec<Move> },
    /// The answer to `members`.
    Members { members: Vec<Member> },
    /// The answer to `keys`.
    Keys { own: Vec<KeyId>, members: Vec<MemberKeys> },
    /// The answer to `doctor`.
    Findings { findings: Vec<Finding> },
    /// The answer to `snapshot`.
    Snapshot { snapshot: Box<ClusterSnapshot> },
    /// The answer to `story`.
    Story { story: Story },
    /// The answer to `help`.
    Help { text: String },
    /// The node has left the cluster.
    Gone { how: String },
    /// The answer to `load`: how many cars passed after each wait, and how many failed for each reason.
    Load { waits_us: Vec<(u64, u64)>, errors: Vec<(String, u64)>, took_us: u64 },
    /// The inspector of the node listens.
    Inspector { at: String },
}

/// A car in the answer to `lot`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct ParkedCar {
    pub(crate) plate: String,
    pub(crate) gate: u32,
    pub(crate) by: String,
}

/// A gate in the answer to `gates`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct GateHosts {
    pub(crate) gate: u32,
    /// The nodes that run it.
    pub(crate) nodes: Vec<String>,
}

impl Line {
    /// The line as JSON.
    pub(crate) fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_else(|why| format!("{{\"line\":\"refused\",\"why\":\"{why}\"}}"))
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready { node, address } => write!(f, "{node} is ready, at {address}"),
            Self::Event { event } => write_event(f, event),
            Self::Entered { plate, gate, by, .. } => write!(f, "{plate} entered through gate {gate}, called from {by}"),
            Self::Exited { plate } => write!(f, "{plate} exited"),
            Self::Overfull { cars, spaces } => write!(f, "OVER CAPACITY: {cars} cars for {spaces} spaces"),
            Self::Missed { lines } => write!(f, "({lines} events were missed)"),
            Self::Done { what } => f.write_str(what),
            Self::Refused { why } => f.write_str(why),
            Self::Lot { cars, spaces } => {
                write!(f, "{} of {spaces} spaces taken", cars.len())?;
                cars.iter().try_for_each(|car| write!(f, "\n  {:12} gate {}, from {}", car.plate, car.gate, car.by))
            }
            Self::Gates { gates, attendant } => {
                let place = |nodes: &[String]| if nodes.is_empty() { "nowhere".to_owned() } else { nodes.join(", ") };
                f.write_str("gates")?;
                gates.iter().try_for_each(|gate| write!(f, "\n  {}  {}", gate.gate, place(&gate.nodes)))?;
                write!(f, "\n  attendant  {}", place(attendant))
            }
            Self::Roll { answered, missing, slowest_us } => {
                let all = answered.len() + missing.len();
                write!(
                    f,
                    "{} of {all} gates answered, the slowest after {}",
                    answered.len(),
                    format_micros(*slowest_us)
                )?;
                missing.iter().try_for_each(|(gate, why)| write!(f, "\n  gate {gate}: {why}"))
            }
            Self::CarsAt { node, cars } => write!(f, "{node} has {cars} cars in its table"),
            Self::Rush { admitted, refused, unsure, median_us, slowest_us } => {
                let (median, slowest) = (format_micros(*median_us), format_micros(*slowest_us));
                write!(
                    f,
                    "{admitted} cars entered, {refused} were refused; response time {median} (median), {slowest} (max)"
                )?;
                unsure.iter().try_for_each(|why| write!(f, "\n  unknown outcome: {why}"))
            }
            Self::Load { waits_us, errors, took_us } => write_load(f, waits_us, errors, *took_us),
            Self::Inspector { at } => write!(f, "the inspector is at {at}"),
            Self::Explained { explanation } => f.write_str(explanation.to_string().trim_end()),
            Self::Moves { moves } if moves.is_empty() => f.write_str("no role would move"),
            Self::Moves { moves } => {
                let name =
                    |node: &Option<unisono::NodeId>| node.as_ref().map_or("nowhere".to_owned(), ToString::to_string);
                f.write_str("these roles would move")?;
                let mut moves = moves.iter();
                moves.try_for_each(|it| write!(f, "\n  {:12} {} → {}", it.role, name(&it.from), name(&it.to)))
            }
            Self::Members { members } => {
                f.write_str("members")?;
                members.iter().try_for_each(|member| {
                    let liveness = match member.liveness {
                        Liveness::Alive => "alive",
                        Liveness::Suspect => "not responding",
                        Liveness::Down => "down",
                    };
                    let view = if member.in_view { "" } else { ", not in the view" };
                    write!(f, "\n  {:12} {}  {liveness}{view}", member.node, member.address)
                })
            }
            Self::Keys { own, members } => {
                write!(f, "keys\n  {:12} {own:?}", "this node")?;
                members.iter().try_for_each(|it| write!(f, "\n  {:12} {:?}  {:?}", it.node, it.keys, it.protection))
            }
            Self::Findings { findings } => write_findings(f, findings),
            Self::Snapshot { snapshot } => f.write_str(snapshot.to_string().trim_end()),
            Self::Story { story } => write!(f, "{story}"),
            Self::Help { text } => f.write_str(text),
            Self::Gone { how } => write!(f, "this node has left: {how}"),
        }
    }
}

fn write_findings(f: &mut fmt::Formatter<'_>, findings: &[Finding]) -> fmt::Result {
    f.write_str(if findings.is_empty() { "no problem was found" } else { "findings" })?;
    findings.iter().try_for_each(|finding| write!(f, "\n  {finding}"))
}

fn write_load(f: &mut fmt::Formatter<'_>, waits: &[(u64, u64)], errors: &[(String, u64)], took_us: u64) -> fmt::Result {
    write!(f, "{} cars came and went in {}", waits.iter().map(|(_, cars)| cars).sum::<u64>(), format_micros(took_us))?;
    errors.iter().try_for_each(|(why, cars)| write!(f, "\n  {cars} failed: {why}"))
}

fn write_event(f: &mut fmt::Formatter<'_>, event: &Event) -> fmt::Result {
    match event {
        Event::Joined { node, .. } => write!(f, "{node} joined"),
        Event::Suspected { node, .. } => write!(f, "{node} is not responding"),
        Event::Down { node, cause, .. } => write!(f, "{node} is down: {cause}"),
        Event::Left { node, .. } => write!(f, "{node} left"),
        Event::Rejoined { node, .. } => write!(f, "{node} rejoined"),
        Event::Ready => f.write_str("ready"),
        Event::NameTaken { node, address, keeps: true, .. } => {
            write!(f, "a second {node} runs at {address}; it is not admitted")
        }
        Event::NameTaken { node, address, .. } => {
            write!(f, "another {node} runs at {address} and keeps the name; start this node with another name")
        }
        Event::OtherCluster { address, name } => {
            let name = name.as_deref().unwrap_or("with another name");
            write!(f, "the cluster {name} is on the same network, at {address}; it is ignored")
        }
        Event::Unready { wait } => write!(f, "takes no roles for {wait:?}, because it was declared Down repeatedly"),
        Event::Converged { view } => {
            let names: Vec<_> = view.iter().map(ToString::to_string).collect();
            write!(f, "all nodes agree: {}", names.join(", "))
        }
        Event::RoleStarted { role, .. } => write!(f, "{role} runs here"),
        Event::RoleStopped { role, why } => write!(f, "{role} no longer runs here: {why}"),
        Event::RoleGap { role, over: false, .. } => write!(f, "{role} runs nowhere"),
        Event::RoleGap { role, lasted, .. } => write!(f, "{role} ran nowhere for {}", format_ms(*lasted)),
        Event::RoleOverlap { role, over: false, .. } => write!(f, "{role} runs on too many nodes"),
        Event::RoleOverlap { role, lasted, .. } => {
            write!(f, "{role} ran on too many nodes for {}", format_ms(*lasted))
        }
        other => write!(f, "{other}"),
    }
}

/// Microseconds as text.
fn format_micros(us: u64) -> String {
    format_ms(std::time::Duration::from_micros(us))
}

fn format_ms(span: std::time::Duration) -> String {
    format!("{:.1} ms", span.as_secs_f64() * 1000.0)
}

#[cfg(test)]
mod tests {
    use unisono::member::DownCause;

    use super::*;

    #[test]
    fn a_line_survives_json_with_the_event_beside_its_tag() {
        let view = vec![unisono::NodeId::new("larry").unwrap()];
        let line = Line::Event { event: Event::Converged { view } };
        assert_eq!(line.json(), r#"{"line":"event","event":"converged","view":["larry"]}"#);
        let replica = unisono::ReplicaId(u64::MAX);
        let [node, larry] = ["gary", "larry"].map(|name| unisono::NodeId::new(name).unwrap());
        let line = Line::Event { event: Event::Down { node, replica, cause: DownCause::ToldBy(larry) } };
        let again: Line = serde_json::from_str(&line.json()).unwrap();
        assert_eq!(again.json(), line.json());
        assert_eq!(again.to_string(), "gary is down: reported by larry");
    }

    #[test]
    fn a_roll_call_names_the_gates_that_did_not_answer() {
        let missing = vec![(2, "no".to_owned())];
        let told = Line::Roll { answered: vec![1], missing, slowest_us: 1_500 }.to_string();
        assert_eq!(told, "1 of 2 gates answered, the slowest after 1.5 ms\n  gate 2: no");
    }

    #[test]
    fn a_gate_without_a_host_is_shown_as_nowhere() {
        let gates = vec![GateHosts { gate: 1, nodes: vec!["larry".to_owned()] }, GateHosts { gate: 2, nodes: vec![] }];
        let attendant = vec!["gary".to_owned()];
        let told = Line::Gates { gates, attendant }.to_string();
        assert_eq!(told, "gates\n  1  larry\n  2  nowhere\n  attendant  gary");
    }
}
