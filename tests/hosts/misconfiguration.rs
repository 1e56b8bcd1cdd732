//! A forgotten subnet, NAT, and interfaces that come and go.

use unisono::doctor::Check;

use super::address_choice::run_plain_and_keyed;
use super::*;

/// Unlike `peers`, a strategy is not checked at the start.
fn static_list(peer: &str) -> String {
    format!("[{{ kind = 'static', peers = ['{peer}'] }}]")
}

#[test]
fn a_node_on_loopback_names_net_if_it_discovers_a_peer_elsewhere() {
    run_plain_and_keyed(async |hosts| {
        hosts.start("anna", "127.0.0.0/8", &[("UNISONO_DISCOVERY", &static_list("10.77.0.2:4871"))])?;
        hosts.assert_warns("anna", "listens on loopback, so it cannot reach 10.77.0.2:4871; set `net`").await?;
        let findings = hosts.stage.query("anna", "doctor").await?.to_string();
        assert!(findings.contains(&format!("({})", Check::Subnet)) && !findings.contains("open UDP"), "{findings}");
        Ok(())
    });
}

#[test]
fn a_node_names_net_if_all_discovered_peers_have_the_other_ip_version() {
    run_plain_and_keyed(async |hosts| {
        let net = "0.0.0.0/0, ::/0";
        hosts.start("bela", net, &[("UNISONO_PEERS", "10.77.0.1:4871,[fd00:77::1]:4871")])?;
        hosts.stage.wait_settled("bela runs", TIMEOUT, &["bela"], 1).await?;
        hosts.start(
            "anna",
            net,
            &[("UNISONO_DISCOVERY", &static_list("[fd00:77::2]:4871")), ("UNISONO_BROADCAST", "false")],
        )?;
        let warning = "finds only IPv6 addresses, such as [fd00:77::2]:4871; set `net`";
        hosts.logs.poll_until("anna warns", || hosts.logs.contains_text("anna", warning)).await;
        let findings = hosts.stage.query("anna", "doctor").await?.to_string();
        assert!(findings.contains("use different IP versions"), "{findings}");
        assert!(!hosts.logs.contains_text("bela", "finds only"));
        Ok(())
    });
}

#[test]
fn discover_names_a_wrong_key_and_works_with_the_advertised_address_of_a_running_node() {
    run_plain_and_keyed(async |hosts| {
        let advertise = ("UNISONO_ADVERTISE", "10.77.0.2:4871");
        hosts.start("anna", NET, &[])?;
        hosts.start("bela", NET, &[advertise])?;
        hosts.stage.wait_settled("they meet", TIMEOUT, &["anna", "bela"], 1).await?;
        let discover = || unisono(&hosts.lab, 2, &format!("discover broadcast --for 5s --cluster parking --net {NET}"));
        let key = hosts.key.iter().map(|key| ("UNISONO_KEYS", key));
        let found = output_of(discover().envs(key).envs([advertise]), 0).await;
        assert!(found.contains("10.77.0.1:4871") && found.contains("10.77.0.2:4871"), "{found}");
        let other_key = unisono::security::Key::generate().unwrap().expose_base64();
        let mut wrong = vec![output_of(discover().env("UNISONO_KEYS", other_key), 1).await];
        if hosts.key.is_some() {
            wrong.push(output_of(&mut discover(), 1).await);
        }
        for error in wrong {
            assert!(error.contains("key") && !error.contains("search longer"), "{error}");
        }
        Ok(())
    });
}

#[test]
fn a_lone_node_returns_from_a_vpn_when_its_lease_is_back() {
    run_plain_and_keyed(async |hosts| {
        for change in ["link add vpn up type veth peer name far", "link set far up", "address add 10.99.0.2/24 dev vpn"]
        {
            hosts.lab.ip(2, change)?;
        }
        hosts.wait_for_link_state("eth0", "UP").await;
        for node in ["anna", "bela"] {
            hosts.start(node, "10.0.0.0/8", &[])?;
        }
        hosts.stage.wait_settled("they meet", TIMEOUT, &["anna", "bela"], 1).await?;
        hosts.lab.ip(2, "address del 10.77.0.2/24 dev eth0")?;
        let is_on_vpn = |seen: &ObservedNodes| seen["bela"].address.as_deref() == Some("10.99.0.2");
        hosts.stage.wait_until("bela moves", TIMEOUT, is_on_vpn).await?;
        hosts.stage.wait_settled("bela is alone", TIMEOUT, &["bela"], 1).await?;
        hosts.lab.ip(2, "address add 10.77.0.2/24 broadcast 10.77.0.255 dev eth0")?;
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn the_finding_about_several_interfaces_ends_with_the_second() {
    run_plain_and_keyed(async |hosts| {
        for host in 1..=2 {
            for change in
                ["link add vpn up type veth peer name far", "link set far up", "address add 10.99.0.2/24 dev vpn"]
            {
                hosts.lab.ip(host, change)?;
            }
        }
        hosts.wait_for_link_state("vpn", "UP").await;
        hosts.start("anna", "10.0.0.0/8", &[])?;
        hosts.assert_warns("anna", "several interfaces").await?;
        hosts.lab.ip(1, "link del vpn")?;
        assert!(!hosts.stage.query("anna", "doctor").await?.to_string().contains("several interfaces"));
        Ok(())
    });
}

/// Each host is a container, whose published address no interface has.
#[test]
fn the_errors_behind_nat_name_the_recipe_and_that_warns_of_nothing() {
    run_plain_and_keyed(async |hosts| {
        for net in [NET, "10.20.0.0/24"] {
            let mut doctor = unisono(&hosts.lab, 1, &format!("doctor --net {net}"));
            let error = output_of(doctor.env("UNISONO_ADVERTISE", "10.20.0.1"), 1).await;
            assert!(error.contains("`bind` to \"0.0.0.0\""), "{error}");
        }
        for (host, node) in [(1, "anna"), (2, "bela")] {
            let published = format!("10.20.0.{host}");
            let inward = format!("type nat hook prerouting priority -100; ip daddr {published} dnat to 10.77.0.{host}");
            let outward = format!("type nat hook postrouting priority 100; oifname eth0 snat to {published}");
            hosts
                .lab
                .nft(host, &[&format!("table ip nat {{ chain a {{ {inward}; }}; chain b {{ {outward}; }}; }}")])?;
            hosts.lab.ip(host, &format!("route add 10.20.0.0/24 via 10.77.0.{}", 3 - host))?;
            let mut variables: Vec<_> =
                recipe("UNISONO_BIND").lines().filter_map(|line| line.split_once('=')).collect();
            variables.retain(|(name, _)| *name != "UNISONO_KEY_FILE");
            variables.push(("UNISONO_ADVERTISE", &published));
            hosts.start(node, "10.20.0.0/24", &variables)?;
        }
        hosts.assert_joined_at(["10.20.0.1", "10.20.0.2"]).await?;
        let findings = hosts.stage.query("anna", "doctor").await?.to_string();
        assert!(!findings.contains("0.0.0.0") && !hosts.logs.contains_text("anna", "0.0.0.0"), "{findings}");
        Ok(())
    });
}

#[test]
fn multicast_joins_its_group_after_thirty_interfaces_have_gone() {
    run_plain_and_keyed(async |hosts| {
        hosts.start("anna", NET, &[("UNISONO_DISCOVERY", r#"[{ kind = "multicast" }]"#)])?;
        let joins = || {
            let shown = hosts.lab.command_on(1, "ip").args(["-4", "maddress"]).output().unwrap().stdout;
            let group = unisono::discovery::MulticastConfig::default().group;
            String::from_utf8_lossy(&shown).matches(&group.to_string()).count()
        };
        for _ in 0..4 {
            for link in 0..10 {
                hosts.lab.ip(1, &format!("link add pod{link} group 7 up type bridge"))?;
                hosts.lab.ip(1, &format!("address add 10.99.{link}.1/24 dev pod{link}"))?;
            }
            hosts.logs.poll_until("it joins on these, eth0 and lo", || joins() == 12).await;
            hosts.lab.ip(1, "link del group 7")?;
        }
        Ok(())
    });
}

#[test]
fn discover_finds_a_node_only_while_it_runs() {
    run_plain_and_keyed(async |hosts| {
        for status in [1, 0] {
            if status == 0 {
                hosts.start("anna", NET, &[])?;
                hosts.stage.wait_settled("anna runs", TIMEOUT, &["anna"], 1).await?;
            }
            for (host, kind) in [(1, "local"), (2, "broadcast")] {
                let mut discover =
                    unisono(&hosts.lab, host, &format!("discover {kind} --for 1s --cluster parking --net {NET}"));
                let found = output_of(discover.envs(hosts.key.iter().map(|key| ("UNISONO_KEYS", key))), status).await;
                assert!(found.contains("10.77.0.1:4871") == (status == 0) && !found.contains(":4872"), "{found}");
            }
        }
        Ok(())
    });
}

#[test]
fn the_offline_doctor_checks_the_data_directory_and_hints_at_net() {
    run_plain_and_keyed(async |hosts| {
        let doctor = async |host, directory: &std::path::Path, status| {
            let mut command = unisono(&hosts.lab, host, "doctor --cluster parking");
            command.env("UNISONO_STORAGE_DATA_DIR", directory).env("UNISONO_SECURITY_KEY_FILE", "key");
            output_of(&mut command, status).await
        };
        let new = hosts.logs.join("new/data");
        let (good, bad) = tokio::join!(doctor(1, &new, 0), doctor(2, "/dev/null/data".as_ref(), 1));
        assert!(good.contains("hint: this node is alone on loopback"), "{good}");
        assert!(good.contains("no cluster key is configured; did you mean UNISONO_KEY_FILE?"), "{good}");
        assert!(bad.contains("cannot be created or written"), "{bad}");
        assert_eq!(hosts.logs.read_dir().unwrap().count(), 0);
        Ok(())
    });
}

const ONLY_MULTICAST: [(&str, &str); 2] =
    [("UNISONO_BROADCAST", "false"), ("UNISONO_DISCOVERY", r#"[{ kind = "multicast" }]"#)];

/// Sets a parameter in `/proc/sys/net`, of which each host has its own.
fn set_network_parameter(lab: &Lab, host: u8, name: &str, value: u32) {
    let write = format!("echo {value} >/proc/sys/net/{name}");
    assert!(lab.command_on(host, "sh").args(["-c", &write]).status().unwrap().success());
}

/// Linux allows a socket 20 groups.
#[test]
fn multicast_joins_on_the_clusters_interface_before_older_ones() {
    run_plain_and_keyed(async |hosts| {
        for (host, node) in [(1, "anna"), (2, "bela")] {
            for link in 0..25 {
                hosts.lab.ip(host, &format!("link add pod{link} up type bridge"))?;
                hosts.lab.ip(host, &format!("address add 10.{host}.{link}.1/24 dev pod{link}"))?;
            }
            hosts.lab.ip(host, "address flush dev eth0")?;
            hosts.lab.ip(host, "link add cluster up type bridge")?;
            hosts.lab.ip(host, "link set eth0 master cluster")?;
            hosts.lab.ip(host, &format!("address add {}/24 dev cluster", Lab::address(host)))?;
            hosts.start(node, NET, &ONLY_MULTICAST)?;
        }
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn a_group_that_cannot_be_joined_on_the_clusters_interface_is_a_warning() {
    run_plain_and_keyed(async |hosts| {
        set_network_parameter(&hosts.lab, 1, "ipv4/igmp_max_memberships", 0);
        hosts.start("anna", NET, &ONLY_MULTICAST)?;
        hosts.assert_warns("anna", "failed to join the multicast group 233.252.1.32 on eth0").await?;
        // Its own beacons still go out.
        hosts.start("bela", NET, &ONLY_MULTICAST)?;
        hosts.assert_joined_at(["10.77.0.1", "10.77.0.2"]).await
    });
}

#[test]
fn a_node_waits_for_duplicate_address_detection() {
    run_plain_and_keyed(async |hosts| {
        for (host, node, env) in [(1, "anna", &[][..]), (2, "bela", &[("UNISONO_OWN_PORT", "4871")])] {
            set_network_parameter(&hosts.lab, host, "ipv6/conf/eth0/dad_transmits", 3);
            hosts.lab.ip(host, &format!("address add fd77::{host}/64 dev eth0"))?;
            hosts.start(node, "fd77::/64", env)?;
        }
        hosts.assert_joined_at(["[fd77::1]", "[fd77::2]"]).await
    });
}

#[test]
fn a_duplicate_address_fails_the_start() {
    run_plain_and_keyed(async |hosts| {
        hosts.lab.ip(2, "address add fd77::1/64 dev eth0 nodad")?;
        hosts.lab.ip(1, "address add fd77::1/64 dev eth0")?;
        hosts.start("anna", "fd77::/64", &[])?;
        let error = "fd77::1 is still tentative, or failed duplicate address detection";
        hosts.logs.poll_until("anna fails", || hosts.logs.contains_text("anna", error)).await;
        Ok(())
    });
}
