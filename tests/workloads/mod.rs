//! Fixtures and workloads that several test programs share. A test in here would run once in each of them.

#![allow(dead_code, reason = "each test target uses a part of it")]

pub(crate) mod backups;
pub(crate) mod batch_readers;
pub(crate) mod clocks;
#[cfg(feature = "storage")]
pub(crate) mod copied_disks;
pub(crate) mod doctor;
pub(crate) mod durable;
pub(crate) mod engines;
pub(crate) mod entities;
pub(crate) mod event_mirror;
pub(crate) mod fleet;
pub(crate) mod folds;
#[cfg(feature = "storage")]
pub(crate) mod jobs;
pub(crate) mod joining;
pub(crate) mod keys;
pub(crate) mod majority;
pub(crate) mod messages;
pub(crate) mod prices;
pub(crate) mod recorder;
pub(crate) mod returning_disks;
pub(crate) mod roles;
#[cfg(feature = "storage")]
pub(crate) mod saved;
pub(crate) mod scenarios;
#[cfg(feature = "storage")]
pub(crate) mod sickness;
pub(crate) mod slow_roles;
pub(crate) mod standbys;
pub(crate) mod status_readers;
pub(crate) mod steady_writes;
pub(crate) mod successors;
pub(crate) mod tables;
pub(crate) mod traffic;
pub(crate) mod transfers;
pub(crate) mod wrong_clocks;

use std::time::Duration;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// A timeout, longer than any step of a test.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// The seeds or cases of a test in `all`. `cargo test-long` runs each of them. The quick tests, whose library is not
/// optimized, run the first.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let count = if std::env::var_os("UNISONO_LONG").is_some_and(|long| long == "1") { usize::MAX } else { 1 };
    cases.into_iter().take(count)
}

/// The rules to break, from the environment: `UNISONO_VARIANT=bare-session,commit-past-refused`.
#[cfg(feature = "sabotage")]
pub(crate) fn broken_rules() -> Vec<unisono::internal::sabotage::Rule> {
    let names = std::env::var("UNISONO_VARIANT").unwrap_or_default();
    names.split_terminator(',').map(|name| name.parse().expect("a broken variant")).collect()
}
