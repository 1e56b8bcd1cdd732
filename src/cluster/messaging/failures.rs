//! [`FailureLog`]: the tasks of the application that have failed on a node, for its tests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::util::sync::IgnorePoison as _;

const MAX_FAILED_TASKS: usize = 1_024;

/// The sort of a task, such as `role`, and its name.
type TaskName = (&'static str, String);

/// It stays empty without the feature `testkit`.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailureLog {
    failures: Arc<Mutex<BTreeMap<TaskName, Failure>>>,
    /// For each task, the first time that it gave up, was aborted, or failed in its clean-up.
    unclean_stops: Arc<Mutex<BTreeMap<TaskName, String>>>,
}

/// The first panic of a task, or else its last error.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "testkit"), expect(dead_code, reason = "only tests read it"))]
pub(crate) struct Failure {
    pub(crate) why: String,
    pub(crate) is_panic: bool,
    pub(crate) at: Instant,
    /// Since the failure before it, or zero.
    pub(crate) interval: Duration,
    /// This failure and those before it.
    pub(crate) count: u32,
}

impl FailureLog {
    pub(crate) fn note(&self, sort: &'static str, name: &str, why: &str) {
        if cfg!(not(feature = "testkit")) {
            return;
        }
        let mut failures = self.failures.lock().ignore_poison();
        let task = (sort, name.to_owned());
        if failures.get(&task).map_or(failures.len() < MAX_FAILED_TASKS, |first| !first.is_panic) {
            let (interval, count) = failures
                .get(&task)
                .map_or((Duration::ZERO, 1), |last| (last.at.elapsed(), last.count.saturating_add(1)));
            let (why, is_panic) = (why.to_owned(), is_panic(why));
            failures.insert(task, Failure { why, is_panic, at: Instant::now(), interval, count });
        }
    }

    /// For tasks whose errors are ordinary, and reach their callers.
    pub(crate) fn note_if_panic(&self, sort: &'static str, name: &str, why: &str) {
        if is_panic(why) {
            self.note(sort, name, why);
        }
    }

    pub(crate) fn note_unclean_stop(&self, sort: &'static str, name: &str, why: &str) {
        let mut stops = self.unclean_stops.lock().ignore_poison();
        if cfg!(feature = "testkit") && stops.len() < MAX_FAILED_TASKS {
            stops.entry((sort, name.to_owned())).or_insert_with(|| why.to_owned());
        }
    }

    pub(crate) fn note_failed_cleanup(&self, sort: &'static str, name: &str, why: &str) {
        self.note_unclean_stop(sort, name, &format!("it failed while it was stopping: {why}"));
    }

    pub(crate) fn note_abort(&self, sort: &'static str, name: &str) {
        self.note_unclean_stop(sort, name, "it was aborted, because it did not stop within its `stop_grace`");
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn unclean_stops(&self) -> BTreeMap<TaskName, String> {
        self.unclean_stops.lock().ignore_poison().clone()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn all(&self) -> BTreeMap<TaskName, Failure> {
        self.failures.lock().ignore_poison().clone()
    }
}

fn is_panic(why: &str) -> bool {
    why.starts_with(crate::driver::panic_guard::PANIC_PREFIX)
}
