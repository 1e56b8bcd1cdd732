//! Which interfaces have routes. Only Linux is asked; elsewhere all interfaces count as equal.

use std::collections::BTreeMap;

/// The flags `RTF_UP`, `RTF_REJECT` and `RTF_LOCAL` of a route.
const ROUTE_IS_UP: u32 = 0x1;
const ROUTE_REJECTS: u32 = 0x200;
const ROUTE_IS_LOCAL: u32 = 0x8000_0000;

/// The best route through an interface. Earlier variants are better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum InterfaceRoute {
    Default,
    Subnet,
    Missing,
}

/// The best route of each interface, by its name and whether the route is for IPv4.
#[derive(Debug, Default)]
pub(crate) struct InterfaceRoutes(BTreeMap<(String, bool), InterfaceRoute>);

impl InterfaceRoutes {
    /// Reads the routing tables of this host.
    pub(crate) fn read() -> Self {
        let read = |path| std::fs::read_to_string(path).unwrap_or_default();
        Self::parse(&read("/proc/net/route"), &read("/proc/net/ipv6_route"))
    }

    pub(super) fn parse(v4: &str, v6: &str) -> Self {
        let mut routes = BTreeMap::new();
        // The columns of the interface, of the flags, and of the mask or the length of the prefix.
        for (table, is_v4, columns) in [(v4, true, [0, 3, 7]), (v6, false, [9, 8, 1])] {
            for line in table.lines() {
                let words: Vec<&str> = line.split_whitespace().collect();
                let [Some(name), Some(flags), Some(mask)] = columns.map(|column| words.get(column)) else { continue };
                let [Ok(flags), Ok(mask)] = [flags, mask].map(|word| u32::from_str_radix(word, 16)) else { continue };
                if flags & (ROUTE_IS_UP | ROUTE_REJECTS | ROUTE_IS_LOCAL) == ROUTE_IS_UP {
                    let route = if mask == 0 { InterfaceRoute::Default } else { InterfaceRoute::Subnet };
                    let best = routes.entry(((*name).to_owned(), is_v4)).or_insert(route);
                    *best = route.min(*best);
                }
            }
        }
        Self(routes)
    }

    pub(super) fn best_route(&self, interface: &str, is_v4: bool) -> InterfaceRoute {
        // An address with a label, such as `eth0:1`, is listed under that label.
        let device = interface.split_once(':').map_or(interface, |(device, _)| device);
        self.0.get(&(device.to_owned(), is_v4)).copied().unwrap_or(InterfaceRoute::Missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_linux_are_read() {
        let v4 = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                  eth0\t00000000\t0100010A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
                  eth0\t0000010A\t00000000\t0001\t0\t0\t100\t00FFFFFF\t0\t0\t0\n\
                  docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
                  cut short\n";
        let (any, counts) = ("0".repeat(32), "00000400 00000001 00000000");
        let v6 = format!(
            "{any} 00 {any} 00 {any} {counts} 00000003 eth1\n\
             {any} 00 {any} 00 {any} {counts} 00200200 lo\n\
             {any} 80 {any} 00 {any} {counts} 80200001 dummy0\n"
        );
        let routes = InterfaceRoutes::parse(v4, &v6);
        for (interface, is_v4, route) in [
            ("eth0", true, InterfaceRoute::Default),
            ("eth0:1", true, InterfaceRoute::Default),
            ("docker0", true, InterfaceRoute::Subnet),
            ("eth1", false, InterfaceRoute::Default),
            ("eth0", false, InterfaceRoute::Missing),
            ("lo", false, InterfaceRoute::Missing),
            ("dummy0", false, InterfaceRoute::Missing),
        ] {
            assert_eq!(routes.best_route(interface, is_v4), route, "{interface}, IPv4: {is_v4}");
        }
    }
}
