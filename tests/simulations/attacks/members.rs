//! Forged goodbyes, processes and entries of the roster.

use super::*;

/// The receivers kept the living member out of their view permanently.
#[test]
fn a_goodbye_in_the_name_of_a_member_does_not_keep_it_out() {
    for receivers in [1, 2] {
        assert_survives(HOUR, |simulation, [larry, gary, harry]| {
            send_forged_message(simulation, gary, &[larry, harry][..receivers], &LEAVE);
            let is_goodbye = |event: &Event| matches!(event, Event::Left { node, .. } if node.as_str() == "gary");
            assert!(simulation.events(larry).iter().any(is_goodbye), "it was not taken for a goodbye");
        });
    }
}

/// As long as the forged process was remembered, no other one could listen at its address.
#[test]
fn a_forged_process_with_the_latest_start_does_not_keep_an_address() {
    for restarts in [false, true] {
        assert_survives(HOUR, |simulation, [larry, gary, harry]| {
            let latest = alive_record(simulation, gary, |own| Identity {
                replica: FORGED_REPLICA,
                boot: MAX_ACCEPTED_PEER_TIME_MS,
                renewal: u16::MAX,
                ..own
            });
            send_forged_message(simulation, larry, &[harry], &(NEWS, &latest));
            send_forged_message(simulation, harry, &[larry], &(NEWS, &latest));
            if restarts {
                simulation.restart(gary);
            }
        });
    }
}

/// The false address was taken for the present one. When nothing answered there, the member was Down.
#[test]
fn a_member_with_a_forged_second_address_stays() {
    assert_survives(HOUR, |simulation, [larry, gary, harry]| {
        let moved = alive_record(simulation, gary, |own| Identity { address: unused_address(), ..own });
        send_forged_message(simulation, harry, &[larry], &(NEWS, &moved));
        send_forged_message(simulation, larry, &[harry], &(NEWS, &moved));
        simulation.run_for(30 * SECOND);
        for node in [larry, harry] {
            let is_down = |event: &Event| matches!(event, Event::Down { .. });
            assert!(!simulation.events(node).iter().any(is_down), "seed {}", simulation.seed());
        }
    });
}

/// The living node stood back, or its name was taken for as long as the forged process was remembered.
#[test]
fn a_forged_successor_does_not_keep_a_name() {
    let first = NodeNamePrecedence { began: (Stamp(0), ReplicaId(0)), turn: 0, admitted: Stamp(0), supersedes: None };
    for (turn, restarts) in [
        (0, false),
        (0, true),
        (NodeNamePrecedence::MAX_NAME_TRANSFERS, false),
        (NodeNamePrecedence::MAX_NAME_TRANSFERS, true),
    ] {
        // As long as the member list holds the forged successor as Down, the roster remembers it.
        assert_survives(15 * SECOND, |simulation, [larry, gary, harry]| {
            let lives = alive_record(simulation, gary, |own| Identity {
                address: unused_address(),
                replica: FORGED_REPLICA,
                ..own
            });
            let successor = vec![entry(FORGED_REPLICA, "gary", 1, NodeNamePrecedence { turn, ..first })];
            for (from, to) in [(harry, [larry, gary]), (larry, [gary, harry])] {
                send_forged_message(simulation, from, &to, &(NEWS, &lives));
                send_forged_message(simulation, from, &to, &(ROSTER, &successor));
            }
            if restarts {
                simulation.restart(gary);
            }
        });
    }
}

/// They stayed for an hour, and one with the greatest length permanently: each second, it was reported as evicted.
#[test]
fn forged_members_are_forgotten() {
    assert_survives(HOUR, |simulation, [larry, gary, harry]| {
        let forged = |number: u64, length| {
            let replica = ReplicaId(1_000 + number);
            entry(replica, &format!("n{number}"), length, NodeNamePrecedence::for_first_holder(replica, Stamp(number)))
        };
        send_forged_message(simulation, gary, &[larry], &(ROSTER, vec![forged(0, RosterEntry::MAX_CAUSAL_LENGTH)]));
        for datagram in 0..20 {
            let some: Vec<_> = (1..=40).map(|number| forged(40 * datagram + number, 1)).collect();
            send_forged_message(simulation, gary, &[larry], &(ROSTER, some));
        }
        let engine = simulation.engine(larry).unwrap();
        assert_eq!((engine.remembered(), engine.stats().roster_changes_refused), (3 + 160, 16));
        simulation.run_for(30 * SECOND);
        for node in [larry, gary, harry] {
            let evicted = simulation.events(node).iter().filter_map(|event| match event {
                Event::Evicted { replica, .. } => Some(*replica),
                _ => None,
            });
            let mut evicted: Vec<ReplicaId> = evicted.collect();
            let told = evicted.len();
            evicted.sort_unstable();
            evicted.dedup();
            assert_eq!(evicted.len(), told, "each is evicted once");
        }
    });
}

/// Three invented members took the majority from three real ones for an hour.
#[test]
fn forged_members_keep_a_role_from_its_majority_only_for_a_minute() {
    let mut simulation = Simulation::new(1);
    let options = |name| NodeOptions::named(name).role(RoleSpec::new("gate").partition(PartitionPolicy::Majority));
    let [larry, gary, _] = ["larry", "gary", "harry"].map(|name| simulation.add(options(name)));
    let instances = |count| move |now: &Simulation| now.running("gate").len() == count;
    simulation.run_until(10 * SECOND, |now| now.all_converged() && instances(1)(now)).unwrap();
    let forged = [97, 98, 99].map(|id| {
        entry(ReplicaId(id), &format!("n{id}"), 1, NodeNamePrecedence::for_first_holder(FORGED_REPLICA, Stamp(1)))
    });
    send_forged_message(&mut simulation, gary, &[larry], &(ROSTER, forged.to_vec()));
    // Members with writes were taken for real ones.
    let rows = [97, 98, 99].map(|id| row("cars", Dot { replica: ReplicaId(id), seq: 1 }));
    Attacker::in_name_of(&simulation, gary).pushes(&mut simulation, larry, &rows);
    simulation.run_until(10 * SECOND, instances(0)).unwrap();
    simulation.run_until(70 * SECOND, instances(1)).unwrap();
}

/// Former members were forgotten only when all members knew of them, and a Down member does not. From 16,384 entries
/// on, no joining node could decode the roster. Here the joining node gets it in seven parts or more.
#[test]
fn many_process_starts_beside_a_down_member_leave_a_bounded_roster() {
    let mut simulation = Simulation::new(1);
    let [larry, gary, harry] = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let down = simulation.store(harry).replica();
    simulation.kill(harry);
    // harry has not reported under the roster with barry, so there is no stable time any more.
    let barry = simulation.add(NodeOptions::named("barry"));
    simulation.run_for(70 * SECOND);
    // Whole processes would take minutes. This is what a contact node tells of each: it was admitted, and has left.
    let left = |number: u64| {
        let replica = ReplicaId(1_000 + number);
        entry(replica, &format!("n{number}"), 2, NodeNamePrecedence::for_first_holder(replica, Stamp(number)))
    };
    let remembered = |simulation: &Simulation, node| simulation.engine(node).unwrap().remembered();
    for datagram in 0..425 {
        let some: Vec<_> = (0..40).map(|number| left(40 * datagram + number)).collect();
        send_forged_message(&mut simulation, gary, &[larry], &(ROSTER, &some));
        send_forged_message(&mut simulation, larry, &[gary], &(ROSTER, &some));
        simulation.run_for(Duration::from_millis(160));
        assert!(remembered(&simulation, larry) <= Roster::MAX_RETAINED_ENTRIES, "after {datagram} datagrams");
    }
    assert!([larry, gary].iter().all(|node| remembered(&simulation, *node) > 3_000), "the entries were not taken");
    for _ in 0..3 {
        simulation.restart(barry);
        simulation.run_until(20 * SECOND, |now| now.converged(&[larry, gary, barry])).unwrap();
    }
    assert!(remembered(&simulation, barry) > 3_000, "the joining node got only a part");
    simulation.run_for(70 * SECOND);
    for node in [larry, gary] {
        assert_eq!(remembered(&simulation, node), 4 + 1_024, "forgetting waits for harry");
    }
    for node in [larry, gary, barry] {
        let is_evicted = |event: &Event| matches!(event, Event::Evicted { replica, .. } if *replica == down);
        assert!(!simulation.events(node).iter().any(is_evicted), "harry is still a member");
    }
}

/// Two live nodes had one name in the roster, and one of them ended.
#[test]
fn a_forged_change_of_name_ends_no_node() {
    assert_survives(HOUR, |simulation, [larry, gary, harry]| {
        let replica = simulation.store(gary).replica();
        let renamed = vec![entry(
            replica,
            "larry",
            1,
            NodeNamePrecedence::for_first_holder(replica, Stamp::from_millis(FUTURE_MS)),
        )];
        send_forged_message(simulation, harry, &[larry, gary], &(ROSTER, renamed));
        simulation.run_for(10 * SECOND);
        assert_eq!(simulation.ousted(), []);
    });
}
