//! Named handlers: functions of a node that others call.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle as Runtime;
use tokio::task::JoinSet;

use super::error::HandlerError;
use super::inbox::{Inbox, Item};
use super::packet::{self, NotBegun};
use super::router::Router;
use crate::cluster::config::MAX_HANDLER;
use crate::driver::WatchReceiver;
use crate::driver::guard::caught;
use crate::id::ReplicaId;

/// Maximum number of concurrent calls of one handler. Further calls wait.
const AT_ONCE: usize = 256;

type Handled = Pin<Box<dyn Future<Output = Result<Bytes, String>> + Send>>;

/// A handler of the application, with its types erased.
pub(in crate::cluster) type Handler = Arc<dyn Fn(Bytes, ReplicaId) -> Result<Handled, String> + Send + Sync>;

/// Erases the types of a handler.
pub(in crate::cluster) fn untyped<Q, R, F, Fut>(handler: F) -> Handler
where
    Q: DeserializeOwned,
    R: Serialize,
    F: Fn(Q, ReplicaId) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    Arc::new(move |request: Bytes, from| {
        let answer = handler(packet::decode(&request)?, from);
        Ok(Box::pin(async move { packet::encode(&answer.await) }))
    })
}

impl HandlerError {
    /// Checks the name of a handler.
    pub(in crate::cluster) fn check(name: &str) -> Result<(), Self> {
        let fits = (1..=MAX_HANDLER).contains(&name.len());
        if fits { Ok(()) } else { Err(Self::Name { handler: name.to_owned() }) }
    }
}

/// Answers the calls of a handler until the node is gone or the handler is removed.
pub(in crate::cluster) fn serve(router: &Router, name: &str, handler: Handler) -> Result<(), HandlerError> {
    HandlerError::check(name)?;
    let runtime = Runtime::try_current().map_err(|_| HandlerError::NoRuntime)?;
    runtime.spawn(answer(router.add_handler(name)?, handler, router.here.gone.clone()));
    Ok(())
}

/// Closes the inbox when the task ends for any reason: its runtime may end before the node does.
struct Closes(Arc<Inbox>);

impl Drop for Closes {
    fn drop(&mut self) {
        self.0.close(&NotBegun::NotHere);
    }
}

async fn answer(inbox: Arc<Inbox>, handler: Handler, gone: WatchReceiver<bool>) {
    let inbox = Closes(inbox);
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            _ = gone.wait_for(|gone| *gone) => return,
            Some(_) = running.join_next(), if !running.is_empty() => {}
            item = inbox.0.next(), if running.len() < AT_ONCE => {
                let Some(item) = item else { break };
                running.spawn(handle(item, Arc::clone(&handler)));
            }
        }
    }
    // Calls that were begun end with the node, and not with the handler.
    tokio::select! {
        () = async { while running.join_next().await.is_some() {} } => {}
        _ = gone.wait_for(|gone| *gone) => {}
    }
}

async fn handle(item: Item, handler: Handler) {
    let Item { mut body, caller: Some(caller), from, .. } = item else { return };
    let Ok(request) = body.encoded::<()>() else { return };
    // The handler is called within the guard, so that its panic affects only this call.
    let handled = caught(async move {
        match handler(request, from) {
            Ok(answer) => Ok(answer.await),
            Err(why) => Err(why),
        }
    });
    match handled.await {
        Ok(Ok(Ok(reply))) => caller.reply_encoded(reply),
        Ok(Ok(Err(why))) | Err(why) => caller.refuse(&why),
        Ok(Err(why)) => caller.not_begun(NotBegun::NotUnderstood(why), None),
    }
}
