//! Roles that start, stop and fail slowly, and specs that change under them.

mod invariants;
mod specs;
pub(crate) mod trial;

use std::time::Duration;

use unisono::role::{Balance, Handover, InstanceId, Restarts};
use unisono::testkit::{StateError, TestCluster};
use unisono::{Builder, RoleContext, RoleSpec};

use self::invariants::{assert_bounded_downtime, assert_bounded_moves, missing_instances};
use crate::seeds::Seeds;
use crate::workloads::jobs::holds_within;
use crate::workloads::slow_roles::Service;
use crate::workloads::standbys::{Standbys, gap_after_closed_sessions};
use crate::workloads::{LONG, SECOND};

const HOSTS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Runs a test once the service has converged on this many nodes.
fn with_service(service: &Service, nodes: usize, test: impl AsyncFnOnce(&TestCluster)) {
    TestCluster::run(1, |cluster| async move {
        service.start(&cluster, &HOSTS[..nodes]).await;
        cluster.converged_state().await.unwrap();
        cluster.advance(SECOND).await;
        test(&cluster).await;
    });
}

fn failure_count(service: &Service) -> usize {
    service.database.failures.lock().unwrap().len()
}

#[test]
fn a_role_that_times_out_on_one_host_moves_at_its_sixth_failure() {
    for (timeout, is_unguarded) in [(15, true), (15, false), (130, true)] {
        let service = Service { connect_timeout: timeout * SECOND, is_unguarded, ..Service::new(1, 1) };
        with_service(&service, 3, async |cluster| {
            service.database.cut_off(&cluster.running("role-0"));
            assert_bounded_downtime(&service).await;
            assert_eq!(failure_count(&service), 6);
        });
    }
}

#[test]
fn after_the_hash_has_returned_it_one_failure_is_enough() {
    let service = Service { connect_timeout: 30 * SECOND, balance: Balance::Rendezvous, ..Service::new(1, 1) };
    with_service(&service, 3, async |cluster| {
        service.database.cut_off(&cluster.running("role-0"));
        let downtime = service.downtime_within(15 * LONG).await;
        println!("down for {downtime:?} of 900 s");
        // It returns after exclusions of 1, 2 and 4 minutes.
        assert_eq!(failure_count(&service), 6 + 3);
        assert!(downtime < 250 * SECOND);
    });
}

#[test]
fn a_role_that_fails_rarely_stays() {
    let service = Service::new(1, 1);
    with_service(&service, 2, async |cluster| {
        let host = cluster.running("role-0");
        for _ in 0..7 {
            service.database.cut_off(&host);
            cluster.advance(SECOND / 100).await;
            service.database.restore();
            cluster.advance(151 * SECOND).await;
        }
        assert_eq!((failure_count(&service), cluster.running("role-0")), (7, host));
    });
}

#[test]
fn slow_failures_exclude_no_node_without_a_free_host_or_with_other_restarts() {
    let role = |name| RoleSpec::new(name).kind("work");
    for roles in [
        vec![role("one").count(2)],
        vec![role("one").on_every_node()],
        vec![role("one"), role("other").apart_from("one")],
        vec![role("one").restarts(Restarts { exclusion: 2 * LONG, ..Restarts::default() })],
    ] {
        let service = Service { roles, connect_timeout: 15 * SECOND, ..Service::default() };
        with_service(&service, 2, async |cluster| {
            let host = cluster.running("one")[0].to_string();
            service.database.cut_off(&[&host]);
            cluster.advance(125 * SECOND).await;
            assert_eq!(failure_count(&service), 9, "{:?}", service.roles);
        });
    }
}

#[test]
fn after_an_outage_all_instances_are_back_within_the_longest_backoff_and_a_second() {
    for (nodes, count, outage) in [(3, 1, 10), (3, 1, 95), (1, 1, 10), (3, 2, 10), (3, 3, 25)] {
        let service = Service::new(1, count);
        with_service(&service, nodes, async |cluster| {
            service.database.cut_off(&HOSTS);
            cluster.advance(outage * SECOND).await;
            assert!(failure_count(&service) <= nodes * (6 + outage as usize / 5));
            service.database.restore();
            cluster.advance(11 * SECOND).await;
            assert_eq!(missing_instances(&service), 0, "{nodes} nodes, count {count}, {outage} s");
        });
    }
}

#[test]
fn a_role_that_fails_everywhere_is_broken_and_other_restarts_keep_their_exclusion() {
    let mut service = Service::new(2, 1);
    service.roles[1].restarts.exclusion = 2 * LONG;
    with_service(&service, 3, async |cluster| {
        service.database.cut_off(&HOSTS);
        cluster.advance(LONG / 2).await;
        assert!(matches!(cluster.converged_state().allow_failure("role-1").await, Err(StateError::Broken { .. })));
        service.database.restore();
        cluster.advance(LONG).await;
        assert_eq!(Vec::from_iter(service.roles_without_instance()), [&service.roles[1]]);
    });
}

#[test]
fn balancing_takes_down_a_tenth_of_the_instances_and_one_of_each_role() {
    for balance in [Balance::Even, Balance::Rendezvous] {
        for (roles, count, seconds, nodes) in [(30, 1, 10, 3), (3, 2, 20, 2), (15, 2, 5, 2), (2, 2, 70, 2)] {
            let service = Service { balance, start_time: seconds * SECOND, ..Service::new(roles, count) };
            with_service(&service, nodes, async |cluster| {
                service.start(cluster, &HOSTS[nodes..]).await;
                if service.start_time > LONG {
                    return assert_eq!(service.downtime_within(4 * LONG).await, Duration::ZERO);
                }
                let most = assert_bounded_moves(&service, 2 * LONG).await;
                assert_eq!(most, Balance::at_once(roles * count as usize));
            });
        }
    }
}

/// The instances that are up, as node `a` sees them.
fn active_instances(cluster: &TestCluster) -> Vec<InstanceId> {
    cluster.node("a").roles().iter().flat_map(|role| role.running()).map(|host| host.started).collect()
}

#[test]
fn standbys_move_after_a_minute_and_active_instances_after_five() {
    TestCluster::run_seeds(Seeds { quick: 1, long: 3 }.range(), async |cluster| {
        let standbys = Standbys::new(Balance::Even);
        standbys.start(&cluster, &HOSTS[..3]).await;
        cluster.advance(5 * SECOND).await;
        standbys.start(&cluster, &HOSTS[3..]).await;
        let active = active_instances(&cluster);
        cluster.advance(50 * SECOND).await;
        assert_eq!((active.len(), standbys.imbalance(&cluster)), (12, 12));
        cluster.advance(10 * SECOND).await;
        assert!(standbys.imbalance(&cluster) < 12);
        cluster.advance(230 * SECOND).await;
        assert_eq!(active_instances(&cluster), active);
        cluster.advance(15 * LONG).await;
        assert_eq!((active_instances(&cluster).len(), standbys.imbalance(&cluster)), (12, 0));
    });
}

#[test]
fn standbys_reach_their_places_by_hash() {
    TestCluster::run(1, async |cluster| {
        let standbys = Standbys::new(Balance::Rendezvous);
        standbys.start(&cluster, &HOSTS[..3]).await;
        cluster.advance(5 * SECOND).await;
        standbys.start(&cluster, &HOSTS[3..]).await;
        cluster.advance(20 * LONG).await;
        for role in cluster.node("a").roles() {
            let mut ranking = cluster.node("a").rendezvous_ranking(&role.spec.name);
            ranking.truncate(3);
            ranking.sort();
            assert_eq!(Vec::from_iter(role.hosts.iter().map(|host| host.node.clone())), ranking);
        }
    });
}

#[test]
fn a_node_whose_last_failure_is_older_than_the_longest_backoff_takes_over_at_once() {
    let gap = TestCluster::run(1, async |cluster| gap_after_closed_sessions(&cluster).await);
    assert!(gap < SECOND / 2, "{gap:?}");
}

#[test]
fn the_default_timeouts_of_tests_cover_serial_moves() {
    let service = Service { start_time: 70 * SECOND, ..Service::new(12, 1) };
    with_service(&service, 1, async |cluster| {
        service.start(cluster, &["b"]).await;
        assert_eq!(cluster.converged_state().await.unwrap().instances_by_member(), [6, 6]);
    });
    let service = Service { start_time: 40 * SECOND, ..Service::new(20, 1) };
    with_service(&service, 1, async |cluster| {
        service.start(cluster, &["b"]).await;
        cluster.advance(20 * SECOND).await;
        cluster.assert_converged().await;
    });
}

#[test]
fn a_leave_warns_unless_its_timeout_exceeds_twice_the_start() {
    for (timeout, has_gap) in [(19, true), (21, false)] {
        let mut service = Service { start_time: 10 * SECOND, ..Service::new(1, 1) };
        service.roles[0].handover = Handover::MakeBeforeBreak;
        TestCluster::run(1, |cluster| async move {
            let host = service.builder(&cluster, "a").leave_timeout(timeout * SECOND).start().await.unwrap();
            cluster.settle().await.unwrap();
            service.start(&cluster, &["b"]).await;
            cluster.settle().await.unwrap();
            let (left, downtime) = tokio::join!(host.leave(), service.downtime_within(15 * SECOND));
            left.unwrap();
            assert_eq!([!downtime.is_zero(), host.story().to_string().contains("`leave_timeout`")], [has_gap; 2]);
        });
    }
}

#[test]
fn an_error_of_the_last_flush_is_reported() {
    TestCluster::run(1, |cluster| async move {
        let builder = cluster.builder("a").role_kind("writer", |context: RoleContext| async move {
            context.stopped().await;
            Err("disk full".into())
        });
        let node = builder.role(RoleSpec::new("writer")).start().await.unwrap();
        cluster.settle().await.unwrap();
        node.leave().await.unwrap();
        assert!(node.story().to_string().contains("role writer failed while it was stopping: disk full"));
    });
}

#[test]
fn a_node_whose_starts_time_out_does_not_take_the_role_while_the_healthy_host_restarts() {
    let feed = |context: RoleContext| async move {
        let starting = context.starting();
        if context.cluster().node().as_str() == "broken" {
            tokio::time::sleep(30 * SECOND).await;
            return Err("the connection timed out".into());
        }
        drop(starting);
        context.stopped().await;
        Ok(())
    };
    TestCluster::run(1, |cluster| async move {
        let setup = move |builder: Builder| builder.role_kind("feed", feed).role(RoleSpec::new("feed"));
        let runs_on_healthy = || cluster.running("feed").iter().any(|node| node.as_str() == "healthy");
        cluster.start("broken", setup).await.unwrap();
        cluster.advance(2 * SECOND).await;
        cluster.start("healthy", setup).await.unwrap();
        assert!(holds_within(400 * SECOND, runs_on_healthy).await);
        cluster.advance(20 * SECOND).await;
        cluster.crash("healthy");
        cluster.advance(2 * SECOND).await;
        cluster.restart("healthy").await.unwrap();
        assert!(holds_within(SECOND, runs_on_healthy).await);
    });
}
