//! Chooses the address at which the node listens, and the one that it advertises. Both are of one family, because a
//! node speaks either IPv4 or IPv6.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::bind_error::BindError;
use crate::discovery::{
    AmbiguousAddress, LocalAddress, Nets, NoInterface, choose_own_address, is_interface_of_this_host,
    list_interface_addresses,
};
use crate::util::blocking::resolve_host;

/// The addresses of a node, without their ports.
#[derive(Debug)]
pub(crate) struct AddressChoice {
    pub(crate) bind: IpAddr,
    /// The advertised address, if it was configured, and the setting. A host name in it is replaced by its address.
    pub(in crate::driver) advertise: Option<(IpAddr, LocalAddress)>,
    /// Set if `bind` was not configured, and other interfaces would fit too.
    pub(in crate::driver) ambiguity: Option<AmbiguousAddress>,
}

pub(crate) async fn choose_addresses(
    nets: &Nets,
    bind: Option<&LocalAddress>,
    advertise: Option<&LocalAddress>,
) -> Result<AddressChoice, BindError> {
    let given_bind = match bind {
        Some(LocalAddress::Address(ip)) if !ip.is_unspecified() => Some(*ip),
        _ => None,
    };
    let advertise = match advertise {
        Some(setting) => Some(resolve_advertised_address(&nets.preferring_family_of(given_bind), setting).await?),
        None => None,
    };
    let advertised = advertise.as_ref().map(|(ip, _)| *ip);
    let same_family = nets.preferring_family_of(advertised);
    let (bind, ambiguity) = match (bind.map(|setting| setting.resolve(&same_family)).transpose()?, advertised) {
        // Either wildcard stands for all addresses of the family in which others send to this node.
        (Some(bind), Some(IpAddr::V4(_))) if bind.is_unspecified() => (Ipv4Addr::UNSPECIFIED.into(), None),
        (Some(bind), Some(IpAddr::V6(_))) if bind.is_unspecified() => (Ipv6Addr::UNSPECIFIED.into(), None),
        (Some(bind), _) if !nets.contains(&bind) => return Err(BindError::BindOutside { bind, nets: nets.clone() }),
        (Some(bind), _) => (bind, None),
        (None, Some(advertised)) if is_address_of_this_host(advertised) => (advertised, None),
        (None, _) => choose_own_address(&same_family, None)
            .map_err(|why| NoInterface { may_be_behind_nat: advertised.is_some(), ..why })?,
    };
    match advertised {
        Some(advertise) if !nets.contains(&advertise) => {
            Err(BindError::AdvertiseOutside { advertise, nets: nets.clone() })
        }
        Some(advertise) if advertise.is_ipv4() != bind.is_ipv4() => Err(BindError::AdvertiseFamily { advertise, bind }),
        _ => Ok(AddressChoice { bind, advertise, ambiguity }),
    }
}

pub(crate) fn is_address_of_this_host(ip: IpAddr) -> bool {
    list_interface_addresses().iter().any(|link| link.ip == ip)
}

/// A name is that of an interface if this host has one, and otherwise a host name.
async fn resolve_advertised_address(nets: &Nets, setting: &LocalAddress) -> Result<(IpAddr, LocalAddress), BindError> {
    match setting {
        LocalAddress::Interface(name) if !is_interface_of_this_host(name) => {
            let found = resolve_host(name, 0).await;
            let found = found.map_err(|source| BindError::AdvertiseUnresolved { name: name.clone(), source })?;
            let found: Vec<IpAddr> = found.iter().map(|address| address.ip()).collect();
            let ip = pick_resolved_address(nets, &found, is_address_of_this_host);
            let ip = ip.ok_or_else(|| BindError::AdvertiseUnresolved {
                name: name.clone(),
                source: io::ErrorKind::NotFound.into(),
            })?;
            Ok((ip, LocalAddress::Address(ip)))
        }
        _ => Ok((setting.resolve(nets)?, setting.clone())),
    }
}

/// Prefers an address in the subnets, then one of this host, then one in an earlier subnet, then the lowest.
fn pick_resolved_address(nets: &Nets, found: &[IpAddr], is_own: impl Fn(IpAddr) -> bool) -> Option<IpAddr> {
    let subnets = nets.to_vec();
    found.iter().copied().min_by_key(|ip| {
        let subnet = subnets.iter().position(|net| net.contains(ip));
        (subnet.is_none(), !is_own(*ip), subnet, *ip)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bound and the advertised address.
    async fn chosen(nets: &str, bind: Option<&str>, advertise: &str) -> Result<[String; 2], BindError> {
        let bind = bind.map(|text| text.parse().unwrap());
        let choice = choose_addresses(&nets.parse().unwrap(), bind.as_ref(), Some(&advertise.parse().unwrap())).await?;
        Ok([choice.bind, choice.advertise.unwrap().0].map(|ip| ip.to_string()))
    }

    #[tokio::test]
    async fn the_node_listens_in_the_family_of_its_advertised_address() {
        for (nets, bind, advertise, bound) in [
            ("127.0.0.0/8", Some("::"), "127.0.0.1", "0.0.0.0"),
            ("::1/128", Some("0.0.0.0"), "::1", "::"),
            ("::1/128, 127.0.0.0/8", None, "127.9.9.9", "127.0.0.1"),
            ("127.0.0.0/8, ::1/128", None, "::1", "::1"),
        ] {
            assert_eq!(chosen(nets, bind, advertise).await.unwrap(), [bound, advertise], "{nets}, {bind:?}");
        }
        let refused = chosen("127.0.0.0/8, ::1/128", Some("::1"), "127.0.0.1").await;
        assert!(matches!(refused, Err(BindError::AdvertiseFamily { .. })), "{refused:?}");
    }

    #[tokio::test]
    async fn a_host_name_is_advertised_by_its_address_in_the_subnets() {
        assert_eq!(chosen("127.0.0.0/8", None, "localhost").await.unwrap(), ["127.0.0.1"; 2]);
        let refused = chosen("203.0.113.0/29", Some("0.0.0.0"), "localhost").await;
        assert!(matches!(refused, Err(BindError::AdvertiseOutside { .. })), "{refused:?}");
    }

    #[test]
    fn of_several_addresses_of_a_name_that_of_this_host_in_the_subnets_is_taken() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let found = ["127.0.1.1", "10.0.0.9", "10.0.0.5", "fd00::5"].map(ip);
        for (nets, own, picked) in [
            ("10.0.0.0/8", "10.0.0.9", "10.0.0.9"),
            ("10.0.0.0/8", "127.0.1.1", "10.0.0.5"),
            ("fd00::/64, 10.0.0.0/8", "127.0.1.1", "fd00::5"),
        ] {
            assert_eq!(pick_resolved_address(&nets.parse().unwrap(), &found, |it| it == ip(own)), Some(ip(picked)));
        }
    }
}
