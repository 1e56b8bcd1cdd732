//! A value in its readable form, with the compact form of each part that differs.
//!
//! The sender of a handler's call or answer cannot decode it, and so cannot mix the forms as `round_trip.rs` does. But
//! a readable form may round, as "1.2 MiB" does. So the reader chooses: it takes the compact form wherever its type
//! reads that.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::bounded_decode::{DecodeState, ValueDecodeError};
use super::dropped_fields::DroppedFields;
use super::form::Form;
use super::format::{Format, MessagePack};
use super::msgpack::find_differences;
use super::value_error::ValueCause;

/// The wire has these fields in this order, in postcard.
#[derive(Serialize, Deserialize)]
pub(super) struct DualEncoding<'a> {
    readable: &'a [u8],
    /// In order: a part of `readable`, and its compact form.
    #[serde(borrow)]
    differences: Vec<(Range<usize>, &'a [u8])>,
}

impl<'a> DualEncoding<'a> {
    pub(super) fn new(compact: &'a [u8], readable: &'a [u8]) -> Self {
        let mut differences = Vec::new();
        find_differences(&mut differences, compact, readable, 0);
        Self { readable, differences }
    }

    /// Whether the readable form is known to be exact.
    pub(super) fn differs_only_in_addresses(&self) -> bool {
        self.differences.iter().all(|(part, _)| is_address(&self.readable[part.clone()]))
    }

    pub(super) fn has_address(&self) -> bool {
        self.differences.iter().any(|(part, _)| is_address(&self.readable[part.clone()]))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).unwrap_or_default()
    }

    #[cold]
    pub(super) fn decode<T: DeserializeOwned>(
        bytes: &'a [u8],
        dropped: &mut DroppedFields,
    ) -> Result<T, ValueDecodeError> {
        let forms = Self::split(bytes)?;
        let state = DecodeState::new(forms.readable, Form::Readable);
        let mut decoded = MessagePack::read::<T>(forms.readable, &state);
        state.add_dropped_fields(dropped);
        forms.try_mixtures(&state.into_offsets_that_asked(), decoded.is_ok(), &mut |mixed| {
            let Ok(value) = MessagePack::decode(mixed) else { return false };
            decoded = Ok(value);
            true
        });
        decoded
    }

    /// Offers mixtures of the two forms, the best first, until `decodes` accepts one.
    fn try_mixtures(&self, unbuffered: &[usize], is_readable: bool, decodes: &mut dyn FnMut(&[u8]) -> bool) {
        for choice in
            [BufferedChoice::AllButAddresses, BufferedChoice::Numbers, BufferedChoice::Nothing, BufferedChoice::All]
        {
            if (choice == BufferedChoice::All && is_readable) || decodes(&self.mix(unbuffered, choice)) {
                return;
            }
        }
    }

    fn split(bytes: &'a [u8]) -> Result<Self, ValueDecodeError> {
        let is_valid = |forms: &Self| {
            let bounds = forms.differences.iter().flat_map(|(part, _)| [part.start, part.end]);
            bounds.chain([forms.readable.len()]).is_sorted()
        };
        let cause =
            || ValueCause::NotDecoded("the value's positional and self-describing encodings are damaged".to_owned());
        postcard::from_bytes(bytes)
            .ok()
            .filter(is_valid)
            .ok_or_else(|| ValueDecodeError { offset: usize::MAX, cause: cause() })
    }

    fn mix(&self, unbuffered: &[usize], choice: BufferedChoice) -> Vec<u8> {
        let mut mixed = Vec::with_capacity(self.readable.len());
        let mut copied = 0;
        for (part, compact) in &self.differences {
            if unbuffered.binary_search(&part.start).is_ok() || choice.takes(compact, &self.readable[part.clone()]) {
                mixed.extend_from_slice(&self.readable[copied..part.start]);
                mixed.extend_from_slice(compact);
                copied = part.end;
            }
        }
        mixed.extend_from_slice(&self.readable[copied..]);
        mixed
    }
}

/// Which of the parts that serde buffers get their compact form. Only some types read that there.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BufferedChoice {
    /// For a type that cannot read its own readable form, so that the buffered parts are not known.
    All,
    /// An untagged enum might take the compact form of an address for another variant.
    AllButAddresses,
    Numbers,
    Nothing,
}

impl BufferedChoice {
    fn takes(self, compact: &[u8], readable: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::AllButAddresses => !is_address(readable),
            Self::Numbers => rmp_serde::from_slice::<f64>(compact).is_ok(),
            Self::Nothing => false,
        }
    }
}

fn is_address(readable: &[u8]) -> bool {
    let Ok(text) = rmp_serde::from_slice::<&str>(readable) else { return false };
    // A network has the length of its prefix behind it.
    let host = text.split_once('/').map_or(text, |(host, _)| host);
    host.parse::<IpAddr>().is_ok() || text.parse::<SocketAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_that_overlap_or_lie_outside_are_refused() {
        for [first, second] in [[0..2, 1..2], [0..1, 1..3], [1..2, 0..1]] {
            let forms = DualEncoding { readable: b"\xa1x", differences: vec![(first, b"\x01"), (second, b"")] };
            assert!(
                DualEncoding::decode::<u8>(&forms.encode(), &mut DroppedFields::default())
                    .err()
                    .unwrap()
                    .into_text()
                    .contains("damaged")
            );
        }
    }

    #[test]
    fn the_bytes_between_nodes_stay() {
        assert_eq!(DualEncoding::new(b"\x91\x07", b"\x91\xa17").encode(), b"\x03\x91\xa17\x01\x01\x03\x01\x07");
    }
}
