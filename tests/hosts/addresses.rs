//! Networks: subnets that match no interface, IPv6, multicast, a small MTU, and addresses that
//! change while a node runs.

use unisono::doctor::Check;

use super::harness::line::Line;
use super::*;

/// Three of the five nodes are enough here.
const THREE_NODES: [&str; 3] = [NODES[0], NODES[1], NODES[2]];

/// Starts three nodes with this subnet, and with these settings in the environment.
async fn start_three(lab: &Lab, net: &str, settings: &[(&str, &str)]) -> Result<(ProcessHarness, Duration), Failure> {
    let mut stage = ProcessHarness::new();
    parking_lot();
    let began = Instant::now();
    for node in THREE_NODES {
        let mut command = parking_lot_on(lab, host_of(node), settings);
        command.args(["node", node, "--json", "--net", net, "--gates", &GATES.to_string()]);
        command.args(["--spaces", &SPACES.to_string()]);
        stage.start(node, command.into())?;
    }
    let settled =
        stage.wait_settled(&format!("three meet in {net} {settings:?}"), TIMEOUT, &THREE_NODES, GATES).await?;
    Ok((stage, settled - began))
}

/// Before the fix, such nodes stayed alone permanently and reported nothing.
#[test]
fn nodes_meet_with_any_configured_subnet_and_prefix() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        for net in ["10.0.0.0/8", "10.77.0.0/28", "fd00::/8, 10.77.0.0/16"] {
            let (_, took) = start_three(&lab, net, &[]).await?;
            print_uncaptured(&format_durations(&format!("interfaces of /24, net {net}: started → agreed"), &[took]));
        }
        // As in clouds: each address has a prefix of /32, and a route says that all others are on the link.
        for host in 1..=3 {
            let address = Lab::address(host);
            lab.ip(host, &format!("address del {address}/24 dev eth0"))?;
            lab.ip(host, &format!("address add {address}/32 dev eth0"))?;
            lab.ip(host, "route add 10.77.0.0/24 dev eth0")?;
        }
        let (_, took) = start_three(&lab, NET, &[]).await?;
        print_uncaptured(&format_durations("interfaces of /32: started → agreed", &[took]));
        Ok(())
    });
}

#[test]
fn nodes_meet_where_there_is_ipv6_alone() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        for host in 1..=3 {
            lab.ip(host, &format!("address add fd77::{host}/64 dev eth0 nodad"))?;
            lab.ip(host, &format!("address del {}/24 dev eth0", Lab::address(host)))?;
        }
        let (mut stage, took) = start_three(&lab, "fd77::/64", &[]).await?;
        print_uncaptured(&format_durations("IPv6 alone, by ff12:: on the link: started → agreed", &[took]));
        enter(&mut stage, "anna", "SIX", &THREE_NODES).await?;
        drop(stage);
        let calls = [("UNISONO_BROADCAST", "false"), ("UNISONO_DISCOVERY", r#"[{ kind = "multicast" }]"#)];
        let (_, took) = start_three(&lab, "fd77::/64", &calls).await?;
        print_uncaptured(&format_durations("the same by the strategy `multicast`: started → agreed", &[took]));
        Ok(())
    });
}

/// Nodes join the multicast group on each interface. Elsewhere, a node joined it on the wrong one (mycelium 115).
#[test]
fn multicast_beacons_go_out_on_each_interface() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        // Another interface, which the system would prefer for multicast.
        for host in 1..=3 {
            lab.ip(host, "link add wrong type veth peer name other")?;
            lab.ip(host, &format!("address add 10.78.{host}.1/24 dev wrong"))?;
            lab.ip(host, "link set wrong up")?;
            lab.ip(host, "link set other up")?;
            lab.ip(host, "route add 224.0.0.0/4 dev wrong")?;
        }
        let discovery = [
            r#"[{ kind = "multicast" }]"#,
            r#"[{ kind = "multicast", interfaces = ["eth0"] }]"#,
            r#"[{ kind = "multicast", broadcast_only = true }]"#,
        ];
        for discovery in discovery {
            let settings = [("UNISONO_BROADCAST", "false"), ("UNISONO_DISCOVERY", discovery)];
            let (_, took) = start_three(&lab, NET, &settings).await?;
            print_uncaptured(&format_durations(&format!("{discovery}: started → agreed"), &[took]));
        }
        Ok(())
    });
}

/// WireGuard and other tunnels have a small MTU. Larger packets are fragmented, and the fragments
/// are dropped on the way.
#[test]
fn nodes_meet_on_a_path_that_takes_no_more_than_1280_bytes() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        for host in 1..=3 {
            lab.ip(host, "link set eth0 mtu 1280")?;
            lab.filter(host, "ip frag-off & 0x3fff != 0 counter drop")?;
        }
        let (mut stage, took) = start_three(&lab, NET, &[]).await?;
        print_uncaptured(&format_durations("1,280 bytes and no fragments: started → agreed", &[took]));
        for car in 0..20 {
            enter(&mut stage, "anna", &format!("SMALL {car}"), &THREE_NODES).await?;
        }
        Ok(())
    });
}

async fn finds_lost_address(stage: &mut ProcessHarness) -> Result<bool, Failure> {
    let line = stage.query("cora", "doctor").await?;
    let Line::Findings { findings } = &line else { return Err(line.to_string()) };
    Ok(findings.iter().any(|it| it.check == Check::Subnet && it.problem.contains("this host lost")))
}

/// As with DHCP, or with an interface that is removed and returns: the process keeps running, with all its state.
#[test]
fn a_node_goes_on_at_another_address_of_its_host() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let (mut stage, _) = start_three(&lab, NET, &[]).await?;
        enter(&mut stage, "anna", "BEFORE", &THREE_NODES).await?;
        let mut moved = vec![];
        for (old, new) in [(3, 13), (13, 23)] {
            let changed = Instant::now();
            lab.ip(3, &format!("address del 10.77.0.{old}/24 dev eth0"))?;
            lab.ip(3, &format!("address add 10.77.0.{new}/24 broadcast 10.77.0.255 dev eth0"))?;
            let knows = |seen: &ObservedNodes| seen["cora"].address == Some(format!("10.77.0.{new}"));
            stage.wait_until("it listens at the new address", TIMEOUT, knows).await?;
            moved.push(stage.wait_settled("all agree again", LONG, &THREE_NODES, GATES).await? - changed);
            enter(&mut stage, "cora", &format!("AT {new}"), &THREE_NODES).await?;
        }
        print_uncaptured(&format_durations("another address → all agree, each gate runs once", &moved));
        // The address is gone for a while, and then returns.
        lab.ip(3, "address del 10.77.0.23/24 dev eth0")?;
        stage.wait_until("it says so", TIMEOUT, |seen| seen["cora"].address.is_none()).await?;
        assert!(finds_lost_address(&mut stage).await?);
        lab.ip(3, "address add 10.77.0.23/24 broadcast 10.77.0.255 dev eth0")?;
        let back = Instant::now();
        let settled = stage.wait_settled("it is back", LONG, &THREE_NODES, GATES).await?;
        print_uncaptured(&format_durations("the address is back → all agree, each gate runs once", &[settled - back]));
        while finds_lost_address(&mut stage).await? {
            assert!(back.elapsed() < LONG, "the finding stays");
        }
        for node in THREE_NODES {
            let cars = stage.parked_cars(node).await?;
            if cars.len() != 3 {
                return Err(format!("{node} holds {cars:?}"));
            }
        }
        Ok(())
    });
}
