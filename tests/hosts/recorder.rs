//! Five hosts with a key record their runs through a cut.

use unisono::recorder::{RecordingEnd, replay};
use unisono::security::Key;

use super::harness::line::Line;
use super::support::scratch::ScratchDir;
use super::*;

const KEY: &str = "WnE4I2tWMiH3sIG/CLUTaPY5JaH72nTEU9De8istWec=";
/// The first bytes of that key.
const KEY_BYTES: &str = "Zq8#kV2!";

async fn through_a_cut(lab: &Lab, scratch: &ScratchDir) -> Result<(), Failure> {
    let mut stage = ProcessHarness::new();
    for node in NODES {
        let mut command = parking_lot_on(lab, host_of(node), &key_variable(Some(KEY)));
        command.args(["node", node, "--json", "--net", NET, "--gates", &GATES.to_string()]);
        command.env("UNISONO_RECORD", scratch.join("{node}")).env("UNISONO_STORY_DIR", &**scratch);
        stage.start(node, command.into())?;
    }
    stage.wait_settled("five find each other", TIMEOUT, &NODES, GATES).await?;
    let rest = others("elsa");
    lab.cut(host_of("elsa"))?;
    stage.wait_settled("the rest agrees", LONG, &rest, GATES).await?;
    stage.wait_settled("elsa is alone", LONG, &["elsa"], GATES).await?;
    enter(&mut stage, "anna", "REST", &rest).await?;
    enter(&mut stage, "elsa", "LOST", &["elsa"]).await?;
    lab.heal()?;
    stage.wait_settled("the cut heals", LONG, &NODES, GATES).await?;
    // A change of the keys must not reach the file either.
    stage.query("anna", &format!("keys require {KEY} {}", Key::generate().unwrap().expose_base64())).await?;
    let Line::Story { story } = stage.query("anna", "story").await? else { return Err("no story".into()) };
    assert!(story.entries.iter().any(|entry| entry.what == "elsa went down" && entry.cause.is_some()), "{story}");
    stage.signal("bela", "USR1").await?;
    scratch.poll_until("bela dumps its story", || scratch.dumped_event_logs().contains("elsa went down")).await;
    for (node, plate) in [("elsa", "REST"), ("dora", "LOST")] {
        scratch.poll_until("the healing is on the disk", || scratch.contains_text(node, plate)).await;
        stage.kill(node).await?;
    }
    for node in &NODES[..3] {
        stage.signal(node, "TERM").await?;
        let has_end = || replay(scratch.join(node), |_| {}).unwrap().end.is_some();
        scratch.poll_until("the node has left", has_end).await;
    }
    Ok(())
}

#[test]
fn five_hosts_are_recorded_through_a_cut_and_each_file_replays() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    let scratch = ScratchDir::new("hosts");
    run_async_test(through_a_cut(&lab, &scratch));
    for node in NODES {
        let mut downs = 0;
        let replayed = replay(scratch.join(node), |step| downs += step.to_string().matches("Event(Down").count());
        let replayed = replayed.unwrap();
        print_uncaptured(&replayed.to_string());
        assert_eq!(replayed.end, (host_of(node) <= 3).then_some(RecordingEnd::Stopped));
        assert!(downs > 0 && scratch.contains_text(node, "REST") && scratch.contains_text(node, "LOST"), "{node}");
        assert!(!scratch.contains_text(node, KEY_BYTES) && !scratch.contains_text(node, &KEY[..8]), "{node}");
    }
}
