//! What applications build most often, made of the tables, roles and messages of [`Cluster`](crate::Cluster).
//!
//! | Pattern | Made of |
//! |---|---|
//! | `presence` | owner rows, hidden while their owner is outside the view |
//! | `topic` | a presence entry for each interested node; a link with credits to each |
//! | `timer` | a loop in a role; a row with the last slot |
//! | `entity` | a role for each shard, whose inbox has a queue for each key; if saved, a table of versions |
//! | `job` | a saved entity for each job, whose alarm is its next attempt |
//! | `server` | a loop over a mailbox; a table, and a record of its creation; a hold for its replies |
//!
//! A pattern reaches its node only through the handle, and keeps its state in the node's extensions. No lower module
//! imports a pattern, but some exist only for them: `engine::witnesses` confirms the writes of entities and servers,
//! `values::entity_state` has the stored form of entities, and `cluster` has their inboxes, save batches and index of
//! alarms, and the hold of replies.
//!
//! Two distributed protocols run here: go-back-N for topics, and Lamport's mutual exclusion, which chooses the node
//! that fills a server's new table.

mod disk_health;
pub(crate) mod entity;
pub(crate) mod job;
pub(crate) mod presence;
mod report_limit;
pub(crate) mod server;
pub(crate) mod timer;
pub(crate) mod topic;

pub use entity::saved::{
    AppStateError, EntityKey, KeptVersion, SavedContext, SavedEntity, SavedRef, SavedStateError, merge_versions,
};
pub use entity::{EntityContext, EntityMailbox, EntityRef, EntitySpec};
pub use job::{
    CancelOutcome, Enqueued, FailedJob, JobContext, JobError, JobOptions, JobState, Jobs, QueueSpec, QueueStatus,
};
pub use presence::{Presence, PresenceConfig, PresenceError, PresenceId, Registered, Registration, Tracked};
pub use server::{
    CallError, CastError, DistrServer, LocalServer, Refusal, ServeError, ServerConfig, ServerContext, ServerError,
    ServerLookupError, ServerResult, ServerState, StopError,
};
pub use timer::{Every, Schedule, Tick, Ticks, TimerError, TimerStatus};
pub use topic::{Missed, PublishOutcome, Subscription, Topic, TopicError};
#[cfg(feature = "internals")]
pub use {server::read_creations, topic::recode_topic_packet};
