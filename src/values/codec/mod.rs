//! Turns keys, values and messages into bytes and JSON, and back, and checks that a value round-trips.

pub(super) mod bounded_decode;
mod bounded_encode;
pub(crate) mod dropped_fields;
mod dual_encoding;
mod encodable;
pub(super) mod encoded_bytes;
pub(super) mod encoding;
pub(crate) mod extension;
mod field_names;
pub(super) mod form;
pub(super) mod format;
pub(super) mod from_json;
pub(super) mod json_codec;
mod json_losses;
pub(crate) mod lost_values;
pub(crate) mod message;
pub(crate) mod message_encoder;
mod msgpack;
pub(super) mod round_trip;
mod round_trip_cache;
pub(super) mod row_codec;
pub(super) mod to_json;
pub(super) mod unknown_fields;
mod value_error;
mod value_path;
