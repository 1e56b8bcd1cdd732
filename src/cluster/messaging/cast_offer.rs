//! [`CastHandoverBatch`]: casts whose sender learns how many of them are in the mailbox.
//!
//! An offer is a call to the role with the empty name, which no application can declare. The router of the receiver
//! answers it with the number of casts that the mailbox took. A node of a version without cast offers answers that it
//! has no such role.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::body::MessageBody;
use super::inbox::{Inbox, InboxItem};
use super::packet::{MessageTarget, UndeliveredReason};
use crate::crdt::codec;
use crate::id::ReplicaId;
use crate::values::codec::message::decode_by_position;
use crate::values::codec::message_encoder::encode_by_position;

/// The target of the call that carries a [`CastHandoverBatch`].
pub(super) const CAST_HANDOVER_CALL_TARGET: MessageTarget<'static> = MessageTarget::Role("");

/// Maximum number of casts in an offer.
pub(super) const MAX_OFFERED: usize = 8_192;

/// A batch of casts for one role, sent as the body of a call.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CastHandoverBatch {
    pub(super) role: String,
    /// Whether the casts are handed over from the inbox of another instance.
    pub(super) is_handed_over: bool,
    /// The encoded casts, in order.
    #[serde(deserialize_with = "codec::bounded::<_, _, MAX_OFFERED>")]
    pub(super) casts: Vec<Bytes>,
}

impl CastHandoverBatch {
    pub(super) fn encode(&self) -> Result<Bytes, UndeliveredReason> {
        encode_by_position(self).map(Bytes::from).map_err(UndeliveredReason::NotUnderstood)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, UndeliveredReason> {
        decode_by_position(bytes).map_err(|why| UndeliveredReason::NotUnderstood(why.to_string()))
    }

    /// Puts casts into the inbox of the role until one is refused. Returns how many it took, or why it took none.
    pub(super) fn push_into_inbox(&self, inbox: Option<&Inbox>, from: ReplicaId) -> Result<usize, UndeliveredReason> {
        let inbox = inbox.ok_or(UndeliveredReason::Ended)?;
        for (taken, cast) in self.casts.iter().enumerate() {
            let item = InboxItem::cast(MessageBody::Bytes(cast.clone()), from, Some(cast.clone()));
            if let Err((why, _)) =
                if self.is_handed_over { inbox.push_handed_over_cast(item) } else { inbox.push(item) }
            {
                return if taken == 0 { Err(why) } else { Ok(taken) };
            }
        }
        Ok(self.casts.len())
    }
}

/// Decodes an offer and encodes it again, for the fuzzer. `None` if the bytes are no offer.
#[cfg(feature = "internals")]
pub fn recode_offer(bytes: &[u8]) -> Option<Bytes> {
    CastHandoverBatch::decode(bytes).ok()?.encode().ok()
}
