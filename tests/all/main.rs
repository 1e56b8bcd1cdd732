//! The integration tests, as one program, so that they are linked only once.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod architecture;
mod at_rest;
mod attacks;
mod bad_inputs;
mod canaries;
mod clocks;
#[cfg(feature = "clouds")]
mod clouds;
mod copies;
#[cfg(feature = "dns")]
mod dns;
mod doctor;
mod driver;
mod elsewhere;
mod engines;
mod fenced;
mod finding;
mod founding;
mod golden;
mod joining;
mod keys;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod logs;
mod messages;
mod operate;
mod overload;
mod parking;
mod parking_load;
#[cfg(feature = "inspector")]
mod parking_web;
mod ports;
mod processes;
mod pushes;
mod recorder;
mod recordings;
mod roles;
mod scenarios;
mod schedule;
mod servers;
mod stage;
mod stalled;
#[path = "../support/mod.rs"]
mod support;
mod tables;
mod takeovers;
mod test_cluster;
mod trials;
mod undecided;

/// The rules to break, from the environment: `UNISONO_VARIANT=bare-session,commit-past-refused`.
fn broken() -> Vec<unisono::internal::sabotage::Rule> {
    let names = std::env::var("UNISONO_VARIANT").unwrap_or_default();
    names.split_terminator(',').map(|name| name.parse().expect("a broken variant")).collect()
}
