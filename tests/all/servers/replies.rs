//! A reply leaves when the writes before it are on another member, and on the disk.

use unisono::RoleSpec;
use unisono::role::{Handover, PartitionPolicy};
use unisono::testkit::{Delay, NodeOptions};

use super::numberer::*;
use super::*;
use crate::workloads::MS;

async fn start_pair(cluster: &TestCluster, server: &Numberer) -> (LocalServer<Numberer>, Cluster) {
    let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
    let server = server.serve(&larry);
    cluster.settle().await.unwrap();
    server.call(Request::Last).await.unwrap();
    (server, gary)
}

fn spawn_call(server: &LocalServer<Numberer>, request: Request) -> tokio::task::JoinHandle<Result<u64, CallError>> {
    let server = server.clone();
    tokio::spawn(async move { server.call_within(request, LONG).await })
}

#[test]
fn replies_wait_for_a_copy_while_the_server_goes_on() {
    TestCluster::run(1, |cluster| async move {
        let (server, gary) = start_pair(&cluster, &Numberer::new()).await;
        let cut = cluster.partition(&[&["larry"], &["gary"]]);
        assert_eq!(server.call_within(Request::Last, MS).await, Ok(0), "no write is pending");
        server.cast(()).unwrap();
        let calls = [Request::Last, Request::Next, Request::NextThenRefuse].map(|it| spawn_call(&server, it));
        cluster.advance(500 * MS).await;
        assert_eq!(server.table().get("last"), Some(3));
        assert!(calls.iter().all(|call| !call.is_finished()));
        cut.heal();
        let answers = futures_util::future::try_join_all(calls).await.unwrap();
        assert_eq!(answers, [Ok(1), Ok(2), Err(CallError::Refused { why: "3".into() })]);
        assert_eq!(last_number_on(&gary), Some(3));
    });
}

#[test]
fn a_node_that_sees_no_other_member_replies_without_a_copy() {
    TestCluster::run(1, |cluster| async move {
        let (server, _) = start_pair(&cluster, &Numberer::new()).await;
        let _cut = cluster.partition(&[&["larry"], &["gary"]]);
        assert_eq!(server.call_within(Request::Next, LONG).await, Ok(1));
        assert_eq!(server.call_within(Request::Next, MS).await, Ok(2));
    });
}

#[test]
fn the_option_a_local_table_and_a_member_of_the_last_release_need_no_copy() {
    let local = Numberer::new().with(|_| ServerConfig::new(unisono::TableConfig::new("numbers").local()));
    for (server, is_old) in
        [(Numberer::new().with(ServerConfig::reply_before_copy), false), (local, false), (Numberer::new(), true)]
    {
        TestCluster::run(1, |cluster| async move {
            if is_old {
                cluster.set_engine_options("gary", NodeOptions::named("gary").last_release());
            }
            let (server, _) = start_pair(&cluster, &server).await;
            let _cut = cluster.partition(&[&["larry"], &["gary"]]);
            assert_eq!(server.call_within(Request::Next, 5 * MS).await, Ok(1));
        });
    }
}

#[test]
fn the_server_takes_no_message_while_its_mailbox_size_of_replies_is_held() {
    TestCluster::run(1, |cluster| async move {
        let (server, _) = start_pair(&cluster, &Numberer::new().with(|config| config.mailbox(2))).await;
        let cut = cluster.partition(&[&["larry"], &["gary"]]);
        let mut calls = Vec::new();
        for _ in 0..5 {
            calls.push(spawn_call(&server, Request::Next));
            cluster.advance(20 * MS).await;
        }
        assert_eq!(server.table().get("last"), Some(2));
        cut.heal();
        let answers = futures_util::future::try_join_all(calls).await.unwrap();
        assert_eq!(answers, [Ok(1), Ok(2), Ok(3), Ok(4), Err(CallError::Full { capacity: 2 })]);
    });
}

#[test]
fn a_stop_sends_held_replies_or_says_that_their_calls_may_have_run() {
    for is_cut in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let (server, _) = start_pair(&cluster, &Numberer::new()).await;
            let _far = cluster.network().add(NetworkRule::delay(Delay::Fixed(50 * MS)));
            if is_cut {
                cluster.pause("larry");
            }
            let call = spawn_call(&server, Request::Next);
            cluster.advance(MS).await;
            server.stop().await.unwrap();
            let answer = call.await.unwrap();
            assert!(
                if is_cut { matches!(answer, Err(CallError::Failed { .. })) } else { answer == Ok(1) },
                "{answer:?}"
            );
        });
    }
}

#[test]
fn a_caller_reads_its_write_although_another_member_confirms_first() {
    TestCluster::run(1, |cluster| async move {
        let [_, gary, _] = Numberer::new().start_three(&cluster).await;
        let _lossy = cluster.network().add(NetworkRule::loss(0.3).to(&[cluster.index("gary")]));
        for number in 1..=40 {
            assert_eq!((ask(&gary, Request::Next).await, last_number_on(&gary)), (Ok(number), Some(number)));
        }
    });
}

#[test]
fn a_frozen_caller_holds_up_no_other() {
    TestCluster::run(1, |cluster| async move {
        let [_, gary, harry] = Numberer::new().start_three(&cluster).await;
        ask(&gary, Request::Last).await.unwrap();
        let _far = cluster.network().add(NetworkRule::delay(Delay::Fixed(5 * MS)));
        let frozen = tokio::spawn(async move { ask(&gary, Request::Next).await });
        cluster.advance(2 * MS).await;
        cluster.freeze("gary");
        cluster.advance(10 * MS).await;
        assert_eq!(harry.role::<Numberer>(ROLE).call_within(Request::Next, 200 * MS).await, Ok(2));
        cluster.resume("gary");
        assert_eq!(frozen.await.unwrap(), Ok(1));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_bulk_load_of_another_table_on_a_thin_link_delays_no_reply() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = Numberer::new().start_three(&cluster).await;
        ask(&gary, Request::Next).await.unwrap();
        let _thin = cluster.network().add(NetworkRule::slow(100_000, 64_000).from(&[cluster.index("larry")]));
        let bulk = larry.table::<u32, Lww<String>>("bulk").unwrap();
        bulk.insert_many((0..2_000).map(|key| (key, "x".repeat(1_000)))).unwrap();
        for number in 2..20 {
            assert_eq!(larry.role::<Numberer>(ROLE).call_within(Request::Next, SECOND).await, Ok(number));
            cluster.advance(SECOND / 2).await;
        }
        assert!(gary.table::<u32, Lww<String>>("bulk").unwrap().len() < 2_000, "the load is over too early");
        cluster.settle().await.unwrap();
    });
}

#[test]
fn a_majority_role_acknowledges_nothing_in_a_minority() {
    TestCluster::run(1, |cluster| async move {
        let spec = RoleSpec::new(ROLE).partition(PartitionPolicy::Majority);
        let [larry, ..] = start_in_order(&cluster, Numberer::new().as_role(spec)).await;
        let _cut = cluster.partition(&[&["larry"], &["gary", "harry"]]);
        let answer = larry.role::<Numberer>(ROLE).call_within(Request::Next, LONG).await;
        assert!(matches!(answer, Err(MessageError::Failed { .. })), "{answer:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_move_fails_no_call() {
    for handover in [Handover::MakeBeforeBreak, Handover::default()] {
        TestCluster::run_seeds(crate::workloads::sample(0..8), |cluster| async move {
            let server = Numberer { init: SECOND, ..Numberer::new() };
            let [larry, gary, _] =
                start_in_order(&cluster, server.as_role(RoleSpec::new(ROLE).handover(handover))).await;
            let _far = cluster.network().add(NetworkRule::delay(Delay::Uniform(MS, 30 * MS)));
            let calls = [(); 4].map(|()| tokio::spawn(ask_steadily(gary.clone(), 50)));
            cluster.advance(SECOND).await;
            larry.leave().await.unwrap();
            for calls in calls {
                assert_eq!(calls.await.unwrap().into_iter().find_map(Result::err), None);
            }
            assert_eq!(server.log.count("init"), 2);
        });
    }
}

#[cfg(feature = "storage")]
mod disks {
    use unisono::testkit::DiskFault;

    use super::*;

    #[test]
    fn calls_behind_an_uncommitted_write_fail_while_the_disk_does() {
        TestCluster::run(1, |cluster| async move {
            let durable = Numberer::new().with(ServerConfig::durable);
            let larry = cluster.start("larry", |builder| builder.data_dir("/data")).await.unwrap();
            let server = durable.serve(&larry);
            assert_eq!(server.call(Request::Next).await, Ok(1));
            cluster.disk("larry").set_fault(DiskFault::Failing);
            assert_eq!(server.call(Request::Last).await, Ok(1));
            for request in [Request::Next, Request::Last] {
                let answer = server.call(request).await;
                assert!(matches!(&answer, Err(CallError::Failed { why }) if why.contains("disk")), "{answer:?}");
            }
            cluster.disk("larry").repair();
            cluster.advance(10 * SECOND).await;
            assert_eq!(server.call(Request::Next).await, Ok(3));
            cluster.unplug("larry");
            let larry = cluster.restart("larry").await.unwrap();
            assert_eq!(durable.serve(&larry).call_within(Request::Last, LONG).await, Ok(3));
        });
    }

    #[test]
    fn the_option_and_a_commit_interval_wait_for_no_disk() {
        for interval in [Duration::ZERO, SECOND] {
            TestCluster::run(1, |cluster| async move {
                let durable = Numberer::new().with(ServerConfig::durable);
                let server = if interval.is_zero() { durable.with(ServerConfig::reply_before_disk) } else { durable };
                let setup = move |builder: unisono::Builder| builder.data_dir("/data").commit_interval(interval);
                let server = server.serve(&cluster.start("larry", setup).await.unwrap());
                server.call(Request::Last).await.unwrap();
                cluster.disk("larry").set_fault(DiskFault::Stuck);
                assert_eq!(server.call_within(Request::Next, MS).await, Ok(1));
            });
        }
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_server_role_moves_to_a_host_whose_disk_works() {
        for fault in [DiskFault::Full, DiskFault::Stuck] {
            TestCluster::run(1, |cluster| async move {
                let role = Numberer::new().with(ServerConfig::durable).as_role(RoleSpec::new(ROLE));
                let [larry, gary, _] = start_in_order(&cluster, move |builder| role(builder.data_dir("/data"))).await;
                cluster.disk("larry").set_fault(fault);
                let answers = ask_steadily(gary.clone(), 120).await;
                assert!(answers.iter().any(Result::is_err));
                assert!(!answers.iter().any(|it| matches!(it, Err(MessageError::Refused { .. }))));
                assert_ne!(cluster.running(ROLE), [larry.node().clone()]);
                let highest = answers.into_iter().flatten().max().unwrap();
                assert_eq!(ask(&gary, Request::Last).await, Ok(highest));
                assert!(larry.story().to_string().contains("its instances of desk move"));
            });
        }
    }
}
