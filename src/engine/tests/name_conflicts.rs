//! Two live nodes with the same name.

use super::*;
use crate::engine::protocol::message::{DatagramMessage, HelloRefusal, StreamMessage};
use crate::wire::{self, Envelope};

/// The other replicas that a node reports for having its name, and whether it keeps the name.
fn drain_name_taken_events(engine: &mut Engine) -> Vec<(ReplicaId, bool)> {
    let outputs = std::iter::from_fn(|| engine.poll_output());
    let taken = outputs.filter_map(|output| match output {
        Output::Event(Event::NameTaken { other, keeps, .. }) => Some((other, keeps)),
        _ => None,
    });
    taken.collect()
}

/// Another replica of `larry`.
fn second_larry() -> Identity {
    let node = NodeId::new("larry").unwrap();
    Identity { address: ([127, 0, 0, 1], 4_879).into(), node, replica: OUTSIDER, boot: 7, renewal: 0 }
}

#[test]
fn only_a_message_to_this_replica_proves_a_name_conflict() {
    let mut engine = engine(true);
    let from = Box::new(second_larry());
    for (to, second, said) in [(ReplicaId(9), 0, 0), (OWN, 1, 1), (OWN, 100, 0)] {
        let envelope = Envelope { kind: kind::MESSAGE, cluster: wire::cluster_name_hash("parking"), sender: OUTSIDER };
        let message = DatagramMessage::NameConflict { to, from: from.clone() };
        let bytes = wire::finish_datagram(wire::encode_append(envelope.begin_datagram(), &message));
        let now = Now { instant: Instant::ZERO + second * HOUSEKEEPING_INTERVAL, wall_ms: NOW.wall_ms };
        engine.handle(now, Input::Datagram { from: from.address, bytes });
        let taken = drain_name_taken_events(&mut engine);
        assert_eq!(taken, vec![(OUTSIDER, true); said], "to {to}, after {second} s");
    }
}

#[test]
fn a_joiner_refused_for_its_name_does_not_form_a_cluster() {
    for keeper in [OUTSIDER, PEER] {
        let mut engine = engine(false);
        let refusal = HelloRefusal::NameTaken(Box::new(Identity { replica: keeper, ..second_larry() }));
        let mut now = NOW;
        for _ in 0..20 {
            now.instant = now.instant + HOUSEKEEPING_INTERVAL;
            let stream = insert_stream(&mut engine.streams, true, StreamPhase::AwaitingWelcome);
            engine.handle(now, Input::Frame { stream, bytes: first_frame(&StreamMessage::Refuse(refusal.clone())) });
            let next = now.instant + HOUSEKEEPING_INTERVAL;
            while engine.poll_timeout().is_some_and(|due| due < next) {
                now.instant = engine.poll_timeout().unwrap();
                engine.handle(now, Input::Deadline);
            }
        }
        assert!(!engine.cx.has_joined_or_founded_cluster());
        let Identity { node, address, .. } = second_larry();
        let taken = Some(NotReady::NameTaken { node, address });
        assert_eq!(engine.names.join_refusal_reason(&engine.cx, &engine.transport), taken);
        assert_eq!(engine.status().name_taken_by, Some(address));
        assert_eq!(drain_name_taken_events(&mut engine), [(keeper, false)]);
        now.instant = now.instant + 10 * HOUSEKEEPING_INTERVAL;
        engine.handle(now, Input::Deadline);
        let kept_out = engine.names.join_refusal_reason(&engine.cx, &engine.transport);
        assert_eq!((kept_out, engine.status().name_taken_by), (None, None));
    }
}

/// The process of the joining node may end as soon as it has the event, before any address has answered it.
#[test]
fn a_refused_joiner_tells_the_holder_before_its_application() {
    let mut engine = engine(false);
    let refusal = StreamMessage::Refuse(HelloRefusal::NameTaken(Box::new(second_larry())));
    let stream = insert_stream(&mut engine.streams, true, StreamPhase::AwaitingWelcome);
    engine.handle(NOW, Input::Frame { stream, bytes: first_frame(&refusal) });
    let message = DatagramMessage::NameConflict { to: OUTSIDER, from: Box::new(larry()) };
    let expected = wire::finish_datagram(wire::encode_append(
        engine.cx.new_wire_envelope(kind::MESSAGE).begin_datagram(),
        &message,
    ));
    let outputs = std::iter::from_fn(|| engine.poll_output());
    let before_event = outputs.take_while(|output| !matches!(output, Output::Event(Event::NameTaken { .. })));
    let sent = before_event.filter_map(|output| match output {
        Output::Datagram { to, bytes } => Some((to, bytes)),
        _ => None,
    });
    assert_eq!(sent.collect::<Vec<_>>(), [(second_larry().address, expected)]);
}
