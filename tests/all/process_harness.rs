//! Tests the process harness of `parking_lot`, with shell scripts in place of nodes: a wait must end when its condition
//! holds, and must fail when the condition cannot hold.

use std::time::Duration;

use tokio::process::Command;

use crate::harness::line::Line;
use crate::harness::stage::{ProcessHarness, all_agree_on_view, all_see_car, each_gate_runs_once};
use crate::harness::{assert_holds_for, run_async_test};

const SHORT: Duration = Duration::from_millis(50);
const LONG: Duration = Duration::from_secs(20);

/// A fake node that prints these lines, and then answers every command with the command itself.
fn fake_node(lines: &str) -> Command {
    let script = format!(
        "cat <<'END'\n{lines}\nEND\n\
         while read -r line; do\n\
         [ \"$line\" = leave ] && exit 0\n\
         echo \"{{\\\"line\\\":\\\"done\\\",\\\"what\\\":\\\"$line\\\"}}\"\ndone"
    );
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    command
}

const LARRY: &str = r#"{"line":"ready","node":"larry","address":"127.0.0.1:4871"}
{"line":"event","event":"role_started","role":"gate-1","token":{"stamp":"1","replica":"2"}}
{"line":"event","event":"role_started","role":"gate-2","token":{"stamp":"1","replica":"2"}}
{"line":"event","event":"converged","view":["larry"]}
{"line":"entered","plate":"ABC 123","gate":1,"by":"larry","entered_us":1000,"seen_us":3500}"#;

#[test]
fn a_wait_ends_with_the_line_that_fulfils_it() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start("larry", fake_node(LARRY))?;
        stage.wait_until("larry sees the car", LONG, |seen| all_see_car(seen, &["larry"], "ABC 123")).await?;
        let seen = stage.observed();
        assert!(all_agree_on_view(seen, &["larry"]) && each_gate_runs_once(seen, &["larry"], 2));
        assert!(!each_gate_runs_once(seen, &["larry"], 3) && !all_agree_on_view(seen, &["larry", "gary"]));
        assert_eq!(seen["larry"].cars["ABC 123"], Duration::from_micros(2500));
        assert_eq!(stage.query("larry", "lot").await?.to_string(), "lot");
        stage.leave("larry").await
    });
}

#[test]
fn a_failed_wait_names_its_condition() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start("larry", fake_node(LARRY))?;
        let why = stage.wait_until("gary agrees", SHORT, |seen| all_agree_on_view(seen, &["gary"])).await.unwrap_err();
        assert!(why.contains("gary agrees"), "{why}");
        Ok(())
    });
}

#[test]
fn a_duplicate_gate_does_not_count_as_running_once() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start("larry", fake_node(LARRY))?;
        stage.start("gary", fake_node(LARRY))?;
        let said_all = |seen: &_| all_see_car(seen, &["larry", "gary"], "ABC 123");
        stage.wait_until("both have said everything", LONG, said_all).await?;
        assert!(
            each_gate_runs_once(stage.observed(), &["gary"], 2)
                && !each_gate_runs_once(stage.observed(), &["larry", "gary"], 2)
        );
        Ok(())
    });
}

#[test]
fn a_forbidden_condition_is_detected() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start(
            "larry",
            fake_node(r#"{"line":"event","event":"down","node":"gary","replica":"7","cause":"replaced"}"#),
        )?;
        let why = assert_holds_for(&mut stage, "no process dies", LONG, |seen| seen["larry"].down.is_empty())
            .await
            .unwrap_err();
        assert!(why.contains("no process dies"), "{why}");
        assert_holds_for(&mut stage, "larry does not end", SHORT, |seen| !seen["larry"].ended).await
    });
}

#[test]
fn a_killed_process_is_silent_and_a_restarted_one_starts_fresh() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start("larry", fake_node(LARRY))?;
        stage.wait_until("larry is ready", LONG, |seen| seen["larry"].ready).await?;
        stage.kill("larry").await?;
        assert!(stage.observed().is_empty());
        stage.start("larry", fake_node(r#"{"line":"exited","plate":"DEF 456"}"#))?;
        assert_eq!(stage.query("larry", "gates").await?.to_string(), "gates");
        assert!(!stage.observed()["larry"].ready, "that was the other one");
        Ok(())
    });
}

#[test]
fn invalid_output_and_an_early_exit_fail_a_wait() {
    run_async_test(async {
        let mut stage = ProcessHarness::new();
        stage.start("larry", fake_node("hello"))?;
        let why = stage.wait_until("larry is ready", LONG, |seen| seen["larry"].ready).await.unwrap_err();
        assert!(why.contains("larry said \"hello\""), "{why}");
        let mut stage = ProcessHarness::new();
        stage.start("gary", Command::new("true"))?;
        let why = stage.wait_until("gary is ready", LONG, |seen| seen["gary"].ready).await.unwrap_err();
        assert!(why.starts_with("gary exited"), "{why}");
        assert!(stage.query("gary", "lot").await.is_err());
        assert!(assert_holds_for(&mut stage, "gary is there", LONG, |_| true).await.is_err());
        let mut stage = ProcessHarness::new();
        let refusal = Line::Refused { why: "no".to_owned() }.json();
        stage.start("harry", fake_node(&refusal))?;
        stage.wait_until("harry refuses", LONG, |seen| seen["harry"].answer.is_some()).await?;
        Ok(())
    });
}
