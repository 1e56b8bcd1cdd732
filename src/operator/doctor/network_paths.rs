//! Findings about the network path between this node and a peer that has answered a probe.

use std::fmt;
use std::net::SocketAddr;

use super::finding::{Check, Finding, Severity};
use crate::encryption::KeyId;
use crate::engine::{NetworkPathProbeResults, StreamConnectResult};
use crate::id::{NodeId, ReplicaId};
use crate::wire::{ENCRYPTION_OVERHEAD_BYTES, MAX_PLAINTEXT_BYTES};

/// A probe counts as blocked only if this many rounds of other probes were answered. A slow node answers few of any.
pub(super) const MIN_ANSWERED_DOCTOR_PROBE_ROUNDS: u32 = 10;

/// The node that runs the doctor and has probed its peers.
pub(crate) struct DoctorLocalNode {
    pub(crate) cluster: String,
    pub(crate) node: NodeId,
    pub(crate) replica: ReplicaId,
    pub(crate) address: SocketAddr,
    pub(crate) keys: Vec<KeyId>,
    /// Whether the node broadcasts, and whether it has other discovery strategies.
    pub(crate) broadcasts: bool,
    pub(crate) has_lookups: bool,
    /// Whether it has the strategy `local`, which tries many ports of this host.
    pub(crate) scans_local_ports: bool,
}

/// One end of a path.
#[derive(Clone, Copy)]
pub(super) struct NetworkPathEndpoint<'a>(pub(super) Option<&'a NodeId>, pub(super) SocketAddr);

impl fmt::Display for NetworkPathEndpoint<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(Some(node), address) => write!(f, "{node} ({address})"),
            Self(None, address) => write!(f, "{address}"),
        }
    }
}

pub(super) fn diagnose_network_path(
    own: &DoctorLocalNode,
    there: NetworkPathEndpoint<'_>,
    seen: &NetworkPathProbeResults,
) -> Vec<Finding> {
    let here = NetworkPathEndpoint(Some(&own.node), own.address);
    if let Some(finding) = diagnose_advertised_address(here, seen) {
        return vec![finding];
    }
    let mut findings = diagnose_udp(here, there, seen, !own.keys.is_empty());
    findings.extend(diagnose_mtu(here, there, seen, own.keys.len()));
    if seen.datagram_rounds.max(seen.stream_rounds) >= MIN_ANSWERED_DOCTOR_PROBE_ROUNDS {
        findings.extend(diagnose_tcp(here, there, seen.stream_out));
        findings.extend(diagnose_tcp(there, here, seen.stream_back));
    }
    if findings.is_empty() && !seen.has_passed_all_probes(own.broadcasts && !is_missing_beacons(seen)) {
        let problem = format!("{there} answered too few test packets for the doctor to check the network path");
        let remedy = "run the doctor again, and check the load on both hosts";
        findings.push(Check::Incomplete.finding(Severity::Note, problem, remedy));
    }
    findings.into_iter().map(|finding| finding.about_peers([there.1])).collect()
}

/// Whether the peer receives the datagrams of this node, but not its beacons.
pub(super) fn is_missing_beacons(seen: &NetworkPathProbeResults) -> bool {
    !seen.heard_beacon && seen.datagram_rounds >= MIN_ANSWERED_DOCTOR_PROBE_ROUNDS
}

/// Reports an advertised address at which the peer cannot reach this node. A source address that differs from the
/// advertised one is no problem by itself: `advertise` exists for that case.
fn diagnose_advertised_address(here: NetworkPathEndpoint<'_>, seen: &NetworkPathProbeResults) -> Option<Finding> {
    let source = seen.seen_as.map(|source| SocketAddr::new(source.ip().to_canonical(), source.port()))?;
    let is_reached = seen.called_back || seen.stream_back == StreamConnectResult::Opened;
    (source != here.1 && !is_reached && seen.stream_rounds >= MIN_ANSWERED_DOCTOR_PROBE_ROUNDS).then(|| {
        let problem =
            format!("other nodes see this node as {source}, and cannot reach its advertised address {}", here.1);
        let remedy = format!("set `advertise` to an address at which this node is reachable, probably {}", source.ip());
        Check::Advertise.finding(Severity::Error, problem, remedy)
    })
}

fn firewall_port_advice(protocol: &str, from: NetworkPathEndpoint<'_>, to: NetworkPathEndpoint<'_>) -> String {
    format!("open {protocol} port {} from {} to {}", to.1.port(), from.1.ip(), to.1.ip())
}

fn diagnose_udp(
    here: NetworkPathEndpoint<'_>,
    there: NetworkPathEndpoint<'_>,
    seen: &NetworkPathProbeResults,
    has_keys: bool,
) -> Vec<Finding> {
    if seen.stream_rounds < MIN_ANSWERED_DOCTOR_PROBE_ROUNDS {
        return Vec::new();
    }
    let blocked = |from, to, more| {
        let problem = format!("UDP datagrams from {from} do not reach {to}, although TCP works{more}");
        Check::UdpBlocked.finding(Severity::Error, problem, firewall_port_advice("UDP", from, to))
    };
    let out = seen.longest_out > 0;
    let back = seen.called_back || (seen.greeted && !out);
    match (out, back) {
        (true, true) => Vec::new(),
        (false, true) => vec![blocked(here, there, "")],
        (true, false) => vec![blocked(there, here, "")],
        // No probe was sent, because no handshake was answered.
        (false, false) if has_keys && !seen.sealed => {
            vec![blocked(
                there,
                here,
                " (with a cluster key, the doctor can check the opposite direction only after this one is unblocked)",
            )]
        }
        (false, false) => vec![blocked(here, there, ""), blocked(there, here, "")],
    }
}

fn diagnose_tcp(
    from: NetworkPathEndpoint<'_>,
    to: NetworkPathEndpoint<'_>,
    result: StreamConnectResult,
) -> Option<Finding> {
    let what = match result {
        StreamConnectResult::Refused => "are refused",
        StreamConnectResult::Silent => "time out",
        StreamConnectResult::Untried | StreamConnectResult::Pending | StreamConnectResult::Opened => return None,
    };
    let problem = format!("TCP connections from {from} to {to} {what}, although both nodes are running");
    Some(Check::TcpBlocked.finding(Severity::Error, problem, firewall_port_advice("TCP", from, to)))
}

fn diagnose_mtu(
    here: NetworkPathEndpoint<'_>,
    there: NetworkPathEndpoint<'_>,
    seen: &NetworkPathProbeResults,
    keys: usize,
) -> Option<Finding> {
    let hangs =
        seen.long_frame_since.is_some_and(|since| seen.stream_rounds >= since + 2 * MIN_ANSWERED_DOCTOR_PROBE_ROUNDS);
    let alternative = "or allow ICMP \"packet too big\" messages on the path";
    if seen.datagram_rounds < MIN_ANSWERED_DOCTOR_PROBE_ROUNDS
        || seen.longest_back >= NetworkPathProbeResults::MAX_PROBE_BYTES
    {
        let problem =
            format!("TCP connections between {here} and {there} hang as soon as they carry full-size packets");
        let remedy = format!("lower the MTU of both hosts to the path MTU (try 1400), {alternative}");
        return hangs.then(|| Check::PathMtu.finding(Severity::Error, problem, remedy));
    }
    let (from, to, longest) = if seen.longest_out < NetworkPathProbeResults::MAX_PROBE_BYTES {
        (here, there, seen.longest_out)
    } else {
        (there, here, seen.longest_back)
    };
    let headers = if to.1.is_ipv4() { 28 } else { 48 };
    // A sealed datagram lists the keys of its sender if they fit. The keys of the peer are not known here.
    let list = size_of::<KeyId>() * if from.1 == here.1 { keys } else { 1 };
    let seal = ENCRYPTION_OVERHEAD_BYTES + if longest + list <= MAX_PLAINTEXT_BYTES { list } else { 0 };
    let mtu = longest + headers + if seen.sealed { seal } else { 0 };
    let (severity, effect) = match (longest < MAX_PLAINTEXT_BYTES, seen.long_frame_passed) {
        (true, _) => (Severity::Error, "the cluster needs larger datagrams to work"),
        (false, false) => (Severity::Error, "TCP connections hang"),
        (false, true) => (Severity::Note, "UDP and TCP traffic between the nodes still works"),
    };
    let problem = format!("packets of more than {mtu} bytes from {from} to {to} are lost, and {effect}");
    Some(Check::PathMtu.finding(severity, problem, format!("lower the MTU of both hosts to {mtu}, {alternative}")))
}
