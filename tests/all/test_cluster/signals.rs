//! How busy nodes are, and which one gets work.

use unisono::{error::SignalsError, load::AllocationList};

use super::*;

unisono::signals! {
    /// The signals of the nodes in these tests.
    struct Load {
        /// Requests in progress.
        count requests: 0.5,
        percent disk: 1.0,
        amount queue: 1.0,
    }
}

unisono::signals! {
    /// Signals of another part of the same application.
    struct Messaging {
        amount queue: 1.0,
        pre_processed orders,
    }
}

unisono::signals! {
    /// Signals of a part that uses the same name with another meaning.
    struct Other {
        amount orders: 1.0,
        percent queue: 1.0,
    }
}

/// Longer than a load needs to reach all nodes.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);

fn names(list: &AllocationList) -> Vec<&str> {
    list.iter().map(|load| load.node.as_str()).collect()
}

fn score(list: &AllocationList, node: &str) -> f64 {
    list.iter().find(|load| load.node.as_str() == node).unwrap().score
}

fn queue(cluster: &Cluster, length: f64) {
    cluster.signals::<Load>().unwrap().set_amount_queue(length).unwrap();
}

#[test]
fn busy_nodes_are_last_and_departed_nodes_are_not_listed() {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(["larry", "gary", "mary"], |builder| builder).await.unwrap();
        let [larry, gary, mary] = &nodes;
        assert_eq!((larry.allocate(), larry.allocation_list().len()), (None, 0), "it is joining");
        cluster.settle().await.unwrap();
        assert_eq!(names(&larry.allocation_list()), ["gary", "larry", "mary"], "no node is busy");
        assert!(larry.allocation_list().iter().all(|load| load.score == 0.0 && load.parts.is_empty()));

        let load: Load = larry.signals().unwrap();
        let requests: Vec<_> = (0..20).map(|_| load.hold_requests()).collect();
        queue(gary, 2.0);
        queue(mary, 1.0);
        cluster.advance(PROPAGATION_DELAY).await;
        cluster.assert_converged().await;
        let list = larry.allocation_list();
        assert_eq!(names(&list), ["mary", "gary", "larry"]);
        assert_eq!((list[0].score, list[1].score, list[2].score), (1.0, 2.0, 10.0));
        assert!(nodes.iter().all(|node| node.allocation_list() == list), "all see the same");
        assert_eq!(gary.allocate().unwrap().address, mary.address());

        let zoe = cluster.start("zoe", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        for node in [larry, gary, mary, &zoe] {
            assert_eq!(names(&node.allocation_list()), ["zoe", "mary", "gary", "larry"], "a new node is first");
            assert_eq!(node.allocate().unwrap().score, 0.0);
        }

        drop(requests);
        cluster.advance(PROPAGATION_DELAY).await;
        assert_eq!(names(&zoe.allocation_list()), ["larry", "zoe", "mary", "gary"], "it is busy no more");

        cluster.crash("zoe");
        cluster.settle().await.unwrap();
        assert_eq!(names(&gary.allocation_list()), ["larry", "mary", "gary"]);
        assert_eq!(zoe.allocate(), None);
        larry.leave().await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(names(&gary.allocation_list()), ["mary", "gary"]);
        assert_eq!((larry.allocate(), larry.allocate_spread()), (None, None));

        // A node that restarts has no memory of its former load.
        let larry = cluster.restart("larry").await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(names(&gary.allocation_list()), ["larry", "mary", "gary"]);
        assert_eq!(larry.allocation_list(), gary.allocation_list());
    });
}

#[test]
fn a_partition_allocates_within_its_side() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = cluster.start_all(["larry", "gary", "mary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        queue(&larry, 5.0);
        queue(&mary, 1.0);
        cluster.advance(PROPAGATION_DELAY).await;
        let split = cluster.partition(&[&["larry"]]);
        cluster.settle().await.unwrap();
        assert_eq!(names(&larry.allocation_list()), ["larry"]);
        assert_eq!(names(&gary.allocation_list()), ["gary", "mary"]);
        queue(&larry, 0.0);
        cluster.advance(PROPAGATION_DELAY).await;
        split.heal();
        cluster.assert_converged().await;
        assert_eq!(names(&mary.allocation_list()), ["gary", "larry", "mary"]);
        assert_eq!(score(&mary.allocation_list(), "larry"), 0.0, "what it told meanwhile came over");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_publishes_changed_loads_at_most_once_a_second() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let owners = || gary.snapshot().digest.owners;
        let quiet = owners();
        cluster.advance(Duration::from_secs(60)).await;
        assert_eq!(owners(), quiet, "a node without signals writes no rows");

        let (mut before, mut rows, mut last) = (owners(), 0, None);
        for step in 0..600_u32 {
            // Nodes read their signals once a second. A load that alternates at that rate would seem constant.
            queue(&larry, f64::from(step % 7) * 100.0);
            cluster.advance(Duration::from_millis(100)).await;
            let now = owners();
            if now != before {
                rows += 1;
                let at = cluster.elapsed();
                // The other node sees the updates with a tolerance of a tenth of a second.
                assert!(last.is_none_or(|last| at - last >= Duration::from_millis(850)), "{last:?} {at:?}");
                (before, last) = (now, Some(at));
            }
        }
        assert!((40..=61).contains(&rows), "{rows} rows in a minute");

        queue(&larry, 10.0);
        cluster.advance(PROPAGATION_DELAY).await;
        // The same for the load that placement uses.
        cluster.advance(Duration::from_secs(20)).await;
        let quiet = owners();
        for step in 0..600_u32 {
            queue(&larry, 9.0 + f64::from(step % 3));
            cluster.advance(Duration::from_millis(100)).await;
        }
        assert_eq!(owners(), quiet, "a tenth more or less is not worth telling");
        assert_eq!(score(&gary.allocation_list(), "larry"), 10.0);
    });
}

#[test]
fn hosted_roles_count() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        let host = cluster.running("gate").remove(0);
        let list = larry.allocation_list();
        assert_eq!(list, gary.allocation_list());
        assert_eq!((&list[1].node, list[1].score), (&host, 0.1));
        assert_eq!(list[0].score, 0.0);
        assert_eq!(list[1].to_string(), format!("{host} 0.10 (roles 1 × 0.1 = 0.10)"));
        cluster.crash(host.as_str());
        cluster.settle().await.unwrap();
        let stays = if &host == larry.node() { gary } else { larry };
        assert_eq!(stays.allocate().map(|load| load.score), Some(0.1), "the role runs here now");
    });
}

#[test]
fn several_sets_of_signals_add_up_unless_they_contradict() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        // This also works before the node is ready.
        let (load, messaging) = (larry.signals::<Load>().unwrap(), larry.signals::<Messaging>().unwrap());
        load.set_amount_queue(1.0).unwrap();
        messaging.set_amount_queue(3.0).unwrap();
        messaging.pre_processed_orders(4.0).unwrap();
        assert!(load.percent_disk(f64::NAN).is_err() && load.percent_disk(101.0).is_err());
        assert!(
            messaging.pre_processed_orders(-1.0).is_err() && messaging.pre_processed_orders(f64::INFINITY).is_err()
        );
        let error = larry.signals::<Other>().unwrap_err();
        assert!(matches!(error, SignalsError::Conflict { name: "orders", .. }), "{error}");
        cluster.settle().await.unwrap();
        cluster.advance(PROPAGATION_DELAY).await;
        assert_eq!(larry.allocate().unwrap().score, 7.0, "{}", larry.allocation_list());
        load.decrement_requests();
        load.increment_requests();
        load.percent_disk(100.0).unwrap();
        cluster.advance(PROPAGATION_DELAY).await;
        let parts: Vec<_> = larry.allocate().unwrap().parts.iter().map(ToString::to_string).collect();
        let expected = ["disk 100.0 % = 148.41", "orders 4.00", "queue 3.00 × 1 = 3.00", "requests 1 × 0.5 = 0.50"];
        assert_eq!(parts, expected);
    });
}

#[test]
fn spreading_leaves_out_the_busiest_and_is_the_same_for_a_seed() {
    let given = || {
        TestCluster::run(7, |cluster| async move {
            let nodes = cluster.start_all(["larry", "gary", "mary", "zoe"], |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            for (length, node) in nodes.iter().enumerate() {
                queue(node, f64::from(u32::try_from(length).unwrap()));
            }
            cluster.advance(PROPAGATION_DELAY).await;
            let take = |_| nodes[0].allocate_spread().unwrap().node.to_string();
            (0..1_200).map(take).collect::<Vec<_>>()
        })
    };
    let first = given();
    let count = |name: &str| first.iter().filter(|node| *node == name).count();
    let shares = ["larry", "gary", "mary", "zoe"].map(count);
    // The expected shares: 1/2, 1/3, 1/6 and 0.
    for (share, expected) in shares.into_iter().zip([600, 400, 200, 0]) {
        assert!(share.abs_diff(expected) <= expected / 4, "{shares:?}");
    }
    assert_eq!(given(), first);
}

#[test]
fn nodes_that_leave_get_no_work_while_their_roles_end() {
    TestCluster::run(1, |cluster| async move {
        let with_slow_role = |builder: unisono::Builder| {
            let gate = |context: unisono::RoleContext| async move {
                context.stopped().await;
                tokio::time::sleep(Duration::from_secs(8)).await;
                Ok(())
            };
            builder.role_kind("gate", gate).role(unisono::RoleSpec::new("gate").count(3))
        };
        let nodes = cluster.start_all(["larry", "gary", "mary"], with_slow_role).await.unwrap();
        cluster.settle().await.unwrap();
        queue(&nodes[2], 50.0);
        cluster.advance(PROPAGATION_DELAY).await;
        assert_eq!(names(&nodes[2].allocation_list()), ["gary", "larry", "mary"]);
        for name in ["larry", "gary"] {
            let node = cluster.node(name);
            tokio::spawn(async move { node.leave().await });
        }
        cluster.advance(Duration::from_secs(1)).await;
        assert_eq!(names(&nodes[2].allocation_list()), ["mary", "gary", "larry"]);
        for _ in 0..100 {
            assert_eq!(nodes[2].allocate_spread().unwrap().node.as_str(), "mary");
        }
    });
}
