//! The content of an application message: a header, and the encoded value of the application after it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::engine::{CastDropReason, MAX_APP_MESSAGE};
use crate::wire::{self, Malformed};

/// Maximum size of an encoded value, in bytes: an application message without its header.
pub(super) const MAX_BODY_BYTES: usize = MAX_APP_MESSAGE - 512;

/// Maximum size of an encoded value with a trace context, in bytes. It leaves room for the key of an entity.
pub(super) const MAX_TRACED_BODY_BYTES: usize = MAX_BODY_BYTES - 2_048;

/// The header of an application message. The value follows, if there is one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum AppMessageHeader<'a> {
    /// A call, to be answered with the same number.
    Call {
        /// The number, counted by the caller.
        call: u64,
        /// The receiver.
        #[serde(borrow)]
        to: MessageTarget<'a>,
    },
    /// A message without an answer.
    Cast {
        /// The receiver.
        #[serde(borrow)]
        to: MessageTarget<'a>,
    },
    /// The caller no longer waits for the answer to this call. The key of an entity follows.
    Cancel {
        /// The number.
        call: u64,
        /// The receiver of the call.
        #[serde(borrow)]
        to: MessageTarget<'a>,
    },
    /// The answer. Its value follows.
    Reply {
        /// The number.
        call: u64,
    },
    /// The call was refused. The reason follows, as text.
    Refused {
        /// The number.
        call: u64,
    },
    /// The call was not begun, and will not be.
    NotBegun {
        /// The number.
        call: u64,
        /// The reason.
        why: UndeliveredReason,
    },
    /// A packet of topics follows. It is sent only to nodes that have declared an interest, or have sent one.
    Topic,
    /// A shard that ends waits for the entity whose key follows.
    Hurry {
        #[serde(borrow)]
        to: MessageTarget<'a>,
    },
    /// A server has begun the call, and has no answer. The reason follows, as text.
    Failed {
        /// The number.
        call: u64,
    },
}

/// The receiver of a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) enum MessageTarget<'a> {
    /// The instance of this role.
    Role(&'a str),
    /// This handler.
    Handler(&'a str),
}

/// Why a message was not begun.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum UndeliveredReason {
    /// No such role runs here, or there is no such handler.
    NoReceiver,
    /// The instance ended, or was asked to end, before it began the message.
    Ended,
    /// Too many messages wait.
    Full,
    /// The message has other types.
    NotUnderstood(String),
    /// It was not sent: the node is gone, or does not answer. Never sent between nodes.
    NotReachable,
    /// It was not sent: it is too large, with this number of bytes. Never sent between nodes.
    TooLarge(u64),
    /// This node is gone. Never sent between nodes.
    Gone,
    /// The mailbox sheds calls.
    Overloaded,
}

impl UndeliveredReason {
    /// The counter for a cast that is dropped for this reason.
    pub(super) fn to_cast_drop_reason(&self) -> CastDropReason {
        match self {
            Self::NoReceiver | Self::Ended | Self::Gone => CastDropReason::Ended,
            Self::Full | Self::Overloaded | Self::TooLarge(_) => CastDropReason::Full,
            Self::NotUnderstood(_) => CastDropReason::NotUnderstood,
            Self::NotReachable => CastDropReason::NotReachable,
        }
    }
}

/// Puts a header and an encoded value together.
pub(super) fn encode_app_message(head: &AppMessageHeader<'_>, body: &[u8]) -> Bytes {
    // A vector without spare capacity becomes `Bytes` without a second allocation.
    let mut bytes = wire::encode_append(Vec::with_capacity(wire::encoded_len(head) + body.len()), head);
    bytes.extend_from_slice(body);
    bytes.into()
}

/// The header of an application message that carries a packet of topics, with memory for `capacity` bytes.
pub(crate) fn begin_topic_message(capacity: usize) -> Vec<u8> {
    wire::encode_append(Vec::with_capacity(capacity), &AppMessageHeader::Topic)
}

/// Splits an application message into its header and the encoded value.
pub(super) fn decode_app_message(message: &Bytes) -> Result<(AppMessageHeader<'_>, Bytes), Malformed> {
    let (head, body) = wire::decode_prefix(message)?;
    Ok((head, message.slice_ref(body)))
}

/// Decodes an application message and encodes it again, for the fuzzer. `None` if it has no valid header.
#[cfg(feature = "internals")]
pub fn recode_packet(message: &Bytes) -> Option<Bytes> {
    decode_app_message(message).ok().map(|(head, body)| encode_app_message(&head, &body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_round_trip() {
        let heads = [
            AppMessageHeader::Call { call: 7, to: MessageTarget::Role("gate-1") },
            AppMessageHeader::Cast { to: MessageTarget::Handler("lamp") },
            AppMessageHeader::Cancel { call: 1, to: MessageTarget::Role("") },
            AppMessageHeader::Reply { call: u64::MAX },
            AppMessageHeader::Refused { call: 0 },
            AppMessageHeader::Failed { call: 3 },
            AppMessageHeader::Topic,
            AppMessageHeader::Hurry { to: MessageTarget::Role("entity:cart/7") },
            AppMessageHeader::NotBegun { call: 1, why: UndeliveredReason::NotUnderstood("no".to_owned()) },
        ];
        for head in heads {
            let message = encode_app_message(&head, b"body");
            assert_eq!(decode_app_message(&message), Ok((head, Bytes::from_static(b"body"))));
        }
        assert_eq!(decode_app_message(&Bytes::from_static(&[9, 9])), Err(Malformed));
        assert_eq!(decode_app_message(&Bytes::new()), Err(Malformed));
    }
}
