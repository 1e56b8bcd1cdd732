//! [`DistrServerMailbox`]: the server's end of a mailbox. No call in it is left without an answer.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::endpoint::{DistrServerMailboxMessage, ReplyTo, SharedDistrServerState};
use super::{CallError, DistrServer, ServerState};
use crate::cluster::messaging::{MessageRouter, MessageSpan};
use crate::engine::CastDropReason;

/// The mailbox of one start, and the call that is being processed.
///
/// It is kept outside of the future that runs the server, so that it can answer the caller after a panic. If it is
/// dropped, it marks the server as stopped.
pub(super) struct DistrServerMailbox<S: DistrServer> {
    shared: Arc<SharedDistrServerState<S>>,
    router: Arc<MessageRouter>,
    mailbox: mpsc::Receiver<DistrServerMailboxMessage<S>>,
    /// The next message, if `wait_for_message` has taken it.
    peeked: Option<DistrServerMailboxMessage<S>>,
    current_caller: Option<ReplyTo<S::Reply>>,
    open: bool,
    /// The messages to the server's role, if other nodes can send them.
    role_source: Option<Box<dyn RoleMessageSource<S>>>,
    role_source_first: bool,
}

/// A source of messages to the role of a server.
pub(super) trait RoleMessageSource<S: DistrServer>: Send {
    /// The next message; `None` when no more will come. Cancel safe.
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<DistrServerMailboxMessage<S>>> + Send + '_>>;

    /// The span of the last message, once.
    fn take_span(&mut self) -> MessageSpan;

    /// Forwards a cast from a `LocalServer` to the next instance of the role, or counts it as dropped.
    fn forward_to_successor(&self, cast: &S::Cast);
}

/// The output of whichever future is ready. If both are, `prefers_one` decides.
pub(super) fn in_turns<'a, T>(
    one: Pin<&'a mut (dyn Future<Output = T> + Send + 'a)>,
    other: Pin<&'a mut (dyn Future<Output = T> + Send + 'a)>,
    prefers_one: bool,
) -> impl Future<Output = T> {
    let (mut first, mut second) = if prefers_one { (one, other) } else { (other, one) };
    poll_fn(move |context| match first.as_mut().poll(context) {
        Poll::Pending => second.as_mut().poll(context),
        ready => ready,
    })
}

impl<S: DistrServer> DistrServerMailbox<S> {
    pub(super) fn open(shared: &Arc<SharedDistrServerState<S>>, router: &Arc<MessageRouter>) -> Self {
        let mailbox = shared.open_mailbox();
        let outside = None;
        let outside_first = false;
        let (shared, router) = (Arc::clone(shared), Arc::clone(router));
        Self {
            shared,
            router,
            mailbox,
            peeked: None,
            current_caller: None,
            open: true,
            role_source: outside,
            role_source_first: outside_first,
        }
    }

    /// Also takes the messages to the role.
    pub(super) fn with_role_message_source(mut self, outside: Option<Box<dyn RoleMessageSource<S>>>) -> Self {
        self.role_source = outside;
        self
    }

    /// Waits until [`Self::next`] has a message. Cancel safe.
    pub(super) async fn wait_for_message(&mut self) {
        self.peeked = Some(self.next().await);
    }

    /// The next message. Calls whose callers no longer wait are skipped. Cancel safe.
    pub(super) async fn next(&mut self) -> DistrServerMailboxMessage<S> {
        if let Some(message) = self.peeked.take() {
            return message;
        }
        let Self { mailbox, shared, router, role_source: outside, role_source_first: outside_first, .. } = self;
        // The two sources take turns, so that neither blocks the other permanently.
        *outside_first = !*outside_first;
        let outside = async {
            match outside {
                Some(outside) => match outside.next().await {
                    Some(message) => message,
                    None => std::future::pending().await,
                },
                None => std::future::pending().await,
            }
        };
        let inside = async {
            loop {
                if mailbox.is_empty() {
                    shared.shedder().on_empty();
                }
                match mailbox.recv().await {
                    Some(DistrServerMailboxMessage::Call(_, answer)) if answer.is_closed() => {}
                    Some(DistrServerMailboxMessage::Call(_, answer))
                        if shared.shedder().refuses(answer.time(), Instant::now()) =>
                    {
                        router.overloads.note(shared.name());
                        answer.send(Err(CallError::Full { capacity: mailbox.max_capacity() }));
                    }
                    Some(message) => return message,
                    // The mailbox was closed, and no more messages are needed.
                    None => std::future::pending().await,
                }
            }
        };
        in_turns(pin!(outside), pin!(inside), *outside_first).await
    }

    /// The span of the message that was just returned. One from a `LocalServer` has none.
    pub(super) fn take_span(&mut self) -> MessageSpan {
        self.role_source.as_mut().map(|source| source.take_span()).unwrap_or_default()
    }

    /// Notes the caller of the call that is being processed.
    pub(super) fn set_current_caller(&mut self, answer: ReplyTo<S::Reply>) {
        self.current_caller = Some(answer);
    }

    pub(super) fn take_current_caller(&mut self) -> Option<ReplyTo<S::Reply>> {
        self.current_caller.take()
    }

    /// Takes no more messages, and answers the calls that will not be processed. `why` is the error for the call that
    /// was begun and not finished.
    pub(super) fn close(&mut self, state: ServerState, why: &str) {
        // A server that is stopping may still be dropped, and this with it.
        self.open = state == ServerState::Stopping;
        self.shared.close_mailbox(state);
        if let Some(answer) = self.current_caller.take() {
            answer.send(Err(CallError::Failed { why: why.to_owned() }));
        }
        self.mailbox.close();
        let refusal = CallError::from(self.shared.rejection_error());
        let mut lost = 0_u64;
        // A message that is sent at this moment is dropped with the mailbox, and its sender notices that.
        while let Some(message) = self.peeked.take().or_else(|| self.mailbox.try_recv().ok()) {
            match message {
                DistrServerMailboxMessage::Call(_, answer) => answer.send(Err(refusal.clone())),
                DistrServerMailboxMessage::Cast(cast) => match &self.role_source {
                    Some(outside) => outside.forward_to_successor(&cast),
                    None => lost += 1,
                },
            }
        }
        self.router.count_dropped_casts(self.shared.name(), CastDropReason::Ended, lost);
    }
}

impl<S: DistrServer> Drop for DistrServerMailbox<S> {
    fn drop(&mut self) {
        if self.open {
            self.close(ServerState::Stopped, "the server was dropped before it replied");
        }
    }
}
