//! Random services lose their database on one node or on all, while the cluster scales, is deployed, or loses a node.

use tokio::time::{Instant, sleep};
use unisono::internal::testkit::Rng;
use unisono::role::Balance;
use unisono::testkit::{NodeOptions, TestCluster};

use super::HOSTS;
use super::invariants::{assert_bounded_downtime, assert_bounded_moves, missing_instances};
use crate::seeds::{Seeds, is_single_seed, run_all};
use crate::workloads::slow_roles::{SAMPLE_INTERVAL, Service};
use crate::workloads::{LONG, SECOND};

#[derive(Clone, Copy, Debug)]
enum Change {
    Deployment,
    Crash,
    PowerCut,
    Freeze,
    Partition,
    None,
}

fn draw_service(rng: &mut Rng) -> Service {
    let &(roles, count) = rng.pick(&[(1, 1), (4, 1), (3, 2), (10, 2)]);
    Service {
        balance: *rng.pick(&[Balance::Even, Balance::Rendezvous]),
        start_time: *rng.pick(&[0, 2, 8]) * SECOND,
        stop_time: *rng.pick(&[0, 2]) * SECOND,
        connect_timeout: *rng.pick(&[0, 0, 2, 13]) * SECOND,
        is_unguarded: rng.percent(25),
        ..Service::new(roles, count)
    }
}

async fn apply(cluster: &TestCluster, service: &Service, change: Change, hosts: &[&str], victim: &str) {
    match change {
        Change::Deployment => {
            for host in hosts {
                cluster.node(host).leave().await.unwrap();
                service.builder(cluster, host).start().await.unwrap().wait_ready(LONG).await.unwrap();
            }
        }
        Change::Crash => cluster.crash(victim),
        Change::PowerCut => cluster.unplug(victim),
        Change::Freeze => {
            cluster.freeze(victim);
            sleep(5 * SECOND).await;
            cluster.resume(victim);
        }
        Change::Partition => {
            let partition = cluster.partition(&[&[victim]]);
            sleep(5 * SECOND).await;
            partition.heal();
        }
        Change::None => {}
    }
}

pub(crate) async fn run_trial(cluster: &TestCluster) {
    use Change::*;
    let rng = &mut Rng::new(cluster.seed());
    let service = draw_service(rng);
    let hosts = &HOSTS[..rng.between(3, 4)];
    if rng.percent(20) {
        cluster.set_engine_options("b", NodeOptions::named("b").last_release());
    }
    service.start(cluster, &hosts[..2]).await;
    let began = Instant::now();
    while missing_instances(&service) > 0 {
        assert!(began.elapsed() < LONG, "the service does not start");
        sleep(SAMPLE_INTERVAL).await;
    }

    // The faults meet moves that are in flight.
    service.start(cluster, &hosts[2..]).await;
    let span = *rng.pick(&[12, 20, 35]) * SECOND;
    if service.is_unguarded {
        sleep(span).await;
    } else {
        assert_bounded_moves(&service, span).await;
    }

    let broken = if rng.percent(70) { vec![*rng.pick(hosts)] } else { Vec::new() };
    let outage = *rng.pick(&[0, 0, 4, 14, 30]) * SECOND;
    let change = *rng.pick(&[Deployment, Crash, PowerCut, Freeze, Partition, None]);
    let victim = *rng.pick(hosts);
    if is_single_seed() {
        println!("{service:?}\n{hosts:?}: an outage of {outage:?}, then for {broken:?}; {change:?} of {victim}");
    }
    service.database.cut_off(if outage.is_zero() { &broken } else { hosts });
    sleep(outage / 2).await;
    tokio::join!(apply(cluster, &service, change, hosts, victim), sleep(outage / 2));
    service.database.cut_off(&broken);
    assert_bounded_downtime(&service).await;

    // Balancing returns roles to the broken node.
    sleep(*rng.pick(&[3, 15, 62]) * SECOND).await;
    assert_bounded_downtime(&service).await;
}

#[test]
fn downtime_and_moves_in_flight_are_bounded() {
    run_all(Seeds { quick: 12, long: 2_000 }, |seed| TestCluster::run(seed, async |cluster| run_trial(&cluster).await));
}
