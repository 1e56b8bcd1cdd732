//! Which rows of a large cluster go through hubs, and when.

use std::collections::BTreeSet;

use super::large_cluster::{at, engine_with_members, other_members};
use super::*;
use crate::engine::net_context::net;
use crate::replication;
use crate::store::encode_owner_row_key;
use crate::wire::Envelope;

/// The kinds and receivers of the datagrams that carry the rows written now.
fn sent_row_datagrams(engine: &mut Engine, ms: u32) -> Vec<(u8, std::net::SocketAddr)> {
    engine.handle(at(ms), Input::StoreChanged);
    engine.handle(at(ms + 10), Input::Deadline);
    let datagrams = std::iter::from_fn(|| engine.poll_output()).filter_map(|output| match output {
        Output::Datagram { to, bytes } => Some((wire::datagram_kind(&bytes).unwrap(), to)),
        _ => None,
    });
    datagrams.filter(|(kind, _)| [kind::ROWS, kind::REPORTS].contains(kind)).collect()
}

#[test]
fn reports_go_to_two_hubs_and_other_rows_to_all_members() {
    let mut engine = engine_with_members(40, true);
    engine.members.remove_hub(OWN);
    let hubs: Vec<_> = engine.members.hubs().iter().map(|hub| engine.members.address_of(*hub).unwrap()).collect();
    engine.system.write_own_row(&mut engine.cx, SystemTable::Agreement, &[], Some(b"another fingerprint"));
    assert_eq!(sent_row_datagrams(&mut engine, 920), hubs.iter().map(|hub| (kind::REPORTS, *hub)).collect::<Vec<_>>());
    engine.cx.store.put(at(940), &TableName::new("cars").unwrap(), b"key", b"value").unwrap();
    assert_eq!(sent_row_datagrams(&mut engine, 940).len(), 40);
    assert!(engine_with_members(12, true).members.hubs().is_empty(), "of few, each tells all");
}

#[test]
fn a_hub_passes_on_only_new_reports_that_their_author_sent() {
    let (author, other) = (ReplicaId(1_000), ReplicaId(1_001));
    let passed = |table: &str, owner: ReplicaId| {
        let mut engine = engine_with_members(40, true);
        let mut row = row(table, owner, &encode_owner_row_key(owner, b""));
        row.entry.dot.seq = 1;
        let envelope = Envelope { kind: kind::REPORTS, cluster: wire::cluster_name_hash("parking"), sender: author };
        let bytes = wire::finish_datagram(replication::pack_rows_unbounded([&row], envelope.begin_datagram()));
        for bytes in [bytes.clone(), bytes] {
            engine.handle(at(920), Input::Datagram { from: ([10, 0, 0, 1], 5_000).into(), bytes });
        }
        engine.replication.gossip.reports_to_forward.len()
    };
    for table in ["@agree", "@signals", "@members", "@tables"] {
        assert_eq!((passed(table, author), passed(table, other)), (1, 0), "{table}");
    }
    assert_eq!(passed("@claims", author), 0);
}

fn write_own_row(engine: &mut Engine, table: &str) {
    engine.cx.store.put_own(engine.cx.now, &TableName::new(table).unwrap(), b"test", b"value").unwrap();
}

/// A member of a large cluster that is no hub, with or without a join burst.
fn author(is_in_burst: bool) -> Engine {
    let mut engine = engine_with_members(40, true);
    engine.members.remove_hub(OWN);
    if is_in_burst {
        engine.cx.coalescer.on_members_joined(at(915).instant, 3);
    }
    engine
}

#[test]
fn loads_and_schemas_go_to_the_hubs_and_declarations_only_during_a_burst() {
    let cases = [
        ("@signals", false, kind::REPORTS),
        ("@tables", false, kind::REPORTS),
        ("@members", true, kind::REPORTS),
        ("@members", false, kind::ROWS),
    ];
    for (table, is_in_burst, expected) in cases {
        let mut engine = author(is_in_burst);
        write_own_row(&mut engine, table);
        engine.cx.now = at(920);
        let rows = engine.cx.store.take_outbox(usize::MAX).rows;
        let rest = engine.replication.send_reports_to_hubs(net!(engine), rows);
        let sent = if rest.is_empty() { kind::REPORTS } else { kind::ROWS };
        assert_eq!(sent, expected, "{table}, burst: {is_in_burst}");
    }
}

#[test]
fn a_row_takes_a_load_along_that_may_still_wait_at_the_hubs() {
    for (ms, tables) in [(940, &["@signals", "cars"][..]), (1_100, &["cars"])] {
        let mut engine = author(false);
        engine.cx.now = at(920);
        assert!(engine.replication.send_reports_to_hubs(net!(engine), vec![row("@signals", OWN, b"")]).is_empty());
        engine.cx.now = at(ms);
        let rows = engine.replication.send_reports_to_hubs(net!(engine), vec![row("cars", OWN, b"key")]);
        assert_eq!(rows.iter().map(|row| row.table.as_str()).collect::<Vec<_>>(), tables, "at {ms} ms");
    }
}

#[test]
fn a_very_large_cluster_has_a_pair_of_hubs_for_each_group() {
    for (count, pairs) in [(257, 1), (400, 3)] {
        let hubs_of = |own: u64| {
            let identity = Identity { replica: ReplicaId(1_000 + own), ..larry() };
            let mut members = Members::new(&EngineConfig::new("parking", identity, Timing::local(), 1));
            for (replica, number) in other_members(count + 1).filter(|(replica, _)| replica.0 != 1_000 + own) {
                let peer = super::large_cluster::identity(replica, number);
                let right = members.roster.name_right_for_admission(
                    replica,
                    &peer.node,
                    DepartureProof::Left,
                    Stamp::from_millis(5),
                );
                members.roster.admit(replica, peer.node.clone(), right);
                members.swim.apply_records(NOW.instant, vec![alive_record(peer)]);
            }
            members.rebuild_derived_sets();
            members.hubs().to_vec()
        };
        assert_eq!((0..6).map(hubs_of).collect::<BTreeSet<_>>().len(), pairs, "{count} peers");
    }
}
