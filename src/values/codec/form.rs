//! [`Form`]: compact or readable. `round_trip.rs` says why a value may need both.

/// What a type is told if it asks whether its format is for humans.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::values) enum Form {
    Compact,
    Readable,
}
