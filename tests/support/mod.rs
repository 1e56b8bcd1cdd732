//! Shared by the tests with real processes: the program of the example, a harness for its nodes, and hosts for them.

#![allow(dead_code, reason = "each test target uses a part of it")]

pub(crate) mod child;
pub(crate) mod lab;
#[path = "../../examples/parking_lot/demo/line.rs"]
pub(crate) mod line;
#[path = "../../examples/support/process.rs"]
pub(crate) mod process;
pub(crate) mod resource;
pub(crate) mod scratch;
#[path = "../../examples/parking_lot/demo/harness.rs"]
pub(crate) mod stage;

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use stage::{Failure, ObservedNodes, ProcessHarness};

/// The path of the example's program.
pub(crate) fn parking_lot() -> PathBuf {
    env!("CARGO_BIN_EXE_parking_lot").into()
}

/// Checks that a condition holds for this long, and that no node ends meanwhile.
pub(crate) async fn assert_holds_for(
    stage: &mut ProcessHarness,
    what: &str,
    span: Duration,
    condition: impl Fn(&ObservedNodes) -> bool,
) -> Result<(), Failure> {
    let failed = stage.wait_until(&format!("not: {what}"), span, |seen| !condition(seen)).await.is_ok();
    if failed || stage.observed().values().any(|seen| seen.ended) {
        return Err(format!("not throughout {span:?}: {what}; seen: {:#?}", stage.observed()));
    }
    Ok(())
}

/// Runs a test on its own runtime, and panics with the message of the first failed expectation.
pub(crate) fn run_async_test(test: impl Future<Output = Result<(), Failure>>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    if let Err(why) = runtime.block_on(test) {
        panic!("{why}");
    }
}

/// Prints a line that is visible even when the test passes, unlike the output of `println!`.
pub(crate) fn print_uncaptured(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Durations as one line: minimum, median and maximum.
pub(crate) fn format_durations(what: &str, spans: &[Duration]) -> String {
    let ms = |span: Option<&Duration>| span.map_or(0.0, |span| span.as_secs_f64() * 1000.0);
    let [least, middle, most] = [spans.iter().min(), Some(&median(spans)), spans.iter().max()].map(ms);
    format!("{what:48} min {least:8.1}  median {middle:8.1}  max {most:8.1} ms  ({} times)", spans.len())
}

/// The median. Of an even number, the upper one of the two in the middle.
pub(crate) fn median(spans: &[Duration]) -> Duration {
    let mut sorted = spans.to_vec();
    sorted.sort();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}
