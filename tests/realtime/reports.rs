//! Reports of a test that runs in a child process to its parent. Each is a line of JSON in the child's output.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::harness::process::Process;

/// Marks a report within the output of the test harness.
const PREFIX: &str = "report: ";

pub(crate) fn report(report: &impl Serialize) {
    println!("{PREFIX}{}", serde_json::to_string(report).unwrap());
}

/// `None` if the line has no report, or if a kill has cut it off.
pub(crate) fn parse_report<T: DeserializeOwned>(line: &str) -> Option<T> {
    serde_json::from_str(line.split_once(PREFIX)?.1).ok()
}

/// Blocks until the next report. `None` if the child has ended.
pub(crate) fn next_report<T: DeserializeOwned>(child: &mut Process) -> Option<T> {
    loop {
        let line = child.read_line().unwrap()?;
        if line.contains(PREFIX) {
            return parse_report(&line);
        }
    }
}
