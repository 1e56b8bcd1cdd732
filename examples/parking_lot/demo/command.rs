//! The commands that can be typed at a node.

use unisono::security::{Key, Mode};

/// Printed by `help`.
pub(crate) const HELP: &str = "\
enter GATE PLATE   a car enters:   enter 1 \"ABC 123\"
exit GATE PLATE    a car exits:    exit 2 \"ABC 123\"
lot                the cars inside, as this node sees them
gates              which nodes run the gates and the attendant
pay CENTS          pays at this node's cash desk
takings            the total that all cash desks have taken
busy               each node's load score and load signals
split              isolates this node, as in a network partition; all nodes need the same UNISONO_KEYS
heal               heals that partition
roll               calls every gate from here, and says which answered
cars-at NODE       asks another node how many cars it has in its table
explain ROLE       why a role runs where it does:   explain gate-1
what-if without NODE   where each role would move if that node died
rush CARS [MS]     sends a burst of cars to all gates: one every MS milliseconds, or all at once
load CARS SECONDS  sends cars in and out again at a fixed rate, however slow the answers are
members            the nodes of the cluster
keys [MODE KEY..]  which node holds which key; or sets this node's keys:   keys require KEY
doctor             checks the network, clocks, names and keys, and says what to do
converged          waits until the cluster has converged, or says what is blocking that
snapshot           everything that this node knows
story              this node's flight recorder: recent events and their causes; SIGUSR1 writes it to a file
help               this text
leave, quit, exit  shuts this node down gracefully";

/// A command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Command {
    Enter { gate: u32, plate: String },
    Exit { gate: u32, plate: String },
    Lot,
    Gates,
    Pay { cents: u32 },
    Takings,
    Busy,
    CutOff(bool),
    Roll,
    CarsAt { node: String },
    Rush { cars: u32, every_ms: u32 },
    Explain { role: String },
    WhatIf { without: String },
    Members,
    Keys,
    SetKeys { mode: Mode, keys: Vec<Key> },
    Doctor,
    Converged,
    Snapshot,
    Story,
    Leave,
    Help,
    Load { cars: u32, seconds: u32 },
}

impl Command {
    pub(crate) fn parse_bytes(line: &[u8]) -> Result<Option<Self>, String> {
        Self::parse(str::from_utf8(line).map_err(|_| "this line is not UTF-8; type it again")?)
    }

    /// Parses a line. A blank line is no command.
    pub(crate) fn parse(line: &str) -> Result<Option<Self>, String> {
        let line = line.trim();
        let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let command = match word {
            "" => return Ok(None),
            "enter" => {
                let (gate, plate) = parse_gate_and_plate(word, rest)?;
                Self::Enter { gate, plate }
            }
            "exit" if rest.is_empty() => Self::Leave,
            "exit" => {
                let (gate, plate) = parse_gate_and_plate(word, rest)?;
                Self::Exit { gate, plate }
            }
            "lot" => without_arguments(line, Self::Lot)?,
            "gates" => without_arguments(line, Self::Gates)?,
            "pay" => Self::Pay { cents: rest.trim().parse().map_err(|_| "pay: say how many cents, as in `pay 250`")? },
            "takings" => without_arguments(line, Self::Takings)?,
            "busy" => without_arguments(line, Self::Busy)?,
            "split" => without_arguments(line, Self::CutOff(true))?,
            "heal" => without_arguments(line, Self::CutOff(false))?,
            "roll" => without_arguments(line, Self::Roll)?,
            "cars-at" => match rest.split_whitespace().collect::<Vec<_>>()[..] {
                [node] => Self::CarsAt { node: node.to_owned() },
                _ => return Err("cars-at: say which node, as in `cars-at larry`".to_owned()),
            },
            "rush" => parse_rush(rest)?,
            "load" => match rest.split_whitespace().map(str::parse).collect::<Vec<_>>()[..] {
                [Ok(cars), Ok(seconds)] => Self::Load { cars, seconds },
                _ => return Err("load: say how many cars in how many seconds, as in `load 1000 10`".to_owned()),
            },
            "explain" => match rest.split_whitespace().collect::<Vec<_>>()[..] {
                [role] => Self::Explain { role: role.to_owned() },
                _ => return Err("explain: say which role, as in `explain gate-1`".to_owned()),
            },
            "what-if" => match rest.split_whitespace().collect::<Vec<_>>()[..] {
                ["without", node] => Self::WhatIf { without: node.to_owned() },
                _ => return Err("what-if: name the node, as in `what-if without larry`".to_owned()),
            },
            "members" => without_arguments(line, Self::Members)?,
            "keys" => parse_keys(rest)?,
            "doctor" => without_arguments(line, Self::Doctor)?,
            "converged" => without_arguments(line, Self::Converged)?,
            "snapshot" => without_arguments(line, Self::Snapshot)?,
            "story" => without_arguments(line, Self::Story)?,
            "leave" | "quit" => without_arguments(line, Self::Leave)?,
            "help" => without_arguments(line, Self::Help)?,
            other => return Err(format!("{other}: there is no such command; try `help`")),
        };
        Ok(Some(command))
    }
}

/// A command without arguments. Text after it is an error: `leave larry` may be a mistake.
fn without_arguments(line: &str, command: Command) -> Result<Command, String> {
    match line.split_once(char::is_whitespace) {
        None => Ok(command),
        Some((word, rest)) => Err(format!("{word}: takes no arguments, but got `{}`", rest.trim())),
    }
}

/// Nothing, or a mode and keys.
fn parse_keys(rest: &str) -> Result<Command, String> {
    let mut words = rest.split_whitespace();
    let Some(mode) = words.next() else { return Ok(Command::Keys) };
    let mode = mode.parse().map_err(|why| format!("keys: {why}"))?;
    let keys = words.map(str::parse).collect::<Result<_, _>>().map_err(|why| format!("keys: {why}"))?;
    Ok(Command::SetKeys { mode, keys })
}

/// The number of cars, and the pause between them.
fn parse_rush(rest: &str) -> Result<Command, String> {
    let wrong = || "rush: say how many cars, as in `rush 100`, or `rush 100 10` for one every 10 ms".to_owned();
    let numbers = rest.split_whitespace().map(str::parse).collect::<Result<Vec<u32>, _>>().map_err(|_| wrong())?;
    match numbers[..] {
        [cars] => Ok(Command::Rush { cars, every_ms: 0 }),
        [cars, every_ms] => Ok(Command::Rush { cars, every_ms }),
        _ => Err(wrong()),
    }
}

/// A gate and a plate, with or without quotes. Several blanks inside a plate count as one.
fn parse_gate_and_plate(word: &str, rest: &str) -> Result<(u32, String), String> {
    let rest = rest.trim();
    let (gate, plate) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let gate = gate.parse().map_err(|_| format!("{word}: say which gate, as in `{word} 1 \"ABC 123\"`"))?;
    let plate = plate.trim();
    let bare = plate.strip_prefix('"').and_then(|plate| plate.strip_suffix('"')).unwrap_or(plate);
    if bare.contains('"') {
        return Err(format!("{word}: the quotes do not match; type `{word} {gate} \"ABC 123\"`, or no quotes at all"));
    }
    let plate = bare.split_whitespace().collect::<Vec<_>>().join(" ");
    if plate.is_empty() {
        return Err(format!("{word}: say which car, as in `{word} 1 \"ABC 123\"`"));
    }
    Ok((gate, plate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plate_is_the_same_with_and_without_quotes() {
        let enter = Some(Command::Enter { gate: 1, plate: "ABC 123".to_owned() });
        for line in ["enter 1 \"ABC 123\"", "enter 1 ABC 123", "  enter  1   \"ABC  123\" "] {
            assert_eq!(Command::parse(line).unwrap(), enter, "{line}");
        }
        assert_eq!(Command::parse("exit 2 X").unwrap(), Some(Command::Exit { gate: 2, plate: "X".to_owned() }));
    }

    #[test]
    fn blank_lines_are_nothing_and_mistakes_say_what_to_type() {
        assert_eq!(Command::parse("  ").unwrap(), None);
        assert_eq!(Command::parse("lot").unwrap(), Some(Command::Lot));
        assert_eq!(Command::parse("rush 9").unwrap(), Some(Command::Rush { cars: 9, every_ms: 0 }));
        assert_eq!(Command::parse("rush 9 10").unwrap(), Some(Command::Rush { cars: 9, every_ms: 10 }));
        for line in ["rush", "rush many", "rush 1 2 3"] {
            assert!(Command::parse(line).unwrap_err().contains("how many cars"), "{line}");
        }
        let without = Some(Command::WhatIf { without: "gary".to_owned() });
        assert_eq!(Command::parse("what-if without gary").unwrap(), without);
        assert!(Command::parse("what-if gary").unwrap_err().contains("name the node"));
        let role = Some(Command::Explain { role: "gate-1".to_owned() });
        assert_eq!(Command::parse("explain gate-1").unwrap(), role);
        assert!(Command::parse("explain").unwrap_err().contains("which role"));
        let gary = Some(Command::CarsAt { node: "gary".to_owned() });
        assert_eq!(Command::parse("cars-at gary").unwrap(), gary);
        assert!(Command::parse("cars-at").unwrap_err().contains("which node"));
        assert!(Command::parse("enter ABC").unwrap_err().contains("which gate"));
        assert!(Command::parse("exit 1 \"\"").unwrap_err().contains("which car"));
        assert!(Command::parse("fly").unwrap_err().contains("help"));
        for line in ["enter 1 \"ABC 123", "enter 1 ABC 123\"", "enter 1 \"", "enter 1 A\"B"] {
            assert!(Command::parse(line).unwrap_err().contains("quotes do not match"), "{line}");
        }
        assert_eq!(Command::parse("leave larry").unwrap_err(), "leave: takes no arguments, but got `larry`");
    }
}
