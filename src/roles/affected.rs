//! The roles that a change affects. Follow-up work is done only for them, however many roles there are.

use std::collections::{BTreeMap, BTreeSet};

/// The roles that a change affects: some of them, by name, or all.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AffectedRoles {
    /// All roles, including those that were just removed.
    All,
    /// The roles with these names.
    Roles(BTreeSet<String>),
}

impl Default for AffectedRoles {
    fn default() -> Self {
        Self::Roles(BTreeSet::new())
    }
}

impl AffectedRoles {
    /// Adds a role.
    pub(crate) fn add(&mut self, role: &str) {
        if let Self::Roles(roles) = self
            && !roles.contains(role)
        {
            roles.insert(role.to_owned());
        }
    }

    /// Adds the roles of another change.
    pub(crate) fn merge(&mut self, other: &Self) {
        match other {
            Self::All => *self = Self::All,
            Self::Roles(roles) => roles.iter().for_each(|role| self.add(role)),
        }
    }

    /// Becomes [`Self::All`] if there are more than `most` names.
    pub(crate) fn widen_to_all_if_more_than(&mut self, most: usize) {
        if matches!(self, Self::Roles(roles) if roles.len() > most) {
            *self = Self::All;
        }
    }

    /// Whether no role is affected.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Roles(roles) if roles.is_empty())
    }

    /// The names of the affected roles that have an entry in a map.
    pub(crate) fn matching_keys<V>(&self, map: &BTreeMap<String, V>) -> Vec<String> {
        match self {
            Self::All => map.keys().cloned().collect(),
            Self::Roles(roles) => roles.iter().filter(|role| map.contains_key(*role)).cloned().collect(),
        }
    }

    /// Removes the entries of the affected roles from a map, and returns them.
    pub(crate) fn remove_matching<V>(&self, map: &mut BTreeMap<String, V>) -> BTreeMap<String, V> {
        let Self::Roles(roles) = self else { return std::mem::take(map) };
        let mut removed = BTreeMap::new();
        removed.extend(roles.iter().filter_map(|role| map.remove_entry(role)));
        removed
    }

    /// The entries of the affected roles in a list that is sorted by name.
    pub(crate) fn matching_entries<'a, T>(&self, list: &'a [T], name: impl Fn(&T) -> &str) -> Vec<&'a T> {
        match self {
            Self::All => list.iter().collect(),
            Self::Roles(roles) => {
                let place = |role: &String| list.binary_search_by(|entry| name(entry).cmp(role)).ok();
                roles.iter().filter_map(place).map(|place| &list[place]).collect()
            }
        }
    }
}

/// Updates a list that is sorted by name. `make` returns the new entries for one name, and `all` the whole new list.
pub(crate) fn rebuild_affected_role_entries<T>(
    list: &mut Vec<T>,
    affected: &AffectedRoles,
    name: impl Fn(&T) -> &str,
    mut make: impl FnMut(&str) -> Vec<T>,
    all: impl FnOnce() -> Vec<T>,
) {
    /// Above this number of insertions, it is cheaper to build a new list and move every entry once.
    const MAX_IN_PLACE_UPDATES: usize = 16;
    match affected {
        AffectedRoles::All => *list = all(),
        AffectedRoles::Roles(roles) if roles.len() <= MAX_IN_PLACE_UPDATES => {
            for role in roles {
                let start = list.partition_point(|entry| name(entry) < role.as_str());
                let count = list[start..].partition_point(|entry| name(entry) == role);
                list.splice(start..start + count, make(role));
            }
        }
        AffectedRoles::Roles(roles) => {
            let mut merged = Vec::with_capacity(list.len() + roles.len());
            let mut former = std::mem::take(list).into_iter().peekable();
            for role in roles {
                merged.extend(std::iter::from_fn(|| former.next_if(|entry| name(entry) < role.as_str())));
                while former.next_if(|entry| name(entry) == role).is_some() {}
                merged.extend(make(role));
            }
            merged.extend(former);
            *list = merged;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roles(names: &[&str]) -> AffectedRoles {
        AffectedRoles::Roles(names.iter().map(|name| (*name).to_owned()).collect())
    }

    #[test]
    fn joined_changes_add_up_and_all_stays_all() {
        let mut affected = AffectedRoles::default();
        assert!(affected.is_empty());
        affected.add("b");
        affected.merge(&roles(&["a", "b"]));
        assert_eq!(affected, roles(&["a", "b"]));
        affected.merge(&AffectedRoles::All);
        affected.add("c");
        affected.merge(&roles(&["d"]));
        assert_eq!(affected, AffectedRoles::All);
    }

    #[test]
    fn a_refreshed_list_equals_a_new_one() {
        let many: Vec<String> = (0..20).map(|number| format!("c{number:02}")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).chain(["a", "b", "c", "d", "e", "f"]).collect();
        let now = ["b", "b", "c", "e", "f"];
        let all = || now.map(str::to_owned).to_vec();
        let make = |role: &str| all().into_iter().filter(|entry| entry == role).collect();
        for affected in [roles(&["a", "b", "c", "d", "e", "f"]), roles(&many), AffectedRoles::All] {
            let mut list = ["a", "b", "c", "d"].map(str::to_owned).to_vec();
            rebuild_affected_role_entries(&mut list, &affected, |entry| entry, make, all);
            assert_eq!(list, all());
            assert_eq!(affected.matching_entries(&list[2..], |entry| entry), ["c", "e", "f"]);
        }
    }
}
