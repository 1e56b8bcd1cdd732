//! Two live nodes with one name: the one that was admitted first keeps it, whatever the clocks say, and no other member
//! is affected. A node that replaces a dead one joins at once.

use std::time::Duration;

use unisono::RoleSpec;
use unisono::internal::engine::{Event, Phase};
use unisono::testkit::Skew;
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use super::{MILLISECOND, SECOND, cluster};

/// What a node reported about other processes with its name: for each, whether the node keeps the name.
fn name_taken_events(simulation: &Simulation, node: NodeIndex) -> Vec<bool> {
    let events = simulation.events(node).iter();
    events.filter_map(|event| if let Event::NameTaken { keeps, .. } = event { Some(*keeps) } else { None }).collect()
}

fn with_roles(options: NodeOptions) -> NodeOptions {
    let roles = (0..6).map(|number| RoleSpec::new(format!("r{number}")));
    roles.fold(options, NodeOptions::role)
}

/// The hosts of each role.
fn running(simulation: &Simulation) -> Vec<Vec<NodeIndex>> {
    (0..6).map(|number| simulation.running(&format!("r{number}"))).collect()
}

/// Lets the cluster balance its roles. After that, no role moves without a cause.
fn balance(simulation: &mut Simulation, nodes: &[NodeIndex]) {
    let is_even = |simulation: &Simulation| {
        let running = running(simulation).concat();
        let shares = nodes.iter().map(|node| running.iter().filter(|host| *host == node).count());
        let fair = running.len() / nodes.len()..=running.len().div_ceil(nodes.len());
        shares.into_iter().all(|share| fair.contains(&share)) && simulation.converged(nodes)
    };
    simulation.run_until(60 * SECOND, is_even).unwrap();
    simulation.run_for(SECOND);
}

fn has_no_name(simulation: &Simulation, node: NodeIndex) -> bool {
    simulation.status(node).is_some_and(|status| status.name_taken_by.is_some())
}

/// The result does not depend on whose clock is ahead, nor on a loss of a fifth of the datagrams.
#[test]
fn a_joiner_with_a_name_in_use_is_refused_without_side_effects() {
    for seed in 0..60 {
        let (mut simulation, nodes) = cluster(seed, 4, with_roles);
        balance(&mut simulation, &nodes);
        let lossy = seed >= 40;
        simulation.network().add(NetworkRule::loss(if lossy { 0.2 } else { 0.0 })).keep();
        let said = nodes.iter().map(|node| simulation.events(*node).len()).collect::<Vec<_>>();
        let before = running(&simulation);
        let skew_ms = [0, 60_000, -60_000][usize::try_from(seed % 3).unwrap()];
        let second = simulation.add(with_roles(NodeOptions::named("n01")).skew(Skew::from_millis(skew_ms)));
        let refused = |simulation: &Simulation| has_no_name(simulation, second);
        simulation.run_until(2 * SECOND, refused).unwrap();
        simulation.run_for(60 * SECOND);
        assert_eq!(name_taken_events(&simulation, second), [false], "seed {seed}: the joining node");
        assert_eq!(name_taken_events(&simulation, nodes[1]), [true], "seed {seed}: the one that has the name");
        assert_eq!(
            simulation.status(second).unwrap().phase,
            Phase::Joining,
            "seed {seed}: it makes no cluster of its own"
        );
        for (node, said) in nodes.iter().zip(said) {
            // Nodes report `Converged` again now and then, for example after a node reports a new load.
            let is_news = |event: &&Event| !matches!(event, Event::NameTaken { .. } | Event::Converged { .. });
            let mut news = simulation.events(*node)[said..].iter().filter(is_news);
            assert!(
                lossy || news.next().is_none(),
                "seed {seed}: {node:?} says {:?}",
                &simulation.events(*node)[said..]
            );
        }
        assert_eq!(running(&simulation), before, "seed {seed}: no role moves");
        assert!(simulation.ousted().is_empty(), "seed {seed}");
        let names = |node: &NodeIndex| simulation.status(*node).unwrap().members.len();
        assert!(nodes.iter().map(names).all(|members| members == 4), "seed {seed}: one of each name is listed");
    }
}

/// A supervisor restarts each of two processes with one name whenever it ends. They must not take the name from each
/// other; before the fix they did so 30 times a second.
#[test]
fn two_restarting_processes_do_not_take_a_name_from_each_other() {
    for seed in 0..10 {
        let (mut simulation, nodes) = cluster(seed, 3, with_roles);
        let second = simulation.add(with_roles(NodeOptions::named("n01")));
        let mut starts = 0;
        for _ in 0..500 {
            simulation.run_for(20 * MILLISECOND);
            for node in [nodes[1], second] {
                if has_no_name(&simulation, node) {
                    assert_eq!(node, second, "seed {seed}");
                    simulation.restart(node);
                    starts += 1;
                }
            }
        }
        assert!(starts > 20, "seed {seed}: {starts}");
        assert_eq!(name_taken_events(&simulation, nodes[1]), [true], "seed {seed}: once a minute");
        assert!(simulation.converged(&nodes), "seed {seed}");
    }
}

/// A refused joining node asks again once a second, and does not accumulate streams.
#[test]
fn a_refused_joiner_is_admitted_once_its_name_is_free() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 3, |options| options);
        let second = simulation.add(NodeOptions::named("n01").skew(Skew::from_millis(-60_000)));
        simulation.run_for(40 * SECOND);
        assert!(has_no_name(&simulation, second) && simulation.converged(&nodes), "seed {seed}");
        let streams: usize = simulation.nodes().iter().map(|node| simulation.open_streams(*node)).sum();
        assert!(streams < 40, "seed {seed}: {streams} streams");
        if seed % 2 == 0 {
            simulation.kill(nodes[1]);
        } else {
            simulation.leave(nodes[1], 5 * SECOND);
        }
        let rest = [nodes[0], nodes[2], second];
        simulation.run_until(5 * SECOND, |simulation| simulation.converged(&rest)).unwrap();
        assert!(!has_no_name(&simulation, second), "seed {seed}");
    }
}

/// Exactly one of two simultaneous joining nodes gets the name: without a cluster, and with two contact nodes that do
/// not know of each other's admission yet.
#[test]
fn of_two_simultaneous_joiners_one_gets_the_name() {
    for seed in 0..60 {
        let (mut simulation, mut nodes) = cluster(seed, (seed % 4) as usize, |options| options);
        let both = [0, 1].map(|_| simulation.add(NodeOptions::named("twin")));
        let out = |simulation: &Simulation| both.into_iter().filter(|node| has_no_name(simulation, *node)).count();
        simulation.run_until(10 * SECOND, |simulation| out(simulation) == 1).unwrap();
        simulation.run_for(5 * SECOND);
        assert_eq!(out(&simulation), 1, "seed {seed}");
        nodes.extend(both.into_iter().filter(|node| !has_no_name(&simulation, *node)));
        assert!(simulation.converged(&nodes), "seed {seed}");
    }
}

/// A process that is paused for half a second counts as gone if another starts in its place. When it resumes, it
/// detects that, reports it and stops its roles.
#[test]
fn a_paused_process_gives_way_to_its_successor() {
    let mut gave_way = Vec::new();
    for seed in 0..40 {
        let (mut simulation, nodes) = cluster(seed, 4, with_roles);
        simulation.pause(nodes[1]);
        // The other process starts before or after the paused one is declared Down.
        simulation.run_for([0, 100, 5_000][usize::try_from(seed % 3).unwrap()] * MILLISECOND);
        let second = simulation.add(with_roles(NodeOptions::named("n01")));
        let there = [nodes[0], nodes[2], nodes[3], second];
        let took = simulation.run_until(5 * SECOND, |simulation| simulation.converged(&there)).unwrap();
        assert!(took < 2 * SECOND, "seed {seed}: {took:?}");
        simulation.run_for([0, 20][usize::try_from(seed % 2).unwrap()] * SECOND);
        simulation.resume(nodes[1]);
        let stopped = |simulation: &Simulation| {
            let runs = running(simulation).iter().any(|nodes_of_it| nodes_of_it.contains(&nodes[1]));
            !runs && name_taken_events(simulation, nodes[1]).contains(&false)
        };
        gave_way.push(simulation.run_until(2 * SECOND, stopped).unwrap());
        simulation.run_for(20 * SECOND);
        assert_eq!(name_taken_events(&simulation, nodes[1]).last(), Some(&false), "seed {seed}");
        assert_eq!(name_taken_events(&simulation, second), [true], "seed {seed}");
        assert!(has_no_name(&simulation, nodes[1]) && simulation.converged(&there), "seed {seed}");
        assert!(running(&simulation).iter().all(|hosts| hosts.len() == 1), "seed {seed}: {:?}", running(&simulation));
    }
    gave_way.sort_unstable();
    println!("resumed → superseded and stopped: median {:?}, longest {:?}", gave_way[20], gave_way[39]);
}

/// A cut divides six hosts into two halves, and on each side a node starts under the same name.
fn same_name_on_both_sides(seed: u64, earlier: usize) -> (Simulation, Vec<NodeIndex>, [NodeIndex; 2]) {
    let (mut simulation, nodes) = cluster(seed, 6, |options| options);
    // The clocks of the two processes are wrong. That must not matter: the clocks of the contact nodes decide.
    simulation.set_skew(nodes[2], Skew::from_millis(30_000));
    simulation.set_skew(nodes[5], Skew::from_millis(-30_000));
    let cut = simulation.network().cut(&nodes[..3], &nodes[3..]);
    simulation.run_for(10 * SECOND);
    let twins = [nodes[2], nodes[5]];
    for at in [earlier, 1 - earlier] {
        simulation.restart_as(twins[at], "twin");
        simulation.run_for(3 * SECOND);
    }
    for side in [&nodes[..3], &nodes[3..]] {
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(side)).unwrap();
    }
    cut.heal();
    (simulation, nodes, twins)
}

#[test]
fn of_two_admitted_on_two_sides_of_a_cut_the_earlier_stays() {
    for seed in 0..30 {
        let earlier = usize::try_from(seed % 2).unwrap();
        let (mut simulation, nodes, twins) = same_name_on_both_sides(seed, earlier);
        let loses = twins[1 - earlier];
        let there: Vec<_> = nodes.into_iter().filter(|node| *node != loses).collect();
        simulation.run_until(40 * SECOND, |simulation| simulation.converged(&there)).unwrap();
        simulation.run_for(15 * SECOND);
        assert_eq!(name_taken_events(&simulation, loses), [false], "seed {seed}");
        assert_eq!(name_taken_events(&simulation, twins[earlier]), [true], "seed {seed}");
        assert!(has_no_name(&simulation, loses) && !has_no_name(&simulation, twins[earlier]), "seed {seed}");
        for node in there.iter().filter(|node| !twins.contains(node)) {
            assert!(name_taken_events(&simulation, *node).is_empty(), "seed {seed}: {node:?}");
        }
    }
}

/// A member that is Down behind a cut counts as gone. Its successor on this side keeps the name when the cut heals.
#[test]
fn a_member_superseded_behind_a_cut_gives_way_after_the_heal() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 6, |options| options);
        let cut = simulation.network().cut(&nodes[..3], &nodes[3..]);
        simulation.run_for(10 * SECOND);
        simulation.restart_as(nodes[0], "n04");
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(&nodes[..3])).unwrap();
        cut.heal();
        let there: Vec<_> = nodes.iter().copied().filter(|node| *node != nodes[4]).collect();
        simulation.run_until(40 * SECOND, |simulation| simulation.converged(&there)).unwrap();
        assert_eq!(name_taken_events(&simulation, nodes[4]), [false], "seed {seed}");
    }
}

/// The contact node cannot reach the holder of the name, but all others can. They probe it for the contact node.
#[test]
fn a_member_that_one_other_cannot_reach_keeps_its_name() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 4, |options| options);
        let second = simulation.add(NodeOptions::named("n01").cluster("elsewhere"));
        // The joining node reaches only the contact node.
        simulation.network().cut(&[second], &nodes[1..]).keep();
        simulation.network().cut(&nodes[..1], &nodes[1..2]).keep();
        simulation.reconfigure(second, |options| options.cluster("simulated"));
        simulation.restart(second);
        let refused = |simulation: &Simulation| has_no_name(simulation, second);
        simulation.run_until(2 * SECOND, refused).unwrap();
        simulation.run_for(20 * SECOND);
        assert!(simulation.ousted().is_empty() && refused(&simulation), "seed {seed}");
    }
}

/// A process dies, and its successor starts on another host within milliseconds, under the same name. The clock of the
/// successor may be wrong, datagrams of the dead process are still in flight, and the others still consider it alive.
#[test]
fn a_node_that_moves_to_another_host_stays_one_member() {
    let mut took_by_kind = [vec![], vec![], vec![]];
    for seed in 0..300 {
        let (mut simulation, nodes) = cluster(seed, 3, |options| options);
        simulation.network().set_base_delay(Delay::Exponential { mean: 20 * MILLISECOND });
        simulation.network().add(NetworkRule::duplication(0.2)).keep();
        let others = [nodes[0], nodes[2]];
        match seed % 3 {
            0 => simulation.kill(nodes[1]),
            1 => simulation.unplug(nodes[1]),
            // As above, but another node is paused meanwhile, and resumes with its old state.
            _ => {
                simulation.pause(nodes[2]);
                simulation.kill(nodes[1]);
            }
        }
        simulation.run_for(Duration::from_millis(seed % 40));
        let skew_ms = [0, -60_000, 60_000, -1_000][(seed / 3 % 4) as usize];
        let moved = simulation.add(NodeOptions::named("n01").skew(Skew::from_millis(skew_ms)));
        simulation.run_for(Duration::from_millis(seed % 7 * 500));
        simulation.resume(nodes[2]);
        let there = [others[0], others[1], moved];
        let took = simulation.run_until(60 * SECOND, |simulation| simulation.converged(&there)).unwrap();
        took_by_kind[(seed % 3) as usize].push(took);
        simulation.run_for(10 * SECOND);
        for node in there {
            assert_eq!(name_taken_events(&simulation, node).len(), 0, "seed {seed}: {node:?}");
        }
    }
    for (kind, mut took) in ["killed", "unplugged", "killed, another paused"].into_iter().zip(took_by_kind) {
        took.sort_unstable();
        println!("{kind}: median {:?}, longest {:?}", took[took.len() / 2], took[took.len() - 1]);
    }
}

/// A successor that is cut off at first forms a cluster of its own. Then it meets the others while they still consider
/// its predecessor alive or suspect. The successor must keep its name.
#[test]
fn a_successor_that_was_alone_does_not_give_way_to_a_dead_node() {
    for seed in 0..40 {
        let (mut simulation, nodes) = cluster(seed, 8, |options| options);
        simulation.kill(nodes[1]);
        let moved = simulation.add(NodeOptions::named("n01"));
        let cut = simulation.network().cut(&nodes, &[moved]);
        let is_alone =
            |simulation: &Simulation| simulation.status(moved).is_some_and(|status| status.phase == Phase::Standalone);
        simulation.run_until(SECOND, is_alone).unwrap();
        drop(cut);
        let there: Vec<_> = nodes.iter().copied().filter(|node| *node != nodes[1]).chain([moved]).collect();
        simulation.run_until(20 * SECOND, |simulation| simulation.converged(&there)).unwrap();
        assert!(name_taken_events(&simulation, moved).is_empty(), "seed {seed}");
    }
}

/// Two live nodes have one name. The later one gives way after a cut has healed, even if only other nodes can reach the
/// earlier one.
#[test]
fn the_later_node_gives_way_to_one_that_only_others_reach() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 4, |options| options);
        simulation.kill(nodes[1]);
        simulation.run_for(5 * SECOND);
        let cut = simulation.network().cut(&[nodes[0]], &nodes[2..]);
        let earlier = simulation.add(NodeOptions::named("n01"));
        let from_earlier = simulation.network().cut(&[earlier], &nodes[2..]);
        simulation.run_for(5 * SECOND);
        let later = simulation.add(NodeOptions::named("n01"));
        let from_later = simulation.network().cut(&[later], &nodes[..1]);
        simulation.network().cut(&[later], &[earlier]).keep();
        simulation.run_for(5 * SECOND);
        drop((cut, from_earlier, from_later));
        simulation.run_until(20 * SECOND, |simulation| has_no_name(simulation, later)).unwrap();
        assert!(!has_no_name(&simulation, earlier), "seed {seed}");
    }
}

/// A process is killed and starts again at once on another host. It does not wait for anything that the
/// others already know.
#[test]
fn a_killed_process_is_replaced_elsewhere_at_once() {
    let mut took = Vec::new();
    for seed in 0..60 {
        let (mut simulation, nodes) = cluster(seed, 5, |options| options);
        simulation.kill(nodes[1]);
        simulation.run_for(Duration::from_millis(seed % 3 * 5));
        let moved = simulation.add(NodeOptions::named("n01").skew(Skew::from_millis(-1_000 * (seed % 2) as i64)));
        let there = [nodes[0], nodes[2], nodes[3], nodes[4], moved];
        took.push(simulation.run_until(5 * SECOND, |simulation| simulation.converged(&there)).unwrap());
    }
    took.sort_unstable();
    println!("killed → replaced elsewhere and converged: median {:?}, longest {:?}", took[30], took[59]);
    assert!(took[59] < 500 * MILLISECOND, "{took:?}");
}
