//! Bytes as a script of everything that can happen to engines. Real events are time, arrivals in any order, losses,
//! cuts, restarts, writes, wrong clocks, probe reports and tasks that fail. Forged events are invented frames and
//! reports, and streams that close twice.
//!
//! ```text
//! .ci/fuzz engine /tmp/corpus
//!
//! what happens (1) its arguments (1 each, or a length and bytes) | … | …
//! ```
//!
//! Nothing panics. No deadline stays due permanently. Input limits what an engine sends and stores. No engine starts a
//! role that it already runs, and each new fencing token is above the last (see `pair`). The same bytes cause the same
//! outputs. If all events were real, the engines form one cluster with one instance of the role in the end.

#![no_main]

mod forged_rows;
mod pair;

use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use unisono::internal::engine::{Command, Input, RequestId, RoleReport, StreamId};
use unisono::internal::replication;
use unisono::internal::store::Row;
use unisono::internal::time::Stamp;
use unisono::internal::wire::{self, Envelope};
use unisono::{ReplicaId, role::InstanceId};

use pair::{CLUSTER, Lane, Pair, ROLE, address};

/// The kind of datagrams and frames that carry rows.
const ROWS_KIND: u8 = 2;

/// The kinds of datagrams and frames are below this number. The last one is that of the doctor; 0 is not in use.
const KIND_COUNT: u8 = 7;

/// A low limit, so that nodes forget tombstones early.
const TOMBSTONE_QUOTA: u64 = 100;
/// The two nodes must form one cluster within this time after the last fault.
const HEAL_TIMEOUT: Duration = Duration::from_secs(60);

fuzz_target!(|data: &[u8]| {
    let told = run_script(data);
    assert_eq!(told, run_script(data), "the same inputs make for different outputs");
});

fn run_script(data: &[u8]) -> u64 {
    let mut pair = Pair::new(TOMBSTONE_QUOTA);
    pair.output_hash = Some(DefaultHasher::new());
    (0..2).for_each(|at| pair.drain_outputs(at));
    let mut script = Script { bytes: data };
    let mut all_true = true;
    while let Some(what) = script.bytes.split_off_first() {
        all_true &= step(&mut pair, *what, &mut script);
    }
    pair.deliver_all();
    for _ in 0..8 {
        pair.advance_and_deliver();
    }
    if all_true {
        check_heals(&mut pair);
    }
    pair.output_hash.expect("set above").finish()
}

fn check_heals(pair: &mut Pair) {
    pair.is_partitioned = false;
    let until = pair.instant + HEAL_TIMEOUT;
    let mut look = pair.instant;
    while !pair.is_converged() {
        // Discovery never stops: a node that is alone looks every second.
        if pair.instant >= look {
            look = pair.instant + Duration::from_secs(1);
            for at in [0, 1] {
                pair.handle(at, Input::Discovered { address: address(1 - at) });
            }
        }
        assert!(pair.instant < until, "{:#?}", pair.nodes.each_ref().map(|node| node.engine.status()));
        pair.advance_and_deliver();
    }
    let settled = pair.instant + Duration::from_secs(1);
    while pair.instant < settled {
        pair.advance_and_deliver();
    }
    let running = pair.nodes.iter().filter(|node| node.tasks.contains_key(ROLE)).count();
    assert!(running <= 1, "{running} instances");
}

/// Performs one step. Returns whether it was a real event.
fn step(pair: &mut Pair, what: u8, script: &mut Script<'_>) -> bool {
    let at = usize::from(what >> 7);
    match what & 0x7f {
        0..8 => _ = (0..=what % 8).all(|_| pair.deliver(at, Lane::Streams, 0)),
        8..12 => _ = pair.deliver(at, Lane::Datagrams, script.byte().into()),
        kind @ (12 | 13) => lose_or_repeat_datagram(pair, at, kind == 12, script),
        14..20 => pair.deliver_all(),
        20..28 => pair.advance(script.duration()),
        28..36 => (0..=script.byte() % 32).for_each(|_| pair.advance_and_deliver()),
        36 => pair.instant = pair.instant + script.duration(),
        37 => pair.nodes[at].skew_ms = script.skew(),
        38..44 => {
            let (key, length) = (script.byte() % 8, usize::from(script.byte()));
            write(pair, at, key, Some(&vec![key; if length > 250 { length * 100 } else { length }]));
        }
        44..46 => write(pair, at, script.byte() % 8, None),
        46..48 => _ = pair.deliver(at, Lane::RoleReports, 0),
        48 => fail_role_task(pair, at, script),
        49 => {
            pair.handle(at, Input::Command(Command::AwaitConverged { request: RequestId((script.byte() % 4).into()) }))
        }
        50 => pair.handle(at, Input::Command(Command::Forget { request: RequestId((script.byte() % 12).into()) })),
        51 => pair.break_streams(),
        52 => pair.handle(at, Input::Unreachable { to: address(usize::from(script.byte() % 2)) }),
        53..56 => pair.handle(at, Input::Discovered { address: address(1 - at) }),
        56 => {
            pair.is_partitioned = !pair.is_partitioned;
            pair.break_streams();
            pair.in_flight.retain(|(_, input)| Lane::for_input(input) != Lane::Datagrams);
        }
        57 => pair.restart(at),
        58 => pair.handle_due_deadlines(at),
        59 => pair.handle(at, Input::Deadline),
        60 => pair.handle(at, Input::StoreChanged),
        124 => pair.nodes[at].store.declare("cars", &"x".repeat(script.byte().into())),
        125..128 => request_diagnosis(pair, at, what & 0x7f == 125, script),
        untrue => {
            inject_forged_input(pair, at, untrue, script);
            return false;
        }
    }
    true
}

fn lose_or_repeat_datagram(pair: &mut Pair, at: usize, is_lost: bool, script: &mut Script<'_>) {
    let pending = pair.pending(at, Lane::Datagrams);
    if !pending.is_empty() {
        let index = pending[usize::from(script.byte()) % pending.len()];
        if is_lost { _ = pair.in_flight.remove(index) } else { pair.in_flight.push_back(pair.in_flight[index].clone()) }
    }
}

fn write(pair: &mut Pair, at: usize, key: u8, value: Option<&[u8]>) {
    if pair.write_row(at, &[key], value) {
        pair.handle(at, Input::StoreChanged);
    }
}

/// The application asks for a round trip between any two replicas, or for a probe report.
fn request_diagnosis(pair: &mut Pair, at: usize, is_trip: bool, script: &mut Script<'_>) {
    let byte = script.byte();
    let request = RequestId((8 + byte % 4).into());
    let command = if is_trip {
        let [from, to] = [script.byte(), script.byte()].map(|replica| ReplicaId((replica % 5).into()));
        Command::RoundTrip { request, from, to }
    } else {
        Command::Examine { request, beacons: byte >= 128 }
    };
    pair.handle(at, Input::Command(command));
}

/// A task ends by itself.
fn fail_role_task(pair: &mut Pair, at: usize, script: &mut Script<'_>) {
    if let Some((role, started)) = pair.nodes[at].tasks.pop_first() {
        let why = "x".repeat(script.byte().into());
        pair.handle(at, Input::Role(RoleReport::Failed { role, started, why }));
    }
}

/// Forged events, which only happen when a sender is malicious. (A leave is a real event, but then the two do not form
/// one cluster.)
fn inject_forged_input(pair: &mut Pair, at: usize, what: u8, script: &mut Script<'_>) {
    let from = address(1 - at);
    match what % 12 {
        0 => {
            let (stream, kind) = (script.stream(), script.byte());
            // The first frame of a stream has the same header as a datagram.
            let is_first = kind >= 128;
            let kind = kind % 128 % KIND_COUNT;
            let mut frame = if is_first { wire::begin_datagram(kind) } else { wire::begin_frame(kind) };
            frame.extend_from_slice(&script.bytes());
            let bytes = if is_first { wire::finish_datagram(frame) } else { wire::finish_frame(frame) };
            pair.handle(at, Input::Frame { stream, bytes });
        }
        1 => {
            let (kind, sender) = (script.byte() % KIND_COUNT, ReplicaId((script.byte() % 5).into()));
            let mut datagram = Envelope { kind, cluster: wire::cluster_name_hash(CLUSTER), sender }.begin_datagram();
            datagram.extend_from_slice(&script.bytes());
            pair.handle(at, Input::Datagram { from, bytes: wire::finish_datagram(datagram) });
        }
        2 => pair.handle(at, Input::Flushed { stream: script.stream() }),
        3 => pair.handle(at, Input::Closed { stream: script.stream() }),
        4 => pair.handle(at, Input::Connected { stream: script.stream() }),
        5 => pair.handle(at, Input::ConnectFailed { stream: script.stream(), refused: script.byte() % 2 == 0 }),
        6 => pair.handle(at, Input::Accepted { stream: script.stream(), from }),
        7 => {
            let report = script.role_report(pair, at);
            pair.handle(at, Input::Role(report));
        }
        8 => {
            let deadline_ms = (script.byte() % 2 == 0).then(|| u64::from(script.byte()) * 10);
            let (timeout_ms, stop_grace_ms) = (script.byte().into(), script.byte().into());
            let command = Command::Leave { request: RequestId(7), timeout_ms, stop_grace_ms, deadline_ms };
            pair.handle(at, Input::Command(command));
        }
        9 => corrupt_message(
            pair.in_flight.iter_mut().find(|(to, input)| *to == at && matches!(input, Input::Frame { .. })),
            script,
        ),
        10 => {
            let rows = (0..=script.byte() % 4).map(|_| forged_rows::row(&mut || script.byte())).collect::<Vec<_>>();
            deliver_rows(pair, at, script, &rows);
        }
        _ => corrupt_message(
            pair.in_flight.iter_mut().rfind(|(to, input)| *to == at && Lane::for_input(input) == Lane::Datagrams),
            script,
        ),
    }
}

/// Delivers rows from a peer: in a datagram, or on any stream.
fn deliver_rows(pair: &mut Pair, at: usize, script: &mut Script<'_>, rows: &[Row]) {
    if script.byte() % 4 > 0 {
        let sender = pair.nodes[1 - at].engine.replica();
        let cluster = wire::cluster_name_hash(CLUSTER);
        let open = || Envelope { kind: ROWS_KIND, cluster, sender }.begin_datagram();
        for body in replication::pack_rows(rows, wire::MAX_DATAGRAM_BODY_BYTES, open).bodies {
            pair.handle(at, Input::Datagram { from: address(1 - at), bytes: wire::finish_datagram(body) });
        }
    } else {
        let (stream, open) = (script.stream(), || wire::begin_frame(ROWS_KIND));
        for body in replication::pack_rows(rows, wire::MAX_FRAME_BYTES - open().len(), open).bodies {
            pair.handle(at, Input::Frame { stream, bytes: wire::finish_frame(body) });
        }
    }
}

/// Replaces some bytes of a message in flight.
fn corrupt_message(input: Option<&mut (usize, Input)>, script: &mut Script<'_>) {
    let Some((_, Input::Frame { bytes, .. } | Input::Datagram { bytes, .. })) = input else { return };
    let (place, by) = (usize::from(script.byte()), script.bytes());
    let mut spoilt = bytes.to_vec();
    let place = place % (spoilt.len() + 1);
    let end = spoilt.len().min(place + by.len());
    spoilt.splice(place..end, by);
    *bytes = spoilt.into();
}

/// Reads the script; returns zeros at its end.
struct Script<'a> {
    bytes: &'a [u8],
}

impl Script<'_> {
    fn byte(&mut self) -> u8 {
        self.bytes.split_off_first().copied().unwrap_or_default()
    }

    fn bytes(&mut self) -> Bytes {
        let length = usize::from(self.byte()).min(self.bytes.len());
        self.bytes.split_off(..length).map_or_else(Bytes::new, Bytes::copy_from_slice)
    }

    /// A duration from a nanosecond to hours.
    fn duration(&mut self) -> Duration {
        let byte = self.byte();
        let times = u64::from(byte >> 4) + 1;
        let unit = [1, 1_000, 50_000, 1_000_000, 10_000_000, 50_000_000, 100_000_000, 1_000_000_000, 5_000_000_000]
            .get(usize::from(byte & 0xf));
        Duration::from_nanos(unit.copied().unwrap_or(60_000_000_000 << (byte & 7)) * times)
    }

    /// A clock error from a millisecond to days, or to the start of the epoch, in both directions.
    fn skew(&mut self) -> i64 {
        let byte = self.byte();
        let by = match byte & 0x7f {
            0x7f => i64::MIN / 2,
            exponent => 1_i64 << (exponent % 30),
        };
        if byte >> 7 == 0 && by > 0 { -by } else { by }
    }

    /// Small numbers are streams that exist.
    fn stream(&mut self) -> StreamId {
        let byte = self.byte();
        StreamId(if byte == 255 { u64::MAX } else { (byte % 32).into() })
    }

    fn role_report(&mut self, pair: &Pair, at: usize) -> RoleReport {
        let byte = self.byte();
        let role = if byte & 4 == 0 { ROLE.to_owned() } else { "none".to_owned() };
        let forged = InstanceId { stamp: Stamp(u64::from(byte) << 56), replica: ReplicaId(1) };
        let started = pair.nodes[at].tasks.get(&role).copied().filter(|_| byte & 8 == 0).unwrap_or(forged);
        match byte % 3 {
            0 => RoleReport::Running { role, started },
            1 => RoleReport::stopped(role, started),
            _ => RoleReport::Failed { role, started, why: "x".repeat(byte.into()) },
        }
    }
}
