//! Helpers of the tests with real time: child processes, hosts, ports, directories and measurements.
//!
//! The test programs share this folder and `tests/workloads` as a library, which has `SECOND` and the role `idle` too.
//! A test starts nodes of `parking_lot` with `ProcessHarness` in `harness.rs`, and other child processes with `Process`
//! in `examples/support/process.rs`. `child.rs` runs a test again in a child process.

pub mod child;
pub mod lab;
pub mod ports;
pub mod resource;
pub mod scratch;
pub mod views;

use std::io::Write as _;
use std::time::Duration;

/// Prints a line that is visible even when the test passes, unlike the output of `println!`.
pub fn print_uncaptured(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Durations as one line: minimum, median and maximum.
pub fn format_durations(what: &str, spans: &[Duration]) -> String {
    let ms = |span: Option<&Duration>| span.map_or(0.0, |span| span.as_secs_f64() * 1000.0);
    let [least, middle, most] = [spans.iter().min(), Some(&median(spans)), spans.iter().max()].map(ms);
    format!("{what:48} min {least:8.1}  median {middle:8.1}  max {most:8.1} ms  ({} times)", spans.len())
}

/// The median. Of an even number, the upper one of the two in the middle.
pub fn median(spans: &[Duration]) -> Duration {
    let mut sorted = spans.to_vec();
    sorted.sort();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}
