//! Encoding and decoding with postcard, without bytes left over and without superfluous zeros.
//!
//! Postcard writes a number in as few bytes as possible, but also reads longer forms, such as `80 00` for 0. Here, a
//! longer form is malformed. Lists of rows have a codec of their own, with the same rule. Keys, values and messages of
//! the application are decoded elsewhere, and may have longer forms. This is harmless: all nodes hold the same bytes of
//! a row, and compare and hash only these.

use bytes::Buf;
use postcard::ser_flavors::Size;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const SHORT_MESSAGE_BYTES: usize = 56;

/// Bytes from a peer that cannot be decoded. The caller counts and drops them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed bytes from a peer")]
pub struct Malformed;

/// Encodes a value.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    encode_append(Vec::with_capacity(SHORT_MESSAGE_BYTES), value)
}

/// Encodes a value and appends it to `bytes`.
#[inline]
pub fn encode_append<T: Serialize + ?Sized>(bytes: Vec<u8>, value: &T) -> Vec<u8> {
    postcard::to_extend(value, bytes).expect("a vector grows, and no message holds a type that postcard refuses")
}

/// The length of an encoded value, in bytes.
pub fn encoded_len<T: Serialize + ?Sized>(value: &T) -> usize {
    postcard::serialize_with_flavor(value, Size::default()).unwrap_or(0)
}

/// Decodes a value that uses all the bytes.
pub fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    match decode_prefix(bytes)? {
        (value, []) => Ok(value),
        _ => Err(Malformed),
    }
}

/// Decodes a value and returns it with the remaining bytes.
#[inline]
pub fn decode_prefix<'a, T: Serialize + Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Malformed> {
    let (value, rest) = postcard::take_from_bytes::<T>(bytes).map_err(|_| Malformed)?;
    let used = &bytes[..bytes.len() - rest.len()];
    if has_only_minimal_varints(&value, used) { Ok((value, rest)) } else { Err(Malformed) }
}

/// Decodes a value and removes its bytes from the buffer, which must be contiguous.
pub fn decode_and_advance<T: Serialize + DeserializeOwned>(buffer: &mut impl Buf) -> Result<T, Malformed> {
    let bytes = buffer.chunk();
    let (value, rest) = decode_prefix(bytes)?;
    let used = bytes.len() - rest.len();
    buffer.advance(used);
    Ok(value)
}

/// Whether no number in these bytes, which decode to `value`, is longer than necessary. A number that is too long ends
/// with a zero after a byte with the highest bit. Few messages contain such a pair, and only these are measured.
fn has_only_minimal_varints<T: Serialize>(value: &T, bytes: &[u8]) -> bool {
    !may_have_padded_varint(bytes) || encoded_len(value) == bytes.len()
}

#[inline]
fn may_have_padded_varint(bytes: &[u8]) -> bool {
    let pairs = bytes.iter().zip(bytes.get(1..).unwrap_or_default());
    // Without an early end, the compiler checks many pairs at once.
    pairs.fold(false, |found, (one, next)| found | ((*one >= 0x80) & (*next == 0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_behind_the_value_are_malformed() {
        let bytes = encode(&(7_u8, "seven"));
        assert_eq!(decode::<(u8, String)>(&bytes), Ok((7, "seven".to_owned())));
        let longer = encode_append(bytes, &0_u8);
        assert_eq!(decode::<(u8, String)>(&longer), Err(Malformed));
        assert_eq!(decode_prefix::<(u8, String)>(&longer), Ok(((7, "seven".to_owned()), &[0][..])));
    }

    #[test]
    fn numbers_with_superfluous_zeros_are_malformed() {
        assert_eq!(postcard::from_bytes::<u64>(&[0x80, 0]), Ok(0), "postcard accepts it");
        assert_eq!(decode::<u64>(&[0x80, 0]), Err(Malformed));
        assert_eq!(decode::<(u8, u64)>(&[0x80, 0x80, 0]), Err(Malformed));
        assert_eq!(decode::<String>(&[0x81, 0, b'a']), Err(Malformed), "a length is a number, too");
        assert_eq!(decode::<Option<u16>>(&[1, 0x80, 1]), Ok(Some(128)));
        let address = std::net::Ipv4Addr::new(192, 0, 128, 0);
        assert_eq!(decode(&encode(&address)), Ok(address), "single bytes are no such number");
        let mut two: &[u8] = &[7, 0x80, 0];
        assert_eq!((decode_and_advance(&mut two), decode_and_advance::<u64>(&mut two)), (Ok(7_u64), Err(Malformed)));
    }

    #[test]
    fn a_false_length_allocates_nothing() {
        assert_eq!(decode::<Vec<u64>>(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]), Err(Malformed));
    }
}
