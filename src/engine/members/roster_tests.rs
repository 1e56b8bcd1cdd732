//! Tests of how a node reacts to the rosters of other nodes.

use crate::crdt::{DepartureProof, NodeNamePrecedence, Roster};
use crate::engine::members::OwnRosterStatus;
use crate::engine::tests::{
    EngineParts, NOW, OUTSIDER, OWN, PEER, alive_record, engine_parts, identity, now_plus_millis,
};
use crate::id::{NodeId, ReplicaId};
use crate::membership::Identity;
use crate::time::Stamp;
use crate::wire::MAX_MEMBERS;

fn own_eviction(parts: &EngineParts) -> Roster {
    parts.members.eviction_delta(OWN).unwrap()
}

/// Another replica of larry, admitted by a member that found this one gone.
fn successor_with_admission(parts: &EngineParts) -> (Identity, Roster) {
    let heir = identity("larry", OUTSIDER, 4_879);
    let admission = parts.members.admission_delta(&parts.cx, &heir, DepartureProof::Silent);
    (heir, admission)
}

#[test]
fn a_live_node_that_was_evicted_comes_back_as_an_island() {
    let EngineParts { cx, mut members, .. } = engine_parts();
    let length = members.roster.get(OWN).unwrap().length;
    let (place, news) = members.merge_roster(&cx, &members.eviction_delta(OWN).unwrap());
    assert_eq!(place, OwnRosterStatus::ReadmittedAsIsland);
    assert!(members.roster.is_admitted(OWN) && members.roster.get(OWN).unwrap().length > length);
    assert_eq!(news.unwrap().members, [OWN]);
}

#[test]
fn an_evicted_joiner_without_rows_is_no_island() {
    let mut parts = engine_parts();
    let evicted = own_eviction(&parts);
    parts.cx.store = crate::engine::tests::store();
    assert_eq!(parts.members.merge_roster(&parts.cx, &evicted).0, OwnRosterStatus::Kept);
    assert!(!parts.members.roster.is_admitted(OWN));
}

#[test]
fn a_node_gives_way_only_to_a_live_replica_of_its_name() {
    for lives in [true, false] {
        let mut parts = engine_parts();
        let (heir, admission) = successor_with_admission(&parts);
        if lives {
            parts.members.swim.apply_records(NOW.instant, vec![alive_record(heir)]);
        }
        let (place, _) = parts.members.merge_roster(&parts.cx, &admission);
        assert_eq!(place == OwnRosterStatus::SupersededBy(OUTSIDER), lives, "{place:?}");
        assert_eq!(parts.members.roster.is_admitted(OWN), !lives);
    }
}

#[test]
fn a_down_member_is_evicted_after_evict_after() {
    let EngineParts { mut cx, mut members, .. } = engine_parts();
    members.swim.declare_down(NOW.instant, PEER).unwrap();
    members.rebuild_derived_sets();
    assert_eq!(members.due_for_eviction(&cx), []);
    let last = u64::try_from(cx.config.timing.evict_after.as_millis()).unwrap();
    cx.now = now_plus_millis(last - 1);
    assert_eq!(members.due_for_eviction(&cx), []);
    cx.now = now_plus_millis(last);
    assert_eq!(members.due_for_eviction(&cx), [PEER]);
}

/// A roster of members that never existed.
fn forged_roster(count: usize) -> Roster {
    let mut forged = Roster::new();
    for id in 100..100 + count as u64 {
        let name_right = NodeNamePrecedence::for_first_holder(ReplicaId(id), Stamp::from_millis(1));
        forged.admit(ReplicaId(id), NodeId::new(format!("n{id}")).unwrap(), name_right);
    }
    forged
}

/// A few forged datagrams may fill the roster with members that never existed.
#[cfg(feature = "slow-tests")]
#[test]
fn many_silent_members_without_writes_stay_for_a_minute() {
    let EngineParts { mut cx, mut members, .. } = engine_parts();
    members.merge_roster(&cx, &forged_roster(MAX_MEMBERS));
    members.rebuild_derived_sets();
    assert_eq!(members.due_for_eviction(&cx), []);
    cx.now = now_plus_millis(59_999);
    assert_eq!(members.due_for_eviction(&cx), []);
    cx.now = now_plus_millis(60_000);
    for _ in 0..MAX_MEMBERS / 64 {
        let long = members.due_for_eviction(&cx);
        assert_eq!(long.len(), 64);
        for replica in long {
            members.merge_roster(&cx, &members.eviction_delta(replica).unwrap());
        }
        members.rebuild_derived_sets();
    }
    assert_eq!(members.roster.member_set(), [OWN, PEER].into());
    assert_eq!(members.due_for_eviction(&cx), []);
}

#[test]
fn a_single_member_that_was_never_listed_and_has_not_written_stays_for_a_minute() {
    let EngineParts { mut cx, mut members, .. } = engine_parts();
    members.swim.declare_down(NOW.instant, PEER).unwrap();
    members.merge_roster(&cx, &forged_roster(1));
    members.rebuild_derived_sets();
    assert_eq!(members.due_for_eviction(&cx), []);
    cx.now = now_plus_millis(60_000);
    assert_eq!(members.due_for_eviction(&cx), [ReplicaId(100)], "gary was listed");
}

/// A roster with one replica of `node`, whose name right has the maximum rank.
fn max_rank_roster(node: &str) -> Roster {
    let began = (Stamp(0), ReplicaId(0));
    let name_right = NodeNamePrecedence {
        began,
        turn: NodeNamePrecedence::MAX_NAME_TRANSFERS,
        admitted: Stamp(0),
        supersedes: None,
    };
    let mut forged = Roster::new();
    forged.admit(OUTSIDER, NodeId::new(node).unwrap(), name_right);
    forged
}

#[test]
fn a_max_rank_entry_counts_only_while_its_replica_lives() {
    let EngineParts { cx, mut members, .. } = engine_parts();
    let (forged, before) = (max_rank_roster("gary"), members.roster.clone());
    assert!(members.without_forged_name_entries(&cx, &forged).is_some_and(|rest| rest.is_empty()));
    members.swim.apply_records(NOW.instant, vec![alive_record(identity("gary", OUTSIDER, 4_879))]);
    assert_eq!(members.without_forged_name_entries(&cx, &forged), None);
    members.merge_roster(&cx, &forged);
    assert!(members.drop_forged_name_entries(&cx).is_none() && !members.roster.is_admitted(PEER));
    members.swim.declare_down(NOW.instant, OUTSIDER).unwrap();
    let news = members.drop_forged_name_entries(&cx).unwrap();
    assert_eq!((news.members, news.evicted, &members.roster), (vec![OWN, PEER], vec![OUTSIDER], &before));
}

#[test]
fn the_single_admission_fast_path_matches_the_full_merge() {
    let joined = |with_gary: bool| {
        let EngineParts { cx, mut members, .. } = engine_parts();
        let mut admission = members.admission_delta(&cx, &identity("harry", OUTSIDER, 4_879), DepartureProof::Left);
        if with_gary {
            admission.join(&members.roster.subset_for_replicas([PEER]));
        }
        let (place, news) = members.merge_roster(&cx, &admission);
        let news = news.unwrap();
        assert!(news.members.contains(&OUTSIDER));
        assert!([news.non_members, news.readmitted, news.evicted].concat().is_empty());
        (place, news.delta, members.roster)
    };
    assert_eq!(joined(false), joined(true));
}

#[test]
fn a_full_roster_takes_no_joiner() {
    let EngineParts { cx, mut members, .. } = engine_parts();
    members.merge_roster(&cx, &forged_roster(Roster::MAX_RETAINED_ENTRIES));
    assert_eq!(members.roster.len(), Roster::MAX_RETAINED_ENTRIES);
    let admission = members.admission_delta(&cx, &identity("harry", OUTSIDER, 4_879), DepartureProof::Left);
    let (place, news) = members.merge_roster(&cx, &admission);
    assert!(place == OwnRosterStatus::Kept && news.is_none() && members.roster.get(OUTSIDER).is_none());
}
