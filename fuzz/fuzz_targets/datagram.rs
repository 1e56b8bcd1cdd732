//! Any bytes at every place where a node receives bytes. Nothing panics, nothing sent is larger than its limit, and no
//! two nodes answer each other without end.
//!
//! ```text
//! .ci/fuzz datagram /tmp/corpus
//! ```
//!
//! The bytes are first inserted into the streams of two nodes that meet (see `pair`). Then both nodes receive them as a
//! bare datagram, in an envelope from a non-member, in an envelope from the other node, and as a frame on every stream.
//! The envelopes are valid, so the fuzzer need not guess sixteen bytes of cluster and sender to reach the bodies. At
//! last time passes, because a bad input may only do harm at the next deadline.

#![no_main]

mod pair;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use unisono::ReplicaId;
use unisono::internal::engine::Input;
use unisono::internal::store::Row;
use unisono::internal::wire::{self, Envelope};

use pair::{CLUSTER, Interceptor, Pair, address, first_frame, framed, replica};

/// How many times the bytes are inserted into streams to one node.
const MAX_INSERTIONS: usize = 4;

/// A replica that is in no roster.
const NON_MEMBER: ReplicaId = ReplicaId(3);

fuzz_target!(|data: &[u8]| {
    let _ = wire::decode::<Row>(data);
    let bytes = Bytes::copy_from_slice(data);
    let alone = Pair::joined(Box::new(|_, _, frame| vec![frame]));
    assert!(alone.is_clustered(), "the two meet");
    for mut pair in [alone, Pair::joined(inserting_interceptor(framed(data)))] {
        inject_as_datagrams(&mut pair, &bytes);
        pair.send_messages(0, &bytes);
        pair.inject_on_all_streams(&framed(data));
        pair.inject_on_all_streams(&first_frame(data));
        pair.run_some_deadlines();
    }
});

/// Inserts the bytes before the first frame of the first stream to a node, before the second frame of the second
/// stream, and so on. A node closes a stream on which they are out of place, and opens another one.
fn inserting_interceptor(bytes: Bytes) -> Interceptor {
    let mut slipped = [0; 2];
    Box::new(move |(node, _), arrived, frame| {
        if arrived == slipped[node] % 2 && slipped[node] < MAX_INSERTIONS {
            slipped[node] += 1;
            return vec![bytes.clone(), frame];
        }
        vec![frame]
    })
}

fn inject_as_datagrams(pair: &mut Pair, bytes: &Bytes) {
    for node in [0, 1] {
        let from = address(1 - node);
        pair.inject(node, Input::Datagram { from, bytes: bytes.clone() });
        let Some((kind, body)) = bytes.split_first() else { return };
        for sender in [NON_MEMBER, replica(1 - node)] {
            let envelope = Envelope { kind: *kind, cluster: wire::cluster_name_hash(CLUSTER), sender };
            let mut datagram = envelope.begin_datagram();
            datagram.extend_from_slice(body);
            pair.inject(node, Input::Datagram { from, bytes: wire::finish_datagram(datagram) });
        }
    }
}
