//! A member's declaration, and the row of features that must precede it.

use super::*;
use crate::engine::placement::parts;
use crate::engine::protocol::features::PROTOCOL_FEATURES_ROW_KEY;
use crate::engine::protocol::message::{MEMBERS_TABLE, MemberInfo};
use crate::store::encode_owner_row_key;

fn ready_larry() -> Engine {
    let mut larry = engine(true);
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    larry.on_members_changed([PEER]);
    larry.placement.reconcile(&mut larry.cx, &mut larry.members, parts!(larry));
    larry
}

/// Merges a row as gary's write number `seq`.
fn receive(larry: &mut Engine, seq: u64, mut row: Row) {
    row.entry.dot.seq = seq;
    row.entry.stamp = Stamp::from_millis(NOW.wall_ms + seq);
    row.entry.rank_time = row.entry.stamp;
    assert_eq!(larry.cx.store.merge(NOW, vec![row.clone()]).refused, 0);
    larry.system.on_rows_changed(&mut larry.cx, &[row], larry.view.member_set());
}

fn member_row(name: &[u8], value: &impl serde::Serialize) -> Row {
    let mut row = row(MEMBERS_TABLE, PEER, &encode_owner_row_key(PEER, name));
    row.entry.value = Some(wire::encode(value)[..].into());
    row
}

fn declare_gary(larry: &mut Engine, seq: u64) {
    let info = MemberInfo { node: gary().node, ..larry.system.member_info(OWN).unwrap().clone() };
    receive(larry, seq, member_row(b"", &info));
}

pub(in crate::engine) fn engine_with_gary_in_view() -> Engine {
    let mut larry = ready_larry();
    receive(&mut larry, 1, member_row(PROTOCOL_FEATURES_ROW_KEY, &Features::OURS));
    declare_gary(&mut larry, 2);
    assert_gary_in_view(&mut larry, true);
    larry
}

/// Checks the view after a housekeeping, and again after all rows were read anew.
#[track_caller]
fn assert_gary_in_view(larry: &mut Engine, expected: bool) {
    let Engine { cx, members, system, view, voters, placement, .. } = larry;
    voters.maintain_evicted_voters(cx, members, system, view, placement.assignment_input(), || true);
    assert!(system.matches_store(&cx.store));
    placement.reconcile(cx, members, parts!(larry));
    assert_eq!(larry.view.contains(PEER), expected);
    larry.system.invalidate_all();
    placement.reconcile(cx, members, parts!(larry));
    assert_eq!(larry.view.contains(PEER), expected);
}

#[test]
fn a_declaration_waits_for_the_features_and_for_no_other_write() {
    let larry = &mut ready_larry();
    declare_gary(larry, 3);
    assert_gary_in_view(larry, false);
    receive(larry, 2, member_row(PROTOCOL_FEATURES_ROW_KEY, &Features::OURS));
    assert_gary_in_view(larry, true);
}

#[test]
fn a_readmitted_node_rewrites_its_features_before_its_declaration() {
    let mut larry = ready_larry();
    let writes_before = larry.cx.store.contiguous_seq(OWN);
    let eviction = larry.members.eviction_delta(OWN).unwrap();
    larry.merge_roster_if_new(Some(PEER), &eviction);
    assert_eq!(larry.status().readmissions.0, 1);
    let table = larry.cx.store.table(&larry.system.names().members);
    let features = table.record(&encode_owner_row_key(OWN, PROTOCOL_FEATURES_ROW_KEY)).unwrap().dot();
    assert!(writes_before < features.seq);
    assert!(features.seq < larry.cx.dot_of_declaration(OWN).unwrap().seq);
}

#[test]
fn rows_of_an_interrupted_join_are_not_kept_decoded() {
    let info = MemberInfo { node: gary().node, ..ready_larry().system.member_info(OWN).unwrap().clone() };
    let larry = &mut engine(false);
    receive(larry, 1, member_row(b"", &info));
    larry.system.refresh(&larry.cx);
    assert!(larry.system.member_info(PEER).is_some());
    larry.cx.store.start_over();
    larry.system.refresh(&larry.cx);
    assert!(larry.system.member_info(PEER).is_none());
}
