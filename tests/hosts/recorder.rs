//! Five hosts with a key record their runs through a cut.

use unisono::recorder::{RecordingEnd, replay};
use unisono::security::Key;

use super::support::line::Line;
use super::support::scratch::Scratch;
use super::*;

const KEY: &str = "WnE4I2tWMiH3sIG/CLUTaPY5JaH72nTEU9De8istWec=";
/// The first bytes of that key.
const KEY_BYTES: &str = "Zq8#kV2!";

async fn through_a_cut(lab: &Lab, scratch: &Scratch) -> Result<(), Failure> {
    let mut stage = Stage::new();
    for node in NODES {
        let mut command = lab.on(host_of(node), parking_lot());
        command.args(["node", node, "--json", "--net", NET, "--gates", &GATES.to_string()]).env("UNISONO_KEYS", KEY);
        command.env("UNISONO_RECORD", scratch.join("{node}")).env("UNISONO_STORY_DIR", &**scratch);
        stage.start(node, command.into())?;
    }
    stage.settle("five find each other", TIMEOUT, &NODES, GATES).await?;
    let rest = others("elsa");
    lab.cut(host_of("elsa"))?;
    stage.settle("the rest agrees", LONG, &rest, GATES).await?;
    stage.settle("elsa is alone", LONG, &["elsa"], GATES).await?;
    enter(&mut stage, "anna", "REST", &rest).await?;
    enter(&mut stage, "elsa", "LOST", &["elsa"]).await?;
    lab.heal()?;
    stage.settle("the cut heals", LONG, &NODES, GATES).await?;
    // A change of the keys must not reach the file either.
    stage.ask("anna", &format!("keys require {KEY} {}", Key::generate().unwrap().expose_base64())).await?;
    let Line::Story { story } = stage.ask("anna", "story").await? else { return Err("no story".into()) };
    assert!(story.entries.iter().any(|entry| entry.what == "elsa went down" && entry.cause.is_some()), "{story}");
    stage.signal("bela", "USR1").await?;
    scratch.until("bela dumps its story", || scratch.story().contains("elsa went down")).await;
    for (node, plate) in [("elsa", "REST"), ("dora", "LOST")] {
        scratch.until("the healing is on the disk", || scratch.holds(node, plate)).await;
        stage.kill(node).await?;
    }
    for node in &NODES[..3] {
        stage.signal(node, "TERM").await?;
        let has_end = || replay(scratch.join(node), |_| {}).unwrap().end.is_some();
        scratch.until("the node has left", has_end).await;
    }
    Ok(())
}

#[test]
fn five_hosts_are_recorded_through_a_cut_and_each_file_replays() {
    let _alone = alone();
    let Some(lab) = lab(5) else { return };
    let scratch = Scratch::new("hosts");
    play(through_a_cut(&lab, &scratch));
    for node in NODES {
        let mut downs = 0;
        let replayed = replay(scratch.join(node), |step| downs += step.to_string().matches("Event(Down").count());
        let replayed = replayed.unwrap();
        tell(&replayed.to_string());
        assert_eq!(replayed.end, (host_of(node) <= 3).then_some(RecordingEnd::Stopped));
        assert!(downs > 0 && scratch.holds(node, "REST") && scratch.holds(node, "LOST"), "{node}");
        assert!(!scratch.holds(node, KEY_BYTES) && !scratch.holds(node, &KEY[..8]), "{node}");
    }
}
