//! An input in a record of format 2. The frequent ones are positional, for a small file. All others can grow.

use std::borrow::Cow;
use std::net::SocketAddr;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::named::WithNames;
use crate::engine::{Input, StreamId};

/// Recordings hold the positions of these variants and fields: only append variants.
#[derive(Serialize, Deserialize)]
enum StoredInput<'a> {
    Other(WithNames<Cow<'a, Input>>),
    Datagram(SocketAddr, Bytes),
    Frame(StreamId, Bytes),
    Flushed(StreamId),
    StoreChanged,
    Deadline,
}

pub(super) fn serialize<S: Serializer>(input: &Input, serializer: S) -> Result<S::Ok, S::Error> {
    let stored = match input {
        Input::Datagram { from, bytes } => StoredInput::Datagram(*from, bytes.clone()),
        Input::Frame { stream, bytes } => StoredInput::Frame(*stream, bytes.clone()),
        Input::Flushed { stream } => StoredInput::Flushed(*stream),
        Input::StoreChanged => StoredInput::StoreChanged,
        Input::Deadline => StoredInput::Deadline,
        other => StoredInput::Other(WithNames(Cow::Borrowed(other))),
    };
    stored.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Input, D::Error> {
    Ok(match StoredInput::deserialize(deserializer)? {
        StoredInput::Other(WithNames(input)) => input.into_owned(),
        StoredInput::Datagram(from, bytes) => Input::Datagram { from, bytes },
        StoredInput::Frame(stream, bytes) => Input::Frame { stream, bytes },
        StoredInput::Flushed(stream) => Input::Flushed { stream },
        StoredInput::StoreChanged => Input::StoreChanged,
        StoredInput::Deadline => Input::Deadline,
    })
}
