//! Each verb of the command, against running nodes.

use std::process::Stdio;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::*;

pub(super) fn command(at: &str, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_unisono"));
    command.args(words.split(' ')).env_clear().env("UNISONO_AT", at).env("UNISONO_TOKEN", TOKEN).kill_on_drop(true);
    command
}

/// Checks the exit status, and a part of the output with single spaces.
pub(super) async fn assert_output(at: &str, words: &str, status: i32, part: &str) {
    let output = command(at, words).output().await.unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let has_part = said.split_whitespace().collect::<Vec<_>>().join(" ").contains(part);
    assert!(has_part && output.status.code() == Some(status), "{words}: {}: {said}", output.status);
}

pub(super) async fn json(at: &str, words: &str) -> Value {
    serde_json::from_slice(&command(at, words).arg("--json").output().await.unwrap().stdout).expect(words)
}

/// Waits for a line of a command that does not end.
async fn wait_for_line(at: &str, words: &str, part: &str) {
    let mut process = command(at, words).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let found = async { while !lines.next_line().await.unwrap().expect(words).contains(part) {} };
    tokio::time::timeout(TIMEOUT, found).await.expect(words);
}

pub(super) fn scratch(name: &str) -> String {
    format!("{}/unisono-{}-{name}", std::env::temp_dir().display(), std::process::id())
}

#[tokio::test]
async fn each_verb_answers_in_words_and_as_json() {
    let (larry, gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows());
    for (words, part) in [
        ("members", &*format!("gary {} alive well", gary.address())),
        ("members", "zone=north this node"),
        ("roles", "gate gate 1/1 gary"),
        ("explain gate", "gary"),
        ("what-if --without gary", "gate gary larry"),
        ("what-if --count gate=3 --with harry", "gate - harry"),
        ("what-if --count gate=all --with harry", "gate - harry"),
        ("tables", "cars lww 1"),
        ("tables cars", "ABC 123"),
        ("load", "roles 1.00"),
        ("doctor", "no problem was found"),
        ("rtt gary larry", " ms"),
        ("record", "gary joined"),
        ("discover static peers=127.0.0.1:9 --for 1s", "127.0.0.1:9"),
        ("completions bash", "what-if"),
        ("man", ".TH unisono 1"),
    ] {
        assert_output(server.at(), words, 0, part).await;
        json(server.at(), words).await;
    }
    let made = json("", "keygen").await;
    assert_eq!(made["id"], made["key"].as_str().unwrap().parse::<unisono::security::Key>().unwrap().id().to_string());
    let writes = async {
        loop {
            cars(&gary).insert("XYZ 789", &2).unwrap();
            gary.wait_converged(TIMEOUT).await.unwrap();
        }
    };
    tokio::select! {
        () = wait_for_line(server.at(), "watch cars", "gary  \\x07XYZ 789 = ") => {}
        () = writes => {}
    }
}

#[tokio::test]
async fn members_shows_all_keys_of_a_member() {
    let [old, new] = [(); 2].map(|()| unisono::security::Key::generate().unwrap());
    let gary =
        Cluster::builder().name("test").node("gary").port(0).key(new.clone()).key(old.clone()).start().await.unwrap();
    let larry = Cluster::builder()
        .name("test")
        .node("larry")
        .port(0)
        .key(old.clone())
        .peer(gary.address())
        .start()
        .await
        .unwrap();
    larry.wait_until(|status| status.members.iter().filter(|it| it.in_view).count() == 2, TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry));
    assert_output(server.at(), "members", 0, &format!("{} {}, {}", old.id(), new.id(), old.id())).await;
}

#[tokio::test]
async fn a_node_is_cordoned_and_uncordoned() {
    let (larry, _gary) = pair().await;
    assert_output(serve(Inspector::new(&larry)).at(), "cordon", 1, "allow_changes").await;
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    for (command, answer, gauge) in [("cordon", "larry is cordoned", 1), ("uncordon", "no longer cordoned", 0)] {
        assert_output(server.at(), command, 0, answer).await;
        assert_eq!(json(server.at(), "members").await[1]["cordoned"], gauge == 1);
        assert_output(server.at(), "members", 0, if gauge == 1 { "alive, cordoned" } else { "alive" }).await;
        assert!(larry.metrics().await.unwrap().into_text().contains(&format!("unisono_cordoned {gauge}")));
    }
}

#[tokio::test]
async fn a_death_is_shown_with_its_cause_and_can_be_forgotten() {
    let (larry, gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_output(server.at(), "forget gary", 1, "is not Down").await;
    drop(gary);
    wait_for_line(server.at(), "events --follow", "gary went down").await;
    wait_for_line(server.at(), "top --json", "\"from\":\"gary\"").await;
    assert_output(server.at(), "moves", 0, "gate gary larry gary went down").await;
    assert_output(server.at(), "events", 0, "warn gary went down").await;
    assert_output(server.at(), "forget gary", 0, "gary is forgotten").await;
    assert_eq!(json(server.at(), "members").await.as_array().unwrap().len(), 1);
}

#[cfg(unix)]
#[tokio::test]
async fn drain_hands_over_before_it_returns() {
    use std::os::unix::fs::PermissionsExt;

    let ((larry, gary), path) = (pair().await, scratch("socket"));
    let larrys = serve(Inspector::new(&larry));
    let _server = Inspector::new(&gary).allow_changes().serve_unix(&path).unwrap();
    assert!(Inspector::new(&larry).serve_unix(&path).is_err(), "it is in use");
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    cars(&gary).insert("XYZ 789", &2).unwrap();
    assert_output(&path, "drain", 0, "gary has left, and no rows were lost").await;
    assert_eq!((cars(&larry).get("XYZ 789"), gary.is_ready()), (Some(2), false));
    wait_for_line(larrys.at(), "top --json", "\"to\":\"larry\",\"why\":\"gary left").await;
    assert_output(&path, "drain", 0, "gary has left, and no rows were lost").await;
    std::fs::remove_file(path).unwrap();
}

#[tokio::test]
async fn a_recorded_run_replays() {
    let path = scratch("run");
    let larry = with_gate(Cluster::builder().name("test")).port(0).record(&path).start().await.unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    cars(&larry).insert("ABC 123", &1).unwrap();
    // What an operator asks meanwhile is part of the run.
    cars(&larry).insert("XYZ 789", &2).unwrap();
    larry.metrics().await.unwrap();
    assert!(larry.is_alive().await);
    larry.explain("gate").await.unwrap();
    larry.doctor().await.unwrap();
    larry.leave().await.unwrap();
    assert_output("", &format!("replay {path} --steps"), 0, "ABC 123").await;
    assert!(json("", &format!("replay {path}")).await["steps"].as_u64() > Some(3));
    // After a step with another outcome, the remaining steps are listed, also without `--steps`.
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(7).position(|bytes| bytes == b"ABC 123").unwrap();
    bytes[at] = b'X';
    std::fs::write(&path, bytes).unwrap();
    assert_output("", &format!("replay {path}"), 1, "XYZ 789").await;
    assert_output("", &format!("replay {path}"), 1, concat!("version ", env!("CARGO_PKG_VERSION"), " (format 2)"))
        .await;
    std::fs::remove_file(path).unwrap();
}

#[tokio::test]
async fn failures_say_what_to_do() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN));
    assert_output("127.0.0.1:9", "members", 1, "no inspector answers at 127.0.0.1:9").await;
    assert_output("http://127.0.0.1:9/#token=secret", "members", 1, "at http://127.0.0.1:9/ ").await;
    assert_output(&larry.address().to_string(), "members", 1, "default port is 4869").await;
    for (words, status, part) in [
        ("members --token wrong", 1, "UNISONO_TOKEN"),
        ("explain none --json", 1, "{\"error\":\"no role"),
        ("tables cars", 1, "show_rows"),
        ("drain", 1, "read-only"),
        ("top", 1, "needs a terminal"),
        ("what-if", 2, "--without"),
        ("doctor --net 198.51.100.0/24", 1, "remedy:"),
        ("discover file path=/nonexistent --for 1s", 1, "/nonexistent"),
        ("discover pigeons", 1, "expected one of"),
        ("replay /nonexistent", 1, "/nonexistent"),
    ] {
        assert_output(server.at(), words, status, part).await;
    }
}

#[tokio::test]
async fn a_doubtful_setting_is_shown_as_a_warning() {
    for (options, warning) in [("", "unisono: warning: UNISONO_PEER"), (" --json", "{\"warning\":\"UNISONO_PEER")] {
        let mut discover = command("", &format!("discover self --for 10ms{options}"));
        let output = discover.env("UNISONO_PEER", "app").output().await.unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(said.contains(warning), "{said}");
    }
}

#[tokio::test]
async fn white_space_around_the_address_and_the_token_does_not_count() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN));
    let mut members = command(&format!(" {}\r", server.at()), "members");
    let output = members.env("UNISONO_TOKEN", format!("{TOKEN}\r\n")).output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn the_token_comes_from_a_file_a_variable_or_a_link() {
    let (node, token) = (Cluster::builder().name("test").port(0).start().await.unwrap(), "a+token/in-base64=");
    let (server, file) = (serve(Inspector::new(&node).token(token)), scratch("token"));
    std::fs::write(&file, format!("\u{feff}{token}\r\n")).unwrap();
    assert_output(server.at(), "members", 1, "the token is missing or wrong").await;
    assert_output(server.at(), &format!("members --token-file {file}"), 0, "this node").await;
    let link = format!("{}/#token={token}", server.at());
    for (name, value) in [("UNISONO_TOKEN_FILE", &*file), ("UNISONO_TOKEN", token), ("UNISONO_AT", &link)] {
        let output = command(server.at(), "members").env_remove("UNISONO_TOKEN").env(name, value).output().await;
        assert!(output.unwrap().status.success(), "{name}");
    }
    std::fs::remove_file(&file).unwrap();
    assert_output(server.at(), &format!("members --token-file {file}"), 1, "specify a readable file").await;
}
