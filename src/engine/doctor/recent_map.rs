//! A small map whose entries have a time, and count only while they are recent.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::time::Instant;

/// Maximum number of entries. Beyond it, the oldest is forgotten.
const MAX_EXPIRING_MAP_ENTRIES: usize = 64;

/// How long a process counts as present after it was last seen: more than two intervals between the beacons of
/// a group.
pub(super) const DOCTOR_PEER_PRESENCE_TTL: Duration = Duration::from_secs(15);

#[derive(Clone, Debug)]
pub(super) struct BoundedExpiringMap<K, V>(BTreeMap<K, (Instant, V)>);

impl<K, V> Default for BoundedExpiringMap<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Copy, V> BoundedExpiringMap<K, V> {
    pub(super) fn insert(&mut self, now: Instant, key: K, value: V) {
        if self.0.len() >= MAX_EXPIRING_MAP_ENTRIES && !self.0.contains_key(&key) {
            let oldest = self.0.iter().min_by_key(|(_, (at, _))| *at).map(|(key, _)| *key);
            oldest.map(|oldest| self.0.remove(&oldest));
        }
        self.0.insert(key, (now, value));
    }

    pub(super) fn get_if_newer_than(&self, now: Instant, span: Duration, key: K) -> Option<&V> {
        self.0.get(&key).filter(|(at, _)| now.since(*at) <= span).map(|(_, value)| value)
    }

    pub(super) fn iter_newer_than(&self, now: Instant, span: Duration) -> impl Iterator<Item = (K, &V)> {
        self.0.iter().filter(move |(_, (at, _))| now.since(*at) <= span).map(|(key, (_, value))| (*key, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_entries_are_kept() {
        let mut recent = BoundedExpiringMap::default();
        (0..1_000).for_each(|key| recent.insert(Instant::from_nanos(key), key, ()));
        assert!(
            recent
                .iter_newer_than(Instant::from_nanos(1_000), DOCTOR_PEER_PRESENCE_TTL)
                .map(|(key, ())| key)
                .eq(936..1_000)
        );
        assert_eq!(
            recent.get_if_newer_than(Instant::ZERO + 2 * DOCTOR_PEER_PRESENCE_TTL, DOCTOR_PEER_PRESENCE_TTL, 999),
            None
        );
    }
}
