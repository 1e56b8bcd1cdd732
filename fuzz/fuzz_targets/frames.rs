//! Any bytes as input on streams, cut into frames as the bytes say. Nothing panics, nothing sent is larger than its
//! limit, and no two nodes answer each other without end.
//!
//! ```text
//! .ci/fuzz frames /tmp/corpus
//!
//! how (1) [length (1) bytes] | how … | …     how: what is done, and how many frames pass before it is
//! ```
//!
//! First an interceptor changes every stream while two nodes meet, write and pull (see `pair`). It inserts and replaces
//! frames, and corrupts, repeats, drops and delays them. So both ends receive wrong and almost right frames in every
//! state of a stream. Then the same bytes are cut into frames by their length prefixes, as if TCP delivered them in
//! pieces, and sent on new streams.

#![no_main]

mod pair;

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use unisono::internal::driver::{read_frames, split_frames};
use unisono::internal::wire::{MAX_CONTROL_FRAME_BYTES, MAX_FRAME_BYTES};

use pair::{Interceptor, Pair, first_frame, framed};

fuzz_target!(|data: &[u8]| {
    let mut pair = Pair::joined(scripted_interceptor(Bytes::copy_from_slice(data)));
    // A row that does not fit into a datagram goes over a stream, and so do application messages. This opens both kinds
    // of streams in both directions.
    for node in [0, 1] {
        pair.put(node, &[7; 2_000]);
        pair.send_messages(node, &Bytes::copy_from_slice(data));
        pair.run_some_deadlines();
    }
    let frames = check_framing(data);
    for node in [0, 1] {
        pair.inject_on_new_stream(node, &frames);
        let mut said: Vec<Bytes> = frames.iter().map(|frame| framed(frame)).collect();
        pair.inject_on_new_stream(node, &said);
        if let (Some(front), Some(frame)) = (said.first_mut(), frames.first()) {
            *front = first_frame(frame);
        }
        pair.inject_on_new_stream(node, &said);
    }
    pair.inject_on_all_streams(&frames.last().cloned().unwrap_or_default());
    pair.run_some_deadlines();
});

/// Applies the edits that the bytes encode, one at a time, until none are left.
fn scripted_interceptor(mut orders: Bytes) -> Interceptor {
    let mut order = next_edit(&mut orders);
    let mut held = None;
    Box::new(move |_, _, frame| {
        let Some(FrameEdit { kind: how, frames_to_skip: passes, bytes }) = &mut order else { return vec![frame] };
        if *passes > 0 {
            *passes -= 1;
            return vec![frame];
        }
        let arrives = match how {
            0 => vec![framed_like(&frame, bytes), frame],
            1 => vec![framed_like(&frame, bytes)],
            2 | 3 => vec![corrupt_frame(&frame, bytes, *how == 3)],
            4 => vec![frame.clone(), frame],
            5 => Vec::new(),
            6 => held.replace(frame).into_iter().collect(),
            _ => [frame].into_iter().chain(held.take()).collect(),
        };
        order = next_edit(&mut orders);
        arrives
    })
}

/// A frame of these bytes, with the same kind of header as `frame`.
fn framed_like(frame: &Bytes, bytes: &Bytes) -> Bytes {
    if frame.starts_with(b"un") { first_frame(bytes) } else { framed(bytes) }
}

struct FrameEdit {
    kind: u8,
    frames_to_skip: u8,
    bytes: Bytes,
}

fn next_edit(orders: &mut Bytes) -> Option<FrameEdit> {
    let first = take_bytes(orders, 1).first().copied()?;
    let (how, passes) = (first % 8, first / 8);
    let length = if how < 4 { take_bytes(orders, 1).first().copied().unwrap_or_default() } else { 0 };
    Some(FrameEdit { kind: how, frames_to_skip: passes, bytes: take_bytes(orders, length.into()) })
}

fn take_bytes(orders: &mut Bytes, most: usize) -> Bytes {
    orders.split_to(most.min(orders.len()))
}

/// Replaces bytes of the frame from one position on. The rest stays, or is cut off.
fn corrupt_frame(frame: &Bytes, bytes: &Bytes, cut: bool) -> Bytes {
    let Some((place, bytes)) = bytes.split_first() else { return frame.slice(..frame.len() / 2) };
    let mut frame = frame.to_vec();
    let place = usize::from(*place) % (frame.len() + 1);
    let end = frame.len().min(place + bytes.len());
    frame.splice(place..if cut { frame.len() } else { end }, bytes.iter().copied());
    frame.into()
}

/// Cuts the bytes into frames, as one piece and as two pieces. The results must be equal, and the reader of a
/// node must find the same frames.
fn check_framing(data: &[u8]) -> Vec<Bytes> {
    let mut buffer = BytesMut::from(data);
    let (frames, closed) = split_frames(&mut buffer);
    let place = data.first().map_or(0, |first| usize::from(*first)).min(data.len());
    let mut buffer = BytesMut::from(&data[..place]);
    let (mut pieces, mut over) = split_frames(&mut buffer);
    if !over {
        buffer.extend_from_slice(&data[place..]);
        let (more, closed) = split_frames(&mut buffer);
        pieces.extend(more);
        over = closed;
    }
    assert_eq!((&pieces, over), (&frames, closed));
    let read = |piece, long| read_frames(data, piece, long, None).expect("a runtime");
    assert_eq!(read(place, true), (frames.clone(), closed));
    let short: Vec<Bytes> = frames.iter().take_while(|frame| frame.len() <= MAX_CONTROL_FRAME_BYTES).cloned().collect();
    assert_eq!(read(data.len(), false).0, short);
    assert!(frames.iter().all(|frame| frame.len() <= MAX_FRAME_BYTES));
    assert!(frames.iter().map(|frame| frame.len() + 4).sum::<usize>() <= data.len());
    frames
}
