//! Tests of the builder: the settings that it collects, and those that `start` refuses.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::*;
use crate::cluster::role::RoleContext;
use crate::configuration::{Config, ConfigError, MonitorConfig, Preset, TimingConfig};
use crate::encryption::Mode;
use crate::engine::FoundingConfig;
use crate::roles::{Balance, RoleSpec};
use crate::start::StartError;

fn open_cluster() -> Builder {
    Cluster::builder().name("test-builder").key_mode(Mode::Off).min_nodes(1)
}

async fn start_error(builder: Builder) -> StartError {
    builder.start().await.expect_err("this must not start")
}

#[tokio::test]
async fn wrong_settings_are_refused_before_anything_is_bound() {
    let builder = Cluster::builder().role(RoleSpec::new("gate-1").count(0));
    let StartError::Config(refused) = start_error(builder).await else { panic!("not a matter of configuration") };
    assert_eq!(refused.field(), "roles");

    let idle = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    let builder = Cluster::builder().role_kind("gate", idle).role_kind("gate", idle);
    let StartError::Config(refused) = start_error(builder).await else { panic!("not a matter of configuration") };
    assert_eq!(refused, ConfigError::KindTwice { kind: "gate".into() });
}

#[tokio::test]
async fn a_subnet_without_an_interface_is_named() {
    // TEST-NET-3 of RFC 5737: documentation only, on no host.
    let refused = start_error(open_cluster().net("203.0.113.0/24").port(21_180)).await;
    assert!(matches!(refused, StartError::Bind(_)), "{refused:?}");
    let message = refused.to_string();
    assert!(message.contains("net") && message.contains("203.0.113.0/24"), "{message}");
}

#[test]
fn a_start_without_a_runtime_is_an_error() {
    let mut start = pin!(Cluster::builder().start());
    let polled = start.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(matches!(polled, Poll::Ready(Err(StartError::NoRuntime))));
}

#[test]
fn settings_of_the_builder_are_those_of_the_configuration() {
    let timing = TimingConfig { suspicion: Some(Duration::from_secs(7)), ..TimingConfig::default() };
    let builder = Cluster::builder()
        .config(Config { cluster: "replaced".into(), ..Config::default() })
        .name("parking")
        .node("larry")
        .net("10.0.0.0/8")
        .port(5_000)
        .own_port(5_001)
        .bind("10.0.0.1")
        .advertise("10.0.0.1:5001")
        .preset(Preset::Wan)
        .timing(timing)
        .peer("10.0.0.5:4871")
        .broadcast(false)
        .role(RoleSpec::new("gate-1"))
        .balance(Balance::Sticky)
        .label("zone", "a")
        .stop_grace(Duration::from_secs(1))
        .converge_timeout(Duration::from_secs(2))
        .leave_timeout(Duration::from_secs(3))
        .own_thread(false)
        .stall_timeout(Duration::from_secs(4))
        .monitor(MonitorConfig::OFF);
    let expected = Config {
        recorder: Default::default(),
        security: Default::default(),
        cluster: "parking".into(),
        node: Some("larry".into()),
        balance: Balance::Sticky,
        labels: [("zone".to_owned(), "a".to_owned())].into(),
        net: "10.0.0.0/8".into(),
        port: 5_000,
        own_port: Some(5_001),
        bind: Some("10.0.0.1".into()),
        advertise: Some("10.0.0.1:5001".into()),
        preset: Some(Preset::Wan),
        timing,
        peers: vec!["10.0.0.5:4871".into()],
        discovery: vec![],
        broadcast: false,
        roles: vec![RoleSpec::new("gate-1")],
        stop_grace: Duration::from_secs(1),
        converge_timeout: Duration::from_secs(2),
        leave_timeout: Duration::from_secs(3),
        own_thread: false,
        stall_timeout: Duration::from_secs(4),
        monitor: MonitorConfig::OFF,
    };
    assert_eq!(builder.settings.config, expected);
}

fn founding_with(min_nodes: usize) -> FoundingConfig {
    FoundingConfig { min_nodes, ..FoundingConfig::default() }
}

fn settings_with(min_nodes: usize) -> Settings {
    Settings { founding: founding_with(min_nodes), ..Settings::default() }
}

fn min_nodes_of(builder: Builder) -> usize {
    builder.settings.founding.min_nodes
}

#[test]
fn min_nodes_survives_later_settings_that_leave_it_at_its_default() {
    let three = || Cluster::builder().min_nodes(3);
    assert_eq!(min_nodes_of(three()), 3);
    assert_eq!(min_nodes_of(three().settings(Settings::default())), 3);
    assert_eq!(min_nodes_of(three().settings(settings_with(1))), 3);
    assert_eq!(min_nodes_of(three().config(Config::default())), 3);
    assert_eq!(min_nodes_of(three().founding(FoundingConfig::default()).settings(Settings::default())), 3);

    let patient = FoundingConfig { wait: Duration::from_secs(8), ..FoundingConfig::default() };
    assert_eq!(three().founding(patient.clone()).settings.founding, FoundingConfig { min_nodes: 3, ..patient });
}

#[test]
fn a_later_min_nodes_overrides_an_earlier_one() {
    let three = || Cluster::builder().min_nodes(3);
    assert_eq!(min_nodes_of(three().founding(founding_with(5))), 5);
    assert_eq!(min_nodes_of(three().settings(settings_with(2))), 2);
    assert_eq!(min_nodes_of(three().min_nodes(1).settings(Settings::default())), 1);
    assert_eq!(min_nodes_of(Cluster::builder().founding(founding_with(5)).min_nodes(1)), 1);
    assert_eq!(min_nodes_of(three().founding(founding_with(5)).founding(FoundingConfig::default())), 3);
}

#[test]
fn without_a_call_of_min_nodes_later_settings_reset_it() {
    assert_eq!(min_nodes_of(Cluster::builder().founding(founding_with(3)).founding(FoundingConfig::default())), 0);
    assert_eq!(min_nodes_of(Cluster::builder().founding(founding_with(3)).settings(Settings::default())), 0);
    assert_eq!(min_nodes_of(Cluster::builder().settings(settings_with(3)).founding(FoundingConfig::default())), 0);
}

#[tokio::test]
async fn a_min_nodes_above_the_largest_cluster_is_refused() {
    let builder = Cluster::builder().port(0).min_nodes(5_000);
    let StartError::Config(refused) = start_error(builder).await else { panic!("not a matter of configuration") };
    assert_eq!(refused, ConfigError::MinNodes { value: 5_000 });
}
