//! Files and variables as people, editors and orchestrators write them: an ordinary one gives the same result as a
//! clean one, and an ambiguous one gets a message that names the cause.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::Value;
use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;
use unisono::config::{DiscoveryConfig, DiscoveryKind, Settings};
use unisono::error::ConfigError;
use unisono::security::Key;
use unisono::table::Named;
use unisono::testkit::TestCluster;
use unisono::{Cluster, Config, Lww};

use crate::support::scratch::ScratchDir;

/// The same text as editors and shells save it.
fn saved_forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    vec![
        ("clean", text.into()),
        ("no last line end", text.trim_end().into()),
        ("BOM", format!("\u{feff}{text}").into()),
        ("CR LF", text.replace('\n', "\r\n").into()),
        ("CR", text.replace('\n', "\r").into()),
        ("UTF-16 LE", windows.encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("UTF-16 BE", windows.encode_utf16().flat_map(u16::to_be_bytes).collect()),
        ("BOM and CR LF", windows.into()),
    ]
}

fn load_file(scratch: &ScratchDir, bytes: impl AsRef<[u8]>) -> Result<Settings, ConfigError> {
    std::fs::write(scratch.join("unisono.toml"), bytes).unwrap();
    Settings::from_toml_file(scratch.join("unisono.toml"))
}

fn load_variable(key: &str, value: &str) -> Result<Settings, ConfigError> {
    Settings::default().with_env([(format!("UNISONO_{key}"), value)])
}

/// The result of `run`, and the warnings that it logged.
fn with_warnings<T>(scratch: &ScratchDir, run: impl FnOnce() -> T) -> (T, String) {
    let writer = Arc::new(std::fs::File::create(scratch.join("log")).unwrap());
    // With a single subscriber, `tracing` disables a line for all threads if a thread without one logs it first.
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(writer).finish();
    let result = tracing::subscriber::with_default(subscriber, run);
    (result, std::fs::read_to_string(scratch.join("log")).unwrap())
}

#[test]
fn a_toml_file_is_read_however_it_was_saved() {
    let scratch = ScratchDir::new("toml-forms");
    let text = "# Zürich\ncluster = 'café' # ours\n[[roles]]\nname = 'gate'\narguments = '''\na\nb'''\n";
    for (form, bytes) in saved_forms(text) {
        assert_eq!(load_file(&scratch, bytes), Settings::from_toml_str(text), "{form}");
    }
    let error = load_file(&scratch, b"port = 1\ncluster = 'caf\xe9'").unwrap_err().to_string();
    assert!(error.contains("line 2") && error.contains("UTF-8"), "{error}");
}

#[test]
fn choices_and_units_in_a_file_have_any_case() {
    let text = "preset = 'LAN'\nbalance = 'Sticky'\nstop_grace = '5 Seconds'\nsecurity.mode = 'Prefer'\n\
        roles = [{ name = 'gate', partition = 'Majority', handover = 'MAKE_BEFORE_BREAK' }]\n\
        discovery = [{ kind = 'DNS', name = 'app', records = 'A+AAAA' }, { kind = 'Kubernetes', source = 'Pods' }]";
    assert_eq!(Settings::from_toml_str(text).unwrap(), Settings::from_toml_str(&text.to_lowercase()).unwrap());
    let config =
        Settings::from_toml_str("cluster = 'Shop'\nroles = [{ name = 'Gate', kind = 'Gate' }]").unwrap().config;
    assert_eq!((config.cluster.as_str(), config.roles[0].kind.as_str()), ("Shop", "Gate"));
}

#[test]
fn a_default_is_written_as_in_a_shell() {
    let scratch = ScratchDir::new("defaults");
    for reference in ["${NOT_SET:-shop}", "${NOT_SET:shop}", "${NOT_SET:=shop}", "${NOT_SET:-${NEITHER:-shop}}"] {
        let settings = load_file(&scratch, format!("cluster = \"{reference}\"")).unwrap();
        assert_eq!(settings.config.cluster, "shop", "{reference}");
    }
    assert_eq!(load_file(&scratch, "cluster = '${NOT_SET:?name it}'").unwrap_err().field(), "NOT_SET");
}

#[test]
fn a_variable_in_a_comment_is_not_read() {
    let scratch = ScratchDir::new("comments");
    let settings = load_file(&scratch, "# port = ${NOT_SET}\ncluster = '#${NOT_SET:1}' # it's ${NOT_SET}").unwrap();
    assert_eq!(settings.config, Config { cluster: "#1".into(), ..Config::default() });
}

#[test]
fn a_key_in_another_spelling_gets_the_right_proposal() {
    for key in ["own-port", "OWN_PORT", "ownPort", "onw_port", "my_own_port"] {
        let error = Settings::from_toml_str(&format!("{key} = 1")).unwrap_err().to_string();
        assert!(error.contains("did you mean `own_port`?"), "{error}");
    }
}

#[test]
fn a_duration_other_than_zero_needs_a_unit() {
    let error = Settings::from_toml_str("stop_grace = 30\ntiming.evict_after = 3600").unwrap_err().to_string();
    assert!(error.contains("stop_grace: 30 has no unit; write '30ms' for milliseconds, or '30s'"), "{error}");
    assert!(error.contains("timing.evict_after: 3600 has no unit"), "{error}");
    for (text, key) in [
        ("leave_timeout = '10'", "leave_timeout"),
        ("founding.wait = 10", "founding.wait"),
        ("storage.commit_interval = 10", "storage.commit_interval"),
        ("monitor.interval = 10", "monitor.interval"),
        ("discovery = [{ kind = 'srv', name = 'a', timeout = 10 }]", "discovery.timeout"),
        ("roles = [{ name = 'a' }, { name = 'b', restarts.window = 10 }]", "roles.restarts.window"),
    ] {
        assert_eq!(Settings::from_toml_str(text).unwrap_err().field(), key);
    }
    let variables = [("STOP_GRACE", "10"), ("FOUNDING_WAIT", "'10'"), ("TIMING", "{ settle = 10 }")];
    let error = Settings::default().with_env(variables.map(|(key, value)| (format!("UNISONO_{key}"), value)));
    assert_eq!(error.unwrap_err().to_string().matches("10 has no unit").count(), 3);
    let clear = "port = 10\nstop_grace = 0\nleave_timeout = '10ms'\nroles = [{ name = '10', arguments = 10 }]";
    Settings::from_toml_str(clear).unwrap();
    load_variable("STOP_GRACE", "0").unwrap();
}

#[test]
fn the_loaders_reject_a_mangled_name_or_path_and_leave_values_in_code_alone() {
    for (text, field, cause) in [
        (r#"storage.data_dir = "D:\temp\node1""#, "storage.data_dir", "single quotes"),
        ("storage.data_dir = '$HOME/data'", "storage.data_dir", "begins with `$`"),
        ("recorder.file = '$TMP/run'", "recorder.file", "begins with `$`"),
        ("cluster = 'shop '", "cluster", "white space"),
        ("cluster = '$CLUSTER'", "cluster", "begins with `$`"),
        ("node = '$(POD_NAME)'", "node", "begins with `$`"),
        ("labels.zone = '$ZONE'", "labels", "begins with `$`"),
    ] {
        let error = Settings::from_toml_str(text).unwrap_err();
        assert!(error.field() == field && error.to_string().contains(cause), "{error}");
        assert!(!error.to_string().contains(char::is_control), "{error:?}");
    }
    for (key, value) in [("CLUSTER", "$CLUSTER"), ("STORAGE_DATA_DIR", "'$HOME/data'"), ("NODE", "a\u{1b}b")] {
        assert!(matches!(load_variable(key, value), Err(ConfigError::Text { .. })), "{key}");
    }
    for text in ["cluster = 'my shop$'", r"storage.data_dir = 'D:\temp\$node'"] {
        Settings::from_toml_str(text).unwrap();
    }
    let in_code = Settings::from(Config { cluster: "$shop ".into(), ..Config::default() });
    assert_eq!(in_code.with_env([("UNISONO_NODE", "larry")]).unwrap().config.cluster, "$shop ");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_file_has_a_size_limit() {
    let scratch = ScratchDir::new("size");
    let comment = |bytes: usize| "#".repeat(bytes);
    assert_eq!(Settings::from_toml_str(&comment(2 << 20)), Ok(Settings::default()));
    for result in [load_file(&scratch, comment((2 << 20) + 1)), Settings::from_toml_str(&comment((2 << 20) + 1))] {
        assert!(result.unwrap_err().to_string().contains("2048 KiB"));
    }
}

#[test]
fn a_long_wrong_value_gets_a_short_message() {
    let scratch = ScratchDir::new("long");
    let long = "x".repeat(10_000);
    let lines = ["port = 'X'", "X = 1", "port = X", "net = 'X'", "bind = 'X'", "advertise = 'X'", "peers = ['X']"];
    let more = ["labels.a = 'X'", "roles = [{ name = 'X' }]", "security.key_file = 'X'", "port = ${X}"];
    let files = lines.iter().chain(&more).map(|line| (*line, load_file(&scratch, line.replace('X', &long))));
    let variables = ["PORT", "LABELS", "ROLES", "PEERS"].map(|key| (key, load_variable(key, &long)));
    for (case, settings) in files.chain(variables) {
        let bytes = settings.and_then(|settings| settings.check()).unwrap_err().to_string().len();
        assert!(bytes < 2_000, "{case}: {bytes} bytes");
    }
}

#[test]
fn every_variable_is_read_in_its_usual_spellings() {
    let key = Key::generate().unwrap().expose_base64();
    let mut cases: Vec<(&str, &str, &[&str])> = vec![
        ("PRESET", "lan", &["LAN", "Lan"]),
        ("BALANCE", "sticky", &["STICKY"]),
        ("KEY_MODE", "prefer", &["Prefer"]),
        ("PEERS", "a:1,b", &["a:1 b", "a:1, b,", "a:1;b", "a:1\r\nb", "a:1\tb", "\"a:1\", \"b\""]),
        ("NET", "10.0.0.0/8,fd00::/64", &["10.0.0.0/8 fd00::/64", "10.0.0.0/8; fd00::/64;"]),
        ("LABELS", "zone=a,disk=ssd", &["zone = a, disk = ssd,"]),
        ("DISCOVERY", "[{ kind = 'local' }]", &["[{ kind = \"Local\" }]"]),
        ("ROLES", "[{ name = 'gate' }]", &["[\r\n{ name = 'gate' },\r\n]"]),
        ("TIMING", "{ settle = '70ms' }", &["{ settle = '70MS' }"]),
    ];
    let others = [("BIND", "eth0"), ("ADVERTISE", "10.0.0.1:1"), ("KEY", &key), ("KEYS", &key)];
    cases.extend(others.map(|(key, value)| (key, value, &[][..])));
    cases.extend(["KEY_FILE", "RECORD", "STORY_DIR"].map(|key| (key, "/My Files", &[][..])));
    let numbers = ["PORT", "OWN_PORT", "MONITOR_HISTORY", "MONITOR_CPU_WEIGHT", "MONITOR_MEMORY_WEIGHT"];
    cases.extend(numbers.map(|key| (key, "7", &["07", "+7"][..])));
    cases.extend(["RECORD_MAX_BYTES", "FOUNDING_MIN_NODES"].map(|key| (key, "7", &["07"][..])));
    let durations = ["STOP_GRACE", "CONVERGE_TIMEOUT", "LEAVE_TIMEOUT", "STALL_TIMEOUT", "MONITOR_INTERVAL"];
    cases.extend(durations.map(|key| (key, "7s", &["7S", "7 s", "7 Seconds", "7000ms"][..])));
    cases.extend(["FOUNDING_WAIT", "FOUNDING_WAIT_FOR_DISKS"].map(|key| (key, "7s", &["7S"][..])));
    cases.extend(
        ["BROADCAST", "DECLARATIVE_ROLES", "OWN_THREAD", "MONITOR"]
            .map(|key| (key, "false", &["False", "0", "no", "OFF"][..])),
    );
    let switches =
        ["CORDONED", "RECORD_HASH_VALUES", "FOUNDING_JOIN_ONLY", "FOUNDING_NON_VOTING", "FOUNDING_CONFIRM_ALONE"];
    cases.extend(switches.map(|key| (key, "true", &["TRUE", "1", "Yes", "on"][..])));
    for (key, clean, spellings) in cases {
        let expected = load_variable(key, clean).unwrap();
        assert_ne!(expected, Settings::default(), "{key}");
        let wrapped = [format!(" {clean}\r\n"), format!("\"{clean}\""), format!("\u{feff}{clean}")];
        for value in spellings.iter().copied().chain(wrapped.iter().map(String::as_str)) {
            assert_eq!(load_variable(key, value).as_ref(), Ok(&expected), "{key}={value:?}");
        }
    }
}

#[test]
fn a_doubtful_variable_keeps_its_meaning_and_gets_a_warning() {
    let scratch = ScratchDir::new("doubtful");
    for (value, kept) in [("zone=a disk=ssd", "a disk=ssd"), ("zone=a; disk = ssd", "a; disk = ssd")] {
        let (settings, log) = with_warnings(&scratch, || load_variable("LABELS", value).unwrap());
        assert_eq!(settings.config.labels, [("zone".to_owned(), kept.to_owned())].into());
        assert!(log.contains("\"zone=a,disk=ssd\""), "{log}");
    }
    assert_eq!(with_warnings(&scratch, || load_variable("LABELS", "site=New York,query=a=b").unwrap()).1, "");
    for name in ["\"shop\"", "shop # ours"] {
        let (settings, log) = with_warnings(&scratch, || load_variable("CLUSTER", name).unwrap());
        assert!(settings.config.cluster == name && log.contains("UNISONO_CLUSTER"), "{log}");
    }
    let (settings, log) = with_warnings(&scratch, || Settings::default().with_env([("unisono_port", "1")]).unwrap());
    assert!(settings == Settings::default() && log.contains("UNISONO_PORT"), "{log}");
}

#[test]
fn the_variables_that_kubernetes_sets_for_a_service_are_ignored() {
    let scratch = ScratchDir::new("links");
    for (key, value) in [("PORT", "tcp://10.0.0.1:4871"), ("PORT", "udp://[fd00::1]:1"), ("OWN_PORT", "tcp://a:1")] {
        let (settings, log) = with_warnings(&scratch, || load_variable(key, value));
        assert_eq!(settings, Ok(Settings::default()));
        assert!(log.contains(key) && log.contains("enableServiceLinks"), "{log}");
    }
    for key in ["SERVICE_HOST", "PORT_4871_TCP", "WEB_PORT", "WEB_SERVICE_PORT", "WEB_PORT_80_TCP"] {
        let loaded = with_warnings(&scratch, || load_variable(key, "tcp://10.0.0.1:80"));
        assert_eq!(loaded, (Ok(Settings::default()), String::new()), "{key}");
    }
}

#[tokio::test]
async fn a_hosts_file_is_read_however_it_was_saved() {
    let scratch = ScratchDir::new("hosts-forms");
    let mut forms = saved_forms("127.0.0.1:1 # Zürich\n127.0.0.1:2\n");
    forms.push(("commas", b"127.0.0.1:1, 127.0.0.1:2,\n".into()));
    forms.push(("Latin-1", b"# Z\xfcrich\n127.0.0.1:1\n127.0.0.1:2".into()));
    let strategies = forms.iter().map(|(form, bytes)| {
        std::fs::write(scratch.join(form), bytes).unwrap();
        DiscoveryConfig {
            id: Some((*form).into()),
            ..DiscoveryConfig::new(DiscoveryKind::File { path: scratch.join(form) })
        }
    });
    let config = Config { port: 0, discovery: strategies.collect(), ..Config::default() };
    let node = Cluster::builder().config(config).name("test").start().await.unwrap();
    let expected = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    for (form, _) in forms {
        let is_read = || {
            node.discovery().iter().filter(|strategy| strategy.name == form).any(|strategy| {
                assert_eq!(strategy.error, None, "{form}");
                expected.iter().all(|address| strategy.found.contains(address))
            })
        };
        scratch.poll_until(form, is_read).await;
    }
}

#[tokio::test]
async fn a_key_file_is_read_however_it_was_saved() {
    let scratch = ScratchDir::new("key-forms");
    let keys = [Key::generate().unwrap(), Key::generate().unwrap()];
    let [new, old] = keys.each_ref().map(Key::expose_base64);
    let mut forms = saved_forms(&format!("{new} # since März\n{old}\n"));
    forms.push(("Latin-1", [b"# M\xe4rz\n", format!("{new}, {old}").as_bytes()].concat()));
    let start = |bytes: Vec<u8>| {
        std::fs::write(scratch.join("keys"), bytes).unwrap();
        Cluster::builder().name("test").port(0).key_file(scratch.join("keys")).start()
    };
    for (form, bytes) in forms {
        assert_eq!(start(bytes).await.unwrap().keyring().ids(), keys.each_ref().map(Key::id), "{form}");
    }
    // A key that was meant to be commented out must not count.
    let error = start(format!("{new}\n;{old}").into()).await.unwrap_err().to_string();
    assert!(error.contains("line 2"), "{error}");
}

#[test]
fn a_value_of_any_depth_gets_the_error_of_one_that_is_too_deep() {
    TestCluster::run(1, async |cluster| {
        let node = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let table = node.table::<u8, Lww<Value, Named>>("documents").unwrap();
        let insert = |depth: usize| {
            let mut value = (0..depth).fold(Value::Null, |inner, _| Value::Array(vec![inner]));
            let result = table.insert(&0, &value).map(drop);
            // Dropping it whole would overflow the stack too.
            while let Some(inner) = value.as_array_mut().and_then(Vec::pop) {
                value = inner;
            }
            result
        };
        assert_eq!(insert(256), Ok(()));
        assert!(insert(300).unwrap_err().to_string().contains("256 levels"));
        assert_eq!(insert(30_000), insert(300));
    });
}

#[test]
fn storage_is_set_by_a_file_and_by_variables() {
    let scratch = ScratchDir::new("storage-forms");
    for (form, bytes) in
        saved_forms("[storage]\ndata_dir = '${NOT_SET:-/var/lib}/café 1'\nadopt_stale = true\ndetach = true\n")
    {
        let storage = load_file(&scratch, bytes).unwrap().storage;
        assert!(storage.detach, "{form}");
        assert_eq!((storage.data_dir, storage.adopt_stale), (Some("/var/lib/café 1".into()), true), "{form}");
    }
    let data_dir = |value| load_variable("STORAGE_DATA_DIR", value).unwrap().storage.data_dir;
    assert_eq!(["/data", " \"/data\"\r", ""].map(data_dir), [Some("/data".into()), Some("/data".into()), None]);
    for (form, bytes) in saved_forms("[storage]\ncommit_interval = '1s'\n") {
        assert_eq!(load_file(&scratch, bytes).unwrap().storage.commit_interval.as_millis(), 1_000, "{form}");
    }
    assert_eq!(load_variable("STORAGE_COMMIT_INTERVAL", "250ms").unwrap().storage.commit_interval.as_millis(), 250);
    assert!(load_variable("STORAGE_DETACH", "true").unwrap().storage.detach);
    assert!(load_variable("STORAGE_ADOPT_STALE", "Yes").unwrap().storage.adopt_stale);
}

#[test]
fn a_wrong_setting_of_storage_is_named() {
    let in_file = |text| Settings::from_toml_str(text).and_then(|settings| settings.check()).unwrap_err();
    let errors = [
        (in_file("[storage]\ndatadir = '/data'"), "did you mean `data_dir`?"),
        (in_file("[storgae]\ndata_dir = '/data'"), "did you mean `storage`?"),
        (in_file("data_dir = '/data'"), "into the `[storage]` table"),
        (in_file("[storage]\nadopt_stale = 'true'"), "without quotes"),
        (in_file("[storage]\ncommit_interval = '2s'"), "storage.commit_interval"),
        (in_file("commit_interval = '1s'"), "into the `[storage]` table"),
        (in_file("[storage]\ndata_dir = 7"), "data_dir = 7"),
        (load_variable("STORAGE_ADOPT_STALE", "maybe").unwrap_err(), "`true` or `false`"),
    ];
    for (error, text) in errors {
        assert!(error.to_string().contains(text), "{error}");
    }
    for (file, text) in
        [("storage.data_dir = ''", "the path is empty"), ("storage.data_dir = '~/data'", "the full path")]
    {
        let (error, text) = (in_file(file), if cfg!(feature = "storage") { text } else { "the feature `storage`" });
        assert!(error.field() == "storage.data_dir" && error.to_string().contains(text), "{error}");
    }
}

/// Release 0.1.5 wrote the file.
#[test]
fn settings_that_a_release_has_serialized_are_read() {
    let mut defaults = Settings::from(Config { cluster: "unisono".into(), ..Config::default() });
    defaults.declarative_roles = false;
    defaults.founding.min_nodes = 1;
    defaults.founding.wait_for_disks = std::time::Duration::from_secs(10);
    assert_eq!(serde_json::from_str::<Settings>(include_str!("golden/settings-0.1.5.json")).unwrap(), defaults);
}

#[test]
fn a_misplaced_key_or_table_gets_a_hint() {
    let tables =
        ["[timing]", "[founding]", "[storage]", "[security]", "[[roles]]\nname = 'a'", "[[discovery]]\nkind = 'local'"];
    for (table, key) in tables.into_iter().flat_map(|table| [(table, "cluster"), (table, "net")]) {
        let error = Settings::from_toml_str(&format!("{table}\n{key} = 'a'")).unwrap_err().to_string();
        assert!(error.contains(&format!("`{key}` is a top-level key; move it up")), "{error}");
    }
    let error = Settings::from_toml_str("[discovery]\nkind = 'local'").unwrap_err().to_string();
    assert!(error.contains("write `[[discovery]]`"), "{error}");
}

#[tokio::test]
async fn a_host_name_in_bind_is_blamed_on_bind() {
    let error = unisono::Cluster::builder().name("test").port(0).bind("localhost").start().await.unwrap_err();
    assert_eq!(error.field(), "bind");
    assert!(error.to_string().contains("not a host name") && !error.to_string().contains("`net`"), "{error}");
}
