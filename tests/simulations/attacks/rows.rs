//! Forged rows, digests and reports of stable time.

use super::*;

/// 40,000 names in 554 KB took 45 MB, and no code freed them.
#[test]
fn invented_tables_are_bounded() {
    let (mut simulation, [larry, gary, _]) = cluster(1, HOUR);
    let barry = simulation.add(NodeOptions::named("barry"));
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    // A member refuses forged rows of its own, so the attacker writes as one that is gone.
    let author = simulation.store(barry).replica();
    simulation.kill(barry);
    simulation.run_for(20 * SECOND);
    let invented = |number: u64| row(&format!("t{number}"), Dot { replica: author, seq: 1_000_000 + number });
    let rows: Vec<Row> = (0..40_000).map(invented).collect();
    Attacker::in_name_of(&simulation, gary).pushes(&mut simulation, larry, &rows);
    simulation.run_for(SECOND);
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    assert!(simulation.engine(larry).unwrap().stats().tables_refused > 35_000);
    simulation.add(NodeOptions::named("shemp"));
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    for node in simulation.alive() {
        let tables = simulation.store(node).stats().tables;
        assert!((100..150).contains(&tables), "{tables} tables at {node:?}");
    }
}

/// No tombstone was collected any more until the member ended.
#[test]
fn a_forged_report_does_not_stop_stable_time() {
    assert_survives(HOUR, |simulation, [larry, gary, harry]| {
        let (cars, own) = (TableName::new("cars").unwrap(), simulation.store(gary).replica());
        let honest = simulation.store(gary).reports().into_iter().find(|report| report.replica == own).unwrap();
        let forged =
            StabilityReport { version: u64::MAX, seq: u64::MAX, clock: Stamp::from_millis(FUTURE_MS), ..honest };
        send_forged_message(simulation, gary, &[larry, harry], &mismatching_digest(None, 0, vec![forged]));
        simulation.put(larry, &cars, b"towed", b"gate 1").unwrap();
        simulation.remove(larry, &cars, b"towed").unwrap();
        simulation.run_for(SECOND);
        let are_collected = |now: &Simulation| now.alive().iter().all(|node| now.store(*node).stats().tombstones == 0);
        simulation.run_until(20 * SECOND, are_collected).unwrap();
    });
}

/// No write to the key counted any more on other nodes.
#[test]
fn a_forged_removal_with_the_highest_rank_does_not_keep_a_key() {
    assert_survives(HOUR, |simulation, [larry, gary, harry]| {
        let mut removal = row("cars", Dot { replica: simulation.store(gary).replica(), seq: 1_000 });
        removal.key = RowKey::from(b"ABC 123");
        removal.entry =
            Entry { rank_time: Stamp(1 << 63), rank_author: ReplicaId(u64::MAX), value: None, ..removal.entry };
        Attacker::in_name_of(simulation, gary).pushes(simulation, larry, std::slice::from_ref(&removal));
        simulation.run_for(5 * SECOND);
        simulation.put(harry, &removal.table, b"ABC 123", b"gate 2").unwrap();
    });
}

/// The author had used the dot itself by then, so it saw no sign of a forgery, and took the row from a repair.
#[test]
fn a_forged_row_does_not_replace_what_a_member_declares() {
    assert_survives(HOUR, |simulation, [larry, gary, _]| {
        let (members, replica) = (TableName::new("@members").unwrap(), simulation.store(gary).replica());
        let mut forged = row("@members", Dot { replica, seq: simulation.store(gary).contiguous_seq(replica) + 1 });
        forged.key = RowKey::from(&encode_owner_row_key(replica, &[])[..]);
        forged.entry.rank_time = Stamp::from_millis(FUTURE_MS);
        let declared = simulation.store(gary).get(&members, &forged.key);
        Attacker::in_name_of(simulation, gary).pushes(simulation, larry, std::slice::from_ref(&forged));
        simulation.put(gary, &TableName::new("cars").unwrap(), b"ABC 123", b"gate 2").unwrap();
        simulation.run_for(10 * SECOND);
        for node in simulation.alive() {
            assert_eq!(simulation.store(node).get(&members, &forged.key), declared);
        }
    });
}

/// The removed row came back with the member.
#[test]
fn a_forged_report_of_a_down_member_lets_no_tombstone_be_collected() {
    let mut simulation = Simulation::new(1);
    let [larry, gary, harry] = ["larry", "gary", "harry"].map(|name| simulation.add(NodeOptions::named(name)));
    let cars = TableName::new("cars").unwrap();
    simulation.run_for(20 * SECOND);
    let down = simulation.store(harry).replica();
    let last = simulation.store(larry).reports().into_iter().find(|report| report.replica == down).unwrap();
    simulation.kill(harry);
    simulation.put(larry, &cars, b"towed", b"gate 1").unwrap();
    simulation.remove(larry, &cars, b"towed").unwrap();
    simulation.run_for(10 * SECOND);
    let (clock, covered) = (Stamp::from_millis(FUTURE_MS), Stamp::from_millis(FUTURE_MS));
    let forged = mismatching_digest(None, 0, vec![StabilityReport { version: u64::MAX, clock, covered, ..last }]);
    send_forged_message(&mut simulation, gary, &[larry], &forged);
    simulation.run_for(20 * SECOND);
    assert_eq!(simulation.store(larry).table(&cars).tombstones(), 1);
}

/// Rows at a high rate filled the socket, and answers to probes were lost.
#[test]
fn a_flood_of_rows_is_cut() {
    let (mut simulation, [larry, gary, _]) = cluster(1, HOUR);
    let (attacker, dot) = (Attacker::in_name_of(&simulation, gary), Dot { replica: FORGED_REPLICA, seq: 1 });
    (0..10_000).for_each(|_| attacker.pushes(&mut simulation, larry, &[row("cars", dot)]));
    simulation.run_for(SECOND);
    assert_eq!(simulation.engine(larry).unwrap().stats().over_rate, 6_000);
}

/// Digests at a high rate took a whole processor, and the node was suspected.
#[test]
fn a_flood_of_digests_is_cut() {
    assert_survives(HOUR, |simulation, [larry, gary, _]| {
        let forged = mismatching_digest(None, 0, Vec::new());
        let seen = [larry, gary].map(|node| (node, simulation.events(node).len()));
        let attacker = Attacker::in_name_of(simulation, gary);
        (0..30_000).for_each(|_| attacker.says(simulation, larry, &forged));
        simulation.run_for(5 * SECOND);
        let stats = simulation.engine(larry).unwrap().stats();
        assert!((29_500..29_600).contains(&stats.over_rate), "{stats:?}");
        for (node, seen) in seen {
            let is_accusation = |event: &Event| matches!(event, Event::Suspected { .. } | Event::Down { .. });
            assert!(!simulation.events(node)[seen..].iter().any(is_accusation), "seed {}", simulation.seed());
        }
    });
}
