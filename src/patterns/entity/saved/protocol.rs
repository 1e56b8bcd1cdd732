//! What a caller and a saved entity exchange. Nodes of all releases must encode it alike.
//!
//! The calls and replies of the application within it always have names, and no mark.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::cluster::messaging::{MessageSpan, Responder, RoleProtocol};
use crate::engine::PendingReply;
use crate::id::ReplicaId;
use crate::time::Stamp;

pub(super) enum SavedProtocol {}

impl RoleProtocol for SavedProtocol {
    const NAMED: bool = false;

    type Call = Request;
    type Reply = Answer;
    /// A call of the application, encoded.
    type Cast = Bytes;
}

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// A call of the application, encoded.
    Call(CallId, Bytes),
    /// Resolve the versions of the key. This and the following ones come from the shard itself.
    Settle,
    /// Remove the row, if the entity is deleted.
    Remove,
    /// Run the alarm, if it is due.
    Alarm,
    /// A call that may be carried out again, so it is not remembered.
    Idempotent(Bytes),
    /// Answer with the entries of the outbox.
    ReadOutbox,
    Delivered(DeliveryReport),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct DeliveryReport {
    /// The ids of the entries that have arrived.
    pub(super) arrived: Vec<u64>,
    /// Set if others have failed.
    pub(super) error: Option<String>,
    /// Whether one of those may have arrived all the same.
    pub(super) is_uncertain: bool,
}

/// What makes a repeated call recognizable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct CallId {
    pub(super) caller: ReplicaId,
    pub(super) number: u64,
    /// The caller repeats no call to this entity with a lower number.
    pub(super) oldest_open: u64,
    pub(super) issued: Stamp,
    /// The caller does not repeat the call after this.
    pub(super) deadline: Stamp,
    /// Whether an earlier attempt may still arrive somewhere.
    pub(super) is_repeat: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Answer {
    Reply(Bytes),
    /// The call returned an error or panicked, and changed nothing.
    Failed(String),
    CallNotUnderstood(String),
    StateNotUnderstood(String),
    /// With this number of bytes.
    StateTooLarge(u64),
    /// This instance cannot make the call safe.
    Repeat,
    /// The call may have been carried out before, and its reply is not known.
    Forgotten,
}

impl Answer {
    /// `None` for a reply.
    pub(super) fn describe_failure(&self) -> Option<String> {
        Some(match self {
            Self::Reply(_) => return None,
            Self::Failed(why) | Self::CallNotUnderstood(why) => why.clone(),
            Self::StateNotUnderstood(why) => format!("failed to deserialize the entity's saved state: {why}"),
            Self::StateTooLarge(bytes) => format!("the entity's state would have {bytes} bytes, which is too large"),
            Self::Repeat | Self::Forgotten => "the call was interrupted".to_owned(),
        })
    }
}

/// A caller that waits. If this is dropped without an answer, the caller repeats its call.
#[derive(Default)]
pub(super) struct Caller {
    /// `None` for a cast.
    responder: Option<Responder<Answer>>,
    /// Whether the engine has got the answer, and sends it when the save is safe.
    is_reply_prepared: bool,
    /// Before its parent, so that it ends first.
    save_span: MessageSpan,
    span: MessageSpan,
}

impl Caller {
    pub(super) fn new(responder: Option<Responder<Answer>>, span: MessageSpan) -> Self {
        Self { responder, is_reply_prepared: false, save_span: MessageSpan::default(), span }
    }

    /// From now on it waits for a save.
    pub(super) fn await_save(&mut self) {
        self.save_span = self.span.save();
    }

    pub(super) fn prepare_reply(&mut self, answer: &Answer) -> Option<PendingReply> {
        let reply = self.responder.as_ref()?.prepare_reply(answer)?;
        self.is_reply_prepared = true;
        Some(reply)
    }

    /// The save is safe.
    pub(super) fn answer_after_save(mut self, answer: Answer) {
        if let Some(responder) = self.responder.take_if(|_| self.is_reply_prepared) {
            responder.finish_as_replied();
        }
        self.answer(answer);
    }

    pub(super) fn answer(mut self, answer: Answer) {
        if !matches!(answer, Answer::Reply(_)) {
            self.span.fail("Refused");
        }
        if let Some(responder) = self.responder.take() {
            responder.reply(answer);
        }
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        if let Some(responder) = self.responder.take() {
            self.span.fail("Interrupted");
            responder.reply(Answer::Repeat);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::encode;

    #[test]
    fn the_bytes_between_nodes_stay() {
        let id = CallId {
            caller: ReplicaId(1),
            number: 3,
            oldest_open: 2,
            issued: Stamp(4),
            deadline: Stamp(5),
            is_repeat: true,
        };
        let requests = [Request::Call(id, Bytes::from_static(&[9])), Request::Settle];
        assert_eq!(encode(&requests), [0, 1, 3, 2, 4, 5, 1, 1, 9, 1]);
        let answers = [
            Answer::Reply(Bytes::from_static(&[9])),
            Answer::Failed(String::new()),
            Answer::CallNotUnderstood(String::new()),
            Answer::StateNotUnderstood(String::new()),
            Answer::StateTooLarge(9),
            Answer::Repeat,
            Answer::Forgotten,
        ];
        assert_eq!(encode(&answers), [0, 1, 9, 1, 0, 2, 0, 3, 0, 4, 9, 5, 6]);
    }
}
