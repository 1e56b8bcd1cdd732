//! Two processes with one name on two hosts: which one keeps it, which nodes notice, and how long a successor takes.

use std::collections::BTreeSet;

use tokio::process::Command;

use super::*;

/// A process with this name, on any host.
fn process(lab: &Lab, host: u8, name: &str) -> Command {
    let mut command = parking_lot_on(lab, host, &[]);
    command.args(["node", name, "--json", "--net", NET]);
    command.args(["--gates", &GATES.to_string(), "--spaces", &SPACES.to_string()]);
    command.into()
}

/// Whether these processes agree on a view of these names, and each gate runs on one of them.
fn agreed(seen: &ObservedNodes, processes: &[&str], names: &[&str]) -> bool {
    let view: BTreeSet<String> = names.iter().map(|&name| name.to_owned()).collect();
    let agrees = |process: &&str| seen.get(*process).is_some_and(|seen| seen.ready && seen.view == view);
    processes.iter().all(agrees) && each_gate_runs_once(seen, processes, GATES)
}

fn no_member_is_down(seen: &ObservedNodes) -> bool {
    seen.values().all(|seen| seen.down.is_empty() && !seen.ended)
}

#[test]
fn a_process_with_a_name_in_use_is_refused_within_two_seconds() {
    let _alone = lock_lab();
    let Some(lab) = lab(6) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        let name = next_with_a_gate(&stage, 0);
        let gates = |seen: &ObservedNodes| NODES.map(|node| seen[node].gates.clone());
        let before = gates(stage.observed());
        let mut refused = vec![];
        for _ in 0..rounds() {
            let mut command = process(&lab, 6, name);
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
            let began = Instant::now();
            let mut joiner = command.spawn().map_err(|why| why.to_string())?;
            let stdin = joiner.stdin.take();
            let ended = tokio::time::timeout(TIMEOUT, joiner.wait_with_output()).await;
            drop(stdin);
            let ended = ended.map_err(|_| "it was not refused".to_owned())?.map_err(|why| why.to_string())?;
            refused.push(began.elapsed());
            let said = String::from_utf8_lossy(&ended.stderr);
            if ended.status.success() || !said.contains(&format!("already uses the name {name}")) {
                return Err(format!("it ended with {:?} and said {said}", ended.status));
            }
        }
        // Longer than the detection of a host that is really gone.
        assert_holds_for(&mut stage, "no member is taken for dead", Duration::from_secs(5), no_member_is_down).await?;
        let keeps: Vec<_> = NODES.into_iter().filter(|node| stage.observed()[*node].keeps_name.is_some()).collect();
        print_uncaptured(&format_durations("started under a name in use → refused", &refused));
        match refused.iter().max() {
            Some(longest) if *longest > Duration::from_secs(2) => Err(format!("not within 2 s: {refused:?}")),
            _ if keeps != [name] || stage.observed()[name].keeps_name != Some(true) => {
                Err(format!("{keeps:?} were told"))
            }
            _ if gates(stage.observed()) != before => Err("gates moved".to_owned()),
            _ => Ok(()),
        }
    });
}

#[test]
fn a_departed_process_is_replaced_on_another_host_at_once() {
    let _alone = lock_lab();
    let Some(lab) = lab(6) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        let (mut killed, mut left) = (vec![], vec![]);
        let name = "cora";
        for round in 0..2 * rounds() {
            let leaves = round % 2 == 1;
            if leaves {
                stage.leave(name).await?;
            } else {
                stage.kill(name).await?;
            }
            let host = if leaves { host_of(name) } else { 6 };
            let began = stage.start(name, process(&lab, host, name))?;
            let is_ready = |seen: &ObservedNodes| seen[name].ready;
            let ready = stage.wait_until("it is ready", TIMEOUT, is_ready).await? - began;
            if leaves { &mut left } else { &mut killed }.push(ready);
            stage.wait_settled("all agree", TIMEOUT, &NODES, GATES).await?;
        }
        print_uncaptured(&format_durations("killed and started at once on another host → ready", &killed));
        print_uncaptured(&format_durations("left and started on another host → ready", &left));
        let promise = Duration::from_secs(1);
        let worst = killed.iter().chain(&left).max().copied().unwrap_or_default();
        if worst < promise { Ok(()) } else { Err(format!("not within {promise:?}: {killed:?}, {left:?}")) }
    });
}

#[test]
fn a_paused_process_is_replaced_and_then_stops_its_gates() {
    let _alone = lock_lab();
    let Some(lab) = lab(6) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        let still = next_with_a_gate(&stage, 0);
        let mut processes = others(still);
        processes.push("successor");
        stage.signal(still, "STOP").await?;
        let began = stage.start("successor", process(&lab, 6, still))?;
        let is_there = |seen: &ObservedNodes| agreed(seen, &processes, &NODES);
        let replaced = stage.wait_until("the successor is in the view", TIMEOUT, is_there).await? - began;
        let goes_on = stage.signal(still, "CONT").await?;
        // The process exits, and may do so before it has printed the end of each gate.
        let is_over = |seen: &ObservedNodes| seen[still].keeps_name == Some(false) && seen[still].ended;
        let over = stage.wait_until("it says so, and its gates end", TIMEOUT, is_over).await?;
        let knows = |seen: &ObservedNodes| seen["successor"].keeps_name == Some(true);
        stage.wait_until("its successor knows of it", TIMEOUT, knows).await?;
        stage.wait_until("all others agree as before", TIMEOUT, is_there).await?;
        let over = over.saturating_duration_since(goes_on);
        print_uncaptured(&format_durations(
            "SIGSTOP, its successor started → all agree, each gate runs once",
            &[replaced],
        ));
        print_uncaptured(&format_durations("SIGCONT → it says that it was superseded, and its gates end", &[over]));
        let promise = Duration::from_secs(2);
        if over < promise { Ok(()) } else { Err(format!("not within {promise:?}: {over:?}")) }
    });
}

#[test]
fn of_two_started_on_two_sides_of_a_cut_the_earlier_stays() {
    let _alone = lock_lab();
    let Some(lab) = lab(7) else { return };
    run_async_test(async {
        let mut stage = start_five(&lab).await?;
        lab.split(&[1, 2, 6])?;
        let (two, three) = NODES.split_at(2);
        stage.wait_settled("one side agrees, and runs every gate", LONG, two, GATES).await?;
        stage.wait_settled("the other side agrees, and runs every gate", LONG, three, GATES).await?;
        for (side, host) in [("west", 6), ("east", 7)] {
            stage.start(side, process(&lab, host, "carl"))?;
            stage.wait_until("it is ready", TIMEOUT, |seen| seen[side].ready).await?;
        }
        let heal = Instant::now();
        lab.heal()?;
        let told =
            |seen: &ObservedNodes| (seen["west"].keeps_name, seen["east"].keeps_name) == (Some(true), Some(false));
        let gave_way = stage.wait_until("the later gives way, and both are told", LONG, told).await? - heal;
        stage.kill("east").await?;
        let processes = [&NODES[..], &["west"]].concat();
        let names = [&NODES[..], &["carl"]].concat();
        stage.wait_until("all agree", LONG, |seen| agreed(seen, &processes, &names)).await?;
        print_uncaptured(&format_durations("split healed → the later of two of one name gave way", &[gave_way]));
        if NODES.iter().all(|node| stage.observed()[*node].keeps_name.is_none()) {
            Ok(())
        } else {
            Err("others were told of a name that is not theirs".to_owned())
        }
    });
}
