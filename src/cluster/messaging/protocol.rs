//! [`RoleProtocol`]: the types of the messages to a role.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::packet::MAX_TRACED_BODY_BYTES;
use super::span::MessageSpan;
use crate::engine::Status;
use crate::values::ValueUsage;
use crate::values::codec::message::{MessageEncoding, encode_for_all};

/// The types of the messages to a role, and of its answers.
///
/// Every [`DistrServer`](crate::DistrServer) whose messages can be encoded implements this trait with the types that it
/// declares.
///
/// # Limits
///
/// Without [`NAMED`](Self::NAMED), fields and variants are sent by position, in the format of postcard, and all nodes
/// need the same types.
///
/// The sender of a call or cast that [could not be read again](crate::versions#values-that-do-not-round-trip) gets
/// [`MessageError::NotUnderstood`](super::MessageError::NotUnderstood). For such an answer, the caller gets
/// [`MessageError::Refused`](super::MessageError::Refused). This also holds if the role runs on the sender's node, so
/// that a program does not begin to fail when the role moves. For this check, the sender encodes and decodes each cast
/// once, and also each call and answer that stays on its node.
///
/// Other calls and answers, and the messages of a named topic, are checked only the first time that a thread sends a
/// combination of variants and options. A value with `flatten`, or with an address or a time under `tag` or `untagged`,
/// is checked each time. An answer has the encoding of its call.
pub trait RoleProtocol: 'static {
    /// Whether messages have the names of their fields and variants, so that their types can [change in a rolling
    /// update](crate::versions).
    const NAMED: bool = false;

    /// A call; an enum, if there are several kinds of calls.
    type Call: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
    /// A message without an answer.
    type Cast: Serialize + DeserializeOwned + Send + 'static;
}

/// Encodes a cast, and checks that it can be decoded. It may be passed on to any member.
pub(super) fn encode_cast<P: RoleProtocol>(
    cast: &P::Cast,
    status: &Status,
    span: &MessageSpan,
) -> Result<Bytes, String> {
    let is_marked = status.all_read_marked_messages();
    let bytes = if P::NAMED {
        encode_for_all(cast, is_marked, ValueUsage::DecodedMessage)?
    } else {
        MessageEncoding::Positions.encode(cast, ValueUsage::DecodedMessage)?.into_vec()
    };
    Ok(if is_marked { span.inject(bytes, MAX_TRACED_BODY_BYTES) } else { bytes }.into())
}
