//! The checks before a node opens its disk or its ports. They find each [`StartupProblem`] of valid settings.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::problems::StartupProblem;
use crate::configuration::{Config, Settings, ValidatedConfig};
use crate::discovery::{LocalAddress, Target};
use crate::driver::{choose_addresses, is_address_of_this_host};
use crate::encryption::Mode;

/// How long the host names in `peers` may take to resolve. The names of this host need no name server.
const PEER_RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Resolves host names, and sends nothing else.
pub(crate) async fn find_startup_problems(settings: &Settings, validated: &ValidatedConfig) -> Vec<StartupProblem> {
    let Settings { config, founding, .. } = settings;
    let is_networked = is_networked(validated);
    let has_net_as_label = config.labels.contains_key("net") && config.net == Config::default().net;
    let mut problems = Vec::new();
    if config.cluster.is_empty() {
        let as_label = StartupProblem::SettingAsLabel { setting: "cluster" };
        problems.extend(config.labels.contains_key("cluster").then_some(as_label));
        problems.push(StartupProblem::NoClusterName);
    }
    let remote_peer = if is_networked { None } else { find_remote_peer(config).await };
    // The remedy of these two mistakes makes the node networked.
    let will_be_networked = is_networked || has_net_as_label || remote_peer.is_some();
    problems.extend(has_net_as_label.then_some(StartupProblem::SettingAsLabel { setting: "net" }));
    match remote_peer {
        Some(peer) => problems.push(StartupProblem::RemotePeer { peer }),
        None => problems.extend(find_other_ip_version(config, validated).await),
    }
    if will_be_networked && validated.keys.is_empty() && validated.keys.mode() != Mode::Off {
        problems.push(StartupProblem::NoKey);
    }
    if will_be_networked && founding.min_nodes == 0 && !founding.join_only && !founding.non_voting {
        problems.push(StartupProblem::NoBootstrapRule);
    }
    problems
}

/// Whether the node can ever bind or advertise an address other than loopback. Its present address does not tell: a
/// node that starts before its link is up moves later.
fn is_networked(config: &ValidatedConfig) -> bool {
    let is_loopback = |place: &LocalAddress| match place.resolve(&config.nets) {
        Ok(ip) => ip.is_loopback(),
        Err(_) => config.nets.is_loopback() || *place == LocalAddress::Interface("localhost".to_owned()),
    };
    let advertised = config.advertise.as_ref().map(|(place, _)| place);
    // Without `bind`, the node listens on the advertised address if the host has it, and otherwise within `net`.
    let is_own = |place: &LocalAddress| place.resolve(&config.nets).is_ok_and(is_address_of_this_host);
    let bound = config.bind.as_ref().or(advertised.filter(|place| is_own(place)));
    !(bound.map_or_else(|| config.nets.is_loopback(), is_loopback) && advertised.is_none_or(is_loopback))
}

/// The first peer that does not resolve to this host.
async fn find_remote_peer(config: &Config) -> Option<String> {
    let is_local = |ip: &IpAddr| ip.is_loopback() || is_address_of_this_host(*ip);
    let peers = futures_util::future::join_all(config.peers.iter().map(|peer| resolve_peer(peer))).await;
    let mut peers = config.peers.iter().zip(peers);
    peers.find(|(_, addresses)| !addresses.iter().any(is_local)).map(|(peer, _)| peer.clone())
}

/// A name that does not resolve now may still get an address of the right version.
async fn find_other_ip_version(config: &Config, validated: &ValidatedConfig) -> Option<StartupProblem> {
    if config.peers.is_empty() {
        return None;
    }
    let advertise = validated.advertise.as_ref().map(|(place, _)| place);
    let own = choose_addresses(&validated.nets, validated.bind.as_ref(), advertise).await.ok()?.bind;
    let mut peers: FuturesUnordered<_> = config.peers.iter().map(|peer| resolve_peer(peer)).collect();
    while let Some(addresses) = peers.next().await {
        if addresses.is_empty() || addresses.iter().any(|ip| ip.is_ipv4() == own.is_ipv4()) {
            return None;
        }
    }
    Some(StartupProblem::OtherIpVersion { own })
}

/// Empty if the name has no address in time.
async fn resolve_peer(peer: &str) -> Vec<IpAddr> {
    let Ok(target) = peer.parse::<Target>() else { return Vec::new() };
    let resolved = tokio::time::timeout(PEER_RESOLVE_TIMEOUT, target.resolve(Some(0))).await;
    resolved.into_iter().flatten().flatten().map(|address| address.ip().to_canonical()).collect()
}
