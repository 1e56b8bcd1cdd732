//! The choice of the own address, and the targets of broadcasts.

use super::*;

/// Takes the name and the address of each interface, and whether it is up.
fn interfaces(list: &[(&str, &str, bool)]) -> Vec<InterfaceAddress> {
    let link = |(index, &(name, ip, is_up)): (u32, &(&str, &str, bool))| InterfaceAddress {
        index,
        is_up,
        ..InterfaceAddress::for_test(name, ip.parse().unwrap())
    };
    (1..).zip(list).map(link).collect()
}

fn picked_address(nets: &str, found: &[&str]) -> Option<String> {
    let links = interfaces(&found.iter().map(|ip| ("eth0", *ip, true)).collect::<Vec<_>>());
    pick_own_address(&nets.parse().unwrap(), None, &links, &InterfaceRoutes::default()).map(|(ip, _)| ip.to_string())
}

#[test]
fn an_interface_that_is_up_and_has_a_route_comes_before_a_lower_address() {
    let table = "eth0 0 0 3 0 0 0 00000000\neth1 0 0 1 0 0 0 00FFFFFF\ndocker0 0 0 1 0 0 0 00FFFFFF";
    let routes = InterfaceRoutes::parse(table, "");
    for (lower, higher, picked, is_ambiguous, why) in [
        (("docker0", false), ("eth1", true), "10.2.0.1", false, "it is up"),
        (("eth0", false), ("eth1", true), "10.2.0.1", false, "it is up"),
        (("eth1", true), ("eth0", true), "10.2.0.1", true, "it has the default route"),
        (("dummy0", true), ("eth1", true), "10.2.0.1", true, "it has a route"),
        (("docker0", true), ("eth1", true), "10.2.0.1", true, "it is no bridge for containers"),
        (("tun0", true), ("tun1", true), "10.1.0.1", true, "it is the lowest"),
        (("docker0", false), ("eth1", false), "10.2.0.1", true, "its link may still come up"),
    ] {
        let links = interfaces(&[(lower.0, "10.1.0.1", lower.1), (higher.0, "10.2.0.1", higher.1)]);
        let (ip, ambiguity) = pick_own_address(&"10.0.0.0/8".parse().unwrap(), None, &links, &routes).unwrap();
        assert_eq!((ip.to_string().as_str(), ambiguity.is_some()), (picked, is_ambiguous), "{why}");
    }
}

#[test]
fn a_subnet_whose_interface_is_down_comes_after_later_ones_except_loopback() {
    let links = interfaces(&[("eth0", "10.1.0.7", true), ("docker0", "172.17.0.1", false)]);
    for (nets, picked) in [("172.16.0.0/12, 10.0.0.0/8", "10.1.0.7"), ("172.16.0.0/12, 127.0.0.0/8", "172.17.0.1")] {
        let (ip, _) = pick_own_address(&nets.parse().unwrap(), None, &links, &InterfaceRoutes::default()).unwrap();
        assert_eq!(ip.to_string(), picked);
    }
}

#[test]
fn a_choice_among_interfaces_names_the_others_unless_one_was_asked_for() {
    let links = interfaces(&[("docker0", "10.0.0.1", true), ("eth0", "10.1.0.7", true), ("lo", "127.0.0.1", true)]);
    let pick = |name| pick_own_address(&"0.0.0.0/0".parse().unwrap(), name, &links, &InterfaceRoutes::default());
    let text = pick(None).unwrap().1.unwrap().to_string();
    assert!(text.contains("uses 10.1.0.7 (eth0) rather than 10.0.0.1 (docker0); set `bind`"), "{text}");
    assert_eq!(pick(Some("docker0")), Some(([10, 0, 0, 1].into(), None)));
}

#[test]
fn picks_the_address_inside_the_subnet() {
    let host = ["10.1.0.7", "10.2.0.7", "127.0.0.1", "::1", "fd00::2"];
    assert_eq!(picked_address("10.2.0.0/16", &host).as_deref(), Some("10.2.0.7"));
    assert_eq!(picked_address("fd00::/64", &host).as_deref(), Some("fd00::2"));
    assert_eq!(picked_address("0.0.0.0/0", &["127.0.0.1", "192.168.0.9"]).as_deref(), Some("192.168.0.9"));
    assert_eq!(picked_address("10.3.0.0/16", &host), None);
    assert_eq!(
        picked_address("10.3.0.0/16, fd00::/64,10.1.0.0/16", &host).as_deref(),
        Some("fd00::2"),
        "the first that fits"
    );
}

#[test]
fn loopback_needs_no_interface_to_list_it() {
    assert_eq!(picked_address("127.0.0.0/8", &[]).as_deref(), Some("127.0.0.1"));
    assert_eq!(picked_address("127.9.0.0/16", &["127.0.0.1"]).as_deref(), Some("127.9.0.1"));
    assert_eq!(picked_address("::1/128", &[]).as_deref(), Some("::1"));
}

#[test]
fn the_error_lists_what_the_host_has() {
    let told = own_address(&"203.0.113.0/29".parse().unwrap(), None).unwrap_err().to_string();
    assert!(told.contains("203.0.113.0/29") && told.contains("127.0.0.1 (lo"), "{told}");
    let told = own_address(&"127.0.0.0/8".parse().unwrap(), Some("wire9")).unwrap_err().to_string();
    assert!(told.contains("no network interface named wire9") && told.contains("127.0.0.1 (lo"), "{told}");
}

/// Covers a subnet wider or narrower than the interface's, and a single address with a route on the link. With the
/// subnet's broadcast address alone, no node would receive the beacons.
#[test]
fn a_broadcast_reaches_the_link_with_any_configured_subnet() {
    for (nets, own, broadcast, prefix, targets) in [
        ("10.1.0.0/16", "10.1.0.7", Some("10.1.255.255"), 16, vec!["10.1.255.255"]),
        ("10.0.0.0/8", "10.1.0.7", Some("10.1.255.255"), 16, vec!["10.1.255.255", "10.255.255.255"]),
        ("10.1.0.0/24", "10.1.0.7", Some("10.1.255.255"), 16, vec!["10.1.255.255"]),
        ("10.1.0.0/24", "10.1.0.7", None, 32, vec!["10.1.0.255", "255.255.255.255"]),
        ("10.1.0.0/24", "10.1.0.7", Some("10.1.0.7"), 32, vec!["10.1.0.255", "255.255.255.255"]),
        ("10.1.0.0/16", "0.0.0.0", Some("10.1.255.255"), 16, vec!["10.1.255.255"]),
        ("fd00::/64", "fd00::7", None, 64, vec![]),
    ] {
        let broadcast = broadcast.map(|text| text.parse().unwrap());
        let own: IpAddr = own.parse().unwrap();
        let ip = if own.is_unspecified() { [10, 1, 0, 7].into() } else { own };
        let link = InterfaceAddress { ip, name: "eth0".to_owned(), index: 2, broadcast, prefix, is_up: true };
        let other = InterfaceAddress {
            ip: [192, 168, 0, 9].into(),
            name: "eth1".to_owned(),
            index: 3,
            broadcast: None,
            prefix: 24,
            is_up: true,
        };
        let found = broadcast_addresses(&nets.parse().unwrap(), own, &[link, other]);
        assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), targets, "{nets}, {own}/{prefix}");
    }
}

#[test]
fn any_name_of_an_interface_is_taken_and_no_mistyped_address() {
    let nets = "10.0.0.0/8".parse().unwrap();
    let ip = IpAddr::from([10, 0, 0, 5]);
    for name in
        ["Ethernet 2", "vEthernet (Default Switch)", "イーサネット", "eth0:1", "6to4", "Local Area Connection* 1"]
    {
        assert_eq!(name.parse(), Ok(LocalAddress::Interface(name.to_owned())));
        let links = [InterfaceAddress::for_test(name, ip)];
        assert_eq!(pick_own_address(&nets, Some(name), &links, &InterfaceRoutes::default()), Some((ip, None)));
    }
    for text in ["", "10.0.0.256", "10.0.0.5:4871", "10.0.0.0/8", "[fd00::5]:4871", "fd00::g", "a\nb", &"a".repeat(257)]
    {
        assert_eq!(text.parse::<LocalAddress>(), Err(NoPlace), "{text:?}");
    }
}
