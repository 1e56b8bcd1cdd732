//! Named handlers: functions of a node that others call.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle as Runtime;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

use super::body::MessageBody;
use super::endpoint::EndpointKind;
use super::error::HandlerError;
use super::inbox::{DEFAULT_INBOX_CAPACITY, Inbox, InboxItem};
use super::packet::UndeliveredReason;
use super::router::MessageRouter;
use super::span::MessageSpan;
use crate::configuration::MAX_HANDLER_NAME;
use crate::driver::panic_guard::catch_future_panic;
use crate::id::ReplicaId;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::{DecodeError, MessageEncoding, MessageParts};
use crate::values::codec::message_encoder::MessageEncoder;

const DEFAULT_CONCURRENT_CALLS: usize = 256;

/// Maximum number of calls whose tasks wait for the processor. Any further backlog stays in the inbox, which can shed
/// it.
const MAX_UNPOLLED_CALLS: usize = DEFAULT_CONCURRENT_CALLS;

/// The name and settings of a [handler](crate::Builder::handler). For the default settings, pass just the name.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::role::HandlerConfig;
///
/// let config = HandlerConfig::new("command").concurrency(10_000);
/// cluster.add_handler(config, |command: String, _| async move { /* wait for a device's answer */ })?;
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "a configuration has no effect until it is used"]
pub struct HandlerConfig {
    pub(crate) name: String,
    concurrency: usize,
}

impl HandlerConfig {
    /// Creates a configuration with the given name and default settings.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), concurrency: DEFAULT_CONCURRENT_CALLS }
    }

    /// Sets how many calls run at once, at least 1. Default: 256.
    ///
    /// Raise it if calls wait long, for example for a socket: such a call costs only its task. Calls that wait for the
    /// processor stay in the queue, where an overloaded handler still sheds them.
    #[doc(alias("max_concurrent", "limit"))]
    pub fn concurrency(mut self, calls: usize) -> Self {
        self.concurrency = calls.max(1);
        self
    }
}

impl<S: Into<String>> From<S> for HandlerConfig {
    fn from(name: S) -> Self {
        Self::new(name)
    }
}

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
    HandlerConfig { name, concurrency }: HandlerConfig,
    handler: ErasedHandler,
) -> Result<(), HandlerError> {
    HandlerError::check_name(&name)?;
    let runtime = Runtime::try_current().map_err(|_| HandlerError::NoRuntime)?;
    let inbox = router.add_handler(&name)?;
    make_room_for_bursts(&inbox, concurrency, 0);
    // A full inbox holds four rounds of calls by default. So only slow calls outwait an outer timeout, and refusals
    // seldom help them.
    inbox.ignore_outer_timeouts();
    let handler = NamedHandler { router: Arc::clone(router), name, function: handler };
    runtime.spawn(run_handler_loop(inbox, Arc::new(handler), concurrency).boxed());
    Ok(())
}

/// With a raised limit, a burst that arrives before its calls can start must not fill the inbox.
fn make_room_for_bursts(inbox: &Inbox, concurrency: usize, running: usize) {
    if concurrency > DEFAULT_CONCURRENT_CALLS {
        inbox.set_capacity(DEFAULT_INBOX_CAPACITY.saturating_add(concurrency - running));
    }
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

async fn run_handler_loop(inbox: Arc<Inbox>, handler: Arc<NamedHandler>, concurrency: usize) {
    let gone = &handler.router.local_node.gone;
    let inbox = CloseInboxOnDrop(inbox);
    let mut running = JoinSet::new();
    let unpolled = (concurrency > MAX_UNPOLLED_CALLS).then(|| Arc::new(Semaphore::new(MAX_UNPOLLED_CALLS)));
    loop {
        make_room_for_bursts(&inbox.0, concurrency, running.len());
        let next = async {
            let permit = match &unpolled {
                Some(unpolled) => Arc::clone(unpolled).acquire_owned().await.ok(),
                None => None,
            };
            inbox.0.next().await.map(|item| (item, permit))
        };
        tokio::select! {
            biased;
            _ = gone.wait_for(|gone| *gone) => return,
            Some(_) = running.join_next(), if !running.is_empty() => {}
            next = next, if running.len() < concurrency => {
                let Some((item, permit)) = next else { break };
                running.spawn(handle_call(item, Arc::clone(&handler), permit));
            }
        }
    }
    // Calls that were begun end with the node, and not with the handler.
    tokio::select! {
        () = async { while running.join_next().await.is_some() {} } => {}
        _ = gone.wait_for(|gone| *gone) => {}
    }
}

async fn handle_call(item: InboxItem, handler: Arc<NamedHandler>, unpolled: Option<OwnedSemaphorePermit>) {
    drop(unpolled);
    let InboxItem { body: MessageBody::Bytes(request), caller: Some(caller), from, trace, .. } = item else { return };
    let endpoint = EndpointKind::Handler.named(&handler.name);
    let span = trace.map(|trace| MessageSpan::receive(&trace, true, endpoint)).unwrap_or_default();
    // The handler is called within the guard, so that its panic affects only this call.
    let handled = catch_future_panic(async {
        let request = MessageParts::split(&request);
        let encoder = MessageRouter::encoder(request.encoding != MessageEncoding::Positions, None);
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
