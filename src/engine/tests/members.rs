//! Changes among the members, and what is reported to the application.

use super::*;
use crate::engine::admission::hello_policy;
use crate::engine::admission::name_succession::NameAvailability;
use crate::engine::protocol::message::{Hello, HelloRefusal, StreamMessage};
use crate::membership::DownCause;
use crate::wire::{MAX_MEMBERS, Versions};

/// Larry's engine, which holds gary as alive.
fn larry_with_gary() -> Engine {
    let mut larry = engine(true);
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    larry.process_pending_changes();
    larry
}

/// The node must not list itself as a second member, Down at its old address.
#[test]
fn a_node_that_moved_is_listed_once_at_its_new_address() {
    let mut engine = engine(true);
    let old = engine.members.swim.identity().clone();
    let address = ([127, 0, 0, 1], 4_999).into();
    engine.handle(NOW, Input::Moved { address });
    engine.members.swim.apply_records(NOW.instant, vec![alive_record(old)]);
    engine.handle(NOW, Input::StoreChanged);
    let status = engine.status();
    let own: Vec<_> = status.members.iter().filter(|member| member.replica == OWN).collect();
    assert_eq!(own.iter().map(|member| member.address).collect::<Vec<_>>(), [address]);
}

#[test]
fn a_member_found_down_during_housekeeping_is_reported() {
    let mut larry = larry_with_gary();
    let now = now_plus_millis(1_000);
    // As if a suspicion ends at the same deadline at which the housekeeping looks for members that were Down too long.
    larry.members.swim.declare_down(now.instant, PEER).unwrap();
    assert!(larry.cx.timers.next_deadline().is_some_and(|next| next <= now.instant));
    larry.handle(now, Input::Deadline);
    let mut outputs = std::iter::from_fn(|| larry.poll_output());
    let cause = DownCause::NoAnswer { last_heard: None };
    let down = Event::Down { node: gary().node, replica: PEER, cause };
    assert!(outputs.any(|output| matches!(output, Output::Event(event) if event == down)));
}

#[test]
fn a_renewed_identity_of_a_member_does_not_replace_our_own() {
    let mut larry = larry_with_gary();
    larry.cx.timers.stop(EngineTimer::Join);
    let renewed = Identity { renewal: 1, ..gary() };
    larry.members.swim.apply_records(larry.cx.now.instant, vec![alive_record(renewed.clone())]);
    larry.process_pending_changes();
    assert_eq!(larry.members.swim.member(renewed.replica).unwrap().0, &renewed);
    assert_eq!(larry.members.swim.identity(), &self::larry());
    assert_eq!(larry.cx.config.identity, self::larry());
}

/// Answers may overtake each other, and a member that leaves goes on answering for a moment.
#[test]
fn only_an_answer_to_a_later_digest_request_revokes_a_goodbye() {
    let EngineParts { mut members, .. } = engine_parts();
    members.leavers.insert(PEER, now_plus_millis(10).instant);
    assert_eq!(members.leaving_members_still_alive(now_plus_millis(10).instant).count(), 0, "it has a moment to go");
    assert_eq!(members.leaving_members_still_alive(now_plus_millis(11).instant).collect::<Vec<_>>(), [PEER]);
    assert!(
        !members.revoke_forged_goodbye(PEER, now_plus_millis(9).instant),
        "gary did not leave yet when it was asked"
    );
    assert!(members.revoke_forged_goodbye(PEER, now_plus_millis(10).instant));
    assert_eq!((members.leavers.len(), members.watch_ring().len()), (0, 2));
}

/// One datagram in gary's name says that gary leaves.
#[test]
fn readmission_cancels_a_goodbye() {
    let mut larry = larry_with_gary();
    larry.on_member_leaving(PEER);
    assert!(larry.members.leavers.contains_key(&PEER) && !larry.members.roster.is_admitted(PEER));
    let mut back = larry.members.roster.clone();
    back.evict_and_readmit(PEER);
    larry.merge_roster_if_new(Some(PEER), &back);
    assert!(larry.members.leavers.is_empty() && larry.members.roster.is_admitted(PEER));
}

#[test]
fn the_status_shows_convergence_before_a_caller_is_answered() {
    let mut now = NOW;
    let mut engine = Engine::new(now, config(), store());
    engine.handle(now, Input::Command(Command::AwaitConverged { request: RequestId(1) }));
    let mut agreed = false;
    for _ in 0..10_000 {
        while let Some(output) = engine.poll_output() {
            match output {
                Output::Status(status) => agreed = status.agreed,
                Output::Reply { reply: Reply::Converged, .. } => {
                    assert!(agreed, "the answer overtook the status");
                    return;
                }
                _ => {}
            }
        }
        let due = engine.poll_timeout().expect("a node that looks for others has deadlines");
        now.wall_ms += u64::try_from(due.since(now.instant).as_millis()).unwrap();
        now.instant = due;
        engine.handle(now, Input::Deadline);
    }
    panic!("a node alone agrees with itself in the end");
}

#[test]
fn a_full_cluster_admits_no_joiner() {
    let mut parts = engine_parts();
    let refusal = |parts: &mut EngineParts, number: u64| {
        let identity = identity(&format!("n{number}"), ReplicaId(100 + number), 4_999);
        let (spoken, cluster) = (Versions::OURS, "parking".to_owned());
        let hello = Hello {
            common_versions: spoken,
            cluster,
            identity,
            purpose: StreamPurpose::Join,
            roster_fingerprint: 0,
            members_fingerprint: 0,
        };
        hello_policy::refusal_for_hello(&*net!(parts), &hello, &NameAvailability::Free(None))
    };
    let room = (MAX_MEMBERS - parts.members.roster.member_count()) as u64;
    for number in 0..room {
        assert_ne!(refusal(&mut parts, number), Some(HelloRefusal::Full), "{number}");
        let joiner = identity(&format!("n{number}"), ReplicaId(100 + number), 4_999);
        let admission = parts.members.admission_delta(&parts.cx, &joiner, DepartureProof::Left);
        parts.members.merge_roster(&parts.cx, &admission);
    }
    assert_eq!(refusal(&mut parts, room), Some(HelloRefusal::Full));
    assert_ne!(refusal(&mut parts, 0), Some(HelloRefusal::Full), "a member asks again after its stream broke");
}

#[test]
fn a_joiner_to_a_full_cluster_does_not_form_its_own() {
    let mut engine = engine(false);
    for second in 1..20 {
        let stream = insert_stream(&mut engine.streams, true, StreamPhase::AwaitingWelcome);
        let bytes = first_frame(&StreamMessage::Refuse(HelloRefusal::Full));
        engine.handle(now_plus_millis(1_000 * second), Input::Frame { stream, bytes });
        engine.handle(now_plus_millis(1_000 * second + 999), Input::Deadline);
    }
    assert!(!engine.cx.has_joined_or_founded_cluster());
    assert_eq!(engine.names.join_refusal_reason(&engine.cx, &engine.transport), Some(NotReady::Full));
}

/// Otherwise the stream would be closed, and all calls that wait for the leaving member would be interrupted.
#[test]
fn answers_of_a_member_are_taken_between_its_eviction_and_its_goodbye() {
    for is_superseded in [false, true] {
        let mut engine = engine(true);
        engine.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
        engine.handle(NOW, Input::Deadline);
        let stream = insert_stream(&mut engine.streams, true, StreamPhase::Messaging);
        if is_superseded {
            engine.admit_to_roster(&identity("gary", OUTSIDER, 4_873), DepartureProof::Silent);
        } else {
            engine.evict_from_roster(PEER, EvictionReason::Left);
        }
        let bytes = wire::finish_frame(wire::begin_frame(kind::APP_MESSAGES));
        engine.handle(NOW, Input::Frame { stream, bytes });
        assert_eq!(engine.streams.is_open(stream), !is_superseded);
    }
}
