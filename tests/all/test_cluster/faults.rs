//! Faults of nodes and of the network between them.

use unisono::testkit::Skew;
use unisono::{
    Event,
    error::{WaitError, WriteError},
    member::{Ended, Phase},
};

use super::*;

#[test]
fn dropping_the_last_handle_of_a_released_node_is_a_crash() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        let host = cluster.running("gate").remove(0);
        let (stays, goes) = if &host == larry.node() { (gary, larry) } else { (larry, gary) };
        let table = cars(&goes);
        drop(goes);
        cluster.advance(Duration::from_secs(2)).await;
        assert_eq!(cluster.running("gate"), std::slice::from_ref(&host), "the test cluster keeps a handle");

        drop(cluster.release(host.as_str()));
        let took = cluster.settle().await.unwrap();
        assert!(took < Duration::from_secs(2), "a crash is noticed at once, not after {took:?}");
        assert_eq!(table.insert(&car(1), &1), Err(WriteError::Gone(Ended::Stopped)));
        assert_eq!(stays.snapshot().view(), [stays.node().as_str()]);
        assert_eq!(cluster.running("gate"), [stays.node().clone()]);

        let back = cluster.restart(host.as_str()).await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(back.snapshot().view().len(), 2);
    });
}

#[test]
fn a_crash_is_known_at_once_and_a_host_that_vanishes_later() {
    let noticed = |end: fn(&TestCluster, &str)| {
        TestCluster::run(1, move |cluster| async move {
            let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            end(&cluster, "gary");
            assert_eq!(gary.status().phase, Phase::Left);
            assert_eq!(gary.wait_until(|_| false, LONG).await, Err(WaitError::Stopped { why: Ended::Stopped }));
            let begin = cluster.elapsed();
            larry.wait_until(|status| in_view(status) == 1, LONG).await.unwrap();
            cluster.elapsed() - begin
        })
    };
    let (crash, silence) = (noticed(TestCluster::crash), noticed(TestCluster::unplug));
    assert!(crash < Duration::from_millis(100), "{crash:?}");
    assert!(silence > Duration::from_millis(500), "{silence:?}");
}

#[test]
fn a_leave_hands_over_and_the_last_node_reports_lost_rows() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        cars(&larry).insert(&car(1), &1).unwrap();
        assert!(larry.leave().await.unwrap().is_empty());
        assert_eq!(cars(&gary).get(&car(1)), Some(1));
        cluster.assert_converged().await;
        assert_eq!(gary.leave().await.unwrap().rows, 1);
        let larry = cluster.restart("larry").await.unwrap();
        cluster.assert_converged().await;
        assert!(cars(&larry).is_empty(), "all nodes were gone at once");
    });
}

/// A silent member may only be cut off, and may return and take the rows. In all cases the leave succeeds.
#[test]
fn the_last_node_waits_only_for_silent_members_and_with_rows_to_save() {
    for rows in [0, 1] {
        leave_after(TestCluster::crash, rows, false);
        leave_after(TestCluster::unplug, rows, rows > 0);
    }
}

/// In a cluster of six, two members do not watch the killed one, and only receive the news.
#[cfg(feature = "slow-tests")]
#[test]
fn the_last_node_does_not_wait_for_a_member_that_others_found_killed() {
    for last in 1..6 {
        TestCluster::run(1, move |cluster| async move {
            let mut nodes = cluster.start_all(["n0", "n1", "n2", "n3", "n4", "n5"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            cluster.crash("n0");
            cluster.settle().await.unwrap();
            nodes.swap(last, 5);
            cars(&nodes[5]).insert(&car(1), &1).unwrap();
            for node in &nodes[1..] {
                let began = cluster.elapsed();
                node.leave().await.unwrap();
                assert!(cluster.elapsed() - began < Duration::from_secs(1), "{}", node.node());
            }
        });
    }
}

fn leave_after(fault: fn(&TestCluster, &str), rows: u32, waits: bool) {
    TestCluster::run(1, move |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        cars(&larry).insert_many((0..rows).map(|number| (car(number), 1))).unwrap();
        cluster.settle().await.unwrap();
        fault(&cluster, "larry");
        cluster.settle().await.unwrap();
        assert!(gary.members().iter().any(|member| member.node == *larry.node()), "it is Down, and not forgotten");
        assert_eq!(cars(&gary).len(), rows as usize, "what the dead one wrote is here and nowhere else");
        let began = cluster.elapsed();
        assert_eq!(gary.leave().await.unwrap().rows, u64::from(rows));
        assert_eq!(cluster.elapsed() - began > Duration::from_secs(1), waits, "{:?}", cluster.elapsed() - began);
    });
}

#[test]
fn a_partition_lasts_as_long_as_its_guard() {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(["larry", "gary", "mary"], |builder| builder).await.unwrap();
        let views = || nodes.each_ref().map(|node| node.snapshot().view().len());
        cluster.settle().await.unwrap();
        {
            let _larry = cluster.partition(&[&["larry"]]);
            cluster.settle().await.unwrap();
            assert_eq!(views(), [1, 2, 2]);
            let _gary = cluster.partition(&[&["gary"], &["mary"]]);
            cluster.settle().await.unwrap();
            assert_eq!(views(), [1, 1, 1]);
        }
        cluster.assert_converged().await;
        let cut = cluster.partition(&[&["larry"], &["gary"], &["mary"]]);
        cluster.settle().await.unwrap();
        assert_eq!(views(), [1, 1, 1]);
        cluster.heal();
        cluster.assert_converged().await;
        drop(cut);
        cluster.assert_converged().await;
    });
}

#[test]
fn a_paused_node_is_declared_down_and_returns() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.pause("gary");
        cars(&gary).insert(&car(1), &1).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(larry.snapshot().view(), ["larry"]);
        assert_eq!(gary.snapshot().view(), ["gary", "larry"], "it has seen nothing new");
        cluster.resume("gary");
        cluster.assert_converged().await;
        assert_eq!(cars(&larry).get(&car(1)), Some(1));
    });
}

#[test]
fn a_wrong_clock_affects_only_its_host() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let mut events = gary.events();
        let mut ahead = async || while !matches!(events.next().await.unwrap().unwrap(), Event::ClockAhead { .. }) {};
        // Changing a clock while the node runs has no effect.
        cluster.set_skew("larry", Skew::from_millis(60_000));
        cars(&larry).insert(&car(1), &1).unwrap();
        assert!(tokio::time::timeout(Duration::from_secs(5), ahead()).await.is_err());

        let split = cluster.partition(&[&["larry"], &["gary"]]);
        let larry = cluster.restart("larry").await.unwrap();
        cluster.settle().await.unwrap();
        cars(&larry).insert(&car(2), &2).unwrap();
        split.heal();
        ahead().await;
        cluster.assert_converged().await;
    });
}

/// Faults of streams alone and of datagrams alone work like other rules: the other kind still arrives, and all works
/// again when the guard is dropped.
#[cfg(feature = "slow-tests")]
#[test]
fn faults_of_streams_or_datagrams_alone_end_with_their_guard() {
    let faults: [fn() -> NetworkRule; 6] = [
        NetworkRule::streams_unanswered,
        NetworkRule::streams_refused,
        NetworkRule::no_streams,
        NetworkRule::no_datagrams,
        || NetworkRule::resets(1.0),
        || NetworkRule::largest_datagram(100),
    ];
    for fault in faults {
        TestCluster::run(1, move |cluster| async move {
            let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            let guard = cluster.network().add(fault().to(&[cluster.index("gary")]));
            // A row that does not fit into a datagram needs a stream.
            let large = larry.table::<u8, Lww<String>>("large").unwrap();
            large.insert(&1, &"x".repeat(5_000)).unwrap();
            cars(&larry).insert(&car(1), &1).unwrap();
            cluster.advance(Duration::from_secs(20)).await;
            drop(guard);
            cluster.assert_converged().await;
            let seen = gary.table::<u8, Lww<String>>("large").unwrap().get(&1);
            assert_eq!((seen.map(|text| text.len()), cars(&gary).get(&car(1))), (Some(5_000), Some(1)));
        });
    }
}
