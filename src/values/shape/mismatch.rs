//! [`TypeMismatch`]: what an application is told about a conflict of shapes.

use std::fmt::Write as _;

use crate::util::text::Escaped;

/// The types of this program would misread stored data, or that of other nodes; see [changing types](crate::versions).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
#[error("the types of {} have changed: {}; {}", Escaped(.subject), Escaped(.difference), Escaped(.remedy))]
pub struct TypeMismatch {
    /// What has the types, such as `the table "orders"`.
    pub subject: String,
    /// The first difference, such as ``in the value, field 1 was `cents: u32`, and is `items: u32` ``.
    pub difference: String,
    /// The arguments with which [`accept_stored_types`](crate::TableConfig::accept_stored_types) overrides the check.
    /// Empty if it cannot.
    pub stored_types: Vec<String>,
    pub(crate) remedy: String,
}

impl TypeMismatch {
    pub(crate) fn new(subject: &str, difference: String, remedy: &str) -> Box<Self> {
        Box::new(Self { subject: subject.to_owned(), difference, stored_types: Vec::new(), remedy: remedy.to_owned() })
    }

    /// Adds the remedy that overrides the check.
    pub(crate) fn offer_override(&mut self, stored_types: Vec<String>) {
        self.stored_types = stored_types;
        self.stored_types.sort_unstable();
        self.stored_types.dedup();
        self.remedy += "; if the stored bytes still mean the same, as after renaming a field, add ";
        for stored in &self.stored_types {
            let _ = write!(self.remedy, ".accept_stored_types({stored:?})");
        }
    }
}
