//! A proxy and a stateful firewall between three nodes.

use super::harness::line::Line;
use super::*;

const THREE: [&str; 3] = [NODES[0], NODES[1], NODES[2]];

const CLOSING_PROXY: &str = "\
import socket
listener = socket.create_server(('', 9000))
print('listening', flush=True)
while True: listener.accept()[0].close()";

async fn start_three(lab: &Lab) -> Result<ProcessHarness, Failure> {
    let mut stage = ProcessHarness::new();
    for node in THREE {
        start(lab, &mut stage, node)?;
    }
    stage.wait_settled("three meet", TIMEOUT, &THREE, GATES).await?;
    Ok(stage)
}

/// Sends new connections from one host to another into a proxy. The proxy ends when the result is dropped.
async fn add_closing_proxy(lab: &Lab, from: u8, to: u8) -> Result<tokio::process::Child, Failure> {
    let mut command = tokio::process::Command::from(lab.command_on(from, "python3"));
    let mut proxy = command.args(["-c", CLOSING_PROXY]).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    tokio::io::AsyncReadExt::read_u8(proxy.stdout.as_mut().unwrap()).await.unwrap();
    let rule = format!("ip daddr {} tcp dport 4871 dnat to {}:9000", Lab::address(to), Lab::address(from));
    lab.nft(from, &[&format!("table ip nat {{ chain output {{ type nat hook output priority -100; {rule}; }}; }}")])?;
    Ok(proxy)
}

#[test]
fn calls_are_relayed_past_a_proxy_that_closes_each_connection() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let _proxies = [add_closing_proxy(&lab, 1, 2).await?, add_closing_proxy(&lab, 2, 1).await?];
        let mut stage = start_three(&lab).await?;
        for _ in 0..5 {
            let answer = stage.query("anna", "cars-at bela").await?;
            assert!(matches!(answer, Line::CarsAt { .. }), "{answer}");
        }
        Ok(())
    });
}

#[test]
fn a_kill_is_noticed_at_once_behind_a_firewall_that_forgets_idle_connections() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        for host in 1..=3 {
            let firewall =
                "table inet state { chain input { type filter hook input priority 0; ct state invalid drop; }; }";
            lab.nft(host, &[firewall])?;
            for (setting, value) in [("loose", 0), ("timeout_established", 70)] {
                let script = format!("echo {value} >/proc/sys/net/netfilter/nf_conntrack_tcp_{setting}");
                assert!(lab.command_on(host, "sh").args(["-c", &script]).status().unwrap().success());
            }
        }
        let mut stage = start_three(&lab).await?;
        let all_live = |seen: &ObservedNodes| seen.values().all(|node| node.downs.is_empty());
        assert_holds_for(&mut stage, "the idle nodes stay members", Duration::from_secs(80), all_live).await?;
        let killed = stage.kill("anna").await?;
        let is_down = |seen: &ObservedNodes| seen.values().all(|node| node.down.contains("anna"));
        let took = stage.wait_until("anna is down", LONG, is_down).await? - killed;
        print_uncaptured(&format_durations("kill -9 after 80 idle seconds → down", &[took]));
        assert!(took < Duration::from_secs(1), "only the probes have noticed it");
        Ok(())
    });
}
