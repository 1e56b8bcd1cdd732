//! [`RoleProtocol`]: the types of the messages to a role.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::packet::MAX_TRACED_BODY_BYTES;
use super::span::MessageSpan;
use crate::values::ValueUsage;
use crate::values::codec::message_encoder::MessageEncoder;

/// Defines the types of a role's messages: calls, their replies, and casts (fire-and-forget messages).
///
/// Every [`DistrServer`](crate::DistrServer) with serializable message types implements this trait with the types that
/// it declares. For examples, see [`RoleRef::call`](crate::role::RoleRef::call) and
/// [`RoleRef::cast`](crate::role::RoleRef::cast).
///
/// # Limits
///
/// Messages carry the names of their fields and variants, so their types can [change in a rolling
/// upgrade](crate::versions). A reply uses the encoding of its call.
///
/// If a call or cast [does not round-trip through serialization](crate::versions#values-that-do-not-round-trip), its
/// sender receives [`MessageError::NotUnderstood`](super::MessageError::NotUnderstood). If a reply does not, the caller
/// receives [`MessageError::Refused`](super::MessageError::Refused). This applies even if the role runs on the sender's
/// node, so that a program does not start failing when the role moves. For this check, the sender serializes and
/// deserializes every cast once, and also every call and reply that stays on its node.
///
/// Other calls and replies, and the messages of a [checked topic](crate::topic::Topic::named), are checked only the
/// first time that a thread sends each combination of enum variants and `Option`s. A value that uses
/// `#[serde(flatten)]`, or has an address or a time inside a `tag` or `untagged` enum, is checked every time.
pub trait RoleProtocol: 'static {
    /// Whether messages carry the names of their fields and variants.
    ///
    /// With `false`, they use postcard's positional encoding, which is smaller and faster. **A node with another
    /// version of the types may then misread them**, for example as another variant.
    const NAMED: bool = true;

    #[doc(hidden)]
    const IS_SERVER: bool = false;

    /// The request type of a call. Use an enum if the role accepts several kinds of calls.
    type Call: Serialize + DeserializeOwned + Send + 'static;
    /// The type of the reply to a call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
    /// The type of a cast: a fire-and-forget message, which has no reply.
    type Cast: Serialize + DeserializeOwned + Send + 'static;
}

/// Encodes a cast, and checks that it can be decoded.
pub(super) fn encode_cast<P: RoleProtocol>(
    cast: &P::Cast,
    encoder: MessageEncoder,
    span: &MessageSpan,
) -> Result<Bytes, String> {
    let bytes = encoder.encode(cast, ValueUsage::DecodedMessage)?;
    Ok(span.inject(bytes.into_vec(), MAX_TRACED_BODY_BYTES).into())
}
