//! [`EventDescription`]: the parts from which each text of an event is put together.
//!
//! ```text
//!   Event ─▶ EventDescription ─┬─ level, member, role ─▶ the level and the fields of its line in the log
//!                              ├─ what, cause ─────────▶ its problem; an entry of the event log
//!                              └─ remedy ──────────────▶ "problem; remedy" in the log, and the two texts of a finding
//! ```

use std::fmt;

use tracing::Level;

use crate::id::{NodeId, ReplicaId};
use crate::util::text::Escaped;

/// Its methods return escaped texts.
#[derive(Debug)]
pub(crate) struct EventDescription<'a> {
    pub(crate) level: Level,
    /// The member that the event is about.
    pub(crate) member: Option<(&'a NodeId, ReplicaId)>,
    /// The role that the event is about.
    pub(crate) role: Option<&'a str>,
    what: String,
    /// With the words that join it to `what`.
    cause: Option<(&'static str, String)>,
    remedy: Option<String>,
}

impl<'a> EventDescription<'a> {
    pub(super) fn new(level: Level, what: impl Into<String>) -> Self {
        Self { level, member: None, role: None, what: what.into(), cause: None, remedy: None }
    }

    pub(super) fn about_member(self, node: &'a NodeId, replica: ReplicaId) -> Self {
        Self { member: Some((node, replica)), ..self }
    }

    pub(super) fn about_role(self, role: &'a str) -> Self {
        Self { role: Some(role), ..self }
    }

    /// The problem is then `what: cause`.
    pub(super) fn with_cause(self, cause: impl fmt::Display) -> Self {
        Self { cause: Some((": ", cause.to_string())), ..self }
    }

    /// The problem is then `what, because cause`.
    pub(super) fn because(self, cause: impl fmt::Display) -> Self {
        Self { cause: Some((", because ", cause.to_string())), ..self }
    }

    pub(super) fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }

    /// What happened and why, if the event names a cause.
    pub(crate) fn what_and_cause(&self) -> Option<(String, String)> {
        let (_, cause) = self.cause.as_ref()?;
        Some((Escaped(&self.what).to_string(), Escaped(cause).to_string()))
    }

    pub(super) fn problem(&self) -> String {
        match &self.cause {
            Some((joint, cause)) => format!("{}{joint}{}", Escaped(&self.what), Escaped(cause)),
            None => Escaped(&self.what).to_string(),
        }
    }

    pub(super) fn remedy(&self) -> Option<String> {
        self.remedy.as_ref().map(|remedy| Escaped(remedy).to_string())
    }
}

/// `problem; remedy`, or only the problem.
impl fmt::Display for EventDescription<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problem())?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "; {}", Escaped(remedy)))
    }
}
