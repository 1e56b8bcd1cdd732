//! The specs that this node runs with its own arguments. The assignment and its fingerprint keep those in force.

use std::collections::BTreeMap;

use crate::roles::RoleSpec;

#[derive(Clone, Debug, Default)]
pub(super) struct OwnSpecs(BTreeMap<String, RoleSpec>);

impl OwnSpecs {
    pub(super) fn set(&mut self, role: String, spec: Option<RoleSpec>) {
        match spec {
            Some(spec) => self.0.insert(role, spec),
            None => self.0.remove(&role),
        };
    }

    pub(super) fn instead_of<'a>(&'a self, in_force: &'a RoleSpec) -> &'a RoleSpec {
        self.0.get(&in_force.name).unwrap_or(in_force)
    }
}
