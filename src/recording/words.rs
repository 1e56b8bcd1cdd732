//! Steps, inputs and outputs as lines for people.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use super::step::Step;
use crate::engine::{Input, Output, RoleReport};
use crate::store::Edit;
use crate::time::MAX_CLOCK_MS;

/// A time of day in UTC, as in `2026-03-01T03:00:07.250Z`.
pub(super) fn time_of_day(wall_ms: u64) -> impl fmt::Display {
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(wall_ms.min(MAX_CLOCK_MS)))
}

/// Describes a step on one line. Keys and values of rows appear only as `show` gives them.
pub(super) fn step_in_words(step: &Step, show: impl Fn(&[u8]) -> String) -> String {
    let edit = |edit: &Edit| match edit {
        Edit::Put { table, key, value, .. } => format!("puts {table}/{} = {}", show(key), show(value)),
        Edit::Remove { table, key } => format!("removes {table}/{}", show(key)),
        Edit::Stamp => "draws a stamp".to_owned(),
    };
    match step {
        Step::Boot { config, .. } => format!("boots {} {}", config.identity.node, config.identity.replica),
        Step::Input { input, .. } => input_in_words(input),
        Step::Written(written) if written.edits.is_empty() => "writes nothing".to_owned(),
        Step::Written(written) => written.edits.iter().map(edit).collect::<Vec<_>>().join(", "),
        Step::Hashed { what, .. } => what.clone(),
        Step::End(why) => why.to_string(),
    }
}

/// Describes an input on one line.
pub(crate) fn input_in_words(input: &Input) -> String {
    match input {
        Input::Datagram { from, bytes } => format!("hears a datagram of {} bytes from {from}", bytes.len()),
        Input::Frame { stream, bytes } => format!("hears a frame of {} bytes on stream {}", bytes.len(), stream.0),
        Input::Messaging(messages) => format!("sends {} messages", messages.len()),
        Input::Role(RoleReport::Stopped { role, handed: Some(state), .. }) => {
            format!("role {role} stopped and hands over {} bytes", state.len())
        }
        other => format!("{other:?}"),
    }
}

/// Describes each output on one line.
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
