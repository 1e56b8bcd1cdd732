//! [`DroppedFields`]: the fields of a message that the type of its reader does not have.

use std::collections::BTreeSet;

use crate::util::text::excerpt;

/// How many names are kept for a message, or for a finding.
const MAX_NAMES: usize = 8;

/// The names of dropped fields that were not nil.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct DroppedFields(BTreeSet<String>);

impl DroppedFields {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, name: &str) {
        if self.0.len() < MAX_NAMES {
            self.0.insert(excerpt(name));
        }
    }

    pub(crate) fn add_all(&mut self, others: &Self) {
        for name in &others.0 {
            self.add(name);
        }
    }
}

impl std::fmt::Display for DroppedFields {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<_> = self.0.iter().map(|name| format!("`{name}`")).collect();
        f.write_str(&names.join(", "))
    }
}
