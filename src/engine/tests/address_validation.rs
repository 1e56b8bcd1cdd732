//! A process answers from its address before it is a member.

use super::*;
use crate::crdt::{NodeNamePrecedence, Roster};
use crate::engine::protocol::message::DatagramMessage;
use crate::membership::{SwimOutput, SwimState};
use crate::wire::Envelope;

/// A node that larry does not know yet.
fn harry() -> Identity {
    identity("harry", OUTSIDER, 4_873)
}

/// Harry's engine, which has no cluster yet.
fn joiner_engine() -> Engine {
    let config = EngineConfig::new("parking", harry(), Timing::local(), 2);
    let mut engine = Engine::new(NOW, config, Arc::new(Store::new(StoreConfig::new(OUTSIDER, 1))));
    while engine.poll_output().is_some() {}
    engine
}

/// Larry's engine, which holds gary as alive.
fn member_engine() -> Engine {
    let mut engine = engine(true);
    engine.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    engine.handle(NOW, Input::StoreChanged);
    while engine.poll_output().is_some() {}
    engine
}

/// The datagrams to each of these nodes since the last call. Those to other nodes are dropped.
fn drain_datagrams_to_each<const N: usize>(engine: &mut Engine, receivers: [&Identity; N]) -> [Vec<Bytes>; N] {
    let datagrams = std::iter::from_fn(|| engine.poll_output()).filter_map(|output| match output {
        Output::Datagram { to, bytes } => Some((to, bytes)),
        _ => None,
    });
    let datagrams: Vec<_> = datagrams.collect();
    receivers.map(|receiver| {
        let to_it = datagrams.iter().filter(|(to, _)| *to == receiver.address);
        to_it.map(|(_, bytes)| bytes.clone()).collect()
    })
}

fn drain_datagrams_to(engine: &mut Engine, to: &Identity) -> Vec<Bytes> {
    let [datagrams] = drain_datagrams_to_each(engine, [to]);
    datagrams
}

fn deliver(engine: &mut Engine, from: &Identity, datagrams: impl IntoIterator<Item = Bytes>) {
    deliver_at(engine, NOW, from, datagrams);
}

fn deliver_at(engine: &mut Engine, now: Now, from: &Identity, datagrams: impl IntoIterator<Item = Bytes>) {
    for bytes in datagrams {
        engine.handle(now, Input::Datagram { from: from.address, bytes });
    }
}

fn deliver_message(engine: &mut Engine, from: &Identity, message: &DatagramMessage) {
    deliver(engine, from, [datagram(from, message)]);
}

fn is_listed_alive(engine: &Engine, who: &Identity) -> bool {
    engine.members.swim.member(who.replica).is_some_and(|(_, liveness)| liveness == SwimState::Alive)
}

/// Neither side waits for an answer that it could have had: the first pong carries a nonce of its own.
#[test]
fn two_nodes_know_each_other_after_two_round_trips() {
    for overtakes in [false, true] {
        let (mut larry, mut harry) = (member_engine(), joiner_engine());
        larry.handle(NOW, Input::Beacon { address: self::harry().address, replica: OUTSIDER });
        let ping = drain_datagrams_to(&mut larry, &self::harry());
        deliver(&mut harry, &self::larry(), ping.clone());
        let pong = drain_datagrams_to(&mut harry, &self::larry());
        assert_eq!((ping.len(), pong.len()), (1, 1));
        assert_eq!(ping[0].len(), pong[0].len());
        deliver(&mut larry, &self::harry(), pong);
        let mut answer_and_announcement = drain_datagrams_to(&mut larry, &self::harry());
        assert_eq!(answer_and_announcement.len(), 2);
        if overtakes {
            answer_and_announcement.reverse();
        }
        assert!(!is_listed_alive(&harry, &self::larry()) && !is_listed_alive(&larry, &self::harry()));
        deliver(&mut harry, &self::larry(), answer_and_announcement);
        assert!(is_listed_alive(&harry, &self::larry()), "overtakes: {overtakes}");
        let members = drain_datagrams_to(&mut harry, &self::larry());
        deliver(&mut larry, &self::harry(), members);
        assert!(is_listed_alive(&larry, &self::harry()), "overtakes: {overtakes}");
    }
}

/// The first answer is lost. The next beacon follows at least 40 ms after the first one.
#[test]
fn the_next_beacon_repeats_a_lost_answer() {
    let (mut larry, mut harry) = (member_engine(), joiner_engine());
    for (millis, is_lost) in [(0, true), (40, false)] {
        let now = now_plus_millis(millis);
        larry.handle(now, Input::Beacon { address: self::harry().address, replica: OUTSIDER });
        let ping = drain_datagrams_to(&mut larry, &self::harry());
        deliver_at(&mut harry, now, &self::larry(), ping);
        let answer = drain_datagrams_to(&mut harry, &self::larry());
        assert_eq!(answer.len(), 1);
        if !is_lost {
            deliver_at(&mut larry, now, &self::harry(), answer);
        }
        let answer_and_announcement = drain_datagrams_to(&mut larry, &self::harry());
        deliver_at(&mut harry, now, &self::larry(), answer_and_announcement);
        assert_eq!(is_listed_alive(&harry, &self::larry()), !is_lost);
    }
}

/// The first datagram of SWIM that a node wants to send, without padding.
fn first_swim_datagram(engine: &mut Engine) -> Bytes {
    let outputs = std::iter::from_fn(|| engine.members.swim.poll_output());
    let sent = outputs.filter_map(|output| match output {
        SwimOutput::Send { bytes, .. } => Some(bytes),
        _ => None,
    });
    let sent: Vec<Bytes> = sent.collect();
    let mut datagram = engine.cx.new_wire_envelope(kind::SWIM).begin_datagram();
    wire::append_padded_body(&mut datagram, &sent[0], false);
    wire::finish_datagram(datagram)
}

/// What harry sends to announce himself, without padding.
fn announcement(harry: &mut Engine) -> Bytes {
    harry.members.swim.announce(NOW.instant, larry().address);
    first_swim_datagram(harry)
}

/// Harry was killed and restarted at once, and finds larry. Larry still tells the former process that it is suspected.
#[test]
fn a_restarted_node_announces_itself_despite_stale_datagrams() {
    let (mut larry, mut harry) = (member_engine(), joiner_engine());
    let former = Identity { replica: ReplicaId(9), boot: 6, ..self::harry() };
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(former.clone())]);
    larry.members.swim.suspect(NOW.instant, former.replica);
    let to_former = first_swim_datagram(&mut larry);
    harry.handle(NOW, Input::Discovered { address: self::larry().address });
    let ping = drain_datagrams_to(&mut harry, &self::larry());
    deliver(&mut harry, &self::larry(), [to_former]);
    deliver(&mut larry, &self::harry(), ping);
    let answer = drain_datagrams_to(&mut larry, &self::harry());
    deliver(&mut harry, &self::larry(), answer);
    let announced = drain_datagrams_to(&mut harry, &self::larry());
    assert_eq!(announced.iter().map(Bytes::len).collect::<Vec<_>>(), [wire::MAX_PLAINTEXT_BYTES]);
    deliver(&mut larry, &self::harry(), announced);
    assert!(is_listed_alive(&larry, &self::harry()));
}

/// Harry was killed and restarted at once. Larry answers the beacon, and then tells the former process that it is
/// suspected. If harry did not learn of larry, there would soon be two clusters, and each role would run in both.
#[test]
fn a_deferred_announcement_survives_datagrams_for_the_previous_process() {
    let (mut larry, mut harry) = (member_engine(), joiner_engine());
    let former = Identity { replica: ReplicaId(9), boot: 6, ..self::harry() };
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(former.clone())]);
    larry.members.swim.announce(NOW.instant, former.address);
    let announced = first_swim_datagram(&mut larry);
    larry.members.swim.suspect(NOW.instant, former.replica);
    let to_former = first_swim_datagram(&mut larry);
    deliver(&mut harry, &self::larry(), [announced, to_former]);
    let ping = drain_datagrams_to(&mut harry, &self::larry());
    deliver(&mut larry, &self::harry(), ping);
    let answer = drain_datagrams_to(&mut larry, &self::harry());
    deliver(&mut harry, &self::larry(), answer);
    assert!(is_listed_alive(&harry, &self::larry()));
}

#[test]
fn an_announcement_counts_only_after_its_sender_has_answered() {
    let (mut larry, mut harry) = (member_engine(), joiner_engine());
    deliver(&mut larry, &self::harry(), [announcement(&mut harry)]);
    let asked = drain_datagrams_to(&mut larry, &self::harry());
    assert_eq!((asked.len(), is_listed_alive(&larry, &self::harry())), (1, false));
    deliver(&mut harry, &self::larry(), asked);
    let answer = drain_datagrams_to(&mut harry, &self::larry());
    deliver(&mut larry, &self::harry(), answer);
    assert!(is_listed_alive(&larry, &self::harry()));
    assert_eq!(larry.stats().malformed, 0);
}

/// The control messages among these datagrams.
fn decode_messages(datagrams: &[Bytes]) -> Vec<DatagramMessage> {
    let messages = datagrams.iter().filter_map(|bytes| {
        let (envelope, body) = Envelope::parse_datagram(bytes).unwrap();
        (envelope.kind == kind::MESSAGE).then(|| wire::decode(body).unwrap())
    });
    messages.collect()
}

/// The number of the last ping among these datagrams.
fn last_ping_nonce(datagrams: &[Bytes]) -> Option<u64> {
    let mut numbers = decode_messages(datagrams).into_iter().filter_map(|message| match message {
        DatagramMessage::Ping(number) => Some(number),
        _ => None,
    });
    numbers.next_back()
}

/// The admission of harry.
fn joiner_admission() -> Roster {
    let mut roster = Roster::new();
    roster.admit(OUTSIDER, harry().node, NodeNamePrecedence::for_first_holder(OUTSIDER, Stamp::from_millis(5)));
    roster
}

#[test]
fn a_process_that_a_member_names_is_listed_after_its_own_answer() {
    let news = || DatagramMessage::MemberNews(vec![alive_record(harry())]);
    let admitted = || DatagramMessage::JoinerAdmitted(joiner_admission(), Box::new(alive_record(harry())));
    for (names, is_harry) in [(news(), true), (news(), false), (admitted(), true), (admitted(), false)] {
        let mut larry = member_engine();
        deliver_message(&mut larry, &gary(), &names);
        let number = last_ping_nonce(&drain_datagrams_to(&mut larry, &harry())).unwrap();
        assert!(!is_listed_alive(&larry, &harry()));
        let there = if is_harry { harry() } else { Identity { replica: ReplicaId(9), ..harry() } };
        deliver_message(&mut larry, &there, &DatagramMessage::Pong(number));
        assert_eq!(is_listed_alive(&larry, &harry()), is_harry);
        // An answer counts once.
        deliver_message(&mut larry, &there, &DatagramMessage::Pong(number));
        assert_eq!(larry.stats().late, 1);
    }
}

#[test]
fn an_unanswered_ping_is_repeated_when_the_joiner_sends_another_datagram() {
    let mut larry = member_engine();
    deliver_message(
        &mut larry,
        &gary(),
        &DatagramMessage::JoinerAdmitted(joiner_admission(), Box::new(alive_record(harry()))),
    );
    let lost = last_ping_nonce(&drain_datagrams_to(&mut larry, &harry()));
    assert!(lost.is_some());
    // Longer than a ping, so that it pays for one.
    let offer = DatagramMessage::RowOffer(vec![Dot { replica: OUTSIDER, seq: 1 }; 8]);
    for (millis, again) in [(29, None), (30, lost)] {
        let bytes = datagram(&harry(), &offer);
        larry.handle(now_plus_millis(millis), Input::Datagram { from: harry().address, bytes });
        assert_eq!(last_ping_nonce(&drain_datagrams_to(&mut larry, &harry())), again, "after {millis} ms");
    }
}

/// A joining node can name any address in its hello. If all members were told of it, each would send there.
#[test]
fn a_contact_node_tells_members_where_a_joiner_is_after_its_answer() {
    let mut larry = member_engine();
    let stream = say_hello(&mut larry, &harry());
    request_rows(&mut larry, stream);
    let [to_gary, to_harry] = drain_datagrams_to_each(&mut larry, [&gary(), &harry()]);
    assert!(matches!(decode_messages(&to_gary)[..], [DatagramMessage::RosterDelta(_)]));
    let number = last_ping_nonce(&to_harry).unwrap();
    // That a member also names harry changes nothing.
    deliver_message(&mut larry, &gary(), &DatagramMessage::MemberNews(vec![alive_record(harry())]));
    drain_datagrams_to(&mut larry, &gary());
    deliver_message(&mut larry, &harry(), &DatagramMessage::Pong(number));
    assert!(is_listed_alive(&larry, &harry()));
    assert!(
        decode_messages(&drain_datagrams_to(&mut larry, &gary()))
            .contains(&DatagramMessage::MemberNews(vec![alive_record(harry())]))
    );
}

/// Each deferred action runs. Otherwise the sender of the datagram would have to repeat it.
#[test]
fn all_deferred_actions_run_after_one_pong() {
    for is_named_first in [true, false] {
        let (mut larry, mut harry) = (member_engine(), joiner_engine());
        let names = DatagramMessage::MemberNews(vec![alive_record(self::harry())]);
        if is_named_first {
            deliver_message(&mut larry, &gary(), &names);
        }
        deliver(&mut larry, &self::harry(), [announcement(&mut harry)]);
        if !is_named_first {
            deliver_message(&mut larry, &gary(), &names);
        }
        let pings = drain_datagrams_to(&mut larry, &self::harry());
        assert_eq!(pings.len(), 1);
        deliver(&mut harry, &self::larry(), pings);
        let answer = drain_datagrams_to(&mut harry, &self::larry());
        deliver(&mut larry, &self::harry(), answer);
        assert!(is_listed_alive(&larry, &self::harry()));
        let answers = drain_datagrams_to(&mut larry, &self::harry());
        assert!(
            answers.iter().any(|bytes| wire::datagram_kind(bytes).unwrap() == kind::SWIM),
            "the announcement has an answer"
        );
    }
}

/// A ping to the broadcast address of a subnet reaches all members. None of them has moved there.
#[test]
fn a_live_member_is_not_listed_at_an_address_from_which_it_does_not_answer() {
    for moves in [true, false] {
        let mut larry = member_engine();
        let elsewhere = Identity { renewal: 1, ..identity("gary", PEER, 4_899) };
        deliver_message(&mut larry, &gary(), &DatagramMessage::MemberNews(vec![alive_record(elsewhere.clone())]));
        let number = last_ping_nonce(&drain_datagrams_to(&mut larry, &elsewhere)).unwrap();
        let there = if moves { elsewhere.clone() } else { gary() };
        deliver_message(&mut larry, &there, &DatagramMessage::Pong(number));
        let address = larry.members.address_of(PEER).unwrap();
        assert_eq!(address, if moves { elsewhere.address } else { gary().address });
    }
}

#[test]
fn an_address_outside_the_subnets_is_pinged_only_if_a_member_lives_outside() {
    let outside = |name, replica, last| {
        let address = ([10, 8, 8, last], 4_871).into();
        Identity { address, ..identity(name, ReplicaId(replica), 1) }
    };
    let (harry, mary) = (outside("harry", 8, 8), outside("mary", 9, 9));
    let mut larry = member_engine();
    larry.set_subnets(vec!["127.0.0.0/8".parse().unwrap()]);
    let names = DatagramMessage::MemberNews(vec![alive_record(harry.clone())]);
    deliver_message(&mut larry, &gary(), &names);
    assert_eq!((last_ping_nonce(&drain_datagrams_to(&mut larry, &harry)), larry.stats().answers_withheld), (None, 1));
    // Peers or a strategy have connected the subnets.
    larry.members.swim.apply_records(NOW.instant, vec![alive_record(mary)]);
    deliver_message(&mut larry, &gary(), &names);
    assert!(last_ping_nonce(&drain_datagrams_to(&mut larry, &harry)).is_some());
}

/// Datagrams of unknown senders have one limit together. An answer to this node does not count.
#[cfg(feature = "slow-tests")]
#[test]
fn a_flood_of_forged_datagrams_does_not_keep_a_joiner_out() {
    let mut larry = member_engine();
    larry.handle(NOW, Input::Beacon { address: harry().address, replica: OUTSIDER });
    let number = last_ping_nonce(&drain_datagrams_to(&mut larry, &harry())).unwrap();
    for forged in 0..10_000_u16 {
        let [high, low] = forged.to_be_bytes();
        let address = ([10, 9, high, low], 9).into();
        let source = Identity { address, replica: ReplicaId(1_000 + u64::from(forged)), ..harry() };
        deliver_message(&mut larry, &source, &DatagramMessage::Ping(u64::MAX));
    }
    assert!(larry.stats().over_rate > 5_000);
    drain_datagrams_to(&mut larry, &harry());
    deliver_message(&mut larry, &harry(), &DatagramMessage::Pong(number));
    assert_eq!(
        drain_datagrams_to(&mut larry, &harry()).iter().map(Bytes::len).collect::<Vec<_>>(),
        [wire::MAX_PLAINTEXT_BYTES]
    );
}

#[test]
fn an_address_stays_proved_for_half_a_minute_after_its_member_went_down() {
    let mut larry = member_engine();
    larry.members.swim.declare_down(NOW.instant, PEER).unwrap();
    larry.handle(NOW, Input::StoreChanged);
    for (millis, is_proved) in [(0, true), (29_999, true), (30_000, false)] {
        larry.cx.now = now_plus_millis(millis);
        let proved = larry.transport.is_address_validated(&larry.cx, &larry.members, gary().address);
        assert_eq!(proved, is_proved, "after {millis} ms");
    }
}

/// If many nodes start with the same peer, that peer is slow to answer their announcements.
#[test]
fn a_joiner_waits_for_a_peer_that_answered_its_ping() {
    let (mut larry, mut harry) = (member_engine(), joiner_engine());
    harry.handle(NOW, Input::Discovered { address: self::larry().address });
    deliver(&mut larry, &self::harry(), drain_datagrams_to(&mut harry, &self::larry()));
    deliver(&mut harry, &self::larry(), drain_datagrams_to(&mut larry, &self::harry()));
    for (millis, founds) in [(400, false), (900, false), (1_000, true)] {
        harry.handle(now_plus_millis(millis), Input::Deadline);
        assert_eq!(harry.cx.has_joined_or_founded_cluster(), founds, "after {millis} ms");
    }
}
