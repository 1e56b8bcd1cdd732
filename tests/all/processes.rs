//! Real processes on the loopback interface: the example's program, from outside.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt;

use crate::harness::stage::{Failure, ProcessHarness, all_see_car};
use crate::harness::{parking_lot, run_async_test};

const TIMEOUT: Duration = Duration::from_secs(30);

/// With the timers for loopback, a node is suspected if it waits 150 ms for a busy processor.
const SLOW_PROBES: &str = "--preset wan";

#[cfg(feature = "slow-tests")]
#[test]
fn the_script_of_the_example_succeeds_and_tells_every_step() {
    run_async_test(async {
        let mut script = tokio::process::Command::new(parking_lot());
        script.env_clear().env("RUST_LOG", "unisono=info").stdin(Stdio::null()).kill_on_drop(true);
        // Windows opens no socket without it.
        script.envs(std::env::var_os("SYSTEMROOT").map(|path| ("SYSTEMROOT", path)));
        let output = tokio::time::timeout(Duration::from_secs(120), script.output());
        let output = output.await.map_err(|_| "the script did not end within 120 s")?.map_err(|why| why.to_string())?;
        let told = String::from_utf8_lossy(&output.stdout);
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{told}\n{complaint}");
        let steps = [
            "larry is alone and runs gate-1 gate-2 gate-3 gate-4",
            "each gate runs on one node",
            "ABC 123 entered through gate 1, called from larry",
            "ABC 123 exited, called from harry",
            "every gate answers calls from every node",
            "a car entered and exited through every gate, called from every node",
            "153 cars arrived at once, across all nodes and gates: 98 were admitted to 98 spaces",
            "larry was killed with SIGKILL",
            "its gates failed over to the other nodes",
            "no car was lost",
            "larry rejoined with all the cars",
            "which ran the attendant, was killed during a burst of cars",
            "97 were admitted to 97 spaces",
            "WEST 1 entered through gate 1, called from larry; seen by larry\n",
            "EAST 2 entered through gate 1, called from gary; seen by gary, harry\n",
            "all nodes have both cars and both payments",
            "the lot over capacity, with 101 cars",
            "all three nodes shut down gracefully",
            "all three nodes restarted, and loaded the 99 cars from disk",
            "kill -9 → its gates have failed over",
        ];
        let mut rest = &*told;
        for step in steps {
            let (_, after) =
                rest.split_once(step).unwrap_or_else(|| panic!("not told, or not in order: {step}\n{told}"));
            rest = after;
        }
        check_the_log(&complaint);
        Ok(())
    });
}

/// The script starts eight processes and kills two of them. The others leave. That takes about 130 lines: their number
/// depends on where the roles are. No line is written for a car or a datagram, and only the deaths and the split are
/// warnings.
fn check_the_log(log: &str) {
    let count = |text: &str| log.lines().filter(|line| line.contains(text)).count();
    let counted = ["this node is ready", "this node is leaving", "has left with", "WARN", "ERROR"].map(count);
    assert_eq!(
        counted,
        [8, 6, 0, count("went down") + count("a common key") + count("has run 2 instances"), 0],
        "{log}"
    );
    assert!(count("went down") >= 4 && log.lines().count() <= 200, "{log}");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_failed_script_names_the_expectation_and_exits_non_zero() {
    run_async_test(async {
        // With one space, the script's second car is not admitted.
        let mut script = tokio::process::Command::new(parking_lot());
        script.args(["--spaces", "1"]).stdin(Stdio::null()).kill_on_drop(true);
        let output = script.output().await.map_err(|why| why.to_string())?;
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{complaint}");
        let why = "FAILED: larry answered `enter 1 \"XYZ 789\"` with: the lot is full: 1 cars for 1 spaces";
        assert!(complaint.contains(why), "{complaint}");
        Ok(())
    });
}

#[test]
fn a_node_that_cannot_start_says_why() {
    run_async_test(async {
        let mut node = tokio::process::Command::new(parking_lot());
        node.args(["node", "larry", "--net", "nowhere"]).stdin(Stdio::null()).kill_on_drop(true);
        let output = node.output().await.map_err(|why| why.to_string())?;
        assert_eq!(output.status.code(), Some(1));
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(complaint.starts_with("larry: ") && complaint.contains("nowhere"), "{complaint}");
        Ok(())
    });
}

#[test]
fn no_more_cars_than_spaces_and_mistakes_are_answered_in_words() {
    run_async_test(async {
        let mut stage = pair("spaces", 2, "--spaces 2").await?;
        stage.execute("larry", "enter 1 \"A 1\"").await?;
        stage.execute("gary", "enter 2 \"B 2\"").await?;
        let both = |seen: &_| all_see_car(seen, &PAIR, "A 1") && all_see_car(seen, &PAIR, "B 2");
        stage.wait_until("both see both cars", TIMEOUT, both).await?;
        for (node, command, answer) in [
            ("larry", "enter 1 \"C 3\"", "the lot is full: 2 cars for 2 spaces"),
            ("gary", "enter 1 \"C 3\"", "the lot is full: 2 cars for 2 spaces"),
            ("gary", "enter 1 \"A 1\"", "A 1 is already inside"),
            ("larry", "enter 9 \"C 3\"", "gate 9: there is no such gate; the gates are 1 to 2"),
            ("larry", "exit 1 \"C 3\"", "C 3 is not inside"),
            ("larry", "open sesame", "open: there is no such command; try `help`"),
        ] {
            let said = stage.query(node, command).await?.to_string();
            assert_eq!(said, answer, "{node}: {command}");
        }
        stage.execute("larry", "exit 2 \"B 2\"").await?;
        stage
            .wait_until("B 2 is gone", TIMEOUT, |seen| PAIR.iter().all(|node| !all_see_car(seen, &[node], "B 2")))
            .await?;
        stage.execute("gary", "enter 1 \"C 3\"").await?;
        assert!(!stage.observed()["larry"].overfull && !stage.observed()["gary"].overfull);
        Ok(())
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_leaves_hands_over_its_gates_and_its_cars() {
    run_async_test(async {
        let mut stage = pair("leave", 4, SLOW_PROBES).await?;
        stage.execute("larry", "enter 1 \"A 1\"").await?;
        stage.leave("larry").await?;
        stage.wait_settled("gary runs every gate", TIMEOUT, &["gary"], 4).await?;
        let cars = stage.parked_cars("gary").await?;
        assert_eq!(cars.iter().map(|car| car.plate.as_str()).collect::<Vec<_>>(), ["A 1"]);
        assert!(!stage.observed()["gary"].accused.contains("larry"), "leaving is not dying");
        Ok(())
    });
}

#[cfg(unix)]
#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_is_sent_sigterm_leaves_in_order() {
    run_async_test(async {
        let mut stage = pair("terminate", 4, SLOW_PROBES).await?;
        stage.execute("larry", "enter 1 \"A 1\"").await?;
        stage.terminate("larry").await?;
        stage.wait_settled("gary runs every gate", TIMEOUT, &["gary"], 4).await?;
        let cars = stage.parked_cars("gary").await?;
        assert_eq!(cars.iter().map(|car| car.plate.as_str()).collect::<Vec<_>>(), ["A 1"]);
        assert!(!stage.observed()["gary"].accused.contains("larry"), "leaving is not dying");
        Ok(())
    });
}

#[test]
fn every_question_is_answered_as_json() {
    run_async_test(async {
        let mut stage = pair("json", 4, "").await?;
        for (question, kind, field) in [
            ("members", "members", "members"),
            ("gates", "gates", "attendant"),
            ("roll", "roll", "answered"),
            ("cars-at gary", "cars_at", "cars"),
            ("rush 2", "rush", "admitted"),
            ("explain gate-1", "explained", "explanation"),
            ("what-if without gary", "moves", "moves"),
            ("lot", "lot", "cars"),
            ("snapshot", "snapshot", "snapshot"),
        ] {
            let answer: serde_json::Value =
                serde_json::from_str(&stage.query("larry", question).await?.json()).unwrap();
            assert_eq!(answer["line"], kind);
            assert!(!answer[field].is_null(), "{answer}");
        }
        let who = stage.query("larry", "cars-at mary").await?.to_string();
        assert!(who.contains("no active member is named \"mary\""), "{who}");
        Ok(())
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_outlives_bad_input_and_leaves_at_quit_and_at_exit() {
    run_async_test(async {
        for last in ["quit", "exit"] {
            let mut command = tokio::process::Command::new(parking_lot());
            command.args(["node", "larry", "--cluster", &format!("{last}-{}", std::process::id())]);
            let mut node = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
            // It stays open, since its end would end the node too.
            let mut input = node.stdin.take().unwrap();
            input.write_all(b"\xff\nenter 1 A\x1b[2J\npay 250\nsplit\n").await.unwrap();
            input.write_all(format!("{last}\r\n").as_bytes()).await.unwrap();
            let output = tokio::time::timeout(TIMEOUT, node.wait_with_output()).await.unwrap().unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            for expected in ["not UTF-8", "opens for A\\u{1b}[2J", "taken 250 cents", "UNISONO_KEYS", "node has left"] {
                assert!(text.contains(expected), "{expected}: {text}");
            }
            assert!(output.status.success() && !text.contains("larry>") && !text.contains('\x1b'), "{text}");
        }
        Ok(())
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_has_lost_its_name_shows_no_lot() {
    run_async_test(async {
        let twins = ["first", "second"];
        let key = unisono::security::Key::generate().unwrap();
        let mut stage = ProcessHarness::new();
        for twin in twins {
            let mut command = tokio::process::Command::new(parking_lot());
            command.args(["node", "larry", "--json", "--cluster", &format!("twins-{}", std::process::id())]);
            command.env("UNISONO_KEYS", key.expose_base64());
            stage.start(twin, command)?;
            stage.wait_until("it founds a cluster", TIMEOUT, |seen| seen[twin].ready).await?;
            stage.execute(twin, "split").await?;
        }
        for twin in twins {
            stage.execute(twin, "heal").await?;
        }
        stage.wait_until("one gives up", TIMEOUT, |seen| seen.values().any(|it| it.keeps_name == Some(false))).await?;
        let loser = twins.into_iter().find(|twin| stage.observed()[*twin].keeps_name == Some(false)).unwrap();
        let exit = stage.wait_for_exit(loser).await.unwrap_err();
        assert!(exit.contains("did not shut down gracefully"), "{exit}");
        Ok(())
    });
}

const PAIR: [&str; 2] = ["larry", "gary"];

/// Two nodes that agree. They have a cluster name of their own, because all tests share the default port.
async fn pair(test: &str, gates: u32, options: &str) -> Result<ProcessHarness, Failure> {
    let mut stage = ProcessHarness::new();
    let cluster = format!("{test}-{}", std::process::id());
    for node in PAIR {
        let mut command = tokio::process::Command::new(parking_lot());
        command
            .args(["node", node, "--json", "--cluster", &cluster, "--gates", &gates.to_string()])
            .args(options.split_whitespace());
        stage.start(node, command)?;
    }
    stage.wait_settled("two nodes meet", TIMEOUT, &PAIR, gates).await?;
    Ok(stage)
}
