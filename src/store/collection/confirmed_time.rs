//! Takes [confirmations](crate::store::state::confirmations) of members, and derives the confirmed time from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::ReplicaId;
use crate::store::Store;
use crate::store::state::confirmations::Confirmation;
use crate::store::state::core::StoreState;
use crate::store::state::stability::StabilityReport;
use crate::time::Stamp;

impl Store {
    /// Notes what the members that were present have confirmed, and sets the members that are absent from now on. Call
    /// this periodically. Reports count only between members that name the same absent members.
    pub fn confirm_present_members(&self, mut absent: BTreeSet<ReplicaId>) {
        let mut core = self.lock();
        core.record_confirmations();
        absent.retain(|member| *member != core.replica && core.roster.contains(member));
        core.stability.set_absent(absent);
    }

    /// The time up to which every member has all entries that this replica holds. Unlike
    /// [`stable_time`](Self::stable_time), it outlasts changes of the roster while members are Down.
    pub fn confirmed_time(&self) -> Option<Stamp> {
        self.lock().confirmed_time()
    }

    /// While members are absent: the report that passes the confirmed time on to joining nodes. Send it after `own`,
    /// the latest [`report`](Self::report). A receiver with another roster then drops it, as it has the same version.
    pub fn confirmed_time_report(&self, own: StabilityReport) -> Option<StabilityReport> {
        let core = self.lock();
        if core.stability.absent().is_empty() {
            return None;
        }
        let covered = core.confirmed_time()?.min(core.stable_time_of_present()?);
        let (roster, departed) = (core.stability.confirmed_time_fingerprint(), core.unreported_authors_context_hash());
        Some(StabilityReport { covered, roster, departed, ..own })
    }
}

impl StoreState {
    /// The hash of the context for the authors that make no reports: departed authors and absent members.
    pub(in crate::store) fn unreported_authors_context_hash(&self) -> u64 {
        let absent = self.stability.absent().iter().map(|member| self.context.replica_hash(*member));
        absent.fold(self.departed_authors_context_hash(), u64::wrapping_add)
    }

    pub(in crate::store) fn stable_time_of_present(&self) -> Option<Stamp> {
        self.stability.stable_time_of_present(&self.roster, self.unreported_authors_context_hash())
    }

    fn record_confirmations(&mut self) {
        let Some(up_to) = self.stable_time_of_present() else { return };
        let compared = self.departed_authors().filter(|author| !self.authors_being_forgotten.contains(author));
        let mut departed = BTreeMap::new();
        departed.extend(compared.map(|author| (author, self.context.replica_hash(author))));
        let confirmation = Confirmation { up_to, departed: Some(Arc::new(departed)) };
        let present = self.roster.difference(self.stability.absent());
        self.confirmations.members.extend(present.map(|member| (*member, confirmation.clone())));
        self.confirmations.highest = self.confirmations.highest.max(up_to);
    }

    /// Takes the confirmed time of another member for the absent members that never reported to this replica.
    pub(in crate::store) fn inherit_confirmations(&mut self, report: &StabilityReport) {
        let is_comparable = report.departed == self.unreported_authors_context_hash();
        let Some(stable) = self.stable_time_of_present().filter(|_| is_comparable) else { return };
        let up_to = stable.min(report.covered);
        for member in self.stability.absent() {
            let known = self.confirmations.members.entry(*member).or_insert(Confirmation { up_to, departed: None });
            if known.departed.is_none() {
                known.up_to = known.up_to.max(up_to);
            }
        }
        self.confirmations.highest = self.confirmations.highest.max(up_to);
    }

    /// Stable time if it exists, and otherwise the least confirmation, if every member has one.
    pub(in crate::store) fn confirmed_time(&self) -> Option<Stamp> {
        self.stable_time().or_else(|| {
            let confirmed = &self.confirmations.members;
            let least = || confirmed.values().map(|member| member.up_to).min();
            (confirmed.len() == self.roster.len()).then(least).flatten()
        })
    }

    /// Whether a replica has departed, and all members have said so with the same context for it as this replica has.
    pub(in crate::store) fn has_departed(&self, replica: ReplicaId) -> bool {
        let is_confirmed = || {
            // Adopted rows outlast the context of their author, which was forgotten only after it had departed.
            if !self.context.has_dots_of(replica) || self.authors_being_forgotten.contains(&replica) {
                return self.confirmed_time().is_some();
            }
            let hash = self.context.replica_hash(replica);
            let agrees = |confirmed: &Confirmation| {
                confirmed.departed.as_ref().is_some_and(|departed| departed.get(&replica) == Some(&hash))
            };
            self.roster.iter().all(|member| self.confirmations.members.get(member).is_some_and(agrees))
        };
        replica != self.replica && !self.roster.contains(&replica) && (self.stable_time().is_some() || is_confirmed())
    }
}

#[cfg(test)]
#[path = "../tests/confirmations.rs"]
mod tests;
