//! On which node a table is created, and how often.

use unisono::testkit::Delay;

use super::*;
use crate::workloads::sample;

const NODES: [&str; 3] = ["larry", "gary", "mary"];

/// Three nodes of one cluster.
async fn three_node_cluster(cluster: &TestCluster) -> [Cluster; 3] {
    let nodes = cluster.start_all(NODES, |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}

#[test]
fn of_servers_that_start_together_exactly_one_creates_the_table() {
    TestCluster::run_seeds(sample(0..60), |cluster| async move {
        let log = Log::default();
        let nodes = three_node_cluster(&cluster).await;
        // Immediately, or within the time that a row needs to arrive. With every third seed the network is bad.
        let seed = cluster.seed();
        let _bad = (seed % 3 == 2).then(|| cluster.network().add(NetworkRule::loss(0.2)));
        let probe = Probe { rows: 20, pace: Duration::from_millis(seed % 7), ..Probe::new(&log) };
        let mut servers = Vec::new();
        for turn in 0..3 {
            servers.push(probe.serve(&nodes[usize::try_from((seed + turn) % 3).unwrap()]));
            cluster.advance(Duration::from_micros(500 * (seed % 13))).await;
        }
        for server in &servers {
            running(server).await;
        }
        let seen = log.take();
        let begun = seen.iter().filter(|entry| entry.starts_with("creating")).count();
        let all = seen.iter().filter(|entry| **entry == "init with 20").count();
        assert_eq!((begun, all, seen.len()), (1, 3, 5), "{seen:?}");
    });
}

#[test]
fn a_server_waits_while_another_one_creates_the_table() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let log = Log::default();
        let [larry, gary, mary] = three_node_cluster(&cluster).await;
        let probe = Probe { pace: SECOND, ..Probe::new(&log) };
        let third = probe.serve(&mary);
        while log.count("creating") == 0 {
            cluster.advance(Duration::from_millis(1)).await;
        }
        let others = [probe.serve(&larry), probe.serve(&gary)];
        let waits = others[1].call_within(Ask::Log, SECOND / 2).await;
        assert_eq!(waits, Err(CallError::Timeout { after: SECOND / 2 }), "it does not answer yet");
        for server in [&third, &others[0], &others[1]] {
            running(server).await;
        }
        assert_eq!(log.take()[..2], ["creating on mary", "created on mary"]);
        assert_eq!((log.count("creating"), others[0].starts()), (0, 1));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_creator_whose_application_hangs_is_waited_for_until_the_stall_timeout() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let [larry, _gary, mary] = three_node_cluster(&cluster).await;
        let probe = Probe { pace: SECOND, ..Probe::new(&log) };
        let _hanging = probe.serve(&mary);
        while log.count("creating") == 0 {
            cluster.advance(Duration::from_millis(1)).await;
        }
        cluster.hang("mary");
        let _waiting = probe.serve(&larry);
        cluster.advance(25 * SECOND).await;
        assert_eq!(log.take(), ["creating on mary"]);
        cluster.advance(10 * SECOND).await;
        assert_eq!(log.take(), ["creating on larry", "created on larry", "init with 1"]);
    });
}

#[test]
fn a_node_that_serves_nothing_is_not_waited_for() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let [_larry, _gary, mary] = three_node_cluster(&cluster).await;
        let server = Probe::new(&log).serve(&mary);
        let begin = cluster.elapsed();
        running(&server).await;
        assert!(cluster.elapsed() - begin < SECOND);
        assert_eq!(log.count("created on mary"), 1);
    });
}

#[test]
fn a_cluster_that_has_the_table_does_not_create_it_again() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let probe = Probe { rows: 100, ..Probe::new(&log) };
        let (larry, _server) = start_node_with_server(&cluster, &probe).await;
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        running(&probe.serve(&gary)).await;
        assert_eq!(log.take(), ["init with 100"]);
        cluster.settle().await.unwrap();
        // The node that created the table leaves, and the record of the creation stays.
        larry.leave().await.unwrap();
        let mary = cluster.start("mary", |builder| builder).await.unwrap();
        running(&probe.serve(&mary)).await;
        assert_eq!((log.count("creating"), log.count("init with 100")), (0, 1));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn rows_of_created_exist_before_any_init() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let log = Log::default();
        let nodes = three_node_cluster(&cluster).await;
        // Half of the rows are lost and come by repair, while the record may arrive at once.
        let _bad = cluster.network().add(NetworkRule::loss(0.5));
        let probe = Probe { rows: 300, ..Probe::new(&log) };
        let servers = nodes.each_ref().map(|node| probe.serve(node));
        for server in &servers {
            running(server).await;
        }
        assert_eq!((log.count("init with 300"), log.count("init")), (3, 3), "{:?}", log.take());
    });
}

#[test]
fn when_the_creator_crashes_in_the_middle_the_next_one_creates() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let log = Log::default();
        let nodes = three_node_cluster(&cluster).await;
        let probe = Probe { rows: 10, pace: SECOND / 10, ..Probe::new(&log) };
        let servers = nodes.each_ref().map(|node| probe.serve(node));
        while log.count("creating") == 0 {
            cluster.advance(Duration::from_millis(5)).await;
        }
        cluster.advance(Duration::from_millis(90 * (cluster.seed() % 10))).await;
        let creator = log.take()[0].strip_prefix("creating on ").unwrap().to_owned();
        cluster.crash(&creator);
        for (node, server) in nodes.iter().zip(&servers) {
            if node.node().as_str() == creator {
                assert_eq!(server.call(Ask::Log).await, Err(CallError::Stopped));
            } else {
                running(server).await;
            }
        }
        let counts = (log.count("creating"), log.count("created"), log.count("init with 10"));
        assert_eq!(counts, (1, 1, 2), "{:?}", log.take());
        let back = cluster.restart(&creator).await.unwrap();
        running(&probe.serve(&back)).await;
        assert_eq!(log.count("creating"), 1);
    });
}

#[test]
fn a_failed_creation_is_repeated_here_or_on_another_node() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let log = Log::default();
        let nodes = three_node_cluster(&cluster).await;
        let probe = Probe { fails: Arc::new(AtomicUsize::new(4)), ..Probe::new(&log) };
        let servers = nodes.each_ref().map(|node| probe.serve(node));
        for server in &servers {
            running(server).await;
        }
        let counts = (log.count("creating"), log.count("created"), log.count("init with 1"));
        assert_eq!(counts, (5, 1, 3), "{:?}", log.take());
        let where_else: std::collections::BTreeSet<_> =
            log.take().into_iter().filter(|entry| entry.starts_with("creating")).collect();
        assert!(where_else.len() > 1, "the others have their turn before the one that failed: {where_else:?}");
    });
}

#[test]
fn a_call_to_a_server_that_cannot_create_its_table_is_an_error() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let larry = start_single_node(&cluster).await;
        let probe = Probe { fails: Arc::new(AtomicUsize::new(usize::MAX)), ..Probe::new(&log) };
        let server = probe.with(|config| config.restarts(1, LONG)).serve(&larry);
        let error = server.call(Ask::Log).await;
        assert_eq!(error, Err(CallError::Restarting { why: "no paper".into() }));
        server.wait_until(|state| matches!(state, ServerState::GaveUp { .. }), LONG).await.unwrap();
        assert_eq!(server.call(Ask::Log).await, Err(CallError::GaveUp { failures: 2, why: "no paper".into() }));
        assert_eq!((log.count("created"), log.count("init")), (0, 0));
    });
}

#[test]
fn a_server_that_gave_up_does_not_block_the_next_one() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let [larry, gary, _mary] = three_node_cluster(&cluster).await;
        let hopeless = Probe { pace: SECOND, fails: Arc::new(AtomicUsize::new(1)), ..Probe::new(&log) };
        let first = hopeless.with(|config| config.restarts(0, LONG)).serve(&larry);
        cluster.advance(SECOND / 2).await;
        let next = hopeless.serve(&gary);
        running(&next).await;
        assert!(matches!(first.state(), ServerState::GaveUp { failures: 1, .. }), "{first:?}");
        assert_eq!(log.take()[..3], ["creating on larry", "creating on gary", "created on gary"]);
    });
}

#[test]
fn two_servers_of_one_node_create_a_shared_table_once() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let larry = start_single_node(&cluster).await;
        let probe = Probe { pace: SECOND, ..Probe::new(&log) };
        let servers = [probe.serve(&larry), probe.serve(&larry)];
        for server in &servers {
            running(server).await;
        }
        assert_eq!(log.take(), ["creating on larry", "created on larry", "init with 1", "init with 1"]);
    });
}

#[test]
fn each_table_is_created_by_itself() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let larry = start_single_node(&cluster).await;
        let slow = Probe { pace: LONG, ..Probe::new(&log) };
        let _slow = slow.serve(&larry);
        let quick = Probe::new(&log).with(|_| ServerConfig::new("others")).serve(&larry);
        let begin = cluster.elapsed();
        running(&quick).await;
        assert!(cluster.elapsed() - begin < SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_server_starts_while_other_nodes_write_all_the_time() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let patient = |builder: unisono::Builder| builder.converge_timeout(3 * SECOND);
        let [larry, gary] = cluster.start_all(["larry", "gary"], patient).await.unwrap();
        cluster.settle().await.unwrap();
        // Both nodes write within the delay of a datagram, so neither ever holds all rows that the other reports.
        let slow = cluster.network().add(NetworkRule::delay(Delay::Fixed(Duration::from_millis(5))));
        let writers = [&larry, &gary].map(|node| {
            let busy: Table<String, Lww<u32>> = node.table("busy").unwrap();
            let key = node.node().to_string();
            tokio::spawn(async move {
                for number in 0.. {
                    busy.insert(&key, &number).unwrap();
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            })
        });
        let begin = cluster.elapsed();
        let server = Probe::new(&log).serve(&larry);
        running(&server).await;
        let took = cluster.elapsed() - begin;
        assert!(took >= SECOND && took < 2 * SECOND, "{took:?}");
        assert_eq!(log.count("created on larry"), 1);
        writers.iter().for_each(tokio::task::JoinHandle::abort);
        drop(slow);
    });
}

#[test]
fn a_local_table_is_created_once_on_each_node() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let probe = Probe::new(&log).with(|_| ServerConfig::new(unisono::TableConfig::new("own").local()));
        let servers = [probe.serve(&larry), probe.serve(&larry), probe.serve(&gary)];
        for server in &servers {
            running(server).await;
        }
        assert_eq!((log.count("created on larry"), log.count("created on gary")), (1, 1));
        servers[0].call(Ask::Fail("again")).await.unwrap_err();
        running(&servers[0]).await;
        let back = cluster.restart("gary").await.unwrap();
        running(&probe.serve(&back)).await;
        assert_eq!((log.count("created on larry"), log.count("created on gary")), (1, 2), "each run has its own");
        assert_eq!(log.count("init with 1"), 5);
    });
}
