//! Messages with extreme values that no correct node sends, and the largest rosters.

use serde::Serialize;

use super::*;
use crate::crdt::{CausalContext, NodeNamePrecedence, Roster, RosterEntry, SupersededReplica};
use crate::engine::EvictionReason;
use crate::engine::protocol::message::{PullRequesterState, StreamMessage, encode_message_frame, kind};
use crate::membership::SwimState;
use crate::replication::MAX_PUSHERS_IN_REPAIR_REQUEST;
use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, MAX_STARTUP_WALL_CLOCK_MS};
use crate::wire::{self, Envelope, MAX_FRAME_BYTES, MAX_MEMBERS, Versions};

/// The numbers of the kinds of control messages, as they are encoded.
const ROSTER_DELTA_VARIANT: u32 = 2;
const MEMBER_NEWS_VARIANT: u32 = 3;

/// Sends a control message in gary's name. Returns whether it was malformed.
fn is_malformed(engine: &mut Engine, message: &impl Serialize) -> bool {
    let before = engine.stats().malformed;
    let envelope = Envelope { kind: kind::MESSAGE, cluster: wire::cluster_name_hash("parking"), sender: PEER };
    let bytes = wire::finish_datagram(wire::encode_append(envelope.begin_datagram(), message));
    engine.handle(NOW, Input::Datagram { from: gary().address, bytes });
    engine.stats().malformed > before
}

fn roster_entry(id: u64, length: u32) -> (ReplicaId, RosterEntry) {
    let (replica, node) = (ReplicaId(id), NodeId::new(format!("n{id}")).unwrap());
    (
        replica,
        RosterEntry { length, node, name_right: NodeNamePrecedence::for_first_holder(replica, Stamp::from_millis(5)) },
    )
}

#[test]
fn an_identity_from_a_later_century_is_malformed() {
    for (boot, malformed) in
        [(u64::MAX, true), (MAX_ACCEPTED_PEER_TIME_MS + 1, true), (MAX_ACCEPTED_PEER_TIME_MS, false)]
    {
        let mut engine = engine(true);
        let forged = alive_record(Identity { replica: OUTSIDER, boot, ..larry() });
        assert_eq!(is_malformed(&mut engine, &(MEMBER_NEWS_VARIANT, vec![forged])), malformed, "{boot}");
        assert!(engine.members.swim.identity().boot <= MAX_ACCEPTED_PEER_TIME_MS);
    }
}

#[test]
fn others_accept_a_node_whose_clock_is_centuries_ahead() {
    let config = EngineConfig::new("parking", Identity { boot: u64::MAX, ..larry() }, Timing::local(), 1);
    let engine = Engine::new(NOW, config, store());
    assert_eq!(engine.members.swim.identity().boot, MAX_STARTUP_WALL_CLOCK_MS);
    assert_eq!(engine.cx.config.identity.boot, MAX_STARTUP_WALL_CLOCK_MS);
}

#[test]
fn a_member_that_could_never_be_evicted_is_malformed() {
    let most = RosterEntry::MAX_CAUSAL_LENGTH;
    for (length, malformed) in [(u32::MAX, true), (most + 1, true), (most, false), (most - 2, false)] {
        let mut engine = engine(true);
        assert_eq!(
            is_malformed(&mut engine, &(ROSTER_DELTA_VARIANT, vec![roster_entry(9, length)])),
            malformed,
            "{length}"
        );
        engine.evict_from_roster(ReplicaId(9), EvictionReason::Forgotten);
        assert!(!engine.members.roster.is_admitted(ReplicaId(9)));
    }
}

#[test]
fn only_an_eviction_that_takes_effect_is_reported() {
    let mut engine = engine(true);
    // A live node that is evicted takes its place again at once.
    for replica in [OWN, PEER, PEER, OWN] {
        engine.evict_from_roster(replica, EvictionReason::Forgotten);
    }
    let evicted = engine.cx.take_outputs().into_iter().filter_map(|output| match output {
        Output::Event(Event::Evicted { replica, .. }) => Some(replica),
        _ => None,
    });
    assert_eq!(evicted.collect::<Vec<_>>(), [PEER]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn forged_rosters_do_not_grow_beyond_the_bound() {
    for length in [1, 2] {
        let mut engine = engine(true);
        for session in 0..20 {
            let entries: Vec<_> = (0..400).map(|number| roster_entry(1_000 + 400 * session + number, length)).collect();
            engine.merge_roster_if_new(None, &wire::decode(&wire::encode(&entries)).unwrap());
            while engine.poll_output().is_some() {}
        }
        let roster = &engine.members.roster;
        assert!(
            (3_000..=Roster::MAX_RETAINED_ENTRIES).contains(&roster.len())
                && roster.is_admitted(OWN)
                && roster.is_admitted(PEER)
        );
    }
}

#[test]
fn datagrams_admit_few_replicas_that_do_not_answer() {
    let mut engine = engine(true);
    for id in 1_000..2_000 {
        assert!(!is_malformed(&mut engine, &(ROSTER_DELTA_VARIANT, vec![roster_entry(id, 1)])));
    }
    assert_eq!((engine.members.roster.member_count(), engine.stats().roster_changes_refused), (129, 1_000 - 127));
    assert!(!is_malformed(&mut engine, &(ROSTER_DELTA_VARIANT, vec![roster_entry(1_000, 2), roster_entry(1_001, 1)])));
    assert!(engine.members.roster.is_evicted(ReplicaId(1_000)), "other changes count");
    for id in 3_000..3_100 {
        assert!(
            [2, 3]
                .into_iter()
                .all(|length| !is_malformed(&mut engine, &(ROSTER_DELTA_VARIANT, vec![roster_entry(id, length)])))
        );
    }
    assert_eq!(engine.members.roster.member_count(), 129, "a return is an admission");
}

#[test]
fn datagrams_change_the_roster_at_a_limited_rate() {
    let mut engine = engine(true);
    for id in (1_000..3_000).chain(1_000..1_200) {
        assert!(!is_malformed(&mut engine, &(ROSTER_DELTA_VARIANT, vec![roster_entry(id, 2)])));
    }
    assert_eq!(engine.members.roster.len(), 2 + 256);
    assert_eq!(engine.stats().roster_changes_refused, 2_000 - 256, "what is known already does not count");
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_largest_roster_member_list_and_context_fit_their_frames() {
    let name = |number: usize| NodeId::new(format!("{number:0>width$}", width = NodeId::MAX_BYTES)).unwrap();
    let id = |number: usize| ReplicaId(u64::MAX - number as u64);
    let late = Stamp::from_millis(MAX_ACCEPTED_PEER_TIME_MS);
    let mut roster = Roster::new();
    for number in 0..Roster::MAX_RETAINED_ENTRIES {
        let supersedes = Some(SupersededReplica { run: id(0), proof: DepartureProof::Silent });
        let name_right = NodeNamePrecedence {
            began: (late, id(0)),
            turn: NodeNamePrecedence::MAX_NAME_TRANSFERS,
            admitted: late,
            supersedes,
        };
        roster.admit(id(number), name(number), name_right);
    }
    let record = |number| MemberRecord {
        identity: Identity {
            address: ([u16::MAX; 8], u16::MAX).into(),
            node: name(number),
            replica: id(number),
            boot: MAX_ACCEPTED_PEER_TIME_MS,
            renewal: u16::MAX,
        },
        incarnation: u16::MAX,
        state: SwimState::Alive,
    };
    let (identity, spoken) = (Box::new(gary()), Versions::OURS);
    let members = Some((0..=MAX_MEMBERS).map(record).collect::<Vec<_>>());
    let welcome = StreamMessage::Welcome {
        identity,
        roster: Some(roster.clone()),
        members: members.clone(),
        common_versions: spoken,
    };
    let mut context = CausalContext::new();
    for number in 0..30_000 {
        context.add_range(id(number), 1, u64::MAX / 2);
    }
    let (have, expected) = (Box::new(PullRequesterState::Context(context)), vec![id(0); MAX_PUSHERS_IN_REPAIR_REQUEST]);
    let pull = StreamMessage::Pull {
        roster: Some(roster),
        members,
        roster_fingerprint: u64::MAX,
        have,
        pushing_authors: expected,
    };
    for (control, least) in [(welcome, 500_000), (pull, 950_000)] {
        let lengths: Vec<usize> = control.into_frames(encode_message_frame).iter().map(Bytes::len).collect();
        assert!((least..=MAX_FRAME_BYTES).contains(&lengths[0]), "{lengths:?}");
        assert!(lengths[1..].iter().all(|bytes| *bytes <= 64 << 10), "{lengths:?}");
    }
}
