//! Steps, inputs and outputs as lines for people.

use std::fmt;

use super::step::RecordedStep;
use crate::engine::{DiskInput, Input, Output, RoleReport};
use crate::store::JournalEdit;
use crate::time::{MAX_STARTUP_WALL_CLOCK_MS, format_rfc3339_millis};

/// A time of day in UTC, as in `2026-03-01T03:00:07.250Z`.
pub(super) fn format_wall_time(wall_ms: u64) -> impl fmt::Display {
    format_rfc3339_millis(wall_ms.min(MAX_STARTUP_WALL_CLOCK_MS))
}

/// Describes a step on one line. Keys and values of rows appear only as `show` gives them.
pub(super) fn describe_recorded_step(step: &RecordedStep, show: impl Fn(&[u8]) -> String) -> String {
    let edit = |edit: &JournalEdit| match edit {
        JournalEdit::Put { table, key, value, .. } | JournalEdit::InitialPut { table, key, value, .. } => {
            format!("puts {table}/{} = {}", show(key), show(value))
        }
        JournalEdit::Remove { table, key } => format!("removes {table}/{}", show(key)),
        JournalEdit::Stamp => "draws a stamp".to_owned(),
    };
    match step {
        RecordedStep::Boot { config, .. } => format!("boots {} {}", config.identity.node, config.identity.replica),
        RecordedStep::Input { input, .. } => describe_engine_input(input),
        RecordedStep::Written(written) if written.edits.is_empty() => "writes nothing".to_owned(),
        RecordedStep::Written(written) => written.edits.iter().map(edit).collect::<Vec<_>>().join(", "),
        RecordedStep::Hashed { what, .. } => what.clone(),
        RecordedStep::End(why) => why.to_string(),
    }
}

/// Describes an input on one line.
pub(crate) fn describe_engine_input(input: &Input) -> String {
    match input {
        Input::Datagram { from, bytes } => format!("hears a datagram of {} bytes from {from}", bytes.len()),
        Input::Frame { stream, bytes } => format!("hears a frame of {} bytes on stream {}", bytes.len(), stream.0),
        Input::Messaging(messages) => format!("sends {} messages", messages.len()),
        Input::Disk(DiskInput::Rows(rows) | DiskInput::LocalRows(rows)) => format!("loads {} rows", rows.len()),
        Input::Role(RoleReport::Stopped { role, handed: Some(state), .. }) => {
            format!("role {role} stopped and hands over {} bytes", state.len())
        }
        other => format!("{other:?}"),
    }
}

/// Returns a human-readable, one-line description of each action that a node's protocol state machine has requested.
#[cfg_attr(not(feature = "testkit"), allow(unreachable_pub, reason = "the testkit exports it"))]
pub fn in_words(outputs: &[Output]) -> Vec<String> {
    let word = |output: &Output| match output {
        Output::Datagram { to, bytes } => format!("sends a datagram of {} bytes to {to}", bytes.len()),
        Output::Frame { stream, bytes } => format!("sends a frame of {} bytes on stream {}", bytes.len(), stream.0),
        Output::Status(status) => format!(
            "sees {} members, {} in its view, agreed: {}",
            status.members.len(),
            status.members.iter().filter(|member| member.in_view).count(),
            status.agreed
        ),
        other => format!("{other:?}"),
    };
    outputs.iter().map(word).collect()
}
