//! Twenty roles on three hosts during a failure, silent cuts, and a leave. A role counts as running
//! when it answers calls.

use std::collections::BTreeSet;

use super::harness::line::Line;
use super::*;

const HOSTS: [&str; 3] = ["anna", "bela", "cora"];
const ROLES: u32 = 20;

/// Three nodes that run twenty gates.
async fn start_three(lab: &Lab) -> Result<ProcessHarness, Failure> {
    let mut stage = ProcessHarness::new();
    parking_lot();
    for node in HOSTS {
        start_with(lab, &mut stage, node, ROLES)?;
    }
    wait_until_healthy(&mut stage).await?;
    Ok(stage)
}

/// Waits until all three nodes agree, each gate runs once, and each gate answers every node.
async fn wait_until_healthy(stage: &mut ProcessHarness) -> Result<(), Failure> {
    stage.wait_settled("three run twenty gates", TIMEOUT, &HOSTS, ROLES).await?;
    for node in HOSTS {
        stage.roll_call(node, ROLES).await?;
    }
    Ok(())
}

/// Lets these nodes call all gates until each node has an answer from every gate. Returns when that was. Calls to a
/// node that died are repeated, as by an application whose calls may run twice.
async fn wait_until_all_gates_answer(stage: &mut ProcessHarness, nodes: &[&str]) -> Result<Instant, Failure> {
    let mut missing: Vec<&str> = nodes.to_vec();
    let mut at = Instant::now();
    let give_up = at + TIMEOUT;
    for node in nodes {
        stage.send_command(node, "roll").await?;
    }
    while let [node, ..] = missing[..] {
        let answered = |seen: &ObservedNodes| seen[node].answer.is_some() || seen[node].ended;
        let heard = stage.wait_until(&format!("{node} answers `roll`"), TIMEOUT, answered).await?;
        match stage.wait_for_answer(node, "roll").await? {
            Line::Roll { answered, .. } if answered.len() == ROLES as usize => {
                at = at.max(heard);
                missing.remove(0);
            }
            told if Instant::now() > give_up => return Err(format!("{node} cannot reach all gates: {told}")),
            _ => stage.send_command(node, "roll").await?,
        }
    }
    Ok(at)
}

/// The gates that run on any node.
fn running_gates(seen: &ObservedNodes) -> BTreeSet<&String> {
    seen.values().flat_map(|seen| &seen.gates).collect()
}

fn victim_and_survivors(round: usize) -> (&'static str, Vec<&'static str>) {
    let lost = HOSTS[round % HOSTS.len()];
    (lost, HOSTS.into_iter().filter(|node| *node != lost).collect())
}

fn worst(spans: &[Duration]) -> Duration {
    spans.iter().copied().max().unwrap_or_default()
}

#[test]
fn after_a_kill_every_role_answers_every_survivor() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let mut stage = start_three(&lab).await?;
        let (mut running, mut answering, mut back) = (vec![], vec![], vec![]);
        for round in 0..rounds() {
            let (lost, rest) = victim_and_survivors(round);
            let killed = stage.kill(lost).await?;
            answering.push(wait_until_all_gates_answer(&mut stage, &rest).await?.saturating_duration_since(killed));
            let moved = |seen: &ObservedNodes| each_gate_runs_once(seen, &rest, ROLES);
            let up = stage.wait_until("each gate runs once", TIMEOUT, moved).await?;
            running.push(up.saturating_duration_since(killed));
            let again = start_with(&lab, &mut stage, lost, ROLES)?;
            wait_until_healthy(&mut stage).await?;
            back.push(again.elapsed());
        }
        print_uncaptured(&format_durations(
            "kill -9 of one of three with 20 roles → each runs once on the others",
            &running,
        ));
        print_uncaptured(&format_durations("... → each answers a call from both", &answering));
        print_uncaptured(&format_durations("... started again → all agree, and each answers all nodes", &back));
        let promise = Duration::from_millis(250);
        if median(&answering) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {answering:?}")) }
    });
}

/// Each role runs exactly once after a heal. Elsewhere, 0 to 20 of twenty processes were left (horde).
#[test]
fn after_a_heal_each_role_runs_once_and_answers_every_node() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let mut stage = start_three(&lab).await?;
        let mut healed = vec![];
        for round in 0..rounds() {
            let (lost, rest) = victim_and_survivors(round);
            lab.cut(host_of(lost))?;
            let apart = |seen: &ObservedNodes| {
                each_gate_runs_once(seen, &rest, ROLES) && each_gate_runs_once(seen, &[lost], ROLES)
            };
            stage.wait_until("each side runs each gate once", LONG, apart).await?;
            let heals = Instant::now();
            lab.heal()?;
            let once = |seen: &ObservedNodes| each_gate_runs_once(seen, &HOSTS, ROLES);
            let mut at = stage.wait_until("each gate runs once", TIMEOUT, once).await?;
            at = at.max(wait_until_all_gates_answer(&mut stage, &HOSTS).await?);
            healed.push(at.saturating_duration_since(heals));
            wait_until_healthy(&mut stage).await?;
            // A role that moved less than a minute ago stays where it is. Moves for balance start
            // the new instance first.
            assert_holds_for(&mut stage, "no gate is gone", Duration::from_millis(500), |seen| {
                running_gates(seen).len() == ROLES as usize
            })
            .await?;
        }
        print_uncaptured(&format_durations("healed → exactly 20 instances, each answers all nodes", &healed));
        let promise = Duration::from_secs(4);
        if worst(&healed) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {healed:?}")) }
    });
}

#[test]
fn while_a_node_leaves_every_role_keeps_answering() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let mut stage = start_three(&lab).await?;
        let (mut gone, mut slowest) = (vec![], vec![]);
        for round in 0..rounds() {
            let (leaver, rest) = victim_and_survivors(round);
            let began = Instant::now();
            let mut leaves = stage.begin_leave(leaver).await?;
            let mut calls = 0;
            while leaves.is_running() {
                slowest.push(stage.roll_call(rest[calls % 2], ROLES).await?);
                calls += 1;
            }
            leaves.wait_for_exit().await?;
            gone.push(began.elapsed());
            assert!(calls > 3, "{leaver} left in no time");
            start_with(&lab, &mut stage, leaver, ROLES)?;
            wait_until_healthy(&mut stage).await?;
        }
        print_uncaptured(&format_durations("leave → gone, its roles answering elsewhere", &gone));
        print_uncaptured(&format_durations("... meanwhile the slowest answer of all 20, call after call", &slowest));
        let promise = Duration::from_millis(500);
        if worst(&slowest) < promise { Ok(()) } else { Err(format!("not within {promise:?}: {slowest:?}")) }
    });
}
