//! Findings that need the labels and role kinds of the members, which a status lacks.

use std::collections::BTreeSet;

use super::finding::{Check, Finding, Severity};
use crate::engine::{Status, Unplaced};
use crate::roles::{Candidate, PlacementInput, RoleSpec};

/// Whether the functions of this module may find anything.
pub(super) fn needs_placement_input(status: &Status) -> bool {
    status.roles.iter().any(|role| role.spec.spread_over.is_some() || role.unplaced == Some(Unplaced::Apart))
}

/// The roles that exclude this one, and run on a node that could host it.
pub(super) fn blocking_roles<'a>(input: &PlacementInput<'a>, spec: &RoleSpec) -> Vec<&'a str> {
    let excludes = |other: &&RoleSpec| spec.apart_from.contains(&other.name) || other.apart_from.contains(&spec.name);
    let blocks = |other: &&RoleSpec| hosts_of(input, other).any(|host| host.can_host(spec));
    input.roles.iter().filter(excludes).filter(blocks).map(|other| other.name.as_str()).collect()
}

/// A role that has two instances in one zone, and none in a zone that has a suitable node.
pub(super) fn diagnose_zones<'a>(input: &PlacementInput<'a>, spec: &RoleSpec) -> Option<Finding> {
    let label = spec.spread_over.as_ref()?;
    // A node without the label is a zone of its own.
    let count_zones = |candidates: &mut dyn Iterator<Item = &'a Candidate>| {
        let (mut zones, mut unlabelled) = (BTreeSet::new(), BTreeSet::new());
        for candidate in candidates {
            match candidate.labels.get(label) {
                Some(zone) => zones.insert(zone.as_str()),
                None => unlabelled.insert(&candidate.node),
            };
        }
        zones.len() + unlabelled.len()
    };
    let mut suited = input.candidates.iter().filter(|candidate| candidate.can_host(spec));
    let possible = count_zones(&mut suited).min(hosts_of(input, spec).count());
    let used = count_zones(&mut hosts_of(input, spec));
    (used < possible).then(|| {
        let name = &spec.name;
        let problem = format!("role {name} is spread over {label}, but uses {used} of {possible} possible zones");
        let remedy = format!("run `unisono explain {name}` to see what keeps it from the other nodes");
        Check::RoleZones.finding(Severity::Note, problem, remedy)
    })
}

fn hosts_of<'a>(input: &PlacementInput<'a>, spec: &RoleSpec) -> impl Iterator<Item = &'a Candidate> + use<'a> {
    let candidates = input.candidates;
    let claims = input.claims_on_role(&spec.name).iter().filter(|holding| holding.claim.is_occupying_node());
    claims.filter_map(move |holding| candidates.iter().find(|candidate| candidate.replica == holding.holder))
}
