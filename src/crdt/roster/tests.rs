//! The roster: joins in any order, the holders of names, eviction and return.

use crdts::CvRDT;
use proptest::prelude::*;

use super::*;

fn node(n: u64) -> NodeId {
    NodeId::new(format!("node-{n}")).unwrap()
}

fn stamp_at_ms(stamp: u64) -> Stamp {
    Stamp::from_millis(stamp)
}

/// Replica `r` belongs to node `r % 3`. Stamps of one node collide now and then.
fn admit(roster: &mut Roster, replica: u64) -> bool {
    roster.admit(
        ReplicaId(replica),
        node(replica % 3),
        NodeNamePrecedence::for_first_holder(ReplicaId(replica), stamp_at_ms(100 + replica / 6)),
    )
}

/// Admits a replica as the successor of the one that has the name of its node.
fn supersede(roster: &mut Roster, replica: u64, now: u64) -> bool {
    let name_right = roster.name_right_for_admission(
        ReplicaId(replica),
        &node(replica % 3),
        DepartureProof::Silent,
        stamp_at_ms(now),
    );
    roster.admit(ReplicaId(replica), node(replica % 3), name_right)
}

fn arbitrary_roster() -> impl Strategy<Value = Roster> {
    prop::collection::vec((0_u64..9, 0_u8..6), 0..20).prop_map(|steps| {
        let mut roster = Roster::new();
        for (now, (replica, step)) in (100..).zip(steps) {
            match step {
                0 | 1 => admit(&mut roster, replica),
                2 | 3 => supersede(&mut roster, replica, now),
                4 => roster.evict(ReplicaId(replica)),
                _ => roster.readmit(ReplicaId(replica)),
            };
        }
        roster
    })
}

fn joined(mut a: Roster, b: &Roster) -> Roster {
    let before = a.clone();
    let included = a.includes(b);
    assert_eq!(a.join(b), a != before);
    assert_eq!(included, a == before);
    a
}

proptest! {
    #[test]
    fn an_excerpt_agrees_with_the_whole_roster(roster in arbitrary_roster(), some in prop::collection::btree_set(0_u64..9, 0..5)) {
        let about = roster.subset_for_replicas(some.iter().copied().map(ReplicaId));
        for replica in some.into_iter().map(ReplicaId) {
            prop_assert_eq!(about.get(replica), roster.get(replica));
            prop_assert_eq!(about.is_admitted(replica), roster.is_admitted(replica));
            prop_assert_eq!(about.superseded_by(replica), roster.superseded_by(replica));
        }
        prop_assert!(roster.includes(&about));
    }
}

fn observable_state(roster: &Roster) -> (BTreeSet<ReplicaId>, Vec<bool>, u64) {
    let mut anew = Roster::new();
    for (replica, admission) in roster.iter() {
        anew.join_entry(replica, admission);
    }
    assert_eq!(roster.fingerprint(), anew.fingerprint(), "kept up to date, and taken anew");
    anew.rebuild_derived_fields();
    assert_eq!(
        (&roster.members, &roster.name_holders),
        (&anew.members, &anew.name_holders),
        "kept up to date, and taken anew"
    );
    (roster.member_set(), (0..9).map(|id| roster.is_evicted(ReplicaId(id))).collect(), roster.fingerprint())
}

proptest! {
    #[test]
    fn joining_is_commutative_associative_and_idempotent(a in arbitrary_roster(), b in arbitrary_roster(), c in arbitrary_roster()) {
        let (ab, ba) = (joined(a.clone(), &b), joined(b.clone(), &a));
        prop_assert_eq!(&ab, &ba);
        prop_assert_eq!(observable_state(&ab), observable_state(&ba));
        let (left, right) = (joined(ab, &c), joined(a.clone(), &joined(b, &c)));
        prop_assert_eq!(observable_state(&left), observable_state(&right));
        prop_assert_eq!(observable_state(&joined(a.clone(), &a)), observable_state(&a));
        let mut merged = a.clone();
        CvRDT::merge(&mut merged, c.clone());
        prop_assert_eq!(merged, joined(a, &c));
    }

    #[test]
    fn only_the_holder_of_a_nodes_name_is_a_member(roster in arbitrary_roster()) {
        for member in roster.members() {
            let RosterEntry { node, name_right, length } = roster.get(member).unwrap();
            prop_assert_eq!(length % 2, 1);
            prop_assert_eq!(roster.replica_holding_node_name(node), Some(member));
            let runs = roster.iter().filter(|(_, other)| other.node == *node);
            prop_assert!(runs.into_iter().all(|(id, other)| other.name_right.rank(id) <= name_right.rank(member)));
            prop_assert!(roster.entries_outranking_replica(member, node, name_right).is_empty());
        }
        prop_assert!(roster.iter().all(|(id, _)| roster.is_admitted(id) != roster.is_evicted(id)));
    }

    /// This holds whatever else the roster learns, in any order.
    #[test]
    fn a_run_that_was_proved_gone_never_outranks_its_successor(a in arbitrary_roster(), b in arbitrary_roster(), replica in 9_u64..12) {
        let name = node(replica % 3);
        let former = a.replica_holding_node_name(&name);
        let mut superseded = a.clone();
        supersede(&mut superseded, replica, 500);
        prop_assert!(superseded.is_admitted(ReplicaId(replica)));
        let all = joined(superseded, &b);
        prop_assert_ne!(all.replica_holding_node_name(&name), former.filter(|former| b.get(*former).is_none_or(|known| Some(known) == a.get(*former))));
        let rest = all.without_replicas_in(&a);
        prop_assert!(rest.iter().all(|(id, _)| a.get(id).is_none()));
    }

    /// The two replicas were admitted without proof on the two sides of a partition.
    #[test]
    fn without_proof_the_earlier_admission_stands(one in (100_u64..103, 0_u64..4), other in (100_u64..103, 4_u64..8)) {
        let side = |(stamp, id): (u64, u64)| {
            let mut roster = Roster::new();
            roster.admit(ReplicaId(id), node(1), NodeNamePrecedence::for_first_holder(ReplicaId(id), stamp_at_ms(stamp)));
            roster
        };
        let (there, back) = (joined(side(one), &side(other)), joined(side(other), &side(one)));
        prop_assert_eq!(observable_state(&there), observable_state(&back));
        prop_assert_eq!(there.replica_holding_node_name(&node(1)), Some(ReplicaId(one.min(other).1)));
        // Both superseded the same replica.
        let mut before = Roster::new();
        before.admit(ReplicaId(8), node(1), NodeNamePrecedence::for_first_holder(ReplicaId(8), stamp_at_ms(1)));
        let side = |(stamp, id): (u64, u64)| {
            let mut roster = before.clone();
            let name_right = roster.name_right_for_admission(ReplicaId(id), &node(1), DepartureProof::Down, stamp_at_ms(stamp));
            roster.admit(ReplicaId(id), node(1), name_right);
            roster
        };
        prop_assert_eq!(joined(side(one), &side(other)).replica_holding_node_name(&node(1)), Some(ReplicaId(one.min(other).1)));
    }

    #[test]
    fn a_roster_survives_encoding(roster in arbitrary_roster()) {
        let bytes = postcard::to_stdvec(&roster).unwrap();
        let decoded: Roster = postcard::from_bytes(&bytes).unwrap();
        prop_assert_eq!(observable_state(&decoded), observable_state(&roster));
        prop_assert_eq!(decoded, roster);
    }

    #[test]
    fn even_forged_names_converge(lengths in prop::collection::vec((0_u64..2, 1_u32..3, 0_u64..3, 0_u64..3, 0_u32..2), 1..6)) {
        let single = |&(id, length, name, stamp, turn): &(u64, u32, u64, u64, u32)| {
            let mut roster = Roster::new();
            let name_right = NodeNamePrecedence { turn, ..NodeNamePrecedence::for_first_holder(ReplicaId(id), stamp_at_ms(stamp)) };
            roster.join_entry(ReplicaId(id), &RosterEntry { length, node: node(name), name_right });
            roster
        };
        let forward = lengths.iter().map(single).fold(Roster::new(), |all, one| joined(all, &one));
        let backward = lengths.iter().rev().map(single).fold(Roster::new(), |all, one| joined(all, &one));
        prop_assert_eq!(observable_state(&forward), observable_state(&backward));
    }
}

#[test]
fn an_eviction_lasts_until_islands_meet() {
    let mut roster = Roster::new();
    assert!(!roster.evict(ReplicaId(1)), "a replica that was never there cannot be evicted");
    assert!(admit(&mut roster, 1) && !admit(&mut roster, 1));
    let early = roster.clone();
    assert!(roster.evict(ReplicaId(1)) && !roster.evict(ReplicaId(1)));
    assert!(!admit(&mut roster, 1) && !roster.join(&early));
    assert!(roster.is_evicted(ReplicaId(1)) && !roster.is_admitted(ReplicaId(1)));
    assert!(roster.readmit(ReplicaId(1)) && !roster.readmit(ReplicaId(1)));
    assert!(roster.is_admitted(ReplicaId(1)));
}

#[test]
fn a_run_that_supersedes_another_replaces_it_permanently() {
    let mut roster = Roster::new();
    roster.admit(ReplicaId(9), node(1), NodeNamePrecedence::for_first_holder(ReplicaId(9), stamp_at_ms(100)));
    let name_right = roster.name_right_for_admission(ReplicaId(5), &node(1), DepartureProof::Down, stamp_at_ms(50));
    assert_eq!(name_right.supersedes, Some(SupersededReplica { run: ReplicaId(9), proof: DepartureProof::Down }));
    roster.admit(ReplicaId(5), node(1), name_right);
    assert_eq!(roster.members().collect::<Vec<_>>(), [ReplicaId(5)]);
    assert!(roster.is_superseded(ReplicaId(9)) && roster.is_evicted(ReplicaId(9)));
    roster.evict(ReplicaId(5));
    assert_eq!(roster.members().count(), 0, "the former run does not come back");
    assert!(!roster.is_admitted(ReplicaId(7)) && !roster.is_evicted(ReplicaId(7)), "unknown is neither");
}

#[test]
fn a_name_that_was_passed_on_is_taken_back_only_with_proof() {
    let mut roster = Roster::new();
    roster.admit(ReplicaId(1), node(1), NodeNamePrecedence::for_first_holder(ReplicaId(1), stamp_at_ms(100)));
    let before = roster.clone();
    let name_right = roster.name_right_for_admission(ReplicaId(2), &node(1), DepartureProof::Silent, stamp_at_ms(200));
    roster.admit(ReplicaId(2), node(1), name_right);
    let ahead =
        roster.entries_outranking_replica(ReplicaId(1), &node(1), &before.get(ReplicaId(1)).unwrap().name_right);
    assert_eq!(ahead.iter().map(|(id, _)| id).collect::<Vec<_>>(), [ReplicaId(2)]);
    let first = NodeNamePrecedence::for_first_holder(ReplicaId(1), stamp_at_ms(50));
    assert!(!joined(roster.clone(), &before).is_admitted(ReplicaId(1)));
    assert!(first > name_right, "an earlier succession would have it, and it was no such");
    let back = roster.name_right_for_admission(ReplicaId(1), &node(1), DepartureProof::Down, stamp_at_ms(300));
    roster.admit(ReplicaId(1), node(1), back);
    assert_eq!((roster.replica_holding_node_name(&node(1)), back.turn), (Some(ReplicaId(1)), 2));
}

fn supersede_node(roster: &mut Roster, replica: u64, name: u64) {
    let name_right =
        roster.name_right_for_admission(ReplicaId(replica), &node(name), DepartureProof::Left, stamp_at_ms(replica));
    roster.admit(ReplicaId(replica), node(name), name_right);
}

#[test]
fn joined_parts_equal_the_whole() {
    let mut roster = Roster::new();
    for id in 1..=30 {
        supersede_node(&mut roster, id, id % 7);
    }
    roster.evict(ReplicaId(28));
    let parts = roster.split_into_chunks(4);
    assert_eq!((parts.len(), parts.iter().map(Roster::len).max()), (8, Some(4)));
    let whole = parts.iter().rev().fold(Roster::new(), joined);
    assert_eq!((whole.fingerprint(), whole.member_set()), (roster.fingerprint(), roster.member_set()));
}

/// As when a member is Down for an hour, and another node starts 20,000 times meanwhile.
#[cfg(feature = "slow-tests")]
#[test]
fn a_roster_that_takes_in_rosters_of_peers_stays_within_its_bound() {
    for names in [1, 20_000] {
        let mut roster = Roster::new();
        supersede_node(&mut roster, 1, 0);
        for id in 2..=20_000 {
            let mut news = roster.subset_for_replicas([ReplicaId(id - 1)]);
            if id > 2 && names > 1 {
                news.evict(ReplicaId(id - 1));
            }
            supersede_node(&mut news, id, 1 + id % names);
            roster.join_bounded(&news);
            roster.prune_former_members(&news);
            assert!(roster.len() <= Roster::MAX_RETAINED_ENTRIES && roster.is_admitted(ReplicaId(id)));
        }
        assert_eq!(observable_state(&roster).0, [ReplicaId(1), ReplicaId(20_000)].into());
        assert!(roster.is_evicted(ReplicaId(19_999)) && roster.get(ReplicaId(2)).is_none(), "the oldest go first");
        assert_eq!(postcard::from_bytes::<Roster>(&postcard::to_stdvec(&roster).unwrap()).unwrap(), roster);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_full_roster_takes_no_new_names_and_keeps_its_members() {
    let members = |ids: std::ops::Range<u64>| {
        let mut roster = Roster::new();
        ids.for_each(|id| supersede_node(&mut roster, id, id));
        roster
    };
    let mut roster = members(1..3);
    let forged = members(1_000..17_000);
    roster.join_bounded(&forged);
    roster.prune_former_members(&forged);
    assert_eq!((roster.len(), roster.member_count()), (Roster::MAX_RETAINED_ENTRIES, Roster::MAX_RETAINED_ENTRIES));
    let mut restarted = roster.subset_for_replicas([ReplicaId(2)]);
    supersede_node(&mut restarted, 5, 2);
    roster.join_bounded(&restarted);
    roster.prune_former_members(&restarted);
    assert!(roster.is_admitted(ReplicaId(1)) && roster.is_admitted(ReplicaId(5)), "a node may restart");
    assert_eq!((roster.len(), roster.member_count()), (Roster::MAX_RETAINED_ENTRIES, Roster::MAX_RETAINED_ENTRIES));
}

proptest! {
    #[test]
    fn within_the_bound_rosters_of_peers_are_joined_like_others(a in arbitrary_roster(), b in arbitrary_roster()) {
        let mut bounded = a.clone();
        bounded.join_bounded(&b);
        bounded.prune_former_members(&b);
        prop_assert_eq!(observable_state(&bounded), observable_state(&joined(a.clone(), &b)));
        prop_assert_eq!(bounded, joined(a, &b));
    }
}

/// Otherwise one forged entry would keep a name, or a slot in the roster, for as long as it is remembered.
#[test]
fn an_entry_that_nothing_can_outrank_counts_only_while_its_run_lives() {
    let mut before = Roster::new();
    supersede_node(&mut before, 2, 1);
    let zero = (Stamp(0), ReplicaId(0));
    let highest = NodeNamePrecedence {
        began: zero,
        turn: NodeNamePrecedence::MAX_NAME_TRANSFERS,
        admitted: Stamp(0),
        supersedes: None,
    };
    let first = NodeNamePrecedence::for_first_holder(ReplicaId(1), stamp_at_ms(1));
    for (length, name_right) in [(1, highest), (2, highest), (RosterEntry::MAX_CAUSAL_LENGTH, first)] {
        let forged = vec![(ReplicaId(1), RosterEntry { length, node: node(1), name_right })];
        let forged: Roster = postcard::from_bytes(&postcard::to_stdvec(&forged).unwrap()).unwrap();
        let mut roster = joined(before.clone(), &forged);
        assert!(!roster.is_admitted(ReplicaId(2)));
        assert!(
            !roster.forget_saturated_entries(|_| true)
                && roster.forget_saturated_entries(|replica| replica != ReplicaId(1))
        );
        assert_eq!((observable_state(&roster), &roster), (observable_state(&before), &before));
    }
}

#[test]
fn a_live_replica_can_return_from_every_eviction_that_is_decoded() {
    let name_right = NodeNamePrecedence::for_first_holder(ReplicaId(1), stamp_at_ms(1));
    let forged =
        vec![(ReplicaId(1), RosterEntry { length: RosterEntry::MAX_CAUSAL_LENGTH - 1, node: node(1), name_right })];
    let mut roster: Roster = postcard::from_bytes(&postcard::to_stdvec(&forged).unwrap()).unwrap();
    assert!(roster.is_evicted(ReplicaId(1)));
    for _ in 0..2 {
        roster.evict_and_readmit(ReplicaId(1));
        assert!(roster.is_admitted(ReplicaId(1)));
        assert_eq!(postcard::from_bytes::<Roster>(&postcard::to_stdvec(&roster).unwrap()).unwrap(), roster);
    }
}

#[test]
fn entries_with_absurd_numbers_are_not_decoded() {
    let sound = NodeNamePrecedence::for_first_holder(ReplicaId(1), stamp_at_ms(1));
    let late = Stamp::from_millis(crate::time::MAX_ACCEPTED_PEER_TIME_MS).next();
    let cases = [
        (1, sound, true),
        (RosterEntry::MAX_CAUSAL_LENGTH + 1, sound, false),
        (u32::MAX, sound, false),
        (1, NodeNamePrecedence { turn: u32::MAX, ..sound }, false),
        (1, NodeNamePrecedence { admitted: late, ..sound }, false),
        (1, NodeNamePrecedence { began: (late, ReplicaId(1)), ..sound }, false),
    ];
    for (length, name_right, is_decoded) in cases {
        let entry = RosterEntry { length, node: node(1), name_right };
        let bytes = postcard::to_stdvec(&vec![(ReplicaId(1), entry)]).unwrap();
        assert_eq!(postcard::from_bytes::<Roster>(&bytes).is_ok(), is_decoded, "{length}, {name_right:?}");
    }
}

#[test]
fn unordered_or_never_admitted_entries_are_not_decoded() {
    let one = |id: u64, length: u32| {
        (
            ReplicaId(id),
            RosterEntry {
                length,
                node: node(1),
                name_right: NodeNamePrecedence::for_first_holder(ReplicaId(id), stamp_at_ms(1)),
            },
        )
    };
    for forged in [vec![one(1, 0)], vec![one(2, 1), one(1, 1)], vec![one(1, 1), one(1, 1)]] {
        assert!(postcard::from_bytes::<Roster>(&postcard::to_stdvec(&forged).unwrap()).is_err());
    }
}
