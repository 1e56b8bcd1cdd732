//! What a node on a network must be told, a seed that refuses its key, and the upgrade from an open cluster.
//!
//! `UNISONO_RELEASED_PARKING_LOT` names the program of the last release. Without it, all nodes run this build.

use std::cell::Cell;
use std::path::Path;

use tokio::process::Command;
use unisono::security::Key;

use super::*;

type Env<'a> = &'a [(&'a str, &'a str)];

const THREE: [&str; 3] = [NODES[0], NODES[1], NODES[2]];

fn new_key() -> String {
    Key::generate().unwrap().expose_base64()
}

/// A node with one `Majority` gate, and no other settings than these.
fn node_of(program: &Path, lab: &Lab, node: &str, env: Env<'_>) -> Command {
    let mut command = lab.command_on(host_of(node), program);
    command.args(["node", node, "--json", "--gates", "1", "--partition", "majority", "--spaces", "1000"]);
    command.envs(env.iter().copied());
    command.into()
}

#[test]
fn a_node_with_only_a_subnet_or_peers_lists_all_that_it_lacks() {
    let _alone = lock_lab();
    let Some(lab) = lab(1) else { return };
    run_async_test(async {
        let (key, lacks) = (new_key(), ["openssl rand -base64 32", "security.mode = \"off\"", "founding.min_nodes"]);
        let cases: [(Env<'_>, &str); 3] = [
            (&[("UNISONO_NET", NET)], "Settings::with_env"),
            (&[("UNISONO_NET", NET), ("UNISONO_CLUSTER_KEY", &key)], "UNISONO_CLUSTER_KEY is not a setting"),
            (&[("UNISONO_PEERS", "10.77.0.2:4871")], "\"10.77.0.2:4871\" is not an address of this host"),
        ];
        for (env, cause) in cases {
            let error = output_of(&mut node_of(&parking_lot(), &lab, "anna", env), 1).await;
            assert!(lacks.iter().chain([&cause]).all(|part| error.contains(part)) && !error.contains(&key), "{error}");
        }
        let notes = output_of(&mut unisono(&lab, 1, &format!("doctor --net {NET}")), 0).await;
        assert_eq!(notes.matches("unless the program sets this in code").count(), 3, "{notes}");
        Ok(())
    });
}

#[test]
fn a_node_whose_seed_refuses_its_key_never_bootstraps() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    run_async_test(async {
        let (mut stage, keys) = (ProcessHarness::new(), [new_key(), new_key()]);
        let node = |name, key: &str, peers| {
            let env = [("UNISONO_NET", NET), ("UNISONO_BROADCAST", "false"), ("UNISONO_FOUNDING_MIN_NODES", "1")];
            let mut command = node_of(&parking_lot(), &lab, name, &env);
            command.env("UNISONO_KEYS", key).env("UNISONO_PEERS", peers).arg("--no-stdin");
            command
        };
        stage.start("anna", node("anna", &keys[0], ""))?;
        stage.wait_until("the seed is ready", TIMEOUT, |seen| seen["anna"].ready).await?;
        stage.start("bela", node("bela", &keys[1], "10.77.0.1:4871"))?;
        assert_holds_for(&mut stage, "bela waits", Duration::from_secs(45), |seen| !seen["bela"].ready).await?;
        // To two nodes that share a key, the seed is a stale address.
        stage.start("cora", node("cora", &keys[1], "10.77.0.1:4871,10.77.0.2:4871"))?;
        stage.wait_until("both are ready", TIMEOUT, |seen| seen["bela"].ready && seen["cora"].ready).await.map(drop)
    });
}

/// Waits until these nodes agree. Fails if two nodes run the gate at any time.
async fn agree_with_one_leader(stage: &mut ProcessHarness, nodes: &[&str]) -> Result<(), Failure> {
    let most_leaders = Cell::new(0);
    let is_settled = |seen: &ObservedNodes| {
        most_leaders.set(most_leaders.get().max(seen.values().filter(|node| !node.gates.is_empty()).count()));
        nodes.iter().all(|node| seen[*node].view.len() == nodes.len()) && each_gate_runs_once(seen, nodes, 1)
    };
    stage.wait_until(&format!("{nodes:?} agree on one leader"), TIMEOUT, is_settled).await?;
    if most_leaders.get() == 1 { Ok(()) } else { Err(format!("{} leaders ran", most_leaders.get())) }
}

#[test]
fn an_upgrade_from_no_key_through_prefer_to_require_keeps_all_rows_and_one_leader() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    let released = std::env::var_os("UNISONO_RELEASED_PARKING_LOT").map_or_else(parking_lot, Into::into);
    let open: Env<'_> = &[("UNISONO_NET", NET), TRUSTED_NETWORK, BOOTSTRAP_ALONE];
    run_async_test(async {
        let (mut stage, key, mut cars) = (ProcessHarness::new(), new_key(), 0);
        for (started, node) in (1..).zip(THREE) {
            stage.start(node, node_of(&released, &lab, node, open))?;
            agree_with_one_leader(&mut stage, &THREE[..started]).await?;
        }
        for (mode, node) in ["prefer", "require"].into_iter().flat_map(|mode| THREE.map(|node| (mode, node))) {
            let rest: Vec<_> = THREE.into_iter().filter(|other| *other != node).collect();
            stage.execute(node, &format!("enter 1 \"BEFORE {mode} {node}\"")).await?;
            stage.leave(node).await?;
            agree_with_one_leader(&mut stage, &rest).await?;
            stage.execute(rest[0], &format!("enter 1 \"WITHOUT {mode} {node}\"")).await?;
            let keyed = [("UNISONO_KEYS", &*key), ("UNISONO_KEY_MODE", mode), ("UNISONO_FOUNDING_MIN_NODES", "2")];
            stage.start(node, node_of(&parking_lot(), &lab, node, &[&keyed[..], &open[..1]].concat()))?;
            agree_with_one_leader(&mut stage, &THREE).await?;
            stage.wait_settled("all have the same rows", TIMEOUT, &THREE, 1).await?;
            cars += 2;
            for node in THREE {
                assert_eq!(stage.parked_cars(node).await?.len(), cars, "{mode}: {node}");
            }
        }
        assert!(stage.observed().values().all(|seen| seen.downs.is_empty()), "{:#?}", stage.observed());
        Ok(())
    });
}
