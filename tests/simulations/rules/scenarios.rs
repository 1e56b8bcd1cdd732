//! Scenarios for rules of membership, leaving and repair. Each fails if one rule is broken.

use std::time::Duration;

use unisono::internal::crdt::CausalContext;
use unisono::internal::engine::{Event, Phase, Reply, Timing};
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::internal::testkit::Habits;
use unisono::testkit::Skew;
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::workloads::SECOND;

pub(super) fn options(name: &str) -> NodeOptions {
    NodeOptions::named(name)
}

fn start(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(options(&format!("n{number}")))).collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

fn assert_no_member_down(simulation: &Simulation) {
    for node in simulation.alive() {
        let down = simulation.events(node).iter().find(|event| matches!(event, Event::Down { .. }));
        assert_eq!(down, None, "seed {}, at {node:?}", simulation.seed());
    }
}

/// A process starts under the name of a live member. The member keeps its name.
#[test]
fn a_joiner_does_not_take_the_name_of_a_live_member() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 4);
        simulation.add(options("n1"));
        for _ in 0..20 {
            simulation.run_for(SECOND / 10);
            assert_eq!(simulation.ousted(), [], "seed {seed}: an admission proves that a live member is gone");
        }
        assert!(simulation.converged(&nodes), "seed {seed}: a joining node that was refused disturbs the others");
    }
}

/// A firewall between two of four nodes rejects all packets. No node may be declared Down.
#[test]
fn refusals_that_one_watcher_sees_make_no_member_down() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 4);
        simulation.network().reject(&nodes[..1], &nodes[1..2]).keep();
        simulation.run_for(20 * SECOND);
        assert_no_member_down(&simulation);
    }
}

/// One firewall refuses all new connections to a node, and another one rejects all packets between it and a second.
#[test]
fn a_member_that_answers_datagrams_is_not_down_after_refusals() {
    for (seed, size) in [(0, 3), (1, 4), (2, 7)] {
        let (mut simulation, nodes) = start(seed, size);
        simulation.network().add(NetworkRule::streams_refused().to(&nodes[..1])).keep();
        simulation.network().reject(&nodes[..1], &nodes[1..2]).keep();
        simulation.run_for(20 * SECOND);
        for node in &nodes[2..] {
            let down = simulation.events(*node).iter().find(|event| matches!(event, Event::Down { .. }));
            assert_eq!(down, None, "{size} nodes");
        }
    }
}

/// A tenth of all datagrams is lost. No node may be declared Down.
#[test]
fn suspects_refute_while_datagrams_are_lost() {
    for seed in 0..3 {
        let (mut simulation, _) = start(seed, 5);
        simulation.network().add(NetworkRule::loss(0.1)).keep();
        simulation.run_for(120 * SECOND);
        assert_no_member_down(&simulation);
    }
}

/// A quarter of the datagrams is lost, and a suspect has little time to answer. Suspicions are frequent, and still no
/// node may be declared Down.
#[test]
fn suspects_are_notified_until_they_refute() {
    let mut simulation = Simulation::new(0);
    let mut timing = Timing::lan();
    timing.membership.suspicion = Duration::from_millis(400);
    for number in 0..20 {
        simulation.add(options(&format!("n{number}")).timing(timing.clone()));
    }
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.network().add(NetworkRule::loss(0.25)).keep();
    simulation.run_for(60 * SECOND);
    assert_no_member_down(&simulation);
}

/// A cut between one node, or half of the cluster, and the others heals. No member may declare a member
/// of its own side Down.
pub(crate) fn partition_heals_without_false_downs(seed: u64) -> Result<(), String> {
    let size = 3 + usize::try_from(seed % 6).unwrap();
    let (mut simulation, nodes) = start(seed, size);
    let (one, other) = nodes.split_at(if seed.is_multiple_of(2) { 1 } else { size / 2 });
    let cut = simulation.network().cut(one, other);
    simulation.run_for(15 * SECOND);
    cut.heal();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(10 * SECOND);
    for side in [one, other] {
        let of_side = |replica| side.iter().any(|node| simulation.store(*node).replica() == replica);
        for node in side {
            let down = simulation.events(*node).iter().find_map(|event| match event {
                Event::Down { node, replica, .. } if of_side(*replica) => Some(node),
                _ => None,
            });
            if let Some(down) = down {
                return Err(format!("{down} was found Down at {node:?}, and nothing was ever between them"));
            }
        }
    }
    Ok(())
}

/// A node writes, the datagram is lost, and the node leaves. A remaining node must fetch the write first.
#[test]
fn a_leaving_node_serves_its_last_write() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 3);
        let losing = simulation.network().add(NetworkRule::loss(1.0).from(&nodes[..1]));
        simulation.put(nodes[0], &TableName::new("lot").unwrap(), b"B-AB 1", b"417").unwrap();
        simulation.run_for(Duration::from_millis(1));
        losing.heal();
        simulation.leave(nodes[0], 3 * SECOND);
        simulation.run_for(4 * SECOND);
        let replies = simulation.replies(nodes[0]);
        assert!(matches!(replies, [(_, Reply::Left)]), "seed {seed}: {replies:?}");
    }
}

/// A node leaves, and the task of its role needs longer to end than the timeout of the leave, but not longer
/// than its stop grace.
#[test]
fn a_leave_lets_a_task_end_within_its_stop_grace() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let spec = RoleSpec::new("job").stop_grace(30 * SECOND);
        let habits = Habits { stop: 20 * SECOND, ..Habits::default() };
        for name in ["n0", "n1"] {
            simulation.add(options(name).role(spec.clone()).habits(habits));
        }
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let host = simulation.running("job")[0];
        simulation.leave(host, 5 * SECOND);
        let is_gone = |simulation: &Simulation| simulation.engine(host).is_none();
        simulation.run_until(60 * SECOND, is_gone).unwrap();
        simulation.run_for(5 * SECOND);
        assert_eq!(simulation.cut_off(host), None, "seed {seed}: {:?}", simulation.replies(host));
        assert_eq!(simulation.running("job").len(), 1, "seed {seed}");
    }
}

/// Two clusters that formed separately meet.
#[test]
fn clusters_that_formed_separately_become_one() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1", "n2", "n3"].map(|name| simulation.add(options(name)));
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        let both = |simulation: &Simulation| simulation.converged(&nodes[..2]) && simulation.converged(&nodes[2..]);
        simulation.run_until(20 * SECOND, both).unwrap();
        cut.heal();
        simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// The halves of a cluster meet again soon after a heal, without waiting for the next beacon.
#[test]
fn the_halves_of_a_cluster_meet_without_discovery() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 4);
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.run_for(15 * SECOND);
        cut.heal();
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// A cut heals. No member may be evicted for it, and no row may be lost.
#[test]
fn a_short_partition_evicts_no_member_and_loses_no_row() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 4);
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.run_for(15 * SECOND);
        cut.heal();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        for node in nodes {
            let evicted = simulation.events(node).iter().find(|event| matches!(event, Event::Evicted { .. }));
            assert_eq!(evicted, None, "seed {seed}");
            assert_eq!(simulation.store(node).stats().resurrected, 0, "seed {seed}: rows came back at {node:?}");
        }
    }
}

/// Two nodes that evicted each other from the roster meet again. One still holds a row that the other removed, and
/// whose tombstone it collected.
#[test]
fn islands_that_collected_different_removals_become_one() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let mut timing = Timing::lan();
        timing.evict_after = 5 * SECOND;
        let nodes = ["n0", "n1"].map(|name| simulation.add(options(name).timing(timing.clone())));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let table = TableName::new("lot").unwrap();
        for key in 0..9_u8 {
            simulation.put(nodes[0], &table, &[key], b"value").unwrap();
        }
        simulation.run_for(SECOND);
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        simulation.run_for(15 * SECOND);
        for (key, node) in [(1, nodes[0]), (2, nodes[1])] {
            simulation.remove(node, &table, &[key]).unwrap();
        }
        let forgot = |simulation: &Simulation| nodes.iter().all(|node| simulation.store(*node).stats().tombstones == 0);
        simulation.run_until(20 * SECOND, forgot).unwrap();
        cut.heal();
        simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// Rows of one owner replace each other before they are sent. The receivers must know of all of them.
#[test]
fn owner_rows_that_replace_each_other_leave_no_gap() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 3);
        let load = TableName::new("@load").unwrap();
        for round in 0..10_u8 {
            let now = simulation.now_at(nodes[0]);
            for value in 0..3 {
                simulation.store(nodes[0]).put_own(now, &load, b"cpu", &[round, value]).unwrap();
            }
            simulation.wrote(nodes[0]);
            simulation.run_for(Duration::from_millis(10));
            for node in &nodes {
                assert!(simulation.store(*node).gaps().is_empty(), "seed {seed}: {node:?} misses writes");
            }
            simulation.run_for(SECOND);
        }
    }
}

/// A node writes more than datagrams can carry, and its pushes to a second node are always in flight. A repair session
/// of the second node with a third one brings nothing, so the difference stays until the push arrives.
#[test]
fn pushes_in_flight_cause_no_bucket_repair() {
    let (mut simulation, nodes) = start(0, 3);
    let (table, millisecond) = (TableName::new("lot").unwrap(), Duration::from_millis(1));
    simulation
        .network()
        .add(NetworkRule::delay(Delay::Fixed(30 * millisecond)).from(&nodes[..1]).to(&nodes[1..2]))
        .keep();
    for round in 0..2_000_u32 {
        let now = simulation.now_at(nodes[0]);
        for number in 0..10 {
            simulation.store(nodes[0]).put(now, &table, &(round * 10 + number).to_be_bytes(), &[7; 600]).unwrap();
        }
        simulation.wrote(nodes[0]);
        simulation.run_for(millisecond);
    }
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    let repairs = nodes.iter().map(|node| simulation.engine(*node).unwrap().stats().bucket_pulls).sum::<u64>();
    assert_eq!(repairs, 0);
}

/// One clock is a minute ahead. The stamps of the other nodes must stay near the true time.
#[test]
fn a_stamp_from_the_future_does_not_advance_other_clocks() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let wrong = simulation.add(options("n0").skew(Skew::from_millis(60_000)));
        let others = ["n1", "n2"].map(|name| simulation.add(options(name)));
        // The others found a cluster of their own, because a joining node takes the time of its contact node.
        let cut = simulation.network().cut(&[wrong], &others);
        simulation.run_for(2 * SECOND);
        cut.heal();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let table = TableName::new("lot").unwrap();
        simulation.store(wrong).put(simulation.now_at(wrong), &table, b"k", b"v").unwrap();
        simulation.wrote(wrong);
        simulation.run_for(SECOND);
        for node in others {
            let now = simulation.now_at(node);
            let ahead = simulation.store(node).tick(now).as_millis().saturating_sub(now.wall_ms);
            assert!(ahead <= 1_000, "seed {seed}: {node:?} stamps its writes {ahead} ms ahead of time");
        }
    }
}

/// Until its initial sync is complete, a joining node holds only rows from its contact node, even if other
/// nodes write all the time.
#[test]
fn a_joiner_takes_no_deltas_before_its_initial_sync() {
    for seed in 0..3 {
        let (mut simulation, nodes) = start(seed, 3);
        let table = TableName::new("lot").unwrap();
        let slow = Delay::Uniform(Duration::from_millis(1), Duration::from_millis(30));
        simulation.network().set_base_delay(slow);
        let joiner = simulation.add(options("n9").role(RoleSpec::new("any")));
        for number in 0..2_000_u16 {
            let node = nodes[usize::from(number) % 3];
            simulation.store(node).put(simulation.now_at(node), &table, &number.to_be_bytes(), b"v").unwrap();
            simulation.wrote(node);
            simulation.run_for(Duration::from_micros(500));
            if simulation.status(joiner).is_some_and(|status| status.phase != Phase::Joining) {
                break;
            }
            let known = simulation.store(joiner).context();
            let mut contact_nodes = nodes.iter().map(|node| simulation.store(*node).context());
            let within = |of: &CausalContext| {
                let mut joined = of.clone();
                !joined.join(&known)
            };
            assert!(
                contact_nodes.any(|contact_node| within(&contact_node)),
                "seed {seed}: it knows writes that no contact node knows"
            );
        }
    }
}

/// How often a node reported that it flaps.
fn count_unready_events(simulation: &Simulation, node: NodeIndex) -> usize {
    simulation.events(node).iter().filter(|event| matches!(event, Event::Unready { .. })).count()
}

/// The packets of one of five nodes are two seconds late. After a while this node stops its own roles. When its packets
/// are on time again, it hosts roles as before.
#[test]
fn a_member_whose_packets_are_late_stops_its_roles() {
    let mut simulation = Simulation::new(0);
    let roles: Vec<String> = (0..10).map(|number| format!("r{number}")).collect();
    let nodes: Vec<NodeIndex> = (0..5)
        .map(|number| {
            let with_role = |options: NodeOptions, role: &String| options.role(RoleSpec::new(role.as_str()));
            simulation.add(roles.iter().fold(options(&format!("n{number}")), with_role))
        })
        .collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(5 * SECOND);
    let rule = NetworkRule::delay(Delay::Fixed(2 * SECOND)).between(&nodes[..1], &nodes[1..]);
    let slow = simulation.network().add(rule);
    simulation.run_for(25 * SECOND);
    for _ in 0..350 {
        simulation.run_for(SECOND / 10);
        let doubled = roles.iter().find(|role| simulation.running(role).len() > 1);
        assert_eq!(doubled, None, "at {:?}", simulation.elapsed());
    }
    slow.heal();
    let hosts = |simulation: &Simulation| {
        simulation.all_converged() && roles.iter().all(|role| simulation.running(role).len() == 1)
    };
    simulation.run_until(20 * SECOND, hosts).unwrap();
}

/// Cuts separate all three nodes from each other again and again. Each reports that others should host roles instead.
/// Because there are no others, the three host them anyway.
#[test]
fn roles_run_even_if_all_nodes_flap() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name).role(RoleSpec::new("one"))));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        for _ in 0..3 {
            let pairs = [(0, 1), (0, 2), (1, 2)];
            let cuts = pairs.map(|(one, other)| simulation.network().cut(&[nodes[one]], &[nodes[other]]));
            simulation.run_for(4 * SECOND);
            drop(cuts);
            simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
            simulation.run_for(SECOND / 2);
            assert_eq!(simulation.running("one").len(), 1, "seed {seed}");
            simulation.run_for(5 * SECOND);
        }
        assert!(nodes.iter().all(|node| count_unready_events(&simulation, *node) > 0), "seed {seed}");
    }
}

/// A cut separates one of three nodes again and again. In the end it takes its roles back only after a while, although
/// it is in the view again at once.
#[test]
fn a_member_that_flaps_takes_its_roles_back_only_after_a_while() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(seed);
        let everywhere = RoleSpec::new("everywhere").count(3);
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name).role(everywhere.clone())));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let all_run = |simulation: &Simulation| simulation.running("everywhere").len() == 3;
        for flap in 0..3 {
            simulation.run_until(20 * SECOND, all_run).unwrap();
            simulation.run_for(10 * SECOND);
            let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
            simulation.run_for(4 * SECOND);
            cut.heal();
            let is_back = |simulation: &Simulation| simulation.view(nodes[1]).len() == 3;
            simulation.run_until(5 * SECOND, is_back).unwrap();
            if flap == 2 {
                let gives_up = |simulation: &Simulation| simulation.running("everywhere") == nodes[1..];
                simulation.run_until(2 * SECOND, gives_up).expect("it took its role back at once");
            }
        }
        // The others lost this node as often as it lost them, but only this node flaps.
        assert_eq!(nodes.map(|node| count_unready_events(&simulation, node)), [2, 0, 0]);
        simulation.run_until(5 * SECOND, all_run).expect("it never builds roles again");
        // Each return is reported as `Rejoined`, and as nothing else.
        let told = simulation.events(nodes[1]).iter().filter_map(|event| match event {
            Event::Joined { node, .. } if node.as_str() == "n0" => Some("joined"),
            Event::Down { node, .. } if node.as_str() == "n0" => Some("down"),
            Event::Rejoined { node, .. } if node.as_str() == "n0" => Some("back"),
            _ => None,
        });
        assert_eq!(told.collect::<Vec<_>>(), ["joined", "down", "back", "down", "back", "down", "back"]);
    }
}
