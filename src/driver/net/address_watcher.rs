//! Watches the address at which the node listens, and moves the node when its host loses that address.
//!
//! ```text
//!   every second: the host's addresses ─┬─ ours is present ─▶ nothing
//!                                       └─ missing twice ─┬─ another one fits ─▶ sockets there ─▶ Input::Moved
//!                                                         └─ none fits ─▶ Event::AddressLost, once
//! ```
//!
//! A host loses an address through DHCP, when its pod is moved, or when an interface is removed. If the
//! address comes back, nothing needs to be done: Linux lets a socket keep a missing address for a while. The
//! node only moves to an address of the same family, IPv4 or IPv6. It prefers the same interface, since others
//! may not reach it anywhere else. For the same reason, a node without a live peer returns to its first interface.

use std::net::{IpAddr, SocketAddr};

use tokio::sync::{mpsc, watch};

use super::bind::{UdpAndTcpSockets, rebind_node_sockets};
use crate::discovery::{InterfaceAddress, InterfaceRoutes, LocalAddress, Nets, list_interface_addresses};
use crate::driver::BoundSockets;
use crate::driver::ticks::TickReceiver;
use crate::util::log::log;
use crate::util::tasks::spawn_blocking;

/// An address counts as lost when it was missing this many times in a row.
const MISSED_CHECKS_UNTIL_ADDRESS_LOST: u32 = 2;

/// A change of the node's address.
pub(in crate::driver) enum OwnAddressChange {
    /// The host has lost the address, and has no other one that fits.
    Lost,
    /// The host has the lost address again.
    Back,
    /// Others reach the node at this address from now on. If the node had to leave its former
    /// sockets, the new ones are here.
    MovedTo(SocketAddr, Option<UdpAndTcpSockets>),
}

/// The settings and the state that are needed to find another address.
#[derive(Clone, Debug)]
pub(in crate::driver) struct OwnAddressWatcher {
    nets: Nets,
    bind: Option<LocalAddress>,
    advertise: Option<(LocalAddress, u16)>,
    cluster_port: u16,
    /// The address at which the node listens.
    bound: SocketAddr,
    /// The advertised address.
    advertised: SocketAddr,
    fixed_port: Option<u16>,
    /// The interface that last had the address.
    interface: Option<String>,
    first_interface: Option<String>,
    is_alone: watch::Receiver<bool>,
    /// How often in a row the address was missing.
    missing: u32,
}

/// The result of a check of the host's addresses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AddressCheckResult {
    Present,
    Lost,
    Replacement(IpAddr),
}

impl OwnAddressWatcher {
    /// Creates the watcher of the address that a node has just bound.
    pub(in crate::driver) fn new(bound: &BoundSockets, is_alone: watch::Receiver<bool>) -> Self {
        Self {
            nets: bound.nets.clone(),
            bind: bound.configured_bind.clone(),
            advertise: bound.advertise.clone(),
            cluster_port: bound.cluster_port,
            bound: bound.bound,
            advertised: bound.advertised,
            fixed_port: bound.fixed_port,
            first_interface: None,
            is_alone,
            interface: None,
            missing: 0,
        }
    }

    /// The address to watch, and the setting that limits the search for another one. `None` on the loopback network,
    /// and for a node that listens at all addresses and was given the one to advertise.
    fn watched_address(&self) -> Option<(IpAddr, Option<&LocalAddress>)> {
        let everywhere = self.bound.ip().is_unspecified();
        let (ip, place) = match &self.advertise {
            Some((place, _)) if everywhere => (self.advertised.ip(), Some(place)),
            _ => (self.bound.ip(), self.bind.as_ref()),
        };
        let is_given = everywhere && matches!(place, Some(LocalAddress::Address(_)));
        (!ip.is_loopback() && !ip.is_unspecified() && !is_given).then_some((ip, place))
    }

    /// Checks the address at each tick, until the event loop is gone.
    pub(in crate::driver) async fn run(mut self, mut ticks: TickReceiver, moves: mpsc::Sender<OwnAddressChange>) {
        let mut is_lost = false;
        // Learns the first interface at once.
        ticks.mark_changed();
        while self.watched_address().is_some() && ticks.changed().await.is_ok() {
            let Ok(links) = spawn_blocking(list_interface_addresses).await else { continue };
            let news = match self.check_address(&links) {
                AddressCheckResult::Present if is_lost && self.missing == 0 => OwnAddressChange::Back,
                AddressCheckResult::Present => continue,
                AddressCheckResult::Lost if is_lost => continue,
                AddressCheckResult::Lost => OwnAddressChange::Lost,
                AddressCheckResult::Replacement(ip) => match self.rebind_to(ip, &links) {
                    Some(moved) => moved,
                    None => continue,
                },
            };
            is_lost = matches!(news, OwnAddressChange::Lost);
            if moves.send(news).await.is_err() {
                return;
            }
        }
    }

    fn check_address(&mut self, links: &[InterfaceAddress]) -> AddressCheckResult {
        let Some((ip, _)) = self.watched_address() else { return AddressCheckResult::Present };
        let here = links.iter().find(|link| link.ip == ip);
        // An empty list means that the system cannot list the addresses, not that they are gone.
        if here.is_some() || links.is_empty() {
            self.missing = 0;
            self.interface = here.map(|link| link.name.clone()).or(self.interface.take());
            if self.first_interface.is_none() {
                self.first_interface.clone_from(&self.interface);
            }
            return self.find_way_back(links, ip).map_or(AddressCheckResult::Present, AddressCheckResult::Replacement);
        }
        self.missing += 1;
        if self.missing < MISSED_CHECKS_UNTIL_ADDRESS_LOST {
            return AddressCheckResult::Present;
        }
        self.find_replacement(links).map_or(AddressCheckResult::Lost, AddressCheckResult::Replacement)
    }

    fn can_replace(&self, link: &InterfaceAddress, ip: IpAddr) -> bool {
        link.ip.is_ipv4() == ip.is_ipv4() && !link.ip.is_loopback() && self.nets.contains(&link.ip)
    }

    /// An address of the first interface, if the node is alone on another one that it has chosen itself.
    fn find_way_back(&self, links: &[InterfaceAddress], ip: IpAddr) -> Option<IpAddr> {
        if self.bind.is_some() || self.interface == self.first_interface || !*self.is_alone.borrow() {
            return None;
        }
        let mut of_first = links.iter().filter(|link| Some(&link.name) == self.first_interface.as_ref());
        of_first.find(|link| link.is_up && link.ip != ip && self.can_replace(link, ip)).map(|link| link.ip)
    }

    /// Another address of the host that fits.
    fn find_replacement(&self, links: &[InterfaceAddress]) -> Option<IpAddr> {
        let (ip, place) = self.watched_address()?;
        let fits = |link: &&InterfaceAddress| self.can_replace(link, ip);
        let on = |name: &str| links.iter().filter(fits).find(|link| link.name == name);
        let found = match place {
            // This very address was configured, so no other one fits.
            Some(LocalAddress::Address(_)) => None,
            Some(LocalAddress::Interface(name)) => on(name),
            // Waiting is better than an address that no other host reaches.
            None => self.interface.as_deref().and_then(on).or_else(|| {
                let routes = InterfaceRoutes::read();
                let usable = links.iter().filter(fits).filter(|link| link.is_up && !link.is_container_bridge());
                usable.min_by_key(|link| link.rank(&routes))
            }),
        };
        found.map(|link| link.ip)
    }

    /// Binds sockets at another address, if necessary, and returns the address at which others reach the node then.
    fn rebind_to(&mut self, ip: IpAddr, links: &[InterfaceAddress]) -> Option<OwnAddressChange> {
        let mut sockets = None;
        if !self.bound.ip().is_unspecified() {
            match rebind_node_sockets(ip, self.bound.port(), self.fixed_port, self.cluster_port) {
                Ok(moved) => {
                    self.bound = moved.2;
                    sockets = Some(moved);
                }
                Err(error) => {
                    log!(warn, %ip, %error, "this node cannot listen on its host's new address yet");
                    return None;
                }
            }
        }
        self.missing = 0;
        self.advertised = match &self.advertise {
            None => self.bound,
            Some((LocalAddress::Address(_), _)) => self.advertised,
            Some((LocalAddress::Interface(name), port)) => {
                let named = links.iter().find(|link| {
                    link.name == *name && link.ip.is_ipv4() == ip.is_ipv4() && self.nets.contains(&link.ip)
                });
                let port = if *port == 0 { self.bound.port() } else { *port };
                named.map_or(self.advertised, |link| SocketAddr::new(link.ip, port))
            }
        };
        Some(OwnAddressChange::MovedTo(self.advertised, sockets))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_watcher(bind: Option<&str>, bound: &str, advertise: Option<&str>) -> OwnAddressWatcher {
        let place = |text: &str| text.parse::<LocalAddress>().unwrap();
        OwnAddressWatcher {
            nets: "10.0.0.0/8, fd00::/64".parse().unwrap(),
            bind: bind.map(place),
            advertise: advertise.map(|text| (place(text), 0)),
            cluster_port: 4_870,
            bound: (bound.parse::<IpAddr>().unwrap(), 4_871).into(),
            advertised: ([10, 1, 0, 7], 4_871).into(),
            fixed_port: None,
            first_interface: None,
            is_alone: watch::channel(false).1,
            interface: None,
            missing: 0,
        }
    }

    fn result_after_change(mut home: OwnAddressWatcher, later: &[(&str, &str)]) -> AddressCheckResult {
        let links = |list: &[(&str, &str)]| -> Vec<InterfaceAddress> {
            list.iter().map(|(name, ip)| InterfaceAddress::for_test(name, ip.parse().unwrap())).collect()
        };
        assert_eq!(
            home.check_address(&links(&[("eth0", "10.1.0.7"), ("lo", "127.0.0.1")])),
            AddressCheckResult::Present
        );
        assert_eq!(home.check_address(&links(later)), AddressCheckResult::Present, "it may be back in a moment");
        home.check_address(&links(later))
    }

    #[test]
    fn a_lost_address_is_not_replaced_by_that_of_a_bridge_for_containers() {
        let later = [("docker0", "10.0.0.1"), ("lo", "127.0.0.1")];
        assert_eq!(result_after_change(test_watcher(None, "10.1.0.7", None), &later), AddressCheckResult::Lost);
    }

    #[test]
    fn only_a_node_without_a_live_peer_returns_to_its_first_interface() {
        let back = AddressCheckResult::Replacement([10, 1, 0, 9].into());
        let links = [("eth0", [10, 1, 0, 9]), ("vpn", [10, 8, 0, 2])];
        let links = links.map(|(name, ip)| InterfaceAddress::for_test(name, ip.into()));
        for (is_alone, expected) in [(true, back), (false, AddressCheckResult::Present)] {
            let mut watcher = test_watcher(None, "10.8.0.2", None);
            watcher.first_interface = Some("eth0".to_owned());
            watcher.is_alone = watch::channel(is_alone).1;
            assert_eq!(watcher.check_address(&links), expected);
        }
    }

    #[test]
    fn a_lost_address_is_replaced_by_one_of_the_same_family() {
        let later = [("eth1", "10.0.0.1"), ("eth0", "10.1.0.9"), ("eth0", "fd00::9"), ("lo", "127.0.0.1")];
        let at = |text: &str| AddressCheckResult::Replacement(text.parse().unwrap());
        assert_eq!(result_after_change(test_watcher(None, "10.1.0.7", None), &later), at("10.1.0.9"));
        assert_eq!(result_after_change(test_watcher(None, "10.1.0.7", None), &later[..1]), at("10.0.0.1"));
        assert_eq!(
            result_after_change(test_watcher(None, "10.1.0.7", None), &later[2..]),
            AddressCheckResult::Lost,
            "others may have no IPv6"
        );
        assert_eq!(
            result_after_change(test_watcher(Some("eth0"), "10.1.0.7", None), &later[..1]),
            AddressCheckResult::Lost
        );
        assert_eq!(
            result_after_change(test_watcher(Some("10.1.0.7"), "10.1.0.7", None), &later),
            AddressCheckResult::Lost
        );
        assert_eq!(result_after_change(test_watcher(Some("0.0.0.0"), "0.0.0.0", Some("eth0")), &later), at("10.1.0.9"));
        assert_eq!(test_watcher(Some("0.0.0.0"), "0.0.0.0", Some("10.1.0.7")).watched_address(), None);
        assert_eq!(test_watcher(None, "127.0.0.1", None).watched_address(), None);
    }
}
