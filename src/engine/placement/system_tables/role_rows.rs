//! The table of roles: one row for each name, revision and origin, and the rule that selects the row in force.
//!
//! ```text
//!   key: name, revision, origin    value: the spec, or that the role was removed
//!   the effective row of a name: highest revision, then changed at run time; for the same key, the later write
//! ```
//!
//! This rule is a total order. So nodes with the same rows agree on the effective row, in whatever order the rows
//! arrived. Rows of different revision or origin never overwrite each other. Outranked rows are removed once all
//! members hold the effective row. If a node that was away brings an outranked row back, nothing changes.
//!
//! A removal is an ordinary row and not a tombstone, because tombstones are collected: a node that starts
//! later and declares its configuration has to find it. The number of removals is limited, and the oldest are
//! dropped first. Removals of roles that no known configuration names are dropped before all others. So a
//! program that adds and removes a role for each of its jobs cannot push out the removal of a configured role.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::roles::{RoleOrigin, RoleSpec, ShardName};
use crate::sabotage::{Rule, is_broken};
use crate::store::RowKey;
use crate::time::Stamp;
use crate::wire;

/// Maximum number of removals that are kept.
pub(in crate::engine) const MAX_KEPT_ROLE_REMOVALS: usize = 1_000;

/// The rank of a row among the rows of its role: revision, then origin.
pub(in crate::engine) type RoleSpecPrecedence = (u64, RoleOrigin);

/// The value of a row.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct RoleSpecRow {
    /// The spec; `None` for a removal.
    pub(in crate::engine) spec: Option<RoleSpec>,
    /// When it was written.
    pub(in crate::engine) written: Stamp,
    /// Whether a configuration names the role, as far as the author of the row knew.
    pub(in crate::engine) configured: bool,
}

/// The rows that can be decoded.
#[derive(Default, PartialEq, Debug)]
pub(in crate::engine) struct RoleSpecRows {
    rows: BTreeMap<String, BTreeMap<RoleSpecPrecedence, RoleSpecRow>>,
    /// The number of roles whose effective row is a spec.
    spec_count: usize,
}

impl RoleSpecRows {
    /// Takes over the current content of a row. Nothing remains if the row is gone or cannot be decoded.
    pub(in crate::engine) fn apply_row(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((role, rank)) = split_role_row_key(key) else { return };
        // A row contradicts itself if its key names another role or revision than its spec. No correct node writes such
        // a row, or one with a spec that it would refuse.
        let is_sound = |spec: &RoleSpec| (&*spec.name, spec.revision) == (&*role, rank.0) && spec.validate().is_ok();
        let fits = |row: &RoleSpecRow| row.spec.as_ref().is_none_or(is_sound);
        let row = value.and_then(|value| wire::decode(value).ok()).filter(fits);
        self.spec_count = self.spec_count.saturating_sub(usize::from(self.has_spec(&role)));
        match row {
            Some(row) => drop(self.rows.entry(role.clone()).or_default().insert(rank, row)),
            None => {
                if let Some(rows) = self.rows.get_mut(&role) {
                    rows.remove(&rank);
                    if rows.is_empty() {
                        self.rows.remove(&role);
                    }
                }
            }
        }
        self.spec_count += usize::from(self.has_spec(&role));
    }

    fn has_spec(&self, role: &str) -> bool {
        self.effective_row(role).is_some_and(|(_, row)| row.spec.is_some())
    }

    /// The number of effective specs.
    pub(in crate::engine) fn spec_count(&self) -> usize {
        self.spec_count
    }

    /// Whether one rank outranks another. The row with the highest rank is effective.
    pub(in crate::engine) fn outranks(&self, one: RoleSpecPrecedence, other: RoleSpecPrecedence) -> bool {
        self.rank_sort_key(one) > self.rank_sort_key(other)
    }

    fn rank_sort_key(&self, (revision, origin): RoleSpecPrecedence) -> (u64, bool) {
        let revision = if is_broken(Rule::LowerRevisionStands) { !revision } else { revision };
        (revision, origin == RoleOrigin::RunTime)
    }

    /// The effective row of a role: a spec or a removal.
    pub(in crate::engine) fn effective_row(&self, role: &str) -> Option<(RoleSpecPrecedence, &RoleSpecRow)> {
        self.highest_ranked(self.rows.get(role)?)
    }

    fn highest_ranked<'a>(
        &self,
        rows: &'a BTreeMap<RoleSpecPrecedence, RoleSpecRow>,
    ) -> Option<(RoleSpecPrecedence, &'a RoleSpecRow)> {
        rows.iter().max_by_key(|(rank, _)| self.rank_sort_key(**rank)).map(|(rank, row)| (*rank, row))
    }

    /// The effective row of each role.
    pub(in crate::engine) fn effective_rows(&self) -> impl Iterator<Item = (&str, RoleSpecPrecedence, &RoleSpecRow)> {
        self.rows
            .iter()
            .filter_map(|(role, rows)| self.highest_ranked(rows).map(|(rank, row)| (role.as_str(), rank, row)))
    }

    /// The effective specs, by name.
    pub(in crate::engine) fn effective_specs(&self) -> impl Iterator<Item = &RoleSpec> {
        self.effective_rows().filter_map(|(_, _, row)| row.spec.as_ref())
    }

    /// Whether there are more than [`RoleSpec::MAX_ROLES`] effective specs.
    pub(in crate::engine) fn exceeds_role_limit(&self) -> bool {
        self.spec_count > RoleSpec::MAX_ROLES
    }

    /// Whether roles that a configuration names have so many removals that the oldest may have been dropped.
    pub(in crate::engine) fn has_most_removals(&self) -> bool {
        let removals = self.effective_rows().filter(|(_, _, row)| row.spec.is_none() && row.configured);
        removals.count() >= MAX_KEPT_ROLE_REMOVALS
    }

    pub(in crate::engine) fn keys_of(&self, role: &str) -> Vec<RowKey> {
        self.rows.get(role).into_iter().flat_map(BTreeMap::keys).map(|rank| role_row_key(role, *rank)).collect()
    }

    /// The keys of all rows of the shards of an entity type.
    pub(in crate::engine) fn keys_of_shards(&self, entity: &str) -> Vec<RowKey> {
        let mut keys = Vec::new();
        for (role, rows) in &self.rows {
            if ShardName::parse(role).is_some_and(|shard| shard.entity == entity) {
                keys.extend(rows.keys().map(|rank| role_row_key(role, *rank)));
            }
        }
        keys
    }

    /// The keys of superfluous rows: removals above [`MAX_KEPT_ROLE_REMOVALS`] and outranked rows. All members hold
    /// the rows that were written before `held_until`; only these rows make others superfluous.
    pub(in crate::engine) fn obsolete_keys(&self, held_until: Option<Stamp>) -> BTreeSet<RowKey> {
        let mut keys = BTreeSet::new();
        let mut removals = Vec::new();
        for (role, standing, row) in self.effective_rows() {
            let others = self.rows[role].keys().filter(|rank| Some(row.written) < held_until && **rank != standing);
            keys.extend(others.map(|rank| role_row_key(role, *rank)));
            if row.spec.is_none() {
                removals.push((row.configured, row.written, role, standing));
            }
        }
        removals.sort_unstable();
        let excess = removals.len().saturating_sub(MAX_KEPT_ROLE_REMOVALS);
        keys.extend(removals[..excess].iter().map(|(_, _, role, rank)| role_row_key(role, *rank)));
        keys
    }
}

/// The key of a row.
pub(in crate::engine) fn role_row_key(role: &str, (revision, origin): RoleSpecPrecedence) -> RowKey {
    let mut key = role.as_bytes().to_vec();
    key.extend(revision.to_be_bytes());
    key.push(u8::from(origin == RoleOrigin::RunTime));
    RowKey::from(key.as_slice())
}

pub(in crate::engine) fn split_role_row_key(key: &[u8]) -> Option<(String, RoleSpecPrecedence)> {
    let (rest, [origin]) = key.split_last_chunk()?;
    let (role, revision) = rest.split_last_chunk()?;
    let role = std::str::from_utf8(role).ok().filter(|role| RoleSpec::is_valid_name(role))?;
    let origin = match origin {
        0 => RoleOrigin::Configuration,
        1 => RoleOrigin::RunTime,
        _ => return None,
    };
    Some((role.to_owned(), (u64::from_be_bytes(*revision), origin)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIGURED: RoleOrigin = RoleOrigin::Configuration;
    const RUN_TIME: RoleOrigin = RoleOrigin::RunTime;
    const HELD_BY_ALL: Option<Stamp> = Some(Stamp(u64::MAX));

    fn gate(count: u32, revision: u64) -> RoleSpecRow {
        let spec = RoleSpec::new("gate").count(count).revision(revision);
        RoleSpecRow { spec: Some(spec), written: Stamp(1), configured: true }
    }

    fn removal(written: u64, configured: bool) -> RoleSpecRow {
        RoleSpecRow { spec: None, written: Stamp(written), configured }
    }

    fn put(rows: &mut RoleSpecRows, role: &str, rank: RoleSpecPrecedence, row: Option<&RoleSpecRow>) {
        rows.apply_row(&role_row_key(role, rank), row.map(wire::encode).as_deref());
    }

    #[test]
    fn the_highest_rank_stands_in_whatever_order_rows_arrive() {
        let ranked = [
            ((1, CONFIGURED), gate(1, 1)),
            ((1, RUN_TIME), gate(2, 1)),
            ((2, CONFIGURED), gate(3, 2)),
            ((2, RUN_TIME), removal(5, true)),
            ((3, CONFIGURED), gate(4, 3)),
        ];
        for most in 1..=ranked.len() {
            for first in 0..most {
                let mut rows = RoleSpecRows::default();
                for at in 0..most {
                    let (rank, row) = &ranked[(first + at * 7) % most];
                    put(&mut rows, "gate", *rank, Some(row));
                }
                let (rank, row) = &ranked[most - 1];
                assert_eq!(rows.effective_row("gate"), Some((*rank, row)));
                assert_eq!(rows.effective_specs().collect::<Vec<_>>(), row.spec.iter().collect::<Vec<_>>());
                assert_eq!(rows.spec_count(), row.spec.iter().count());
                let outranked: BTreeSet<_> =
                    ranked[..most - 1].iter().map(|(rank, _)| role_row_key("gate", *rank)).collect();
                assert_eq!(rows.obsolete_keys(HELD_BY_ALL), outranked);
                assert_eq!(
                    rows.obsolete_keys(Some(row.written)),
                    BTreeSet::new(),
                    "a member may lack the row that stands"
                );
                outranked.iter().for_each(|key| rows.apply_row(key, None));
                assert_eq!(
                    (rows.effective_row("gate"), rows.obsolete_keys(HELD_BY_ALL)),
                    (Some((*rank, row)), BTreeSet::new())
                );
                put(&mut rows, "gate", *rank, None);
                assert_eq!(rows, RoleSpecRows::default());
            }
        }
    }

    #[test]
    fn a_row_that_no_correct_node_writes_is_passed_over() {
        let mut rows = RoleSpecRows::default();
        put(&mut rows, "gate", (2, RUN_TIME), Some(&gate(1, 1)));
        put(&mut rows, "lamp", (1, RUN_TIME), Some(&gate(1, 1)));
        put(&mut rows, "", (1, RUN_TIME), Some(&removal(1, false)));
        put(&mut rows, "gate", (0, RUN_TIME), Some(&gate(0, 0)));
        rows.apply_row(b"gate\0\0\0\0\0\0\0\x01\x02", Some(&wire::encode(&gate(1, 1))));
        rows.apply_row(b"gate", Some(&wire::encode(&gate(1, 1))));
        rows.apply_row(&role_row_key("gate", (1, RUN_TIME)), Some(b"rubbish"));
        assert_eq!(rows, RoleSpecRows::default());
    }

    #[test]
    fn the_oldest_removals_go_first_configured_roles_last() {
        let mut rows = RoleSpecRows::default();
        let name = |number: u64| format!("role-{number:04}");
        put(&mut rows, "configured", (0, RUN_TIME), Some(&removal(0, true)));
        for number in 1..=1_200 {
            // The higher the number, the older the removal.
            put(&mut rows, &name(number), (0, RUN_TIME), Some(&removal(2_000 - number, false)));
        }
        put(
            &mut rows,
            "stands",
            (0, RUN_TIME),
            Some(&RoleSpecRow { spec: Some(RoleSpec::new("stands")), ..gate(1, 0) }),
        );
        let oldest: BTreeSet<_> = (1_000..=1_200).map(|number| role_row_key(&name(number), (0, RUN_TIME))).collect();
        let gone = rows.obsolete_keys(HELD_BY_ALL);
        assert_eq!(gone, oldest);
        gone.iter().for_each(|key| rows.apply_row(key, None));
        assert_eq!(rows.obsolete_keys(HELD_BY_ALL), BTreeSet::new());
        assert!(rows.effective_row("configured").is_some() && rows.effective_specs().count() == 1);
    }
}
