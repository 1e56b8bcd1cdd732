//! Tests of leaving, stage by stage.

use std::time::Duration;

use super::leave::{LeaveState, LeaveStep};
use super::leave_stages::LeaveTimeouts;
use crate::crdt::DepartureProof;
use crate::engine::net_context::net;
use crate::engine::placement::parts;
use crate::engine::protocol::message::DigestMessage;
use crate::engine::tests::{
    EngineParts, NOW, OUTSIDER, OWN, PEER, digest_message, engine_parts, gary, identity, now_plus_millis,
};
use crate::engine::{Reply, RequestId};
use crate::id::ReplicaId;
use crate::store::TableName;

const TIMEOUTS: LeaveTimeouts =
    LeaveTimeouts { hand_over: Duration::from_secs(4), stop_grace: Duration::from_secs(1), deadline: None };

/// A node that was asked to leave.
struct LeaveHarness {
    parts: EngineParts,
    leave: LeaveState,
}

impl LeaveHarness {
    fn new(mut parts: EngineParts) -> Self {
        let mut leave = LeaveState::default();
        let EngineParts { ref mut cx, ref members, ref mut placement, ref replication, .. } = parts;
        leave.begin(cx, members, placement, parts!(parts), replication, RequestId(7), TIMEOUTS);
        Self { parts, leave }
    }

    fn advance(&mut self) -> Option<LeaveStep> {
        let parts = &mut self.parts;
        self.leave.advance(
            net!(parts),
            &mut parts.placement,
            parts!(parts),
            &mut parts.replication,
            &mut Default::default(),
            &parts.messaging,
        )
    }

    fn on_stage_timeout(&mut self) -> Option<LeaveStep> {
        let parts = &mut self.parts;
        self.leave.on_stage_timeout(
            net!(parts),
            &mut parts.placement,
            parts!(parts),
            &mut parts.replication,
            &mut Default::default(),
            &parts.messaging,
        )
    }

    /// Does what the engine does when a node says goodbye.
    fn say_goodbye(&mut self) {
        evict(&mut self.parts, OWN);
        self.leave.on_self_evicted(net!(self.parts), &mut self.parts.replication);
    }
}

fn evict(parts: &mut EngineParts, replica: ReplicaId) {
    let eviction = parts.members.eviction_delta(replica).unwrap();
    parts.members.merge_roster(&parts.cx, &eviction);
    parts.members.rebuild_derived_sets();
}

#[test]
fn a_node_alone_leaves_at_once() {
    let mut parts = engine_parts();
    evict(&mut parts, PEER);
    let mut leaver = LeaveHarness::new(parts);
    assert!(matches!(leaver.advance(), Some(LeaveStep::EvictSelf)));
    leaver.say_goodbye();
    assert!(matches!(leaver.advance(), Some(LeaveStep::Finish { request: RequestId(7), reply: Reply::Left })));
    assert!(leaver.advance().is_none() && leaver.parts.cx.has_left_or_been_replaced());
}

#[test]
fn rows_that_no_other_member_took_are_named() {
    let parts = engine_parts();
    parts.cx.store.put(NOW, &TableName::new("cars").unwrap(), b"ABC 123", b"red").unwrap();
    let mut leaver = LeaveHarness::new(parts);
    assert!(leaver.advance().is_none(), "gary may take them yet");
    leaver.parts.cx.now = now_plus_millis(4_000);
    assert!(matches!(leaver.on_stage_timeout(), Some(LeaveStep::EvictSelf)));
    leaver.say_goodbye();
    assert!(leaver.advance().is_none(), "gary is to take note");
    leaver.parts.cx.now = now_plus_millis(4_499);
    assert!(leaver.advance().is_none());
    leaver.parts.cx.now = now_plus_millis(4_500);
    match leaver.advance() {
        Some(LeaveStep::Finish { reply: Reply::LeftWithUnsaved(lost), .. }) => assert_eq!(lost.names, ["cars/ABC 123"]),
        other => panic!("{other:?}"),
    }
}

#[test]
fn many_lost_rows_are_counted_in_short_steps() {
    let mut parts = engine_parts();
    evict(&mut parts, PEER);
    let cars = TableName::new("cars").unwrap();
    for car in 0..20_000_u32 {
        parts.cx.store.put(NOW, &cars, &car.to_be_bytes(), b"").unwrap();
    }
    let mut leaver = LeaveHarness::new(parts);
    let mut step = leaver.advance();
    while step.is_none() {
        step = leaver.on_stage_timeout();
    }
    leaver.say_goodbye();
    assert!(leaver.advance().is_none());
    let (steps, finish) = (1..100).find_map(|steps| Some((steps, leaver.on_stage_timeout()?))).unwrap();
    assert!(steps >= 3, "{steps}");
    assert!(matches!(finish, LeaveStep::Finish { reply: Reply::LeftLast(lost), .. } if lost.rows == 20_000));
}

#[test]
fn a_goodbye_repeats_only_admissions_that_the_member_may_lack_and_backs_off() {
    let rounds_with_roster = |parts: &mut EngineParts| {
        let mut rounds = Vec::new();
        for round in 1..=25 {
            parts.cx.take_outputs();
            LeaveState::send_goodbye(net!(parts), &parts.replication, PEER, round);
            if parts.cx.take_outputs().len() > 1 {
                rounds.push(round);
            }
        }
        rounds
    };
    let mut parts = engine_parts();
    let digest = DigestMessage { roster_fingerprint: parts.members.roster.fingerprint(), ..digest_message() };
    parts.replication.on_digest(net!(parts), gary().address, PEER, digest);
    assert!(rounds_with_roster(&mut parts).is_empty());

    let admission = parts.members.admission_delta(&parts.cx, &identity("harry", OUTSIDER, 4_873), DepartureProof::Left);
    let (_, news) = parts.members.merge_roster(&parts.cx, &admission);
    parts.replication.on_roster_changed(&news.unwrap());
    assert_eq!(rounds_with_roster(&mut parts), [1, 2, 4, 8, 16]);
}

/// The application may ask to leave because another process has the name. It must not wait in vain.
#[test]
fn a_node_that_gives_way_answers_a_request_to_leave() {
    let mut parts = engine_parts();
    parts.cx.store.put(NOW, &TableName::new("cars").unwrap(), b"ABC 123", b"red").unwrap();
    let mut leave = LeaveState::default();
    let EngineParts { ref mut cx, ref members, ref mut placement, ref replication, .. } = parts;
    leave.begin_yielding_name(cx, &mut parts.system, placement);
    leave.begin(cx, members, placement, parts!(parts), replication, RequestId(7), TIMEOUTS);
    let mut leaver = LeaveHarness { parts, leave };
    assert!(leaver.advance().is_none(), "gary may take the row yet");
    match leaver.on_stage_timeout() {
        Some(LeaveStep::Withdraw(Some((RequestId(7), Reply::LeftWithUnsaved(lost))))) => {
            assert_eq!(lost.names, ["cars/ABC 123"]);
        }
        other => panic!("{other:?}"),
    }
}
