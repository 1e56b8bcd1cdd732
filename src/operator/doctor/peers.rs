//! Findings about other processes: their names, keys, clusters and clocks, and those that do not answer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use super::finding::{Check, Finding, Severity};
use super::network_paths::{DoctorLocalNode, NetworkPathEndpoint, diagnose_network_path, is_missing_beacons};
use crate::configuration::Preset;
use crate::encryption::KeyId;
use crate::engine::{
    Event, ExaminedAddressOrigin, JoinObstacle, NetworkPathProbeResults, ProbeReport, StreamConnectResult,
};
use crate::id::NodeId;
use crate::time::MAX_CLOCK_DRIFT;

const DUPLICATE_NODE_NAME_ADVICE: &str = "give each process a different name in `node`";

const MAX_NAMED_ROUND_TRIPS: usize = 3;

type ObservedPath<'a> = (NetworkPathEndpoint<'a>, &'a NetworkPathProbeResults);

pub(crate) fn diagnose_peers(own: &DoctorLocalNode, probe_report: &ProbeReport) -> Vec<Finding> {
    let paths =
        probe_report.paths.iter().map(|(address, seen)| (NetworkPathEndpoint(seen.node.as_ref(), *address), seen));
    let (mut answered, others): (Vec<ObservedPath<'_>>, Vec<_>) = paths.partition(|(_, seen)| seen.replica.is_some());
    let mut findings = diagnose_duplicate_names(own, &answered, probe_report);
    for (there, _) in answered.iter().filter(|(_, seen)| seen.has_same_address) {
        let why = JoinObstacle::SameAddress { advertised: own.address };
        let event = Event::CannotJoin { address: there.1, why };
        findings.push(Check::Advertise.finding_from_event(Severity::Error, &event).about_peers([there.1]));
    }
    answered.retain(|(_, seen)| !seen.is_alias);
    let mut refused = diagnose_key_mismatches(own, probe_report, &mut findings);
    // A process whose name is taken ends, so its silence is no second problem.
    let name_holder = |event: &Event| if let Event::NameTaken { address, .. } = event { Some(*address) } else { None };
    refused.extend(probe_report.refusals.iter().filter_map(name_holder));
    for (there, seen) in others.into_iter().filter(|(there, _)| !refused.contains(&there.1)) {
        let finding = if seen.is_foreign {
            Some(foreign_cluster_finding(own, there, seen))
        } else {
            diagnose_silent_peer(own, there, seen)
        };
        findings.extend(finding.map(|finding| finding.about_peers([there.1])));
    }
    findings.extend(answered.iter().flat_map(|(there, seen)| diagnose_network_path(own, *there, seen)));
    findings.extend(diagnose_clock_skew(&answered));
    findings.extend(diagnose_round_trips(probe_report.probe_timeout, &answered));
    findings.extend(diagnose_broadcast(own, &answered));
    // One node on loopback is the usual first step, and needs no remark.
    if findings.is_empty() && answered.is_empty() && own.broadcasts && !own.address.ip().is_loopback() {
        let remedy =
            "if other nodes are running, compare their `net`, `port` and keys, or use `peers` or DNS discovery";
        findings.push(Check::Broadcast.finding(
            Severity::Note,
            "no other node answers this node's broadcast discovery beacons",
            remedy,
        ));
    }
    if probe_report.skipped > 0 {
        let problem = format!("{} members were not examined", probe_report.skipped);
        findings.push(Check::Incomplete.finding(
            Severity::Note,
            problem,
            "run the doctor again to examine a different sample of members",
        ));
    }
    findings
}

pub(crate) fn duplicate_name_finding(node: &NodeId, one: SocketAddr, other: SocketAddr) -> Finding {
    let problem = format!("the processes at {one} and {other} both have the name {node}");
    Check::DuplicateName.finding(Severity::Error, problem, DUPLICATE_NODE_NAME_ADVICE).about_peers([one, other])
}

fn diagnose_duplicate_names(
    own: &DoctorLocalNode,
    answered: &[ObservedPath<'_>],
    probe_report: &ProbeReport,
) -> Vec<Finding> {
    let mut first_answers = BTreeMap::<&str, usize>::new();
    let (mut findings, mut told) = (Vec::new(), BTreeSet::new());
    for (index, (NetworkPathEndpoint(node, address), seen)) in answered.iter().enumerate() {
        let Some(node) = node else { continue };
        let (replica, first) = if **node == own.node {
            (Some(own.replica), own.address)
        } else {
            let (NetworkPathEndpoint(_, address), seen) =
                &answered[*first_answers.entry(node.as_str()).or_insert(index)];
            (seen.replica, *address)
        };
        if replica != seen.replica {
            findings.push(duplicate_name_finding(node, first, *address));
        }
        told.insert(*address);
    }
    for event in &probe_report.refusals {
        if let Event::NameTaken { node, address, .. } = event
            && !told.contains(address)
        {
            let problem = format!("a second process at {address} has claimed the name {node} in the last ten minutes");
            findings.push(
                Check::DuplicateName
                    .finding(Severity::Warning, problem, DUPLICATE_NODE_NAME_ADVICE)
                    .about_peers([*address]),
            );
        }
    }
    findings
}

/// Adds a finding for each address without a common key, unless it has answered since. Returns these addresses.
fn diagnose_key_mismatches(
    own: &DoctorLocalNode,
    probe_report: &ProbeReport,
    findings: &mut Vec<Finding>,
) -> BTreeSet<SocketAddr> {
    let mut refused = BTreeSet::new();
    for event in &probe_report.refusals {
        let (Event::NotAuthentic { address, .. } | Event::KeyRefused { address, .. }) = event else { continue };
        let seen = probe_report.paths.get(address);
        if seen.is_none_or(|seen| seen.replica.is_none()) && refused.insert(*address) {
            let is_wanted = seen.is_some_and(|seen| seen.lead > ExaminedAddressOrigin::ReportedByPeer);
            let severity = if is_wanted { Severity::Error } else { Severity::Warning };
            let mut finding = Check::OtherKey.finding_from_event(severity, event).about_peers([*address]);
            if matches!(event, Event::NotAuthentic { .. }) && !own.keys.is_empty() {
                finding.problem += &format!(" (this node holds {})", KeyId::format_list(&own.keys));
            }
            findings.push(finding);
        }
    }
    refused
}

fn foreign_cluster_finding(
    own: &DoctorLocalNode,
    there: NetworkPathEndpoint<'_>,
    seen: &NetworkPathProbeResults,
) -> Finding {
    let theirs = seen.cluster.as_ref().map_or("another cluster".to_owned(), |name| format!("the cluster {name:?}"));
    let problem = format!("the node at {} belongs to {theirs}, but this node belongs to {:?}", there.1, own.cluster);
    let severity = if seen.lead == ExaminedAddressOrigin::ReportedByPeer { Severity::Note } else { Severity::Warning };
    Check::OtherCluster.finding(
        severity,
        problem,
        "give both nodes the same `cluster` name, or give each cluster its own `port`",
    )
}

fn diagnose_silent_peer(
    own: &DoctorLocalNode,
    there: NetworkPathEndpoint<'_>,
    seen: &NetworkPathProbeResults,
) -> Option<Finding> {
    let open = format!("open UDP and TCP port {} to {}", there.1.port(), there.1.ip());
    let (what, remedy) = match (seen.lead, seen.stream_out) {
        (ExaminedAddressOrigin::ReportedByPeer, _) => return None,
        (ExaminedAddressOrigin::Discovered, StreamConnectResult::Refused)
            if own.scans_local_ports && there.1.ip() == own.address.ip() =>
        {
            return None;
        }
        (lead, _) if there.1.is_ipv4() != own.address.is_ipv4() => {
            let problem = format!("{there} and this node ({}) use different IP versions", own.address);
            let remedy = "use the same IP version in `net`, `advertise` and `peers` on all nodes";
            return Some(if lead == ExaminedAddressOrigin::Advertised {
                Check::Advertise.finding(Severity::Error, problem, remedy)
            } else {
                Check::Unreachable.finding(Severity::Warning, problem, remedy)
            });
        }
        (_, StreamConnectResult::Silent | StreamConnectResult::Pending)
            if own.address.ip().is_loopback() && !there.1.ip().is_loopback() =>
        {
            let event = Event::LoopbackOnly { peer: there.1 };
            return Some(Check::Subnet.finding_from_event(Severity::Warning, &event));
        }
        (_, StreamConnectResult::Opened | StreamConnectResult::Pending | StreamConnectResult::Untried) => {
            let remedy = "check that a node of this version is running there with the same `cluster` name, and is not \
                          overloaded";
            return Some(Check::Incomplete.finding(
                Severity::Note,
                format!("{there} has not answered in time"),
                remedy,
            ));
        }
        (ExaminedAddressOrigin::Advertised, _) => {
            let problem = format!("a running node advertises {there}, but nothing answers at that address");
            let remedy = format!("set `advertise` on that node to a reachable address, or {open}");
            return Some(Check::Advertise.finding(Severity::Error, problem, remedy));
        }
        (ExaminedAddressOrigin::Member, StreamConnectResult::Refused) => {
            ("refuses connections", "start the node, or run `unisono forget NAME` if it is permanently gone".to_owned())
        }
        (_, StreamConnectResult::Refused) => {
            ("refuses connections", "start a node at that address, or fix the address".to_owned())
        }
        (_, StreamConnectResult::Silent) => {
            ("does not respond over UDP or TCP", format!("check that the host is up, and {open}"))
        }
    };
    Some(Check::Unreachable.finding(Severity::Warning, format!("{there} {what}"), remedy))
}

/// The other clock was read at some time during the round trip. So a slow answer can hide an offset, but not cause one.
fn diagnose_clock_skew(answered: &[ObservedPath<'_>]) -> Vec<Finding> {
    let differs = |(there, seen): &ObservedPath<'_>| {
        let (round_trip, ahead_ms) = seen.clock?;
        let offset = Duration::from_millis(ahead_ms.unsigned_abs());
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let problem = format!("the clock of {there} is {:.1} s {side} this node's clock", offset.as_secs_f64());
        (offset > MAX_CLOCK_DRIFT + round_trip / 2).then_some((there.1, problem))
    };
    let problems: Vec<_> = answered.iter().filter_map(differs).collect();
    let hosts = if problems.len() > 1 && problems.len() == answered.len() { "this host first" } else { "both hosts" };
    let remedy = format!("synchronize the clock with NTP on {hosts}");
    let finding = |(peer, problem)| Check::Clock.finding(Severity::Warning, problem, &remedy).about_peers([peer]);
    problems.into_iter().map(finding).collect()
}

/// Only the shortest round trip of each path counts, so a busy moment causes no finding.
fn diagnose_round_trips(probe_timeout: Duration, answered: &[ObservedPath<'_>]) -> Option<Finding> {
    let mut late: Vec<_> = answered.iter().filter_map(|(there, seen)| Some((seen.clock?.0, there))).collect();
    late.retain(|(round_trip, _)| *round_trip > probe_timeout);
    late.sort_by_key(|(round_trip, _)| std::cmp::Reverse(*round_trip));
    let longest = late.first()?.0;
    let mut named = Vec::new();
    for (round_trip, there) in late.iter().take(MAX_NAMED_ROUND_TRIPS) {
        named.push(format!("{} ms to {there}", round_trip.as_millis()));
    }
    if late.len() > MAX_NAMED_ROUND_TRIPS {
        named.push(format!("longer than the probe timeout to {} more nodes", late.len() - MAX_NAMED_ROUND_TRIPS));
    }
    let timeout_of = |preset: Preset| preset.timing().membership.probe_timeout;
    let presets = [(Preset::Local, "local"), (Preset::Lan, "lan"), (Preset::Wan, "wan")];
    let timers = match presets.into_iter().find(|(preset, _)| timeout_of(*preset) == probe_timeout) {
        Some((_, name)) => format!("the preset `{name}`"),
        None => "this node".to_owned(),
    };
    let problem = format!(
        "round trips take {}, but {timers} has a probe timeout of {} ms, so healthy members are suspected of having \
         failed",
        named.join(", "),
        probe_timeout.as_millis()
    );
    let remedy = if longest < timeout_of(Preset::Wan) {
        "set `preset` to `wan` on all nodes"
    } else {
        "use the preset `wan` on all nodes, and raise its `probe_timeout`, `probe_period` and `suspicion` in `timing`"
    };
    let peers = late.iter().take(MAX_NAMED_ROUND_TRIPS).map(|(_, there)| there.1);
    Some(Check::RoundTrip.finding(Severity::Warning, problem, remedy).about_peers(peers))
}

fn diagnose_broadcast(own: &DoctorLocalNode, answered: &[ObservedPath<'_>]) -> Option<Finding> {
    let missed = answered.iter().filter(|(_, seen)| own.broadcasts && is_missing_beacons(seen));
    let peers = missed.clone().map(|(there, _)| there.1);
    let missed: Vec<String> = missed.map(|(there, _)| there.to_string()).collect();
    let (severity, remedy) = if own.has_lookups {
        (Severity::Note, "keep using `peers` or DNS discovery on all nodes, and set `broadcast` to false")
    } else {
        (Severity::Warning, "use `peers` or DNS discovery, or allow UDP broadcasts to `port`")
    };
    let problem = format!("this node's broadcast discovery beacons do not reach {}", missed.join(", "));
    (!missed.is_empty()).then(|| Check::Broadcast.finding(severity, problem, remedy).about_peers(peers))
}
