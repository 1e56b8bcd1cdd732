//! [`LogScope`]: the span and the subscriber in which a node logs, on whatever thread.
//!
//! A span belongs to the subscriber that made it, and another subscriber may panic at its id. So the two travel
//! together.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tracing::{Dispatch, Span, dispatcher};

use crate::util::log::GuardedSpan;
use crate::util::trace_context;

/// A span, and its subscriber unless that is the global one. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct LogScope(Arc<SpanWithSubscriber>);

#[derive(Debug)]
struct SpanWithSubscriber {
    span: GuardedSpan,
    subscriber: Option<Dispatch>,
}

impl LogScope {
    /// The scope of a span that this thread creates.
    pub(crate) fn new(create_span: impl FnOnce() -> Span) -> Self {
        Self(Arc::new(SpanWithSubscriber { span: GuardedSpan::new(create_span), subscriber: subscriber_of_thread() }))
    }

    /// The scope in which this thread logs now.
    pub(crate) fn current() -> Self {
        Self::new(Span::current)
    }

    pub(crate) fn in_scope<T>(&self, run: impl FnOnce() -> T) -> T {
        let _subscriber = self.0.subscriber.as_ref().map(dispatcher::set_default);
        self.0.span.in_scope(|| {
            // The span lasts as long as the node. As a parent, it would put all work of the node into one endless
            // trace.
            let _detached = trace_context::outside_any_trace();
            run()
        })
    }

    /// Polls a future within this scope.
    pub(crate) fn attach<T>(&self, future: impl Future<Output = T> + Send + 'static) -> ScopedFuture<T> {
        self.attach_boxed(Box::pin(future))
    }

    pub(crate) fn attach_boxed<T>(&self, future: BoxFuture<'static, T>) -> ScopedFuture<T> {
        ScopedFuture { scope: self.clone(), future }
    }
}

/// A future in a [`LogScope`]. It also [erases](super::tasks) the future's type.
pub(crate) struct ScopedFuture<T> {
    scope: LogScope,
    future: BoxFuture<'static, T>,
}

impl<T> Future for ScopedFuture<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let Self { scope, future } = self.get_mut();
        scope.in_scope(|| future.as_mut().poll(context))
    }
}

/// The subscriber that was set for this thread alone. The global one is not kept: a program may install it later, and
/// setting it for a thread would slow down all log calls of the process.
fn subscriber_of_thread() -> Option<Dispatch> {
    let current = dispatcher::get_default(Dispatch::clone);
    // `tracing` tells the two kinds apart nowhere else. The tests in `realtime/guest/subscribers.rs` notice a change.
    let is_global = format!("{current:?}").contains("Global");
    if is_global { None } else { Some(current) }
}
