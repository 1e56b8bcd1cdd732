//! The converged state as a value, and an application that is broken in ordinary ways.

use std::collections::BTreeMap;

use unisono::entity::{EntityContext, EntitySpec};
use unisono::job::QueueSpec;
use unisono::role::{Balance, PartitionPolicy, RoleResult, rendezvous_ranking};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{LoopbackCluster, NetworkRule, StateError, TestCluster, converged_state};
use unisono::{Builder, Cluster, Counter, DistrServer, Lww, RoleContext, RoleSpec, Set};

use crate::workloads::SECOND;
use crate::workloads::jobs::holds_within;
use crate::workloads::saved::{Ledger, Order, ledger, spec};
use crate::workloads::sickness::write_burst;

const NAMES: [&str; 2] = ["a", "b"];

fn out_of_paper() -> RoleResult {
    panic!("no paper")
}

/// Its arguments say what is wrong with it.
async fn gate(context: RoleContext) -> RoleResult {
    let _starting = (context.arguments() == "hangs").then(|| context.starting());
    match context.arguments() {
        "panics" => out_of_paper(),
        "fails" => Err("no power".into()),
        "returns" => Ok(()),
        "flaps" => {
            tokio::time::sleep(2 * SECOND).await;
            Err("connection reset".into())
        }
        "times out" => {
            tokio::time::sleep(15 * SECOND).await;
            Err("no database".into())
        }
        fault => {
            context.stopped().await;
            if fault == "panics at its end" { out_of_paper() } else { Ok(()) }
        }
    }
}

struct Printer;

impl DistrServer for Printer {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u8;
    type Value = Lww<u8>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("printer")
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        panic!("no paper")
    }
}

fn with_gate(spec: RoleSpec) -> impl Fn(Builder) -> Builder {
    move |builder| builder.role_kind("gate", gate).role(spec.clone())
}

fn gate_that(fault: &str) -> RoleSpec {
    RoleSpec::new("gate").arguments(fault)
}

fn assert_fails(spec: RoleSpec, cause: &str) {
    TestCluster::run(1, |cluster| async move {
        let seconds = if spec.arguments == "times out" { 42 } else { 3 };
        cluster.start("a", with_gate(spec)).await.unwrap();
        cluster.advance(seconds * SECOND).await;
        let error = cluster.converged_state().within(8 * SECOND).await.unwrap_err();
        println!("{error}");
        assert!(error.to_string().contains(cause), "{error}");
        if matches!(error, StateError::Broken { .. }) {
            cluster.settle().await.unwrap();
            cluster.converged_state().allow_failure("gate").await.unwrap();
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_broken_role_fails_the_test_with_its_cause() {
    assert_fails(gate_that("panics"), r#"role "gate" on a: panicked: no paper"#);
    assert_fails(gate_that("fails"), r#"role "gate" has 0 of 1 instances: it failed on a: no power"#);
    assert_fails(gate_that("returns"), "it failed on a: returned without being asked to");
    assert_fails(gate_that("flaps"), r#"role "gate" on a: connection reset"#);
    assert_fails(gate_that("times out"), r#"role "gate" on a: no database"#);
    assert_fails(gate_that("hangs"), r#"the role "gate" is starting on a"#);
}

#[test]
fn so_does_a_wrong_spec() {
    assert_fails(gate_that("").kind("gates"), r#"no member has registered this role kind; did you mean "gate""#);
    assert_fails(gate_that("").only_on("disk", "ssd"), "it needs disk=ssd");
    assert_fails(gate_that("").on_every_node().only_on("disk", "sdd"), "it needs disk=sdd");
    assert_fails(gate_that("").count(2), "1 of 2 instances: too few nodes can host it");
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_panics_of_all_tasks_count_also_after_their_process_has_ended() {
    TestCluster::run(1, |cluster| async move {
        let builder = with_gate(gate_that("panics at its end"))(cluster.builder("a"))
            .saved_entity::<Ledger>(spec())
            .entity_kind(EntitySpec::new("cart").shards(1), |_: EntityContext<u8>| async { out_of_paper() })
            .job_queue(QueueSpec::new("mail").shards(1), |_: u8, _| async { out_of_paper() })
            .reachable_server_kind("desk", |_| Printer)
            .role(RoleSpec::new("desk"))
            .handler("print", |(): (), _| async { out_of_paper().is_ok() });
        let a = builder.start().await.unwrap();
        cluster.start("b", |builder| builder).await.unwrap();
        cluster.converged_state().await.unwrap();
        a.jobs::<u8>("mail").unwrap().enqueue(&1).await.unwrap();
        ledger(&a, 1).call(Order::Panic).await.unwrap_err();
        a.entity::<Printer>("cart", &1_u8).unwrap().call(()).await.unwrap_err();
        a.role::<Printer>("desk").call(()).await.unwrap_err();
        a.on_node(a.node()).call::<_, bool>("print", &()).await.unwrap_err();
        a.leave().await.unwrap();
        let error = cluster.converged_state().await.unwrap_err().to_string();
        let mut lenient = cluster.converged_state();
        for name in ["gate", "ledger", "cart", "mail", "desk", "print"] {
            assert!(error.contains(&format!("{name:?} on a: panicked: ")), "{name}: {error}");
            lenient = lenient.allow_failure(name);
        }
        assert!(!lenient.await.unwrap().to_string().contains("table"), "jobs have ids");
    });
}

#[test]
fn a_role_that_its_policy_holds_back_is_not_missing() {
    TestCluster::run(1, |cluster| async move {
        let setup = with_gate(gate_that("").partition(PartitionPolicy::Majority));
        let [a, _] = cluster.start_all(NAMES, setup).await.unwrap();
        cluster.settle().await.unwrap();
        let _split = cluster.partition(&[&["a"]]);
        assert_eq!(converged_state([&a]).await.unwrap().to_string(), "members: a\nrole gate: 0");
        let error = cluster.converged_state().within(SECOND).await.unwrap_err();
        assert!(error.to_string().contains("a does not have b in its view"), "{error}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn nothing_moves_after_it_and_only_the_hash_makes_nodes_a_part_of_it() {
    for balance in [Balance::Even, Balance::Rendezvous] {
        TestCluster::run(1, |cluster| async move {
            for name in NAMES {
                let gates = (0..4).map(|number| RoleSpec::new(format!("gate-{number}")).kind("gate"));
                let builder = cluster.builder(name).role_kind("gate", gate).balance(balance);
                gates.fold(builder, Builder::role).start().await.unwrap();
                cluster.settle().await.unwrap();
            }
            let state = cluster.converged_state().await.unwrap();
            if balance == Balance::Even {
                assert_eq!(state.instances_by_member(), [2, 2]);
                return assert!(state.to_string().ends_with("role gate-3: 1"));
            }
            for role in state.instances().keys() {
                let best = rendezvous_ranking(role, NAMES)[0];
                assert_eq!(state.hosts(role).unwrap(), [best]);
                assert!(state.to_string().contains(&format!("role {role}: {best}")));
            }
        });
    }
}

#[test]
fn equal_writes_give_equal_states_in_each_run() {
    let [one, other, third] = [(1, 10), (2, 10), (2, 11)].map(|(seed, plate)| {
        TestCluster::run(seed, |cluster| async move {
            let nodes = cluster.start_all(NAMES, |builder| builder.saved_entity::<Ledger>(spec())).await.unwrap();
            cluster.settle().await.unwrap();
            for (node, plate) in nodes.iter().zip([plate, 9]) {
                node.table::<String, Counter>("visits").unwrap().add("north", 1).unwrap();
                node.table::<u8, Set<u8>>("cars").unwrap().readable().insert(&plate, &1).unwrap();
            }
            ledger(&nodes[0], 7).call(Order::Deposit(1)).await.unwrap();
            cluster.converged_state().await.unwrap()
        })
    });
    assert_eq!(one, other);
    assert_ne!(one, third);
    assert_eq!(one.rows::<String, Counter>("visits").unwrap()["north"], 2);
    let tables =
        r#"{"cars":{"9":[1],"10":[1]},"entity:ledger":{"7":{"deposits":[1],"merges":false}},"visits":{"north":2}}"#;
    let expected = format!(r#"{{"members":["a","b"],"roles":{{"entity:ledger":1}},"tables":{tables}}}"#);
    assert_eq!(serde_json::to_string(&one).unwrap(), expected);
}

#[test]
fn a_table_that_cannot_be_shown_is_an_error() {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("a", |builder| builder).await.unwrap();
        let cars = node.table::<u8, Lww<u8>>("cars").unwrap();
        assert!(cluster.converged_state().await.unwrap().rows_as_text("cars").unwrap().is_empty());
        cars.insert(&1, &2).unwrap();
        let state = cluster.converged_state().await.unwrap();
        cars.insert(&1, &3).unwrap();
        assert_ne!(cluster.converged_state().await.unwrap(), state);
        assert_eq!(state.rows::<u8, Lww<u8>>("cars").unwrap(), BTreeMap::from([(1, 2)]));
        for (error, cause) in [
            (state.rows_as_text("cars").unwrap_err().to_string(), "call `readable()`"),
            (serde_json::to_string(&state).unwrap_err().to_string(), "call `readable()`"),
            (state.to_string(), "call `readable()` on it\n  \\x01 = \\x02"),
            (state.rows::<u8, Lww<u8>>("carz").unwrap_err().to_string(), r#"did you mean "cars""#),
            (state.rows::<u8, Counter>("cars").unwrap_err().to_string(), "the form `lww`"),
            (state.rows::<u8, Lww<String>>("cars").unwrap_err().to_string(), "cannot be shown"),
        ] {
            assert!(error.contains(cause), "{error}");
        }
    });
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn real_clusters_with_the_same_settings_stay_apart() {
    let rows_of_a_test = async |number: u8| {
        let setup = |builder: Builder| with_gate(gate_that(""))(builder.name("shop").own_port(4_871));
        let nodes: [Cluster; 2] = LoopbackCluster::new().start_all(NAMES, setup).await.unwrap();
        assert_eq!(converged_state(&nodes).await.unwrap().to_string(), "members: a, b\nrole gate: 1");
        nodes[0].table::<u8, Lww<u8>>("cars").unwrap().readable().insert(&number, &0).unwrap();
        converged_state(&nodes).await.unwrap().rows_as_text("cars").unwrap()
    };
    let (first, second) = tokio::join!(rows_of_a_test(1), rows_of_a_test(2));
    assert_eq!([first, second], [["1 = 0"], ["2 = 0"]]);
    let broken = LoopbackCluster::new().start_all(["c"], with_gate(gate_that("panics"))).await.unwrap();
    assert!(converged_state(&broken).await.unwrap_err().to_string().contains("on c: panicked: no paper"));
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_burst_on_the_slow_link_of_a_bystander_delays_no_failover() {
    let [fair, starved] = [NetworkRule::slow, NetworkRule::congested].map(|rule| {
        TestCluster::run(1, |cluster| async move {
            for name in NAMES {
                cluster.start(name, with_gate(gate_that(""))).await.unwrap();
                cluster.settle().await.unwrap();
            }
            cluster.start("far", |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            let _link = cluster.network().add(rule(125_000, 16_000).to(&[cluster.index("far")]));
            write_burst(&cluster.node("b"), 2_000_000);
            cluster.advance(SECOND / 2).await;
            cluster.unplug("a");
            let began = cluster.elapsed();
            assert!(holds_within(60 * SECOND, || !cluster.running("gate").is_empty()).await);
            (cluster.elapsed() - began, cluster.node("b").active_nodes().len())
        })
    });
    println!("{fair:?}, and with starved datagrams {starved:?}");
    assert!(fair.0 < 4 * SECOND && fair.1 == 2 && fair != starved);
}

/// As in the tutorial. Only this feature builds `insta`.
#[cfg(feature = "slow-tests")]
#[test]
fn the_state_is_a_snapshot_for_insta() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _] = cluster.start_all(["larry", "gary"], with_gate(gate_that(""))).await.unwrap();
        cluster.settle().await.unwrap();
        larry.table::<String, Lww<u32>>("cars").unwrap().readable().insert("ABC 1", &2).unwrap();
        let state = cluster.converged_state().await.unwrap();
        insta::assert_snapshot!(state, @r#"
        members: gary, larry
        role gate: 1
        table cars:
          "ABC 1" = 2
        "#);
    });
}
