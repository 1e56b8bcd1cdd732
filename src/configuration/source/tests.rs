//! Files and variables of the environment: what they set, and how a wrong one is named.

use std::time::Duration;

use super::*;
use crate::configuration::{Config, MonitorConfig, Preset, TimingConfig};
use crate::roles::{Balance, RoleSpec};

#[test]
fn a_file_sets_what_it_names_and_nothing_else() {
    let text = r#"
        cluster = "parking"
        preset = "wan"
        balance = "off"
        broadcast = false
        peers = ["10.0.0.5:4871", "10.0.0.6:4871"]
        roles = [{ name = "gate-1", kind = "gate", count = 2 }, { name = "counter" }]
    "#;
    let config = Settings::from_toml_str(text).unwrap().config;
    let expected = Config {
        cluster: "parking".into(),
        preset: Some(Preset::Wan),
        balance: Balance::Off,
        broadcast: false,
        peers: vec!["10.0.0.5:4871".into(), "10.0.0.6:4871".into()],
        roles: vec![RoleSpec::new("gate-1").kind("gate").count(2), RoleSpec::new("counter")],
        ..Config::default()
    };
    assert_eq!(config, expected);
    assert_eq!(Settings::from_toml_str("").unwrap(), Settings::default());
}

#[test]
fn a_wrong_key_or_type_is_shown_with_its_line() {
    for (text, key, shown) in [
        ("prot = 1", "prot", "unknown field"),
        ("port = 70000", "port", "port = 70000"),
        ("port = \"4870\"", "port", "invalid type"),
        ("cluster = \"parking\"\n  net=5", "net", "line 2"),
        ("preset = \"moon\"", "preset", "moon"),
        ("balance = \"on\"", "balance", "on"),
        ("[[roles]]\nname = \"gate\"\nkind = \"gate\"\ncont = 2", "cont", "line 4"),
        ("[monitor]\ncpu_weight = nan", "cpu_weight", "the weight is NaN"),
        ("[[roles]]\nkind = \"gate\"", "roles", "name"),
        ("cluster_net = \"10.0.0.0/8\"", "cluster_net", "did you mean `net`?"),
        ("[roles]\nname = \"gate\"", "roles", "write `[[roles]]`"),
        ("[[roles]]\nname = \"gate\"\npartition = \"quorum\"", "partition", "{ quorum = 3 }"),
        ("net = ", "net", "net"),
        ("\u{feff}port = '4870'", "port", "without quotes\nfix"),
        ("broadcast = 'false'", "broadcast", "without quotes"),
        ("cluster =\u{a0}'shop'", "cluster", "a non-ASCII space, U+00A0"),
        ("cluster = “shop”", "cluster", "a typographic quote"),
        ("port = 1\u{200b}", "port", "an invisible character"),
    ] {
        let error = Settings::from_toml_str(text).unwrap_err();
        assert!(matches!(error, ConfigError::Toml { .. }), "{error:?}");
        assert_eq!(error.field(), key, "{error}");
        assert!(error.to_string().contains(shown) && error.to_string().contains("fix that line"), "{error}");
    }
}

#[test]
fn lists_and_tables_are_written_as_in_toml() {
    let roles = r#"[{ name = "gate-1", kind = "gate", count = 2 }]"#;
    let discovery = r#"[{ kind = "file", path = "peers" }]"#;
    let variables =
        [("UNISONO_ROLES", roles), ("UNISONO_DISCOVERY", discovery), ("UNISONO_TIMING", "{ settle = '70ms' }")];
    let config = Settings::default().with_env(variables).unwrap().config;
    assert_eq!((config.roles[0].count, config.discovery.len()), (2, 1));
    assert_eq!(config.timing.settle, Some(Duration::from_millis(70)));
    for wrong in ["gate-1", "[{ name = 1 }]", "[]\nport = 1"] {
        assert_eq!(Settings::default().with_env([("UNISONO_ROLES", wrong)]).unwrap_err().field(), "UNISONO_ROLES");
    }
}

#[cfg(feature = "dns")]
#[test]
fn the_configuration_in_the_manual_is_valid() {
    let (_, from) = include_str!("../../../docs/operations.md").split_once("```toml\n").unwrap();
    let text = substitute_variables(from.split("```").next().unwrap(), |_| None).unwrap();
    let config = Settings::from_toml_str(&text).unwrap().config;
    Config { security: Default::default(), ..config.clone() }.check().unwrap();
    let crate::configuration::DiscoveryKind::Dns { name, .. } = &config.discovery[0].kind else { panic!("{config:?}") };
    assert_eq!(name, "app.default.svc.cluster.local");
}

#[test]
fn a_missing_file_is_named() {
    let error = Settings::from_toml_file("no/such/unisono.toml").unwrap_err();
    assert!(error.to_string().contains("no/such/unisono.toml"), "{error}");
}

#[test]
fn every_variable_is_read() {
    let config = Settings::default()
        .with_env([
            ("UNISONO_CLUSTER", "parking"),
            ("UNISONO_NODE", "larry"),
            ("UNISONO_NET", "10.0.0.0/8"),
            ("UNISONO_PORT", "5000"),
            ("UNISONO_OWN_PORT", "5001"),
            ("UNISONO_BIND", "10.0.0.1"),
            ("UNISONO_ADVERTISE", "10.0.0.1:5001"),
            ("UNISONO_PRESET", "wan"),
            ("UNISONO_BALANCE", "sticky"),
            ("UNISONO_PEERS", "10.0.0.5:4871, 10.0.0.6:4871,"),
            ("UNISONO_LABELS", "zone = a, disk=ssd,"),
            ("UNISONO_BROADCAST", "false"),
            ("UNISONO_STOP_GRACE", "1ms"),
            ("UNISONO_CONVERGE_TIMEOUT", "2s"),
            ("UNISONO_LEAVE_TIMEOUT", "1m 3s"),
            ("UNISONO_MONITOR", "false"),
            ("UNISONO_MONITOR_INTERVAL", "4000ms"),
            ("UNISONO_MONITOR_HISTORY", "5"),
            ("UNISONO_MONITOR_CPU_WEIGHT", "0.6"),
            ("UNISONO_MONITOR_MEMORY_WEIGHT", "0.7"),
            ("UNISONO_SERVICE_HOST", "10.96.0.1"),
            ("UNISONO_OWN_THREAD", "false"),
            ("UNISONO_STALL_TIMEOUT", "4ms"),
            ("PATH", "/bin"),
        ])
        .unwrap()
        .config;
    let expected = Config {
        security: Default::default(),
        recorder: Default::default(),
        cluster: "parking".into(),
        node: Some("larry".into()),
        labels: [("zone".into(), "a".into()), ("disk".into(), "ssd".into())].into(),
        net: "10.0.0.0/8".into(),
        port: 5_000,
        own_port: Some(5_001),
        bind: Some("10.0.0.1".into()),
        advertise: Some("10.0.0.1:5001".into()),
        preset: Some(Preset::Wan),
        timing: TimingConfig::default(),
        peers: vec!["10.0.0.5:4871".into(), "10.0.0.6:4871".into()],
        discovery: vec![],
        broadcast: false,
        balance: Balance::Sticky,
        roles: vec![],
        stop_grace: Duration::from_millis(1),
        converge_timeout: Duration::from_secs(2),
        leave_timeout: Duration::from_secs(63),
        own_thread: false,
        stall_timeout: Duration::from_millis(4),
        monitor: MonitorConfig {
            enabled: false,
            interval: Duration::from_secs(4),
            history: 5,
            cpu_weight: 0.6,
            memory_weight: 0.7,
        },
    };
    assert_eq!(config, expected);
    config.check().unwrap();
}

#[test]
fn a_wrong_variable_is_named_and_an_empty_one_is_unset() {
    for variable in [
        "UNISONO_PORT",
        "UNISONO_OWN_PORT",
        "UNISONO_PRESET",
        "UNISONO_BALANCE",
        "UNISONO_BROADCAST",
        "UNISONO_STOP_GRACE",
        "UNISONO_MONITOR_CPU_WEIGHT",
    ] {
        // `f64` would accept `nan`.
        let error = Settings::default().with_env([(variable, "nan")]).unwrap_err();
        assert_eq!(error.field(), variable);
        assert_eq!(Settings::default().with_env([(variable, " ")]).unwrap(), Settings::default());
    }
    for labels in ["zone", "zone=", "=a", "zone=a,zone=b", "zone=a,,disk"] {
        let error = Settings::default().with_env([("UNISONO_LABELS", labels)]).unwrap_err();
        assert_eq!(error.field(), "UNISONO_LABELS");
        assert!(error.to_string().contains(labels) && error.to_string().contains("zone=a,disk=ssd"), "{error}");
    }
    let error = Settings::default().with_env([("UNISONO_STOP_GRACE", "5 apples")]).unwrap_err();
    assert!(error.to_string().contains("\"5 apples\" is not a duration such as \"5s\""), "{error}");
    let error = Settings::default().with_env([("UNISONO_PORT", "4870 # ours")]).unwrap_err();
    assert!(error.to_string().contains("a comment must be on its own line"), "{error}");
}

#[test]
fn settings_have_the_keys_of_a_config_and_their_own() {
    let text =
        "port = 21000\ndeclarative_roles = false\n[founding]\nwait = '8s'\nmin_nodes = 3\n[[roles]]\nname = 'gate'\n";
    let variables =
        [("UNISONO_NODE", "larry"), ("UNISONO_FOUNDING_JOIN_ONLY", "true"), ("UNISONO_FOUNDING_WAIT", "2s")];
    let settings = Settings::from_toml_str(text).unwrap().with_env(variables).unwrap();
    let Settings { config, founding, .. } = &settings;
    assert!(!settings.declarative_roles);
    assert_eq!((config.port, config.node.as_deref(), config.roles[0].kind.as_str()), (21_000, Some("larry"), "gate"));
    assert_eq!((founding.wait.as_secs(), founding.min_nodes, founding.join_only), (2, 3, true));
    assert_eq!(serde_json::from_str::<Settings>(&serde_json::to_string(&settings).unwrap()).unwrap(), settings);
    assert!(serde_json::from_str::<Settings>(r#"{"prot": 1}"#).is_err());
    assert_eq!(Settings::from_toml_str("").unwrap(), Settings::default());
}

#[test]
fn a_wrong_founding_setting_is_named() {
    for (text, field, says) in [
        ("port = 1\n[founding]\nmin_node = 3", "min_node", "did you mean `min_nodes`"),
        ("port = 1\n[founding]\nwait = 'soon'", "wait", "line 3"),
        ("[foundng]\nwait = 0", "foundng", "did you mean `founding`"),
        ("declarative_role = true", "declarative_role", "did you mean `declarative_roles`"),
        ("cordond = true", "cordond", "did you mean `cordoned`"),
        ("[founding]\ncordoned = true", "cordoned", "is a top-level key"),
        ("founding.min_nodes = 5000", "founding.min_nodes", "use a number from 1 to 4096"),
        ("founding.wait = '2days'", "founding.wait", "out of range"),
    ] {
        let error = Settings::from_toml_str(text).and_then(|settings| settings.check()).unwrap_err();
        assert!(error.field() == field && error.to_string().contains(says), "{error}");
    }
}

#[test]
fn an_unknown_variable_leaves_the_settings_equal_and_is_noted_once() {
    let variables = [("UNISONO_COLOUR", "red")];
    let settings = Settings::default().with_env(variables).unwrap().with_env(variables).unwrap();
    assert_eq!(settings, Settings::default());
    assert_eq!(settings.ignored_variables.0.len(), 1);
}
