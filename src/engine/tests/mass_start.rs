//! What contact nodes and joining nodes do when many nodes start at once.

use super::large_cluster::{at, engine_with_members, identity, other_members};
use super::name_succession::{answer_to_joiner, sent_messages};
use super::*;
use crate::crdt::Roster;
use crate::engine::net_context::net;
use crate::engine::protocol::message::{HelloRefusal, MemberInfo};
use crate::engine::transport::address_validation::JoinerDissemination;
use crate::signals::{GaugeBoard, SignalKind, SignalSpec};
use crate::store::encode_owner_row_key;

const MEMBERS: u16 = 40;

pub(super) fn joiner(number: u16) -> Identity {
    identity(ReplicaId(5_000 + u64::from(number)), 500 + number)
}

/// Lists a node that is not admitted. Its address counts as validated.
fn list(engine: &mut Engine, node: &Identity) {
    engine.members.swim.apply_records(at(900).instant, vec![alive_record(node.clone())]);
    engine.handle(at(900), Input::StoreChanged);
    engine.refresh_member_sets();
}

/// Welcomes these nodes, and returns their streams.
pub(super) fn welcome_all(contact_node: &mut Engine, nodes: &[Identity]) -> Vec<StreamId> {
    nodes.iter().for_each(|node| list(contact_node, node));
    nodes.iter().map(|node| say_hello(contact_node, node)).collect()
}

/// For each announcement that the first member has got: how many joining nodes it names.
fn announced_joiners(contact_node: &mut Engine) -> Vec<usize> {
    let (outputs, first) = (contact_node.cx.take_outputs(), identity(ReplicaId(1_000), 0).address);
    let count = |(to, message)| match message {
        DatagramMessage::JoinerAdmitted(..) if to == first => Some(1),
        DatagramMessage::JoinersAdmitted(roster, records) | DatagramMessage::JoinersValidated(roster, records, _)
            if to == first =>
        {
            assert!(records.iter().all(|record| roster.is_admitted(record.identity.replica)));
            Some(records.len())
        }
        _ => None,
    };
    sent_messages(&outputs).filter_map(count).collect()
}

#[test]
fn joiners_that_are_welcomed_together_are_announced_together_in_a_large_cluster() {
    for (members, expected) in [(MEMBERS, &[3][..]), (8, &[1; 3])] {
        let mut contact_node = engine_with_members(members, true);
        let streams = welcome_all(&mut contact_node, &[0, 1, 2].map(joiner));
        for stream in &streams {
            request_rows(&mut contact_node, *stream);
        }
        assert_eq!(announced_joiners(&mut contact_node), expected, "{members} members");
        assert_eq!(contact_node.members.roster.member_count(), usize::from(members) + 5);
    }
}

#[test]
fn a_joiner_waits_only_briefly_for_one_that_does_not_go_on() {
    let mut contact_node = engine_with_members(MEMBERS, true);
    let streams = welcome_all(&mut contact_node, &[0, 1].map(joiner));
    request_rows(&mut contact_node, streams[0]);
    for (ms, is_admitted) in [(909, false), (911, true)] {
        contact_node.handle(at(ms), Input::Deadline);
        assert_eq!(contact_node.members.roster.is_admitted(joiner(0).replica), is_admitted, "at {ms} ms");
    }
    assert!(!contact_node.members.roster.is_admitted(joiner(1).replica));
}

#[test]
fn of_two_joiners_with_one_name_in_a_batch_one_is_admitted() {
    let mut contact_node = engine_with_members(MEMBERS, true);
    let twins = [joiner(0), Identity { node: joiner(0).node, ..joiner(1) }];
    for stream in welcome_all(&mut contact_node, &twins) {
        request_rows(&mut contact_node, stream);
    }
    assert_eq!(twins.map(|twin| contact_node.members.roster.is_admitted(twin.replica)), [true, false]);
}

#[test]
fn a_batch_of_long_names_is_split_into_datagrams() {
    let mut contact_node = engine_with_members(MEMBERS, true);
    let named = |number| Identity { node: NodeId::new(format!("{number:064}")).unwrap(), ..joiner(number) };
    for stream in welcome_all(&mut contact_node, &(0..16).map(named).collect::<Vec<_>>()) {
        request_rows(&mut contact_node, stream);
    }
    let announced = announced_joiners(&mut contact_node);
    assert_eq!((announced.len(), announced.iter().sum()), (3, 16));
}

#[test]
fn a_member_admits_and_pings_each_joiner_of_a_batch_and_counts_it_as_a_join() {
    let (mut member, contact_node) = (engine_with_members(MEMBERS, true), identity(ReplicaId(1_000), 0));
    let (joiners, mut batch) = ([0, 1, 2].map(joiner), Roster::default());
    for node in &joiners {
        batch.join(&member.members.admission_delta(&member.cx, node, DepartureProof::Left));
    }
    let before = member.cx.coalescer.joins_in_burst();
    let message = DatagramMessage::JoinersAdmitted(batch, joiners.clone().map(alive_record).to_vec());
    member.handle(at(900), Input::Datagram { from: contact_node.address, bytes: datagram(&contact_node, &message) });
    assert_eq!(member.cx.coalescer.joins_in_burst() - before, 3);
    assert!(joiners.iter().all(|node| member.members.roster.is_admitted(node.replica)));
    let receivers: Vec<_> = sent_messages(&member.cx.take_outputs()).map(|(to, _)| to).collect();
    assert_eq!(receivers, joiners.map(|node| node.address));
}

#[test]
fn a_contact_node_of_a_large_cluster_pings_a_joiner_with_its_welcome() {
    for (members, pings) in [(8, 0), (MEMBERS, 1)] {
        let mut contact_node = engine_with_members(members, true);
        say_hello(&mut contact_node, &joiner(0));
        let outputs = contact_node.cx.take_outputs();
        assert_eq!(sent_messages(&outputs).filter(|(to, _)| *to == joiner(0).address).count(), pings, "{members}");
    }
}

#[test]
fn a_large_cluster_does_not_name_nodes_that_wait_for_admission() {
    for (members, is_known) in [(8, true), (MEMBERS, false)] {
        let (mut member, waiting) = (engine_with_members(members, true), joiner(0));
        list(&mut member, &waiting);
        let stream = say_hello(&mut member, &joiner(1));
        let mut outputs = member.cx.take_outputs();
        let Some(StreamMessage::Welcome { members: Some(records), .. }) = answer_to_joiner(&outputs, stream) else {
            panic!("no welcome with a member list")
        };
        assert_eq!(records.contains(&alive_record(waiting.clone())), is_known, "in a welcome of {members}");
        assert_eq!(member.members.watch_ring().contains(&waiting), is_known, "in a ring of {members}");
        for ms in (910..2_000).step_by(10) {
            member.handle(at(ms), Input::Deadline);
        }
        outputs.extend(member.cx.take_outputs());
        let alive = wire::encode(&foca::Member::alive(waiting.clone()));
        let names_it = |output: &Output| match output {
            Output::Datagram { bytes, .. } if wire::datagram_kind(bytes) == Ok(kind::SWIM) => {
                bytes.windows(alive.len()).any(|part| part == alive)
            }
            _ => false,
        };
        let to_others = |output: &&Output| !matches!(output, Output::Datagram { to, .. } if *to == waiting.address);
        assert_eq!(outputs.iter().filter(to_others).any(names_it), is_known, "in gossip of {members}");
    }
}

#[test]
fn a_node_watches_only_once_it_is_admitted() {
    let mut node = Engine::new(NOW, config(), store());
    list(&mut node, &gary());
    node.admit_to_roster(&gary(), DepartureProof::Left);
    assert_eq!(node.members.watch_ring(), []);
    node.admit_to_roster(&larry(), DepartureProof::Left);
    assert_eq!(node.members.watch_ring(), [gary(), larry()]);
}

#[test]
fn a_very_large_cluster_publishes_no_load_during_a_burst_or_while_it_disagrees() {
    for (members, is_published) in [(126, true), (127, false)] {
        let mut member = engine_with_members(members, true);
        let board = Arc::new(GaugeBoard::default());
        board.register(&[SignalSpec::new("queue", SignalKind::Amount, 1.0)]).unwrap()[0].set(5.0).unwrap();
        member.set_board(board);
        let mut publish = |ms, joins| {
            member.cx.now = at(ms);
            member.cx.coalescer.on_urgent_change(NOW.instant);
            member.cx.coalescer.on_members_joined(at(ms).instant, joins);
            member.local.publish_load_signals(
                &mut member.cx,
                &member.members,
                &mut member.system,
                member.placement.agreement(),
            );
            !member.cx.store.owner_rows(&TableName::new("@signals").unwrap()).is_empty()
        };
        assert_eq!(publish(1_000, 0), is_published, "{members} members that disagree");
        assert_eq!(publish(20_000, 3), is_published, "{members} members in a burst");
        assert!(publish(60_000, 0));
    }
}

/// Lets a burst of joins begin at this time. It ends 200 to 500 ms later.
fn begin_burst(member: &mut Engine, ms: u32) {
    member.cx.coalescer.on_urgent_change(NOW.instant);
    member.cx.coalescer.on_members_joined(at(ms).instant, 3);
}

/// Lets the time pass without firing any timer.
fn skip_to(member: &mut Engine, ms: u32) {
    member.cx.now = at(ms);
    member.begin_turn(&Input::StoreChanged);
}

#[test]
fn a_long_burst_ends_later_because_members_are_expected_to_answer_late() {
    let mut member = engine_with_members(200, true);
    let (now, late_end) = (at(20_000).instant, at(21_500).instant);
    skip_to(&mut member, 20_000);
    member.cx.coalescer.on_urgent_change(NOW.instant);
    member.cx.coalescer.on_members_joined(now, 320);
    assert!(member.cx.coalescer.join_burst_end(now).is_some_and(|end| end < late_end));
    member.update_timer_backoff();
    assert_eq!(member.cx.coalescer.join_burst_end(now), Some(late_end));
}

#[test]
fn a_very_large_cluster_publishes_no_load_while_declarations_may_follow_a_burst() {
    let mut member = engine_with_members(200, true);
    let board = Arc::new(GaugeBoard::default());
    board.register(&[SignalSpec::new("queue", SignalKind::Amount, 1.0)]).unwrap()[0].set(5.0).unwrap();
    member.set_board(board);
    // Disagreement holds a load back only until 11 s.
    begin_burst(&mut member, 20_000);
    for (ms, is_published) in [(1_000, false), (24_000, false), (25_000, true)] {
        skip_to(&mut member, ms);
        member.local.publish_load_signals(
            &mut member.cx,
            &member.members,
            &mut member.system,
            member.placement.agreement(),
        );
        let loads = member.cx.store.owner_rows(&TableName::new("@signals").unwrap());
        assert_eq!(!loads.is_empty(), is_published, "at {ms} ms");
    }
}

/// Whether a member starts an exchange of member lists at `ms`. The list of one peer differed at `answered_ms`.
fn exchanges_member_lists(member: &mut Engine, answered_ms: u32, ms: u32) -> bool {
    let peer = ReplicaId(1_000);
    let answer = DigestMessage { in_reply_to: Some((OWN, at(answered_ms).instant)), ..digest_message() };
    member.replication.peers.record_digest(at(answered_ms), peer, OWN, true, answer);
    skip_to(member, ms);
    member.replication.exchange_member_lists(net!(member));
    member.streams.find(true, StreamPurpose::Repair, peer).is_some()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_very_large_cluster_exchanges_member_lists_after_a_burst_and_only_for_a_missing_joiner() {
    // The members, since when a joining node is missing, the time, and whether lists are exchanged then.
    let cases = [
        (100, Some(18_000), 20_010, true),
        (200, Some(18_000), 20_010, false),
        (200, Some(1_000), 21_000, true),
        (200, None, 21_000, false),
        (200, None, 25_000, true),
    ];
    for (members, missing_since, ms, expected) in cases {
        let mut member = engine_with_members(members, true);
        member.members.silent_since = missing_since.map(|ms| (OUTSIDER, at(ms).instant)).into_iter().collect();
        begin_burst(&mut member, 20_000);
        assert_eq!(exchanges_member_lists(&mut member, 19_000, ms), expected, "{members}, {missing_since:?}, {ms}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_very_large_cluster_exchanges_no_member_lists_because_of_an_old_answer() {
    for (members, answered_ms, expected) in [(100, 1_000, true), (200, 1_000, false), (200, 21_000, true)] {
        let mut member = engine_with_members(members, true);
        assert_eq!(exchanges_member_lists(&mut member, answered_ms, 30_000), expected, "{members}, {answered_ms}");
    }
}

/// A joining node that knows one seed.
struct Applicant {
    engine: Engine,
    ms: u32,
    /// When it asked for admission.
    requests: Vec<u32>,
    is_refused_by_host: bool,
}

impl Applicant {
    fn new() -> Self {
        Self { engine: Engine::new(NOW, config(), store()), ms: 0, requests: Vec::new(), is_refused_by_host: false }
    }

    /// Runs until `end`. The seed gives this answer to each request, or none.
    fn run_until(&mut self, end: u32, refusal: Option<&HelloRefusal>) {
        while self.ms < end {
            self.ms += 10;
            let now = at(self.ms);
            // The seed refutes every suspicion.
            let seed = MemberRecord { incarnation: u16::try_from(self.ms / 10).unwrap(), ..alive_record(gary()) };
            self.engine.members.swim.apply_records(now.instant, vec![seed]);
            self.engine.handle(now, Input::Deadline);
            while let Some(output) = self.engine.poll_output() {
                let Output::Connect { stream, .. } = output else { continue };
                if self.engine.streams.open.get(&stream).is_some_and(|open| open.purpose == StreamPurpose::Join) {
                    self.requests.push(self.ms);
                    if self.is_refused_by_host {
                        self.engine.handle(now, Input::ConnectFailed { stream, refused: true });
                        continue;
                    }
                    self.engine.handle(now, Input::Connected { stream });
                    if let Some(refusal) = refusal {
                        let bytes = first_frame(&StreamMessage::Refuse(refusal.clone()));
                        self.engine.handle(now, Input::Frame { stream, bytes });
                    }
                }
            }
        }
    }

    /// The time between its last two requests.
    fn last_pause(&self) -> u32 {
        let [.., before, last] = self.requests[..] else { panic!("{:?}", self.requests) };
        last - before
    }
}

#[test]
fn a_joiner_asks_and_probes_less_often_the_longer_it_is_refused() {
    let mut applicant = Applicant::new();
    applicant.run_until(150, Some(&HelloRefusal::Busy));
    assert!(applicant.last_pause() <= 60, "{:?}", applicant.requests);
    assert!(applicant.engine.backoff.longest_lateness() <= Duration::from_millis(50));
    applicant.run_until(10_000, Some(&HelloRefusal::Busy));
    assert!((1_000..=1_020).contains(&applicant.last_pause()), "{:?}", applicant.requests);
    assert_eq!(applicant.engine.backoff.longest_lateness(), Duration::from_millis(500));
}

#[test]
fn a_joiner_waits_longer_for_a_busy_seed_that_falls_silent_and_founds_no_cluster() {
    let mut applicant = Applicant::new();
    applicant.run_until(100, Some(&HelloRefusal::Busy));
    applicant.run_until(25_000, None);
    assert!(!applicant.engine.cx.has_joined_or_founded_cluster());
    // Three probe timeouts of 1,050 ms and the longest backoff, in whole seconds of sleep; then the pause after a failure.
    assert!((6_250..6_350).contains(&applicant.last_pause()), "{:?}", applicant.requests);
    applicant.run_until(60_000, None);
    assert!(applicant.engine.cx.has_joined_or_founded_cluster(), "the seed may hang for good");
}

#[test]
fn a_joiner_sleeps_while_its_only_seed_is_too_busy_to_answer() {
    let mut applicant = Applicant::new();
    // The seed is overloaded, and has never refused.
    applicant.run_until(8_000, None);
    let engine = &mut applicant.engine;
    assert!(engine.streams.find(true, StreamPurpose::Join, PEER).is_some(), "{:?}", applicant.requests);
    engine.cx.timers.stop(EngineTimer::Join);
    engine.on_join_timer();
    assert_eq!([8_990, 9_000].map(|ms| engine.cx.timers.take_due(EngineTimer::Join, at(ms).instant)), [false, true]);
}

#[test]
fn a_joiner_remembers_that_a_busy_seed_has_a_cluster() {
    let mut applicant = Applicant::new();
    applicant.run_until(100, Some(&HelloRefusal::Busy));
    applicant.is_refused_by_host = true;
    for (ms, founds) in [(29_000, false), (32_000, true)] {
        applicant.run_until(ms, None);
        assert_eq!(applicant.engine.cx.has_joined_or_founded_cluster(), founds, "at {ms} ms");
    }
}

#[test]
fn a_large_cluster_repeats_a_ping_only_after_the_probe_timeout() {
    for (members, pings) in [(8, 2), (MEMBERS, 1)] {
        let (mut member, node) = (engine_with_members(members, true), joiner(0));
        for ms in [900, 935] {
            member.cx.now = at(ms);
            let spread = JoinerDissemination::BySender;
            member.transport.add_member_after_validation(
                &mut member.cx,
                &member.members,
                alive_record(node.clone()),
                spread,
            );
        }
        let outputs = member.cx.take_outputs();
        assert_eq!(sent_messages(&outputs).filter(|(to, _)| *to == node.address).count(), pings, "{members}");
    }
}

/// Lists each member of the roster as alive, and merges a declaration of it.
fn declare_all_members(member: &mut Engine) {
    let own = member.system.members()[&OWN].clone();
    let others = other_members(MEMBERS).map(|(replica, number)| identity(replica, number));
    for node in others.chain([0, 1, 2].map(joiner)).chain([gary()]) {
        let mut row = row("@members", node.replica, &encode_owner_row_key(node.replica, b""));
        row.entry.value = Some(wire::encode(&MemberInfo { node: node.node.clone(), ..own.clone() })[..].into());
        let merged = member.cx.store.merge_deltas(member.cx.now, vec![row]);
        member.replication.on_rows_merged(&mut member.cx, &member.members, &mut member.system, &member.view, &merged);
        member.members.swim.apply_records(member.cx.now.instant, vec![alive_record(node)]);
    }
}

#[test]
fn after_a_burst_reports_wait_for_missing_declarations_unless_a_role_waits() {
    // The burst ends at 1,050 ms, and the wait is 20 ms for each member.
    for (are_declared, has_waiting_role, expected) in
        [(false, false, 1_850), (false, true, 1_050), (true, false, 1_050)]
    {
        let mut member = engine_with_members(MEMBERS, true);
        if has_waiting_role {
            member.cx.config.kinds.insert("keeper".to_owned());
            member.local.publish_member_info(&mut member.cx, &member.members, &mut member.system);
            let spec = Box::new(crate::RoleSpec::new("keeper"));
            member.handle(at(900), Input::Command(Command::AddRole { request: RequestId(1), spec }));
        }
        (910..=1_000).step_by(10).for_each(|ms| member.handle(at(ms), Input::Deadline));
        [0, 1, 2].map(joiner).iter().for_each(|node| member.admit_to_roster(node, DepartureProof::Left));
        if are_declared {
            declare_all_members(&mut member);
        }
        let table = member.system.names().agreement.clone();
        member.system.write_own_row(&mut member.cx, SystemTable::Agreement, &[], Some(b"an outdated fingerprint"));
        let key = encode_owner_row_key(OWN, b"");
        let before = member.cx.store.get(&table, &key);
        let reported_at = (1_010..3_000).step_by(10).find(|ms| {
            // The members refute every suspicion: one that went Down would end the wait, too.
            let incarnation = u16::try_from(*ms).unwrap();
            let refutation =
                |(replica, number)| MemberRecord { incarnation, ..alive_record(identity(replica, number)) };
            member.members.swim.apply_records(at(*ms).instant, other_members(MEMBERS).map(refutation).collect());
            member.handle(at(*ms), Input::Deadline);
            member.cx.store.get(&table, &key) != before
        });
        assert_eq!(reported_at, Some(expected), "declared: {are_declared}, role: {has_waiting_role}");
    }
}

#[test]
fn a_seed_that_closes_a_stream_late_counts_as_overloaded() {
    // No probe is late yet at these times.
    for (closes_at, founds) in [(20, true), (100, false)] {
        let mut applicant = Applicant::new();
        applicant.run_until(closes_at, None);
        let stream = applicant.engine.streams.find(true, StreamPurpose::Join, PEER).unwrap();
        applicant.engine.handle(at(closes_at), Input::Closed { stream });
        // From now on its host refuses streams.
        applicant.is_refused_by_host = true;
        applicant.run_until(10_000, None);
        assert_eq!(applicant.engine.cx.has_joined_or_founded_cluster(), founds, "closed at {closes_at} ms");
    }
}
