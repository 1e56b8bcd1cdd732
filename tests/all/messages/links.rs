//! Messages between two live nodes that cannot reach each other, while other nodes reach both.

use unisono::{
    Event,
    error::{Blocker, MemberLag, WaitError},
    member::Events,
};

use super::*;
use crate::workloads::messages::{CUT_DIRECTIONS, CutDirection, cut};
use crate::workloads::sample;

fn name(node: &Cluster) -> &str {
    node.node().as_str()
}

/// The events since the last call.
async fn drain_events(events: &mut Events) -> Vec<Event> {
    let mut told = Vec::new();
    while let Ok(Some(event)) = tokio::time::timeout(Duration::from_millis(1), events.next()).await {
        told.push(event.unwrap());
    }
    told
}

fn is_about_links(event: &Event) -> bool {
    matches!(event, Event::LinkBroken { .. } | Event::LinkRestored { .. } | Event::Down { .. })
}

async fn relayed_count(node: &Cluster) -> u64 {
    node.stats().await.unwrap().relayed
}

#[cfg(feature = "slow-tests")]
#[test]
fn calls_and_casts_go_over_a_member_that_reaches_both() {
    for way in CUT_DIRECTIONS {
        TestCluster::run_seeds(sample(0..3), |cluster| async move {
            let log = Log::default();
            let (host, others) = start_three(&cluster, &log, 64).await;
            let (caller, third) = (&others[0], &others[1]);
            let (gate, there) = (gate_of(caller), host.node().to_string());
            let mut events = caller.events();
            let broken = cut(&cluster, way, name(caller), name(&host));
            let began = cluster.elapsed();
            assert_eq!(gate.call((1, Ask::Where)).await, Ok(there.clone()), "{way:?}");
            let first = cluster.elapsed() - began;
            assert!(first < 2 * SECOND, "{way:?}: the first call took {first:?}");
            let began = cluster.elapsed();
            for number in 2..10 {
                assert_eq!(gate.call((number, Ask::Where)).await, Ok(there.clone()));
            }
            let next = cluster.elapsed() - began;
            assert!(next < SECOND / 10, "{way:?}: eight more took {next:?}");
            gate.cast(10).unwrap();
            assert_eq!(gate.broadcast(&11), Ok(1));
            cluster.advance(3 * SECOND).await;
            assert!((1..=11).all(|number| log.started_on(number) == [there.as_str()]), "{way:?}");
            assert!(relayed_count(third).await >= 9 + 2 + 9, "the answers came the same way");
            assert_eq!(caller.stats().await.unwrap().links_broken, 1);
            let over = Some(third.node().clone());
            let (from, to, replica) = (caller.node().clone(), host.node().clone(), host.replica());
            let expected = Event::LinkBroken { from: from.clone(), to: to.clone(), replica, over };
            let links: Vec<_> = drain_events(&mut events).await.into_iter().filter(is_about_links).collect();
            assert_eq!(links, [expected], "{way:?}");
            broken.heal();
            let began = cluster.elapsed();
            let restored = |event: &Event| matches!(event, Event::LinkRestored { .. });
            while !drain_events(&mut events).await.iter().any(restored) {
                assert!(cluster.elapsed() - began < 5 * SECOND, "{way:?}: it is not told that the link is back");
                cluster.advance(SECOND / 10).await;
            }
            let before = relayed_count(third).await;
            assert_eq!(gate.call((12, Ask::Where)).await, Ok(there));
            assert_eq!(relayed_count(third).await, before, "the direct way again");
        });
    }
}

/// A message that was sent on a stream before its link broke may have arrived.
#[cfg(feature = "slow-tests")]
#[test]
fn a_broken_link_interrupts_a_call_and_the_next_uses_a_relay() {
    for way in CUT_DIRECTIONS {
        TestCluster::run_seeds(sample(0..3), |cluster| async move {
            let log = Log::default();
            let (host, others) = start_three(&cluster, &log, 64).await;
            let (gate, there) = (gate_of(&others[0]), host.node().to_string());
            gate.call((1, Ask::Where)).await.unwrap();
            let _broken = cut(&cluster, way, name(&others[0]), name(&host));
            let began = cluster.elapsed();
            let outcome = gate.call_within((2, Ask::Where), LONG).await;
            assert_eq!(outcome, Err(MessageError::Interrupted { node: there.clone() }), "{way:?}");
            let took = cluster.elapsed() - began;
            assert!(took < 3 * SECOND, "{way:?}: {took:?}");
            assert_eq!(gate.call((3, Ask::Where)).await, Ok(there));
            cluster.advance(LONG).await;
            assert!(log.started_on(2).len() <= 1 && log.started_on(3).len() == 1);
        });
    }
}

#[test]
fn handlers_are_called_over_a_member_that_reaches_both() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let double = |builder: Builder| builder.handler("double", |number: u64, _| async move { number * 2 });
        let [larry, gary, mary] = cluster.start_all(["larry", "gary", "mary"], double).await.unwrap();
        cluster.settle().await.unwrap();
        let _broken = cut(&cluster, CutDirection::There, "larry", "mary");
        let (there, back) = (larry.on_node(mary.node()), mary.on_node(larry.node()));
        let (one, other) = tokio::join!(there.call("double", &21_u64), back.call("double", &4_u64));
        assert_eq!((one, other), (Ok(42_u64), Ok(8_u64)));
        assert!(relayed_count(&gary).await >= 4);
    });
}

#[test]
fn a_proxy_that_closes_each_stream_is_bypassed_and_reported() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let log = Log::default();
        let (host, others) = start_three(&cluster, &log, 64).await;
        let caller = &others[0];
        let mut events = caller.events();
        let [near, far] = [caller, &host].map(|node| [cluster.index(name(node))]);
        let _proxy = cluster.network().add(unisono::testkit::NetworkRule::streams_closed().between(&near, &far));
        for number in 0..5 {
            assert_eq!(gate_of(caller).call((number, Ask::Where)).await, Ok(host.node().to_string()));
        }
        cluster.advance(3 * SECOND).await;
        assert!((0..5).all(|number| log.started_on(number).len() == 1));
        let links: Vec<_> = drain_events(&mut events).await.into_iter().filter(is_about_links).collect();
        let [Event::LinkBroken { to, over: Some(relay), .. }] = &links[..] else { panic!("{links:?}") };
        assert_eq!([to, relay], [host.node(), others[1].node()]);
    });
}

#[test]
fn behind_sidecars_a_killed_process_is_found_by_probes() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let (host, others) = start_three(&cluster, &Log::default(), 64).await;
        let sidecar = unisono::testkit::NetworkRule::streams_closed().to(&[cluster.index(name(&host))]);
        let _sidecar = cluster.network().add(sidecar);
        cluster.crash(name(&host));
        let began = cluster.elapsed();
        gate_of(&others[0]).call_within((1, Ask::Where), LONG).await.unwrap();
        let took = cluster.elapsed() - began;
        assert!((SECOND..4 * SECOND).contains(&took), "{took:?}");
    });
}

#[test]
fn without_a_relay_a_call_reports_an_unreachable_node() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let double = |builder: Builder| builder.handler("double", |number: u64, _| async move { number * 2 });
        let [larry, gary] = cluster.start_all(["larry", "gary"], double).await.unwrap();
        cluster.settle().await.unwrap();
        let _broken = cut(&cluster, CutDirection::Both, "larry", "gary");
        let outcome = larry.on_node(gary.node()).call::<_, u64>("double", &1_u64).await;
        let error = outcome.unwrap_err();
        assert!(error.is_safe_to_retry() && error.to_string().contains("gary"), "{error}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn when_a_relay_dies_started_calls_are_not_sent_again() {
    TestCluster::run_seeds(sample(0..6), |cluster| async move {
        let log = Log::default();
        let names = ["larry", "gary", "mary", "harry"];
        let nodes = cluster.start_all(names, with_gate(&log, 64, 1)).await.unwrap();
        let (host, others) = host_and_others(&cluster, &nodes).await;
        let (gate, there) = (gate_of(&others[0]), host.node().to_string());
        let _broken =
            cut(&cluster, CUT_DIRECTIONS[usize::try_from(cluster.seed() % 3).unwrap()], name(&others[0]), name(&host));
        gate.call((1, Ask::Where)).await.unwrap();
        let relay = if relayed_count(&others[1]).await > 0 { &others[1] } else { &others[2] };
        let slow = gate.clone();
        let call = tokio::spawn(async move { slow.call_within((2, Ask::Slowly(4)), LONG).await });
        cluster.advance(SECOND).await;
        assert_eq!(log.started_on(2).len(), 1);
        cluster.crash(name(relay));
        assert_eq!(call.await.unwrap(), Err(MessageError::Interrupted { node: there.clone() }));
        assert_eq!(gate.call_within((3, Ask::Where), 10 * SECOND).await, Ok(there), "over the other");
        cluster.advance(LONG).await;
        assert!([1, 2, 3].iter().all(|number| log.started_on(*number).len() == 1));
    });
}

#[test]
fn a_failed_wait_for_convergence_names_the_missing_link() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, _gary, mary] = cluster.start_all(["larry", "gary", "mary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let broken = cut(&cluster, CutDirection::Both, "larry", "mary");
        cluster.advance(SECOND).await;
        let error = larry.wait_converged(5 * SECOND).await.unwrap_err();
        let WaitError::Timeout { blocker: Blocker::Member { node, lag }, .. } = &error else { panic!("{error}") };
        let MemberLag::LinkBroken { from, to, .. } = lag else { panic!("{error}") };
        assert_eq!([node, from, to], [mary.node(), larry.node(), mary.node()]);
        assert!(mary.members().iter().all(|member| member.liveness == unisono::member::Liveness::Alive));
        broken.heal();
        larry.wait_converged(10 * SECOND).await.unwrap();
    });
}

/// The last frame of the caller is its answer to a ping. Nothing is due after that, so the pause is no silence.
#[cfg(feature = "slow-tests")]
#[test]
fn a_slow_call_after_a_pause_is_not_interrupted() {
    TestCluster::run(1, |cluster| async move {
        let (_, others) = start_three(&cluster, &Log::default(), 8).await;
        for (number, pause) in (0..).zip([1, 2, 5, 20, 0]) {
            let answer = gate_of(&others[0]).call((number, Ask::Slowly(1))).await;
            assert!(answer.is_ok(), "call {number}: {answer:?}");
            cluster.advance(pause * SECOND).await;
        }
    });
}

/// As after a short split. A node with a broken link would refuse to relay, and so lose replies.
#[test]
fn a_dial_that_fails_does_not_break_a_link_whose_other_stream_works() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder: unisono::Builder| builder.handler("ping", |(), _| async {});
        let [larry, gary] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let ping = async |from: &Cluster, to: &Cluster| from.on_node(to.node()).call::<_, ()>("ping", &()).await;
        let split = cluster.partition(&[&["larry"]]);
        let later = async {
            cluster.advance(Duration::from_millis(20)).await;
            split.heal();
            ping(&gary, &larry).await
        };
        assert_eq!(tokio::join!(ping(&larry, &gary), later), (Ok(()), Ok(())));
        cluster.advance(Duration::from_secs(5)).await;
        assert_eq!(larry.stats().await.unwrap().links_broken, 0);
    });
}
