//! The keys and values that `versus` writes. `benches/README.md` says how to run the programs of this package.
//!
//! This is a separate package, so that the tests of the crate do not build the crates that it is compared with.

#![warn(missing_docs)]

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Number of keys that are written and read.
pub const KEYS: u64 = 100_000;

/// An array of `N` bytes, encoded as bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Bytes<const N: usize>(pub [u8; N]);

impl<const N: usize> Serialize for Bytes<N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de, const N: usize> Deserialize<'de> for Bytes<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Exactly<const N: usize>;

        impl<const N: usize> Visitor<'_> for Exactly<N> {
            type Value = Bytes<N>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{N} bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Self::Value, E> {
                bytes.try_into().map(Bytes).map_err(|_| E::invalid_length(bytes.len(), &self))
            }
        }

        deserializer.deserialize_bytes(Exactly)
    }
}

/// A key.
pub type Key = Bytes<16>;

/// A value.
pub type Value = Bytes<64>;

/// The `number`-th key: 16 hexadecimal digits in no order.
pub fn key(number: u64) -> Key {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    // An odd factor: distinct numbers stay distinct.
    let mixed = number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    Bytes(std::array::from_fn(|digit| DIGITS[(mixed >> (4 * digit) & 15) as usize]))
}

/// The value that round `round` writes.
pub fn value(round: u64) -> Value {
    Bytes([b'a' + (round % 26) as u8; 64])
}
