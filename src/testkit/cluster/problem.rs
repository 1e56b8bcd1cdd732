//! [`Problem`]: one reason why the application is unhealthy, and the option that accepts it.

use std::fmt;

use crate::roles::{QUEUE_PREFIX, ShardName};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Problem {
    pub(super) description: String,
    pub(super) kind: ProblemKind,
    /// The argument of the option.
    pub(super) name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum ProblemKind {
    Failure,
    /// Too few nodes can host a role, or work on a queue.
    Shortfall,
    /// A failure that a retry may fix. `count` rises when the retry fails too.
    Retried {
        count: u32,
    },
}

impl Problem {
    /// `subject` may be the name of a shard.
    pub(super) fn new(kind: ProblemKind, subject: &str, description: String) -> Self {
        Self { description, kind, name: name_in_tests(subject).to_owned() }
    }

    pub(super) fn failure(subject: &str, description: String) -> Self {
        Self::new(ProblemKind::Failure, subject, description)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let option = if self.kind == ProblemKind::Shortfall { "allow_shortfall" } else { "allow_failure" };
        write!(f, "{}; if the test expects that, add `.{option}({:?})`", self.description, self.name)
    }
}

/// The name of a role, or of the entity type or queue of a shard.
pub(super) fn name_in_tests(role: &str) -> &str {
    let entity = ShardName::parse(role).map_or(role, |shard| shard.entity);
    entity.strip_prefix(QUEUE_PREFIX).unwrap_or(entity)
}
