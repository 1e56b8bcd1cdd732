//! A harness for real processes of the example `parking_lot`. Each test program includes this file by its path, since
//! it shares private code with that example.

#![allow(dead_code, reason = "each test target uses a part of it")]

#[path = "../../examples/parking_lot/demo/line.rs"]
pub(crate) mod line;
#[path = "../../examples/support/process.rs"]
pub(crate) mod process;
#[path = "../../examples/parking_lot/demo/harness.rs"]
pub(crate) mod stage;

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
