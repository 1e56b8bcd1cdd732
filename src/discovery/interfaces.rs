//! The addresses of this host: which one lies in the configured subnets, and where a broadcast to other nodes goes.

mod routes;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use if_addrs::IfAddr;
use ipnet::{IpNet, Ipv4Net};

use crate::util::log::log;
use crate::util::text::Escaped;

pub(crate) use routes::InterfaceRoutes;

/// How the names begin that Docker, Podman, libvirt, LXC and CNI plugins give to their bridges. Other hosts rarely
/// reach the address of such a bridge, and often have the same one.
const CONTAINER_BRIDGE_NAME_PREFIXES: [&str; 7] = ["docker", "br-", "podman", "virbr", "lxcbr", "lxdbr", "cni"];

/// A non-empty list of IP subnets that the nodes of a cluster share: the parsed form of
/// [`Config::net`](crate::Config::net).
///
/// # Examples
///
/// ```
/// use unisono::discovery::Nets;
///
/// let nets: Nets = "10.20.0.0/16, fd00::/64".parse()?;
/// assert!(nets.contains(&"10.20.0.5".parse()?));
/// assert!(!nets.is_loopback());
/// assert!("10.20.0.5".parse::<Nets>().is_err()); // no prefix length
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias("Subnets", "CIDR"))]
pub struct Nets(Vec<IpNet>);

/// The error returned when parsing [`Nets`] from a string that is not a comma-separated list of CIDR subnets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the text is not a list of subnets; use CIDR notation, and commas between subnets: 10.20.0.0/16, fd00::/64")]
#[doc(alias = "InvalidSubnets")]
pub struct NoNets;

impl Nets {
    /// Returns whether `address` is in one of the subnets.
    pub fn contains(&self, address: &IpAddr) -> bool {
        self.0.iter().any(|net| net.contains(address))
    }

    /// Returns whether all subnets are loopback networks.
    pub fn is_loopback(&self) -> bool {
        self.0.iter().all(|net| net.network().is_loopback() && net.broadcast().is_loopback())
    }

    /// All subnets.
    pub(crate) fn to_vec(&self) -> Vec<IpNet> {
        self.0.clone()
    }

    /// The subnets of the address family of `ip`. All subnets if there is none of that family, or no `ip`.
    pub(crate) fn preferring_family_of(&self, ip: Option<IpAddr>) -> Self {
        let is_same = |net: &IpNet| ip.is_some_and(|ip| ip.is_ipv4() == net.addr().is_ipv4());
        let same: Vec<IpNet> = self.0.iter().copied().filter(is_same).collect();
        if same.is_empty() { self.clone() } else { Self(same) }
    }

    /// The first subnet in which an address lies.
    fn subnet_containing(&self, address: IpAddr) -> Option<IpNet> {
        self.0.iter().find(|net| net.contains(&address)).copied()
    }
}

impl From<IpNet> for Nets {
    fn from(net: IpNet) -> Self {
        Self(vec![net])
    }
}

impl FromStr for Nets {
    type Err = NoNets;

    /// Parses comma-separated subnets, as in `10.20.0.0/16, fd00::/64`.
    fn from_str(text: &str) -> Result<Self, NoNets> {
        let nets: Result<Vec<IpNet>, _> = text.split(',').map(|net| net.trim().parse()).collect();
        nets.map(Self).map_err(|_| NoNets)
    }
}

impl fmt::Display for Nets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, net) in self.0.iter().enumerate() {
            write!(f, "{}{net}", if number == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

/// An address of this host, given as an IP address or as a network interface name: the parsed form of
/// [`Config::bind`](crate::Config::bind).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum LocalAddress {
    /// An explicit IP address.
    Address(IpAddr),
    /// The name of a network interface, which stands for that interface's address in the cluster's subnets.
    Interface(String),
}

impl LocalAddress {
    /// The maximum length of an interface name on Windows. Other systems allow less.
    const MAX_INTERFACE_NAME_CHARS: usize = 256;

    /// Returns the explicit IP address, or the named interface's current address in `nets`.
    ///
    /// # Errors
    ///
    /// Returns [`NoInterface`] if the named interface does not exist, or has no address in `nets`.
    pub fn resolve(&self, nets: &Nets) -> Result<IpAddr, NoInterface> {
        match self {
            Self::Address(ip) => Ok(*ip),
            Self::Interface(name) => own_address(nets, Some(name)),
        }
    }
}

impl FromStr for LocalAddress {
    type Err = NoPlace;

    fn from_str(text: &str) -> Result<Self, NoPlace> {
        let text = text.trim();
        if let Ok(ip) = text.parse() {
            return Ok(Self::Address(ip));
        }
        // Almost any text can be a name, as `Ethernet 2` or `eth0:1`. A mistyped address has no letter, or two colons.
        let is_name = text.chars().count() <= Self::MAX_INTERFACE_NAME_CHARS
            && text.contains(char::is_alphabetic)
            && text.matches(':').count() < 2
            && !text.contains(char::is_control);
        if is_name { Ok(Self::Interface(text.to_owned())) } else { Err(NoPlace) }
    }
}

/// The error returned when parsing a [`LocalAddress`] from a string that is neither an IP address nor a network
/// interface name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the text is neither an IP address nor a network interface name; use a value such as 10.20.0.5 or eth0")]
#[doc(alias = "InvalidBindAddress")]
pub struct NoPlace;

/// The error returned when this host, or the requested network interface, has no address in the cluster's subnets.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias = "NoMatchingInterface")]
pub struct NoInterface {
    /// The subnets in which an address was required.
    pub nets: Nets,
    /// The name of the requested network interface, if any.
    pub name: Option<String>,
    /// The host's actual addresses, as pairs of interface name and address.
    pub found: Vec<(String, IpAddr)>,
    /// Whether the node advertises an address that its host does not have.
    pub(crate) may_be_behind_nat: bool,
}

impl NoInterface {
    /// The name that was asked for, if no subnet would help.
    fn unknown_interface(&self) -> Option<&str> {
        self.name.as_deref().filter(|name| self.found.iter().all(|(found, _)| found != name))
    }

    /// The setting that is wrong.
    pub(crate) fn field(&self) -> &'static str {
        if self.unknown_interface().is_some() { "bind" } else { "net" }
    }
}

impl fmt::Display for NoInterface {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(name) = self.unknown_interface() {
            write!(f, "no network interface named {} on this host has an address; ", Escaped(name))?;
            f.write_str("`bind` takes an IP address or an interface, not a host name, so set it to one of these")?;
        } else {
            match &self.name {
                None => f.write_str("no network interface")?,
                Some(name) => write!(f, "no network interface named {}", Escaped(name))?,
            }
            write!(f, " on this host has an address in {}; ", self.nets)?;
            if self.may_be_behind_nat {
                f.write_str("behind NAT set `bind` to \"0.0.0.0\", or else ")?;
            }
            f.write_str("set `net` to a subnet that contains one of these addresses")?;
        }
        for (index, (name, address)) in self.found.iter().enumerate() {
            write!(f, "{} {address} ({name})", if index == 0 { ":" } else { "," })?;
        }
        Ok(())
    }
}

impl std::error::Error for NoInterface {}

/// Several interfaces have an address in the subnet, and the settings do not say which one to take.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AmbiguousAddress {
    net: IpNet,
    chosen: InterfaceAddress,
    others: Vec<InterfaceAddress>,
}

impl AmbiguousAddress {
    /// Maximum number of other addresses in the text. A host with containers can have hundreds.
    const MAX_LISTED_ADDRESSES: usize = 4;

    /// What is left of it among the present interfaces.
    pub(crate) fn if_lasting(&self) -> Option<Self> {
        let links = list_interface_addresses();
        let find = |former: &InterfaceAddress| links.iter().find(|it| (it.ip, &it.name) == (former.ip, &former.name));
        let chosen = find(&self.chosen)?.clone();
        let others: Vec<_> =
            self.others.iter().filter_map(find).filter(|it| it.is_up || !chosen.is_up).cloned().collect();
        (!others.is_empty()).then_some(Self { net: self.net, chosen, others })
    }
}

impl fmt::Display for AmbiguousAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { net, chosen, others } = self;
        write!(f, "several interfaces have an address in {net}, and this node uses {} ({})", chosen.ip, chosen.name)?;
        for (index, other) in others.iter().take(Self::MAX_LISTED_ADDRESSES).enumerate() {
            write!(f, "{} {} ({})", if index == 0 { " rather than" } else { "," }, other.ip, other.name)?;
        }
        if others.len() > Self::MAX_LISTED_ADDRESSES {
            write!(f, " and {} more", others.len() - Self::MAX_LISTED_ADDRESSES)?;
        }
        f.write_str("; set `bind` to the interface that other nodes can reach, or narrow `net`")
    }
}

/// One address of an interface.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct InterfaceAddress {
    pub(crate) ip: IpAddr,
    pub(crate) name: String,
    /// The system's number of the interface, for multicasts.
    pub(super) index: u32,
    /// The broadcast address of the link, if it has one.
    broadcast: Option<Ipv4Addr>,
    prefix: u8,
    /// Whether the interface is switched on and has a carrier.
    pub(crate) is_up: bool,
}

impl InterfaceAddress {
    #[cfg(test)]
    pub(crate) fn for_test(name: &str, ip: IpAddr) -> Self {
        Self { ip, name: name.to_owned(), index: 1, broadcast: None, prefix: 24, is_up: true }
    }

    pub(crate) fn is_container_bridge(&self) -> bool {
        CONTAINER_BRIDGE_NAME_PREFIXES.iter().any(|prefix| self.name.starts_with(prefix))
    }

    /// The lower it is, the likelier other hosts reach this address. See [`own_address`].
    pub(crate) fn rank(&self, routes: &InterfaceRoutes) -> impl Ord + use<> {
        let route = routes.best_route(&self.name, self.ip.is_ipv4());
        (self.ip.is_loopback(), !self.is_up, route, self.is_container_bridge(), self.ip)
    }

    /// The address that reaches all hosts on the link; `None` for IPv6. If the link has no broadcast address of its
    /// own, it is the limited broadcast.
    pub(super) fn broadcast_address(&self) -> Option<IpAddr> {
        let on_link = self.broadcast.filter(|broadcast| *broadcast != self.ip && self.prefix < 31);
        self.ip.is_ipv4().then(|| on_link.unwrap_or(Ipv4Addr::BROADCAST).into())
    }
}

/// The addresses of this host, sorted. Empty if the system does not list them.
pub(crate) fn list_interface_addresses() -> Vec<InterfaceAddress> {
    let link = |interface: if_addrs::Interface| {
        let (broadcast, prefix) = match &interface.addr {
            IfAddr::V4(v4) => (v4.broadcast, v4.prefixlen),
            IfAddr::V6(v6) => (None, v6.prefixlen),
        };
        InterfaceAddress {
            ip: interface.ip(),
            is_up: interface.is_oper_up(),
            index: interface.index.unwrap_or_default(),
            name: interface.name,
            broadcast,
            prefix,
        }
    };
    match if_addrs::get_if_addrs() {
        Ok(interfaces) => {
            let mut links: Vec<InterfaceAddress> = interfaces.into_iter().map(link).collect();
            links.sort_unstable();
            links.dedup();
            links
        }
        Err(error) => {
            log!(warn, %error, "failed to list this host's network interfaces");
            Vec::new()
        }
    }
}

pub(crate) fn is_interface_of_this_host(name: &str) -> bool {
    list_interface_addresses().iter().any(|link| link.name == name)
}

/// Returns this host's address in `nets`: 127.0.0.1 for 127.0.0.0/8, otherwise the address of a network interface.
///
/// Uses the first subnet with an interface that is up, or else the first subnet with any interface. Within a subnet,
/// the criteria are, in order of priority: a non-loopback address, an interface that is up, one with the default route,
/// one with any route, one that is not a container bridge, and the lowest address. Routes are considered only on Linux.
/// If `interface` is given, only that interface's addresses are considered.
///
/// # Errors
///
/// Returns [`NoInterface`] if no such address is in `nets`.
#[doc(alias = "local_ip")]
pub fn own_address(nets: &Nets, interface: Option<&str>) -> Result<IpAddr, NoInterface> {
    choose_own_address(nets, interface).map(|(ip, _)| ip)
}

/// Like [`own_address`], and also says if other interfaces would fit.
pub(crate) fn choose_own_address(
    nets: &Nets,
    interface: Option<&str>,
) -> Result<(IpAddr, Option<AmbiguousAddress>), NoInterface> {
    let links = list_interface_addresses();
    pick_own_address(nets, interface, &links, &InterfaceRoutes::read()).ok_or_else(|| NoInterface {
        nets: nets.clone(),
        name: interface.map(str::to_owned),
        found: links.into_iter().map(|link| (link.name, link.ip)).collect(),
        may_be_behind_nat: false,
    })
}

fn pick_own_address(
    nets: &Nets,
    interface: Option<&str>,
    links: &[InterfaceAddress],
    routes: &InterfaceRoutes,
) -> Option<(IpAddr, Option<AmbiguousAddress>)> {
    let in_net = |net: &IpNet, must_be_up: bool| {
        // Every address of 127.0.0.0/8 belongs to this host, but interfaces list only one of them.
        if interface.is_none() && net.network().is_loopback() {
            let localhost =
                if net.addr().is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { IpAddr::from(Ipv6Addr::LOCALHOST) };
            let ip = if net.contains(&localhost) { localhost } else { net.hosts().next()? };
            return Some((ip, None));
        }
        let inside =
            || links.iter().filter(|link| net.contains(&link.ip) && interface.is_none_or(|name| link.name == name));
        let best = inside().min_by_key(|link| link.rank(routes)).filter(|best| best.is_up || !must_be_up)?;
        let is_rival =
            |link: &&InterfaceAddress| link.index != best.index && link.is_up == best.is_up && !link.ip.is_loopback();
        let others: Vec<_> = inside().filter(is_rival).cloned().collect();
        Some((best.ip, (!others.is_empty()).then(|| AmbiguousAddress { net: *net, chosen: best.clone(), others })))
    };
    // A loopback subnet is always up. It must not replace an earlier subnet whose link is still coming up.
    let before_loopback = || nets.0.iter().take_while(|net| !net.network().is_loopback());
    before_loopback().find_map(|net| in_net(net, true)).or_else(|| nets.0.iter().find_map(|net| in_net(net, false)))
}

/// Where a broadcast to all nodes of the subnets goes, from a socket bound to `own`. It goes to the broadcast address
/// of the subnet and to that of the interface, which differ if the subnet is configured wider or narrower. An interface
/// without one (a /32 with a route on the link) gets the limited broadcast.
pub(super) fn broadcast_addresses(nets: &Nets, own: IpAddr, links: &[InterfaceAddress]) -> Vec<IpAddr> {
    let mut targets = Vec::new();
    let is_own = |link: &&InterfaceAddress| if own.is_unspecified() { nets.contains(&link.ip) } else { link.ip == own };
    for link in links.iter().filter(is_own) {
        targets.extend(link.broadcast_address());
    }
    if let Some(IpNet::V4(net)) = nets.subnet_containing(own) {
        // Within the subnet of the interface, this address may belong to a host.
        let is_host = |link: &InterfaceAddress| match link.ip {
            IpAddr::V4(ip) => Ipv4Net::new(ip, link.prefix).is_ok_and(|link| link.contains(&net.broadcast())),
            IpAddr::V6(_) => false,
        };
        if !links.iter().filter(is_own).any(is_host) {
            targets.push(net.broadcast().into());
        }
    }
    targets.sort_unstable();
    targets.dedup();
    targets
}

#[cfg(test)]
mod tests;
