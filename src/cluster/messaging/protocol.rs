//! [`RoleProtocol`]: the types of the messages to a role.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The types of the messages to a role, and of its answers.
///
/// Use the same types on all nodes. They are sent in the format of postcard, in which fields and variants have an order
/// and no names. Every [`DistrServer`](crate::DistrServer) whose messages can be encoded implements this trait with the
/// types that it declares.
///
/// # Limits
///
/// A message cannot use `#[serde(tag)]`, `untagged`, `flatten`, a field that `skip_serializing_if` leaves out, or a
/// type such as `serde_json::Value`. Send such a value as a text or as bytes. A value may be nested 256 levels deep.
///
/// The sender of such a call or cast gets [`MessageError::NotUnderstood`](super::MessageError::NotUnderstood). For such
/// an answer, the caller gets [`MessageError::Refused`](super::MessageError::Refused). This also holds if the role runs
/// on the sender's node, so that a program does not begin to fail when the role moves. For this check, the sender
/// encodes and decodes each cast once, and also each call and answer that stays on its node.
pub trait RoleProtocol: 'static {
    /// A call; an enum, if there are several kinds of calls.
    type Call: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a call.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
    /// A message without an answer.
    type Cast: Serialize + DeserializeOwned + Send + 'static;
}
