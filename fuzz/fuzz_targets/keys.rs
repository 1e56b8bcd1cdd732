//! Fixed keys.

use unisono::internal::encryption::{Key, KeySet};

pub(crate) const CLUSTER: &str = "fuzz";

/// Those of four keys whose bits are set, or the first one.
pub(crate) fn keys(bits: u8) -> KeySet {
    let key = |number: u8| Key::from_bytes(&std::array::from_fn(|at| number + at as u8)).unwrap();
    let chosen = (0..4).filter(|number| (bits & 15).max(1) >> number & 1 == 1);
    KeySet::empty(CLUSTER).with_keys(chosen.map(key).collect()).unwrap()
}
