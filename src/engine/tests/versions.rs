//! Nodes that speak other versions of the protocol.

use super::*;
use crate::wire::{self, Versions};

fn drain_outputs(engine: &mut Engine) -> Vec<Output> {
    std::iter::from_fn(|| engine.poll_output()).collect()
}

/// Whether this is the answer to a node that cannot be read: only the versions of this node.
fn is_versions_reply(bytes: &[u8]) -> bool {
    wire::verify_datagram(bytes)
        .is_ok_and(|(front, rest)| front.kind == wire::DATAGRAM_KIND_VERSIONS && rest.is_empty())
}

#[test]
fn a_stream_in_an_unreadable_version_is_answered_and_closed() {
    let theirs = Versions { low: 3, high: 3 };
    let hello = wire::finish_datagram_in_version(
        3,
        theirs,
        [&wire::begin_datagram(kind::MESSAGE)[..], b"a hello of version 3"].concat(),
    );
    let mut engine = engine(true);
    let accepted = insert_stream(&mut engine.streams, false, StreamPhase::AwaitingHello);
    engine.handle(NOW, Input::Frame { stream: accepted, bytes: hello });
    let said = drain_outputs(&mut engine);
    let answer =
        said.iter().position(|output| matches!(output, Output::Frame { bytes, .. } if is_versions_reply(bytes)));
    let close = said.iter().position(|output| matches!(output, Output::Close { stream } if *stream == accepted));
    assert!(answer.is_some() && answer < close, "{said:?}");
    // The other side can read this answer.
    let opened = insert_stream(&mut engine.streams, true, StreamPhase::AwaitingWelcome);
    let answer = wire::finish_datagram_in_version(3, theirs, wire::begin_datagram(wire::DATAGRAM_KIND_VERSIONS));
    engine.handle(NOW, Input::Frame { stream: opened, bytes: answer });
    let told = |output: &Output| matches!(output, Output::Event(Event::NoCommonProtocol { .. }));
    assert!(drain_outputs(&mut engine).iter().any(told) && engine.streams.open.is_empty());
    assert_eq!((engine.stats().other_protocol, engine.stats().malformed), (2, 0));
}
