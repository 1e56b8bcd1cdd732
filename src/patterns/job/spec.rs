//! [`QueueSpec`]: the name of a job queue, its retries and its bounds.

use std::time::Duration;

use crate::configuration::ConfigError;
use crate::patterns::entity::EntitySpec;
use crate::roles::{PartitionPolicy, QUEUE_PREFIX};

/// With its prefix, the name is that of an entity type.
pub(super) const MAX_QUEUE_NAME_BYTES: usize = 95;
const MAX_CONCURRENCY: usize = 100_000;

/// The name and settings of a job queue, for [`Builder::job_queue`](crate::Builder::job_queue).
///
/// Use the same settings on all nodes, except for the concurrency. If a setting is out of range, starting the node
/// fails with [`ConfigError::Entity`]. [`JobContext`](crate::job::JobContext) has an example.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
#[non_exhaustive]
pub struct QueueSpec {
    pub(crate) name: String,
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
    /// Creates the spec of a queue with default settings. The name must have 1 to 95 bytes, without `|` or `/`.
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

    /// Sets how many of the queue's jobs run concurrently on this node, from 1 to 100,000. Default: 10.
    ///
    /// With `shards(1).concurrency(1)`, a single worker takes all jobs, so they run one at a time across the cluster.
    /// This is not a distributed lock: two jobs can overlap while the worker changes, is frozen, or is partitioned.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.concurrency = jobs;
        self
    }

    /// Sets the number of attempts after which a job is dead-lettered. Default: 20, which takes about eight hours with
    /// the default backoff.
    ///
    /// An attempt is counted before it runs. So with a single attempt, a job whose worker crashes at that moment is
    /// dead-lettered without having run.
    ///
    /// A job is also dead-lettered after four consecutive worker crashes, or `attempts / 5` crashes if that is more.
    /// After two worker crashes, retries are delayed, initially by 15 to 25 s. One crash short of the limit, the job is
    /// a *suspected poison job*: it is delayed by 60 to 90 s, and such jobs run one at a time. The crash count resets
    /// when an attempt has run for 90 s, or its node shuts down gracefully.
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = attempts;
        self
    }

    /// Sets the retry backoff: `first` after the first failed attempt, doubling with each attempt up to `most`.
    /// Default: one second and one hour.
    ///
    /// Random jitter shortens each backoff by up to 25 %.
    pub fn backoff(mut self, first: Duration, most: Duration) -> Self {
        self.first_backoff = first;
        self.max_backoff = most;
        self
    }

    /// Sets how long an attempt may run before it is aborted and counts as failed. Default: no limit.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the maximum number of jobs in the queue, including running and dead-lettered jobs. Default: 100,000.
    ///
    /// Further jobs are rejected with [`JobError::Full`](crate::error::JobError::Full). Jobs that are enqueued within
    /// the same network round trip may exceed the capacity.
    pub fn capacity(mut self, jobs: usize) -> Self {
        self.capacity = jobs;
        self
    }

    /// Sets the number of shards across which the queue's jobs are spread. Default: 32. See [`EntitySpec::shards`].
    pub fn shards(mut self, shards: u32) -> Self {
        self.entities = self.entities.shards(shards);
        self
    }

    /// Restricts the queue to nodes that have the given label value: only they run its jobs (workers) and manage them
    /// (shard owners).
    ///
    /// To restrict only the workers, register the handler only on those nodes.
    pub fn only_on(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.entities = self.entities.only_on(label, value);
        self
    }

    /// Sets which sides of a network partition run the queue. Default: all sides. See [`EntitySpec::partition`].
    ///
    /// A worker on a side that does not run the queue aborts its running attempts.
    pub fn partition(mut self, policy: PartitionPolicy) -> Self {
        self.entities = self.entities.partition(policy);
        self
    }

    /// Sets the shutdown grace period: how long a leaving node waits for its running jobs. Default:
    /// [`Config::stop_grace`](crate::Config::stop_grace).
    ///
    /// Jobs may use the period except for its last 1.5 s, and always at least half of it. Meanwhile the node starts no
    /// new jobs. The node's roles and queue shards keep running, and move afterwards.
    ///
    /// Leaving can therefore take this period plus the roles' shutdown grace period. With
    /// [`leave_within`](crate::Cluster::leave_within), jobs get the deadline minus 10 s, and always at least half of
    /// the deadline.
    pub fn stop_grace(mut self, grace: Duration) -> Self {
        self.stop_grace = Some(grace);
        // It is part of the shards' role spec, which all members must declare alike.
        self.entities = self.entities.stop_grace(grace);
        self
    }

    /// Acknowledges a change to a job only if another member has a copy: on a node that sees no other member, the queue
    /// accepts no calls. See [`EntitySpec::require_copy`].
    pub fn require_copy(mut self) -> Self {
        self.entities = self.entities.require_copy();
        self
    }

    /// Manages the jobs only on nodes with a data directory, and acknowledges a change to a job only after it is on
    /// that disk, even with a commit interval. See [`EntitySpec::wait_for_disk`].
    pub fn wait_for_disk(mut self) -> Self {
        self.entities = self.entities.wait_for_disk();
        self
    }

    /// Acknowledges a change to a job, such as an enqueue, before it is on a disk. See
    /// [`EntitySpec::reply_before_disk`].
    pub fn reply_before_disk(mut self) -> Self {
        self.entities = self.entities.reply_before_disk();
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
