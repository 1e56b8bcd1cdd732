//! The doctor on hosts where one thing is wrong: it finds that, and nothing else.

use unisono::doctor::{Check, Finding};
use unisono::security::Key;

use super::harness::line::Line;
use super::*;

type Env<'a> = &'a [(&'a str, &'a str)];

/// The check of each finding, and words in its text.
type Expected<'a> = &'a [(Check, &'a str)];

const PEERS: Env<'_> = &[("UNISONO_PEERS", "10.77.0.1:4871")];

/// Three hosts. anna runs on the first one.
struct DoctorFixture {
    stage: ProcessHarness,
    lab: Lab,
    key: Option<String>,
}

fn new_key() -> String {
    Key::generate().unwrap().expose_base64()
}

/// Runs a test without and with a key, in two labs at the same time.
fn run_plain_and_keyed(test: impl AsyncFn(&mut DoctorFixture) -> Result<(), Failure>) {
    let _alone = lock_lab();
    let (Some(plain), Some(keyed)) = (lab(3), lab(3)) else { return };
    let run = async |lab, key| {
        let mut ward = DoctorFixture { stage: ProcessHarness::new(), lab, key };
        ward.start("anna", &[], &["anna"]).await?;
        test(&mut ward).await.map_err(|why| format!("with a key: {}; {why}", ward.key.is_some()))
    };
    run_async_test(async { tokio::try_join!(run(plain, None), run(keyed, Some(new_key()))).map(drop) });
}

impl DoctorFixture {
    fn command(&self, host: u8, verb: &str, node: &str, env: Env<'_>) -> tokio::process::Command {
        let mut command = parking_lot_on(&self.lab, host, &[&key_variable(self.key.as_deref()), env].concat());
        command.args([verb, node, "--json", "--net", NET, "--gates", "1"]);
        command.into()
    }

    async fn start(&mut self, node: &str, env: Env<'_>, view: &[&str]) -> Result<(), Failure> {
        self.stage.start(node, self.command(host_of(node), "node", node, env))?;
        self.stage.wait_settled("the node is ready", TIMEOUT, view, 1).await.map(drop)
    }

    /// Runs the doctor of some nodes, and at the same time that of a process on the third host before its start.
    async fn assert_findings(
        &mut self,
        running: &[(&str, Expected<'_>)],
        before: Option<(&str, Env<'_>, Expected<'_>)>,
    ) -> Result<(), Failure> {
        let visitor = before.map(|(node, env, expected)| (self.command(3, "doctor", node, env), expected));
        let visit = async {
            let Some((mut command, expected)) = visitor else { return Ok(()) };
            let ask = async || {
                let output = command.kill_on_drop(true).output().await.map_err(|why| why.to_string())?;
                serde_json::from_slice(&output.stdout).map_err(|why| format!("{why}: {output:?}"))
            };
            compare_findings("before the start", ask, expected).await
        };
        let nodes = async {
            for (node, expected) in running {
                compare_findings(node, async || self.stage.query(node, "doctor").await, expected).await?;
            }
            Ok(())
        };
        tokio::try_join!(visit, nodes).map(drop)
    }
}

/// A false finding fails at once. A missing one is asked for again, because a slow machine gives too little evidence.
async fn compare_findings(
    who: &str,
    mut ask: impl AsyncFnMut() -> Result<Line, Failure>,
    expected: Expected<'_>,
) -> Result<(), Failure> {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let line = ask().await?;
        let Line::Findings { findings } = &line else { return Err(line.to_string()) };
        let fits =
            |(it, (check, words)): (&Finding, &(Check, &str))| it.check == *check && it.to_string().contains(words);
        if findings.len() == expected.len() && findings.iter().zip(expected).all(fits) {
            return Ok(());
        }
        let is_false = |it: &Finding| it.check != Check::Incomplete && expected.iter().all(|one| one.0 != it.check);
        if findings.iter().any(is_false) || Instant::now() > give_up {
            return Err(format!("{who}: expected {expected:?}, and got: {line}"));
        }
    }
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    run_plain_and_keyed(async |ward| {
        ward.start("bela", &[], &["anna", "bela"]).await?;
        ward.assert_findings(&[("anna", &[]), ("bela", &[])], Some(("cora", &[], &[]))).await?;
        let members = ward.stage.query("anna", "members").await?;
        assert!(matches!(&members, Line::Members { members } if members.len() == 2), "{members}");
        Ok(())
    });
}

#[test]
fn udp_that_is_blocked_one_way_is_found_from_both_ends() {
    run_plain_and_keyed(async |ward| {
        ward.start("bela", &[], &["anna", "bela"]).await?;
        ward.lab.filter(1, "ip saddr != 10.77.0.1 meta l4proto udp drop")?;
        let bela = [(Check::UdpBlocked, "open UDP port 4871 from 10.77.0.2 to 10.77.0.1")];
        let cora = [(Check::UdpBlocked, "open UDP port 4871 from 10.77.0.3 to 10.77.0.1")];
        ward.assert_findings(&[("anna", &bela), ("bela", &bela)], Some(("cora", PEERS, &cora))).await
    });
}

#[test]
fn blocked_tcp_is_found_from_both_ends() {
    run_plain_and_keyed(async |ward| {
        ward.start("bela", &[], &["anna", "bela"]).await?;
        ward.lab.filter(1, "tcp dport 4871 drop")?;
        let bela = [(Check::TcpBlocked, "open TCP port 4871 from 10.77.0.2 to 10.77.0.1")];
        let cora = [(Check::TcpBlocked, "open TCP port 4871 from 10.77.0.3 to 10.77.0.1")];
        ward.assert_findings(&[("anna", &bela), ("bela", &bela)], Some(("cora", PEERS, &cora))).await
    });
}

#[test]
fn holes_at_an_mtu_of_1280_and_of_1450_are_found() {
    run_plain_and_keyed(async |ward| {
        ward.start("bela", &[], &["anna", "bela"]).await?;
        ward.lab.filter(1, "ip saddr 10.77.0.2 meta length > 1280 drop; meta length > 1450 drop")?;
        let bela = [(Check::PathMtu, "more than 1280 bytes from bela (10.77.0.2:4871) to anna")];
        let cora = [(Check::PathMtu, "and anna (10.77.0.1:4871) hang")];
        ward.assert_findings(&[("anna", &bela), ("bela", &bela)], Some(("cora", PEERS, &cora))).await
    });
}

#[test]
fn a_clock_that_is_an_hour_off_is_found() {
    run_plain_and_keyed(async |ward| {
        // The program `faketime` forks, so that the node would outlive the test. Only its library is used.
        let asked = std::process::Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]).output();
        let library = String::from_utf8(asked.map_err(|why| format!("install faketime: {why}"))?.stdout).unwrap();
        let env = [("LD_PRELOAD", library.trim()), ("FAKETIME", "+1h"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
        ward.start("bela", &env, &["anna", "bela"]).await?;
        let ahead = [(Check::Clock, "bela (10.77.0.2:4871) is 3600.0 s ahead")];
        let behind = [(Check::Clock, "anna (10.77.0.1:4871) is 3600.0 s behind")];
        ward.assert_findings(&[("anna", &ahead), ("bela", &behind)], Some(("cora", &[], &ahead))).await
    });
}

#[test]
fn two_of_one_name_are_found() {
    run_plain_and_keyed(async |ward| {
        let taken = [(Check::DuplicateName, "10.77.0.3:4871 and 10.77.0.1:4871 both have the name anna")];
        ward.start("bela", &[], &["anna", "bela"]).await?;
        let only_bela = [("UNISONO_PEERS", "10.77.0.2:4871"), ("UNISONO_BROADCAST", "false")];
        ward.assert_findings(&[], Some(("anna", &only_bela, &taken))).await?;
        let mut apart = ProcessHarness::new();
        apart.start("second", ward.command(3, "node", "anna", PEERS))?;
        apart.wait_until("the second anna gives up", LONG, |seen| seen["second"].ended).await?;
        ward.assert_findings(&[("anna", &[(Check::DuplicateName, "10.77.0.3:4871")])], None).await
    });
}

#[test]
fn another_key_is_found() {
    run_plain_and_keyed(async |ward| {
        let key = new_key();
        ward.start("bela", &[("UNISONO_KEYS", &key)], &["bela"]).await?;
        let bela = [(Check::OtherKey, "10.77.0.2:4871")];
        // anna hears beacons of bela meanwhile.
        let env = [("UNISONO_PEERS", "10.77.0.2:4871"), ("UNISONO_BROADCAST", "false")];
        ward.assert_findings(&[], Some(("cora", &env, &bela))).await?;
        ward.assert_findings(&[("anna", &bela)], None).await
    });
}

#[test]
fn a_network_without_broadcast_is_found() {
    run_plain_and_keyed(async |ward| {
        (1..=3).try_for_each(|host| ward.lab.filter(host, "ip daddr 10.77.0.255 drop"))?;
        ward.start("bela", PEERS, &["anna", "bela"]).await?;
        let (missed, alone) = ([(Check::Broadcast, "do not reach bela")], [(Check::Broadcast, "no other node")]);
        ward.assert_findings(&[("anna", &missed)], Some(("cora", &[], &alone))).await
    });
}

#[test]
fn a_wrong_advertised_address_is_found() {
    run_plain_and_keyed(async |ward| {
        let env = [("UNISONO_ADVERTISE", "10.77.0.99"), PEERS[0]];
        ward.assert_findings(&[], Some(("cora", &env, &[(Check::Advertise, "probably 10.77.0.3")]))).await?;
        ward.start("bela", &env, &["bela"]).await?;
        let anna = [(Check::Advertise, "advertises 10.77.0.99:4871")];
        ward.assert_findings(&[("anna", &anna), ("bela", &[(Check::Advertise, "probably 10.77.0.2")])], None).await
    });
}
