//! Trials that are expected to fail, checked by one invariant at a time.

use super::Trial;
use crate::testkit::invariants;

impl Trial {
    /// Checks only the named invariant, in addition to the requirement that the cluster recovers.
    ///
    /// Use this method to show that an invariant can fail even where others would fail first.
    #[must_use]
    #[doc(alias = "only_invariant")]
    pub fn judge(mut self, invariant: &str) -> Self {
        self.only_invariant = Some(invariant.to_owned());
        self
    }

    /// Returns the names of all invariants that a trial checks.
    pub fn invariants() -> Vec<&'static str> {
        invariants::all_invariants().iter().map(|invariant| invariant.name()).collect()
    }
}
