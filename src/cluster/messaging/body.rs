//! [`MessageBody`]: a value of the application, as it is within a node, and encoded between nodes.

use std::any::Any;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::{DecodeCause, DecodeError, MessageEncoding, MessageParts};
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::{EncodedBytes, ValueUsage};

const VALUE_TAKEN: &str = "the message was already delivered to an inbox";

pub(super) enum MessageBody {
    Value(Box<dyn Any + Send>),
    Bytes(Bytes),
}

impl MessageBody {
    pub(super) fn encoded_len(&self) -> usize {
        if let Self::Bytes(bytes) = self { bytes.len() } else { 0 }
    }

    /// A reply has names if its call has, so every caller can read it.
    pub(super) fn has_names(&self) -> bool {
        matches!(self, Self::Bytes(bytes) if MessageParts::split(bytes).encoding != MessageEncoding::Positions)
    }

    /// For the library's own types.
    pub(super) fn into_value<T: DeserializeOwned + Send + 'static>(self) -> Result<T, DecodeError> {
        self.decode(&mut DroppedFields::default())
    }

    pub(super) fn decode<T>(self, dropped: &mut DroppedFields) -> Result<T, DecodeError>
    where
        T: DeserializeOwned + Send + 'static,
    {
        match self {
            Self::Value(value) => match value.downcast() {
                Ok(value) => Ok(*value),
                Err(_) => Err(DecodeError::of::<T>(DecodeCause::OtherLocalType)),
            },
            Self::Bytes(bytes) => MessageParts::split(&bytes).decode(dropped),
        }
    }

    /// Checks that a value which stays on this node could also go to another one.
    pub(super) fn check_encodable<T>(&self, encoder: MessageEncoder) -> Result<(), String>
    where
        T: Serialize + DeserializeOwned + 'static,
    {
        let Self::Value(value) = self else { return Ok(()) };
        value
            .downcast_ref::<T>()
            .map_or(Ok(()), |value| encoder.without_limit().encode(value, ValueUsage::DecodedMessage).map(drop))
    }
}

/// The value of a call, which its caller keeps between two attempts. It is boxed only for an inbox on this node.
pub(super) trait CallValue: Send {
    /// The value stays, because the next attempt may go to an instance on this node.
    fn encode(&self, encoder: MessageEncoder) -> Result<EncodedBytes, String>;

    /// Takes the value, after a check that it could also go to another node.
    fn take_checked(&mut self, encoder: MessageEncoder) -> Result<MessageBody, String>;

    /// Keeps the value that an inbox has returned, if it has. Returns whether there is a value now.
    fn put_back(&mut self, body: Option<MessageBody>) -> bool;
}

impl<T: Serialize + DeserializeOwned + Send + 'static> CallValue for Option<T> {
    fn encode(&self, encoder: MessageEncoder) -> Result<EncodedBytes, String> {
        encoder.encode(self.as_ref().ok_or(VALUE_TAKEN)?, ValueUsage::Message)
    }

    fn take_checked(&mut self, encoder: MessageEncoder) -> Result<MessageBody, String> {
        let value = self.take().ok_or(VALUE_TAKEN)?;
        encoder.without_limit().encode(&value, ValueUsage::DecodedMessage)?;
        Ok(MessageBody::Value(Box::new(value)))
    }

    fn put_back(&mut self, body: Option<MessageBody>) -> bool {
        if let Some(body) = body {
            *self = body.into_value().ok();
        }
        self.is_some()
    }
}
