//! The log at the level `info`: one line for each change that an operator cares about, and a warning only for what
//! needs a person.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use unisono::RoleSpec;
use unisono::testkit::TestCluster;

use crate::workloads::entities;
use crate::workloads::idle;
use crate::workloads::sample;

/// Collects the lines of this thread as text: "INFO larry: gary joined". If a line has the field `cause`, that word
/// replaces the explanation after the colon: "INFO larry: gary went down (refused)".
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

/// The fields of a span or of a line that the test compares.
#[derive(Default)]
struct Fields {
    node: String,
    message: String,
    cause: Option<String>,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "node" => self.node = format!("{value:?}"),
            "message" => self.message = format!("{value:?}"),
            _ => {}
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "cause" {
            self.cause = Some(value.to_owned());
        }
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Log {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        let span = context.span(id).unwrap();
        span.extensions_mut().insert(fields);
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        if let Some(span) = context.event_span(event) {
            let extensions = span.extensions();
            extensions.get::<Fields>().unwrap().node.clone_into(&mut fields.node);
        }
        let Fields { node, mut message, cause } = fields;
        // Replica ids are random.
        if let Some((_, rest)) = message.strip_prefix("replica ").and_then(|rest| rest.split_once(' ')) {
            message = format!("replica ID {rest}");
        }
        if let Some(cause) = cause {
            let (what, _) = message.split_once(": ").unwrap();
            message = format!("{what} ({cause})");
        }
        self.0.lock().unwrap().push(format!("{} {node}: {message}", event.metadata().level()));
    }
}

/// Collects whole lines, with all their fields.
impl std::io::Write for Log {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().push(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// What this thread logs meanwhile at the level `warn`.
pub(crate) fn warnings_of(run: impl FnOnce()) -> String {
    let log = Log::default();
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_writer(Mutex::new(log.clone()));
    tracing::subscriber::with_default(subscriber.finish(), run);
    log.0.lock().unwrap().concat()
}

/// Three nodes start one after the other. The first one hosts the role and crashes; its successor leaves; the first
/// one restarts. Returns the successor and the last node.
async fn run_orderly_scenario(cluster: TestCluster) -> (String, String) {
    for name in ["larry", "gary", "harry"] {
        let setup = |builder: unisono::Builder| builder.role_kind("gate", idle).role(RoleSpec::new("gate"));
        cluster.start(name, setup).await.unwrap();
        cluster.settle().await.unwrap();
    }
    cluster.crash("larry");
    cluster.settle().await.unwrap();
    let successor = cluster.running("gate")[0].to_string();
    cluster.node(&successor).leave().await.unwrap();
    cluster.settle().await.unwrap();
    cluster.restart("larry").await.unwrap();
    cluster.settle().await.unwrap();
    // Surplus lines may come late.
    cluster.advance(Duration::from_secs(60)).await;
    let last = if successor == "gary" { "harry" } else { "gary" };
    (successor, last.to_owned())
}

#[cfg(feature = "slow-tests")]
#[test]
fn each_change_is_logged_once_and_only_a_crash_is_a_warning() {
    let log = Log::default();
    // With a single subscriber, `tracing` disables a line for all threads if a thread without one logs it first.
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::registry().with(LevelFilter::INFO).with(log.clone());
    let (successor, last) = tracing::subscriber::with_default(subscriber, || TestCluster::run(1, run_orderly_scenario));
    let mut expected = [
        "INFO larry: this node is ready",
        "INFO larry: role gate started on this node",
        "INFO larry: gary joined",
        "INFO larry: harry joined",
        "INFO gary: this node is ready",
        "INFO gary: larry joined",
        "INFO gary: harry joined",
        "INFO harry: this node is ready",
        "INFO harry: larry joined",
        "INFO harry: gary joined",
        "WARN gary: larry went down (refused)",
        "WARN harry: larry went down (refused)",
        "INFO SUCCESSOR: role gate started on this node",
        "INFO SUCCESSOR: this node is leaving the cluster",
        "INFO SUCCESSOR: role gate is moving from this node to LAST",
        "INFO SUCCESSOR: role gate stopped on this node: it was asked to stop",
        "INFO LAST: role gate started on this node",
        "INFO LAST: SUCCESSOR left",
        "INFO larry: this node is ready",
        "INFO larry: LAST joined",
        "INFO LAST: larry joined",
        "INFO LAST: replica ID was evicted: another process is now listening on its address",
    ]
    .map(|line| line.replace("SUCCESSOR", &successor).replace("LAST", &last));
    let mut lines = std::mem::take(&mut *log.0.lock().unwrap());
    expected.sort();
    lines.sort();
    assert_eq!(lines, expected);
}

#[test]
fn the_shards_of_an_entity_type_share_their_lines() {
    let log = Log::default();
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::registry().with(LevelFilter::INFO).with(log.clone());
    let scenario = async |cluster: TestCluster| {
        let setup = entities::Counters::default().setup(entities::spec());
        let larry = cluster.start("larry", setup.clone()).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.start("gary", setup).await.unwrap();
        cluster.settle().await.unwrap();
        larry.leave().await.unwrap();
        cluster.settle().await.unwrap();
    };
    tracing::subscriber::with_default(subscriber, || TestCluster::run(1, scenario));
    let mut lines = std::mem::take(&mut *log.0.lock().unwrap());
    lines.retain(|line| line.contains("count"));
    let expected = [
        "INFO larry: at least one shard of entity type count started on this node",
        "INFO larry: at least one shard of entity type count is moving from this node to gary",
        "INFO larry: at least one shard of entity type count stopped on this node: it was asked to stop",
        "INFO gary: at least one shard of entity type count started on this node",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn failures_of_roles_and_settings_that_are_not_in_force_are_warnings() {
    let log = Log::default();
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::registry().with(LevelFilter::INFO).with(log.clone());
    let scenario = async |cluster: TestCluster| {
        let setup = |builder: unisono::Builder| {
            builder.role_kind("gate", |_| async { Err("stuck".into()) }).role(RoleSpec::new("gate"))
        };
        cluster.start("larry", setup).await.unwrap();
        cluster.advance(Duration::from_secs(20)).await;
        let gary = cluster.start("gary", |builder| builder.balance(unisono::role::Balance::Off)).await.unwrap();
        cluster.advance(Duration::from_secs(5)).await;
        gary.remove_role("gate").await.unwrap();
        cluster.advance(Duration::from_secs(5)).await;
    };
    tracing::subscriber::with_default(subscriber, || TestCluster::run(1, scenario));
    let lines = log.0.lock().unwrap();
    for start in
        ["role gate stopped on this node: stuck", "larry gave up", "the cluster uses", "role gate is not running"]
    {
        assert!(lines.iter().any(|line| line.starts_with(&format!("WARN larry: {start}"))), "{start}: {lines:#?}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn members_that_leave_together_log_a_leave_for_each_other() {
    for (seed, count) in sample(0..24).zip((2..=5).cycle()) {
        let log = Log::default();
        let _second = Dispatch::new(NoSubscriber::new());
        let subscriber = tracing_subscriber::registry().with(LevelFilter::INFO).with(log.clone());
        let scenario = async |cluster: TestCluster| {
            let nodes = cluster.start_all(["n0", "n1", "n2", "n3", "n4"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            let mut leaves = tokio::task::JoinSet::new();
            for node in &nodes[..count] {
                let node = node.clone();
                leaves.spawn(async move { node.leave().await.unwrap() });
            }
            leaves.join_all().await;
            cluster.advance(Duration::from_secs(10)).await;
        };
        tracing::subscriber::with_default(subscriber, || TestCluster::run(seed, scenario));
        let lines = log.0.lock().unwrap();
        let left: Vec<_> = lines.iter().filter(|line| line.ends_with(" left")).collect();
        let distinct: std::collections::BTreeSet<_> = left.iter().collect();
        assert!(!lines.iter().any(|line| line.contains("went down")), "seed {seed}: {lines:#?}");
        assert!(left.len() == distinct.len() && left.len() >= count * (5 - count), "seed {seed}: {lines:#?}");
    }
}

#[test]
fn an_option_that_is_stored_as_none_has_one_warning_with_its_path() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Patch {
        limit: Option<Option<u8>>,
        note: Option<serde_json::Value>,
    }
    let file = std::env::temp_dir().join(format!("unisono-{}-null-in-option", std::process::id()));
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(std::fs::File::create(&file).unwrap())).finish();
    // With one subscriber only, tracing takes the interest of the thread that reaches a line first.
    let _second = Dispatch::new(NoSubscriber::default());
    let _default = tracing::subscriber::set_default(subscriber);
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let patches = node.table::<u8, unisono::Lww<Vec<Patch>, unisono::table::Named>>("patches").unwrap();
        for key in 0..3 {
            patches.insert(&key, &vec![Patch { limit: Some(None), note: Some(serde_json::Value::Null) }]).unwrap();
        }
        assert!(matches!(patches.get(&2).unwrap()[..], [Patch { limit: None, note: None }]));
    });
    let log = std::fs::read_to_string(&file).unwrap();
    std::fs::remove_file(file).unwrap();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("changes in a serialization round trip")).collect();
    assert!(matches!(warnings[..], [one, other] if one.contains("`[].limit`") && other.contains("`[].note`")), "{log}");
}

#[test]
fn a_huge_error_gives_a_short_line_that_keeps_its_remedy() {
    let warnings = warnings_of(|| {
        TestCluster::run(1, |cluster| async move {
            let gate = async |context: unisono::RoleContext| {
                context.stopped().await;
                Err("x".repeat(1 << 20).into())
            };
            let set_up = move |builder: unisono::Builder| builder.role_kind("gate", gate).role(RoleSpec::new("gate"));
            let node = cluster.start("larry", set_up).await.unwrap();
            node.converged().await.unwrap();
            node.leave().await.unwrap();
        });
    });
    assert!(warnings.len() < 5_000 && warnings.contains("check the role's last writes"), "{}", warnings.len());
}
