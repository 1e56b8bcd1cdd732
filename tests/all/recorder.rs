//! The flight recorder: runs of real and simulated nodes replay, changed files do not, and event logs give causes.

use std::time::Duration;

use unisono::config::{RecorderConfig, Settings};
use unisono::recorder::{ReplayError, replay};
use unisono::testkit::TestCluster;
use unisono::{Cluster, Lww, RoleSpec};

use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;
use crate::workloads::recorder::{exercise_store_and_gauges, with_gate};
use crate::workloads::saved::{Ledger, Order, ledger, spec};

/// Three nodes work through a split and a restart. Returns the trace hash of the simulation.
fn simulate(recorder: RecorderConfig) -> u64 {
    let (send, hash) = std::sync::mpsc::channel();
    TestCluster::run(5, |cluster| async move {
        let setup = move |builder| with_gate(builder).recorder(recorder.clone());
        let mut nodes = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
        cluster.assert_converged().await;
        let secrets = nodes[0].table::<String, Lww<String>>("secrets").unwrap();
        secrets.insert("PLATE", &"DRIVER".to_owned()).unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry", "gary"], &["mary"]]);
        for round in 0..14 {
            nodes.iter().for_each(|node| exercise_store_and_gauges(node, round));
            cluster.advance(Duration::from_millis(700)).await;
        }
        split.heal();
        cluster.assert_converged().await;
        cluster.crash("mary");
        nodes[2] = cluster.restart("mary").await.unwrap();
        // Keepers remove rows once all members have them.
        cluster.advance(Duration::from_secs(30)).await;
        send.send(cluster.trace_hash()).unwrap();
        for node in &nodes {
            node.stop_recording().await;
        }
    });
    hash.recv().unwrap()
}

fn recorder_config(scratch: &ScratchDir) -> RecorderConfig {
    RecorderConfig { file: Some(scratch.join("{node}")), ..Default::default() }
}

#[cfg(feature = "slow-tests")]
#[test]
fn recording_changes_no_behaviour_and_survives_a_restart() {
    let scratch = ScratchDir::new("same");
    assert_eq!(simulate(recorder_config(&scratch)), simulate(RecorderConfig::default()));
    for file in ["larry", "gary", "mary", "mary.1"] {
        assert!(replay(scratch.join(file), |_| {}).unwrap().steps > 100);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_changed_value_diverges_at_the_step_that_writes_it() {
    let scratch = ScratchDir::new("changed");
    simulate(recorder_config(&scratch));
    let all = replay(scratch.join("larry"), |_| {}).unwrap().steps;
    let mut bytes = std::fs::read(scratch.join("larry")).unwrap();
    let at = bytes.windows(6).position(|bytes| bytes == b"DRIVER").unwrap();
    bytes[at] = b'X';
    std::fs::write(scratch.join("larry"), bytes).unwrap();
    let mut steps = Vec::new();
    let result = replay(scratch.join("larry"), |step| steps.push(step.what.clone()));
    let Err(ReplayError::Diverged(diverged)) = result else { panic!("{result:?}") };
    assert_eq!(Some(diverged.step), steps.iter().position(|step| step.contains("XRIVER")), "{diverged}");
    assert_eq!((steps.len() as u64, diverged.step as u64 + 1 + diverged.listed), (all, all));
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_file_with_hashed_values_holds_no_rows_and_is_only_listed() {
    let scratch = ScratchDir::new("hashed");
    simulate(RecorderConfig { hash_values: true, ..recorder_config(&scratch) });
    for file in ["larry", "gary", "mary"] {
        assert!(!scratch.contains_text(file, "PLATE") && !scratch.contains_text(file, "DRIVER"), "{file}");
    }
    let mut text = String::new();
    let result = replay(scratch.join("larry"), |step| text += &step.to_string());
    assert!(matches!(result, Err(ReplayError::Hashed { steps: 100.. })), "{result:?}");
    assert!(text.contains("puts secrets/#") && text.contains("mary went down"));
}

#[test]
fn the_reply_of_a_saved_entity_replays_and_is_not_in_a_hashed_file() {
    let scratch = ScratchDir::new("replies");
    for (file, hash_values) in [("plain", false), ("hashed", true)] {
        let recorder = RecorderConfig { file: Some(scratch.join(file)), hash_values, ..Default::default() };
        TestCluster::run(1, |cluster| async move {
            let setup =
                move |builder: unisono::Builder| builder.saved_entity::<Ledger>(spec()).recorder(recorder.clone());
            let host = cluster.start("host", setup).await.unwrap();
            let caller = cluster.start("caller", |builder| builder).await.unwrap();
            // The last reply is this word, since a small number takes one byte.
            for letter in "DRIVER".bytes() {
                ledger(&caller, 1).call(Order::Deposit(letter.into())).await.unwrap();
            }
            host.stop_recording().await;
        });
        assert_eq!(scratch.contains_text(file, "DRIVER"), !hash_values);
    }
    replay(scratch.join("plain"), |_| {}).unwrap();
}

#[test]
fn a_story_says_why_a_role_started() {
    TestCluster::run(1, |cluster| async move {
        cluster.start("larry", with_gate).await.unwrap();
        cluster.assert_converged().await;
        let gary = cluster.start("gary", with_gate).await.unwrap();
        cluster.assert_converged().await;
        cluster.advance(LONG).await;
        cluster.crash("larry");
        cluster.assert_converged().await;
        let story = gary.story();
        println!("{story}");
        let entry = |what: &str| story.entries.iter().rfind(|entry| entry.what.starts_with(what)).unwrap();
        assert!(entry("larry went down").cause.is_some());
        assert!(entry("larry went down").at.since(entry("this node is ready").at) >= Duration::from_secs(60));
        assert_eq!(entry("role gate started").cause.as_deref(), Some("after larry went down"));
        // The decoder of all events is slow to compile.
        #[cfg(feature = "slow-tests")]
        assert_eq!(story, serde_json::from_str(&serde_json::to_string(&story).unwrap()).unwrap());
    });
}

fn cause_of(node: &Cluster, what: &str) -> Option<String> {
    let story = node.story();
    let entry = story.entries.iter().rfind(|entry| entry.what.starts_with(what));
    entry.unwrap_or_else(|| panic!("{story}")).cause.clone()
}

#[test]
fn a_restarted_node_gives_its_own_start_as_the_cause_and_logs_one_convergence() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder| with_gate(builder).role(RoleSpec::new("door").kind("gate").count(3));
        cluster.start_all(["larry", "gary", "moe"], setup).await.unwrap();
        cluster.assert_converged().await;
        cluster.crash("larry");
        cluster.settle().await.unwrap();
        let larry = cluster.restart("larry").await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(cause_of(&larry, "role door started").as_deref(), Some("after this node became ready"));
        for name in ["a", "b", "c"] {
            larry.add_role(RoleSpec::new(name).kind("gate")).await.unwrap();
            cluster.assert_converged().await;
        }
        let story = larry.story().to_string();
        assert_eq!(story.matches("have converged: gary, larry, moe").count(), 1, "{story}");
    });
}

#[test]
fn a_change_of_one_role_is_not_the_cause_for_another() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", with_gate).await.unwrap();
        cluster.assert_converged().await;
        let add = |name| larry.add_role(RoleSpec::new(name).kind("gate"));
        tokio::try_join!(add("a"), add("b")).unwrap();
        cluster.assert_converged().await;
        for name in ["a", "b"] {
            let expected = format!("after this node was asked to add the role {name}");
            assert_eq!(cause_of(&larry, &format!("role {name} started")), Some(expected));
        }
    });
}

#[tokio::test]
async fn any_panic_dumps_the_story_once_the_application_asks_for_it() {
    let scratch = ScratchDir::new("panic");
    let recorder = RecorderConfig { story_dir: Some(scratch.to_path_buf()), ..Default::default() };
    let node = Cluster::builder().name("test").port(0).recorder(recorder).start().await.unwrap();
    std::thread::spawn(|| panic!("too early")).join().unwrap_err();
    assert_eq!(scratch.dumped_event_logs(), "");
    node.dump_story_on_panic();
    std::thread::spawn(|| panic!("out of paper")).join().unwrap_err();
    // Panics of other tests replace the dump.
    scratch.poll_until("the story is dumped", || scratch.dumped_event_logs().contains("out of paper")).await;
}

#[tokio::test]
async fn a_file_that_cannot_be_created_is_an_error_of_the_start() {
    let scratch = ScratchDir::new("refused");
    for path in [scratch.to_path_buf(), scratch.join("missing/run")] {
        let error = Cluster::builder().name("test").port(0).record(path).start().await.unwrap_err();
        assert_eq!(error.field(), "recorder.file");
    }
}

#[test]
fn file_and_environment_set_the_same() {
    let file = "[recorder]\nfile = 'run'\nmax_bytes = 9000\nhash_values = true\nstory_dir = 'dumps'";
    let variables =
        [("RECORD", "run"), ("RECORD_MAX_BYTES", "9000"), ("RECORD_HASH_VALUES", "true"), ("STORY_DIR", "dumps")];
    let settings = Settings::default().with_env(variables.map(|(name, value)| (format!("UNISONO_{name}"), value)));
    assert_eq!(settings.unwrap(), Settings::from_toml_str(file).unwrap());
}
