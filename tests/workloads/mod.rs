//! Fixtures and workloads that several test programs share.
//!
//! `tests/outcomes` and `benches` include some of these files by their paths, and say so at their top. `transfers.rs`
//! is included in that way too, since it shares private code with its example.

pub mod backups;
pub mod batch_readers;
pub mod clocks;
#[cfg(feature = "storage")]
pub mod copied_disks;
pub mod doctor;
pub mod durable;
pub mod engines;
pub mod entities;
pub mod event_mirror;
pub mod failing_leaders;
pub mod fleet;
pub mod folds;
#[cfg(feature = "storage")]
pub mod jobs;
pub mod joining;
pub mod keys;
pub mod majority;
pub mod messages;
pub mod pipelines;
pub mod prices;
pub mod recorder;
#[cfg(feature = "storage")]
pub mod renamed_hosts;
pub mod returning_disks;
pub mod roles;
#[cfg(feature = "storage")]
pub mod saved;
pub mod scenarios;
#[cfg(feature = "storage")]
pub mod sickness;
pub mod slow_roles;
pub mod soak;
pub mod standbys;
pub mod status_readers;
pub mod steady_writes;
pub mod successors;
pub mod tables;
pub mod traffic;
pub mod wrong_clocks;

use std::time::Duration;

use unisono::RoleContext;
use unisono::role::RoleResult;

pub const MS: Duration = Duration::from_millis(1);
pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3_600);
/// A timeout, longer than any step of a test.
pub const LONG: Duration = Duration::from_secs(60);

/// A role that only waits until it is asked to stop.
pub async fn idle(context: RoleContext) -> RoleResult {
    context.stopped().await;
    Ok(())
}

/// The seeds or cases of a test in `all`. `cargo test-long` runs each of them. The quick tests, whose library is not
/// optimized, run the first.
pub fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let count = if std::env::var_os("UNISONO_LONG").is_some_and(|long| long == "1") { usize::MAX } else { 1 };
    cases.into_iter().take(count)
}

/// The rules to break, from the environment: `UNISONO_VARIANT=bare-session,commit-past-refused`.
#[cfg(feature = "sabotage")]
pub fn broken_rules() -> Vec<unisono::internal::sabotage::Rule> {
    let names = std::env::var("UNISONO_VARIANT").unwrap_or_default();
    names.split_terminator(',').map(|name| name.parse().expect("a broken variant")).collect()
}
