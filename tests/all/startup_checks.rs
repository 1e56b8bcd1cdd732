//! A node starts safely, or not at all: what `Builder::check` and `Builder::start` refuse.

use unisono::config::{FoundingConfig, Preset, Settings};
use unisono::doctor::Severity;
use unisono::error::{KeyError, KeyringError, StartError, StartupProblem};
use unisono::security::{Key, Mode};
use unisono::testkit::LoopbackCluster;
use unisono::{Builder, Cluster, Config, RoleSpec};

use crate::support::scratch::ScratchDir;

/// TEST-NET-3 of RFC 5737, which is on no host.
const NET: &str = "203.0.113.0/24";
const NETWORKED: [&str; 2] = ["security", "founding.min_nodes"];

fn named() -> Builder {
    Cluster::builder().name("test-checks").port(0)
}

fn from_toml(text: &str) -> Builder {
    Cluster::builder().settings(Settings::from_toml_str(text).unwrap())
}

/// The settings that the refusal names.
async fn refused(builder: Builder) -> Vec<String> {
    match builder.check().await {
        Ok(()) => Vec::new(),
        Err(StartError::Refused(all)) => all.problems().iter().map(|problem| problem.field().to_owned()).collect(),
        Err(other) => panic!("{other}"),
    }
}

#[tokio::test]
async fn one_error_lists_all_that_is_missing_before_the_disk_is_opened() {
    let scratch = ScratchDir::new("refused-start");
    let builder = Cluster::builder().net(NET).record(scratch.join("recording"));
    let builder = if cfg!(feature = "storage") { builder.data_dir(scratch.join("data")) } else { builder };
    let error = builder.start().await.unwrap_err();
    let StartError::Refused(all) = &error else { panic!("{error}") };
    assert_eq!(all.problems(), [StartupProblem::NoClusterName, StartupProblem::NoKey, StartupProblem::NoBootstrapRule]);
    // A `main` that returns the error prints its `Debug` form.
    for text in [error.to_string(), format!("{error:?}")] {
        for part in ["is called `unisono`", "openssl rand -base64 32", "security.mode = \"off\"", "with_env"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
    assert_eq!(scratch.read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn a_node_is_networked_if_it_may_bind_or_advertise_another_address_than_loopback() {
    let anywhere = || named().net("0.0.0.0/0");
    for builder in [named(), named().net("::1/128"), named().advertise("localhost"), anywhere().bind("127.0.0.1")] {
        assert_eq!(refused(builder).await, [""; 0]);
    }
    let wildcard = named().bind("0.0.0.0").advertise("127.0.0.1");
    let elsewhere = anywhere().advertise("127.9.9.9");
    for builder in
        [named().net(NET), anywhere(), wildcard, elsewhere, anywhere().bind("127.0.0.1").advertise("203.0.113.1")]
    {
        assert_eq!(refused(builder).await, NETWORKED);
    }
}

#[tokio::test]
async fn each_remedy_is_enough() {
    let with_rule = || named().net(NET).min_nodes(1);
    let key = || Key::generate().unwrap();
    for builder in
        [with_rule().key(key()), with_rule().key(key()).key_mode(Mode::Prefer), with_rule().key_mode(Mode::Off)]
    {
        assert_eq!(refused(builder).await, [""; 0]);
    }
    for rule in ["min_nodes = 1", "join_only = true", "non_voting = true"] {
        let text = format!("cluster = 'a'\nnet = '{NET}'\nsecurity.mode = 'Off'\nfounding.{rule}");
        assert_eq!(refused(from_toml(&text)).await, [""; 0], "{rule}");
    }
    assert_eq!(refused(with_rule().key(key()).founding(FoundingConfig::default())).await, [""; 0]);
}

#[tokio::test]
async fn the_mode_off_never_leaves_a_key_unused() {
    let error = named().key(Key::generate().unwrap()).key_mode(Mode::Off).check().await.unwrap_err();
    assert!(error.to_string().contains("`off` allows no cluster key"), "{error}");
    let node = named().key_mode(Mode::Off).start().await.unwrap();
    let (keyring, key) = (node.keyring(), Key::generate().unwrap());
    keyring.add(key).await.unwrap();
    assert_eq!(keyring.mode(), Mode::Require);
    assert_eq!(keyring.set_mode(Mode::Off).await, Err(KeyringError::Key(KeyError::ModeOff)));
}

#[tokio::test]
async fn a_node_on_loopback_may_have_only_peers_on_its_host() {
    assert_eq!(refused(named().peer("127.0.0.2:1").peer("localhost:2").peer("[::1]:3")).await, [""; 0]);
    let remote = named().peer("127.0.0.1:1").peer("203.0.113.5:4871");
    assert_eq!(refused(remote).await, ["net", NETWORKED[0], NETWORKED[1]]);
}

#[tokio::test]
async fn at_least_one_peer_has_the_ip_version_of_the_node() {
    assert_eq!(refused(named().peer("[::1]:1")).await, ["peers"]);
    assert_eq!(refused(named().peer("[::1]:1").peer("[::ffff:127.0.0.1]:1")).await, [""; 0]);
}

#[tokio::test]
async fn a_setting_below_the_labels_is_an_error_while_it_is_unset() {
    let labels = "[labels]\ncluster = 'b'\nnet = 'c'";
    assert_eq!(refused(from_toml(labels)).await, ["cluster", "cluster", "net", NETWORKED[0], NETWORKED[1]]);
    let complete = from_toml(labels).name("a").net(NET).key_mode(Mode::Off).min_nodes(1);
    assert_eq!(refused(complete).await, [""; 0]);
    LoopbackCluster::new().start("larry", |builder| builder.net(NET).label("net", "dmz")).await.unwrap();
}

#[tokio::test]
async fn an_unknown_variable_is_named_without_its_value() {
    let key = Key::generate().unwrap().expose_base64();
    let settings = Settings::default().with_env([("UNISONO_NET", NET), ("UNISONO_CLUSTER_KEY", &key)]).unwrap();
    let error = Cluster::builder().settings(settings).check().await.unwrap_err().to_string();
    assert!(error.contains("UNISONO_CLUSTER_KEY is not a setting") && error.contains("UNISONO_KEY?"), "{error}");
    assert!(!error.contains(&key));
}

#[tokio::test]
async fn calls_that_later_settings_have_discarded_are_an_error() {
    let early = || Cluster::builder().name("shop").role(RoleSpec::new("gate")).label("zone", "a");
    for builder in [early().settings(Settings::default()), early().config(Config::default())] {
        let error = builder.check().await.unwrap_err().to_string();
        assert!(error.contains("values of cluster, labels.zone, roles; make it the first call"), "{error}");
        assert!(error.contains("its name has been `unisono`"), "{error}");
    }
    let other_role = Settings::from_toml_str("cluster = 'a'\nlabels.zone = 'b'\n[[roles]]\nname = 'door'").unwrap();
    let error = early().settings(other_role).check().await.unwrap_err().to_string();
    assert!(error.contains("values of roles;") && !error.contains("`unisono`"), "{error}");
}

#[tokio::test]
async fn values_that_are_overridden_kept_or_set_again_are_not_discarded() {
    let loaded = || Settings::from_toml_str("cluster = 'a'\n[[roles]]\nname = 'gate'\ncount = 2").unwrap();
    let builders = [
        Cluster::builder().name("default").role(RoleSpec::new("gate")).settings(loaded()),
        Cluster::builder().key(Key::generate().unwrap()).min_nodes(3).settings(loaded()),
        Cluster::builder().peer("127.0.0.1:1").settings(loaded()).peer("127.0.0.1:2"),
        Cluster::builder().preset(Preset::Wan).settings(loaded()).preset(Preset::Lan),
    ];
    for builder in builders {
        assert_eq!(refused(builder).await, [""; 0]);
    }
    LoopbackCluster::new().start("larry", |builder| builder.settings(loaded())).await.unwrap();
}

#[tokio::test]
async fn the_doctor_marks_what_code_may_still_set() {
    let settings = Settings::from_toml_str("peers = ['203.0.113.5:4871']").unwrap();
    assert_eq!(settings.check(), Ok(()));
    let findings = settings.doctor().await;
    let severities: Vec<_> = findings.iter().map(|finding| finding.severity).collect();
    assert_eq!(severities, [Severity::Error, Severity::Note, Severity::Note, Severity::Note], "{findings:?}");
    assert!(findings[1..].iter().all(|finding| finding.problem.contains("unless the program sets this in code")));
}
