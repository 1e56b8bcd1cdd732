//! Compares the table of roles with the configurations of the members.
//!
//! Each member publishes a hash of each spec in its configuration. A row from a configuration is *undeclared* if no
//! member that counts has its hash. That is reported. If all members have `declarative_roles`, a node that declares
//! the name puts its own spec in its place, or else the role ends. The same holds for a *stranded* spec, which only
//! Down members declare and can host.
//!
//! Rows are deleted for that, because a removal would outrank the configuration of a rollback. A node writes its spec
//! again whenever the table has neither that nor a higher one. So a deletion that was wrong, as in a long split, mends.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::registry::{RoleRegistry, delete_role_rows};
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::engine::{Denial, EngineConfig, Event, Features};
use crate::roles::{AffectedRoles, RoleChange, RoleOrigin, RoleSpec, ShardName};
use crate::time::Instant;
use crate::wire;

/// The name of the owner row, in the table of members. It holds the hashes, one after the other.
const CONFIGURED_ROLES_ROW_KEY: &[u8] = b"roles";

/// After this time, an undeclared spec is reported or replaced. The row of its member may be on its way.
const UNDECLARED_SPEC_GRACE: Duration = Duration::from_secs(10);

/// After this time, an undeclared role ends. Its only node may be restarting.
const UNDECLARED_ROLE_GRACE: Duration = Duration::from_secs(300);

type SpecHash = [u8; 4];

#[derive(Debug)]
pub(super) struct ConfiguredRoles {
    own: BTreeMap<String, RoleSpec>,
    undeclared: BTreeMap<String, Undeclared>,
    /// Whether specs or members have changed since the last comparison.
    is_stale: bool,
}

#[derive(Clone, Copy, Debug)]
struct Undeclared {
    hash: SpecHash,
    /// Whether all members have `declarative_roles`. When the last one gets it, the report and the grace period are due
    /// again.
    ends: bool,
    since: Instant,
    is_reported: bool,
}

impl ConfiguredRoles {
    pub(super) fn new(config: &EngineConfig) -> Self {
        let specs = config.configured_roles().map(|spec| spec.clone().truncate_durations_to_millis());
        let mut own = BTreeMap::new();
        own.extend(specs.map(|spec| (spec.name.clone(), spec)));
        Self { own, undeclared: BTreeMap::new(), is_stale: true }
    }

    pub(super) fn has(&self, role: &str) -> bool {
        self.own.contains_key(role)
    }
}

fn hash_of(spec: &RoleSpec) -> SpecHash {
    let [hash @ .., _, _, _, _] = xxh3_64(&wire::encode(spec)).to_be_bytes();
    hash
}

/// Down members are asked too.
fn are_all_members_declarative(cx: &Context, system: &SystemTables) -> bool {
    let mut counted = system.members().keys().filter(|member| cx.counts_member(**member));
    counted.all(|member| system.protocol_features_of(*member).contains(Features::HAS_DECLARATIVE_ROLES))
}

/// The effective spec of a role, if a configuration has written it.
fn configured_spec_in_force<'a>(system: &'a SystemTables, role: &str) -> Option<&'a RoleSpec> {
    let ((_, origin), row) = system.role_rows().effective_row(role)?;
    row.spec.as_ref().filter(|_| origin == RoleOrigin::Configuration && ShardName::parse(role).is_none())
}

impl RoleRegistry {
    pub(in crate::engine) fn publish_hashes_of_configured_roles(&self, cx: &Context) {
        let hashes: Vec<u8> = self.configured.own.values().flat_map(hash_of).collect();
        if !hashes.is_empty() {
            cx.set_member_row(CONFIGURED_ROLES_ROW_KEY, Some(&hashes));
        }
    }

    /// Specs or members have changed, so `follow_configurations` must compare them again.
    pub(in crate::engine) fn invalidate_configured_roles(&mut self) {
        self.configured.is_stale = true;
    }

    /// For `RoleSupervisor::set_own_spec`: each of these roles that this node configures, and its effective spec with
    /// this node's arguments if those of another configuration differ.
    pub(in crate::engine) fn own_specs(
        &self,
        cx: &Context,
        system: &SystemTables,
        roles: &AffectedRoles,
    ) -> Vec<(String, Option<RoleSpec>)> {
        let mut specs = Vec::new();
        if !cx.config.declarative_roles {
            return specs;
        }
        for role in roles.matching_keys(&self.configured.own) {
            let spec = self.spec_with_own_arguments(system, &role);
            specs.push((role, spec));
        }
        specs
    }

    /// The effective spec with this node's arguments, if it is from another configuration and has others.
    pub(super) fn spec_with_own_arguments(&self, system: &SystemTables, role: &str) -> Option<RoleSpec> {
        let own = self.configured.own.get(role)?;
        let other = configured_spec_in_force(system, role)?;
        let differs = other.kind == own.kind && other.arguments != own.arguments;
        differs.then(|| RoleSpec { arguments: own.arguments.clone(), ..other.clone() })
    }

    /// Called once a second.
    pub(in crate::engine) fn follow_configurations(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        view: &View,
        voters: &Voters,
        input: &RoleAssignmentInput,
    ) {
        if cx.is_leaving() {
            return;
        }
        system.refresh(cx);
        if std::mem::take(&mut self.configured.is_stale) || system.has_unprocessed_changes() {
            self.declare_missing_specs(cx, system);
            self.configured.undeclared = self.find_undeclared_specs(cx, system, view, voters, input);
        }
        if self.configured.undeclared.is_empty() {
            return;
        }
        let ends = are_all_members_declarative(cx, system);
        // The first member may have just started, and so have a late timer.
        let delay = if view.is_first(cx) { Duration::ZERO } else { UNDECLARED_SPEC_GRACE };
        // A member that declares another spec of the role puts it in place first.
        let report_after = if ends { 2 * UNDECLARED_SPEC_GRACE } else { UNDECLARED_SPEC_GRACE };
        let mut obsolete = Vec::new();
        let mut roles = Vec::new();
        for (role, undeclared) in &mut self.configured.undeclared {
            let lasted = cx.now.instant.since(undeclared.since);
            if lasted < UNDECLARED_SPEC_GRACE {
                continue;
            }
            if ends && (self.configured.own.contains_key(role) || lasted >= UNDECLARED_ROLE_GRACE + delay) {
                obsolete.push(role.clone());
            } else if lasted >= report_after && !std::mem::replace(&mut undeclared.is_reported, true) {
                roles.push(role.clone());
            }
        }
        if !roles.is_empty() {
            cx.emit_event(Event::RolesUndeclared { roles, ends });
        }
        for role in obsolete {
            // Only a node that leaves is denied.
            let _ = self.reset_role(cx, system, &role);
        }
    }

    /// Deletes all rows of a role, so that the configurations apply.
    pub(in crate::engine) fn reset_role(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        role: &str,
    ) -> Result<RoleChange, Denial> {
        system.refresh(cx);
        let keys = if ShardName::parse(role).is_some() { Vec::new() } else { system.role_rows().keys_of(role) };
        let change = delete_role_rows(cx, system, &keys)?;
        self.configured.undeclared.remove(role);
        if let Some(own) = self.configured.own.get(role).cloned() {
            self.declare_configured_role(cx, system, own);
        }
        Ok(change)
    }

    fn declare_missing_specs(&mut self, cx: &mut Context, system: &mut SystemTables) {
        let rows = system.role_rows();
        let may_have_dropped_removals = rows.has_most_removals();
        let is_missing = |spec: &&RoleSpec| match rows.effective_row(&spec.name) {
            Some((standing, _)) => rows.outranks((spec.revision, RoleOrigin::Configuration), standing),
            None => !may_have_dropped_removals,
        };
        let missing: Vec<_> = self.configured.own.values().filter(is_missing).cloned().collect();
        for spec in missing {
            self.declare_configured_role(cx, system, spec);
        }
    }

    /// It does not wait for the next comparison, so a test that asks just after a leave misses nothing.
    pub(in crate::engine) fn pending_rollbacks(
        &self,
        cx: &Context,
        system: &SystemTables,
        view: &View,
        voters: &Voters,
        input: &RoleAssignmentInput,
    ) -> Option<Event> {
        if !are_all_members_declarative(cx, system) {
            return None;
        }
        let roles: Vec<_> = self.find_undeclared_specs(cx, system, view, voters, input).keys().cloned().collect();
        (!roles.is_empty()).then_some(Event::RolesUndeclared { roles, ends: true })
    }

    fn find_undeclared_specs(
        &self,
        cx: &Context,
        system: &SystemTables,
        view: &View,
        voters: &Voters,
        input: &RoleAssignmentInput,
    ) -> BTreeMap<String, Undeclared> {
        let mut rows = cx.member_rows(CONFIGURED_ROLES_ROW_KEY);
        rows.retain(|(member, _)| cx.counts_member(*member));
        let has_row = |member| rows.binary_search_by_key(&member, |(owner, _)| *owner).is_ok();
        if !system.members_with(Features::HAS_CONFIGURED_ROLES).filter(|member| cx.counts_member(*member)).all(has_row)
        {
            return BTreeMap::new();
        }
        // Most members have the same configuration.
        let lists: BTreeSet<&[u8]> = rows.iter().map(|(_, hashes)| &hashes[..]).collect();
        let declared: BTreeSet<&[u8]> = lists.iter().flat_map(|hashes| hashes.chunks(size_of::<SpecHash>())).collect();
        let is_live = |member| view.contains(member) || view.live_outside().contains(&member);
        let is_declared_by_live_member =
            |hash| rows.iter().any(|(owner, hashes)| is_live(*owner) && hashes.as_chunks().0.contains(&hash));
        let ends = are_all_members_declarative(cx, system);
        let mut undeclared = BTreeMap::new();
        for RoleSpec { name, .. } in system.role_rows().effective_specs() {
            let Some(spec) = configured_spec_in_force(system, name) else { continue };
            let hash = hash_of(spec);
            if !declared.contains(&hash[..])
                || (ends
                    && self.can_run_only_own_spec(system, view, voters, input, spec)
                    && !is_declared_by_live_member(hash))
            {
                let known = self.configured.undeclared.get(name).copied();
                let known = known.filter(|known| known.hash == hash && known.ends == ends);
                let new = Undeclared { hash, ends, since: cx.now.instant, is_reported: false };
                undeclared.insert(name.clone(), known.unwrap_or(new));
            }
        }
        undeclared
    }

    /// Whether a majority can host a role as this node declares it, but not as it is. Ignoring Down members in any
    /// other case would roll working roles back in each partition.
    fn can_run_only_own_spec(
        &self,
        system: &SystemTables,
        view: &View,
        voters: &Voters,
        input: &RoleAssignmentInput,
        effective: &RoleSpec,
    ) -> bool {
        let Some(own) = self.configured.own.get(&effective.name).filter(|own| *own != effective) else { return false };
        // A candidate withholds its kinds for a while if it is stalled, so the registered ones count.
        let mut members = view.members().filter_map(|member| system.member_info(member));
        let votes = view.members().filter(|member| voters.is_voter(*member)).count();
        !members.any(|info| info.kinds.contains(&effective.kind) && effective.accepts_labels(&info.labels))
            && input.eligible_host_count(own) > 0
            && voters.electorate().is_majority(votes)
    }

    pub(in crate::engine) fn undeclared_roles_problem(&self, cx: &Context, system: &SystemTables) -> Option<Event> {
        let reported = self.configured.undeclared.iter().filter(|(_, undeclared)| undeclared.is_reported);
        let roles: Vec<_> = reported.map(|(role, _)| role.clone()).collect();
        let ends = are_all_members_declarative(cx, system);
        (!roles.is_empty()).then_some(Event::RolesUndeclared { roles, ends })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With another hash, a later release would end the roles that this one declares.
    #[test]
    fn the_hash_is_part_of_the_protocol() {
        let spec = RoleSpec::new("gate");
        assert_eq!(hash_of(&spec), [117, 135, 20, 160]);
    }
}
