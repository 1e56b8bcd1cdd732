//! A clock that is ahead: the test must wait an hour for true time to catch up.

use crate::seeds::Seeds;
use crate::workloads::clocks::{HOUR_MS, an_hour_off};

#[test]
fn a_clock_an_hour_ahead_does_no_lasting_harm() {
    Seeds { quick: 1, long: 5 }.range().for_each(|seed| an_hour_off(seed, HOUR_MS));
}
