//! A healthy application passes the check during and after the faults that a test injects.

use unisono::testkit::NetworkRule;

use super::*;

const NAMES: [&str; 3] = ["a", "b", "c"];

#[cfg(feature = "slow-tests")]
fn with_gates(builder: Builder) -> Builder {
    let leader = RoleSpec::new("leader").kind("gate").partition(PartitionPolicy::Majority);
    set_up(builder).role(RoleSpec::new("gate").arguments("sweeps")).role(leader)
}

#[test]
fn a_lost_majority_is_no_failure() {
    TestCluster::run(1, |cluster| async move {
        let spec = RoleSpec::new("gate").partition(PartitionPolicy::Majority);
        let set_up = move |builder: Builder| builder.role_kind("gate", gate).role(spec.clone());
        let [a, ..] = cluster.start_all(NAMES, set_up).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("c");
        cluster.assert_converged().await;
        cluster.crash("b");
        cluster.advance(LONG).await;
        assert!(a.doctor().await.unwrap().iter().any(|finding| finding.severity == unisono::doctor::Severity::Error));
        assert_eq!(cluster.converged_state().await.unwrap().instances()["gate"], 0);
    });
}

#[test]
fn a_spawned_task_that_outlives_its_crashed_node_is_no_failure() {
    let heartbeat = |context: unisono::RoleContext| async move {
        let beats = context.cluster().table::<u8, unisono::Lww<()>>("beats")?;
        let task = tokio::spawn(async move {
            loop {
                tokio::time::sleep(LONG).await;
                beats.insert(&1, &()).unwrap();
            }
        });
        context.stopped().await;
        task.abort();
        Ok(())
    };
    TestCluster::run(1, |cluster| async move {
        let set_up = move |builder: Builder| builder.role_kind("heartbeat", heartbeat).role(RoleSpec::new("heartbeat"));
        cluster.start_all(["a", "b"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash(cluster.running("heartbeat")[0].as_str());
        cluster.advance(LONG).await;
        cluster.assert_converged().await;
    });
}

#[test]
fn a_network_rule_is_no_failure() {
    TestCluster::run(1, |cluster| async move {
        let [a, _] = cluster.start_all(["a", "b"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let _firewall = cluster.network().add(NetworkRule::streams_refused());
        assert!(a.doctor().await.unwrap().iter().any(|finding| finding.check == unisono::doctor::Check::TcpBlocked));
        cluster.assert_converged().await;
    });
}

/// Each fault interrupts jobs, an outbox and a timer, on the node that runs the gate.
#[cfg(feature = "slow-tests")]
#[test]
fn crashes_partitions_pauses_and_restarts_are_no_failure() {
    use unisono::testkit::converged_state;

    for fault in ["crash", "unplug", "restart", "leave", "partition", "pause", "freeze", "hang"] {
        TestCluster::run_seeds(crate::workloads::sample(0..3), |cluster| async move {
            println!("{fault}");
            cluster.start_all(NAMES, with_gates).await.unwrap();
            cluster.assert_converged().await;
            let victim = cluster.running("gate").remove(0).to_string();
            let others: Vec<_> = NAMES.iter().filter(|it| **it != victim).map(|it| cluster.node(it)).collect();
            for number in 1..=8 {
                others[0].saved_entity::<Printer>("printer", &number).unwrap().call(Some(number)).await.unwrap();
            }
            match fault {
                "crash" | "unplug" | "leave" => {
                    match fault {
                        "crash" => cluster.crash(&victim),
                        "unplug" => cluster.unplug(&victim),
                        _ => drop(cluster.node(&victim).leave().await.unwrap()),
                    }
                    cluster.assert_converged().await;
                    cluster.restart(&victim).await.unwrap();
                }
                "restart" => drop(cluster.restart(&victim).await.unwrap()),
                "partition" => {
                    let _split = cluster.partition(&[&[&victim]]);
                    cluster.advance(LONG).await;
                    converged_state(&others).await.unwrap();
                    converged_state([&cluster.node(&victim)]).await.unwrap();
                }
                "hang" => {
                    cluster.hang(&victim);
                    cluster.advance(2 * LONG).await;
                    assert!(!cluster.running("gate").iter().any(|host| host.as_str() == victim));
                    cluster.resume(&victim);
                }
                _ => {
                    if fault == "pause" {
                        cluster.pause(&victim);
                    } else {
                        cluster.freeze(&victim);
                    }
                    cluster.assert_converged().await;
                    cluster.resume(&victim);
                }
            }
            cluster.assert_converged().await;
            let state = cluster.converged_state().wait_for_jobs().await.unwrap();
            assert_eq!((state.members().len(), state.rows::<u8, Lww<()>>("sent").unwrap().len()), (3, 8));
        });
    }
}

#[test]
fn a_job_attempt_that_later_succeeds_is_awaited() {
    with_node(async |cluster, node| {
        node.jobs("mail").unwrap().enqueue(&SERVER_BUSY).await.unwrap();
        cluster.advance(SECOND / 2).await;
        assert_eq!(cluster.converged_state().await.unwrap().rows::<u8, Lww<()>>("sent").unwrap().len(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_retry_after_the_default_timeout_is_awaited() {
    TestCluster::run(1, |cluster| async move {
        let spec = QueueSpec::new("mail").shards(1).backoff(300 * SECOND, 300 * SECOND);
        let node = cluster.start("a", move |builder| builder.job_queue(spec.clone(), send_mail)).await.unwrap();
        node.jobs("mail").unwrap().enqueue(&SERVER_BUSY).await.unwrap();
        cluster.advance(SECOND).await;
        let error = cluster.converged_state().within(SECOND).await.unwrap_err();
        assert!(matches!(error, StateError::Broken { .. }), "{error}");
        assert_eq!(cluster.converged_state().await.unwrap().rows::<u8, Lww<()>>("sent").unwrap().len(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_role_that_has_recovered_from_two_errors_is_no_failure() {
    with_node(async |cluster, node| {
        node.add_role(RoleSpec::new("gate").arguments("fails after five minutes")).await.unwrap();
        cluster.advance(11 * 60 * SECOND).await;
        node.add_role(RoleSpec::new("gate")).await.unwrap();
        assert_eq!(cluster.converged_state().await.unwrap().instances()["gate"], 1);
    });
}

#[test]
fn a_node_that_exits_during_the_wait_is_not_awaited() {
    TestCluster::run(1, |cluster| async move {
        let [_, b] = cluster.start_all(["a", "b"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let (state, left) = tokio::join!(cluster.converged_state(), b.leave());
        left.unwrap();
        assert_eq!(state.unwrap().members(), ["a"]);
    });
}

/// The library calls `Deserialize` with samples to learn the shape of a type, and catches its panics.
#[test]
fn a_panic_that_the_library_provokes_is_no_failure() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "String")]
    struct Plate(String);

    impl From<String> for Plate {
        fn from(text: String) -> Self {
            assert!(text.starts_with("B-"));
            Self(text)
        }
    }

    with_node(async |cluster, node| {
        let node = node.clone();
        tokio::spawn(async move { node.table::<u8, Lww<Plate>>("cars").map(drop) }).await.unwrap().unwrap();
        cluster.assert_converged().await;
    });
}
