//! Findings about roles. The shards of an entity type share one finding of each check.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Check, Finding, Severity};
use super::placement::{blocking_roles, diagnose_zones};
use crate::cluster::role::SLOW_ROLE_START;
use crate::engine::{Event, Liveness, RoleHost, RoleStatus, Status, Unplaced, describe_spec_differences};
use crate::roles::{ClaimState, PlacementInput, RoleOrigin, ShardName};
use crate::time::{Timeline, WallTime};
use crate::util::text::Escaped;

/// `problems` are those that last, and `now` is the time of the cluster.
pub(crate) fn diagnose_roles(
    status: &Status,
    input: Option<&PlacementInput<'_>>,
    problems: &[Event],
    now: WallTime,
    timeline: &Timeline,
) -> Vec<Finding> {
    let has_down_member = status.members.iter().any(|member| member.liveness == Liveness::Down);
    let of_status = status.roles.iter().flat_map(|role| {
        let name = role.spec.name.as_str();
        let of_hosts = role.hosts.iter().filter_map(move |host| diagnose_instance(name, host, now, timeline));
        let of_zones = input.and_then(|input| diagnose_zones(input, &role.spec));
        diagnose_placement(role, input, has_down_member)
            .into_iter()
            .chain(of_zones)
            .chain(of_hosts)
            .map(move |finding| (name, finding))
    });
    let of_problems =
        problems.iter().filter_map(|event| Some((event.describe().role?, diagnose_role_problem(status, event)?)));
    merge_shards(of_status.chain(of_problems))
}

fn diagnose_placement(role: &RoleStatus, input: Option<&PlacementInput<'_>>, has_down_member: bool) -> Option<Finding> {
    let (why, spec) = (role.unplaced?, &role.spec);
    let is_configured = role.origin == RoleOrigin::Configuration && ShardName::parse(&spec.name).is_none();
    let may_be_stranded = is_configured && has_down_member && matches!(why, Unplaced::NoKind | Unplaced::NoLabels);
    let mut remedy = match (why, &role.meant) {
        (Unplaced::NoKind, Some(meant)) => format!("fix the role kind, which should probably be {meant}"),
        (Unplaced::NoKind, None) if ShardName::parse(&spec.name).is_some() => {
            "start a node that registers this entity type, or remove the type with `unisono remove-entity-type`"
                .to_owned()
        }
        // A removal would outrank the configurations of the live members too.
        (Unplaced::NoKind, None) if may_be_stranded => why.remedy().to_owned(),
        (Unplaced::NoKind, None) => "start a node that registers this role kind, or remove the role".to_owned(),
        (Unplaced::NoLabels, _) => {
            let labels: Vec<_> = spec.requires.iter().map(|(label, value)| format!("{label}={value}")).collect();
            format!("give a node that registers this role kind the labels {}", labels.join(","))
        }
        (Unplaced::AllFailed | Unplaced::Partition | Unplaced::Apart, _) => why.remedy().to_owned(),
    };
    if may_be_stranded {
        let name = &spec.name;
        remedy +=
            &format!("; if only a Down node declared this spec, run `unisono reset-role {name}` or `unisono forget`");
    }
    let mut problem = format!("role {} of kind {} is not running on any node: {why}", spec.name, spec.kind);
    let blockers = input.filter(|_| why == Unplaced::Apart).map(|input| blocking_roles(input, spec));
    if let Some(blockers) = blockers.filter(|roles| !roles.is_empty()) {
        problem += &format!(" (blocked by {})", blockers.join(", "));
        remedy += "; a role with `on_every_node` that lists this one would yield a node";
    }
    Some(Check::RoleUnplaced.finding(Severity::Error, problem, remedy))
}

fn diagnose_instance(
    role: &str,
    RoleHost { node, started, state, .. }: &RoleHost,
    now: WallTime,
    timeline: &Timeline,
) -> Option<Finding> {
    let lasted = now.since(timeline.time_of_day(started.stamp));
    let (check, problem, remedy) = match state {
        ClaimState::Failed { why, .. } => (
            Check::RoleFails,
            format!("{node} gave up role {role} after too many failures: {why}"),
            "fix the cause of this error; the node becomes eligible for the role again after a while".to_owned(),
        ),
        ClaimState::Backoff => (
            Check::RoleFails,
            format!("role {role} failed on {node}, and is waiting to be restarted"),
            format!("look for the error in the events of {node}"),
        ),
        ClaimState::Starting if lasted >= SLOW_ROLE_START => (
            Check::RoleStartSlow,
            format!("role {role} is still starting or restarting on {node}, where it was launched {lasted:.0?} ago"),
            "if this persists, check what its task is waiting for, or set `role_start_deadline` to fail slow starts"
                .to_owned(),
        ),
        _ => return None,
    };
    Some(check.finding(Severity::Warning, problem, remedy))
}

fn diagnose_role_problem(status: &Status, event: &Event) -> Option<Finding> {
    match event {
        // A role without a place has a finding already.
        Event::RoleGap { role, .. } | Event::RoleOverlap { role, .. } if status.role(role)?.unplaced.is_none() => {
            Some(Check::RoleCount.finding_from_event(Severity::Warning, event))
        }
        Event::RoleRemoved { .. } => Some(Check::SettingDiffers.finding_from_event(Severity::Warning, event)),
        Event::RoleSpecDiffers { standing, declared, origin, .. } => {
            // A higher revision and a change at run time are intended.
            let is_chance = standing.revision == declared.revision && *origin == RoleOrigin::Configuration;
            let severity = if is_chance { Severity::Warning } else { Severity::Note };
            let mut finding = Check::SettingDiffers.finding_from_event(severity, event);
            finding.problem += &format!(" ({})", Escaped(describe_spec_differences(standing, declared)));
            Some(finding)
        }
        _ => None,
    }
}

/// Keeps the first finding of each entity type and check, and adds the number of its shards.
fn merge_shards<'a>(all: impl Iterator<Item = (&'a str, Finding)>) -> Vec<Finding> {
    let (mut findings, mut of_shards) = (Vec::new(), BTreeMap::new());
    for (role, finding) in all {
        if let Some(ShardName { entity, index, .. }) = ShardName::parse(role) {
            of_shards
                .entry((entity, finding.check))
                .or_insert_with(|| (finding, BTreeSet::new()))
                .1
                .insert(u64::from(index));
        } else {
            findings.push(finding);
        }
    }
    findings.extend(of_shards.into_iter().map(|((entity, check), (first, shards))| {
        let problem = format!("entity type {entity}, in {} of its shards: {}", shards.len(), first.problem);
        check.finding(first.severity, problem, first.remedy)
    }));
    findings
}
