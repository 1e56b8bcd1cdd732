//! [`RoleRegistry`]: the roles that this node declares, and its writes to the table of roles.
//!
//! 1. **[`role_rows`](super::system_tables::role_rows) decides which spec is effective.** The registry only writes
//!    rows, and compares the effective ones with `declared`.
//! 2. **A node writes its configuration when it becomes ready**, in `publish_configured_roles`, unless the effective
//!    row outranks it. Rows of different rank do not overwrite each other, so it repeats this only after a deletion:
//!    see [`configured_roles`].
//! 3. **`add_role` and `remove_role` write at the rank `RoleOrigin::RunTime`**, and never below the effective revision.
//! 4. **Each difference between `declared` and the effective row is reported once.** A removed role leaves `declared`.
//! 5. **Only the first member of the view deletes outranked rows**, in `compact_role_rows`.

mod configured_roles;

use std::collections::{BTreeMap, BTreeSet};

use crate::agreement::FingerprintAgreement;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::system_tables::role_rows::{RoleSpecPrecedence, RoleSpecRow, RoleSpecRows, role_row_key};
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::engine::{Denial, EngineConfig, Event};
use crate::roles::{
    AffectedRoles, Outranked, RoleChange, RoleOrigin, RoleSpec, RoleSpecError, ShardName, entity_role_kind,
    first_shard_role_name, shard_count_of,
};
use crate::sabotage::{Rule, is_broken};
use crate::store::RowKey;
use crate::time::Stamp;
use crate::wire;

#[derive(Debug)]
pub(in crate::engine) struct RoleRegistry {
    /// The roles of this node's configuration and of its calls to `add_role`, until they are removed.
    declared: BTreeMap<String, DeclaredRole>,
    /// The rows that `compact_role_rows` found superfluous at its last call.
    superfluous: BTreeSet<RowKey>,
    configured: configured_roles::ConfiguredRoles,
}

/// A role as this node declares it.
#[derive(Debug)]
struct DeclaredRole {
    spec: RoleSpec,
    /// The effective spec at the last check.
    last_effective_spec: Option<RoleSpec>,
}

impl DeclaredRole {
    /// Compares the declaration with the effective row. Returns what to report, and whether the role stays
    /// declared.
    fn compare_with_effective_spec(&mut self, rows: &RoleSpecRows, name: &str) -> (Option<RoleSpecDifference>, bool) {
        let Self { spec, last_effective_spec: seen } = self;
        let Some(((revision, origin), row)) = rows.effective_row(name) else {
            // The role has no row. If a spec was seen before, a removal was dropped before this node saw it. If
            // not, nothing was written yet.
            return (None, seen.is_none());
        };
        let Some(stands) = &row.spec else {
            return (Some(RoleSpecDifference::Removed { revision, declared: Box::new(spec.clone()) }), false);
        };
        if seen.as_ref() == Some(stands) {
            return (None, true);
        }
        *seen = Some(stands.clone());
        let differs = || {
            let (standing, declared) = (Box::new(stands.clone()), Box::new(spec.clone()));
            RoleSpecDifference::Differs { standing, origin, declared }
        };
        ((stands != spec).then(differs), true)
    }
}

/// The result of comparing a declaration with the effective row.
#[derive(PartialEq, Eq, Debug)]
enum RoleSpecDifference {
    /// A different spec is effective.
    Differs { standing: Box<RoleSpec>, origin: RoleOrigin, declared: Box<RoleSpec> },
    /// The role was removed, in this revision.
    Removed { revision: u64, declared: Box<RoleSpec> },
}

impl RoleSpecDifference {
    fn is_of_shard_count(&self) -> bool {
        matches!(self, Self::Differs { standing, declared, .. }
            if ShardName::parse(&standing.name).is_some() && standing.arguments != declared.arguments)
    }
}

impl RoleRegistry {
    pub(in crate::engine) fn new(config: &EngineConfig) -> Self {
        let configured = configured_roles::ConfiguredRoles::new(config);
        let mut registry = Self { declared: BTreeMap::new(), superfluous: BTreeSet::new(), configured };
        for spec in &config.roles {
            registry.declare(spec.clone().truncate_durations_to_millis());
        }
        registry
    }

    fn declare(&mut self, spec: RoleSpec) {
        let seen = self.declared.remove(&spec.name).and_then(|former| former.last_effective_spec);
        self.declared.insert(spec.name.clone(), DeclaredRole { spec, last_effective_spec: seen });
    }

    /// Stops declaring the shards of entity types that have another number of shards in the cluster, and reports each
    /// such type.
    fn withdraw_shards_with_other_count(&mut self, cx: &mut Context, rows: &RoleSpecRows) {
        self.declared.retain(|role, declared| {
            let Some(ShardName { entity, index, .. }) = ShardName::parse(role) else { return true };
            let first = rows.effective_row(&first_shard_role_name(entity)).and_then(|(_, row)| row.spec.as_ref());
            let counts = first.and_then(shard_count_of).zip(shard_count_of(&declared.spec));
            let Some((standing, declared)) = counts.filter(|(standing, own)| standing != own) else { return true };
            if index == 0 {
                cx.emit_event(Event::EntityShardsDiffer { entity: entity.to_owned(), standing, declared });
            }
            false
        });
    }

    /// Compares the declared roles with their effective rows. Finds each change once. A removed role is no longer
    /// declared.
    fn find_differences(&mut self, rows: &RoleSpecRows, affected: &AffectedRoles) -> Vec<RoleSpecDifference> {
        let mut findings = Vec::new();
        let mut look = |name: &String, declared: &mut DeclaredRole| {
            let (finding, keeps) = declared.compare_with_effective_spec(rows, name);
            findings.extend(finding);
            keeps
        };
        match affected {
            AffectedRoles::All => self.declared.retain(look),
            AffectedRoles::Roles(roles) => {
                for role in roles {
                    if self.declared.get_mut(role).is_some_and(|declared| !look(role, declared)) {
                        self.declared.remove(role);
                    }
                }
            }
        }
        findings
    }

    /// Declares the roles of this node's configuration, unless their effective rows outrank them.
    pub(super) fn publish_configured_roles(&mut self, cx: &mut Context, system: &mut SystemTables) {
        system.refresh(cx);
        let rows = system.role_rows();
        self.withdraw_shards_with_other_count(cx, rows);
        let rank = |spec: &RoleSpec| (spec.revision, RoleOrigin::Configuration);
        let is_due = |spec: &&RoleSpec| {
            rows.effective_row(&spec.name).is_none_or(|(standing, row)| {
                rows.outranks(rank(spec), standing) || (rank(spec) == standing && row.spec.as_ref() != Some(*spec))
            })
        };
        let declared = self.declared.values().map(|declared| &declared.spec);
        for spec in declared.filter(is_due).cloned().collect::<Vec<_>>() {
            self.declare_configured_role(cx, system, spec);
        }
    }

    fn declare_configured_role(&mut self, cx: &mut Context, system: &mut SystemTables, spec: RoleSpec) {
        write_role_row(cx, system, &spec.name, (spec.revision, RoleOrigin::Configuration), Some(spec.clone()), true);
        self.declare(spec);
    }

    /// Reports what became of the roles that this node declared.
    pub(super) fn emit_spec_difference_events(
        &mut self,
        cx: &mut Context,
        system: &SystemTables,
        affected: &AffectedRoles,
    ) {
        if cx.is_leaving() {
            return;
        }
        let mut findings = self.find_differences(system.role_rows(), affected);
        // Nodes that start together, or in separate clusters, may have declared different numbers of shards.
        if findings.iter().any(RoleSpecDifference::is_of_shard_count) {
            self.withdraw_shards_with_other_count(cx, system.role_rows());
            findings.retain(|finding| !finding.is_of_shard_count());
        }
        for finding in findings {
            if let RoleSpecDifference::Differs { standing, .. } = &finding
                && cx.config.declarative_roles
                && let Some(RoleSpec { name, revision, .. }) = self.spec_with_own_arguments(system, &standing.name)
            {
                cx.emit_event(Event::RoleKeepsOwnArguments { role: name, revision });
            }
            cx.emit_event(match finding {
                RoleSpecDifference::Differs { standing, origin, declared } => {
                    Event::RoleSpecDiffers { role: standing.name.clone(), standing, origin, declared }
                }
                RoleSpecDifference::Removed { revision, declared } => {
                    Event::RoleRemoved { role: declared.name.clone(), revision, declared }
                }
            });
        }
    }

    /// Removes superfluous rows. Only the first member of the view does so, and only at the second check.
    ///
    /// An outranked row stays until all members of the roster hold the row that outranks it. Otherwise a lower row
    /// would become effective on some of them. Their agreement proves that they hold it, and so does stable time
    /// while roles keep changing.
    pub(in crate::engine) fn compact_role_rows(
        &mut self,
        cx: &Context,
        members: &Members,
        system: &mut SystemTables,
        view: &View,
        agreement: &FingerprintAgreement,
    ) {
        let is_first = view.is_first(cx);
        if cx.is_leaving() || !is_first || (is_broken(Rule::AllRolesWait) && !agreement.is_converged()) {
            return self.superfluous.clear();
        }
        let all_agree = agreement.is_agreed() && members.roster.members().all(|member| view.contains(member));
        let held_until = if all_agree { Some(Stamp(u64::MAX)) } else { cx.store.confirmed_time() };
        let superfluous = system.role_rows().obsolete_keys(held_until);
        let before = std::mem::replace(&mut self.superfluous, superfluous.clone());
        for key in superfluous.intersection(&before) {
            // A refusal means that the store is closed, and so is the node.
            system.write_row(cx, SystemTable::Roles, key, None);
            system.invalidate_roles();
        }
    }

    /// Adds or changes a role at run time; returns what that changed.
    pub(in crate::engine) fn add_role(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        spec: RoleSpec,
    ) -> Result<RoleChange, Denial> {
        spec.validate()?;
        let spec = spec.truncate_durations_to_millis();
        let rank = (spec.revision, RoleOrigin::RunTime);
        system.refresh(cx);
        let standing = system.role_rows().effective_row(&spec.name);
        let mut change = RoleChange { changed: true, outranked: None };
        let mut configured = false;
        if let Some((standing, row)) = standing {
            if standing.0 > spec.revision {
                return Err(Denial::OlderRole { role: spec.name, revision: spec.revision, standing: standing.0 });
            }
            configured = row.configured;
            change.changed = row.spec.as_ref() != Some(&spec);
            let is_same = !change.changed && standing == rank;
            change.outranked = (!is_same).then(|| describe_outranked_role_spec(standing, row));
            if is_same {
                self.declare(spec);
                return Ok(change);
            }
        }
        let is_new = standing.is_none_or(|(_, row)| row.spec.is_none());
        if is_new && system.role_rows().spec_count() >= RoleSpec::MAX_ROLES {
            return Err(Denial::Role(RoleSpecError::TooMany));
        }
        if !write_role_row(cx, system, &spec.name.clone(), rank, Some(spec.clone()), configured) {
            return Err(Denial::Leaving);
        }
        self.declare(spec);
        Ok(change)
    }

    /// Removes a role at run time; returns what that changed.
    pub(in crate::engine) fn remove_role(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        role: &str,
    ) -> Result<RoleChange, Denial> {
        self.declared.remove(role);
        system.refresh(cx);
        let standing = system.role_rows().effective_row(role).filter(|(_, row)| row.spec.is_some());
        let Some(((revision, origin), row)) = standing else { return Ok(RoleChange::default()) };
        let change =
            RoleChange { changed: true, outranked: Some(describe_outranked_role_spec((revision, origin), row)) };
        let configured = row.configured || self.configured.has(role);
        let wrote = write_role_row(cx, system, role, (revision, RoleOrigin::RunTime), None, configured);
        if wrote { Ok(change) } else { Err(Denial::Leaving) }
    }

    /// Removes the specs of all shards of a type, and their removals. It writes no removal: that would outrank the
    /// configuration of a program that has the type again.
    pub(in crate::engine) fn remove_entity_type(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        input: &RoleAssignmentInput,
        entity: &str,
    ) -> Result<RoleChange, Denial> {
        let kind = entity_role_kind(entity);
        if let Some(host) = input.candidates.iter().find(|candidate| candidate.kinds.contains(&kind)) {
            return Err(Denial::StillHosted(host.node.clone()));
        }
        system.refresh(cx);
        let keys = system.role_rows().keys_of_shards(entity);
        delete_role_rows(cx, system, &keys)
    }
}

/// Writes a row of a role; returns whether the store took it.
fn write_role_row(
    cx: &mut Context,
    system: &mut SystemTables,
    role: &str,
    rank: RoleSpecPrecedence,
    spec: Option<RoleSpec>,
    configured: bool,
) -> bool {
    debug_assert!(spec.as_ref().is_none_or(|spec| spec.name == role && spec.revision == rank.0), "key and spec differ");
    let row = RoleSpecRow { spec, written: cx.store.tick(cx.now), configured };
    let wrote = system.write_row(cx, SystemTable::Roles, &role_row_key(role, rank), Some(&wire::encode(&row)));
    cx.stats.own_writes_refused += u64::from(!wrote);
    system.invalidate_roles();
    wrote
}

fn delete_role_rows(cx: &Context, system: &mut SystemTables, keys: &[RowKey]) -> Result<RoleChange, Denial> {
    for key in keys {
        if !system.write_row(cx, SystemTable::Roles, key, None) {
            return Err(Denial::Leaving);
        }
        system.invalidate_roles();
    }
    Ok(RoleChange { changed: !keys.is_empty(), outranked: None })
}

fn describe_outranked_role_spec((revision, origin): RoleSpecPrecedence, row: &RoleSpecRow) -> Outranked {
    Outranked { spec: row.spec.clone(), revision, origin }
}

impl From<RoleSpecError> for Denial {
    fn from(error: RoleSpecError) -> Self {
        Self::Role(error)
    }
}

/// Describes how two specs of one role differ.
pub(crate) fn describe_spec_differences(standing: &RoleSpec, declared: &RoleSpec) -> String {
    let mut said = Vec::new();
    let mut compare = |field: &str, one: String, other: String| {
        if one != other {
            said.push(format!("{field} {one} instead of {other}"));
        }
    };
    compare("revision", standing.revision.to_string(), declared.revision.to_string());
    compare("kind", format!("{:?}", standing.kind), format!("{:?}", declared.kind));
    compare("count", crate::roles::format_role_count(standing.count), crate::roles::format_role_count(declared.count));
    compare("requires", format!("{:?}", standing.requires), format!("{:?}", declared.requires));
    compare("apart_from", format!("{:?}", standing.apart_from), format!("{:?}", declared.apart_from));
    compare("spread_over", format!("{:?}", standing.spread_over), format!("{:?}", declared.spread_over));
    compare("partition", format!("{:?}", standing.partition), format!("{:?}", declared.partition));
    compare("handover", format!("{:?}", standing.handover), format!("{:?}", declared.handover));
    compare("restarts", format!("{:?}", standing.restarts), format!("{:?}", declared.restarts));
    compare("stop_grace", format!("{:?}", standing.stop_grace), format!("{:?}", declared.stop_grace));
    // Arguments may be long, and concern only the role itself.
    if standing.arguments != declared.arguments {
        said.push("different arguments".to_owned());
    }
    said.join(", ")
}

#[cfg(test)]
mod tests;
