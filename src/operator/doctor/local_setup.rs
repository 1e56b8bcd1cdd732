//! Findings about the strategies and the keys of this node.

use std::cmp::Reverse;

use super::finding::{Check, Finding, Severity};
use crate::discovery::{AmbiguousAddress, NoInterface, StrategyStatus};
use crate::encryption::{KeyId, KeySet, Protection};
use crate::engine::MemberKeys;

/// Substrings that identify lookup errors which a retry does not fix. A `StrategyStatus` keeps only the text of an
/// error.
const PERMANENT_LOOKUP_ERROR_TEXTS: [(&str, Check); 4] = [
    ("the API server refuses (", Check::Rbac),
    ("automountServiceAccountToken", Check::Rbac),
    (" has no port; ", Check::PortUnknown),
    ("; correct `port_name`", Check::PortUnknown),
];

pub(crate) fn is_broadcast_strategy(strategy: &StrategyStatus) -> bool {
    strategy.name == "broadcast"
}

/// A strategy is stale after `stale_after` failures in a row.
pub(crate) fn diagnose_discovery(strategies: &[StrategyStatus], stale_after: u32) -> Vec<Finding> {
    let judge = |StrategyStatus { name, error, failures, .. }: &StrategyStatus| {
        let error = error.as_ref()?;
        if let Some((_, check)) = PERMANENT_LOOKUP_ERROR_TEXTS.iter().find(|(words, _)| error.contains(words)) {
            return Some(
                check.finding_from_error(Severity::Error, &format!("discovery strategy {name:?} is failing: {error}")),
            );
        }
        let problem = format!("discovery strategy {name:?} is failing (consecutive failures: {failures}): {error}");
        let remedy = "fix the cause of this error; until then, the strategy finds no new nodes";
        (*failures >= stale_after).then(|| Check::DiscoveryStale.finding(Severity::Warning, problem, remedy))
    };
    strategies.iter().filter_map(judge).collect()
}

pub(crate) fn diagnose_encryption(keys: &KeySet, members: &[MemberKeys]) -> Vec<Finding> {
    if keys.is_empty() {
        return Vec::new();
    }
    let ours = KeyId::format_list(&keys.ids());
    let judge = |MemberKeys { node, address, keys, protection }: &MemberKeys| match protection {
        Protection::Plain => {
            let problem = format!("traffic with {node} ({address}) is unencrypted");
            Some(Check::PlainTraffic.finding(Severity::Warning, problem, format!("give that node {ours}")))
        }
        // Without any known key, the member has not answered a handshake. The probes say why.
        Protection::NoCommonKey if !keys.is_empty() => {
            let problem = format!("{node} ({address}) holds {}, but this node holds {ours}", KeyId::format_list(keys));
            Some(Check::OtherKey.finding(Severity::Error, problem, "give both nodes a common key"))
        }
        _ => None,
    };
    let prefers = keys.allows_plain().then(|| {
        let problem = "this node's security mode is `prefer`, so any process can join without a key";
        Check::PlainTraffic.finding(Severity::Warning, problem, "set the mode to `require` once all members have a key")
    });
    members.iter().filter_map(judge).chain(prefers).collect()
}

/// The most severe finding first, and each one once.
pub(crate) fn sort_by_severity(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_cached_key(|finding| (Reverse(finding.severity), finding.check, finding.problem.clone()));
    findings.dedup();
    findings
}

pub(crate) fn no_interface_finding(why: &NoInterface) -> Finding {
    Check::Subnet.finding_from_error(Severity::Error, &why.to_string())
}

pub(crate) fn ambiguous_address_finding(choice: &AmbiguousAddress) -> Finding {
    Check::Subnet.finding_from_error(Severity::Warning, &choice.to_string())
}
