//! Application messages in frames: a header, the time left in microseconds, the length, and the bytes.
//!
//! ```text
//!   simulation of larry and gary ── recorded inputs ──▶ gary, a real engine ◀── stream ──▶ the test, as larry
//! ```

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use unisono::ReplicaId;
use unisono::internal::engine::{AppMessage, Arrived, Engine, EngineConfig, Input, MessageEvent, Output, StreamId};
use unisono::internal::store::{Store, StoreConfig};
use unisono::internal::testkit::TraceStep;
use unisono::internal::time::Now;
use unisono::internal::wire::{self, Versions};
use unisono::testkit::{NodeOptions, Simulation};

use super::Sample;
use super::engine_messages::{APP_MESSAGES, MESSAGE};

/// The stream that the test opens. The simulation uses lower numbers.
const STREAM: StreamId = StreamId(1_000_001);

/// A replica that is no member.
const NON_MEMBER: ReplicaId = ReplicaId(300);

const HELLO: &[u8] = b"hello";

pub(super) fn samples() -> Vec<Sample> {
    vec![message(), relay_onward(), relayed_from(NON_MEMBER), relay_back(), relay_broke(), ping(), pong()]
}

/// A frame with one message. The header is the number of its variant, then its fields.
fn frame(name: &str, header: impl Serialize, left_us: u64, bytes: &[u8]) -> Sample {
    let front = wire::encode_append(wire::begin_frame(APP_MESSAGES), &(header, left_us, bytes.len() as u64));
    Sample::new(format!("messaging.{name}"), wire::finish_frame([&front[..], bytes].concat()))
}

fn message() -> Sample {
    frame("message", 0_u32, 0, HELLO)
}

fn relay_onward() -> Sample {
    frame("onward", (1_u32, NON_MEMBER, 7_u64), 5_000_000, HELLO)
}

fn relayed_from(origin: ReplicaId) -> Sample {
    frame("of", (2_u32, origin), 0, HELLO)
}

fn relay_back() -> Sample {
    frame("back", (3_u32, NON_MEMBER, 7_u64), 0, b"")
}

fn relay_broke() -> Sample {
    frame("broke", (4_u32, NON_MEMBER), 0, b"")
}

fn ping() -> Sample {
    frame("ping", 5_u32, 0, b"")
}

fn pong() -> Sample {
    frame("pong", 6_u32, 0, b"")
}

/// gary, and a stream on which the test speaks as larry.
struct StreamFixture {
    gary: Engine,
    now: Now,
    larry: ReplicaId,
}

/// What gary does after an input: frames on the stream, news for its application, and whether it closes the stream.
#[derive(Default, PartialEq, Debug)]
struct Reaction {
    frames: Vec<Vec<u8>>,
    messaging: Vec<MessageEvent>,
    closes: bool,
}

/// The engine of gary after it met larry in a simulation, its time, and the configuration of larry.
fn joined_engine() -> (Engine, Now, EngineConfig) {
    let mut simulation = Simulation::new(1);
    simulation.record();
    let [_, gary] = ["larry", "gary"].map(|name| simulation.add(NodeOptions::named(name)));
    simulation.run_until(Duration::from_secs(10), Simulation::all_converged).unwrap();
    let (mut larry, mut engine, mut now) = (None, None, Now::default());
    for record in simulation.take_trace().unwrap().records {
        match record.step {
            TraceStep::Boot { config, .. } if record.host != gary => larry = Some(*config),
            TraceStep::Boot { config, .. } => {
                let store = Store::new(StoreConfig::new(config.identity.replica, config.seed));
                engine = Some(Engine::new(record.now, *config, Arc::new(store)));
            }
            TraceStep::Input(input) if record.host == gary => {
                let engine = engine.as_mut().unwrap();
                engine.handle(record.now, input);
                while engine.poll_output().is_some() {}
                now = record.now;
            }
            _ => {}
        }
    }
    (engine.unwrap(), now, larry.unwrap())
}

impl StreamFixture {
    fn open() -> Self {
        let (gary, now, larry) = joined_engine();
        let identity = &larry.identity;
        let mut line = Self { gary, now, larry: identity.replica };
        // A hello for application messages, which are the fifth purpose of a stream.
        let hello = (0_u32, (Versions::OURS, &larry.cluster, identity, 4_u32, 0_u64, 0_u64));
        let hello = wire::finish_datagram(wire::encode_append(wire::begin_datagram(MESSAGE), &hello));
        line.handle(Input::Accepted { stream: STREAM, from: identity.address });
        let welcome = line.handle(Input::Frame { stream: STREAM, bytes: hello });
        assert!(welcome.frames.len() == 1 && !welcome.closes, "{welcome:?}");
        line
    }

    fn handle(&mut self, input: Input) -> Reaction {
        self.now.instant = self.now.instant + Duration::from_millis(1);
        self.now.wall_ms += 1;
        self.gary.handle(self.now, input);
        let mut reaction = Reaction::default();
        while let Some(output) = self.gary.poll_output() {
            match output {
                Output::Frame { stream: STREAM, bytes, .. } => reaction.frames.push(bytes.to_vec()),
                Output::Close { stream: STREAM, .. } => reaction.closes = true,
                Output::Messaging(event) => reaction.messaging.push(event),
                _ => {}
            }
        }
        reaction
    }

    fn receive(&mut self, frame: Sample) -> Reaction {
        self.handle(Input::Frame { stream: STREAM, bytes: frame.bytes.into() })
    }
}

#[test]
fn an_engine_reads_and_writes_the_pinned_message() {
    let mut line = StreamFixture::open();
    let arrived = Arrived { left: None, bytes: HELLO.into() };
    let arrived = [MessageEvent::Arrived { from: line.larry, messages: vec![arrived] }];
    assert_eq!(line.receive(message()).messaging, arrived);
    let sent = AppMessage { number: 1, to: line.larry, until: None, bytes: HELLO.into() };
    assert_eq!(line.handle(Input::Messaging(vec![sent])).frames, [message().bytes]);
    // A message that another member passes on has the same effect.
    assert_eq!(line.receive(relayed_from(line.larry)).messaging, arrived);
}

#[test]
fn an_engine_answers_the_pinned_frames() {
    for (question, answer) in [(ping(), pong()), (relay_onward(), relay_back())] {
        let reaction = StreamFixture::open().receive(question);
        assert_eq!(reaction, Reaction { frames: vec![answer.bytes], ..Reaction::default() }, "{}", answer.name);
    }
    // These need no answer here. An engine that cannot read a frame closes the stream.
    for frame in [relayed_from(NON_MEMBER), relay_back(), relay_broke(), pong()] {
        assert_eq!(StreamFixture::open().receive(frame), Reaction::default());
    }
}
