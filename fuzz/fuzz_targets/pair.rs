//! Two nodes on a network without delay, and a meddler between them that changes frames.
//!
//! ```text
//!   larry ◀── queue of inputs ──▶ gary      frames on a stream: Hello ▶ ◀ Welcome, Pull ▶ ◀ rows, End
//!                 ▲                                            ▲ inserted before the first, the second, ...
//!            meddler
//! ```
//!
//! The node larry is alone first and holds a row; then gary joins. So each has admitted the other, both ends of every
//! kind of stream exist, and inserted frames reach nodes that are in the middle of an exchange.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use unisono::ReplicaId;
use unisono::internal::engine::{
    AppMessage, Engine, EngineConfig, Input, Output, Phase, RoleReport, RoleStart, StreamId,
};
use unisono::internal::store::{Store, TableName};
use unisono::internal::time::{Instant, Now};
use unisono::internal::wire;

use crate::process::{self, address};

/// Limit of inputs at one instant. More means that the nodes answer each other without end.
const INPUTS_AT_ONCE: usize = 10_000;

/// One end of a stream: the node, and the number of the stream there.
pub(crate) type End = (usize, StreamId);

/// Returns the frames that arrive at an end in place of one frame. The `usize` is the number of that
/// frame on its stream.
pub(crate) type Meddler = Box<dyn FnMut(End, usize, Bytes) -> Vec<Bytes>>;

/// The two nodes, and the inputs in flight to them.
pub(crate) struct Pair {
    engines: [Engine; 2],
    stores: [Arc<Store>; 2],
    now: Now,
    queue: VecDeque<(usize, Input)>,
    streams: BTreeMap<End, End>,
    /// Number of frames that have arrived at each end.
    arrived: BTreeMap<End, usize>,
    accepted: u64,
    meddler: Meddler,
}

/// A frame with the kind and body in these bytes, and a correct checksum.
pub(crate) fn framed(bytes: &[u8]) -> Bytes {
    let Some((kind, body)) = bytes.split_first() else { return Bytes::new() };
    let mut frame = wire::open_frame(*kind);
    frame.extend_from_slice(body);
    wire::finish_frame(frame)
}

/// The same as the first frame of a stream, which has the header of a datagram.
pub(crate) fn first(bytes: &[u8]) -> Bytes {
    let Some((kind, body)) = bytes.split_first() else { return Bytes::new() };
    wire::finish([&wire::open(*kind)[..], body].concat())
}

/// The replica id of a node.
pub(crate) fn replica(node: usize) -> ReplicaId {
    ReplicaId(if node == 0 { 1 } else { 2 })
}

impl Pair {
    /// Two nodes that have met, unless the meddler prevented it.
    pub(crate) fn met(meddler: Meddler) -> Self {
        let now = Now { instant: Instant::from_nanos(1), wall_ms: 1_700_000_000_000 };
        let [(larry, store), (gary, others)] =
            [0, 1].map(|node| process::start(now, node, replica(node), EngineConfig::TOMBSTONE_QUOTA));
        let mut pair = Self {
            engines: [larry, gary],
            stores: [store, others],
            now,
            queue: VecDeque::new(),
            streams: BTreeMap::new(),
            arrived: BTreeMap::new(),
            accepted: 0,
            meddler,
        };
        // larry forms a cluster alone before it finds gary.
        pair.drain(0);
        pair.until(|pair| pair.stores[0].is_open() || pair.settled());
        pair.writes(0, b"gate 1");
        pair.drain(1);
        for node in [0, 1] {
            pair.hears(node, Input::Discovered { address: address(1 - node) });
        }
        pair.until(Self::settled);
        pair
    }

    /// Whether both nodes are in one cluster.
    pub(crate) fn settled(&self) -> bool {
        self.engines.iter().all(|engine| {
            let status = engine.status();
            status.phase == Phase::Clustered && status.members.iter().filter(|member| member.in_view).count() == 2
        })
    }

    /// The application of a node writes, if the node is ready.
    pub(crate) fn writes(&mut self, node: usize, value: &[u8]) {
        let cars = TableName::new("cars").expect("a valid name");
        if self.stores[node].put(self.now, &cars, b"ABC 123", value).is_ok() {
            self.hears(node, Input::StoreChanged);
        }
    }

    /// The application sends the other node a message of these bytes, and an empty one.
    pub(crate) fn sends_messages(&mut self, node: usize, bytes: &Bytes) {
        let message = |bytes| AppMessage { number: 1, to: replica(1 - node), until: None, bytes };
        self.hears(node, Input::Messaging(vec![message(bytes.clone()), message(Bytes::new())]));
    }

    /// Gives a node an input, and handles everything that follows from it at the same instant.
    pub(crate) fn hears(&mut self, node: usize, input: Input) {
        self.queue.push_back((node, input));
        self.come_to_rest();
    }

    /// Delivers bytes at both ends of each open stream, and on a new one.
    pub(crate) fn frames(&mut self, bytes: &Bytes) {
        let open: Vec<End> = self.streams.keys().copied().collect();
        for (node, stream) in open {
            self.hears(node, Input::Frame { stream, bytes: bytes.clone() });
        }
        for node in [0, 1] {
            self.opens_and_says(node, std::slice::from_ref(bytes));
        }
    }

    /// Opens a stream to a node, sends these frames on it, and closes it.
    pub(crate) fn opens_and_says(&mut self, node: usize, frames: &[Bytes]) {
        let stream = self.next_accepted();
        self.hears(node, Input::Accepted { stream, from: address(1 - node) });
        for bytes in frames {
            self.hears(node, Input::Frame { stream, bytes: bytes.clone() });
        }
        self.hears(node, Input::Closed { stream });
    }

    /// Handles some more deadlines.
    pub(crate) fn goes_on(&mut self) {
        for _ in 0..24 {
            self.deadline();
        }
    }

    fn until(&mut self, condition: impl Fn(&Self) -> bool) {
        for _ in 0..200 {
            if condition(self) {
                return;
            }
            self.deadline();
        }
    }

    /// Lets time pass until the next deadline of either node.
    fn deadline(&mut self) {
        let due = |node: usize| self.engines[node].poll_timeout().map(|due| (due, node));
        let Some((due, node)) = [0, 1].into_iter().filter_map(due).min() else { return };
        let passed = due.since(self.now.instant).max(Duration::from_micros(100));
        self.now.instant = self.now.instant + passed;
        self.now.wall_ms = 1_700_000_000_000 + self.now.instant.as_nanos() / 1_000_000;
        self.hears(node, Input::Deadline);
    }

    fn come_to_rest(&mut self) {
        for _ in 0..INPUTS_AT_ONCE {
            let Some((node, input)) = self.queue.pop_front() else { return };
            self.engines[node].handle(self.now, input);
            self.drain(node);
        }
        panic!("the two do not come to rest");
    }

    fn next_accepted(&mut self) -> StreamId {
        self.accepted += 1;
        StreamId(self.accepted * 2 + 1)
    }

    fn drain(&mut self, node: usize) {
        while let Some(output) = self.engines[node].poll_output() {
            self.carry_out(node, output);
        }
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        let other = 1 - node;
        match output {
            Output::Datagram { to, bytes } => {
                assert!(bytes.len() <= wire::MAX_DATAGRAM);
                if to == address(other) {
                    self.queue.push_back((other, Input::Datagram { from: address(node), bytes }));
                }
            }
            Output::Connect { stream, to } if to == address(other) => {
                let far = (other, self.next_accepted());
                self.streams.insert((node, stream), far);
                self.streams.insert(far, (node, stream));
                self.queue.push_back((other, Input::Accepted { stream: far.1, from: address(node) }));
                self.queue.push_back((node, Input::Connected { stream }));
            }
            Output::Connect { stream, .. } => {
                self.queue.push_back((node, Input::ConnectFailed { stream, refused: true }));
            }
            Output::Frame { stream, bytes } => {
                assert!(bytes.len() <= wire::MAX_FRAME);
                if let Some(far) = self.streams.get(&(node, stream)).copied() {
                    let arrived = self.arrived.entry(far).or_default();
                    for bytes in (self.meddler)(far, *arrived, bytes) {
                        self.queue.push_back((far.0, Input::Frame { stream: far.1, bytes }));
                    }
                    *arrived += 1;
                }
                self.queue.push_back((node, Input::Flushed { stream }));
            }
            Output::Close { stream } => {
                if let Some((far, stream)) = self.streams.remove(&(node, stream)) {
                    self.streams.remove(&(far, stream));
                    self.queue.push_back((far, Input::Closed { stream }));
                }
            }
            Output::StartRole(RoleStart { spec, started, .. }) => {
                let report = RoleReport::Running { role: spec.name.clone(), started };
                self.queue.push_back((node, Input::Role(report)));
            }
            Output::StopRole { role, started } => {
                self.queue.push_back((node, Input::Role(RoleReport::stopped(role, started))));
            }
            _ => {}
        }
    }
}
