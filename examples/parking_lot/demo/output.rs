//! How a node prints its lines: as JSON for a script, or as sentences for people, with a prompt on a terminal.

use std::io::{IsTerminal, Write};

use unisono::Event;
use unisono::member::EvictionReason;

use crate::demo::line::Line;

const HINT: &str = "Try `enter 1 ABC 123`, `lot` and `gates`. `help` lists all commands, and `quit` stops this node.";
const ERASE_LINE: &str = "\r\x1b[K";

#[derive(Clone)]
pub(crate) enum Output {
    Json,
    Text,
    Terminal { prompt: String },
}

impl Output {
    pub(crate) fn new(node: &str, is_json: bool) -> Self {
        if is_json {
            Self::Json
        } else if std::io::stdin().is_terminal() && std::io::stdout().is_terminal() {
            Self::Terminal { prompt: escape_controls(&format!("{node}> ")) }
        } else {
            Self::Text
        }
    }

    pub(crate) fn say(&self, line: Line) {
        match self {
            Self::Json => print_line(&line.json()),
            _ if is_housekeeping(&line) => {}
            Self::Text => print_line(&escape_controls(&line.to_string())),
            Self::Terminal { .. } => {
                print_line(&format!("{ERASE_LINE}{}", escape_controls(&line.to_string())));
                if matches!(line, Line::Ready { .. }) {
                    print_line(HINT);
                }
                if !matches!(line, Line::Gone { .. }) {
                    self.prompt();
                }
            }
        }
    }

    pub(crate) fn prompt(&self) {
        if let Self::Terminal { prompt } = self {
            print!("{ERASE_LINE}{prompt}");
            let _ = std::io::stdout().flush();
        }
    }
}

/// `println!` would panic at a closed pipe, as after Ctrl-C in `parking_lot | tee`.
fn print_line(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

/// The command `story` shows these events too.
fn is_housekeeping(line: &Line) -> bool {
    let Line::Event { event } = line else { return false };
    matches!(
        event,
        Event::BucketsRepaired { .. }
            | Event::Evicted { why: EvictionReason::Leaves | EvictionReason::Left | EvictionReason::Replaced, .. }
            | Event::IslandsMerged { resurrected: 0 }
            | Event::Rekeyed { .. }
            | Event::ReplicaChanged { .. }
            | Event::RoleTokenRaised { .. }
    )
}

/// A plate may have been typed at another node.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if character.is_control() && character != '\n' {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}
