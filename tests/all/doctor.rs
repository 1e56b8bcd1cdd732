//! The doctor in simulated clusters and on loopback. Probe reports that take seconds are in
//! `tests/realtime/doctor.rs`, and firewalls in `tests/hosts/doctor.rs`.

use std::time::Duration;

use unisono::config::Preset;
use unisono::discovery::ask;
use unisono::doctor::{Check, Finding, RoundTripError};
use unisono::error::OperateError;
use unisono::internal::testkit::Rng;
use unisono::security::{Key, Mode};
use unisono::testkit::Skew;
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Cluster, Config, NodeId};

use crate::workloads::doctor::assert_finds;
use crate::workloads::{SECOND, sample};

async fn three(cluster: &TestCluster, has_key: bool) -> [Cluster; 3] {
    let mut config = Config { preset: Some(Preset::Lan), ..Config::default() };
    config.security.keys.extend(has_key.then(key));
    let nodes = cluster.start_all(["larry", "gary", "harry"], move |builder| builder.config(config.clone())).await;
    cluster.settle().await.unwrap();
    nodes.unwrap()
}

fn key() -> Key {
    let mut rng = Rng::new(1);
    Key::from_bytes(&std::array::from_fn::<u8, 32, _>(|_| rng.next().to_be_bytes()[0])).unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn each_fault_is_found_with_its_direction_and_only_while_it_lasts() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let [larry, gary, harry] = three(&cluster, cluster.seed() == 1).await;
        let way = format!("from {} to {}", larry.address().ip(), gary.address().ip());
        for (rule, check, words) in [
            (NetworkRule::no_datagrams(), Check::UdpBlocked, &*way),
            (NetworkRule::streams_refused(), Check::TcpBlocked, &way),
            (NetworkRule::largest_datagram(1_000), Check::PathMtu, "more than 1028 bytes from larry"),
        ] {
            let began = cluster.elapsed();
            let fault = cluster.network().add(rule.from(&[cluster.index("larry")]).to(&[cluster.index("gary")]));
            let (one, again, other, third) =
                tokio::join!(larry.doctor(), larry.doctor(), gary.doctor(), harry.doctor());
            [one, again, other].into_iter().for_each(|findings| assert_finds(&findings.unwrap(), &[(check, words)]));
            assert_finds(&third.unwrap(), &[]);
            drop(fault);
            assert_finds(&larry.doctor().await.unwrap(), &[]);
            assert!(cluster.elapsed() - began < 5 * SECOND);
        }
        cluster.set_skew("gary", Skew::from_millis(-2_000));
        cluster.unplug("harry");
        assert_finds(&larry.doctor().await.unwrap(), &[(Check::Clock, "2.0 s behind"), (Check::Unreachable, "harry")]);
        assert_eq!(harry.doctor().await, Err(OperateError::Gone(unisono::member::Ended::Stopped)));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn loss_delay_and_a_pause_cause_no_false_finding() {
    TestCluster::run_seeds(sample(0..12), |cluster| async move {
        let [larry, ..] = three(&cluster, cluster.seed() % 2 == 1).await;
        let delay = NetworkRule::delay(Delay::Uniform(Duration::ZERO, SECOND * 3 / 4));
        // Such delays are too long for the preset.
        for (rule, true_finding) in [(NetworkRule::loss(0.2), None), (delay, Some(Check::RoundTrip))] {
            let _fault = cluster.network().add(rule);
            let findings = larry.doctor().await.unwrap();
            let is_true = |check| check == Check::Incomplete || Some(check) == true_finding;
            assert!(findings.iter().all(|it| is_true(it.check)), "{findings:#?}");
        }
        cluster.settle().await.unwrap();
        cluster.pause("gary");
        assert_finds(
            &larry.doctor().await.unwrap(),
            &[(Check::Unreachable, "gary is Down"), (Check::Incomplete, "gary")],
        );
    });
}

#[test]
fn the_mode_prefer_and_members_without_the_key_are_named() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = three(&cluster, false).await;
        for ring in [larry.keyring(), gary.keyring()] {
            ring.set_mode(Mode::Prefer).await.unwrap();
            ring.add(key()).await.unwrap();
        }
        let expected = [(Check::PlainTraffic, "`require`"), (Check::PlainTraffic, "with harry")];
        assert_finds(&larry.doctor().await.unwrap(), &expected);
        larry.keyring().forced().set_mode(Mode::Require).await.unwrap();
        assert_finds(&larry.doctor().await.unwrap(), &[(Check::OtherKey, "uses no cluster key")]);
    });
}

#[test]
fn a_round_trip_is_that_between_the_two_named_nodes() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let nodes = three(&cluster, cluster.seed() == 1).await;
        let [larry, gary, harry] = nodes.each_ref().map(Cluster::node);
        let between = |rule: NetworkRule| rule.between(&[cluster.index("gary")], &[cluster.index("harry")]);
        let _far = cluster.network().add(between(NetworkRule::delay(Delay::Fixed(SECOND / 50))));
        for asker in &nodes {
            assert!((40..45).contains(&asker.round_trip(gary, harry).await.unwrap().as_millis()));
            assert!(asker.round_trip(gary, larry).await.unwrap() < SECOND / 200);
            assert_eq!(asker.round_trip(gary, gary).await, Ok(Duration::ZERO));
        }
        let _cut = cluster.network().add(between(NetworkRule::no_datagrams()));
        let lost = RoundTripError::NoAnswer { from: gary.clone(), to: harry.clone() };
        assert_eq!(nodes[0].round_trip(gary, harry).await, Err(lost));
        let mary = NodeId::new("mary").unwrap();
        assert_eq!(nodes[0].round_trip(gary, &mary).await, Err(RoundTripError::Unknown(mary)));
        cluster.crash("harry");
        cluster.settle().await.unwrap();
        assert_eq!(nodes[0].round_trip(gary, harry).await, Err(RoundTripError::Down(harry.clone())));
    });
}

#[tokio::test]
async fn settings_that_prevent_the_start_are_found() {
    let mut config = Config { cluster: "test".into(), net: "203.0.113.0/24".into(), ..Config::default() };
    config.security.mode = Some(unisono::security::Mode::Off);
    let findings = config.doctor().await;
    assert_finds(&findings, &[(Check::Subnet, "127.0.0.1")]);
    let findings = Config { peers: vec!["app".to_owned()], ..Config::default() }.doctor().await;
    assert_finds(&findings, &[(Check::PortUnknown, "own_port")]);
    assert!(findings[0].to_string().starts_with("error (port_unknown): "));
    let json = serde_json::to_string(&findings).unwrap();
    assert!(json.starts_with(r#"[{"check":"port_unknown","severity":"error","problem":"#), "{json}");
    assert_eq!(serde_json::from_str::<Vec<Finding>>(&json).unwrap(), findings);
}

/// The findings of a node whose only strategy has failed this often, and then hangs.
async fn after_failures(failures: u32, error: String) -> Vec<Finding> {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    let (mut events, lookups) = (node.events(), std::sync::atomic::AtomicU32::new(0));
    let lookup = ask("inventory", move || {
        let (fails, error) = (lookups.fetch_add(1, std::sync::atomic::Ordering::Relaxed) < failures, error.clone());
        async move { if fails { Err(error) } else { std::future::pending().await } }
    });
    node.set_discovery([Box::new(lookup) as _]);
    while node.discovery().iter().all(|strategy| strategy.failures < failures) {
        events.next().await;
    }
    tokio::spawn(async move { node.doctor().await }).await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_strategy_is_stale_after_three_failures() {
    assert_finds(&after_failures(2, "no route".to_owned()).await, &[]);
    assert_finds(&after_failures(3, "no route".to_owned()).await, &[(Check::DiscoveryStale, "no route")]);
}

#[tokio::test(start_paused = true)]
async fn errors_that_waiting_does_not_mend_are_found_at_once() {
    let refused = "the API server refuses (403): forbidden; give the service account a role";
    assert_finds(&after_failures(1, refused.to_owned()).await, &[(Check::Rbac, "a role")]);
    assert_finds(&after_failures(1, "app has no port; add one".to_owned()).await, &[(Check::PortUnknown, "add one")]);
}

#[cfg(feature = "kubernetes")]
#[tokio::test(start_paused = true)]
async fn a_refusal_of_kubernetes_and_a_missing_token_are_found_at_once() {
    use unisono::discovery::KubernetesError;
    let refused = KubernetesError::Forbidden { code: 403, message: "forbidden".to_owned(), what: "pods" };
    assert_finds(&after_failures(1, refused.to_string()).await, &[(Check::Rbac, "`list` and `watch` pods")]);
    let missing =
        KubernetesError::ServiceAccount { path: "token".to_owned(), why: std::io::ErrorKind::NotFound.into() };
    assert_finds(&after_failures(1, missing.to_string()).await, &[(Check::Rbac, "mount the service account")]);
}

#[test]
fn a_path_that_opens_during_the_probe_report_is_not_reported_as_blocked() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let [larry, ..] = three(&cluster, cluster.seed() % 2 == 1).await;
        let add = |rule: NetworkRule| {
            cluster.network().add(rule.from(&[cluster.index("larry")]).to(&[cluster.index("gary")]))
        };
        let faults = [NetworkRule::no_datagrams(), NetworkRule::streams_refused()].map(add);
        let heal = async move {
            tokio::time::sleep(SECOND).await;
            drop(faults);
        };
        assert_finds(&tokio::join!(larry.doctor(), heal).0.unwrap(), &[]);
    });
}
