//! Calls while links break and relays crash.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use unisono::internal::testkit::Rng;
use unisono::testkit::TestCluster;

use crate::workloads::messages::{Ask, CUT_DIRECTIONS, Log, cut, gate_of, with_gate};
use crate::workloads::{LONG, SECOND};

/// Links break and heal in one or both directions, possible relays crash, and all nodes call each other. Returns an
/// error if a call was started twice, or was started after its caller got the answer that it was not. Otherwise
/// returns how many messages went over a relay.
fn relayed_under_hostile_links(seed: u64) -> Result<u64, String> {
    TestCluster::run(seed, |cluster| async move {
        let (log, mut rng) = (Log::default(), Rng::new(seed));
        let names = ["larry", "gary", "mary", "harry"];
        cluster.start_all(names, with_gate(&log, 64, 2)).await.unwrap();
        cluster.settle().await.unwrap();
        let outcomes = Arc::new(Mutex::new(BTreeMap::new()));
        let (mut calls, mut number) = (Vec::new(), 0);
        for round in 0..10_usize {
            let one = rng.between(0, 3);
            let other = (one + 1 + rng.between(0, 2)) % 4;
            let third = (0..4).find(|at| *at != one && *at != other).unwrap();
            let link = cut(&cluster, CUT_DIRECTIONS[rng.between(0, 2)], names[one], names[other]);
            for _ in 0..4 {
                for node in names {
                    number += 1;
                    let (gate, outcomes, number) = (gate_of(&cluster.node(node)), Arc::clone(&outcomes), number);
                    let ask = if number % 5 == 0 { Ask::Slowly(1) } else { Ask::Where };
                    calls.push(tokio::spawn(async move {
                        let outcome = gate.call_within((number, ask), 5 * SECOND).await;
                        outcomes.lock().unwrap().insert(number, outcome);
                    }));
                }
                cluster.advance(SECOND).await;
            }
            if round % 3 == 2 {
                cluster.crash(names[third]);
                cluster.advance(SECOND).await;
                cluster.restart(names[third]).await.unwrap();
                cluster.node(names[third]).wait_ready(LONG).await.unwrap();
            }
            if round % 2 == 0 {
                link.heal();
                cluster.advance(2 * SECOND).await;
            }
        }
        for call in calls {
            call.await.unwrap();
        }
        cluster.advance(LONG).await;
        let mut answered = 0;
        for (number, outcome) in &*outcomes.lock().unwrap() {
            let begun = log.started_on(*number);
            match outcome {
                _ if begun.len() > 1 => {
                    return Err(format!("call {number} was begun twice, at {begun:?}: {outcome:?}"));
                }
                Err(error) if error.is_safe_to_retry() && !begun.is_empty() => {
                    return Err(format!("call {number} was begun at {begun:?}, and is said not to have been: {error}"));
                }
                Ok(node) if begun != [node.as_str()] => return Err(format!("call {number}: {begun:?} not {node}")),
                Ok(_) => answered += 1,
                Err(_) => {}
            }
        }
        let mut relayed = 0;
        for node in names {
            relayed += cluster.node(node).stats().await.unwrap().relayed;
        }
        assert!(answered > number / 2, "{answered} of {number} answered");
        Ok(relayed)
    })
}

#[test]
fn no_call_starts_twice_whatever_its_path() {
    let run = |seed| relayed_under_hostile_links(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let relayed: Vec<u64> = (0..12).map(run).collect();
    assert!(relayed.iter().filter(|relayed| **relayed > 0).count() > 6, "{relayed:?} messages went over relays");
}
