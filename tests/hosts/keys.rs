//! Hosts with keys: a host without the key, rotations under loss, a first key, a replaced pod and a paused node.

use std::collections::BTreeSet;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use unisono::security::Key;

use super::harness::line::Line;
use super::*;

fn new_key() -> String {
    Key::generate().unwrap().expose_base64()
}

fn start_on(
    lab: &Lab,
    stage: &mut ProcessHarness,
    host: u8,
    node: &str,
    key: Option<&str>,
) -> Result<Instant, Failure> {
    let mut command = parking_lot_on(lab, host, &key_variable(key));
    command.args(["node", node, "--json", "--net", NET, "--gates", &GATES.to_string(), "--spaces", "10000"]);
    stage.start(node, command.into())
}

async fn start_five_with_key(lab: &Lab, key: Option<&str>) -> Result<ProcessHarness, Failure> {
    let mut stage = ProcessHarness::new();
    for node in NODES {
        start_on(lab, &mut stage, host_of(node), node, key)?;
    }
    stage.wait_settled("five find each other", TIMEOUT, &NODES, GATES).await?;
    Ok(stage)
}

/// Sets mode and keys on each node, as soon as it knows that this cuts no member off.
async fn set_keys(stage: &mut ProcessHarness, nodes: &[&str], keys: &str) -> Result<(), Failure> {
    let give_up = Instant::now() + TIMEOUT;
    for node in nodes {
        while let Line::Refused { why } = stage.query(node, &format!("keys {keys}")).await? {
            if Instant::now() > give_up {
                return Err(why);
            }
            stage.query(node, "converged").await?;
        }
    }
    Ok(())
}

/// Returns the new key.
async fn rotate(stage: &mut ProcessHarness, nodes: &[&str], old: &str) -> Result<String, Failure> {
    let new = new_key();
    set_keys(stage, nodes, &format!("require {old} {new}")).await?;
    set_keys(stage, nodes, &format!("require {new}")).await?;
    Ok(new)
}

#[derive(Default)]
struct Traffic {
    cars: usize,
    /// At 25 % loss and with constant keys, 3 of 20,000 simulated writes take longer than the attendant's 5 s. A round
    /// has 54 cars, so one of them may try again, once.
    has_retried_in_round: bool,
}

/// Like [`set_keys`]. While a node changes its keys, a car enters at the next one.
async fn set_keys_in_traffic(
    stage: &mut ProcessHarness,
    nodes: &[&str],
    keys: &str,
    traffic: &mut Traffic,
) -> Result<(), Failure> {
    for (node, writer) in nodes.iter().zip(nodes.iter().cycle().skip(1)) {
        traffic.cars += 1;
        let enter = format!("enter {} \"CAR {}\"", traffic.cars % GATES as usize + 1, traffic.cars);
        stage.send_command(writer, &enter).await?;
        set_keys(stage, &[node], keys).await?;
        let mut answer = stage.wait_for_answer(writer, &enter).await?;
        let has_timed_out = matches!(&answer, Line::Refused { why } if why.contains("have not been acknowledged yet"));
        if has_timed_out && !std::mem::replace(&mut traffic.has_retried_in_round, true) {
            answer = stage.query(writer, &enter).await?;
        }
        assert!(matches!(answer, Line::Done { .. }), "{writer} was told `{enter}` and said: {answer}");
    }
    Ok(())
}

/// Which names and values of the cluster are readable on the link of host 2, while its node restarts and a car enters.
async fn sniff_plaintext(
    lab: &Lab,
    stage: &mut ProcessHarness,
    key: Option<&str>,
    plate: &str,
) -> Result<Vec<&'static str>, Failure> {
    let mut command = tokio::process::Command::from(lab.command_on(2, "tcpdump"));
    command.args(["-i", "eth0", "-Z", "root", "--immediate-mode", "-U", "-w", "-"]).kill_on_drop(true);
    let spawned = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut tcpdump = spawned.map_err(|why| why.to_string())?;
    let mut said = BufReader::new(tcpdump.stderr.take().unwrap()).lines();
    while !said.next_line().await.ok().flatten().ok_or("tcpdump does not run; install it")?.contains("listening") {}
    let (mut packets, mut capture) = (tcpdump.stdout.take().unwrap(), Vec::new());
    let reader = tokio::spawn(async move { packets.read_to_end(&mut capture).await.map(|_| capture) });
    stage.kill("bela").await?;
    start_on(lab, stage, 2, "bela", key)?;
    stage.wait_settled("bela is back", TIMEOUT, &NODES, GATES).await?;
    enter(stage, "bela", &format!("SECRET {plate}"), &NODES).await?;
    stage.execute("bela", "converged").await?;
    tcpdump.kill().await.map_err(|why| why.to_string())?;
    let capture = reader.await.unwrap().unwrap();
    assert!(capture.len() > 5_000, "only {} bytes were captured", capture.len());
    let words = ["SECRET", "@members", "attendant", "gate-1", "parking", "\u{4}anna"].into_iter();
    Ok(words.filter(|word| capture.windows(word.len()).any(|bytes| bytes == word.as_bytes())).collect())
}

#[test]
fn a_sixth_host_without_the_key_sees_nothing_and_changes_nothing() {
    let _alone = lock_lab();
    let Some(lab) = lab(6) else { return };
    run_async_test(async {
        let key = new_key();
        let mut stage = start_five_with_key(&lab, Some(&key)).await?;
        enter(&mut stage, "anna", "INSIDE", &NODES).await?;
        for other in [None, Some(new_key())] {
            start_on(&lab, &mut stage, 6, "fred", other.as_deref())?;
            stage.wait_settled("fred is alone", TIMEOUT, &["fred"], GATES).await?;
            enter(&mut stage, "fred", "OUTSIDE", &["fred"]).await?;
            let apart =
                |seen: &ObservedNodes| seen.values().all(|seen| seen.cars.len() == 1) && seen["fred"].view.len() == 1;
            assert_holds_for(&mut stage, "fred stays outside", Duration::from_secs(2), apart).await?;
            stage.kill("fred").await?;
        }
        assert_no_false_downs(&stage, &NODES)?;
        assert_eq!(sniff_plaintext(&lab, &mut stage, Some(&key), "1").await?, [""; 0]);
        Ok(())
    });
}

#[test]
fn a_running_cluster_goes_from_no_key_over_prefer_to_require() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let (mut stage, key) = (start_five_with_key(&lab, None).await?, new_key());
        assert_eq!(
            sniff_plaintext(&lab, &mut stage, None, "1").await?.len(),
            6,
            "without a key, the capture shows all"
        );
        let downs = |stage: &ProcessHarness| NODES.map(|node| stage.observed()[node].downs.clone());
        let before = downs(&stage);
        for mode in ["prefer", "require"] {
            for node in NODES {
                set_keys(&mut stage, &[node], &format!("{mode} {key}")).await?;
                stage.wait_settled("all still agree", TIMEOUT, &NODES, GATES).await?;
                enter(&mut stage, node, &format!("{mode} {node}"), &NODES).await?;
            }
        }
        assert_eq!(downs(&stage), before);
        assert_eq!(sniff_plaintext(&lab, &mut stage, Some(&key), "2").await?, [""; 0]);
        assert_same_cars(&mut stage, 12).await
    });
}

#[test]
fn all_keys_rotate_while_roles_move_and_cars_enter_at_25_percent_loss() {
    let _alone = lock_lab();
    let Some(lab) = lab(5) else { return };
    run_async_test(async {
        let mut key = new_key();
        let mut stage = start_five_with_key(&lab, Some(&key)).await?;
        (1..=5).try_for_each(|host| lab.filter(host, "meta l4proto udp numgen random mod 4 == 0 drop"))?;
        let (mut left, mut traffic) = (BTreeSet::new(), Traffic::default());
        for round in 0..rounds() {
            traffic.has_retried_in_round = false;
            // The gates of one node move during the first step.
            let (leaver, new) = (next_with_a_gate(&stage, round), new_key());
            let Line::Members { members } = stage.query(leaver, "members").await? else { panic!("no members") };
            left.extend(members.iter().filter(|it| it.in_view && it.node.as_str() == leaver).map(|it| it.replica));
            let (rest, leaving) = (others(leaver), stage.begin_leave(leaver).await?);
            set_keys_in_traffic(&mut stage, &rest, &format!("require {new} {key}"), &mut traffic).await?;
            leaving.wait_for_exit().await?;
            start_on(&lab, &mut stage, host_of(leaver), leaver, Some(&new))?;
            stage.wait_settled("all agree again", LONG, &NODES, GATES).await?;
            key = new;
            for _ in 0..5 {
                let new = new_key();
                set_keys_in_traffic(&mut stage, &NODES, &format!("require {key} {new}"), &mut traffic).await?;
                set_keys_in_traffic(&mut stage, &NODES, &format!("require {new}"), &mut traffic).await?;
                key = new;
            }
            stage.wait_settled("all agree", LONG, &NODES, GATES).await?;
            // A goodbye can be lost, so a process that has left may be found Down. Its successor may not.
            assert!(
                stage.observed().values().all(|seen| seen.down_replicas.is_subset(&left)),
                "{:#?}",
                stage.observed()
            );
        }
        assert_same_cars(&mut stage, traffic.cars).await
    });
}

#[test]
fn a_replaced_pod_and_a_node_paused_across_three_rotations_return() {
    let _alone = lock_lab();
    let Some(lab) = lab(6) else { return };
    run_async_test(async {
        let mut key = new_key();
        let mut stage = start_five_with_key(&lab, Some(&key)).await?;
        stage.kill("dora").await?;
        start_on(&lab, &mut stage, 6, "dora", Some(&key))?;
        stage.wait_settled("dora runs at another address", LONG, &NODES, GATES).await?;
        let rest = others("elsa");
        stage.signal("elsa", "STOP").await?;
        stage.wait_settled("elsa is down", LONG, &rest, GATES).await?;
        for round in 0..3 {
            key = rotate(&mut stage, &rest, &key).await?;
            enter(&mut stage, "anna", &format!("CAR {round}"), &rest).await?;
        }
        stage.signal("elsa", "CONT").await?;
        stage.wait_settled("elsa is alone with the first key", LONG, &["elsa"], GATES).await?;
        set_keys(&mut stage, &["elsa"], &format!("require {key}")).await?;
        stage.wait_settled("elsa is back", LONG, &NODES, GATES).await?;
        assert_same_cars(&mut stage, 3).await
    });
}
