//! [`MessageLoop`]: passes one message or change after the other to a server that has started.

use std::error::Error;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use super::context::{DistrServerStopSignal, TableChange};
use super::duplicates::Duplicates;
use super::endpoint::DistrServerMailboxMessage;
use super::receiver::{DistrServerMailbox, in_turns};
use super::{CallError, DistrServer, Refusal, ServerContext, ServerError};
use crate::cluster::messaging::MessageSpan;
use crate::cluster::role::format_error_chain;
use crate::cluster::{RoleContext, WriteError};
use crate::util::log::log;

/// Why a server that has not failed gets no more messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoopEnd {
    Stop,
    Rebuild,
    /// The message that requires it may have come from the server itself.
    RebuildAfterFirstInput,
}

enum ServerInput<S: DistrServer> {
    Stop,
    CheckDuplicates,
    Message(DistrServerMailboxMessage<S>),
    Change(TableChange<S>),
}

pub(super) struct MessageLoop<'a, S: DistrServer> {
    context: &'a ServerContext<S>,
    receiver: &'a mut DistrServerMailbox<S>,
    has_had_message: &'a mut bool,
    changes_first: bool,
    /// So many changes come before the next message, because the last one has written some of them.
    owed_changes: usize,
}

impl<'a, S: DistrServer> MessageLoop<'a, S> {
    pub(super) fn new(
        context: &'a ServerContext<S>,
        receiver: &'a mut DistrServerMailbox<S>,
        has_had_message: &'a mut bool,
    ) -> Self {
        Self { context, receiver, has_had_message, changes_first: false, owed_changes: 0 }
    }

    /// An error is a failure of the server.
    pub(super) async fn run(&mut self, server: &mut S) -> Result<LoopEnd, String> {
        let context = self.context;
        let fence = context.replies.tracker.fence.as_ref();
        let mut is_first = true;
        loop {
            let input = self.next_input().await;
            let span = self.receiver.take_span();
            let is_message = matches!(input, ServerInput::Message(_));
            *self.has_had_message |= is_message;
            fence.inspect(|fence| fence.begin_handler());
            let done = match input {
                ServerInput::Stop => return Ok(LoopEnd::Stop),
                ServerInput::CheckDuplicates => {
                    fence.inspect(|fence| _ = fence.end_handler());
                    let Some(duplicates) = &context.duplicates else { continue };
                    match Self::check_duplicates(&context.stop, duplicates).await {
                        Some(end) => return Ok(end),
                        None => continue,
                    }
                }
                ServerInput::Message(DistrServerMailboxMessage::Call(call, caller)) => {
                    self.receiver.set_current_caller(caller);
                    match span.instrument(server.handle_call(call, context)).await {
                        Ok(reply) => Ok(Some(Ok(reply))),
                        Err(error) => error.downcast::<Refusal>().map(|refusal| Some(Err(refusal.why))),
                    }
                }
                ServerInput::Message(DistrServerMailboxMessage::Cast(cast)) => {
                    span.instrument(server.handle_cast(cast, context)).await.map(|()| None)
                }
                ServerInput::Change(change) => {
                    // Unlike the mailboxes, a watch never yields while it has changes.
                    tokio::task::coop::consume_budget().await;
                    server.handle_change(change, context).await.map(|()| None)
                }
            };
            let was_fenced = fence.is_some_and(|fence| fence.end_handler());
            let has_written = match done {
                Ok(answer) => match answer.zip(self.receiver.take_current_caller()) {
                    Some((answer, caller)) => context.replies.finish_call(caller, answer),
                    None => context.replies.finish_method(),
                },
                Err(error) => {
                    let (why, needs_rebuild) = judge_handler_error(context.table().name(), &span, &error, was_fenced)?;
                    let has_written = context.replies.finish_method();
                    let was_call =
                        self.receiver.take_current_caller().map(|it| it.send(Err(CallError::Failed { why })));
                    if needs_rebuild {
                        let may_spin = is_first && was_call.is_none();
                        return Ok(if may_spin { LoopEnd::RebuildAfterFirstInput } else { LoopEnd::Rebuild });
                    }
                    has_written
                }
            };
            if is_message && has_written {
                self.owed_changes = context.queued_changes();
            }
            is_first &= !is_message;
        }
    }

    /// `None` if the server goes on.
    pub(super) async fn check_duplicates(stop: &DistrServerStopSignal, duplicates: &Duplicates) -> Option<LoopEnd> {
        tokio::select! {
            biased;
            () = stop.wait_requested() => Some(LoopEnd::Stop),
            is_stale = duplicates.check() => is_stale.then_some(LoopEnd::Rebuild),
        }
    }

    /// Cancel safe. If several inputs are ready, a fixed order decides and not chance, so that a simulated run can be
    /// repeated.
    async fn next_input(&mut self) -> ServerInput<S> {
        let Self { context, receiver, changes_first, owed_changes, .. } = self;
        // Messages and changes take turns, so that neither blocks the other permanently.
        *changes_first = *owed_changes > 0 || !*changes_first;
        let gate = context.cluster.node.router.pause_gate();
        let role = context.stop.role().map(RoleContext::role);
        let change = pin!(gate.hold(role, async {
            let change = poll_fn(|task| {
                let polled = context.poll_change(task);
                *owed_changes = if matches!(polled, Poll::Ready(Ok(_))) { owed_changes.saturating_sub(1) } else { 0 };
                polled
            });
            ServerInput::Change(change.await)
        }));
        let message = pin!(async {
            context.replies.hold.wait_for_fewer_than(context.shared.config().mailbox_capacity()).await;
            ServerInput::Message(gate.hold(role, receiver.next()).await)
        });
        tokio::select! {
            biased;
            () = context.stop.wait_requested() => ServerInput::Stop,
            () = context.wait_for_due_check() => ServerInput::CheckDuplicates,
            input = in_turns(change, message, *changes_first) => input,
        }
    }
}

/// The text of an error that fails only its message, and whether the server must be rebuilt. `Err` is a failure.
fn judge_handler_error(
    table: &str,
    span: &MessageSpan,
    error: &ServerError,
    was_fenced: bool,
) -> Result<(String, bool), String> {
    span.fail("Failed");
    let why = format_error_chain(&**error);
    let mut chain = std::iter::successors(Some(&**error as &(dyn Error + 'static)), |&error| error.source());
    if chain.any(|error| error.downcast_ref().is_some_and(WriteError::is_over_limit)) {
        log!(warn, table, why, "a server is rebuilt, because its message exceeded a limit of a table");
        return Ok((why, true));
    }
    if !was_fenced {
        return Err(why);
    }
    log!(warn, table, why, "a server could not finish a message, because another instance may have taken over");
    Ok((why, false))
}
