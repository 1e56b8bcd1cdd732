//! A hash of all statuses that the nodes publish. [`Simulation::trace_hash`] leaves them out, since they are large.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Simulation;
use crate::engine::Status;
use crate::wire;

impl Simulation {
    /// Begins to hash statuses, for [`Self::status_hash`].
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn hash_statuses(&mut self) {
        self.status_hash.get_or_insert(self.seed);
    }

    /// A hash of each status since [`Self::hash_statuses`], and of its place in the trace.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn status_hash(&self) -> Option<u64> {
        self.status_hash
    }

    pub(super) fn extend_status_hash(&mut self, status: &Status) {
        if let Some(hash) = &mut self.status_hash {
            *hash = xxh3_64_with_seed(&encode_with_private_fields(status), *hash ^ self.trace_hash);
        }
    }
}

/// Encodes no names, so that a rename keeps the hash.
fn encode_with_private_fields(status: &Status) -> Vec<u8> {
    let sets = &status.member_sets.0;
    let disks = &status.awaited_disks.0;
    let mut bytes = wire::encode(&(
        status,
        &status.aliases,
        (sets.view, sets.roster),
        status.readmissions.0,
        status.resumed_at.0,
        (&disks.nodes, disks.holds_saved, disks.holds_majority),
        &status.missing_voters.0,
        status.may_stop_for_minority.0,
    ));
    for host in status.queue_hosts.0.iter() {
        bytes = wire::encode_append(bytes, &(host.replica, &host.kinds, &host.labels));
    }
    bytes
}
