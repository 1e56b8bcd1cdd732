//! Casts: each one that is dropped is counted, and those that wait follow a role that moves.

use unisono::Event;
use unisono::error::CastError;
use unisono::member::{CastDropReason, CastDrops};
use unisono::role::Handover;
use unisono::server::{ServerConfig, ServerContext, ServerResult};

use super::*;
use crate::workloads::sample;

/// Three nodes and a gate whose mailbox holds 1,024 messages. Its host comes first.
async fn with_handover(cluster: &TestCluster, log: &Log, handover: Handover) -> (Cluster, Vec<Cluster>) {
    let log = log.clone();
    let setup = move |builder: Builder| {
        let log = log.clone();
        let kind = move |context: RoleContext| gate(context, log.clone(), 1_024);
        builder.role_kind("gate", kind).role(RoleSpec::new("gate-1").kind("gate").handover(handover))
    };
    host_and_others(cluster, &cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap()).await
}

/// Makes the gate take no message for the next two seconds.
async fn block_mailbox(cluster: &TestCluster, from: &Cluster) {
    let gate = gate_of(from);
    tokio::spawn(async move { gate.call((u64::MAX, Ask::Slowly(3))).await });
    cluster.advance(SECOND).await;
}

/// How many of the casts with these numbers were begun. None may have been begun twice.
fn count_started(log: &Log, numbers: std::ops::Range<u64>) -> u64 {
    numbers.map(|number| log.started_on(number).len() as u64).inspect(|times| assert!(*times <= 1)).sum()
}

async fn dropped(node: &Cluster) -> CastDrops {
    node.stats().await.unwrap().casts_dropped
}

/// The reports of dropped casts of a node, from now on.
fn drop_reports(node: &Cluster) -> Arc<Mutex<Vec<(String, CastDropReason, u64)>>> {
    let (mut events, reports) = (node.events(), Arc::<Mutex<Vec<_>>>::default());
    let noted = Arc::clone(&reports);
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            if let Ok(Event::CastsDropped { to, why, count }) = event {
                noted.lock().unwrap().push((to, why, count));
            }
        }
    });
    reports
}

#[cfg(feature = "slow-tests")]
#[test]
fn each_cast_of_a_flood_arrives_or_is_counted() {
    // The second flood also overflows the queue of the sender's engine.
    for (casts, is_sender_full) in [(5_000, false), (20_000, true)] {
        TestCluster::run(1, |cluster| async move {
            let log = Log::default();
            let (host, others) = start_three(&cluster, &log, 1_024).await;
            let (gate, told) = (gate_of(&others[0]), drop_reports(&others[0]));
            for number in 0..casts {
                while gate.cast(number).is_err() {
                    tokio::task::yield_now().await;
                }
            }
            cluster.advance(5 * SECOND).await;
            let (here, there) = (dropped(&others[0]).await, dropped(&host).await);
            assert_eq!(count_started(&log, 0..casts) + here.full + there.full, casts, "{here:?} {there:?}");
            assert_eq!((here.full > 0, there.full > 0), (is_sender_full, true));
            let told = told.lock().unwrap().clone();
            assert!(told.iter().all(|(to, why, _)| to == "gate-1" && *why == CastDropReason::Full), "{told:?}");
            assert_eq!(told.iter().map(|(.., count)| count).sum::<u64>(), here.full);
        });
    }
}

#[test]
fn drops_are_reported_once_a_second_and_are_a_metric() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 1).await;
        let told = drop_reports(&host);
        block_mailbox(&cluster, &others[0]).await;
        for number in 0..100 {
            gate_of(&others[0]).cast(number).unwrap();
            cluster.advance(SECOND / 200).await;
        }
        cluster.advance(5 * SECOND).await;
        let counts: Vec<_> = told.lock().unwrap().iter().map(|(.., count)| *count).collect();
        assert_eq!(counts, [1, 98]);
        assert_eq!(host.metrics().await.unwrap().get("unisono_casts_dropped_total", &["full"]), Some(99.0));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn casts_that_wait_for_capacity_all_arrive() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 4).await;
        for (first, node) in [(0, &host), (1_000, &others[0])] {
            block_mailbox(&cluster, &others[1]).await;
            let gate = gate_of(node);
            for number in first..first + 4 {
                gate.cast_within(number, SECOND).await.unwrap();
            }
            let late = gate.cast_within(first + 999, SECOND).await;
            assert!(matches!(late, Err(MessageError::Full { .. })), "{late:?}");
            for number in first + 4..first + 500 {
                gate.cast_within(number, LONG).await.unwrap();
            }
            cluster.advance(SECOND).await;
            assert_eq!((count_started(&log, first..first + 1_000), dropped(&host).await.total()), (500, 0));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn queued_casts_follow_a_role_whose_host_leaves() {
    for handover in [Handover::BreakBeforeMake, Handover::MakeBeforeBreak] {
        TestCluster::run_seeds(sample(0..5), |cluster| async move {
            let log = Log::default();
            let (host, others) = with_handover(&cluster, &log, handover).await;
            let told = drop_reports(&host);
            block_mailbox(&cluster, &others[0]).await;
            (0..300).for_each(|number| gate_of(&others[0]).cast(number).unwrap());
            (300..600).for_each(|number| gate_of(&host).cast(number).unwrap());
            assert_eq!(gate_of(&others[0]).broadcast(&600), Ok(1));
            cluster.advance(SECOND / 10).await;
            host.leave().await.unwrap();
            cluster.advance(5 * SECOND).await;
            assert_eq!(count_started(&log, 0..601), 600, "{handover:?}");
            assert_eq!(log.started_on(0), [cluster.running("gate-1")[0].to_string()]);
            assert_eq!(*told.lock().unwrap(), [("gate-1".to_owned(), CastDropReason::Ended, 1)], "the broadcast");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn queued_casts_follow_to_a_node_that_has_no_stream_with_the_host() {
    for handover in [Handover::BreakBeforeMake, Handover::MakeBeforeBreak] {
        TestCluster::run_seeds(sample(0..10), |cluster| async move {
            let log = Log::default();
            let (host, _) = with_handover(&cluster, &log, handover).await;
            block_mailbox(&cluster, &host).await;
            (0..600).for_each(|number| gate_of(&host).cast(number).unwrap());
            host.leave().await.unwrap();
            cluster.advance(SECOND).await;
            assert_eq!(count_started(&log, 0..600), 600, "{handover:?}");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_cast_is_lost_that_is_sent_during_a_move() {
    for handover in [Handover::BreakBeforeMake, Handover::MakeBeforeBreak] {
        TestCluster::run_seeds(sample(0..5), |cluster| async move {
            let log = Log::default();
            let (host, others) = with_handover(&cluster, &log, handover).await;
            let left = tokio::spawn(async move { host.leave().await });
            let mut accepted = 0;
            for number in 0..1_000 {
                accepted += u64::from(gate_of(&others[0]).cast(2 * number).is_ok());
                accepted += u64::from(gate_of(&others[1]).cast(2 * number + 1).is_ok());
                cluster.advance(SECOND / 1_000).await;
            }
            left.await.unwrap().unwrap();
            cluster.advance(5 * SECOND).await;
            assert_eq!(count_started(&log, 0..2_000), accepted, "{handover:?}");
            assert_eq!([dropped(&others[0]).await.total(), dropped(&others[1]).await.total()], [0, 0]);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn casts_of_an_instance_that_fails_or_is_removed_are_counted() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 64).await;
        let gate = gate_of(&others[0]);
        block_mailbox(&cluster, &others[0]).await;
        let casts = async {
            cluster.advance(SECOND).await;
            (0..10).for_each(|number| gate.cast(number).unwrap());
        };
        assert!(tokio::join!(gate.call((100, Ask::Panic)), casts).0.is_err());
        cluster.advance(5 * SECOND).await;
        assert_eq!(dropped(&host).await.ended, 10);
        block_mailbox(&cluster, &others[0]).await;
        (10..30).for_each(|number| gate.cast(number).unwrap());
        host.remove_role("gate-1").await.unwrap();
        cluster.advance(5 * SECOND).await;
        assert_eq!((count_started(&log, 0..30), dropped(&host).await.ended), (0, 30));
    });
}

#[test]
fn broadcasts_and_casts_of_another_type_are_counted() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 1).await;
        others[0].role::<Lamp>("gate-1").cast("on".to_owned()).unwrap();
        cluster.advance(SECOND).await;
        block_mailbox(&cluster, &others[0]).await;
        assert_eq!([&host, &host, &others[0]].map(|node| gate_of(node).broadcast(&1).unwrap()), [1, 0, 1]);
        cluster.advance(5 * SECOND).await;
        let drops = dropped(&host).await;
        assert_eq!((drops.not_understood, drops.full, drops.total()), (1, 2, 3));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_sender_counts_casts_to_a_host_that_is_gone() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 64).await;
        // Only the first of the two has a stream to the host.
        gate_of(&others[0]).call((100, Ask::Where)).await.unwrap();
        cluster.unplug(host.node().as_str());
        others.iter().for_each(|node| (0..10).for_each(|number| gate_of(node).cast(number).unwrap()));
        cluster.advance(LONG).await;
        let (sent, unsent) = (dropped(&others[0]).await, dropped(&others[1]).await);
        assert_eq!([sent.interrupted, sent.total(), unsent.not_reachable, unsent.total()], [10; 4]);
    });
}

/// Counts the casts that it gets, and takes a tenth of a second for each.
struct Slow(Log);

impl unisono::DistrServer for Slow {
    type Call = ();
    type Reply = ();
    type Cast = u64;
    type Key = u8;
    type Value = unisono::Lww<u8>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("slow").mailbox(20)
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Ok(())
    }

    async fn handle_cast(&mut self, number: u64, context: &ServerContext<Self>) -> ServerResult {
        self.0.record(number, context.cluster().node().as_str());
        tokio::time::sleep(SECOND / 10).await;
        Ok(())
    }
}

#[test]
fn a_local_server_lets_casts_wait_and_counts_those_that_it_leaves() {
    TestCluster::run(1, |cluster| async move {
        let (log, larry) = (Log::default(), cluster.start("larry", |builder| builder).await.unwrap());
        let (noted, told) = (log.clone(), drop_reports(&larry));
        let server = larry.serve(move || Slow(noted.clone())).unwrap();
        for number in 0..50 {
            server.cast_within(number, LONG).await.unwrap();
        }
        assert_eq!(server.cast_within(50, SECOND / 100).await, Err(CastError::Full { capacity: 20 }));
        server.stop().await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!((count_started(&log, 0..51), dropped(&larry).await.ended), (30, 20));
        assert_eq!(*told.lock().unwrap(), [("slow".to_owned(), CastDropReason::Ended, 20)]);
    });
}

#[test]
fn the_casts_of_both_handles_follow_a_server_that_moves() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let noted = log.clone();
        let setup = move |builder: Builder| {
            let log = noted.clone();
            builder
                .reachable_server_kind("gate-1", move |_: &RoleContext| Slow(log.clone()))
                .role(RoleSpec::new("gate-1"))
        };
        let (host, others) =
            host_and_others(&cluster, &cluster.start_all(["larry", "gary"], setup).await.unwrap()).await;
        let server = host.server::<Slow>("gate-1").unwrap();
        (0..20).for_each(|number| server.cast(number).unwrap());
        (20..100).for_each(|number| others[0].role::<Slow>("gate-1").cast(number).unwrap());
        host.leave().await.unwrap();
        cluster.advance(LONG).await;
        assert_eq!(count_started(&log, 0..100), 100);
        assert_eq!([log.started_on(19), log.started_on(99)].concat(), [others[0].node().as_str(); 2]);
    });
}
