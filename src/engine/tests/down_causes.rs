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
    larry.members.swim.apply(NOW.instant, vec![alive(gary())]);
    if three {
        larry.admit(&harry(), Proof::Left);
        larry.members.swim.apply(NOW.instant, vec![alive(harry())]);
    }
    larry.turn();
    larry
}

/// The member reports that gary is Down, in news that is applied without a question to gary.
fn tells(larry: &mut Engine, member: ReplicaId) {
    let down = MemberRecord { state: SwimState::Down, ..alive(gary()) };
    drop(larry.members.swim.apply_news(NOW.instant, member, vec![down], false));
}

/// The host of gary closes the watch stream and refuses a new one.
fn is_refused(larry: &mut Engine) {
    larry.members.watchers.opened(NOW.instant, PEER);
    larry.members.watchers.failed(NOW.instant, PEER, true);
}

/// Runs larry until it reports gary as Down. Returns the cause, and when that was.
fn cause(larry: &mut Engine) -> (DownCause, Instant) {
    larry.turn();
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
fn a_silent_member_did_not_answer() {
    let mut larry = larry(false);
    larry.members.swim.heard_from(NOW.instant, PEER);
    let (cause, at) = cause(&mut larry);
    assert!(at > NOW.instant);
    assert_eq!(cause, DownCause::NoAnswer { last_heard: Some(at.since(NOW.instant)) });
}

#[test]
fn news_names_the_member_that_sent_it() {
    let mut larry = larry(true);
    tells(&mut larry, OUTSIDER);
    assert_eq!(cause(&mut larry).0, DownCause::ToldBy(harry().node));
}

#[test]
fn a_refusal_is_named_with_the_others_that_were_refused() {
    let mut two = larry(false);
    is_refused(&mut two);
    assert_eq!(cause(&mut two).0, DownCause::Refused { others: vec![] });

    let mut three = larry(true);
    is_refused(&mut three);
    three.members.watchers.told_refused(NOW.instant, OUTSIDER, PEER);
    assert_eq!(cause(&mut three).0, DownCause::Refused { others: vec![harry().node] });
}

#[test]
fn an_own_refusal_comes_before_the_word_of_another_member() {
    let mut larry = larry(true);
    is_refused(&mut larry);
    tells(&mut larry, OUTSIDER);
    assert_eq!(cause(&mut larry).0, DownCause::Refused { others: vec![] });
}

#[test]
fn another_process_at_the_address_is_named() {
    let next = Identity { replica: OUTSIDER, boot: 8, ..gary() };
    let mut answered = larry(false);
    answered.members.watchers.answered_by(NOW.instant, PEER, &next);
    assert_eq!(cause(&mut answered).0, DownCause::Replaced);

    let mut met = larry(false);
    met.members.swim.apply(NOW.instant, vec![alive(next)]);
    assert_eq!(cause(&mut met).0, DownCause::Replaced);
}

/// The goodbye was lost, so that no event reported it as left.
#[test]
fn a_member_that_reports_itself_has_left() {
    let mut larry = larry(false);
    tells(&mut larry, PEER);
    assert_eq!(cause(&mut larry).0, DownCause::Left);
}
