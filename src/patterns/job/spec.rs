//! [`QueueSpec`]: the name of a job queue, its retries and its bounds.

use std::time::Duration;

use crate::configuration::ConfigError;
use crate::patterns::entity::EntitySpec;
use crate::roles::{PartitionPolicy, QUEUE_PREFIX};

/// With its prefix, the name is that of an entity type.
pub(super) const MAX_QUEUE_NAME_BYTES: usize = 95;
const MAX_CONCURRENCY: usize = 100_000;

/// A job queue, for [`Builder::job_queue`](crate::Builder::job_queue).
///
/// Give all nodes the same settings, except for the concurrency. One that is out of range fails the start of the node
/// with [`ConfigError::Entity`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
#[non_exhaustive]
pub struct QueueSpec {
    pub(super) name: String,
    pub(super) concurrency: usize,
    pub(super) max_attempts: u32,
    pub(super) first_backoff: Duration,
    pub(super) max_backoff: Duration,
    pub(super) timeout: Duration,
    pub(super) capacity: usize,
    pub(super) stop_grace: Option<Duration>,
    entities: EntitySpec,
}

/// The entity type of the jobs of a queue.
pub(super) fn entity_type_of(queue: &str) -> String {
    [QUEUE_PREFIX, queue].concat()
}

pub(super) fn is_valid_queue_name(name: &str) -> bool {
    (1..=MAX_QUEUE_NAME_BYTES).contains(&name.len()) && !name.contains(['|', '/'])
}

impl QueueSpec {
    /// A queue with this name, of 1 to 95 bytes without `|` and `/`, and the default settings.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            entities: EntitySpec::new(entity_type_of(&name)).shards(32).idle(Duration::from_millis(400)),
            name,
            concurrency: 10,
            max_attempts: 20,
            first_backoff: Duration::from_secs(1),
            max_backoff: Duration::from_secs(3_600),
            timeout: Duration::MAX,
            capacity: 100_000,
            stop_grace: None,
        }
    }

    /// Sets how many jobs of this queue run at once on this node: 1 to 100,000, by default 10.
    ///
    /// With `shards(1).concurrency(1)`, a single worker takes the jobs, so one runs at a time in the cluster. That is
    /// no lock: two can run while the worker changes, is paused, or is cut off.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.concurrency = jobs;
        self
    }

    /// Sets after how many attempts a job has failed for good: by default 20, which takes about eight hours.
    ///
    /// An attempt counts before it runs. So with one attempt, a job whose worker dies just then has failed without
    /// running.
    ///
    /// A job also fails when its workers have died four times in a row, or a fifth of `attempts` times if that is more.
    /// From the second death on it waits, at first for 15 to 25 s. Before the last one it is a *suspect*: it waits for
    /// 60 to 90 s, and suspects run one at a time. The count begins anew when an attempt has run for 90 s, or its node
    /// leaves.
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = attempts;
        self
    }

    /// Sets the pause after the first failed attempt, and its limit: by default a second and an hour. It doubles with
    /// each attempt, and is up to a quarter shorter by chance.
    pub fn backoff(mut self, first: Duration, most: Duration) -> Self {
        self.first_backoff = first;
        self.max_backoff = most;
        self
    }

    /// Sets how long an attempt may run: by default without a limit. It is then aborted, and has failed.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets how many jobs the queue holds, with those that run or have failed: by default 100,000. Further ones are
    /// refused with [`JobError::Full`](crate::error::JobError::Full). Jobs that are enqueued within the same round trip
    /// may exceed it.
    pub fn capacity(mut self, jobs: usize) -> Self {
        self.capacity = jobs;
        self
    }

    /// As [`EntitySpec::shards`]; by default 32.
    pub fn shards(mut self, shards: u32) -> Self {
        self.entities = self.entities.shards(shards);
        self
    }

    /// Restricts the workers, and the nodes that keep the jobs, to those that have this label with this value. To
    /// restrict only the workers, register the handler only on them.
    pub fn only_on(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.entities = self.entities.only_on(label, value);
        self
    }

    /// As [`EntitySpec::partition`]. A worker on a side without the queue aborts its attempts.
    pub fn partition(mut self, policy: PartitionPolicy) -> Self {
        self.entities = self.entities.partition(policy);
        self
    }

    /// Sets how long a node that leaves waits for its jobs: by default
    /// [`Config::stop_grace`](crate::Config::stop_grace). They may use all but its last 1.5 s, and at least half of it.
    /// Meanwhile the node begins no job. Its roles, and the shards of the queue, stay and move afterwards.
    ///
    /// So a leave can take this time plus the stop grace of the roles. With
    /// [`leave_within`](crate::Cluster::leave_within), the jobs get all but 10 s of the deadline, and at least half of
    /// it.
    pub fn stop_grace(mut self, grace: Duration) -> Self {
        self.stop_grace = Some(grace);
        // A node of release 0.1.2 runs the jobs within the shards.
        self.entities = self.entities.stop_grace(grace);
        self
    }

    /// As [`EntitySpec::require_copy`].
    pub fn require_copy(mut self) -> Self {
        self.entities = self.entities.require_copy();
        self
    }

    /// As [`EntitySpec::wait_for_disk`].
    pub fn wait_for_disk(mut self) -> Self {
        self.entities = self.entities.wait_for_disk();
        self
    }

    pub(super) fn is_serial(&self) -> bool {
        self.entities.shards == 1 && self.concurrency == 1
    }

    /// The entity type of the jobs, if the settings of the queue are valid.
    pub(crate) fn entity_spec(&self) -> Result<EntitySpec, ConfigError> {
        let why = if !is_valid_queue_name(&self.name) {
            format!("the queue name must have 1 to {MAX_QUEUE_NAME_BYTES} bytes, without `|` or `/`")
        } else if !(1..=MAX_CONCURRENCY).contains(&self.concurrency) {
            format!("concurrency is {}; use a value from 1 to {MAX_CONCURRENCY}", self.concurrency)
        } else if self.max_attempts == 0 || self.capacity == 0 || self.timeout.is_zero() {
            "max_attempts, capacity and timeout must be greater than zero".to_owned()
        } else if self.first_backoff > self.max_backoff {
            "the initial backoff is longer than the maximum backoff".to_owned()
        } else {
            let mut entities = self.entities.clone();
            entities.is_queue = true;
            return Ok(entities);
        };
        Err(self.entities.error(why))
    }
}
