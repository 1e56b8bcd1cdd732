//! What joins cost in a large cluster, in datagrams, streams and sessions.

use super::*;
use crate::engine::{Command, Reply, RequestId};
use crate::testkit::{Delay, NetworkRule};

const SECOND: Duration = Duration::from_secs(1);

/// The number of members before a joining node joins.
const MEMBERS: u64 = 24;

/// A node of a cluster that is large, and whose members forward rows.
fn forwarding_node(number: u64) -> NodeOptions {
    NodeOptions::named(&format!("n{number}")).eager_to_all(16)
}

fn cluster_at_rest(options: impl Fn(u64) -> NodeOptions) -> Simulation {
    let mut simulation = Simulation::new(1);
    for number in 0..MEMBERS {
        simulation.add(options(number));
    }
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(3 * SECOND);
    simulation
}

/// Adds a node, and counts the datagrams until the cluster has converged.
fn join(simulation: &mut Simulation) -> impl Fn(&str) -> u64 + use<> {
    simulation.account();
    simulation.add(forwarding_node(MEMBERS));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let sent = simulation.take_account();
    println!("{sent:?}");
    move |kind| sent.get(kind).map_or(0, |(count, _)| *count)
}

#[cfg(feature = "slow-tests")]
#[test]
fn members_that_forward_rows_forward_no_join() {
    let sent = join(&mut cluster_at_rest(forwarding_node));
    assert_eq!((sent("admission"), sent("rows of @members")), (MEMBERS - 1, MEMBERS));
    assert_eq!((sent("roster"), sent("news of members")), (0, 0));
}

#[cfg(feature = "slow-tests")]
#[test]
fn members_that_forward_rows_forward_no_reports() {
    let sent = join(&mut cluster_at_rest(forwarding_node));
    assert!(sent("reports to a hub") >= MEMBERS);
    // Each of two hubs sends a few batches to all.
    assert!(sent("rows of @agree") <= 2 * 4 * MEMBERS);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_to_a_large_cluster_opens_few_streams() {
    let mut simulation = cluster_at_rest(forwarding_node);
    drop(join(&mut simulation));
    let joiner = *simulation.nodes().last().unwrap();
    simulation.feed_engine(joiner.0, Input::Command(Command::EngineMetrics { request: RequestId(1) }));
    let Some((_, Reply::EngineMetrics(engine_metrics))) = simulation.replies(joiner).last() else {
        panic!("no engine metrics")
    };
    // One to its contact node, three to the members that it watches, and one before it knows them all.
    assert!(engine_metrics.counters.streams_connected <= 5, "{}", engine_metrics.counters.streams_connected);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_in_a_burst_pulls_the_first_rows_that_it_missed() {
    for is_lost in [false, true] {
        let mut simulation = cluster_at_rest(|number| NodeOptions::named(&format!("n{number}")));
        let mut joiners = Vec::new();
        let mut cut = None;
        // The burst lasts, so that no digest shows the loss.
        for number in 0..26 {
            joiners.push(simulation.add(NodeOptions::named(&format!("new{number}"))));
            if is_lost && number == 5 {
                let admitted = simulation.roster_len(joiners[4]) + 1;
                simulation.run_until(SECOND, |all| all.roster_len(joiners[4]) == admitted).unwrap();
                let rule = NetworkRule::no_datagrams().to(&joiners[4..5]);
                cut = Some(simulation.network().add(rule));
            }
            simulation.run_for(SECOND / 10);
            drop(cut.take());
        }
        let author = simulation.store(joiners[5]).replica();
        assert!(simulation.store(joiners[4]).contiguous_seq(author) > 0, "{is_lost}");
        assert_eq!(simulation.engine(joiners[4]).unwrap().stats().pulls > 0, is_lost);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_caller_that_waits_asks_no_member_before_they_agree() {
    let [periodic, with_caller] = [false, true].map(|has_caller| {
        let mut simulation = cluster_at_rest(|number| NodeOptions::named(&format!("n{number}")));
        let nodes = simulation.nodes();
        simulation.kill(nodes[1]);
        simulation.run_until(SECOND, |all| all.status(nodes[0]).is_some_and(|status| !status.agreed)).unwrap();
        simulation.account();
        if has_caller {
            simulation.feed_engine(nodes[0].0, Input::Command(Command::AwaitConverged { request: RequestId(1) }));
        }
        simulation.run_for(SECOND / 50);
        let asked = simulation.take_account().get("digest, asked").map_or(0, |(count, _)| *count);
        if has_caller {
            let is_answered = |all: &Simulation| matches!(all.replies(nodes[0]).last(), Some((_, Reply::Converged)));
            simulation.run_until(2 * SECOND, is_answered).unwrap();
        }
        asked
    });
    assert_eq!(with_caller, periodic);
}

#[test]
fn a_joiner_founds_no_cluster_for_a_while_beside_a_member_that_is_also_late_with_datagrams() {
    for (delay, founds_within) in [(1, 3..4), (50, 33..38)] {
        let mut simulation = Simulation::new(1);
        simulation.add(NodeOptions::named("seed"));
        simulation.run_until(SECOND, Simulation::all_converged).unwrap();
        simulation.network().add(NetworkRule::streams_unanswered()).keep();
        simulation.network().set_base_delay(Delay::Fixed(Duration::from_millis(delay)));
        let joiner = simulation.add(NodeOptions::named("newcomer"));
        let took = simulation.run_until(60 * SECOND, |all| all.store(joiner).is_open()).unwrap();
        assert!(founds_within.contains(&took.as_secs()), "{took:?} with a delay of {delay} ms");
    }
}
