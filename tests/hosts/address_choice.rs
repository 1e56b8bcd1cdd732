//! Hosts with several addresses, seeds behind a virtual IP, and nodes that answer but cannot be joined.

use unisono::security::Key;

use super::support::scratch::ScratchDir;
use super::*;

type Env<'a> = &'a [(&'a str, &'a str)];

const PAIR: [&str; 2] = [NODES[0], NODES[1]];
const NO_BROADCAST: (&str, &str) = ("UNISONO_BROADCAST", "false");

/// Two hosts, whose nodes log their warnings to files.
pub(super) struct TwoHosts {
    pub(super) stage: ProcessHarness,
    pub(super) lab: Lab,
    pub(super) logs: ScratchDir,
    pub(super) key: Option<String>,
}

/// Runs a test without and with a key, in two labs at the same time.
pub(super) fn run_plain_and_keyed(test: impl AsyncFn(&mut TwoHosts) -> Result<(), Failure>) {
    let _alone = lock_lab();
    let (Some(plain), Some(keyed)) = (lab(2), lab(2)) else { return };
    let run = async |lab: Lab, key| {
        let logs = ScratchDir::new(&lab.bridge_namespace());
        let mut hosts = TwoHosts { stage: ProcessHarness::new(), lab, logs, key };
        test(&mut hosts).await.map_err(|why| format!("with a key: {}; {why}", hosts.key.is_some()))
    };
    let key = Key::generate().unwrap().expose_base64();
    run_async_test(async { tokio::try_join!(run(plain, None), run(keyed, Some(key))).map(drop) });
}

impl TwoHosts {
    pub(super) fn start(&mut self, node: &str, net: &str, env: Env<'_>) -> Result<Instant, Failure> {
        self.start_on(host_of(node), node, net, env)
    }

    fn start_on(&mut self, host: u8, node: &str, net: &str, env: Env<'_>) -> Result<Instant, Failure> {
        let mut command = parking_lot_on(&self.lab, host, &[&key_variable(self.key.as_deref()), env].concat());
        command.args(["node", node, "--json", "--net", net, "--gates", "1"]).env("RUST_LOG", "warn");
        command.stderr(std::fs::File::create(self.logs.join(node)).unwrap());
        self.stage.start(node, command.into())
    }

    /// Starts anna without broadcast, and when she is ready, bela with this peer. Returns when bela was started.
    async fn start_with_seed(&mut self, peer: &str, anna: Env<'_>, bela: Env<'_>) -> Result<Instant, Failure> {
        self.start("anna", NET, &[anna, &[NO_BROADCAST]].concat())?;
        self.stage.wait_settled("the seed is ready", TIMEOUT, &["anna"], 1).await?;
        self.start("bela", NET, &[bela, &[NO_BROADCAST, ("UNISONO_PEERS", peer)]].concat())
    }

    /// Waits until the two share a cluster, in which they have these addresses.
    pub(super) async fn assert_joined_at(&mut self, addresses: [&str; 2]) -> Result<(), Failure> {
        self.stage.wait_settled("the two share a cluster", TIMEOUT, &PAIR, 1).await?;
        enter(&mut self.stage, "bela", "JOINED", &PAIR).await?;
        assert_eq!(PAIR.map(|node| self.stage.observed()[node].address.as_deref()), addresses.map(Some));
        Ok(())
    }

    /// Waits until the log and the doctor of a node both have these words. Returns when the log had them.
    pub(super) async fn assert_warns(&mut self, node: &str, words: &str) -> Result<Instant, Failure> {
        self.logs.poll_until(&format!("{node} logs {words:?}"), || self.logs.contains_text(node, words)).await;
        let logged = Instant::now();
        loop {
            // A slow machine may give the doctor too little evidence.
            let findings = self.stage.query(node, "doctor").await?.to_string();
            if findings.contains(words) {
                return Ok(logged);
            } else if logged.elapsed() > TIMEOUT {
                return Err(format!("the doctor of {node} does not say {words:?}: {findings}"));
            }
        }
    }

    /// Translates a virtual IP to anna's address on bela's host, as kube-proxy does for a Service.
    fn add_virtual_ip(&self, ip: &str) -> Result<(), Failure> {
        let rule = format!("ip daddr {ip} dnat to {}", Lab::address(1));
        let table = format!("table ip nat {{ chain output {{ type nat hook output priority -100; {rule}; }}; }}");
        let output = self.lab.command_on(2, "nft").arg(table).output().map_err(|why| why.to_string())?;
        if output.status.success() { Ok(()) } else { Err(format!("no address translation: {output:?}")) }
    }

    /// Adds a bridge `docker0` with a lower address to both hosts. It is up while a container is attached.
    fn add_docker_bridge(&self, has_container: bool) -> Result<(), Failure> {
        for host in 1..=2 {
            self.lab.ip(host, "link add docker0 type bridge")?;
            self.lab.ip(host, "address add 10.0.0.1/24 dev docker0")?;
            self.lab.ip(host, "link add container master docker0 up type veth peer name inside")?;
            self.lab.ip(host, "link set docker0 up")?;
            if has_container {
                self.lab.ip(host, "link set inside up")?;
            }
        }
        Ok(())
    }

    /// Waits until the kernel reports this state of an interface on both hosts, which takes up to a second.
    pub(super) async fn wait_for_link_state(&self, interface: &str, state: &str) {
        let has_state = |host| {
            let shown = self.lab.command_on(host, "ip").args(["link", "show", interface]).output().unwrap();
            String::from_utf8_lossy(&shown.stdout).contains(&format!("state {state}"))
        };
        self.logs.poll_until(&format!("{interface} is {state}"), || (1..=2).all(has_state)).await;
    }
}

#[test]
fn a_seed_is_joined_through_a_virtual_ip() {
    run_plain_and_keyed(async |hosts| {
        hosts.add_virtual_ip("10.77.0.100")?;
        let began = hosts.start_with_seed("10.77.0.100:4871", &[], &[]).await?;
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await?;
        print_uncaptured(&format_durations("started with a virtual IP → a car is shared", &[began.elapsed()]));
        Ok(())
    });
}

#[test]
fn a_seed_is_joined_through_the_second_address_of_its_host() {
    run_plain_and_keyed(async |hosts| {
        hosts.lab.ip(1, "address add 10.77.0.101/24 dev eth0")?;
        let anna = [("UNISONO_BIND", "0.0.0.0"), ("UNISONO_ADVERTISE", "10.77.0.1")];
        hosts.start_with_seed("10.77.0.101:4871", &anna, &[]).await?;
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn a_node_listens_at_the_second_address_of_its_host_if_it_advertises_that() {
    run_plain_and_keyed(async |hosts| {
        hosts.lab.ip(1, "address add 10.77.0.101/24 dev eth0")?;
        hosts.start_with_seed("10.77.0.101:4871", &[("UNISONO_ADVERTISE", "10.77.0.101")], &[]).await?;
        hosts.assert_joined_at(["10.77.0.101", "10.77.0.2"]).await
    });
}

#[test]
fn the_label_of_an_address_names_it() {
    run_plain_and_keyed(async |hosts| {
        hosts.lab.ip(1, "address add 10.77.0.101/24 dev eth0 label eth0:1")?;
        hosts.lab.ip(2, "address add 10.77.0.102/24 dev eth0 label eth0:сеть")?;
        hosts.start("anna", NET, &[("UNISONO_BIND", "eth0:1")])?;
        hosts.start("bela", NET, &[("UNISONO_ADVERTISE", "eth0:сеть")])?;
        hosts.assert_joined_at(["10.77.0.101", "10.77.0.102"]).await
    });
}

/// As on macOS.
#[test]
fn nodes_at_any_ports_meet_on_a_loopback_without_broadcast() {
    run_plain_and_keyed(async |hosts| {
        hosts.lab.ip(1, "address del 127.0.0.1/8 dev lo")?;
        hosts.lab.ip(1, "address add 127.0.0.1/32 dev lo")?;
        hosts.start_on(1, "anna", "127.0.0.0/8", &[("UNISONO_OWN_PORT", "7001")])?;
        hosts.start_on(1, "bela", "127.0.0.0/8", &[("UNISONO_OWN_PORT", "7002")])?;
        hosts.assert_joined_at(["127.0.0.1"; 2]).await
    });
}

#[test]
fn a_node_that_no_beacon_reaches_says_so() {
    run_plain_and_keyed(async |hosts| {
        hosts.start("anna", "::1/128", &[("UNISONO_OWN_PORT", "7001")])?;
        hosts
            .logs
            .poll_until("anna warns", || hosts.logs.contains_text("anna", "`own_port` to a port from 4871 to 4886"))
            .await;
        Ok(())
    });
}

#[test]
fn nodes_that_bind_the_wildcard_of_ipv6_and_advertise_ipv4_meet_by_broadcast() {
    run_plain_and_keyed(async |hosts| {
        for (node, address) in PAIR.into_iter().zip(["10.77.0.1", "10.77.0.2"]) {
            hosts.start(node, NET, &[("UNISONO_BIND", "::"), ("UNISONO_ADVERTISE", address)])?;
        }
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn a_docker_bridge_within_the_net_is_not_chosen() {
    for (has_container, state) in [(false, "DOWN"), (true, "UP")] {
        run_plain_and_keyed(async |hosts| {
            hosts.add_docker_bridge(has_container)?;
            hosts.wait_for_link_state("docker0", state).await;
            hosts.wait_for_link_state("eth0", "UP").await;
            PAIR.into_iter().try_for_each(|node| hosts.start(node, "10.0.0.0/8", &[]).map(drop))?;
            hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await?;
            if has_container {
                hosts.assert_warns("anna", "10.77.0.1 (eth0) rather than 10.0.0.1 (docker0)").await?;
            } else {
                assert!(!hosts.logs.contains_text("anna", "docker0"));
            }
            Ok(())
        });
    }
}

#[test]
fn the_interface_of_the_default_route_is_chosen() {
    run_plain_and_keyed(async |hosts| {
        for host in 1..=2 {
            hosts.lab.ip(host, "link add storage up type veth peer name other")?;
            hosts.lab.ip(host, "link set other up")?;
            hosts.lab.ip(host, &format!("address add 10.1.0.{host}/24 dev storage"))?;
            hosts.lab.ip(host, "route add default via 10.77.0.254")?;
        }
        hosts.wait_for_link_state("storage", "UP").await;
        hosts.wait_for_link_state("eth0", "UP").await;
        PAIR.into_iter().try_for_each(|node| hosts.start(node, "10.0.0.0/8", &[]).map(drop))?;
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn a_node_that_cannot_join_says_why_and_its_doctor_says_the_same() {
    let nowhere: Env<'_> = &[("UNISONO_ADVERTISE", "10.77.0.99")];
    let cases: [(Env<'_>, Env<'_>, &str); 3] = [
        (nowhere, &[], "advertises 10.77.0.99:4871, but nothing answers at that address"),
        (&[], nowhere, "to an address at which this node is reachable, probably 10.77.0.2"),
        (nowhere, nowhere, "advertises the same address as this node, 10.77.0.99:4871"),
    ];
    for (anna, bela, words) in cases {
        run_plain_and_keyed(async |hosts| {
            let began = hosts.start_with_seed("10.77.0.1:4871", anna, bela).await?;
            let logged = hosts.assert_warns("bela", words).await?;
            print_uncaptured(&format_durations(&format!("started → {words:?}"), &[logged - began]));
            Ok(())
        });
    }
}

#[test]
fn a_node_whose_streams_are_dropped_says_so_and_its_doctor_says_the_same() {
    run_plain_and_keyed(async |hosts| {
        // On both hosts: one stream of the seed would merge the two, perhaps before the warning is due.
        [1, 2].into_iter().try_for_each(|host| hosts.lab.filter(host, "tcp dport 4871 drop"))?;
        let began = hosts.start_with_seed("10.77.0.1:4871", &[], &[]).await?;
        let logged = hosts.assert_warns("bela", "open TCP port 4871").await?;
        print_uncaptured(&format_durations("started → a warning about TCP", &[logged - began]));
        Ok(())
    });
}

#[test]
fn a_node_without_a_carrier_warns_unless_min_nodes_holds_it_back() {
    run_plain_and_keyed(async |hosts| {
        for host in 1..=2 {
            hosts.lab.ip(host, "link add cable up type veth peer name unplugged")?;
            hosts.lab.ip(host, &format!("address add 10.78.0.{host}/24 dev cable"))?;
        }
        hosts.wait_for_link_state("eth0", "UP").await;
        hosts.start("bela", "10.78.0.0/24", &[("UNISONO_FOUNDING_MIN_NODES", "2")])?;
        hosts.start("anna", "10.78.0.0/24", &[])?;
        hosts.start_on(1, "cora", NET, &[])?;
        for node in ["anna", "cora"] {
            hosts.stage.wait_settled("it runs alone", TIMEOUT, &[node], 1).await?;
        }
        let warning = "while network interface cable had no carrier (its link was down); if the cluster has other \
                       hosts, set `founding.min_nodes`";
        assert!(hosts.logs.contains_text("anna", warning));
        assert!(!hosts.logs.contains_text("cora", "carrier"));
        assert!(!hosts.logs.contains_text("bela", "carrier") && hosts.stage.observed()["bela"].gates.is_empty());
        Ok(())
    });
}
