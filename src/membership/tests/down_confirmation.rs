//! Down records from a member that was away.

use std::time::Duration;

use super::network::identity;
use crate::id::ReplicaId;
use crate::membership::{
    DownProcess, Identity, MemberChange, MemberRecord, Swim, SwimOutput, SwimState, SwimTiming, raw_datagrams,
};
use crate::time::Instant;

const ACCUSER: usize = 1;
const SUBJECT: usize = 2;

fn record(number: usize, state: SwimState) -> MemberRecord {
    MemberRecord { identity: identity(number), incarnation: 0, state }
}

fn replica(number: usize) -> ReplicaId {
    identity(number).replica
}

fn at_ms(ms: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(ms)
}

/// Node 0. It held the accuser as Down from 1 s to 10 s, and holds the subject as alive.
fn swim_after_accuser_rejoined() -> (Swim, MemberRecord) {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    swim.apply_records(at_ms(0), vec![record(ACCUSER, SwimState::Alive), record(SUBJECT, SwimState::Alive)]);
    swim.apply_records(at_ms(1_000), vec![record(ACCUSER, SwimState::Down)]);
    let back =
        MemberRecord { identity: Identity { renewal: 1, ..identity(ACCUSER) }, ..record(ACCUSER, SwimState::Alive) };
    swim.apply_records(at_ms(10_000), vec![back.clone()]);
    while swim.poll_output().is_some() {}
    (swim, back)
}

/// Reports at that time that the subject is Down.
type SendDownReport<'a> = dyn Fn(&mut Swim, Instant) + 'a;

/// Runs `look` once for each way in which records arrive.
fn for_each_report_channel(mut look: impl FnMut(&mut Swim, &SendDownReport<'_>)) {
    let down = || record(SUBJECT, SwimState::Down);
    let (_, accuser) = swim_after_accuser_rejoined();
    let gossip = raw_datagrams::encode_gossip(&accuser, &identity(0), down()).unwrap();
    let endpoints: [&SendDownReport<'_>; 3] = [
        &|swim, now| swim.on_datagram(now, &gossip).unwrap(),
        &|swim, now| drop(swim.apply_pushed_records(now, replica(ACCUSER), vec![down()], false)),
        &|swim, now| swim.on_push_pull(now, replica(ACCUSER), Some(vec![down()])),
    ];
    for path in endpoints {
        look(&mut swim_after_accuser_rejoined().0, path);
    }
}

fn subject_state(swim: &Swim) -> SwimState {
    swim.member(replica(SUBJECT)).unwrap().1
}

fn count_sent_to_subject(swim: &mut Swim) -> usize {
    let to_subject =
        |output: &SwimOutput| matches!(output, SwimOutput::Send { to, .. } if *to == identity(SUBJECT).address);
    std::iter::from_fn(|| swim.poll_output()).filter(to_subject).count()
}

#[test]
fn contact_since_the_accuser_went_away_refutes_without_a_probe() {
    for_each_report_channel(|swim, accuse| {
        swim.record_heard_from(at_ms(1_001), replica(SUBJECT));
        accuse(swim, at_ms(10_001));
        assert_eq!((subject_state(swim), count_sent_to_subject(swim)), (SwimState::Alive, 0));
        assert_eq!((swim.stats().accusations_refuted, swim.stats().accusations_checked), (1, 0));
    });
}

#[test]
fn an_accused_member_is_asked_once_and_stays_if_it_answers() {
    for_each_report_channel(|swim, accuse| {
        swim.record_heard_from(at_ms(999), replica(SUBJECT));
        accuse(swim, at_ms(10_001));
        accuse(swim, at_ms(10_002));
        assert_eq!((subject_state(swim), count_sent_to_subject(swim)), (SwimState::Alive, 1), "asked once");
        swim.record_heard_from(at_ms(10_003), replica(SUBJECT));
        accuse(swim, at_ms(10_004));
        swim.on_deadline(at_ms(10_200), |_| DownProcess::Unreachable);
        assert_eq!(subject_state(swim), SwimState::Alive);
    });
}

#[test]
fn an_accused_member_that_does_not_answer_is_suspected() {
    for_each_report_channel(|swim, accuse| {
        let timeout = SwimTiming::lan().probe_timeout;
        accuse(swim, at_ms(10_001));
        for due in [at_ms(10_001) + timeout / 2, at_ms(10_001) + timeout] {
            assert_eq!(subject_state(swim), SwimState::Alive);
            assert!(swim.poll_timeout().is_some_and(|next| next <= due));
            swim.on_deadline(due, |_| DownProcess::Unreachable);
        }
        assert_eq!(subject_state(swim), SwimState::Suspect);
        let suspected = |output| output == SwimOutput::Change(MemberChange::Suspected(identity(SUBJECT)));
        assert!(std::iter::from_fn(|| swim.poll_output()).any(suspected));
    });
}

#[test]
fn a_verdict_about_a_silent_suspect_is_applied_at_once() {
    for_each_report_channel(|swim, accuse| {
        swim.on_push_pull(at_ms(10_000), replica(ACCUSER), None);
        let SwimTiming { suspicion, probe_timeout, .. } = SwimTiming::lan();
        swim.apply_records(at_ms(10_000), vec![record(SUBJECT, SwimState::Suspect)]);
        while swim.poll_output().is_some() {}
        swim.on_deadline(at_ms(10_000) + suspicion - probe_timeout * 2, |_| DownProcess::Unreachable);
        assert!(count_sent_to_subject(swim) > 0, "it is asked before its time is over");
        accuse(swim, at_ms(10_000) + suspicion - probe_timeout);
        assert_eq!((subject_state(swim), count_sent_to_subject(swim)), (SwimState::Down, 0), "as fast as before");
    });
}

/// The reporter in the next change to Down.
fn down_reporter(swim: &mut Swim) -> Option<ReplicaId> {
    let down = |output| match output {
        SwimOutput::Change(MemberChange::Down { reported_by: told_by, .. }) => Some(told_by),
        _ => None,
    };
    std::iter::from_fn(|| swim.poll_output()).find_map(down).unwrap()
}

#[test]
fn an_unanswered_ping_takes_precedence_over_a_down_report() {
    for_each_report_channel(|swim, accuse| {
        swim.on_push_pull(at_ms(10_000), replica(ACCUSER), None);
        let SwimTiming { suspicion, probe_timeout, .. } = SwimTiming::lan();
        swim.apply_records(at_ms(10_000), vec![record(SUBJECT, SwimState::Suspect)]);
        swim.on_deadline(at_ms(10_000) + suspicion - probe_timeout * 2, |_| DownProcess::Unreachable);
        accuse(swim, at_ms(10_000) + suspicion - probe_timeout);
        assert_eq!(down_reporter(swim), None);
    });
}

#[test]
fn a_pushed_down_record_and_a_leave_name_their_reporter() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    swim.apply_records(at_ms(0), vec![record(ACCUSER, SwimState::Alive), record(SUBJECT, SwimState::Alive)]);
    drop(swim.apply_pushed_records(at_ms(1), replica(ACCUSER), vec![record(SUBJECT, SwimState::Down)], false));
    assert_eq!(down_reporter(&mut swim), Some(replica(ACCUSER)));
    let goodbye = raw_datagrams::encode_gossip(
        &record(ACCUSER, SwimState::Alive),
        &identity(0),
        record(ACCUSER, SwimState::Down),
    );
    swim.on_datagram(at_ms(2), &goodbye.unwrap()).unwrap();
    assert_eq!(down_reporter(&mut swim), Some(replica(ACCUSER)));
}

#[test]
fn only_pushed_records_are_applied_without_a_check() {
    let mut path = 0;
    for_each_report_channel(|swim, accuse| {
        let (is_news, timeout) = (path == 1, SwimTiming::lan().probe_timeout);
        path += 1;
        swim.on_push_pull(at_ms(10_000), replica(ACCUSER), None);
        // The subject was suspected before, and was heard since.
        swim.apply_records(at_ms(9_000), vec![record(SUBJECT, SwimState::Suspect)]);
        swim.record_heard_from(at_ms(9_001), replica(SUBJECT));
        let alive = MemberRecord { incarnation: 1, ..record(SUBJECT, SwimState::Alive) };
        swim.apply_records(at_ms(9_001), vec![alive]);
        accuse(swim, at_ms(10_001));
        if is_news {
            assert_eq!(subject_state(swim), SwimState::Down);
            return;
        }
        assert_eq!((subject_state(swim), count_sent_to_subject(swim)), (SwimState::Alive, 1));
        swim.on_deadline(at_ms(10_001) + timeout / 2, |_| DownProcess::Unreachable);
        assert_eq!(subject_state(swim), SwimState::Alive);
        assert!(count_sent_to_subject(swim) > 0, "asked again, or probed");
        swim.on_deadline(at_ms(10_001) + timeout, |_| DownProcess::Unreachable);
        assert_eq!(subject_state(swim), SwimState::Down, "the verdict stands");
    });
}

#[test]
fn a_renewed_member_is_not_judged_by_its_former_identity() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    swim.apply_records(at_ms(0), vec![record(ACCUSER, SwimState::Alive), record(SUBJECT, SwimState::Alive)]);
    let gossip = raw_datagrams::encode_gossip(
        &record(ACCUSER, SwimState::Alive),
        &identity(0),
        record(SUBJECT, SwimState::Down),
    );
    swim.on_datagram(at_ms(1_000), &gossip.unwrap()).unwrap();
    let renewed =
        MemberRecord { identity: Identity { renewal: 1, ..identity(SUBJECT) }, ..record(SUBJECT, SwimState::Alive) };
    swim.apply_records(at_ms(1_001), vec![renewed]);
    for ms in [1_025, 1_050, 1_100] {
        swim.on_deadline(at_ms(ms), |_| DownProcess::Unreachable);
        assert_ne!(subject_state(&swim), SwimState::Down);
    }
}

#[test]
fn a_renewed_member_answers_pings_to_its_former_identity() {
    let mut swim = Swim::new(Identity { renewal: 1, ..identity(SUBJECT) }, &SwimTiming::lan(), 1);
    let asked = raw_datagrams::encode_ping(&record(ACCUSER, SwimState::Alive), &identity(SUBJECT)).unwrap();
    swim.on_datagram(at_ms(1), &asked).unwrap();
    let to_accuser = |output| match output {
        SwimOutput::Send { to, bytes } if to == identity(ACCUSER).address => raw_datagrams::decode_header(&bytes),
        _ => None,
    };
    let answer = std::iter::from_fn(|| swim.poll_output()).find_map(to_accuser).unwrap();
    assert_eq!((answer.src.renewal, answer.dst), (1, identity(ACCUSER)));
}

#[test]
fn a_member_that_leaves_may_report_itself_as_down() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    swim.apply_records(at_ms(0), vec![record(SUBJECT, SwimState::Alive)]);
    swim.record_heard_from(at_ms(1), replica(SUBJECT));
    let gossip = raw_datagrams::encode_gossip(
        &record(SUBJECT, SwimState::Alive),
        &identity(0),
        record(SUBJECT, SwimState::Down),
    );
    swim.on_datagram(at_ms(2), &gossip.unwrap()).unwrap();
    assert_eq!(subject_state(&swim), SwimState::Down);
}

#[test]
fn a_contradicted_exchange_leaves_the_accuser_away() {
    let (mut swim, _) = swim_after_accuser_rejoined();
    swim.record_heard_from(at_ms(8_000), replica(SUBJECT));
    for second in 10..13 {
        swim.on_push_pull(at_ms(1_000 * second), replica(ACCUSER), Some(vec![record(SUBJECT, SwimState::Down)]));
        assert_eq!(subject_state(&swim), SwimState::Alive);
    }
    swim.on_push_pull(at_ms(13_000), replica(ACCUSER), Some(vec![record(SUBJECT, SwimState::Alive)]));
    drop(swim.apply_pushed_records(at_ms(13_001), replica(ACCUSER), vec![record(SUBJECT, SwimState::Down)], false));
    assert_eq!(subject_state(&swim), SwimState::Down);
}

#[test]
fn a_member_that_was_missing_or_renewed_counts_as_away() {
    let down = || record(SUBJECT, SwimState::Down);
    let accuse = |prepare: &dyn Fn(&mut Swim), accuser: MemberRecord| {
        let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
        swim.apply_records(at_ms(0), vec![record(SUBJECT, SwimState::Alive)]);
        prepare(&mut swim);
        swim.record_heard_from(at_ms(1_100), replica(SUBJECT));
        swim.apply_records(at_ms(1_200), vec![record(SUBJECT, SwimState::Suspect)]);
        swim.on_deadline(at_ms(1_200) + SwimTiming::lan().suspicion, |_| DownProcess::Unreachable);
        let gossip = raw_datagrams::encode_gossip(&accuser, &identity(0), down()).unwrap();
        swim.on_datagram(at_ms(3_000), &gossip).unwrap();
        subject_state(&swim)
    };
    let plain = record(ACCUSER, SwimState::Alive);
    let renewed =
        MemberRecord { identity: Identity { renewal: 1, ..identity(ACCUSER) }, ..record(ACCUSER, SwimState::Alive) };
    assert_eq!(accuse(&|_| (), plain.clone()), SwimState::Down, "a joining node, or a member since ever");
    assert_eq!(
        accuse(&|swim| swim.mark_member_long_unheard(at_ms(1_000), replica(ACCUSER)), plain),
        SwimState::Suspect
    );
    assert_eq!(accuse(&|_| (), renewed), SwimState::Suspect, "another member found it Down");
}

#[test]
fn contacts_are_forgotten_with_their_members() {
    let (mut swim, _) = swim_after_accuser_rejoined();
    for outsider in 100..200 {
        swim.record_heard_from(at_ms(10_000), ReplicaId(outsider));
        swim.mark_member_long_unheard(at_ms(10_000), ReplicaId(outsider));
    }
    swim.forget_unknown_replicas(|replica| replica == ReplicaId(150));
    assert_eq!(swim.last_heard_entry_count(), 3, "the accuser, and the one that is known otherwise twice");
}

#[cfg(feature = "sabotage")]
#[test]
fn the_broken_rule_applies_each_down_record_at_once() {
    let _broken = crate::sabotage::break_rules(&[crate::sabotage::Rule::HearsayTaken]);
    let (mut swim, _) = swim_after_accuser_rejoined();
    swim.record_heard_from(at_ms(10_000), replica(SUBJECT));
    drop(swim.apply_pushed_records(at_ms(10_001), replica(ACCUSER), vec![record(SUBJECT, SwimState::Down)], false));
    assert_eq!(subject_state(&swim), SwimState::Down);
}
