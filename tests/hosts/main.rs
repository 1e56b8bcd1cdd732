//! Five nodes on five hosts: broadcast, a host that vanishes, a cut, a split and a firewall.
//!
//! The hosts are network namespaces on 10.77.0.0/24 (see `support::lab`), which need root, iproute2 and nftables.
//! Without these the tests print that and pass. With `UNISONO_HOSTS=required` they fail instead, so that CI cannot skip
//! them unnoticed. The tests print how long each step took. `UNISONO_ROUNDS` sets how often they repeat each fault, and
//! `UNISONO_PRESET=local` selects other timers. Run as root, cargo leaves files of root in `target/`.
//!
//! ```text
//! sudo -E env "PATH=$PATH" UNISONO_HOSTS=required UNISONO_ROUNDS=12 cargo test-long --test hosts
//! ```

#![allow(clippy::unwrap_used, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod address_choice;
mod addresses;
#[cfg(feature = "storage")]
mod clocks;
#[cfg(feature = "storage")]
mod directory_sync;
#[cfg(feature = "storage")]
mod disks;
mod doctor;
#[path = "../support/harness.rs"]
mod harness;
mod joining;
mod keys;
mod memory;
mod middleboxes;
mod misconfiguration;
mod names;
mod recorder;
mod roles;
#[cfg(all(feature = "inspector", feature = "storage"))]
mod service;
mod startup_checks;

use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use harness::stage::{Failure, ObservedNodes, ProcessHarness, all_see_car, each_gate_runs_once};
use harness::{assert_holds_for, parking_lot, run_async_test};
use support::lab::{Lab, NET};
use support::{format_durations, median, print_uncaptured};
use unisono_tests::{support, workloads};

use crate::workloads::LONG;

const NODES: [&str; 5] = ["anna", "bela", "cora", "dora", "elsa"];
const GATES: u32 = 5;
/// Enough spaces for the cars of each side of the split, but not for both.
const SPACES: usize = 30;
/// The timeout for messages between nodes: far above the usual time, so that a slow machine does not fail.
const TIMEOUT: Duration = Duration::from_secs(30);

const TRUSTED_NETWORK: (&str, &str) = ("UNISONO_KEY_MODE", "off");
const BOOTSTRAP_ALONE: (&str, &str) = ("UNISONO_FOUNDING_MIN_NODES", "1");

/// Only one lab runs at a time: a busy machine looks like a bad network.
fn lock_lab() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Creates a lab with this many hosts. Returns `None` and prints why if it cannot.
fn lab(hosts: u8) -> Option<Lab> {
    match Lab::new(hosts) {
        Ok(lab) => Some(lab),
        Err(why) => {
            let required = std::env::var("UNISONO_HOSTS").is_ok_and(|value| value == "required");
            assert!(!required, "UNISONO_HOSTS=required, and there can be no hosts: {why}");
            print_uncaptured(&format!(
                "SKIPPED: no network namespaces here ({why}); run it as root with iproute2 and nftables"
            ));
            None
        }
    }
}

/// `parking_lot` on a host, with these variables. Unless they say otherwise, its node has no key and may run alone.
fn parking_lot_on(lab: &Lab, host: u8, env: &[(&str, &str)]) -> std::process::Command {
    let mut command = lab.command_on(host, parking_lot());
    let has_key = env.iter().any(|(name, _)| name.starts_with("UNISONO_KEY"));
    command.envs([BOOTSTRAP_ALONE]).envs((!has_key).then_some(TRUSTED_NETWORK)).envs(env.iter().copied());
    command
}

/// The variable that gives a node this key.
fn key_variable(key: Option<&str>) -> Vec<(&'static str, &str)> {
    key.map(|key| ("UNISONO_KEYS", key)).into_iter().collect()
}

/// The command `unisono` on a host.
fn unisono(lab: &Lab, host: u8, words: &str) -> tokio::process::Command {
    let mut command = tokio::process::Command::from(lab.command_on(host, parking_lot().with_file_name("unisono")));
    command.args(words.split(' ')).env_remove("UNISONO_HOSTS").env_remove("UNISONO_LONG").kill_on_drop(true);
    command
}

/// Runs a command that must end with this status. Returns all that it has printed.
async fn output_of(command: &mut tokio::process::Command, status: i32) -> String {
    let output = tokio::time::timeout(LONG, command.output()).await.unwrap().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{command:?}: {text}");
    text
}

/// The first block of code on the page about services that contains this text.
fn recipe(part: &str) -> &'static str {
    let mut blocks = include_str!("../../docs/service.md").split("```").skip(1).step_by(2);
    blocks.find(|block| block.contains(part)).unwrap().split_once('\n').unwrap().1
}

/// How often each fault is repeated.
fn rounds() -> usize {
    std::env::var("UNISONO_ROUNDS").map_or(3, |rounds| rounds.parse().expect("UNISONO_ROUNDS is a number"))
}

/// Starts a node on its host. The node finds the others by broadcast. `UNISONO_PRESET` selects its timers.
fn start(lab: &Lab, stage: &mut ProcessHarness, node: &str) -> Result<Instant, Failure> {
    start_with(lab, stage, node, GATES)
}

/// Like [`start`], with this many gates.
fn start_with(lab: &Lab, stage: &mut ProcessHarness, node: &str, gates: u32) -> Result<Instant, Failure> {
    let mut command = parking_lot_on(lab, host_of(node), &[]);
    command.args(["node", node, "--json", "--net", NET]);
    if let Ok(preset) = std::env::var("UNISONO_PRESET") {
        command.args(["--preset", &preset]);
    }
    command.args(["--gates", &gates.to_string(), "--spaces", &SPACES.to_string()]);
    stage.start(node, command.into())
}

fn host_of(node: &str) -> u8 {
    (1..).zip(NODES).find_map(|(host, name)| (name == node).then_some(host)).expect("one of the five")
}

/// All nodes except this one.
fn others(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|other| *other != node).collect()
}

/// Starts a node on each host and waits until all agree.
async fn start_five(lab: &Lab) -> Result<ProcessHarness, Failure> {
    let mut stage = ProcessHarness::new();
    // The program is built first, so that the measured times do not include the build.
    parking_lot();
    let began = Instant::now();
    for node in NODES {
        start(lab, &mut stage, node)?;
    }
    let settled = stage.wait_settled("five find each other by broadcast", TIMEOUT, &NODES, GATES).await?;
    print_uncaptured(&format_durations("five started → agreed, each gate runs once", &[settled - began]));
    Ok(stage)
}

/// The next node, in turn, that runs a gate.
fn next_with_a_gate(stage: &ProcessHarness, round: usize) -> &'static str {
    let mut turn = NODES.into_iter().cycle().skip(round % NODES.len()).take(NODES.len());
    turn.find(|&node| !stage.observed()[node].gates.is_empty()).expect("five gates run somewhere")
}

/// Each gate keeps running exactly once, on its current node.
async fn assert_no_gate_moves(stage: &mut ProcessHarness) -> Result<(), Failure> {
    let gates = |seen: &ObservedNodes| NODES.map(|node| seen[node].gates.clone());
    let now = gates(stage.observed());
    let still = |seen: &ObservedNodes| each_gate_runs_once(seen, &NODES, GATES) && gates(seen) == now;
    assert_holds_for(stage, "the gates stay where they are", Duration::from_secs(2), still).await
}

/// Admits a car at one node and waits until the witnesses see it.
async fn enter(stage: &mut ProcessHarness, node: &str, plate: &str, witnesses: &[&str]) -> Result<(), Failure> {
    stage.execute(node, &format!("enter 1 \"{plate}\"")).await?;
    stage
        .wait_until(&format!("{witnesses:?} see {plate}"), TIMEOUT, |seen| all_see_car(seen, witnesses, plate))
        .await?;
    Ok(())
}

/// Checks that no node declared another node of its own side Down.
fn assert_no_false_downs(stage: &ProcessHarness, side: &[&str]) -> Result<(), Failure> {
    for node in side {
        let downs = &stage.observed()[*node].downs;
        if let Some((other, times)) = downs.iter().find(|(other, _)| side.contains(&other.as_str())) {
            return Err(format!("{node} took {other} for dead {times} times, and nothing was ever between them"));
        }
    }
    Ok(())
}

/// Checks that all nodes answer with the same cars.
async fn assert_same_cars(stage: &mut ProcessHarness, cars: usize) -> Result<(), Failure> {
    let first = stage.parked_cars(NODES[0]).await?;
    if first.len() != cars {
        return Err(format!("{} holds {first:?}, which should be {cars} cars", NODES[0]));
    }
    for node in &NODES[1..] {
        let lot = stage.parked_cars(node).await?;
        if lot != first {
            return Err(format!("{node} holds {lot:?}, {} holds {first:?}", NODES[0]));
        }
    }
    Ok(())
}

#[test]
fn a_host_that_is_cut_off_is_down_everywhere_and_returns() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        enter(&mut stage, "anna", "BEFORE", &NODES).await?;
        let (mut down, mut elsewhere, mut healed) = (vec![], vec![], vec![]);
        for round in 0..rounds() {
            let lost = next_with_a_gate(&stage, round);
            let rest = others(lost);
            let cut = Instant::now();
            lab.cut(host_of(lost))?;
            let is_down = |seen: &ObservedNodes| rest.iter().all(|&node| seen[node].down.contains(lost));
            down.push(stage.wait_until(&format!("{lost} is down everywhere"), LONG, is_down).await? - cut);
            let moved = |seen: &ObservedNodes| each_gate_runs_once(seen, &rest, GATES);
            elsewhere.push(stage.wait_until(&format!("{lost}'s gates run elsewhere"), TIMEOUT, moved).await? - cut);
            stage.wait_settled("the rest agrees", TIMEOUT, &rest, GATES).await?;
            enter(&mut stage, rest[0], &format!("REST {round}"), &rest).await?;
            // The other side of the cut continues too: it agrees with itself, runs every gate and admits cars.
            stage.wait_settled("the lost one runs all gates for itself", LONG, &[lost], GATES).await?;
            enter(&mut stage, lost, &format!("LOST {round}"), &[lost]).await?;

            let heal = Instant::now();
            lab.heal()?;
            healed.push(stage.wait_settled("the cut heals", LONG, &NODES, GATES).await? - heal);
            assert_no_gate_moves(&mut stage).await?;
            let told: usize = stage.observed().values().flat_map(|seen| seen.downs.values()).sum();
            // Four nodes report the one that was cut off, and that one reports the four.
            let expected = 8 * (round + 1);
            if told != expected {
                return Err(format!("after {} cuts Down was told {told} times instead of {expected}", round + 1));
            }
            assert_same_cars(&mut stage, 3).await?;
            // The next cut may come before all nodes have received this.
            for side in ["REST", "LOST"] {
                stage.execute(rest[0], &format!("exit 1 \"{side} {round}\"")).await?;
            }
        }
        print_uncaptured(&format_durations("cut → down at all four others", &down));
        print_uncaptured(&format_durations("cut → its gates run elsewhere", &elsewhere));
        print_uncaptured(&format_durations("healed → all agree, each gate runs once", &healed));
        // The promise of the preset for a data centre. A busy machine may sometimes need longer, so the median counts.
        let promise = Duration::from_secs(5);
        if median(&elsewhere) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {elsewhere:?}")) }
    });
}

/// The broken watch streams reveal the failure, so no timer delays its detection.
#[test]
fn a_process_killed_on_a_living_host_is_down_everywhere_at_once() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        let (mut known, mut elsewhere, mut back) = (vec![], vec![], vec![]);
        for round in 0..rounds() {
            let lost = next_with_a_gate(&stage, round);
            let rest = others(lost);
            let killed = stage.kill(lost).await?;
            let is_down = |seen: &ObservedNodes| rest.iter().all(|&node| seen[node].down.contains(lost));
            known.push(stage.wait_until(&format!("{lost} is down everywhere"), LONG, is_down).await? - killed);
            let moved = |seen: &ObservedNodes| each_gate_runs_once(seen, &rest, GATES);
            elsewhere.push(stage.wait_until(&format!("{lost}'s gates run elsewhere"), TIMEOUT, moved).await? - killed);
            stage.wait_settled("the rest agrees", TIMEOUT, &rest, GATES).await?;
            let again = start(&lab, &mut stage, lost)?;
            back.push(stage.wait_settled("it comes back", TIMEOUT, &NODES, GATES).await? - again);
        }
        print_uncaptured(&format_durations("kill -9 → down at all four others", &known));
        print_uncaptured(&format_durations("kill -9 → its gates run elsewhere", &elsewhere));
        print_uncaptured(&format_durations("started again → all agree, each gate runs once", &back));
        // A suspicion timeout alone takes 1.5 s. A longer time means that the broken streams were not detected.
        let promise = Duration::from_millis(750);
        if median(&known) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {known:?}")) }
    });
}

/// As under a debugger, on a suspended laptop, or in a virtual machine that migrates.
#[test]
fn a_paused_process_returns_and_catches_up() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        enter(&mut stage, "anna", "BEFORE", &NODES).await?;
        let (mut up, mut back) = (vec![], vec![]);
        for round in 0..rounds() {
            let still = next_with_a_gate(&stage, round);
            let rest = others(still);
            stage.signal(still, "STOP").await?;
            let alive = |seen: &ObservedNodes| rest.iter().all(|&node| !seen[node].ended);
            assert_holds_for(&mut stage, "the others go on", Duration::from_secs(5), alive).await?;
            let car = format!("MEANWHILE {round}");
            enter(&mut stage, rest[0], &car, &rest).await?;

            let goes_on = stage.signal(still, "CONT").await?;
            let is_up = |seen: &ObservedNodes| rest.iter().all(|&node| !seen[node].down.contains(still));
            let seen_up = stage.wait_until(&format!("{still} is up everywhere"), TIMEOUT, is_up).await?;
            up.push(seen_up.saturating_duration_since(goes_on));
            back.push(stage.wait_settled("it is back", TIMEOUT, &NODES, GATES).await? - goes_on);
            stage.wait_until("it knows what happened", TIMEOUT, |seen| all_see_car(seen, &[still], &car)).await?;
            assert_no_gate_moves(&mut stage).await?;
            assert_same_cars(&mut stage, 2).await?;
            stage.execute(rest[0], &format!("exit 1 \"{car}\"")).await?;
        }
        print_uncaptured(&format_durations("SIGCONT → up at all four others", &up));
        print_uncaptured(&format_durations("SIGCONT → all agree, each gate runs once", &back));
        let promise = Duration::from_secs(2);
        if median(&back) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {back:?}")) }
    });
}

#[test]
fn a_split_with_writes_on_both_sides_heals_into_one_map() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        enter(&mut stage, "anna", "COMMON 1", &NODES).await?;
        enter(&mut stage, "anna", "COMMON 2", &NODES).await?;

        lab.split(&[1, 2])?;
        let (two, three) = NODES.split_at(2);
        stage.wait_settled("one side agrees, and runs every gate", LONG, two, GATES).await?;
        stage.wait_settled("the other side agrees, and runs every gate", LONG, three, GATES).await?;
        for car in 0..20 {
            enter(&mut stage, two[car % 2], &format!("WEST {car}"), two).await?;
            enter(&mut stage, three[car % 3], &format!("EAST {car}"), three).await?;
        }
        stage.execute("bela", "exit 1 \"COMMON 1\"").await?;
        stage.execute("elsa", "exit 1 \"COMMON 2\"").await?;

        let heal = Instant::now();
        lab.heal()?;
        let healed = stage.wait_settled("the split heals", LONG, &NODES, GATES).await? - heal;
        print_uncaptured(&format_durations("split healed → all agree, each gate runs once", &[healed]));
        assert_no_gate_moves(&mut stage).await?;
        assert_no_false_downs(&stage, two)?;
        assert_no_false_downs(&stage, three)?;
        // The two cars that left on the two sides are gone.
        assert_same_cars(&mut stage, 40).await?;
        // Each side had space for its cars, but together there are too many. All nodes keep them and report that.
        let overfull = |seen: &ObservedNodes| NODES.iter().all(|&node| seen[node].overfull);
        stage.wait_until("all say that there are more cars than spaces", TIMEOUT, overfull).await?;
        match stage.execute("cora", "enter 1 \"ONE MORE\"").await {
            Err(why) if why.contains("the lot is full") => Ok(()),
            other => Err(format!("a full lot should admit no car: {other:?}")),
        }
    });
}

#[test]
fn a_firewall_between_two_nodes_makes_no_member_down() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        for plate in ["DETOUR 1", "DETOUR 2"] {
            enter(&mut stage, "anna", plate, &NODES).await?;
        }
        // A node that runs a gate, and a node that must call it through a third one.
        let gate_at = |seen: &ObservedNodes| {
            let (node, seen) = seen.iter().find(|(_, seen)| !seen.gates.is_empty())?;
            let gate = seen.gates.first()?.strip_prefix("gate-")?;
            Some((NODES.into_iter().find(|name| *name == node.as_str())?, gate.to_owned()))
        };
        let (one, gate) = gate_at(stage.observed()).ok_or("no gate runs")?;
        let other = NODES.into_iter().find(|node| *node != one).ok_or("there is one node only")?;
        let wall = lab.reject(host_of(one), host_of(other))?;
        let no_member_is_down = |seen: &ObservedNodes| seen.values().all(|seen| seen.down.is_empty() && !seen.ended);
        // Longer than the detection of a host that is really gone.
        assert_holds_for(&mut stage, "no member is taken for dead", Duration::from_secs(20), no_member_is_down).await?;
        // These two nodes cannot reach each other, and still use the same gate.
        for (node, plate) in [(one, "DETOUR 1"), (other, "DETOUR 2")] {
            stage.execute(node, &format!("exit {gate} \"{plate}\"")).await?;
            let gone = |seen: &ObservedNodes| seen.values().all(|seen| !seen.cars.contains_key(plate));
            stage.wait_until(&format!("all see {plate} leave"), TIMEOUT, gone).await?;
        }
        if wall.packets()? == 0 {
            return Err("the firewall met no packet, so nothing was shown".to_owned());
        }
        drop(wall);
        stage.wait_settled("five agree without the firewall", TIMEOUT, &NODES, GATES).await?;
        assert_same_cars(&mut stage, 0).await?;
        if no_member_is_down(stage.observed()) {
            Ok(())
        } else {
            Err(format!("a member went Down: {:#?}", stage.observed()))
        }
    });
}

/// Tests the lab without nodes: how each fault affects a connection attempt, and that nothing remains.
#[test]
fn the_lab_cuts_splits_heals_and_leaves_nothing_behind() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    assert_eq!(try_connect(&lab, 1, 3), ConnectOutcome::Refused);
    lab.cut(3).unwrap();
    assert_eq!(try_connect(&lab, 1, 3), ConnectOutcome::Silence);
    lab.heal().unwrap();
    assert_eq!(try_connect(&lab, 1, 3), ConnectOutcome::Refused);
    lab.split(&[2, 3]).unwrap();
    assert_eq!((try_connect(&lab, 1, 3), try_connect(&lab, 2, 3)), (ConnectOutcome::Silence, ConnectOutcome::Refused));
    lab.heal().unwrap();
    let wall = lab.reject(1, 2).unwrap();
    assert_eq!((try_connect(&lab, 1, 2), try_connect(&lab, 1, 3)), (ConnectOutcome::Refused, ConnectOutcome::Refused));
    assert_eq!(wall.packets().unwrap(), 1, "the wall rejects, and only between those two");
    drop(wall);
    let name = lab.bridge_namespace();
    assert!(namespaces().contains(&name));
    drop(lab);
    assert!(!namespaces().contains(&name));
}

#[derive(PartialEq, Eq, Debug)]
enum ConnectOutcome {
    /// The host answered, and no process listens at that port.
    Refused,
    /// No answer.
    Silence,
}

/// Tries to connect from one host to a port of another host where no process listens.
fn try_connect(lab: &Lab, from: u8, to: u8) -> ConnectOutcome {
    let attempt = format!("exec 3<>/dev/tcp/{}/9", Lab::address(to));
    let mut command = lab.command_on(from, "timeout");
    command.args(["0.5", "bash", "-c", &attempt]).stdin(Stdio::null()).stderr(Stdio::null());
    match command.status().unwrap().code() {
        Some(124) => ConnectOutcome::Silence,
        _ => ConnectOutcome::Refused,
    }
}

fn namespaces() -> String {
    let list = std::process::Command::new("ip").args(["netns", "list"]).output().unwrap();
    String::from_utf8(list.stdout).unwrap()
}
