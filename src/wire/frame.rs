//! The header of a frame. The first frame of either side of a stream has none: it begins as a datagram does.

use bytes::Bytes;

use super::Malformed;
use super::checksum::{CHECKSUM_BYTES, checksum, is_checksum_valid};

/// The length of the header, in bytes.
const FRAME_HEADER_BYTES: usize = 1 + CHECKSUM_BYTES;

/// Begins a frame with its header. Append the body, then call [`finish_frame`].
pub fn begin_frame(kind: u8) -> Vec<u8> {
    begin_frame_with_capacity(kind, 0)
}

/// [`begin_frame`] with memory for a body of this many bytes.
pub fn begin_frame_with_capacity(kind: u8, body_bytes: usize) -> Vec<u8> {
    let mut frame = Vec::with_capacity(FRAME_HEADER_BYTES + body_bytes);
    frame.push(kind);
    frame.resize(FRAME_HEADER_BYTES, 0);
    frame
}

/// Completes a frame that [`begin_frame`] began.
pub fn finish_frame(mut frame: Vec<u8>) -> Bytes {
    let sum = checksum(frame[0].into(), &frame[FRAME_HEADER_BYTES..]);
    frame[1..FRAME_HEADER_BYTES].copy_from_slice(&sum);
    frame.into()
}

/// Splits a frame into its kind and its body. Fails if the checksum is wrong.
pub fn parse_frame(frame: &[u8]) -> Result<(u8, &[u8]), Malformed> {
    let (front, body) = frame.split_first_chunk::<FRAME_HEADER_BYTES>().ok_or(Malformed)?;
    let [kind, sum @ ..] = front;
    if is_checksum_valid(sum, (*kind).into(), body) { Ok((*kind, body)) } else { Err(Malformed) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_split_and_one_flipped_bit_is_noticed() {
        let mut frame = begin_frame(3);
        frame.extend_from_slice(b"body");
        let frame = finish_frame(frame);
        assert_eq!(parse_frame(&frame), Ok((3, &b"body"[..])));
        for bit in 0..frame.len() * 8 {
            let mut damaged = frame.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse_frame(&damaged), Err(Malformed), "bit {bit}");
        }
        assert_eq!(parse_frame(&frame[..4]), Err(Malformed));
    }
}
