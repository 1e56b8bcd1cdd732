//! Named handlers: functions of a node that others call.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle as Runtime;
use tokio::task::JoinSet;

use super::body::MessageBody;
use super::endpoint::EndpointKind;
use super::error::HandlerError;
use super::inbox::{Inbox, InboxItem};
use super::packet::UndeliveredReason;
use super::router::MessageRouter;
use super::span::MessageSpan;
use crate::configuration::MAX_HANDLER_NAME;
use crate::driver::panic_guard::catch_future_panic;
use crate::id::ReplicaId;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::{DecodeError, MessageEncoding, MessageParts};
use crate::values::codec::message_encoder::MessageEncoder;

/// Maximum number of concurrent calls of one handler. Further calls wait.
const MAX_CONCURRENT_HANDLER_CALLS: usize = 256;

type HandlerFuture = Pin<Box<dyn Future<Output = Result<Bytes, String>> + Send>>;

/// A handler of the application, with its types erased. It gets a request, its sender and the reply's encoder.
pub(crate) type ErasedHandler = Arc<
    dyn Fn(MessageParts<'_>, ReplicaId, MessageEncoder, &mut DroppedFields) -> Result<HandlerFuture, DecodeError>
        + Send
        + Sync,
>;

/// Erases the types of a handler.
pub(crate) fn erase_handler_types<Q, R, F, Fut>(handler: F) -> ErasedHandler
where
    Q: DeserializeOwned,
    R: Serialize,
    F: Fn(Q, ReplicaId) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    Arc::new(move |request, from, encoder, dropped| {
        let answer = handler(request.decode(dropped)?, from);
        Ok(Box::pin(async move { encoder.encode_unchecked(&answer.await).map(Bytes::from) }))
    })
}

impl HandlerError {
    /// Checks the name of a handler.
    pub(crate) fn check_name(name: &str) -> Result<(), Self> {
        let fits = (1..=MAX_HANDLER_NAME).contains(&name.len());
        if fits { Ok(()) } else { Err(Self::Name { handler: name.to_owned() }) }
    }
}

/// Answers the calls of a handler until the node is gone or the handler is removed.
pub(crate) fn spawn_handler(
    router: &Arc<MessageRouter>,
    name: &str,
    handler: ErasedHandler,
) -> Result<(), HandlerError> {
    HandlerError::check_name(name)?;
    let runtime = Runtime::try_current().map_err(|_| HandlerError::NoRuntime)?;
    let inbox = router.add_handler(name)?;
    // A full inbox holds four rounds of calls. So only slow calls outwait an outer timeout, and refusals seldom help
    // them.
    inbox.ignore_outer_timeouts();
    let handler = NamedHandler { router: Arc::clone(router), name: name.to_owned(), function: handler };
    runtime.spawn(run_handler_loop(inbox, Arc::new(handler)));
    Ok(())
}

struct NamedHandler {
    router: Arc<MessageRouter>,
    name: String,
    function: ErasedHandler,
}

/// Closes the inbox when the task ends for any reason: its runtime may end before the node does.
struct CloseInboxOnDrop(Arc<Inbox>);

impl Drop for CloseInboxOnDrop {
    fn drop(&mut self) {
        self.0.close(&UndeliveredReason::NoReceiver);
    }
}

async fn run_handler_loop(inbox: Arc<Inbox>, handler: Arc<NamedHandler>) {
    let gone = &handler.router.local_node.gone;
    let inbox = CloseInboxOnDrop(inbox);
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            _ = gone.wait_for(|gone| *gone) => return,
            Some(_) = running.join_next(), if !running.is_empty() => {}
            item = inbox.0.next(), if running.len() < MAX_CONCURRENT_HANDLER_CALLS => {
                let Some(item) = item else { break };
                running.spawn(handle_call(item, Arc::clone(&handler)));
            }
        }
    }
    // Calls that were begun end with the node, and not with the handler.
    tokio::select! {
        () = async { while running.join_next().await.is_some() {} } => {}
        _ = gone.wait_for(|gone| *gone) => {}
    }
}

async fn handle_call(item: InboxItem, handler: Arc<NamedHandler>) {
    let InboxItem { body: MessageBody::Bytes(request), caller: Some(caller), from, trace, .. } = item else { return };
    let endpoint = EndpointKind::Handler.named(&handler.name);
    let span = trace.map(|trace| MessageSpan::receive(&trace, true, endpoint)).unwrap_or_default();
    // The handler is called within the guard, so that its panic affects only this call.
    let handled = catch_future_panic(async {
        let request = MessageParts::split(&request);
        let encoder = handler.router.encoder(request.encoding != MessageEncoding::Positions, None);
        let begin = |dropped: &mut _| (handler.function)(request, from, encoder, dropped);
        Ok(handler.router.receive("calls to", || (endpoint, from), begin)?.await)
    });
    match span.instrument(handled).await {
        Ok(Ok(Ok(reply))) => caller.reply_encoded(reply),
        Ok(Ok(Err(why))) | Err(why) => {
            handler.router.failures.note_if_panic("handler", &handler.name, &why);
            span.fail("Refused");
            caller.refuse(&why);
        }
        Ok(Err(why)) => {
            span.fail("NotUnderstood");
            caller.reply_undelivered(UndeliveredReason::NotUnderstood(why), None);
        }
    }
}
