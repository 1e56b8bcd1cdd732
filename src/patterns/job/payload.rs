//! [`Payload`]: the job of the application, encoded with field names. Only its handler decodes it.

use bytes::Bytes;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::JobError;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::{Encoding, Named, RowError, decode_named, encode_state, msgpack_to_json};

/// Leaves room in a saved state for the other fields of a job.
const MAX_JOB_BYTES: usize = 60 << 10;

/// Bytes in a row and in a message, and its value in JSON.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Payload(Bytes);

impl Payload {
    pub(super) fn encode<J: Serialize + DeserializeOwned>(job: &J) -> Result<Self, JobError> {
        let too_large = |bytes| JobError::TooLarge { bytes, limit: MAX_JOB_BYTES };
        match encode_state(job) {
            Ok(bytes) if bytes.len() > MAX_JOB_BYTES => Err(too_large(bytes.len())),
            Ok(bytes) => Ok(Self(Bytes::copy_from_slice(&bytes))),
            Err(RowError::ValueTooLong { bytes }) => Err(too_large(bytes)),
            Err(why) => Err(why.into()),
        }
    }

    fn from_json(json: &serde_json::Value) -> Result<Self, String> {
        let Self(bytes) = Self::encode(json).map_err(|why| why.to_string())?;
        let mut value = rmpv::decode::read_value(&mut &*bytes).map_err(|why| why.to_string())?;
        put_tags_first(&mut value);
        let mut ordered = Vec::with_capacity(bytes.len());
        rmpv::encode::write_value(&mut ordered, &value).map_err(|why| why.to_string())?;
        Ok(Self(ordered.into()))
    }

    pub(super) fn decode<J: DeserializeOwned>(&self) -> Result<J, RowError> {
        Named::value(&self.0)
    }

    pub(super) fn decode_noting_drops<J: DeserializeOwned>(&self, dropped: &mut DroppedFields) -> Result<J, RowError> {
        decode_named(&self.0, Some(dropped))
    }

    pub(super) fn to_json(&self) -> Result<serde_json::Value, RowError> {
        // This checks the depth.
        self.decode::<IgnoredAny>()?;
        let not_understood = |why| RowError::Decode { what: "value", why };
        let value = rmpv::decode::read_value(&mut &*self.0).map_err(|why| not_understood(why.to_string()))?;
        msgpack_to_json(&value).map_err(not_understood)
    }
}

/// JSON has sorted the fields. If the content of an enum precedes its tag, serde reads it from a buffer, which expects
/// other forms of addresses and times. Each tag is a string.
fn put_tags_first(value: &mut rmpv::Value) {
    match value {
        rmpv::Value::Map(fields) => {
            fields.sort_by_key(|(_, field)| !field.is_str());
            for (_, field) in fields {
                put_tags_first(field);
            }
        }
        rmpv::Value::Array(elements) => {
            for element in elements {
                put_tags_first(element);
            }
        }
        _ => {}
    }
}

impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return self.to_json().map_err(S::Error::custom)?.serialize(serializer);
        }
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Self::from_json(&serde_json::Value::deserialize(deserializer)?).map_err(D::Error::custom);
        }
        Bytes::deserialize(deserializer).map(Self)
    }
}
