//! [`PendingCasts`]: the casts that wait on this node for another instance of their role.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

/// Maximum size of the casts of all roles together, in bytes.
const MAX_PENDING_CAST_BYTES: usize = 64 << 20;

/// The memory that is accounted for each cast in addition to its encoded value, in bytes.
const CAST_OVERHEAD_BYTES: usize = 64;

/// Maximum size of the casts that are passed on at a time, in bytes, unless the first one is larger.
const MAX_CAST_BATCH_BYTES: usize = 512 << 10;

/// Encoded casts by role, oldest first. A role has a queue exactly while a task passes its casts on.
#[derive(Default)]
pub(super) struct PendingCasts {
    roles: BTreeMap<String, VecDeque<Bytes>>,
    bytes: usize,
}

fn cast_memory_bytes(cast: &Bytes) -> usize {
    cast.len() + CAST_OVERHEAD_BYTES
}

impl PendingCasts {
    /// Adds a cast. Returns whether its role had no queue, or `None` if the cast would exceed `MAX_PENDING_CAST_BYTES`.
    pub(super) fn push(&mut self, role: &str, cast: Bytes) -> Option<bool> {
        self.bytes = Some(self.bytes + cast_memory_bytes(&cast)).filter(|bytes| *bytes <= MAX_PENDING_CAST_BYTES)?;
        let is_first = !self.roles.contains_key(role);
        self.roles.entry(role.to_owned()).or_default().push_back(cast);
        Some(is_first)
    }

    /// Copies of up to `most` of the oldest casts of a role.
    pub(super) fn peek_batch(&self, role: &str, most: usize) -> Vec<Bytes> {
        let mut bytes = 0;
        let fits = |cast: &&Bytes| {
            let is_first = bytes == 0;
            bytes += cast_memory_bytes(cast);
            is_first || bytes <= MAX_CAST_BATCH_BYTES
        };
        self.roles.get(role).into_iter().flatten().take(most).take_while(fits).cloned().collect()
    }

    /// Removes up to `most` of the oldest casts of a role. Returns how many these were, and whether any remain.
    pub(super) fn remove_oldest(&mut self, role: &str, most: usize) -> (u64, bool) {
        let Some(casts) = self.roles.get_mut(role) else { return (0, false) };
        let count = most.min(casts.len());
        self.bytes -= casts.drain(..count).map(|cast| cast_memory_bytes(&cast)).sum::<usize>();
        let remain = !casts.is_empty();
        if !remain {
            self.roles.remove(role);
        }
        (count as u64, remain)
    }

    /// The roles, each with the number of its casts.
    pub(super) fn into_counts_by_role(self) -> impl Iterator<Item = (String, u64)> {
        self.roles.into_iter().map(|(role, casts)| (role, casts.len() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queues_and_each_batch_are_bounded() {
        let (mut leftovers, cast) = (PendingCasts::default(), Bytes::from(vec![0; (1 << 20) - CAST_OVERHEAD_BYTES]));
        let firsts: Vec<_> = std::iter::from_fn(|| leftovers.push("gate", cast.clone())).collect();
        assert_eq!((firsts.len(), firsts[0], firsts[1]), (64, true, false));
        assert_eq!(leftovers.peek_batch("gate", usize::MAX).len(), 1);
        assert_eq!([1, usize::MAX].map(|most| leftovers.remove_oldest("gate", most)), [(1, true), (63, false)]);
        assert_eq!(leftovers.push("gate", cast), Some(true));
    }
}
