//! The reason that the event of a Down member gives.

use super::*;
use crate::membership::{DownCause, SwimState};

/// A third member, which the watch ring needs for two watchers of gary.
fn harry() -> Identity {
    identity("harry", OUTSIDER, 4_873)
}

/// Larry's engine, which holds gary as alive, and also harry if there are `three`.
fn larry(three: bool) -> Engine {
    let mut larry = engine(true);
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    if three {
        larry.admit_to_roster(&harry(), DepartureProof::Left);
        larry.members.swim.apply_records(NOW.instant, vec![alive_record(harry())]);
    }
    larry.process_pending_changes();
    larry
}

/// The member reports that gary is Down, in news that is applied without a question to gary.
fn report_gary_down(larry: &mut Engine, member: ReplicaId) {
    let down = MemberRecord { state: SwimState::Down, ..alive_record(gary()) };
    drop(larry.members.swim.apply_pushed_records(NOW.instant, member, vec![down], false));
}

/// The host of gary closes the watch stream and refuses a new one.
fn refuse_watch_stream(larry: &mut Engine) {
    larry.members.watchers.on_stream_opened(NOW.instant, PEER);
    larry.members.watchers.on_connect_failed(NOW.instant, PEER, true);
}

/// Runs larry until it reports gary as Down. Returns the cause, and when that was.
fn run_until_down(larry: &mut Engine) -> (DownCause, Instant) {
    larry.process_pending_changes();
    let mut now = NOW;
    for _ in 0..10_000 {
        while let Some(output) = larry.poll_output() {
            if let Output::Event(Event::Down { replica: PEER, cause, .. }) = output {
                return (cause, now.instant);
            }
        }
        let due = larry.poll_timeout().expect("a node with members has deadlines");
        now.wall_ms += u64::try_from(due.since(now.instant).as_millis()).unwrap();
        now.instant = now.instant.max(due);
        larry.handle(now, Input::Deadline);
    }
    panic!("gary never went down");
}

#[test]
fn the_cause_for_a_silent_member_is_no_answer() {
    let mut larry = larry(false);
    larry.members.swim.record_heard_from(NOW.instant, PEER);
    let (cause, at) = run_until_down(&mut larry);
    assert!(at > NOW.instant);
    assert_eq!(cause, DownCause::NoAnswer { last_heard: Some(at.since(NOW.instant)) });
}

#[test]
fn news_names_the_member_that_sent_it() {
    let mut larry = larry(true);
    report_gary_down(&mut larry, OUTSIDER);
    assert_eq!(run_until_down(&mut larry).0, DownCause::ToldBy(harry().node));
}

#[test]
fn the_cause_refused_lists_the_other_refused_watchers() {
    let mut two = larry(false);
    refuse_watch_stream(&mut two);
    assert_eq!(run_until_down(&mut two).0, DownCause::Refused { others: vec![] });

    let mut three = larry(true);
    refuse_watch_stream(&mut three);
    three.members.watchers.on_connect_refusal_report(NOW.instant, OUTSIDER, PEER);
    assert_eq!(run_until_down(&mut three).0, DownCause::Refused { others: vec![harry().node] });
}

#[test]
fn an_own_refused_connection_outranks_a_down_report() {
    let mut larry = larry(true);
    refuse_watch_stream(&mut larry);
    report_gary_down(&mut larry, OUTSIDER);
    assert_eq!(run_until_down(&mut larry).0, DownCause::Refused { others: vec![] });
}

#[test]
fn another_process_at_the_address_is_named() {
    let next = Identity { replica: OUTSIDER, boot: 8, ..gary() };
    let mut answered = larry(false);
    answered.members.watchers.on_peer_identified(NOW.instant, PEER, &next);
    assert_eq!(run_until_down(&mut answered).0, DownCause::Replaced);

    let mut met = larry(false);
    met.members.swim.apply_records(NOW.instant, vec![alive_record(next)]);
    assert_eq!(run_until_down(&mut met).0, DownCause::Replaced);
}

/// The goodbye is late. Another member may have got it, and have sent the eviction meanwhile.
#[test]
fn a_member_that_reports_itself_has_left() {
    let reported = |larry: &mut Engine| {
        let events = larry.cx.take_outputs().into_iter().filter_map(|output| match output {
            Output::Event(event @ (Event::Left { .. } | Event::Down { .. })) => Some(event),
            _ => None,
        });
        events.collect::<Vec<_>>()
    };
    for is_evicted_first in [false, true] {
        let mut larry = larry(true);
        report_gary_down(&mut larry, PEER);
        larry.process_pending_changes();
        assert_eq!(reported(&mut larry), [Event::Left { node: gary().node, replica: PEER }]);
        if is_evicted_first {
            let eviction = larry.members.eviction_delta(PEER).unwrap();
            larry.on_roster_delta(OUTSIDER, &eviction, true);
            assert!(!larry.members.roster.is_admitted(PEER));
        }
        larry.on_member_leaving(PEER);
        assert_eq!(reported(&mut larry), [], "evicted first: {is_evicted_first}");
    }
}
