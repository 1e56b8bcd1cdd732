//! The fingerprint of the assignment input, kept role by role: a change of one role costs only the hash of that role.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::Xxh3Default;

use crate::agreement::{Fingerprint, FingerprintBuilder};
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, Assignment, PartitionPolicy, PlacementInput};

/// Hashes of the parts of the assignment input.
#[derive(Debug, Default)]
pub(in crate::engine) struct PlacementFingerprints {
    /// The view alone, which no role changes.
    pub(in crate::engine) view_without_roles: Fingerprint,
    view: u128,
    specs: OrderIndependentRoleHash,
    claims: OrderIndependentRoleHash,
    assignment: u128,
}

/// A hash of each role, and their sum, which does not depend on the order of changes.
#[derive(Debug, Default)]
struct OrderIndependentRoleHash {
    roles: BTreeMap<String, u128>,
    sum: u128,
}

impl OrderIndependentRoleHash {
    /// Updates the hashes of the affected roles. `all` returns the names of all roles.
    fn update(
        &mut self,
        affected: &AffectedRoles,
        all: impl FnOnce() -> Vec<String>,
        print: impl Fn(&str) -> Option<u128>,
    ) {
        match affected {
            AffectedRoles::All => {
                self.roles.clear();
                self.roles.extend(all().into_iter().filter_map(|role| print(&role).map(|print| (role, print))));
                self.sum = self.roles.values().fold(0, |sum, print| sum.wrapping_add(*print));
            }
            AffectedRoles::Roles(roles) => {
                for role in roles {
                    let now = print(role);
                    let before = match now {
                        Some(print) => self.roles.insert(role.clone(), print),
                        None => self.roles.remove(role),
                    };
                    self.sum = self.sum.wrapping_sub(before.unwrap_or(0)).wrapping_add(now.unwrap_or(0));
                }
            }
        }
    }
}

impl PlacementFingerprints {
    /// Updates the hashes of the view, after any change of the assignment input but of specs, claims and loads.
    pub(in crate::engine) fn update_view(&mut self, input: &PlacementInput<'_>) {
        self.view = hash_described_fields(|piece| input.fingerprint_view(piece));
        self.view_without_roles = Fingerprint(hash_described_fields(|piece| {
            PlacementInput { roles: &[], ..*input }.fingerprint_view(piece);
        }));
    }

    /// Updates the hashes of the roles with a new spec, and of the `affected` ones, which have new claims.
    pub(in crate::engine) fn update_input(
        &mut self,
        input: &PlacementInput<'_>,
        specs: &AffectedRoles,
        affected: &AffectedRoles,
    ) {
        if *affected == AffectedRoles::All {
            self.update_view(input);
        } else if !specs.is_empty() {
            self.view = hash_described_fields(|piece| input.fingerprint_view(piece));
        }
        let all = || input.roles.iter().map(|spec| spec.name.clone()).collect();
        self.specs.update(specs, all, |role| {
            input.spec(role).map(|_| hash_described_fields(|piece| input.fingerprint_spec(role, piece)))
        });
        let all = || input.role_names().into_iter().map(str::to_owned).collect();
        self.claims.update(affected, all, |role| {
            let is_claimed = !input.claims_on_role(role).is_empty();
            is_claimed.then(|| hash_described_fields(|piece| input.fingerprint_claims(role, piece)))
        });
    }

    /// Updates the hash of the assignment.
    pub(in crate::engine) fn update_assignment(&mut self, assignment: &Assignment) {
        self.assignment = hash_described_fields(|piece| assignment.describe(piece));
    }

    /// Covers the assignment input and the assignment, so that equal fingerprints mean equal assignments.
    pub(in crate::engine) fn fingerprint(&self) -> Fingerprint {
        let mut builder = FingerprintBuilder::new();
        for part in [self.view, self.specs.sum, self.claims.sum, self.assignment] {
            builder.add_bytes(&part.to_be_bytes());
        }
        builder.finish()
    }

    /// Covers the input of the step that `actor` takes for one role. Instance ids are left out, so that a task that
    /// keeps failing does not change it. While the role has too many instances, so are the claims of other nodes:
    /// the stop of one instance must not delay the next.
    pub(in crate::engine) fn role_input_hash(&self, input: &PlacementInput<'_>, role: &str, actor: ReplicaId) -> u64 {
        let has_surplus = input.has_surplus_instances(role);
        self.hash_role_with_claims(input, role, |holder| !has_surplus || holder == actor).digest()
    }

    /// Hashes the view, the spec of a role, and the claims of the selected holders.
    fn hash_role_with_claims(
        &self,
        input: &PlacementInput<'_>,
        role: &str,
        is_selected: impl Fn(ReplicaId) -> bool,
    ) -> Xxh3Default {
        let mut hash = Xxh3Default::new();
        hash.update(&self.view_without_roles.0.to_be_bytes());
        hash.update(&self.specs.roles.get(role).copied().unwrap_or_default().to_be_bytes());
        if input.spec(role).is_some_and(|spec| spec.partition == PartitionPolicy::Majority) {
            hash.update(&(input.roster as u64).to_be_bytes());
        }
        let selected = input.claims_on_role(role).iter().filter(|holding| is_selected(holding.holder));
        selected.for_each(|holding| hash.update(&holding.fingerprint_bytes()));
        hash
    }

    /// Covers the input of one role, and whether the assignment wants it on `actor` and on each node in its claims.
    /// The stop of a surplus instance rests only on its own claim and on those of the instances that stay.
    pub(in crate::engine) fn role_action_hash(
        &self,
        input: &PlacementInput<'_>,
        assignment: &Assignment,
        role: &str,
        actor: ReplicaId,
    ) -> u64 {
        let hosts = assignment.hosts(role);
        if input.is_surplus_instance(role, actor, hosts) {
            return self.hash_role_with_claims(input, role, |it| it == actor || hosts.contains(&it)).digest();
        }
        let mut hash = self.hash_role_with_claims(input, role, |_| true);
        let named =
            input.claims_on_role(role).iter().flat_map(|holding| [Some(holding.holder), holding.claim.successor()]);
        for node in named.flatten().chain([actor]) {
            hash.update(&[if assignment.awaited(role).contains(&node) {
                2
            } else {
                u8::from(assignment.wants(role, node))
            }]);
        }
        hash.digest()
    }
}

fn hash_described_fields(describe: impl FnOnce(&mut dyn FnMut(bool, &[u8]))) -> u128 {
    let mut builder = FingerprintBuilder::new();
    describe(&mut |section, piece| {
        if section {
            builder.begin_section(piece);
        } else {
            builder.add_bytes(piece);
        }
    });
    builder.finish().0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::roles::{Balance, Claim, ClaimState, ClaimWithHolder, FencingToken, InstanceId, RoleSpec};
    use crate::time::Stamp;

    fn holding(role: &str, stamp: u64) -> ClaimWithHolder {
        let (stamp, replica) = (Stamp(stamp), ReplicaId(1));
        let claim = Claim {
            started: InstanceId { stamp, replica },
            token: FencingToken { stamp, replica },
            state: ClaimState::Running,
            pinned: false,
            handed: None,
        };
        ClaimWithHolder { role: role.to_owned(), holder: replica, claim }
    }

    #[test]
    fn the_fingerprint_does_not_depend_on_the_order_of_changes() {
        let specs = |names: &[&str]| names.iter().map(|name| RoleSpec::new(*name)).collect::<Vec<_>>();
        let of = |fingerprints: &mut PlacementFingerprints,
                  roles: &[RoleSpec],
                  holdings: &[ClaimWithHolder],
                  affected: &AffectedRoles| {
            let input = PlacementInput {
                candidates: &[],
                roles,
                holdings,
                roster: 1,
                balance: Balance::Even,
                calm: false,
                makes_room: true,
            };
            fingerprints.update_input(&input, affected, affected);
            fingerprints.fingerprint()
        };
        let one = |role: &str| AffectedRoles::Roles([role.to_owned()].into());
        let steps: [(&[&str], &[ClaimWithHolder], &str); 6] = [
            (&["a", "b"], &[], "b"),
            (&["a", "b"], &[holding("a", 1)], "a"),
            (&["a", "b"], &[holding("a", 2)], "a"),
            (&["b"], &[holding("a", 2)], "a"),
            (&["b"], &[], "a"),
            (&["a"], &[], "b"),
        ];
        let mut kept = PlacementFingerprints::default();
        let mut seen = vec![of(&mut kept, &specs(&["a"]), &[], &AffectedRoles::All)];
        for (roles, holdings, role) in steps {
            let roles = specs(roles);
            let affected = if role == "b" && roles.len() == 1 { AffectedRoles::All } else { one(role) };
            let print = of(&mut kept, &roles, holdings, &affected);
            assert_eq!(print, of(&mut PlacementFingerprints::default(), &roles, holdings, &AffectedRoles::All));
            seen.push(print);
        }
        assert_eq!(seen[0], seen[6]);
        seen.sort_unstable();
        seen.dedup();
        assert_eq!(seen.len(), 6);
    }
}
