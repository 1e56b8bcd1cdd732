//! The inbox of a shard, which passes its calls to a [`CallDispatcher`].

use std::collections::VecDeque;
use std::sync::Arc;

use super::{CallDispatcher, Inbox, InboxItem};
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::packet::UndeliveredReason;

impl Inbox {
    /// Passes all further messages to the dispatcher. Returns those that wait.
    pub(in crate::cluster::messaging) fn set_dispatcher(
        &self,
        dispatcher: Arc<dyn CallDispatcher>,
    ) -> VecDeque<InboxItem> {
        let mut state = self.lock();
        state.dispatcher = Some(dispatcher);
        state.bytes = 0;
        std::mem::take(&mut state.items)
    }

    pub(in crate::cluster::messaging) fn hurry(&self, key: &MessageKey) {
        let dispatcher = self.lock().dispatcher.clone();
        if let Some(dispatcher) = dispatcher {
            dispatcher.hurry(key);
        }
    }

    /// As [`push`](Self::push), for a message from this node. Its key, if it has one, is not part of its body.
    #[expect(clippy::result_large_err, reason = "a box would cost an allocation for each refused message")]
    pub(in crate::cluster::messaging) fn push_local(
        &self,
        key: Option<&MessageKey>,
        call: InboxItem,
    ) -> Result<(), (UndeliveredReason, InboxItem)> {
        let Some(key) = key else { return self.push(call) };
        let dispatcher = self.lock().dispatcher.clone();
        match dispatcher {
            Some(dispatcher) => dispatcher.dispatch(key, call),
            None => Err((UndeliveredReason::Ended, call)),
        }
    }
}
